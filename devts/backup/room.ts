/** Checks that a cluster can hold the keys of a file, and would delete none of its jobs for lack of memory. */
import { quoted } from "@devts/node/internal";
import {
  type Feature,
  type KeyLimit,
  MAX_DATA,
  whyOverLimit,
} from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import { QueueTally } from "../jobs/owner/restore.ts";
import { QUEUE_KEY } from "../jobs/rows.ts";
import type { Block } from "./format.ts";
import { type LargeKey, staysPartial } from "./large_keys.ts";

/** The limit of any key that is whole in memory. */
const WHOLE: KeyLimit = {
  why: "no key may be larger",
  backlog: Infinity,
  maxWhole: MAX_DATA,
};

/** The memory that one feature of a file needs. */
export class Room {
  readonly #codec: Codec;
  #jobs: QueueTally;

  constructor(codec: Codec) {
    this.#codec = codec;
    this.#jobs = new QueueTally(codec);
  }

  /** Counts the jobs of a block. */
  add({ entries, piece }: Block): void {
    for (const { key, rows } of piece ? [piece] : entries) {
      if (key !== QUEUE_KEY) continue;
      // Earlier pieces were abandoned.
      if (!piece?.number) this.#jobs = new QueueTally(this.#codec);
      this.#jobs.add(rows);
      if (piece) this.#jobs.add(piece.changes);
    }
  }

  /** @throws {Error} If a feature cannot hold the file, which has these keys in pieces. */
  check(
    { name, limit, takesPieces }: Pick<
      Feature,
      "name" | "limit" | "takesPieces"
    >,
    large: Iterable<LargeKey>,
  ): void {
    const check = (limit: KeyLimit, size: number, backlog = 0): void => {
      const why = whyOverLimit(limit, { size, backlog }, "this cluster holds");
      if (why) throw new Error(`${quoted(name)} ${why}: ${limit.why}`);
    };
    let { backlog } = this.#jobs;
    for (const key of large) {
      if (staysPartial(key) && takesPieces && !limit) continue;
      if (!key.isPartial) check(WHOLE, key.size);
      else {
        // A job that has changed is counted several times, but its owner knew the number.
        backlog = key.backlog;
        check(limit ?? WHOLE, Math.max(key.size, this.#jobs.size), backlog);
      }
    }
    if (limit) check(limit, this.#jobs.size, backlog);
  }
}
