import {
  BUCKETS,
  DEPTH,
  type Digest,
  FANOUT,
} from "../wire/comparison_messages.ts";
import { hashPair } from "../../common/hash.ts";

/** Returns the bucket of a key by its hash. */
export function bucketOf(keyHash: number): number {
  return keyHash >>> 16;
}

/**
 * A Merkle tree over the entries of a store: if two trees are equal, so are the entries. The
 * hash of a bucket is the XOR of its entries. So a change costs the same in a store of any size.
 */
export class Merkle {
  readonly #low = new Uint32Array(BUCKETS);
  readonly #high = new Uint32Array(BUCKETS);

  /** Adds the version of an entry, or removes it if it is there. */
  toggle(keyHash: number, version: Digest): void {
    this.toggleHashes(keyHash, version.low, version.high);
  }

  /** Does the same as `toggle` without an object for the hash. */
  toggleHashes(keyHash: number, low: number, high: number): void {
    const bucket = bucketOf(keyHash);
    this.#low[bucket] = (this.#low[bucket] ?? 0) ^ low;
    this.#high[bucket] = (this.#high[bucket] ?? 0) ^ high;
  }

  /** Returns the hash of a tree node. Level 0 is the root. */
  digest(level: number, index: number): Digest {
    const span = FANOUT ** (DEPTH - level);
    let low = 0;
    let high = 0;
    for (let i = index * span; i < (index + 1) * span; i++) {
      low = hashPair(low, this.#low[i] ?? 0);
      high = hashPair(high, this.#high[i] ?? 0);
    }
    return { low, high };
  }
}
