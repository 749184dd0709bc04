/**
 * Registers on which the voters of a cluster agree. Every node sends its calls to the proposer; see
 * `proposer.ts`. A node that is a voter also votes, and becomes the proposer if others choose it; see
 * `membership.ts`.
 */
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import { setBounded } from "../../common/bounded.ts";
import { isMajority } from "../../common/majority.ts";
import { Sleep } from "../../common/sleep.ts";
import { reasonOf } from "../../errors.ts";
import { CoordinationError } from "../errors.ts";
import { isOpenToGuests } from "./guest_commands.ts";
import { Membership } from "./membership.ts";
import {
  type ChangeResult,
  checkLengths,
  type Register,
  type Registers,
} from "../registers.ts";
import type { Whereabouts } from "../snapshot_service.ts";
import { fullError, newChange } from "../table.ts";
import type { MessageKind, VotersContext } from "./voters_context.ts";
import {
  type Command,
  type CommandAnswer,
  decodeCommand,
  decodeCommandAnswer,
  decodeKeys,
  decodeVote,
  encodeCommand,
  encodeCommandAnswer,
  encodeHello,
  encodeVoteAnswer,
} from "../wire/voter_messages.ts";

/** Maximum time after which a node asks another proposer, in ms. */
const MAX_COMMAND_TIMEOUT = 5_000;
/** Part of the timeout of a command after which the proposer answers, even without a result. */
const PROPOSER_PART = 0.8;
/** Factor between the duration of recent commands and the first timeout of a command. */
const PATIENCE = 3;
/** Factor by which the measured duration falls with each faster command. */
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
  readonly #vote: Membership;
  readonly #stop = new AbortController();
  /** Place of the voter that executed the last command of this node. */
  #proposerPlace = 0;
  /** Duration of recent commands, in ms. The slowest one counts most. */
  #latency = 0;
  #isClosed = false;
  /** The last problems that were reported, with the times. */
  readonly #warnings = new Map<string, number>();
  /** The pause of a voter that has its vote. */
  readonly #sleep = new Sleep();

  constructor(context: VotersContext) {
    const voters = context.voters.toSorted();
    this.#context = { ...context, voters };
    this.#vote = new Membership(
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
    const { command, avoid, timeout } = decodeCommand(bytes);
    const answer = await this.#executeHere(command, avoid, timeout);
    const founded = this.#vote.proposer && this.#vote.configuration?.founded;
    return encodeCommandAnswer(answer, founded ?? 0);
  }

  /**
   * Handles a message of a guest, which may ask for the configuration and send some commands.
   *
   * @param isPrivate `true` if guests may change nothing.
   */
  async receiveFromGuest(
    kind: MessageKind,
    bytes: Uint8Array,
    isPrivate: boolean,
  ): Promise<Uint8Array> {
    if (kind === "vote") return encodeVoteAnswer({ kind: "none" });
    // Whatever the guest has sent, it is no founder, and makes no join request.
    if (kind === "hello") {
      return this.#vote.answerHello(encodeHello({ isFounder: false }));
    }
    return isOpenToGuests(decodeCommand(bytes).command, isPrivate)
      ? await this.receive(kind, bytes)
      : encodeCommandAnswer({ kind: "forbidden" }, 0);
  }

  get hasLostDisk(): boolean {
    return this.#vote.hasLostDisk;
  }

  get others(): readonly string[] {
    return this.#context.voters.length === 0 ? this.#voters : this.#vote.others;
  }

  /** Where the registers are, for a snapshot. */
  get whereabouts(): Whereabouts {
    return this.#vote.whereabouts;
  }

  /** Resolves to the voters of the cluster, if this node as the only voter would contradict them; otherwise to none. */
  findOtherVoters(): Promise<readonly string[]> {
    return this.#vote.findOtherVoters();
  }

  /** Lets all further calls fail. Nobody needs to wait for a vote any more. */
  refuse(why: string): void {
    this.#vote.conflict = why;
    this.#conflict.resolve(why);
    this.#ready.resolve();
  }

  /** The voters that are not in the cluster. */
  get missing(): readonly string[] {
    const present = new Set([this.#context.id, ...this.#context.others()]);
    return this.#voters.filter((id) => !present.has(id));
  }

  /** Handles that a node has joined the cluster. It may know a newer configuration. */
  joined(id: string): void {
    if (this.#voters.includes(id)) this.#sleep.wake();
  }

  /** Returns false if no majority of the voters is in the cluster. */
  mayDecide(): boolean {
    const { length } = this.#voters;
    return isMajority(length - this.missing.length, length);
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
    return configuration?.members.map(({ id }) => id) ??
      (others.length > 0 ? others : this.#context.voters);
  }

  // -- Commands --

  /** Sends a command to one proposer after the other until it is executed. */
  async #execute(command: Command): Promise<ChangeResult> {
    const { clock, random, commandTimeout } = this.#context;
    // On a slow network or machine, nodes would replace a proposer that works.
    const patience = Math.max(PATIENCE * this.#latency, commandTimeout);
    let timeout = Math.min(patience, MAX_COMMAND_TIMEOUT);
    const end = clock.now() + CALL_TIMEOUT;
    let current = command;
    let place = this.#proposerPlace;
    /** One bit for each place whose voter did not execute the command. */
    let avoid = 0;
    let redirects = 0;
    let isSent = false;
    while (!this.#isClosed && clock.now() < end) {
      if (this.#vote.conflict !== null) break;
      // No majority can execute it, and the next step of this voter should not wait for that.
      if (isForVote(command) && this.#vote.isMajorityLost) break;
      const sent = clock.now();
      const limit = Math.min(timeout, end - sent);
      const asked = this.#voters[place] ?? "";
      const answer = await this.#sendCommand(asked, current, avoid, limit);
      if (answer.kind === "done") {
        this.#latency = Math.max(clock.now() - sent, FADE * this.#latency);
        this.#proposerPlace = place;
        return answer.result;
      }
      if (answer.kind === "forbidden") {
        throw new CoordinationError(
          "forbidden",
          `Cannot change "${keyOf(command)}": this node is a guest`,
        );
      }
      if (answer.kind === "full") throw fullError(keyOf(command));
      // The proposer may have made the change in an earlier round, even if this node sent it only once.
      if (answer.kind === "unsure") throw this.#noResult(command, true);
      if (this.#voters.length <= 1) await this.#vote.learn();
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
      place = (place + 1) % voters.length || 0;
      redirects = 0;
      timeout = backoff(1, timeout, MAX_COMMAND_TIMEOUT);
      await pause(
        this.#context.clock,
        RETRY_PAUSE * random(),
        this.#stop.signal,
      );
    }
    if (this.#isClosed && !isSent) throw this.#closedError();
    throw this.#noResult(command, isSent || current !== command);
  }

  async #sendCommand(
    to: string,
    command: Command,
    avoid: number,
    timeout: number,
  ): Promise<CommandAnswer> {
    if (to === "") return { kind: "unreachable" };
    const proposerTimeout = Math.ceil(PROPOSER_PART * timeout);
    if (to === this.#context.id) {
      return await this.#executeHere(command, avoid, proposerTimeout);
    }
    const bytes = encodeCommand(command, avoid, proposerTimeout);
    const result = await this.#context.send(to, "order", bytes, timeout);
    if (result === "refused") return { kind: "unreachable" };
    if (result === "lost") return { kind: "sent" };
    const { answer, founded } = decodeCommandAnswer(result);
    // Before a majority has accepted anything, a founding can be repeated.
    if (answer.kind === "done") this.#vote.founded = founded;
    return answer;
  }

  async #executeHere(
    command: Command,
    avoid: number,
    timeout: number,
  ): Promise<CommandAnswer> {
    return await this.#vote.proposer?.run(command, avoid, timeout) ??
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
          this.#ready.resolve();
          return voters.length === 0 ? await this.#followVoters() : undefined;
        }
        const command = await this.#vote.step();
        const { conflict } = this.#vote;
        if (conflict !== null) this.#conflict.resolve(conflict);
        if (command !== null) await this.#execute(command);
        // After `replace`, it fetches the new configuration without a pause: in a rolling update, the
        // next voter may stop soon.
        hasHurried = command?.kind === "replace" && !hasHurried;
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
      if (failure !== null && !this.#isClosed && !this.#vote.isMajorityLost) {
        this.#warn(`cannot agree with others yet: ${reasonOf(failure)}`);
      }
    }
  }

  /** Looks for the voters while none of them is in the cluster. A single server may restart with another id. */
  async #followVoters(): Promise<void> {
    while (!this.#isClosed) {
      await pause(this.#context.clock, JOIN_INTERVAL, this.#stop.signal);
      if (this.missing.length === this.#voters.length) await this.#vote.learn();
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

  #noResult(command: Command, isSent: boolean): CoordinationError {
    const key = keyOf(command);
    const name = key === "" ? "the coordination" : `"${key}"`;
    return command.kind !== "read" && command.kind !== "keys" && isSent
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
    if (this.#voters.length === 0) {
      return "this node has no storage, and has found no server with this feature; join one, or pass `storage` to createNode()";
    }
    return `no majority of the voters ${this.#voters.join(", ")} answers${
      this.#voters.includes(id) ? "" : ` node "${id}"`
    }; check that a majority of them run, and that these are their ids`;
  }
}

/** Returns true for the commands by which a voter gets its vote. */
function isForVote({ kind }: Command): boolean {
  return kind === "replace" || kind === "copy";
}

function keyOf(command: Command): string {
  if (command.kind === "read" || command.kind === "keys") return command.key;
  return command.kind === "change" ? command.change.key : "";
}
