/**
 * After a restore, outboxes deliver their items again, and repeated work publishes them again. So the publisher gives
 * each item an **origin**: 24 hexadecimal digits, from which its job, message or run takes its identity.
 *
 * Receipts and other systems store what follows from these hashes, so they must never change.
 */
import { hashBytes, hashPair } from "../../common/hash.ts";

const ORIGIN = /^[0-9a-f]{24}$/;

let prefix = "";
let counter = 0;

/** Returns true for a well-formed origin. */
export function isOrigin(value: unknown): value is string {
  return typeof value === "string" && ORIGIN.test(value);
}

/** Returns the origin of an item that nothing publishes again. Its last 8 digits count, so receipts share pages of an index. */
export function newOrigin(): string {
  if (counter === 0) {
    const [a = 0, b = 0, c = 0] = crypto.getRandomValues(new Uint32Array(3));
    [prefix, counter] = [hexOf(a) + hexOf(b), c];
  }
  return prefix + hexOf(counter = counter + 1 >>> 0);
}

/** Lets the next origin draw new random digits, so that a simulated run neither depends on others nor affects them. */
export function resetOrigins(): void {
  counter = 0;
}

/** The origins of what one attempt or one durable call publishes. */
export class Origins {
  readonly #cause: string;
  /** Number of items so far with each hash. */
  #counts: Map<string, number> | undefined;

  /** `cause` identifies that work. */
  constructor(cause: string) {
    this.#cause = cause;
  }

  /**
   * Returns the origin of the next item. `names` are its target, and its key, id or method. A repeat may take another
   * branch, so the content identifies an item, and the order only tells equal ones apart.
   */
  next(names: readonly string[], data: Uint8Array): string {
    const text = JSON.stringify([this.#cause, names]);
    const hash = hashOf(text, data);
    const count = (this.#counts ??= new Map()).get(hash) ?? 0;
    this.#counts.set(hash, count + 1);
    return count === 0 ? hash : hashOf(text + count, data);
  }
}

function hashOf(text: string, data: Uint8Array): string {
  let [a, b, c] = [1, 2, 3];
  for (let at = 0; at < text.length; at++) {
    a = hashPair(a, c ^ text.charCodeAt(at));
    b = hashPair(b, a);
    c = hashPair(c, b);
  }
  const end = (seed: number): string =>
    hexOf(hashBytes(data, 0, data.length, seed));
  return end(a) + end(b) + end(c);
}

function hexOf(word: number): string {
  // Small integers are converted much faster.
  const half = (bits: number): string => (bits | 0x10000).toString(16).slice(1);
  return half(word >>> 16) + half(word & 0xffff);
}
