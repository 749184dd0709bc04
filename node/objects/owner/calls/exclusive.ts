/** The work that `exclusive` of an object runs one after the other. */
import { isPromise } from "../../../common/callbacks.ts";
import type { Clock } from "@devts/routing";
import { type AsyncStore, asyncStore } from "../../../common/async_context.ts";
import { type CallSite, see } from "../../../common/call_sites.ts";
import type { WatchedPromise } from "../../../common/watched_promise.ts";
import { internalsOf } from "../../../behaviours/scope_internals.ts";
import { TimeoutError } from "../../api/errors.ts";

/** Time after which work that waits for the same other one is a warning, in ms. */
const LONG = 1_000;

/** What an {@linkcode ExclusiveQueue} needs. */
export interface ExclusiveContext {
  readonly clock: Clock;
  /** Maximum time that work waits for the same other one, in ms. */
  readonly timeout: number;
  /** The scope of the feature with the objects. */
  readonly scope: object;
  warn(message: string): void;
}

/** Work that has not begun. */
interface Waiting {
  readonly id: number;
  /** The work in which it was called, 0 if there was none, and `null` where the runtime does not know it. */
  readonly caller: number | null;
  readonly result: WatchedPromise<unknown>;
  readonly since: number;
  /** The line of its call, until a warning has named it. */
  calledAt: string | null;
  mayBegin(): boolean;
  run(): Promise<void>;
  reject(error: Error): void;
}

/** The number of the running work. It is created for the first one, and `null` where there is none, as in browsers. */
let callers: AsyncStore<number> | null = null;
/** Number of the last work. */
let lastId = 0;

/** The work of one object. Work that waits for work behind it would never end. */
export class ExclusiveQueue {
  readonly #context: ExclusiveContext;
  readonly #title: string;
  /** The lines of the application that call `exclusive`, and those that do while other work runs. */
  readonly #calls: CallSite;
  readonly #waitingCalls: CallSite;
  readonly #waiting = new Set<Waiting>();
  /** Time at which the current work has begun, in ms; -1 if there is none. */
  #begunAt = -1;
  /** The current work, or the last one. */
  #current = 0;
  /** The last work for which others have waited for the whole time limit, with a warning. */
  #warnedOf = 0;
  #cancelCheck: (() => void) | null = null;
  #isClosed = false;

  constructor(context: ExclusiveContext, title: string) {
    this.#context = context;
    this.#title = title;
    this.#calls = internalsOf(context.scope).callsOf("exclusive()");
    this.#waitingCalls = internalsOf(context.scope).callsOf(
      "waiting exclusive()",
    );
  }

  /** `true` while work runs or waits. */
  get isBusy(): boolean {
    return this.#begunAt >= 0;
  }

  /** Runs work after all that was added before. If `mayBegin` returns false at its turn, it rejects instead. */
  add<T>(
    work: () => T | Promise<T>,
    mayBegin = (): boolean => true,
  ): Promise<T> {
    const { clock, scope } = this.#context;
    callers ??= asyncStore();
    const id = ++lastId;
    const isFirst = this.#begunAt < 0;
    const calledAt = (isFirst ? this.#calls : this.#waitingCalls).line();
    const call = internalsOf(scope).beginCall<T>(calledAt);
    const { promise } = call;
    const reject = (error: unknown): void =>
      internalsOf(scope).fail(call, error, false);
    const turn = Promise.withResolvers<void>();
    // A callback of a promise runs in the async context in which it was added: that of the caller.
    const done = turn.promise.then(async (): Promise<void> => {
      try {
        const value = callers ? callers.run(id, work) : work();
        if (isPromise(value)) this.#refuse(value);
        call.resolve(await value);
      } catch (error) {
        reject(error);
      }
    });
    const run = (): Promise<void> => {
      turn.resolve();
      return done;
    };
    // The application may have no use for the result.
    promise.onRejection(() => {});
    const since = clock.now();
    const caller = callers ? callers.getStore() ?? 0 : null;
    this.#waiting.add({
      id,
      caller,
      result: promise,
      since,
      calledAt,
      mayBegin,
      run,
      reject,
    });
    if (isFirst) this.#runAll();
    else this.#checkLater();
    return promise;
  }

  async #runAll(): Promise<void> {
    this.#begunAt = this.#context.clock.now();
    for (const next of this.#waiting) {
      this.#waiting.delete(next);
      this.#begunAt = this.#context.clock.now();
      this.#current = next.id;
      if (next.mayBegin()) await next.run();
      else next.reject(this.#dropped());
    }
    this.#begunAt = -1;
    this.#cancelCheck?.();
    this.#cancelCheck = null;
  }

  #dropped(): TimeoutError {
    return new TimeoutError(
      `exclusive() of ${this.#title} did not begin: it has dropIfAbandoned, and its caller has given up`,
    );
  }

  /** The object was evicted. Its work goes on, and has no time limit. */
  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
  }

  /** Throws if the current work returns the result of work that waits for it. */
  #refuse(value: Promise<unknown>): void {
    for (const waiting of this.#waiting) {
      if (waiting.result !== value) continue;
      this.#waiting.delete(waiting);
      const error = new TypeError(
        `Cannot call exclusive() of ${this.#title} inside exclusive(): the second one waits for the first; call the work itself`,
      );
      waiting.reject(error);
      throw error;
    }
  }

  #checkLater(): void {
    if (this.#isClosed) return;
    const { clock, timeout } = this.#context;
    this.#cancelCheck ??= clock.after(Math.min(LONG, timeout), () => {
      this.#cancelCheck = null;
      for (const waiting of this.#waiting) this.#check(waiting);
      if (this.#waiting.size > 0) this.#checkLater();
    });
  }

  /** Ends the wait for work that itself waits for this one. */
  #check(waiting: Waiting): void {
    const { clock, timeout, warn } = this.#context;
    const { since, calledAt, caller, result } = waiting;
    const isInside = caller === this.#current;
    const time = clock.now() - Math.max(since, this.#begunAt);
    const isLate = time >= timeout;
    // A callback of a connection pool runs in the context of the pool, also if this work waits for it.
    const isSuspect = isLate ||
      time >= LONG && (isInside || caller === null);
    if (!isSuspect || !result.isAwaited) return;
    const what = `exclusive() of ${this.#title}`;
    const advice =
      "if it was called inside that work, the two wait for each other: call the work itself";
    const isSilent = isLate && !isInside && this.#warnedOf !== this.#current;
    if (calledAt !== null || isSilent) {
      const seconds = (isLate ? timeout : LONG) / 1_000;
      warn(
        `${what} waits for work that has run for over ${seconds} s; ${advice}${
          see(calledAt)
        }`,
      );
      waiting.calledAt = null;
      if (isLate) this.#warnedOf = this.#current;
    }
    // Others may only wait for their turn.
    if (!isLate || !isInside) return;
    this.#waiting.delete(waiting);
    waiting.reject(
      new TimeoutError(
        `${what} was given up after ${timeout} ms: it was called inside the work that it waits for; call the work itself`,
      ),
    );
  }
}
