/**
 * Bounds the memory of a class with lanes by the length of its keys, as any number of large ones may be due together.
 * Keys whose alarms run share one budget, and further ones wait in the storage, in order. Those that only rest in
 * memory share another of the same size, and the oldest are evicted early.
 */
import { Fifo } from "../../../common/fifo.ts";

/** Length up to which a key does not count, in bytes. So large ones that await small ones cannot keep these waiting. */
export const SMALL_KEY = 16_384;

/** An object in memory. */
export interface Resident {
  readonly store: { readonly size: number };
  /** Aborts when it leaves memory. */
  readonly signal: AbortSignal;
}

interface Resting {
  readonly size: number;
  /** Evicts it, unless it is in use. */
  readonly evict: () => void;
  readonly forget: () => void;
}

export class AlarmMemory {
  /** Is called when the first alarm waits, and after each large one that has ended. */
  onChange: (isFull: boolean) => void = () => {};
  readonly #budget: number;
  /** Length of the keys whose alarms run, and of those that rest, in bytes. */
  #runningBytes = 0;
  #restingBytes = 0;
  /** `maxRunning` of the lanes bounds their number. */
  readonly #waiting: Fifo<{ size: number; admit: () => void }> = new Fifo();
  readonly #resting = new Map<Resident, Resting>();

  /** `budget` is in bytes. The last key that is admitted may exceed it. */
  constructor(budget: number) {
    this.#budget = budget;
  }

  /** Runs the alarm of a key with a length once there is room. */
  async run<T>(size: number, fire: () => Promise<T>): Promise<T> {
    if (size <= SMALL_KEY) return await fire();
    if (this.#runningBytes < this.#budget) this.#runningBytes += size;
    else {
      const { promise, resolve: admit } = Promise.withResolvers<void>();
      this.#waiting.push({ size, admit });
      if (this.#waiting.size === 1) this.onChange(true);
      await promise;
    }
    try {
      return await fire();
    } finally {
      this.#release(size);
    }
  }

  /** Notes that an object stays in memory without a running alarm, and evicts older ones that exceed the budget. */
  rest(object: Resident, evict: () => void): void {
    const { store: { size }, signal } = object;
    this.forget(object);
    if (size <= SMALL_KEY || signal.aborted) return;
    this.#restingBytes += size;
    for (const oldest of this.#resting.values()) {
      if (this.#restingBytes <= this.#budget) break;
      oldest.evict();
    }
    const forget = (): void => this.forget(object);
    signal.addEventListener("abort", forget);
    this.#resting.set(object, { size, evict, forget });
  }

  /** Notes that an object no longer rests. */
  forget(object: Resident): void {
    const resting = this.#resting.get(object);
    if (!resting) return;
    object.signal.removeEventListener("abort", resting.forget);
    this.#resting.delete(object);
    this.#restingBytes -= resting.size;
  }

  #release(size: number): void {
    this.#runningBytes -= size;
    while (this.#runningBytes < this.#budget) {
      const next = this.#waiting.shift();
      if (!next) break;
      this.#runningBytes += next.size;
      next.admit();
    }
    this.onChange(this.#waiting.size > 0);
  }
}
