/**
 * Packets between nodes that use NATS. Each begins with the version, its type and the
 * sender's incarnation.
 */

import { Writer } from "../common/bytes.ts";

/** Version of the format. NATS has no handshake, so this also keeps out the releases that are too old for a cluster. */
export const VERSION = 2;

/** A broadcast, with its sequence number. */
export const BROADCAST = 1;
/** A unicast, with its sequence number and the one before the first. */
export const UNICAST = 2;
/** A payload of the control lane, without a number. */
export const CONTROL = 3;
/** The sender's record, and the last numbers that it has used. */
export const ANNOUNCEMENT = 4;
/** The first and last number of unicasts that did not arrive. */
export const LOST = 5;
/** The sender leaves. */
export const GOODBYE = 6;
/** A payload for one member of a queue group, without a number. */
export const GROUP = 7;

/** Flag of `ANNOUNCEMENT`: the receivers answer with their own. */
export const ASK = 1;

/** Number of bytes in front of the payload of a broadcast. */
export const BROADCAST_HEADER = 2 + 2 * 8;
/** Number of bytes in front of the payload of a unicast. */
export const UNICAST_HEADER = 2 + 3 * 8;

/** Begins a packet. */
export function startPacket(type: number, incarnation: number): Writer {
  return new Writer().u8(VERSION).u8(type).u53(incarnation);
}

/**
 * Returns a packet with its header and payload. It is a copy, because the client sends it
 * later.
 */
export function packetOf(header: Writer, payload: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(header.length + payload.length);
  bytes.set(payload, header.length);
  bytes.set(header.take());
  return bytes;
}
