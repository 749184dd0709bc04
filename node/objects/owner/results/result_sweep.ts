/**
 * Deletes the expired results of keys that nobody writes again, as a result may hold data that was erased since.
 *
 * An owner notes each key that it evicts with results. It finds those of earlier owners, of any release, by one scan
 * of the list that its replica keeps of them. A **sweep** then loads the keys that are due, and commits the
 * deletion like any other change. Sweeps are rare, so that many keys share each commit.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../../behaviours/scope.ts";
import { inParallel } from "../../../common/in_parallel.ts";
import { pulseOf } from "../../../behaviours/pulse.ts";
import { MovedError, OutageError } from "../../replication/quorum.ts";
import type { KeysWithResults } from "../../wire/replica.ts";

/** Time from the start of an ownership to its first sweep, in ms. Calls to the owner before have timed out by then. */
const FIRST = 60_000;
/** Time between two sweeps, in ms. */
const INTERVAL = 300_000;
/** Shortest pause between two rounds of sweeps, in ms. */
const MIN_PAUSE = 4_000;
/** Pause after each page of a scan, which leaves the storage to the calls, in ms. */
const PAGE_PAUSE = 100;
/** Number of partitions that are swept at the same time, and of keys in each. */
const PARTITIONS = 8;
const KEYS = 8;
/** Maximum number of noted keys in a partition. A scan finds further ones. */
const MAX_NOTED = 10_000;

/** What a sweep needs from its node. */
export type SweepContext = Pick<Scope, "clock" | "signal" | "wallClock">;

/** A partition, as its sweep uses it. While it is unavailable, it rejects with an `OutageError` or a `MovedError`. */
export interface SweptPartition {
  /** Returns the keys in memory that have expired results. */
  expiredInMemory(): readonly string[];
  /** Resolves to the next page of the scan. */
  scan(after: string): Promise<KeysWithResults>;
  /** Commits the deletion of the expired results of some keys, and evicts those that it has loaded. */
  deleteExpired(keys: readonly string[]): Promise<void>;
}

/** The results of one partition that wait for their deletion. */
export class ResultSweep {
  readonly #context: SweepContext;
  readonly #partition: SweptPartition;
  /** For each evicted key with results, the time at which the first one expires, in ms since 1970. */
  readonly #noted = new Map<string, number>();
  /** The key after which the scan continues; `null` if no key needs a scan to be found. */
  #after: string | null = "";
  /** `true` if a key could not be noted since the scan began. */
  #hasOverflowed = false;
  #dueAt: number;

  constructor(context: SweepContext, partition: SweptPartition) {
    this.#context = context;
    this.#partition = partition;
    this.#dueAt = context.wallClock() + FIRST;
  }

  /** Returns the time until the next sweep, in ms. That is 0 if the time of day was set back. */
  dueIn(timeOfDay: number): number {
    const time = this.#dueAt - timeOfDay;
    return time > INTERVAL ? 0 : Math.max(0, time);
  }

  /** Notes that a key has left memory, and when its first result expires. That is `Infinity` if it has none. */
  evicted(key: string, expiry: number): void {
    if (expiry === Infinity) return;
    if (this.#noted.size < MAX_NOTED) this.#noted.set(key, expiry);
    else this.#hasOverflowed = true;
  }

  /** Notes that a key is in memory. */
  loaded(key: string): void {
    this.#noted.delete(key);
  }

  /** Sweeps the partition. If that is unavailable, the sweep stays due. */
  async run(timeOfDay: number): Promise<void> {
    const due = new Set(this.#partition.expiredInMemory());
    for (const [key, expiry] of this.#noted) {
      if (expiry <= timeOfDay) due.add(key);
    }
    try {
      await this.#delete([...due]);
      await this.#scan();
      this.#dueAt = timeOfDay + INTERVAL;
    } catch (error) {
      if (error instanceof MovedError || error instanceof OutageError) return;
      this.#dueAt = timeOfDay + INTERVAL;
      throw error;
    }
  }

  async #scan(): Promise<void> {
    const { clock, signal } = this.#context;
    if (this.#after === null && this.#hasOverflowed) {
      this.#after = "";
      this.#hasOverflowed = false;
    }
    while (this.#after !== null && !signal.aborted) {
      const page = await this.#partition.scan(this.#after);
      await this.#delete(page.keys.filter((key) => !this.#noted.has(key)));
      this.#after = page.end;
      if (page.end !== null) await pause(clock, PAGE_PAUSE, signal);
    }
  }

  async #delete(keys: readonly string[]): Promise<void> {
    for (let at = 0; at < keys.length; at += KEYS) {
      await this.#partition.deleteExpired(keys.slice(at, at + KEYS));
    }
  }
}

/** Sweeps the partitions of this node whenever they are due, until the feature closes. */
export async function sweepResults(
  scope: SweepContext & Pick<Scope, "fault">,
  owned: ReadonlyMap<number, { readonly sweep: ResultSweep }>,
): Promise<void> {
  const { signal, wallClock } = scope;
  const pulse = pulseOf(scope);
  for (;;) {
    const start = wallClock();
    // A partition that this node gets meanwhile is not due before `FIRST`.
    const time = owned.values().reduce(
      (least, { sweep }) => Math.min(least, sweep.dueIn(start)),
      FIRST,
    );
    await pause(pulse, Math.max(time, MIN_PAUSE), signal);
    if (signal.aborted) return;
    const now = wallClock();
    const due = owned.values().filter(({ sweep }) => sweep.dueIn(now) === 0);
    await inParallel(
      due,
      PARTITIONS,
      ({ sweep }) =>
        sweep.run(now).catch((error) => {
          if (!signal.aborted) scope.fault(error, "cannot delete old results");
        }),
    );
  }
}
