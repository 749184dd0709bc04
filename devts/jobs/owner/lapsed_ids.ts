/**
 * Warns if a job gets an id that has expired during an outage. It may be a retry that could not come sooner, or reuse
 * the id on purpose, so the queue adds it. To notice that, the queue keeps done jobs through the grace period.
 */
import { quoted } from "@devts/node/internal";
import type { Grace } from "@devts/node/objects/internal";

/** Shortest `keep` that can be meant for retries through an outage, in ms. */
const MIN_KEEP = 600_000;
/** Maximum number of warnings while the queue is in memory. */
const MAX_WARNINGS = 100;

/** The ids that would still be taken without the last outage. */
export class LapsedIds {
  readonly #keep: number;
  readonly #grace: Grace | undefined;
  readonly #warn: (message: string) => void;
  #warnings = 0;

  constructor(
    keep: number,
    grace: Grace | undefined,
    warn: (message: string) => void,
  ) {
    this.#keep = keep;
    this.#grace = keep < MIN_KEEP ? undefined : grace;
    this.#warn = warn;
  }

  /** Returns the time for which a job stays although its id has expired, in ms, or 0. */
  left(ended: number, now: number): number {
    const due = ended + this.#keep;
    return due > now ? 0 : this.#grace?.left(due, now) ?? 0;
  }

  /** Notes that a new job takes the id of one that has ended at a time. */
  reused(id: string, ended: number, now: number): void {
    if (this.left(ended, now) === 0 || ++this.#warnings > MAX_WARNINGS) return;
    this.#warn(
      `the job ${
        quoted(id)
      } is added again, as its id has expired during an outage. If that is the retry of a client, the job runs twice: raise \`keep\` above the longest outage`,
    );
  }
}
