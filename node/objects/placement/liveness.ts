/**
 * Which nodes answer. Members that have left are gone. A node that hangs stays a member for some
 * seconds, so one that keeps callers waiting is asked whether it still runs. One that drains is
 * not given up for a late answer: it often shares its cores with a server that starts.
 */
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { wasPaused } from "../../common/pause_detector.ts";
import type { Writer } from "../../wire/bytes.ts";
import { PING } from "../wire/object_messages.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";

/** Time in which a node must answer, in ms: at first, and after nodes have answered too late. */
const TIMEOUT = 1_000;
const LONGEST_TIMEOUT = 8_000;
/** Time without such late answers after which the first one holds again, in ms. */
const CALM = 60_000;

/** A part that follows which nodes answer. */
export interface LivenessFollower {
  /** Another node has begun or ceased to answer. */
  changed(): void;
  /** Returns true if another node has announced that it drains. */
  drains(node: string): boolean;
}

/** Knows which other nodes answer. */
export class Liveness {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #exchange: Exchange;
  readonly #follower: LivenessFollower;
  readonly #asked = new Set<string>();
  readonly #silent = new Set<string>();
  /** The open questions of `isReady`. A host that drains asks for all its partitions at once. */
  readonly #pings = new Map<string, Promise<boolean>>();
  #timeout = TIMEOUT;
  /** When a node last answered just after its time. */
  #lateAt = -Infinity;

  constructor(
    scope: Scope<ExchangeEvents>,
    exchange: Exchange,
    follower: LivenessFollower,
  ) {
    this.#scope = scope;
    this.#exchange = exchange;
    this.#follower = follower;
    scope.onSystem("join", ({ id }) => {
      this.#silent.delete(id);
      follower.changed();
    });
    scope.onSystem("leave", ({ member }) => {
      this.#silent.delete(member.id);
      follower.changed();
    });
  }

  /** Returns true if a node is a member, is no guest, and answers, as far as this node knows. */
  has(node: string): boolean {
    return this.#scope.members.has(node) && !this.#silent.has(node) &&
      !internalsOf(this.#scope).isGuest(node);
  }

  /** Resolves to true if a node can own objects. */
  isReady(node: string): Promise<boolean> {
    const isReady = this.#pings.get(node) ??
      this.#exchange.ask(node, PING, () => {}, TIMEOUT).then((answer) => {
        this.#pings.delete(node);
        return answer !== null;
      });
    this.#pings.set(node, isReady);
    return isReady;
  }

  /** Resolves to true if a node runs, also while it drains. */
  async #runs(node: string): Promise<boolean> {
    const body = (to: Writer): void => to.u8(1);
    return await this.#exchange.ask(node, PING, body, this.#timeout) !== null;
  }

  /** Asks a node whether it runs, and again until it does or leaves. */
  async suspect(node: string): Promise<void> {
    if (this.#asked.has(node) || !this.#scope.members.has(node)) return;
    this.#asked.add(node);
    const { members, signal, clock } = this.#scope;
    const begun = clock.now();
    let isSlow = false;
    if (begun - this.#lateAt > CALM) this.#timeout = TIMEOUT;
    try {
      while (members.has(node) && !signal.aborted) {
        const asked = clock.now();
        if (await this.#runs(node)) break;
        const time = clock.now() - asked;
        if (wasPaused(time, this.#timeout)) continue;
        if (time >= this.#timeout && this.#follower.drains(node)) break;
        // A node that starts refuses at once.
        if (time >= this.#timeout) isSlow = true;
        if (members.has(node) && !this.#silent.has(node)) {
          this.#silent.add(node);
          this.#follower.changed();
        }
        await pause(clock, TIMEOUT / 10, signal);
      }
    } finally {
      this.#asked.delete(node);
      if (this.#silent.delete(node)) {
        const isLate = isSlow && clock.now() - begun < 2 * this.#timeout;
        if (isLate) this.#answeredLate();
        this.#follower.changed();
      }
    }
  }

  /** Gives nodes more time. An overloaded cluster would move its keys again and again. */
  #answeredLate(): void {
    this.#timeout = backoff(1, this.#timeout, LONGEST_TIMEOUT);
    this.#lateAt = this.#scope.clock.now();
  }
}
