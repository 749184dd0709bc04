/**
 * Decides when a compacted topic runs a pass, and when it deletes what that has replaced. A pass may take minutes, so
 * it runs beside the alarm of the head, which starts it and commits its result.
 */
import { reasonOf } from "@devts/node/internal";
import { MovedError } from "@devts/node/objects/internal";
import { randomId } from "../batch.ts";
import { chunkKey } from "./base.ts";
import type { Consumers } from "./consumers.ts";
import { segmentKey } from "./log.ts";
import { deleteFrom, type Folded, type PassContext, runPass } from "./pass.ts";
import { dropPins, isPinned } from "./pins.ts";
import type { Retention } from "./retention.ts";
import type { HeadStore } from "./rows.ts";

/** Longest time for which readers can finish what a pass has replaced, in ms. */
const KEPT = 3_600_000;
/** Part of `maxBytes` that must be new for a pass that is due to the size. Each pass rewrites the whole base. */
const MIN_NEW = 1 / 8;
/** Interval at which the head looks whether a backup has ended, in ms. */
const PINNED = 5_000;
/** Pause after a pass that has failed, and after one that a handoff has ended, in ms. */
const FAILED = 600_000;
const MOVED = 1_000;

/** The dependencies of {@linkcode Compaction}. */
export interface CompactionContext extends PassContext {
  readonly store: HeadStore;
  readonly consumers: Pick<Consumers, "floor">;
  readonly retention: Pick<Retention, "maxAge" | "maxBytes" | "isOverfull">;
  /** Time after which an unused head is evicted, in ms. */
  readonly idle: number;
  random(): number;
  wallClock(): number;
  committed(): Promise<boolean>;
  /** Runs a function while nothing is sealed. */
  inTurn(run: () => Promise<void>): Promise<void>;
  /** Is called when a pass has ended. */
  onEnd(): void;
  warn(message: string): void;
}

/** The retention of a compacted topic. */
export class Compaction {
  readonly #context: CompactionContext;
  #isRunning = false;
  #result: Folded | null = null;
  /** Time before which no pass starts, in ms since 1970. */
  #pausedUntil = 0;

  constructor(context: CompactionContext) {
    this.#context = context;
  }

  /** Returns the time at which {@linkcode Compaction.step} has something to do, in ms since 1970. */
  next(now: number): number {
    const { log, store, idle } = this.#context;
    if (this.#result) return now;
    // An eviction would end the pass.
    const pass = this.#isRunning ? now + idle / 2 : this.#passAt(now);
    const hasGarbage = log.hasGarbage || log.bases.hasGarbage;
    const at = Math.min(pass, hasGarbage ? now : this.#releaseAt(now));
    if (at > now || !isPinned(store, now)) return at;
    return now + Math.min(PINNED, idle / 2);
  }

  /** Does what is due. One call runs at a time. */
  async step(now: number): Promise<void> {
    const { log, store, committed } = this.#context;
    if (this.#result) this.#commit(this.#result, now);
    if (isPinned(store, now)) return;
    if (this.#releaseAt(now) <= now) log.release();
    if (!this.#isRunning && this.#passAt(now) <= now) this.#start(now);
    if (!log.hasGarbage && !log.bases.hasGarbage) return;
    dropPins(store);
    if (!await committed()) return;
    await log.bases.collect();
    if (log.hasGarbage) await log.collect();
  }

  #releaseAt(now: number): number {
    const { log: { bases: { replacement } }, retention } = this.#context;
    if (!replacement) return Infinity;
    const kept = Math.min(KEPT, retention.maxAge);
    // The clock of an earlier owner may have been ahead.
    return replacement.at > now + kept ? now : replacement.at + kept;
  }

  #passAt(now: number): number {
    const { log, consumers, retention: { maxAge } } = this.#context;
    const { oldest, bases: { replacement } } = log;
    if (!oldest || consumers.floor < oldest.end) return Infinity;
    // A consumer that is far behind would otherwise cause a pass for each segment.
    const rest = replacement?.isPartial === false ? this.#releaseAt(now) : 0;
    const byAge = Math.max(oldest.time + 2 * maxAge, rest);
    return Math.max(this.#isTooLarge ? 0 : byAge, this.#pausedUntil);
  }

  get #isTooLarge(): boolean {
    const { log, consumers, retention } = this.#context;
    const { maxBytes, isOverfull } = retention;
    if (log.size <= maxBytes) return false;
    const needed = log.sizeFrom(Math.min(consumers.floor, log.sealed));
    return isOverfull || log.sizeFrom(0) - needed >= MIN_NEW * maxBytes;
  }

  #start(now: number): void {
    const context = this.#context;
    const { log, segments, consumers, retention, inTurn } = context;
    const time = this.#isTooLarge ? Infinity : now - retention.maxAge;
    const position = Math.min(consumers.floor, log.sealed);
    this.#run(async () => {
      await inTurn(() => deleteFrom(segments, segmentKey, log.nextSegment));
      const generation = randomId(context.random);
      this.#result = await runPass(context, { position, time }, generation);
    });
  }

  #commit({ base, isPartial }: Folded, now: number): void {
    const { log, segments, consumers } = this.#context;
    this.#result = null;
    // A consumer that was created or moved during the pass could miss a deletion.
    if (consumers.floor < base.end) {
      return this.#run(() => deleteFrom(segments, chunkKey, base.row.first));
    }
    log.release();
    log.bases.replace(base, { at: now, isPartial });
  }

  #run(work: () => Promise<void>): void {
    const { wallClock, warn, onEnd } = this.#context;
    this.#isRunning = true;
    work().catch((error) => {
      const isMoved = error instanceof MovedError;
      this.#pausedUntil = wallClock() + (isMoved ? MOVED : FAILED);
      if (isMoved) return;
      warn(
        `cannot compact the topic, so it erases nothing: ${reasonOf(error)}`,
      );
    }).finally(() => {
      this.#isRunning = false;
      onEnd();
    });
  }
}
