/** Packs the messages that a pass keeps into chunks. */
import type { Segments } from "@devts/node/objects/internal";
import {
  type Batch,
  COMPACTED,
  type Encoded,
  encodeRecords,
  joinBatches,
  newBatch,
  sizeOf,
} from "../batch.ts";
import { Base, type BaseRow, type Chunk, chunkKey } from "./base.ts";

/** Room for the header of a batch, in bytes. */
const HEADER = 32;

/** Writes one base, and holds one chunk of it in memory. */
export class BaseWriter {
  readonly #row: BaseRow;
  readonly #segments: Segments;
  readonly #maxLength: number;
  readonly #chunks: Chunk[] = [];
  /** The chunks that are complete and not written. */
  readonly #unwritten: Uint8Array[] = [];
  /** The open chunk: its batches, its number of messages, and an upper bound of its length. */
  #batches: Batch[] = [];
  #count = 0;
  #length = 0;
  /** The open batch. */
  #first = 0;
  #time: number | null = null;
  #records: Encoded[] = [];

  /** `maxLength` is that of a chunk with several messages, in bytes. */
  constructor(row: BaseRow, segments: Segments, maxLength: number) {
    this.#row = row;
    this.#segments = segments;
    this.#maxLength = maxLength;
  }

  /** Adds the next message. */
  add(position: number, time: number, record: Encoded): void {
    const size = sizeOf(record);
    const isFull = this.#count > 0 &&
      this.#length + HEADER + size > this.#maxLength;
    const isNext = position === this.#first + this.#records.length &&
      time === this.#time;
    this.#time ??= time;
    if (isFull || !isNext) {
      this.#closeBatch(position);
      if (isFull) this.#closeChunk();
      this.#length += HEADER;
    }
    this.#time = time;
    this.#records.push(record);
    this.#count++;
    this.#length += size;
  }

  /** Resolves once the complete chunks are committed. It writes them in order, so a crash leaves no hole. */
  async flush(): Promise<void> {
    const first = this.#row.first + this.#chunks.length -
      this.#unwritten.length;
    for (const [i, bytes] of this.#unwritten.splice(0).entries()) {
      await this.#segments.put(chunkKey(first + i), bytes);
    }
  }

  /** Resolves to the base up to a position, once all of it is committed. */
  async finish(end: number): Promise<Base> {
    this.#closeBatch(end);
    this.#closeChunk();
    await this.flush();
    return new Base(this.#row, this.#chunks, this.#segments);
  }

  #closeBatch(end: number): void {
    const { generation } = this.#row;
    const [first, time] = [this.#first, this.#time ?? 0];
    // The count of a batch has 32 bits.
    for (let at = first; at < end; at += 2 ** 31) {
      const count = Math.min(end - at, 2 ** 31);
      const body = encodeRecords(this.#records.splice(0));
      const header = { first: at, time, generation, count };
      this.#batches.push(newBatch(header, body, COMPACTED));
    }
    this.#first = end;
  }

  #closeChunk(): void {
    const bytes = joinBatches(this.#batches);
    this.#unwritten.push(bytes);
    this.#chunks.push({
      end: this.#first,
      time: this.#time ?? 0,
      count: this.#count,
      length: bytes.length,
    });
    [this.#batches, this.#count, this.#length] = [[], 0, 0];
  }
}
