/** Hash functions with equal results on all nodes. None of them is cryptographic. */
import { getU32 } from "../wire/numbers.ts";

/** Hashes a text to 32 bits, mixed. */
export function hashText(text: string): number {
  return mix(fnv(text));
}

/** Returns the FNV-1a hash of the code units of a text. `mix` it to use a part of its bits. */
export function fnv(text: string, seed = 0x811c9dc5): number {
  let hash = seed;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  }
  return hash;
}

/** Combines two hashes. Their order matters. */
export function hashPair(a: number, b: number): number {
  return mix(Math.imul(a, 0x85ebca6b) ^ b);
}

/**
 * Hashes bytes to 32 bits: MurmurHash3 (x86, 32 bits) with big-endian words. Any change within
 * a single word of four bytes changes the hash.
 */
export function hashBytes(
  bytes: Uint8Array,
  start: number,
  end: number,
  seed: number,
): number {
  let hash = seed;
  let at = start;
  for (; at + 4 <= end; at += 4) {
    hash ^= scrambled(getU32(bytes, at));
    hash = (Math.imul(hash << 13 | hash >>> 19, 5) + 0xe6546b64) | 0;
  }
  let rest = 0;
  for (; at < end; at++) rest = rest << 8 | (bytes[at] ?? 0);
  return mix(hash ^ scrambled(rest) ^ (end - start));
}

function scrambled(word: number): number {
  const product = Math.imul(word, 0xcc9e2d51);
  return Math.imul(product << 15 | product >>> 17, 0x1b873593);
}

/** The finalizer of MurmurHash3: every bit of the input changes half of the output. */
export function mix(value: number): number {
  let hash = value;
  hash = Math.imul(hash ^ hash >>> 16, 0x85ebca6b);
  hash = Math.imul(hash ^ hash >>> 13, 0xc2b2ae35);
  return (hash ^ hash >>> 16) >>> 0;
}
