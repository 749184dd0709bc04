/**
 * Messages by which two nodes find out how many events were lost between them.
 *
 * ```text
 * sent     kind u8 = 4 · type u8 = 32 · run u32 · to all f64 · to you f64 · incarnation f64
 * missing  kind u8 = 4 · type u8 = 33 · run u32 · own run u32 · missing f64
 * ask      kind u8 = 4 · type u8 = 34
 * ```
 *
 * `to you` and `incarnation` are 0 in a message for all nodes. Numbers are big-endian. The kind is that of interest,
 * which guests may exchange.
 */
import { Reader, Writer } from "./bytes.ts";
import { PAYLOAD_INTEREST } from "./payload_kinds.ts";

const SENT = 32;
const MISSING = 33;
const ASK = 34;

/** The numbers of events that a node has sent. */
export interface SentMessage {
  readonly type: "sent";
  /** A random number that identifies the sender's process. */
  readonly run: number;
  /** Number of events to all nodes. */
  readonly toAll: number;
  /**
   * Number of events that the receiver should have in addition to `toAll`. Negative if it joined
   * later. Only for a receiver with the `incarnation`.
   */
  readonly toYou: number;
  /** Incarnation of the receiver; 0 in a message for all nodes. */
  readonly incarnation: number;
}

/** The number of events that did not arrive, in answer to a {@linkcode SentMessage}. */
export interface MissingMessage {
  readonly type: "missing";
  /** The `run` of the node that sent the events. */
  readonly run: number;
  /** The `run` of the node that misses them. */
  readonly by: number;
  /** Number of missing events since the two nodes know each other. */
  readonly missing: number;
}

/** The request for a {@linkcode SentMessage}. */
export interface AskMessage {
  readonly type: "ask";
}

/** Encodes the request for a report. */
export function writeAsk(): Uint8Array {
  return Uint8Array.of(PAYLOAD_INTEREST, ASK);
}

/** Encodes the numbers of sent events. */
export function writeSent(
  { run, toAll, toYou, incarnation }: Omit<SentMessage, "type">,
): Uint8Array {
  const writer = begin(SENT, run);
  for (const number of [toAll, toYou, incarnation]) writer.f64(number);
  return writer.copy();
}

/** Encodes the number of missing events. */
export function writeMissing(
  { run, by, missing }: Omit<MissingMessage, "type">,
): Uint8Array {
  const writer = begin(MISSING, run);
  writer.u32(by);
  writer.f64(missing);
  return writer.copy();
}

/** Returns true if a payload of kind 4 is one of these messages. */
export function isLossMessage(payload: Uint8Array): boolean {
  const type = payload[1] ?? 0;
  return type >= SENT && type <= ASK;
}

/**
 * Decodes a message.
 *
 * @throws {SyntaxError} If it is malformed.
 */
export function readLossMessage(
  payload: Uint8Array,
): SentMessage | MissingMessage | AskMessage {
  const reader = new Reader(payload, 1, "the number of sent events");
  const type = reader.u8();
  if (type === ASK) return { type: "ask" };
  const run = reader.u32();
  if (type === MISSING) {
    return { type: "missing", run, by: reader.u32(), missing: count(reader) };
  }
  const toAll = count(reader);
  const toYou = integer(reader);
  return { type: "sent", run, toAll, toYou, incarnation: count(reader) };
}

function begin(type: number, run: number): Writer {
  const writer = new Writer(32);
  writer.u8(PAYLOAD_INTEREST);
  writer.u8(type);
  writer.u32(run);
  return writer;
}

function count(reader: Reader): number {
  const number = integer(reader);
  if (number >= 0) return number;
  throw reader.malformed(`${number} is negative`);
}

function integer(reader: Reader): number {
  const number = reader.f64();
  if (Number.isSafeInteger(number)) return number;
  throw reader.malformed(`${number} is no integer`);
}
