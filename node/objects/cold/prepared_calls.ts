/**
 * Lets calls wait for their rows, in the order of their arrival. Their methods stay synchronous: a failover could
 * interrupt one that awaits.
 */
import { MovedError } from "../replication/quorum.ts";
import type { RowCache } from "./row_cache.ts";

type Names = readonly string[];

/**
 * The names of the rows that a call needs, or a search for them. That runs once, after all earlier calls. If it
 * resolves to a function, that is asked until it names no unknown row.
 */
export type Needs = Names | (() => Promise<Names | (() => Names)>);

interface WaitingCall {
  /** Returns what it needs by the rows that are known so far. */
  needs: () => Needs;
  readonly pinned: Names[];
  /** `true` while its rows are read or searched. */
  isBusy: boolean;
  /** Runs the call, or reports why it cannot run. */
  end: () => void;
  readonly reject: (error: unknown) => void;
}

/** The calls of an object that wait for rows. The object bounds their number. */
export class PreparedCalls {
  readonly #cache: RowCache;
  readonly #released: () => void;
  readonly #waiting: WaitingCall[] = [];
  #isAdvancing = false;

  /** `released` is called after calls have run, once their rows are no longer pinned. */
  constructor(cache: RowCache, signal: AbortSignal, released: () => void) {
    this.#cache = cache;
    this.#released = released;
    signal.addEventListener("abort", () => {
      for (const { reject } of this.#waiting.splice(0)) {
        reject(new MovedError());
      }
    });
  }

  /** Number of calls that wait. */
  get length(): number {
    return this.#waiting.length;
  }

  /** Runs a call after all earlier ones, with its rows in memory. Rejects if they cannot be read. */
  add<T>(needs: () => Needs, work: () => T | Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const end = (): void => resolve(work());
    const call: WaitingCall = { needs, pinned: [], isBusy: false, end, reject };
    this.#waiting.push(call);
    this.#proceed(call);
    return promise;
  }

  /** Lets a call read ahead, and runs those that are ready. */
  #proceed(call: WaitingCall): void {
    call.isBusy = false;
    if (this.#waiting.length > 0 && call !== this.#waiting[0]) this.#read(call);
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    let hasRun = false;
    for (let [first] = this.#waiting; first; [first] = this.#waiting) {
      // Earlier calls may have changed what it needs.
      if (!first.isBusy) this.#read(first);
      if (first.isBusy) break;
      this.#waiting.shift();
      try {
        first.end();
      } catch (error) {
        first.reject(error);
      }
      for (const names of first.pinned) this.#cache.unpin(names);
      hasRun = true;
    }
    this.#isAdvancing = false;
    if (hasRun) this.#released();
  }

  /** Starts to read what a call lacks. */
  #read(call: WaitingCall): void {
    const fail = (error: unknown): void => {
      call.needs = () => [];
      call.end = () => call.reject(error);
    };
    try {
      const reading = this.#start(call, call.needs());
      call.isBusy = reading !== null;
      reading?.catch(fail).then(() => this.#proceed(call));
    } catch (error) {
      fail(error);
    }
  }

  #start(call: WaitingCall, needs: Needs): Promise<void> | null {
    if (typeof needs !== "function") {
      this.#cache.pin(needs);
      call.pinned.push(needs);
      return this.#cache.fetch(needs);
    }
    if (call !== this.#waiting[0]) return null;
    return needs().then((found) => {
      call.needs = typeof found === "function" ? found : () => found;
    });
  }
}
