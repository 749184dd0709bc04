/**
 * The jobs or messages that wait on this node for the next call to their owner. They pass the gate of the node, and each
 * is settled within its timeout, however many are before it.
 */
import type { Scope } from "@devts/node";
import { internalsOf } from "@devts/node/internal";
import { TimeoutError } from "@devts/node/objects";
import {
  type Admission,
  Backlog,
  isContinuation,
} from "@devts/node/objects/internal";

/** Time by which the error of a call may follow a deadline, in ms. That error knows the cause. */
const GRACE = 500;
/** Memory of the promises of an entry, beyond those of a call, in bytes. */
const OVERHEAD = 1_500;

/** Items that are sent as a whole. */
export interface Entry {
  /** Their number. */
  readonly items: number;
  /** Their size, in bytes. */
  readonly size: number;
  /** The part of a call that they take, from 0 to 1. */
  readonly share: number;
  readonly promise: Promise<unknown>;
  reject(error: unknown): void;
}

interface Held<T> {
  readonly entry: T;
  readonly deadline: number;
  /** `true` if it may still be refused when its turn comes. */
  readonly mayBeShed: boolean;
}

/** A queue of entries, whose first ones may be under way. */
export class Intake<T extends Entry> {
  readonly #scope: Pick<Scope, "clock">;
  readonly #admission: Admission;
  readonly #backlog: Backlog;
  readonly #timeout: number;
  readonly #what: string;
  #sent: Held<T>[] = [];
  #waiting: Held<T>[] = [];
  /** Why the last call has failed; empty if it has not. */
  #failure = "";
  #cancelTimer: (() => void) | null = null;

  /**
   * @param timeout In ms.
   * @param what Starts the message of an error.
   */
  constructor(
    scope: Scope,
    admission: Admission,
    timeout: number,
    what: string,
  ) {
    this.#scope = scope;
    this.#admission = admission;
    this.#backlog = new Backlog(admission, { min: 1, max: 1 });
    this.#timeout = timeout;
    this.#what = what;
    // A drain waits for calls, but does not know the entries that wait for one.
    scope.draining.addEventListener("abort", () => {
      const last = this.#waiting.at(-1) ?? this.#sent.at(-1);
      scope.hold(Promise.allSettled([last?.entry.promise]));
    });
  }

  /** Number of entries that wait. */
  get length(): number {
    return this.#waiting.length;
  }

  /** Returns a rejected call if the node would refuse any entry now, or else `null`. Most of the cost of a refusal is to prepare its entry. */
  refuseEarly(): Promise<never> | null {
    const share = this.#waiting.at(-1)?.entry.share;
    const why = share && this.#backlog.refusal(share, OVERHEAD, this.#timeout);
    if (!why) return null;
    const internals = internalsOf(this.#scope);
    const call = internals.beginCall<never>(null);
    internals.fail(call, this.#admission.refuse(why), true);
    return call.promise;
  }

  /**
   * Adds an entry, or throws if the node refuses it.
   *
   * @param isContinued `true` if it follows others of the same call. A refusal would leave that half done.
   */
  add(entry: T, isContinued = false): void {
    const why = isContinued ? null : this.#backlog.refusal(
      entry.share,
      OVERHEAD + entry.size,
      this.#timeout,
    );
    if (why !== null) throw this.#admission.refuse(why, entry.items);
    const mayBeShed = !isContinued && this.#backlog.size >= 1 &&
      !isContinuation();
    this.#backlog.add(entry.share);
    this.#admission.gate.hold(OVERHEAD + entry.size);
    const deadline = this.#scope.clock.now() + this.#timeout;
    this.#waiting.push({ entry, deadline, mayBeShed });
    this.#watch();
  }

  /** Returns the first entries for which `fits` returns true. They are under way until {@linkcode end}. */
  take(fits: (entry: T) => boolean): T[] {
    const now = this.#scope.clock.now();
    this.#expireWaiting(now);
    this.#shed(now);
    const count = this.#waiting.findIndex(({ entry }) => !fits(entry));
    this.#sent = this.#waiting.splice(0, count < 0 ? Infinity : count);
    if (this.#sent.length === 0) this.#stopIfEmpty();
    return this.#sent.map(({ entry }) => entry);
  }

  /** Notes that the entries under way are settled. */
  end(): void {
    this.#failure = "";
    for (const { entry } of this.#sent) this.#remove(entry, true);
    this.#sent = [];
    this.#stopIfEmpty();
  }

  /** Rejects the entries under way, and perhaps all that wait. */
  fail(error: unknown, failsAll: boolean): void {
    if (error instanceof Error) {
      this.#failure = `. An earlier one failed: ${error.message}`;
    }
    const failed = [...this.#sent, ...failsAll ? this.#waiting.splice(0) : []];
    this.#sent = [];
    for (const { entry } of failed) {
      this.#remove(entry, false);
      entry.reject(error);
    }
    this.#stopIfEmpty();
  }

  #shed(now: number): void {
    const whyShed = ({ deadline }: Held<T>): string | null =>
      this.#backlog.shedding(now - deadline + this.#timeout, this.#timeout);
    const [first] = this.#waiting;
    if (!first || !whyShed(first)) return;
    this.#waiting = this.#waiting.filter((held) => {
      const why = held.mayBeShed && whyShed(held);
      if (!why) return true;
      this.#remove(held.entry, false);
      held.entry.reject(this.#admission.refuse(why, held.entry.items));
      return false;
    });
  }

  #remove({ share, size }: T, isDone: boolean): void {
    this.#backlog.remove(share, isDone);
    this.#admission.gate.free(OVERHEAD + size);
  }

  #stopIfEmpty(): void {
    if (this.#waiting.length > 0) return;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
  }

  /** Plans a check at the first deadline. */
  #watch(): void {
    const first = this.#sent[0] ?? this.#waiting[0];
    if (!first || this.#cancelTimer) return;
    const { clock } = this.#scope;
    const time = Math.max(0, first.deadline - clock.now()) + GRACE;
    this.#cancelTimer = clock.after(time, () => {
      this.#cancelTimer = null;
      const now = clock.now() - GRACE / 2;
      this.#expire(this.#sent, now, "it may still take effect");
      this.#expireWaiting(now);
      this.#watch();
    });
  }

  #expireWaiting(now: number): void {
    this.#expire(this.#waiting, now, "it has not taken effect, and never will");
  }

  #expire(all: Held<T>[], now: number, outcome: string): void {
    const count = all.findIndex(({ deadline }) => deadline > now);
    for (const { entry } of all.splice(0, count < 0 ? Infinity : count)) {
      this.#remove(entry, false);
      entry.reject(
        new TimeoutError(
          `${this.#what}its owner or its storage has not answered within ${this.#timeout} ms; ${outcome}${this.#failure}`,
        ),
      );
    }
  }
}
