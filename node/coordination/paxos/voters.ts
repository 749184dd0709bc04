/**
 * Registers on which the voters of a cluster agree. Every node sends its calls to the home; see
 * `home.ts`. A node that is a voter also votes, and becomes the home if others choose it; see
 * `own_vote.ts`.
 */
import { pause } from "@devts/routing/clock";
import { setBounded } from "../../common/bounded.ts";
import { Sleep } from "../../common/sleep.ts";
import { reasonOf } from "../../errors.ts";
import { CoordinationError } from "../errors.ts";
import { OwnVote } from "./own_vote.ts";
import {
  type ChangeResult,
  checkLengths,
  type Register,
  type Registers,
} from "../registers.ts";
import { fullError, newChange } from "../table.ts";
import type { MessageKind, VotersContext } from "./voters_context.ts";
import {
  decodeKeys,
  decodeOrder,
  decodeOrderAnswer,
  decodeVote,
  encodeOrder,
  encodeOrderAnswer,
  encodeVoteAnswer,
  type Order,
  type OrderAnswer,
} from "../wire/voter_messages.ts";

/** Maximum time after which a node asks another home, in ms. */
const MAX_ORDER_TIMEOUT = 5_000;
/** Part of the timeout of an order after which the home answers, even without a result. */
const HOME_PART = 0.8;
/** Factor between the duration of recent orders and the first timeout of an order. */
const PATIENCE = 3;
/** Factor by which the measured duration falls with each faster order. */
const FADE = 0.5;
/** Time after which a call fails, in ms. */
const CALL_TIMEOUT = 10_000;
/** Maximum pause between two attempts, in ms. */
const RETRY_PAUSE = 100;
/** Interval between attempts of a voter to get its vote, in ms. */
const JOIN_INTERVAL = 500;
/** Interval at which a voter checks that it still has its vote, in ms. */
const CHECK_INTERVAL = 10_000;

/** Minimum interval between two reports of the same problem, in ms. */
const WARN_INTERVAL = 60_000;
/** Number of problems that are remembered. */
const MAX_WARNINGS = 16;

/** The registers of a cluster, as one of its nodes sees them. */
export class VoterRegisters implements Registers {
  readonly ready: Promise<void>;
  readonly conflict: Promise<string>;
  readonly #context: VotersContext;
  readonly #ready = Promise.withResolvers<void>();
  readonly #conflict = Promise.withResolvers<string>();
  readonly #vote: OwnVote;
  readonly #stop = new AbortController();
  /** Place of the voter that executed the last order of this node. */
  #homePlace = 0;
  /** Duration of recent orders, in ms. The slowest one counts most. */
  #latency = 0;
  #isClosed = false;
  /** The last problems that were reported, with the times. */
  readonly #warnings = new Map<string, number>();
  /** The pause of a voter that has its vote. */
  readonly #sleep = new Sleep();

  constructor(context: VotersContext) {
    const voters = context.voters.toSorted();
    this.#context = { ...context, voters };
    this.#vote = new OwnVote(
      { ...this.#context, warn: (...report) => this.#warn(...report) },
      this.#sleep,
    );
    this.ready = this.#ready.promise;
    this.ready.catch(() => {});
    this.conflict = this.#conflict.promise;
    this.#run();
  }

