/**
 * What compaction leaves of the oldest messages: the latest one of each key, at its position. A base never changes.
 * It consists of chunks, which are stored as segments are, and covers all positions from 0 to its end.
 */
import { setBounded, Writer } from "@devts/node/internal";
import type { Segments } from "@devts/node/objects/internal";
import {
  type Batch,
  endOf,
  lengthOf,
  readBatches,
  readerOf,
  recordsOf,
} from "../batch.ts";
import { CHUNKS, type HeadStore, lowerBound, padded } from "./rows.ts";

/** Number of chunks in a row of the index, and in the cache. */
const PAGE = 128;
const CACHED = 4;

/** Names a stored base. */
export interface BaseRow {
  /** Number of its first chunk. The others follow it. */
  readonly first: number;
  /** The generation of all its batches. */
  readonly generation: number;
}

/** A chunk in the index. */
export interface Chunk {
  /** The position after it, and the time of its last batch. */
  readonly end: number;
  readonly time: number;
  /** Its number of messages, and its length in bytes. */
  readonly count: number;
  readonly length: number;
}

/** Batches of a chunk. There may be one for each message, so they are parsed only on demand. A reader needs the bytes alone. */
class Batches {
  readonly bytes: Uint8Array;
  #all: readonly Batch[] | null;

  constructor(bytes: Uint8Array, all: readonly Batch[] | null = null) {
    this.bytes = bytes;
    this.#all = all;
  }

  get all(): readonly Batch[] {
    return this.#all ??= readBatches(this.bytes);
  }

  /** Returns those from the one with a position on. */
  from(position: number): Batches {
    const at = lowerBound(this.all, (batch) => endOf(batch) > position);
    const rest = this.all.slice(at);
    return new Batches(
      this.bytes.subarray(this.bytes.length - lengthOf(rest)),
      rest,
    );
  }
}

/** One base, with its index in memory. */
export class Base {
  readonly row: BaseRow;
  /** Length of all chunks, in bytes. */
  readonly size: number;
  readonly #chunks: readonly Chunk[];
  readonly #segments: Segments;
  readonly #cache = new Map<number, Promise<Batches | null>>();

  constructor(row: BaseRow, chunks: readonly Chunk[], segments: Segments) {
    this.row = row;
    this.size = chunks.reduce((sum, { length }) => sum + length, 0);
    this.#chunks = chunks;
    this.#segments = segments;
  }

  static load(row: BaseRow, store: HeadStore, segments: Segments): Base {
    const chunks: Chunk[] = [];
    for (const page of store.list<Uint8Array>(indexOf(row))) {
      for (const reader = readerOf(page); !reader.done;) {
        const [end, time] = [reader.u48(), reader.u48()];
        chunks.push({ end, time, count: reader.u32(), length: reader.u32() });
      }
    }
    return new Base(row, chunks, segments);
  }

  /** The position after it. */
  get end(): number {
    return this.#chunks.at(-1)?.end ?? 0;
  }

  /** Number of the first chunk of its successor. */
  get next(): number {
    return this.row.first + this.#chunks.length;
  }

  /** Stores the index. */
  save(store: HeadStore): void {
    for (let at = 0; at < this.#chunks.length; at += PAGE) {
      const writer = new Writer(20 * PAGE);
      for (const chunk of this.#chunks.slice(at, at + PAGE)) {
        writer.u48(chunk.end);
        writer.u48(chunk.time);
        writer.u32(chunk.count);
        writer.u32(chunk.length);
      }
      store.set(indexOf(this.row) + padded(at), writer.view());
    }
  }

  /** Resolves to the batches from a position to the end of its chunk; if that is missing, to its end. */
  async read(from: number, isAhead = false): Promise<Batches | number> {
    const at = this.#find(from);
    const loading = this.#load(at);
    if (isAhead && at + 1 < this.#chunks.length) this.#load(at + 1);
    const chunk = await loading;
    if (!chunk) return this.#chunks[at]?.end ?? this.end;
    return from === (this.#chunks[at - 1]?.end ?? 0) ? chunk : chunk.from(from);
  }

  /** Resolves to the position of the first message from a time on; `null` if all are older. */
  async positionAt(time: number): Promise<number | null> {
    const at = lowerBound(this.#chunks, (chunk) => chunk.time >= time);
    if (at === this.#chunks.length) return null;
    const batch = (await this.#load(at))?.all.find((one) => one.time >= time);
    return batch?.first ?? this.#chunks[at - 1]?.end ?? 0;
  }

  /** Resolves to the number of positions from one on whose messages were removed. */
  async removedFrom(position: number): Promise<number> {
    if (position >= this.end) return 0;
    const at = this.#find(position);
    let left = this.#chunks.slice(at + 1)
      .reduce((sum, { count }) => sum + count, 0);
    for (const batch of (await this.#load(at))?.all ?? []) {
      if (endOf(batch) <= position) continue;
      const skipped = Math.max(0, position - batch.first);
      left += Math.max(0, recordsOf(batch).length - skipped);
    }
    return this.end - position - left;
  }

  #find(position: number): number {
    return lowerBound(this.#chunks, ({ end }) => end > position);
  }

  #load(at: number): Promise<Batches | null> {
    const { first, generation } = this.row;
    let loading = this.#cache.get(at);
    if (!loading) {
      loading = this.#segments.get(chunkKey(first + at)).then((bytes) => {
        if (!bytes) return null;
        // Old disks that `acceptLoss` has let in may have a chunk of an interrupted pass under this key.
        const isSame = readBatches(bytes, 1)[0]?.generation === generation;
        return isSame ? new Batches(bytes) : null;
      });
      loading.catch(() => this.#cache.delete(at));
    }
    setBounded(this.#cache, at, loading, CACHED);
    return loading;
  }
}

/** Returns the start of the rows with the index of a base. */
export function indexOf({ first }: BaseRow): string {
  return `${CHUNKS}${padded(first)}/`;
}

/** A backup reads up to the key that was the last one at its start. So chunks precede the segments, which keep coming. */
export function chunkKey(chunk: number): string {
  return `latest/${padded(chunk)}`;
}
