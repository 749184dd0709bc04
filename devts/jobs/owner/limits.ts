/** How many jobs a queue holds. That depends on whether all of them must fit into memory. */
import { quoted } from "@devts/node/internal";
import type { ColdRows } from "@devts/node/objects/internal";
import type { QueueRules } from "../options.ts";
import type { Entry, Finished } from "./entry.ts";
import type { GroupLimits } from "./group_limits.ts";
import type { Keys } from "./keys.ts";
import { JOB_WEIGHT, type Sizes } from "./sizes.ts";

/** The default of `maxJobs` for a queue that must fit into memory. */
const IN_MEMORY = 100_000;
/** The default for any other. */
const IN_STORAGE = 20_000_000;
/** Part of `maxWeight` that is left for finished jobs, whose ids and results callers still need. */
const FOR_FINISHED = 0.2;

/** Returns the maximum number of jobs in one state of a queue that must fit into memory. */
export function maxInMemory({ maxJobs }: QueueRules): number {
  return maxJobs ?? IN_MEMORY;
}

/** Returns what the finished jobs of one status count towards `maxBytes`. All rows together must stay below the limit of an object. */
export function weightOf(status: Finished, size: number): number {
  return status === "cancelled" ? 4 * size : size;
}

/** Tells whether the queue may keep rows out of memory. */
type Storage = Pick<ColdRows, "whyNotLong">;

/** Options of {@linkcode Limits}. */
export interface LimitsContext {
  readonly rules: QueueRules;
  readonly sizes: Pick<Sizes, "maxWeight">;
  readonly warn: (message: string) => void;
}

/** The limits of a queue. Those of memory are checked first, so that a short queue never asks for the others. */
export class Limits {
  readonly #cold: Storage | null;
  readonly #context: LimitsContext;
  /** Maximum numbers of jobs. */
  readonly #inMemory: number;
  readonly #inStorage: number;
  readonly #maxWeight: number;
  readonly #maxOpenWeight: number;
  readonly #warned = new Set<string>();

  constructor(cold: Storage | null, context: LimitsContext) {
    this.#cold = cold;
    this.#context = context;
    this.#inMemory = maxInMemory(context.rules);
    this.#inStorage = context.rules.maxJobs ?? IN_STORAGE;
    this.#maxWeight = context.sizes.maxWeight ?? Infinity;
    this.#maxOpenWeight = (1 - FOR_FINISHED) * this.#maxWeight;
  }

  /** Returns true if the queue may have this number of open and failed jobs, with this size in memory, in bytes. */
  allowOpen(count: number, size: number): boolean {
    return count <= this.#inMemory && size <= this.#context.rules.maxBytes &&
        JOB_WEIGHT * count + size <= this.#maxOpenWeight ||
      count <= this.#inStorage && this.#keepsColdRows;
  }

  /** Returns true if a queue of some weight may keep this number of done or of cancelled jobs, with this size in memory, in bytes. */
  allowFinished(
    status: Finished,
    count: number,
    size: number,
    weight: number,
  ): boolean {
    const { maxBytes } = this.#context.rules;
    const fitsHeap = weight <= this.#maxWeight ||
      JOB_WEIGHT * count + size <= FOR_FINISHED * this.#maxWeight;
    return count <= this.#inMemory && weightOf(status, size) <= maxBytes &&
        fitsHeap ||
      count <= this.#inStorage && this.#keepsColdRows;
  }

  /** Bounds the number of keys whose attempts count for `ratePerKey`, if all must fit into memory. */
  limitRates(keys: Keys): void {
    const max = Math.max(IN_MEMORY, this.#inMemory);
    if (keys.wakes.length <= max || this.#keepsColdRows) return;
    keys.limitRates(max);
    this.#warnOnce(
      "keys",
      `ratePerKey forgets the oldest of more than ${max} keys, which may then exceed their rate: shorten the window, or raise maxJobs`,
    );
  }

  /** Does the same for `ratePerGroup`, whose groups are always in memory. */
  limitGroupRates(groups: GroupLimits): void {
    if (groups.wakes.length <= IN_MEMORY) return;
    groups.limitRates(IN_MEMORY);
    this.#warnOnce(
      "groups",
      `ratePerGroup forgets the oldest of more than ${IN_MEMORY} groups, which may then exceed their rate: shorten the window, or use several queues`,
    );
  }

  /** Warns if a job, whose attempts count for `group`, also waits for the limits of another one. */
  checkTenant({ key, tenant }: Entry, group: string): void {
    if (group === "" || group === tenant) return;
    this.#warnOnce(
      "shared key",
      `the groups ${quoted(tenant)} and ${quoted(group)} share the key ${
        quoted(key)
      }, so each can wait for the limits of the other: put the group into the key`,
    );
  }

  #warnOnce(subject: string, message: string): void {
    if (!this.#warned.has(subject)) this.#context.warn(message);
    this.#warned.add(subject);
  }

  /** Says why the queue takes no further job, and what to do. */
  whyFull(open: number, failed: number): string {
    const why = this.#cold?.whyNotLong;
    const isHeapFull = why !== null && open + failed < this.#inMemory &&
      this.#maxOpenWeight <
        JOB_WEIGHT * (open + failed) + this.#context.rules.maxBytes;
    const [limit, remedy] = why === null
      ? [`below maxJobs, which is ${this.#inStorage}`, "or raise maxJobs"]
      : isHeapFull
      ? [
        "in the heap of its owner",
        "raise the limit of the heap, or pass less data",
      ]
      : [
        `below maxJobs, which is ${this.#inMemory}, or 256 MiB`,
        "raise maxJobs, or pass less data",
      ];
    const remedies = [
      ...failed > 0 ? ["retry or remove the failed jobs"] : [],
      "add workers",
      remedy,
    ];
    return `the queue is full: its ${open} open and ${failed} failed jobs leave no room ${limit}; ${
      remedies.join(", ")
    }${why ? `. It must fit into memory, as ${why}` : ""}`;
  }

  get #keepsColdRows(): boolean {
    return this.#cold?.whyNotLong === null;
  }
}
