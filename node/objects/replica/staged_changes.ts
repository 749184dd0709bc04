/**
 * Collects the pieces of long changes until the last one has arrived.
 *
 * If the pieces take too much memory, changes are dropped, and their owners begin again. The change
 * that began first is kept, so that one of them always ends.
 */
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { compareVersions, type Version } from "../wire/object_versions.ts";
import type { Change, Row } from "../wire/replica.ts";

/** Time without a piece after which a change is dropped if others need its memory, in ms. */
const STALLED_AFTER = 10_000;
/** Time without a piece after which a change is always dropped, in ms. */
const ABANDONED_AFTER = 120_000;

/** Options of {@linkcode StagedChanges}. */
interface StagedContext {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Maximum lengths of the pieces that wait, in bytes. */
export interface StagedLimits {
  /** Of the change that began first. */
  readonly first: number;
  /** Of all others together. */
  readonly others: number;
}

/** The pieces of a change that have arrived. */
interface Staged {
  readonly version: Version;
  readonly rows: Row[];
  pieces: number;
  size: number;
  /** Time of the last piece, in ms. */
  at: number;
}

/** The changes of which pieces are missing. */
export class StagedChanges {
  readonly #context: StagedContext;
  readonly #limits: StagedLimits;
  /** The changes by the id of their key, in the order in which they began. */
  readonly #changes = new Map<string, Staged>();
  #size = 0;
  #isSweeping = false;

  constructor(context: StagedContext, limits: StagedLimits) {
    this.#context = context;
    this.#limits = limits;
  }

  /**
   * Adds a piece. Returns all rows of the change, `null` if more pieces follow, or `"behind"` if
   * earlier pieces are missing.
   */
  add(
    id: string,
    { head: { version }, rows, piece, isLast }: Change,
  ): readonly Row[] | null | "behind" {
    if (piece === 0 && isLast) return rows;
    const at = this.#context.clock.now();
    if (piece === 0) {
      this.#drop(id);
      this.#changes.set(id, { version, rows: [], pieces: 0, size: 0, at });
      if (!this.#isSweeping) this.#sweep();
    }
    const staged = this.#changes.get(id);
    if (!staged || compareVersions(staged.version, version) !== 0) {
      return "behind";
    }
    staged.at = at;
    // The owner sends a piece again if the answer is late.
    if (staged.pieces === piece + 1) return null;
    if (staged.pieces !== piece) return "behind";
    staged.pieces++;
    for (const row of rows) {
      const size = row[0].length + (row[1]?.length ?? 0);
      staged.rows.push(row);
      staged.size += size;
      this.#size += size;
    }
    if (isLast) {
      this.#drop(id);
      return staged.rows;
    }
    if (this.#size > this.#limits.others) this.#makeRoom(at);
    return null;
  }

  /** Drops stalled changes, and then the largest ones beside the first. */
  #makeRoom(now: number): void {
    for (const [id, { at, size }] of this.#changes) {
      if (now - at >= STALLED_AFTER || size > this.#limits.first) {
        this.#drop(id);
      }
    }
    const [first, ...others] = this.#changes;
    for (const [id] of others.sort(([, a], [, b]) => b.size - a.size)) {
      if (this.#size - (first?.[1].size ?? 0) <= this.#limits.others) return;
      this.#drop(id);
    }
  }

  /** Frees the memory of changes whose owners have given up, until no change is left. */
  async #sweep(): Promise<void> {
    const { clock, signal } = this.#context;
    this.#isSweeping = true;
    while (this.#changes.size > 0 && !signal.aborted) {
      await pause(clock, ABANDONED_AFTER, signal);
      for (const [id, { at }] of this.#changes) {
        if (clock.now() - at >= ABANDONED_AFTER) this.#drop(id);
      }
    }
    this.#isSweeping = false;
  }

  #drop(id: string): void {
    this.#size -= this.#changes.get(id)?.size ?? 0;
    this.#changes.delete(id);
  }
}
