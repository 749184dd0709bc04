import { encode, type ValueType } from "@std/msgpack";
import type {
  AnySide,
  TrustedAdmit,
  TrustedEnd,
  TrustedReceive,
  TrustedStep,
} from "./handshake.ts";
import type { Introduction } from "./types.ts";

/** Returns a valid introduction. */
export function introduction(
  changes: Partial<Introduction> = {},
): Introduction {
  return {
    cluster: "demo",
    id: "a",
    incarnation: 1,
    format: "msgpack",
    addresses: ["tcp://10.0.0.7:7946"],
    meta: new Uint8Array([1, 2, 3]),
    maxMessage: 65536,
    ...changes,
  };
}

/** Returns one end of a handshake, with a nonce of one repeated byte. */
export function side(
  changes: Partial<Introduction> = {},
  options: { readonly expect?: string; readonly nonce?: number } = {},
): AnySide {
  return {
    trust: null,
    self: () => introduction(changes),
    expect: options.expect,
    random: (length) => new Uint8Array(length).fill(options.nonce ?? 0xaa),
  };
}

/** Returns valid fields for a hello or a welcome. */
export function fields(): { [key: string]: ValueType } {
  return {
    nonce: new Uint8Array(32).fill(0xaa),
    key: new Uint8Array(),
    expect: "",
    keys: [],
    cluster: "demo",
    id: "a",
    inc: 1,
    format: "msgpack",
    addresses: ["tcp://10.0.0.7:7946"],
    meta: new Uint8Array([1, 2, 3]),
    max: 65536,
  };
}

/** Encodes a hello with any range of versions and any body. */
export function hello(
  body: ValueType,
  versions: readonly [number, number] = [1, 1],
): Uint8Array {
  const prefix = [0x01, 0, 0, 0, 0x44, 0x56, 0x54, 0x53, ...versions];
  return concat(prefix, encode(body));
}

/** Encodes a welcome with any version and any bodies. */
export function welcome(
  body: ValueType,
  proof: ValueType = { sig: new Uint8Array(), mac: new Uint8Array() },
  version = 1,
): Uint8Array {
  const said = encode(body);
  const prefix = [0x02, 0, 0, 0, version, said.length >> 8, said.length & 0xff];
  return concat(prefix, said, encode(proof));
}

/** Joins arrays of bytes. */
export function concat(...parts: readonly ArrayLike<number>[]): Uint8Array {
  return new Uint8Array(parts.flatMap((part) => Array.from(part)));
}

/** Returns the step if it waits for a message, or else throws. */
export function receiving(step: TrustedStep): TrustedReceive {
  if (step.type === "receive") return step;
  throw new TypeError(`The handshake does not receive here: ${step.type}`);
}

/** Returns the step if it asks for a decision about the peer, or else throws. */
export function admitting(step: TrustedStep): TrustedAdmit {
  if (step.type === "admit") return step;
  throw new TypeError(`The handshake does not ask here: ${step.type}`);
}

/** Returns the step if the handshake has ended, or else throws. */
export function ended(step: TrustedStep): TrustedEnd {
  if (step.type === "end") return step;
  throw new TypeError(`The handshake has not ended here: ${step.type}`);
}

/** Returns the message of a step. */
export function sent(step: TrustedReceive | TrustedEnd): Uint8Array {
  if (step.send !== undefined) return step.send;
  throw new TypeError("The handshake sends no message here");
}

/** Returns a deterministic random number generator (mulberry32, Tommy Ettinger). */
export function seeded(seed: number): () => number {
  let state = seed;
  return () => {
    state = state + 0x6d2b79f5 | 0;
    let mixed = Math.imul(state ^ state >>> 15, 1 | state);
    mixed = mixed + Math.imul(mixed ^ mixed >>> 7, 61 | mixed) ^ mixed;
    return ((mixed ^ mixed >>> 14) >>> 0) / 2 ** 32;
  };
}