  async read(key: string): Promise<Register> {
    checkLengths(key, null);
    const { isMade: _, ...register } = await this.#execute({
      kind: "read",
      key,
    });
    return register;
  }

  async keys(prefix: string): Promise<readonly string[]> {
    const { value } = await this.#execute({ kind: "keys", key: prefix });
    return value === null ? [] : decodeKeys(value);
  }

  async change(
    key: string,
    since: number,
    value: Uint8Array | null,
  ): Promise<ChangeResult> {
    const tag = Math.floor(this.#context.random() * 2 ** 48);
    const change = newChange(key, since, value, tag);
    return await this.#execute({ kind: "change", change });
  }

  /** Handles a message of another node. Rejects if the bytes are malformed. */
  async receive(kind: MessageKind, bytes: Uint8Array): Promise<Uint8Array> {
    if (kind === "vote") {
      return encodeVoteAnswer(await this.#vote.vote(decodeVote(bytes)));
    }
    if (kind === "hello") return this.#vote.answerHello(bytes);
    const { order, avoid, timeout } = decodeOrder(bytes);
    const answer = await this.#executeHere(order, avoid, timeout);
    const founded = this.#vote.home && this.#vote.configuration?.founded;
    return encodeOrderAnswer(answer, founded ?? 0);
  }

  get hasLostDisk(): boolean {
    return this.#vote.hasLostDisk;
  }

  get others(): readonly string[] {
    return this.#vote.others;
  }

  /** Returns false if no majority of the voters is in the cluster. */
  mayDecide(): boolean {
    const { id, others } = this.#context;
    const voters = this.#voters;
    const present = new Set([id, ...others()]);
    return 2 * voters.filter((id) => present.has(id)).length > voters.length;
  }

  /** Stops voting. Calls that wait fail. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stop.abort();
    this.#ready.reject(this.#closedError());
    await this.#vote.close();
  }

  /**
   * The ids of the voters, in the order of their places. The voters know them best: this node may
   * have been started before there were more than one.
   */
  get #voters(): readonly string[] {
    const { configuration, others } = this.#vote;
    return configuration?.seats.map(({ id }) => id) ??
      (others.length > 0 ? others : this.#context.voters);
  }

  // -- Orders --

  /** Sends an order to one home after the other until it is executed. */
  async #execute(order: Order): Promise<ChangeResult> {
    const { clock, random, orderTimeout } = this.#context;
    // On a slow network or machine, nodes would replace a home that works.
    const patience = Math.max(PATIENCE * this.#latency, orderTimeout);
    let timeout = Math.min(patience, MAX_ORDER_TIMEOUT);
    const end = clock.now() + CALL_TIMEOUT;
    let current = order;
    let place = this.#homePlace;
    /** One bit for each place whose voter did not execute the order. */
    let avoid = 0;
    let redirects = 0;
    let isSent = false;
    while (!this.#isClosed && clock.now() < end) {
      if (this.#vote.conflict !== null) break;
      // No majority can execute it, and the next step of this voter should not wait for that.
      if (isForVote(order) && this.#vote.areMostLost) break;
      const sent = clock.now();
      const limit = Math.min(timeout, end - sent);
      const asked = this.#voters[place] ?? "";
      const answer = await this.#sendOrder(asked, current, avoid, limit);
      if (answer.kind === "done") {
        this.#latency = Math.max(clock.now() - sent, FADE * this.#latency);
        this.#homePlace = place;
        return answer.result;
      }
      if (answer.kind === "full") throw fullError(keyOf(order));
      // The home may have made the change in an earlier round, even if this node sent it only once.
      if (answer.kind === "unsure") throw this.#noResult(order, true);
      if (this.#voters.length === 1) await this.#vote.learn();
      const voters = this.#voters;
      const isElsewhere = answer.kind === "elsewhere";
      if (isElsewhere ? answer.isSent : answer.kind === "sent") {
        isSent = true;
        if (current.kind === "change") {
          const change = { ...current.change, isRetry: true };
          current = { kind: "change", change };
        }
      }
      if (isElsewhere && redirects++ < voters.length) {
        place = answer.place % voters.length;
        continue;
      }
      // With more voters, it may have another place now.
      place = Math.max(0, voters.indexOf(asked));
      avoid |= 1 << place;
      place = (place + 1) % voters.length;
      redirects = 0;
      timeout = Math.min(2 * timeout, MAX_ORDER_TIMEOUT);
      await pause(
        this.#context.clock,
        RETRY_PAUSE * random(),
        this.#stop.signal,
      );
    }
    if (this.#isClosed && !isSent) throw this.#closedError();
    throw this.#noResult(order, isSent || current !== order);
  }

  async #sendOrder(
    to: string,
    order: Order,
    avoid: number,
    timeout: number,
  ): Promise<OrderAnswer> {
    const homeTimeout = Math.ceil(HOME_PART * timeout);
    if (to === this.#context.id) {
      return await this.#executeHere(order, avoid, homeTimeout);
    }
    const bytes = encodeOrder(order, avoid, homeTimeout);
    const result = await this.#context.send(to, "order", bytes, timeout);
    if (result === "refused") return { kind: "unreachable" };
    if (result === "lost") return { kind: "sent" };
    const { answer, founded } = decodeOrderAnswer(result);
    // Before a majority has accepted anything, a founding can be repeated.
    if (answer.kind === "done") this.#vote.founded = founded;
    return answer;
  }

  async #executeHere(
    order: Order,
    avoid: number,
    timeout: number,
  ): Promise<OrderAnswer> {
    return await this.#vote.home?.run(order, avoid, timeout) ??
      { kind: "unreachable" };
  }

  // -- Getting a vote --

  /** Keeps the vote of this node, also after its storage has failed. */
  async #run(): Promise<void> {
    const { id, voters } = this.#context;
    const isVoter = voters.includes(id);
    let hasHurried = false;
    while (!this.#isClosed) {
      let failure: unknown = null;
      try {
        if (!isVoter) {
          await this.#execute({ kind: "read", key: "" });
          return this.#ready.resolve();
        }
        const order = await this.#vote.step();
        const { conflict } = this.#vote;
        if (conflict !== null) this.#conflict.resolve(conflict);
        if (order !== null) await this.#execute(order);
        // After `replace`, it fetches the new configuration without a pause: in a rolling update, the
        // next voter may stop soon.
        hasHurried = order?.kind === "replace" && !hasHurried;
        if (hasHurried) continue;
      } catch (error) {
        failure = error;
      }
      if (this.#vote.isReady || this.#vote.isLeftOut) this.#ready.resolve();
      const { clock, random } = this.#context;
      const { signal } = this.#stop;
      if (this.#vote.isSettled) {
        const time = CHECK_INTERVAL * (0.5 + random() / 2);
        await this.#sleep.take(clock, time, signal);
      }
      // Also after a failure: a full disk may take small rows, and fail again at the next vote.
      await pause(clock, JOIN_INTERVAL * (0.5 + random() / 2), signal);
      // A node that closes cannot agree either.
      if (failure !== null && !this.#isClosed && !this.#vote.areMostLost) {
        this.#warn(`cannot agree with others yet: ${reasonOf(failure)}`);
      }
    }
  }

  // -- The rest --

  /** Reports a problem, and again after a minute if it persists. */
  #warn(message: string, level: "warn" | "error" = "warn"): void {
    const now = this.#context.clock.now();
    if (now - (this.#warnings.get(message) ?? -Infinity) < WARN_INTERVAL) {
      return;
    }
    setBounded(this.#warnings, message, now, MAX_WARNINGS);
    this.#context.warn(message, level);
  }

  #closedError(): CoordinationError {
    return new CoordinationError("closed", "The coordination is closed");
  }

  #noResult(order: Order, isSent: boolean): CoordinationError {
    const key = keyOf(order);
    const name = key === "" ? "the coordination" : `"${key}"`;
    return order.kind !== "read" && order.kind !== "keys" && isSent
      ? new CoordinationError(
        "unsure",
        `Cannot tell whether ${name} was changed: the answer of the voters was lost`,
      )
      : new CoordinationError(
        "unreachable",
        `Cannot use ${name}: ${this.#vote.conflict ?? this.#noMajority()}`,
      );
  }

  #noMajority(): string {
    const { id } = this.#context;
    return `no majority of the voters ${this.#voters.join(", ")} answers${
      this.#voters.includes(id) ? "" : ` node "${id}"`
    }; check that most of them run, and that these are their ids`;
  }
}

/** Returns true for the orders by which a voter gets its vote. */
function isForVote({ kind }: Order): boolean {
  return kind === "replace" || kind === "copy";
}

function keyOf(order: Order): string {
  if (order.kind === "read" || order.kind === "keys") return order.key;
  return order.kind === "change" ? order.change.key : "";
}
