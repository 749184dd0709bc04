/** Which segments a topic has. They are numbered from 0, and retention drops the oldest. */
import { Writer } from "@devts/node/internal";
import {
  type Batch,
  checkFormat,
  COMPACTED,
  endOf,
  FORMAT,
  lengthOf,
  readerOf,
} from "../batch.ts";
import { type HeadStore, INDEX, LOG, lowerBound, padded } from "./rows.ts";

/** Number of segments in a row of the index. */
const PAGE = 128;

interface LogRow {
  readonly format: number;
  /** Numbers of the first segment that is not deleted, and of the first one that is retained. */
  readonly garbage: number;
  readonly retained: number;
  /** Generation of the last message that was dropped. */
  readonly dropped: number;
  /** The position after the last segment, and the time of its last batch. */
  readonly sealed: number;
  readonly time: number;
}

/** A segment in the index. */
export interface Segment {
  readonly number: number;
  readonly first: number;
  /** The time and the generation of its last batch. */
  readonly time: number;
  readonly generation: number;
  /** Its length, and that of the segments before it, in bytes. Only differences of offsets have a meaning. */
  readonly length: number;
  readonly offset: number;
}

/** Returns true if the head with these rows keeps the latest message of each key. */
export function isCompacted(store: HeadStore): boolean {
  return store.get<LogRow>(LOG)?.format === COMPACTED;
}

/** The index of the segments, all of which is in memory. */
export class SegmentIndex {
  readonly #store: HeadStore;
  #row: LogRow;
  /** The segments of all pages. The first page may begin with dropped ones. */
  readonly #segments: Segment[] = [];
  #endOffset = 0;

  /** @throws {Error} If a later release has written the rows. */
  constructor(store: HeadStore) {
    this.#store = store;
    this.#row = store.get<LogRow>(LOG) ?? {
      format: FORMAT,
      garbage: 0,
      retained: 0,
      dropped: 0,
      sealed: 0,
      time: 0,
    };
    checkFormat(this.#row.format, COMPACTED);
    for (const page of store.list<Uint8Array>(INDEX)) {
      for (const reader = readerOf(page); !reader.done;) {
        this.#push(reader.u48(), reader.u48(), reader.u48(), reader.u32());
      }
    }
  }

  get isCompacted(): boolean {
    return this.#row.format === COMPACTED;
  }

  /** Position of the first retained message. */
  get start(): number {
    return this.oldest?.first ?? this.end;
  }

  /** Position after the last segment. */
  get end(): number {
    return this.#row.sealed;
  }

  /** Time of the last sealed batch. */
  get time(): number {
    return this.#row.time;
  }

  /** Number of the next segment. */
  get next(): number {
    return this.#base + this.#segments.length;
  }

  get oldest(): Segment | undefined {
    return this.get(this.#row.retained);
  }

  /** The numbers of the first dropped segment that is not deleted, and after the last one. */
  get garbage(): readonly [first: number, end: number] {
    return [this.#row.garbage, this.#row.retained];
  }

  /** Returns a retained segment. */
  get(number: number): Segment | undefined {
    if (number < this.#row.retained) return undefined;
    return this.#segments[number - this.#base];
  }

  /** Returns the retained segment with a position. */
  find(position: number): Segment | undefined {
    if (position >= this.end) return undefined;
    const after = lowerBound(this.#segments, ({ first }) => first > position);
    return this.get(this.#base + after - 1);
  }

  /** Returns the first retained segment with a message from a time on. */
  findTime(time: number): Segment | undefined {
    const at = lowerBound(this.#segments, (segment) => segment.time >= time);
    return this.get(Math.max(this.#row.retained, this.#base + at));
  }

  /** Returns the generation of the last message before a retained segment, or before the next one. */
  generationBefore(number: number): number {
    return this.get(number - 1)?.generation ?? this.#row.dropped;
  }

  /** Returns the length of the segments from one on, in bytes. */
  sizeFrom(segment: Segment | undefined): number {
    return segment ? this.#endOffset - segment.offset : 0;
  }

  /** Names the next segment, which is committed. */
  add(batches: readonly Batch[]): void {
    const last = batches.at(-1);
    if (!last) return;
    const page = Math.floor(this.next / PAGE);
    this.#push(this.end, last.time, last.generation, lengthOf(batches));
    const writer = new Writer(22 * PAGE);
    for (const segment of this.#segments.slice(page * PAGE - this.#base)) {
      writer.u48(segment.first);
      writer.u48(segment.time);
      writer.u48(segment.generation);
      writer.u32(segment.length);
    }
    this.#store.set(INDEX + padded(page), writer.view());
    this.save({ sealed: endOf(last), time: last.time });
  }

  /** Drops the segments up to one. */
  dropThrough(number: number): void {
    for (
      let one = this.oldest;
      one && one.number <= number;
      one = this.oldest
    ) {
      const retained = one.number + 1;
      if (retained % PAGE === 0) {
        this.#store.delete(INDEX + padded(retained / PAGE - 1));
        this.#segments.splice(0, PAGE);
      }
      this.save({ retained, dropped: one.generation });
    }
  }

  /** Stores the row `log` with changes. */
  save(changes: Partial<LogRow>): void {
    this.#row = { ...this.#row, ...changes };
    this.#store.set(LOG, this.#row);
  }

  /** Number of the first segment of the first page. */
  get #base(): number {
    return this.#row.retained - this.#row.retained % PAGE;
  }

  #push(first: number, time: number, generation: number, length: number): void {
    const [number, offset] = [this.next, this.#endOffset];
    this.#segments.push({ number, first, time, generation, length, offset });
    this.#endOffset += length;
  }
}
