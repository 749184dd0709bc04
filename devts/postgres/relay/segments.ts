/**
 * The format of the relay. A packet is one row: the version in 1 byte, then segments. A segment has its kind
 * (1 byte, plus 128 from the end that has dialled), then its stream, its number and the length of its body (4 bytes
 * each, big-endian), then the body.
 */

const VERSION = 1;
const HEADER = 13;
const FROM_DIALER = 128;

/** The kinds of segments, by their code. */
const KINDS = ["open", "accept", "data", "credit", "end", "reset"] as const;

/** A part of a stream. `open` has the port as its body, and `credit` a number of bytes. */
export interface Segment {
  readonly kind: typeof KINDS[number];
  /** The dialer chooses the number of a stream. */
  readonly stream: number;
  readonly isFromDialer: boolean;
  /** Counts the segments of one end from 0, modulo 2^32. */
  readonly n: number;
  readonly body: Uint8Array;
}

/** Returns the packet with some segments. */
export function writePacket(segments: readonly Segment[]): Uint8Array {
  const size = segments.reduce(
    (sum, { body }) => sum + HEADER + body.length,
    1,
  );
  const bytes = new Uint8Array(size);
  const view = new DataView(bytes.buffer);
  bytes[0] = VERSION;
  let at = 1;
  for (const { kind, stream, isFromDialer, n, body } of segments) {
    bytes[at] = KINDS.indexOf(kind) + (isFromDialer ? FROM_DIALER : 0);
    view.setUint32(at + 1, stream);
    view.setUint32(at + 5, n);
    view.setUint32(at + 9, body.length);
    bytes.set(body, at + HEADER);
    at += HEADER + body.length;
  }
  return bytes;
}

/** Returns the segments of a packet, or `null` if it is malformed. Their bodies are views of it. */
export function readPacket(bytes: Uint8Array): Segment[] | null {
  if (bytes[0] !== VERSION) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const segments: Segment[] = [];
  for (let at = 1; at < bytes.length;) {
    if (at + HEADER > bytes.length) return null;
    const code = view.getUint8(at);
    const kind = KINDS[code % FROM_DIALER];
    const length = view.getUint32(at + 9);
    const end = at + HEADER + length;
    if (kind === undefined || end > bytes.length) return null;
    const isValid = kind === "data"
      ? length > 0
      : length === (kind === "open" || kind === "credit" ? 4 : 0);
    if (!isValid) return null;
    segments.push({
      kind,
      stream: view.getUint32(at + 1),
      isFromDialer: code >= FROM_DIALER,
      n: view.getUint32(at + 5),
      body: bytes.subarray(at + HEADER, end),
    });
    at = end;
  }
  return segments;
}

/** Returns the body of an `open` or a `credit`. */
export function bodyOf(value: number): Uint8Array {
  const body = new Uint8Array(4);
  new DataView(body.buffer).setUint32(0, value);
  return body;
}

/** Returns the number in the body of an `open` or a `credit`. */
export function numberIn({ buffer, byteOffset }: Uint8Array): number {
  return new DataView(buffer, byteOffset, 4).getUint32(0);
}
