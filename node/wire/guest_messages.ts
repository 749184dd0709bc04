/**
 * Messages of a node to its guests: payloads of kind 5.
 *
 * ```text
 * welcome  kind u8 = 5 · 1                  the receiver is a guest: it must not relay
 * refusal  kind u8 = 5 · 2 · to · why · stream u32 · count u16 · request u32… ·
 *          count u16 · sequence f64…        the sender dropped these messages to a node
 * to, why  length u8 and bytes
 * stream   the stream that the guest wanted to open; 0xffffffff: none
 * ```
 *
 * Numbers are big-endian. Unknown types are ignored.
 */
import type { NodeId } from "@devts/routing";
import { Reader, Writer } from "./bytes.ts";
import { PAYLOAD_GUEST } from "./payload_kinds.ts";

const WELCOME = 1;
const REFUSAL = 2;
const NO_STREAM = 0xffff_ffff;
const MAX_ID = 64;
const MAX_TEXT = 255;
/** Maximum number of requests in a refusal, and of deliveries. The guest waits for others in vain. */
const MAX_LISTED = 1_024;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Messages of a guest to another node that were dropped. */
export interface Refusal {
  readonly to: NodeId;
  readonly why: string;
  /** Requests without a reply. */
  readonly requests: readonly number[];
  /** Sequence numbers of deliveries. */
  readonly deliveries: readonly number[];
  /** The stream that the guest wanted to open, or `null`. */
  readonly stream: number | null;
}

/** Writes the message that makes a node a guest. */
export function writeWelcome(): Uint8Array {
  return Uint8Array.of(PAYLOAD_GUEST, WELCOME);
}

/** Writes the message that lists dropped messages. */
export function writeRefusal(refused: Refusal): Uint8Array {
  const requests = refused.requests.slice(0, MAX_LISTED);
  const deliveries = refused.deliveries.slice(0, MAX_LISTED);
  const writer = new Writer(512);
  writer.u8(PAYLOAD_GUEST);
  writer.u8(REFUSAL);
  for (
    const [text, most] of [
      [refused.to, MAX_ID],
      [refused.why, MAX_TEXT],
    ] as const
  ) {
    const bytes = encoder.encode(text).subarray(0, most);
    writer.u8(bytes.length);
    writer.append(bytes);
  }
  writer.u32(refused.stream ?? NO_STREAM);
  writer.u16(requests.length);
  for (const request of requests) writer.u32(request);
  writer.u16(deliveries.length);
  for (const sequence of deliveries) writer.f64(sequence);
  return writer.copy();
}

/**
 * Reads a message of the node that a guest is linked to. Returns `null` if its type is unknown.
 *
 * @throws {SyntaxError} If it is malformed.
 */
export function readFromHost(payload: Uint8Array): Refusal | "welcome" | null {
  if (payload[1] === WELCOME) return "welcome";
  if (payload[1] !== REFUSAL) return null;
  const reader = new Reader(payload, 2, "a refusal for a guest");
  // The sender may have cut a text within a character.
  const text = (): string => decoder.decode(reader.view(reader.u8()));
  const to = text();
  const why = text();
  const stream = reader.u32();
  return {
    to,
    why,
    stream: stream === NO_STREAM ? null : stream,
    requests: Array.from({ length: reader.u16() }, () => reader.u32()),
    deliveries: Array.from({ length: reader.u16() }, () => reader.f64()),
  };
}
