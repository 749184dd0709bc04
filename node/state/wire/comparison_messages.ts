/**
 * The format of messages that compare two stores by their Merkle trees: questions for the hashes of
 * tree nodes, and for the entries that differ in some buckets.
 */
import { malformed, Reader, Writer } from "../../wire/bytes.ts";
import {
  type Head,
  type MaxValue,
  readHead,
  writeHead,
} from "./state_messages.ts";

/** Number of children of a tree node. */
export const FANOUT = 16;
/** Number of levels below the root. The last one has the buckets of entries. */
export const DEPTH = 4;
/** Number of buckets. */
export const BUCKETS: number = FANOUT ** DEPTH;

/** A hash of 64 bits, as two numbers. */
export interface Digest {
  readonly low: number;
  readonly high: number;
}

/** Size of an encoded summary, in bytes. */
export const SUMMARY_SIZE = 12;

/** The version of an entry that the asking node has, or does not accept. */
export interface EntrySummary {
  readonly keyHash: number;
  readonly low: number;
  readonly high: number;
}

/** A question for the hashes of the children of some tree nodes. */
export interface HashQuery {
  readonly head: Head;
  readonly level: number;
  readonly indices: readonly number[];
}

/** Writes a question for hashes. */
export function writeAsked({ head, level, indices }: HashQuery): Uint8Array {
  const writer = new Writer(256 + 4 * indices.length);
  writeHead(writer, head);
  writer.u8(level);
  writeNumbers(writer, indices);
  return writer.view();
}

/** @throws {SyntaxError} If the question is malformed. */
export function readAsked(bytes: Uint8Array): HashQuery {
  const reader = new Reader(bytes);
  const head = readHead(reader);
  const level = reader.u8();
  if (level >= DEPTH) throw malformed(`its tree has no level ${level + 1}`);
  return { head, level, indices: readNumbers(reader, FANOUT ** level) };
}

/** Writes the answer to a question for hashes: those of the children, in their order. */
export function writeHashes(
  head: Head,
  digests: readonly Digest[],
): Uint8Array {
  const writer = new Writer(256 + 8 * digests.length);
  writeHead(writer, head);
  for (const digest of digests) writeDigest(writer, digest);
  return writer.view();
}

/** Writes one hash of an answer. */
export function writeDigest(writer: Writer, { low, high }: Digest): void {
  writer.u32(low);
  writer.u32(high);
}

/** Reads one hash of an answer. */
export function readDigest(reader: Reader): Digest {
  return { low: reader.u32(), high: reader.u32() };
}

/** Writes a question for the entries of some buckets that differ from the summaries. */
export function writeBuckets(
  head: Head,
  buckets: readonly number[],
  summaries: readonly EntrySummary[],
  maxValue: number,
): Uint8Array {
  const writer = new Writer(
    256 + 4 * buckets.length + SUMMARY_SIZE * summaries.length,
  );
  writeHead(writer, head);
  writeNumbers(writer, buckets);
  writer.u32(summaries.length);
  for (const { keyHash, low, high } of summaries) {
    writer.u32(keyHash);
    writer.u32(low);
    writer.u32(high);
  }
  writer.u32(maxValue);
  return writer.view();
}

/** @throws {SyntaxError} If the question is malformed. */
export function readBuckets(
  bytes: Uint8Array,
): MaxValue & {
  head: Head;
  buckets: number[];
  summaries: EntrySummary[];
} {
  const reader = new Reader(bytes);
  const head = readHead(reader);
  const buckets = readNumbers(reader, BUCKETS);
  const summaries: EntrySummary[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    const keyHash = reader.u32();
    summaries.push({ keyHash, low: reader.u32(), high: reader.u32() });
  }
  return { head, buckets, summaries, maxValue: reader.u32() };
}

/** Writes a list of numbers with its length. */
export function writeNumbers(writer: Writer, numbers: readonly number[]): void {
  writer.u32(numbers.length);
  for (const number of numbers) writer.u32(number);
}

/** @throws {SyntaxError} If a number, or the length of the list, is above its limit. */
export function readNumbers(reader: Reader, limit: number): number[] {
  const count = reader.u32();
  if (count > limit) throw malformed(`${count} numbers where ${limit} may be`);
  const numbers: number[] = [];
  for (let left = count; left > 0; left--) {
    const number = reader.u32();
    if (number >= limit) throw malformed(`${number} is not below ${limit}`);
    numbers.push(number);
  }
  return numbers;
}
