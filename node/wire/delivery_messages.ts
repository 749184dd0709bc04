/**
 * Layout of deliveries and acknowledgements, as entries of a batch.
 *
 * ```text
 * delivery      id u32 = lower half of the sequence number · extras: run u32 ·
 *               incarnation u53 · upper half of the sequence number u32 · ahead u16 ·
 *               number u53
 * run           random number of a run of the sender; runs are ordered by incarnation
 * sequence      0, 1, 2 … for each run and receiver
 * ahead         distance to the first sequence number that is not settled
 * number        of the call of `deliver`, the same for all receivers
 * ack           id u32 = run · kind u8 = 0 · result…
 * result        code u8 · first sequence u53 · count u16 · text length u8 · text
 *               code 7, count 0: the error of the previous result, see `error_fields.ts`
 * echo, echoed  id u32 = any number · kind u8 = 1, 2
 * leaving       id u32 = 0 · kind u8 = 3: the node will leave, and needs no new work
 * closed        id u32 = 0 · kind u8 = 4 · request u32…: the node has stopped handling events.
 *               Of the open requests, it has begun to handle only the listed ones.
 * ```
 *
 * Nodes ignore unknown kinds. Numbers are big-endian, and a u53 takes eight bytes.
 */
import { malformed, Reader, Writer } from "./bytes.ts";
import { EXTRA_DELIVERY, extraAt, EXTRAS_HEADER } from "./extras.ts";
import { getU32, getU64, putU32, putU64 } from "./numbers.ts";

/** Maximum distance between the sequence numbers of open deliveries to a node. */
export const WINDOW = 4_096;

/** Result: the handlers run. */
export const RUNNING = 1;
/** Result: all handlers have returned. */
export const DONE = 2;
/** Result: a handler threw or rejected. */
export const FAILED = 3;
/** Result: the node has no handler for the name. */
export const UNHANDLED = 4;
/** Result: a guest may not send or receive it. */
export const FORBIDDEN = 5;
/** Result: the data does not fit the contract. */
export const INVALID = 6;
/** A result of a delivery. */
export type Code =
  | typeof RUNNING
  | typeof DONE
  | typeof FAILED
  | typeof UNHANDLED
  | typeof FORBIDDEN
  | typeof INVALID;

/** Marks the error that belongs to the previous result. Released nodes skip it. */
const ERROR = 7;

const RESULTS = 0;
const ECHO = 1;
const ECHOED = 2;
const LEAVING = 3;
const CLOSED = 4;

const LENGTH = 26;
/** Maximum length of the text of a result, in UTF-16 code units. */
const MAX_TEXT = 80;
/** Maximum length of an acknowledgement, in bytes. */
const MAX_ACK = 32_768;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Identifies a delivery. */
export interface DeliveryId {
  readonly run: number;
  readonly incarnation: number;
  readonly sequence: number;
  /** The first sequence number that its sender has not settled. */
  readonly floor: number;
  /** Number of the call of `deliver`. */
  readonly number: number;
}

/** Encodes the ids of the deliveries of one run. */
export class DeliveryWriter {
  // The result is copied before the next call, so one buffer is enough.
  readonly #own = new Uint8Array(EXTRAS_HEADER + LENGTH);

