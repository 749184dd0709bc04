/** Which bases a topic has: the current one, and for a while the one that it has replaced. */
import type { Segments } from "@devts/node/objects/internal";
import { Base, type BaseRow, chunkKey, indexOf } from "./base.ts";
import { BASES, deleteAll, type HeadStore } from "./rows.ts";

/** Number of chunks in one round of deleting. */
const ROUND = 32;

/** The commit of a pass. */
export interface Replacement {
  /** Its time, in ms since 1970. */
  readonly at: number;
  /** `true` if the pass has left segments that were due, as they had too many keys. */
  readonly isPartial: boolean;
}

interface BasesRow {
  readonly current: BaseRow | null;
  readonly previous: BaseRow | null;
  readonly replacement: Replacement | null;
  /** Number of the first chunk that is not deleted. */
  readonly garbage: number;
}

/** The bases of a topic. One that was never compacted has none. */
export class Bases {
  current: Base | null;
  /** The last pass, for as long as readers may finish what it has replaced. */
  replacement: Replacement | null;
  #previous: Base | null;
  #garbage: number;
  readonly #store: HeadStore;
  readonly #segments: Segments;

  constructor(store: HeadStore, segments: Segments) {
    this.#store = store;
    this.#segments = segments;
    const row = store.get<BasesRow>(BASES);
    const load = (one: BaseRow | null = null): Base | null =>
      one && Base.load(one, store, segments);
    this.current = load(row?.current);
    this.#previous = load(row?.previous);
    this.replacement = row?.replacement ?? null;
    this.#garbage = row?.garbage ?? 0;
  }

  /** The position from which on compaction has removed nothing. */
  get end(): number {
    return this.current?.end ?? 0;
  }

  get hasGarbage(): boolean {
    return this.#garbage < this.#oldestChunk;
  }

  /** Returns the base in which a cursor continues, if it is still kept. */
  of(position: number, generation: number | null): Base | undefined {
    if (position === 0) return this.current ?? undefined;
    return [this.current, this.#previous].find((base): base is Base =>
      base?.row.generation === generation && position <= base.end
    );
  }

  has(base: Base): boolean {
    return base === this.current || base === this.#previous;
  }

  /** Names a new base, whose chunks are committed. */
  replace(base: Base, replacement: Replacement): void {
    this.release();
    base.save(this.#store);
    this.#previous = this.current;
    this.current = base;
    this.replacement = replacement;
    this.#save();
  }

  /** Drops the previous base. */
  release(): void {
    if (this.#previous) deleteAll(this.#store, indexOf(this.#previous.row));
    this.#previous = this.replacement = null;
    this.#save();
  }

  /** Deletes some chunks of dropped bases. The drop must be committed. */
  async collect(): Promise<void> {
    const first = this.#garbage;
    const length = Math.min(ROUND, this.#oldestChunk - first);
    const keys = Array.from({ length }, (_, i) => chunkKey(first + i));
    await Promise.all(keys.map((key) => this.#segments.delete(key)));
    this.#garbage += length;
    this.#save();
  }

  get #oldestChunk(): number {
    return (this.#previous ?? this.current)?.row.first ?? 0;
  }

  #save(): void {
    const row: BasesRow = {
      current: this.current?.row ?? null,
      previous: this.#previous?.row ?? null,
      replacement: this.replacement,
      garbage: this.#garbage,
    };
    this.#store.set(BASES, row);
  }
}
