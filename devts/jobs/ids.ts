/**
 * The ids that devts chooses for jobs: UUIDs of version 7. They start with the time, so that new rows go to the same
 * pages of an index. Jobs that may share a pack also share the first half of their ids, which names that pack: see
 * `owner/packs/README.md`. The second half is always random.
 */
import { digestOf } from "../work/attempts/receipts.ts";
import type { NewJob } from "./messages.ts";
import { PACK } from "./rows.ts";

/** Length of each half of an id, in characters. */
export const HALF = 18;
/** Maximum length of the data or the result of a job in a pack, in bytes. */
export const MAX_PACKED_BYTES = 512;
/** Maximum age of the time in a shared half, in ms. */
const MAX_AGE = 20;

/** An `f` after the version marks the ids that can be in a pack. For other ids, a queue skips that lookup. */
const MARKED = /^[\da-f]{8}-[\da-f]{4}-7f[\da-f]{2}-[\da-f-]{17}$/;

/** Returns the name of the only pack that can have a job; `null` if none can. */
export function packOf(id: string): string | null {
  return MARKED.test(id) ? PACK + id.slice(0, HALF) : null;
}

/** Returns true if a pack can hold a new job. */
export function isPlain(
  job: Pick<NewJob, "key" | "group" | "priority" | "delay" | "data">,
): boolean {
  return job.key === "" && !job.group && job.priority === 0 &&
    job.delay === 0 && job.data.length <= MAX_PACKED_BYTES;
}

/** Returns an id without the mark, for a time in ms since 1970. */
export function newId(now: number): string {
  const random = crypto.randomUUID().slice(15);
  return startOf(now) + (random[0] === "f" ? `e${random.slice(1)}` : random);
}

function startOf(now: number): string {
  const time = Math.floor(now).toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7`;
}

/** The minimum and maximum number of jobs in a new pack. */
export interface PackSizes {
  readonly least: number;
  readonly most: number;
}

/** Chooses the ids of the jobs that a node adds together. */
export class SharedIds {
  readonly #sizes: PackSizes;
  /** Distinguishes the halves of one millisecond. If another node chooses the same one, its jobs get no pack. */
  #serial: number;

  /** `process` is the random name of this process. */
  constructor(sizes: PackSizes, process: string) {
    this.#sizes = sizes;
    this.#serial = parseInt(digestOf(process), 16);
  }

  /** Returns the function that chooses the ids for the inputs of one `addMany`. */
  begin(inputs: unknown): typeof newId {
    const { least, most } = this.#sizes;
    if (Array.isArray(inputs) && inputs.length < least) return newId;
    let [half, left, since] = ["", 0, 0];
    return (now) => {
      if (left === 0 || now - since > MAX_AGE) {
        half = startOf(now) + (0xf00 + ++this.#serial % 0x100).toString(16);
        [left, since] = [most, now];
      }
      left--;
      return half + crypto.randomUUID().slice(HALF);
    };
  }
}
