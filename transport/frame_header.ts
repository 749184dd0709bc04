/**
 * The 4-byte header in front of each message of a framed stream: the length, big-endian.
 */
import type { Framing } from "./types.ts";

/** Length of the header in bytes. */
export const HEADER = 4;

/** Format of the header, shared by all framed streams. */
export const LENGTH_PREFIX: Framing = {
  size: HEADER,
  write: (frame) => writeLength(frame, 0, frame.length - HEADER),
};

/** Length that marks a clean end of the stream. No message is that long. */
export const GOODBYE_LENGTH = 2 ** 32 - 1;
/** Header with that length. */
export const GOODBYE = Uint8Array.of(255, 255, 255, 255);

/** Reads the length of a message. The caller has checked that the header has arrived. */
export function readLength(bytes: Uint8Array, offset: number): number {
  // The `?? 0` only satisfies the type checker.
  const high = ((bytes[offset] ?? 0) << 8) | (bytes[offset + 1] ?? 0);
  const low = ((bytes[offset + 2] ?? 0) << 8) | (bytes[offset + 3] ?? 0);
  return high * 0x10000 + low;
}

/** Writes the length of a message. */
export function writeLength(
  bytes: Uint8Array,
  offset: number,
  length: number,
): void {
  bytes[offset] = length >>> 24;
  bytes[offset + 1] = length >>> 16;
  bytes[offset + 2] = length >>> 8;
  bytes[offset + 3] = length;
}

/** Default maximum length of a message in bytes. */
export const DEFAULT_MAX_MESSAGE: number = 1024 * 1024;
