/**
 * Bounds the memory of a class with lanes by the length of its keys, as any number of large ones may be due together.
 *
 * Keys whose alarms run share a budget, and further ones wait in the storage, in order. An alarm may await the work of
 * another key, and would block that for ever if both needed the same budget. So the awaited key gets a greater **depth**,
 * and each depth has a budget of its own.
 *
 * Keys that only rest in memory share a further budget, and the oldest are evicted early. Those that expect calls would
 * be loaded again at once, so they have a larger one while the heap has room.
 */
import { setBounded } from "../../../common/bounded.ts";

/** Length up to which a key does not count, in bytes. */
export const SMALL_KEY = 16_384;
/** Number of budgets for the resting keys that expect calls. */
const EXPECTING = 4;
/** Maximum number of keys with a depth. The oldest is forgotten: it has most likely moved to another node. */
const MAX_DEPTHS = 100_000;

/** An object in memory. */
export interface Resident {
  readonly store: { readonly size: number };
  /** Time for which it expects calls, in ms. */
  readonly linger: number;
  /** Aborts when it leaves memory. */
  readonly signal: AbortSignal;
}

/** The keys of one depth. */
interface Level {
  /** Length of those whose alarms run, in bytes. */
  bytes: number;
  /** `maxRunning` of the lanes bounds their number. */
  readonly waiting: Set<Waiter>;
}

interface Waiter {
  readonly key: string;
  readonly size: number;
  readonly admit: (level: Level) => void;
}

export class AlarmMemory {
  /** Is called when the first alarm waits, and after each large one that has ended. */
  onChange: (isFull: boolean) => void = () => {};
  /** Is called before a key that expects calls is evicted early. */
  onCrowded: () => void = () => {};
  hasSpareHeap: () => boolean = () => false;
  readonly #budget: number;
  readonly #levels = new Map<number, Level>();
  readonly #depths = new Map<string, number>();
  readonly #idle = new RestingKeys();
  readonly #expecting = new RestingKeys();

  /** `budget` is in bytes. The last key that is admitted may exceed it. */
  constructor(budget: number) {
    this.#budget = budget;
  }

  /** Runs the alarm of a key with a length once there is room. */
  async run<T>(key: string, size: number, fire: () => Promise<T>): Promise<T> {
    if (size <= SMALL_KEY) return await fire();
    let level = this.#levelOf(key);
    if (level.bytes < this.#budget) level.bytes += size;
    else {
      const { promise, resolve: admit } = Promise.withResolvers<Level>();
      if (!this.#isFull) this.onChange(true);
      level.waiting.add({ key, size, admit });
      level = await promise;
    }
    try {
      return await fire();
    } finally {
      level.bytes -= size;
      this.#admit(level);
    }
  }

  /**
   * Returns the depth for the keys that a running alarm awaits from now on. It is 0 while less than half of the first
   * budget is used: the alarms that get this answer can never fill that budget.
   */
  depthBelow(key: string): number {
    const depth = this.#depths.get(key) ?? 0;
    const hasRoom = depth === 0 && this.#levelOf(key).bytes < this.#budget / 2;
    return hasRoom ? 0 : depth + 1;
  }

  /** Raises the depth of a key, as a running alarm awaits it. */
  awaited(key: string, depth: number): void {
    if (depth <= (this.#depths.get(key) ?? 0)) return;
    const { waiting } = this.#levelOf(key);
    setBounded(this.#depths, key, depth, MAX_DEPTHS);
    const level = this.#levelOf(key);
    for (const waiter of waiting) {
      if (waiter.key === key && waiting.delete(waiter)) {
        level.waiting.add(waiter);
      }
    }
    if (level.waiting.size > 0) this.#admit(level);
  }

  /** Notes that nobody awaits a key any more. */
  finished(key: string): void {
    this.#depths.delete(key);
  }

  /** Notes that an object stays in memory without a running alarm, and evicts older ones that exceed the budget. */
  rest(object: Resident, evict: () => void): void {
    this.forget(object);
    if (object.store.size <= SMALL_KEY || object.signal.aborted) return;
    if (object.linger === 0) return this.#idle.add(object, evict, this.#budget);
    const crowdOut = (): void => {
      this.onCrowded();
      evict();
    };
    if (this.hasSpareHeap()) {
      return this.#expecting.add(object, crowdOut, EXPECTING * this.#budget);
    }
    this.#expecting.shrink(0);
    this.#idle.add(object, crowdOut, this.#budget);
  }

  /** Notes that an object no longer rests. */
  forget(object: Resident): void {
    this.#idle.delete(object);
    this.#expecting.delete(object);
  }

  get #isFull(): boolean {
    return this.#levels.values().some(({ waiting }) => waiting.size > 0);
  }

  #levelOf(key: string): Level {
    const depth = this.#depths.get(key) ?? 0;
    let level = this.#levels.get(depth);
    if (!level) {
      this.#levels.set(depth, level = { bytes: 0, waiting: new Set() });
    }
    return level;
  }

  #admit(level: Level): void {
    for (const waiter of level.waiting) {
      if (level.bytes >= this.#budget) break;
      level.waiting.delete(waiter);
      level.bytes += waiter.size;
      waiter.admit(level);
    }
    this.onChange(this.#isFull);
  }
}

interface Resting {
  readonly size: number;
  /** Evicts it, unless it is in use. */
  readonly evict: () => void;
  readonly forget: () => void;
}

/** Objects that rest in memory, the oldest first. */
class RestingKeys {
  readonly #all = new Map<Resident, Resting>();
  #bytes = 0;

  /** Adds an object, and evicts older ones until all fit into a budget. */
  add(object: Resident, evict: () => void, budget: number): void {
    const { store: { size }, signal } = object;
    const forget = (): void => this.delete(object);
    this.shrink(budget - size);
    signal.addEventListener("abort", forget);
    this.#all.set(object, { size, evict, forget });
    this.#bytes += size;
  }

  shrink(bytes: number): void {
    for (const oldest of this.#all.values()) {
      if (this.#bytes <= bytes) break;
      oldest.evict();
    }
  }

  delete(object: Resident): void {
    const resting = this.#all.get(object);
    if (!resting) return;
    object.signal.removeEventListener("abort", resting.forget);
    this.#all.delete(object);
    this.#bytes -= resting.size;
  }
}