  constructor(run: number) {
    this.#own[0] = EXTRA_DELIVERY;
    this.#own[2] = LENGTH;
    putU32(this.#own, EXTRAS_HEADER, run);
  }

  /** Returns the extras of a delivery. They are valid until the next call. */
  write(
    incarnation: number,
    sequence: number,
    floor: number,
    number: number,
  ): Uint8Array {
    const own = this.#own;
    const ahead = sequence - floor;
    putU64(own, EXTRAS_HEADER + 4, incarnation);
    putU32(own, EXTRAS_HEADER + 12, Math.floor(sequence / 2 ** 32));
    own[EXTRAS_HEADER + 16] = ahead >>> 8;
    own[EXTRAS_HEADER + 17] = ahead;
    putU64(own, EXTRAS_HEADER + 18, number);
    return own;
  }
}

/**
 * Decodes the id of a delivery from the extras of its entry.
 *
 * @throws {SyntaxError} If it is malformed or missing.
 */
export function readDelivery(
  source: Uint8Array,
  start: number,
  end: number,
  low: number,
): DeliveryId {
  const at = extraAt(source, start, end, EXTRA_DELIVERY);
  if (at < 0 || source[at - 1] !== LENGTH || source[at - 2] !== 0) {
    throw malformed("its delivery is malformed", "a batch of events");
  }
  const sequence = getU32(source, at + 12) * 2 ** 32 + low;
  const incarnation = getU64(source, at + 4);
  const number = getU64(source, at + 18);
  const ahead = (source[at + 16] ?? 0) << 8 | (source[at + 17] ?? 0);
  const floor = sequence - ahead;
  const isWhole = Number.isSafeInteger(sequence) &&
    Number.isSafeInteger(incarnation) && Number.isSafeInteger(number);
  if (floor < 0 || ahead >= WINDOW || !isWhole) {
    throw malformed("its delivery is malformed", "a batch of events");
  }
  return { run: getU32(source, at), incarnation, sequence, floor, number };
}

/** The same result of `count` consecutive deliveries. */
export interface Result {
  readonly code: Code;
  readonly first: number;
  count: number;
  /** The reason of a failure. */
  readonly text: string;
  /** The error of the handler, encoded as in `error_fields.ts`. */
  error?: Uint8Array | null;
}

/** Encodes results, as several acknowledgements if one would be too long. */
export function writeAcks(results: readonly Result[]): Uint8Array[] {
  const acks: Uint8Array[] = [];
  const writer = new Writer(256);
  writer.u8(RESULTS);
  let total = 0;
  for (const result of results) {
    const start = writer.at;
    writeResult(writer, result);
    total += result.count;
    if (writer.at <= MAX_ACK && total <= WINDOW) continue;
    const last = writer.bytes.slice(start, writer.at);
    acks.push(writer.bytes.slice(0, start));
    writer.at = 1;
    writer.append(last);
    total = result.count;
  }
  acks.push(writer.copy());
  return acks;
}

function writeResult(
  writer: Writer,
  { code, first, count, text, error }: Result,
): void {
  writer.u8(code);
  writer.u64(first);
  writer.u16(count);
  writer.shortText(text.slice(0, MAX_TEXT).toWellFormed());
  if (!error) return;
  writer.u8(ERROR);
  writer.u64(first);
  writer.u16(0);
  writer.u8(error.length);
  writer.append(error);
}

/** Encodes an echo or the answer to one. */
export function writeEcho(kind: "echo" | "echoed"): Uint8Array {
  return Uint8Array.of(kind === "echo" ? ECHO : ECHOED);
}

/** Encodes the announcement that this node will leave. */
export function writeLeaving(): Uint8Array {
  return Uint8Array.of(LEAVING);
}

/**
 * Encodes the announcement that this node has stopped handling events. `unfinished` are the
 * requests of the receiver whose handlers still run. Returns `null` if they do not fit.
 */
export function writeClosed(unfinished: readonly number[]): Uint8Array | null {
  const length = 1 + 4 * unfinished.length;
  if (length > MAX_ACK) return null;
  const writer = new Writer(length);
  writer.u8(CLOSED);
  for (const id of unfinished) writer.u32(id);
  return writer.view();
}

/** An acknowledgement, or another message of this protocol. */
export type Ack =
  | { readonly kind: "results"; readonly results: readonly Result[] }
  | { readonly kind: "echo" | "echoed" | "leaving" }
  | { readonly kind: "closed"; readonly unfinished: ReadonlySet<number> }
  /** A kind of a later version. */
  | { readonly kind: "unknown" };

/**
 * Decodes a message of this protocol.
 *
 * @throws {SyntaxError} If it is malformed.
 */
export function readAck(bytes: Uint8Array): Ack {
  const reader = new Reader(bytes, 0, "an acknowledgement");
  switch (reader.u8()) {
    case RESULTS:
      return { kind: "results", results: readResults(reader) };
    case ECHO:
      return { kind: "echo" };
    case ECHOED:
      return { kind: "echoed" };
    case LEAVING:
      return { kind: "leaving" };
    case CLOSED: {
      const unfinished = new Set<number>();
      while (!reader.done) unfinished.add(reader.u32());
      return { kind: "closed", unfinished };
    }
  }
  return { kind: "unknown" };
}

function readResults(reader: Reader): Result[] {
  const results: Result[] = [];
  // More results than a window holds cannot be honest, and would only cost time.
  let total = 0;
  while (!reader.done) {
    const code = reader.u8();
    const first = reader.u64();
    const count = reader.u16();
    const bytes = reader.view(reader.u8());
    total += count;
    if (total > WINDOW) throw reader.malformed("it has too many results");
    if (isCode(code)) {
      const text = bytes.length === 0 ? "" : decoder.decode(bytes);
      results.push({ code, first, count, text });
    } else if (code === ERROR) {
      const last = results.at(-1);
      if (last) last.error = bytes;
    }
  }
  return results;
}

function isCode(code: number): code is Code {
  return code >= RUNNING && code <= INVALID;
}
