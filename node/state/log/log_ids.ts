/**
 * The ids of the entries of a log: the timestamp of the append, a tag of the run of the node that
 * made it, and the text of a request if the program named one. Both consist of digits to the base 64 in the order of their character codes, so
 * ids are in the order of their timestamps. Short ids make appends fast.
 */
import { hashBytes, hashText } from "../../common/hash.ts";

const DIGITS =
  "-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz";
const CODES: readonly number[] = Array.from(
  DIGITS,
  (digit) => digit.charCodeAt(0),
);
/** Number of digits of a time in ms, and of its counter. */
const TIME_LENGTH = 8;
const COUNTER_LENGTH = 3;
/** Number of digits of each of the two hashes in a tag. */
const HASH_LENGTH = 4;
const TAG_START = TIME_LENGTH + COUNTER_LENGTH;
/** Length of an id without a request. */
export const RUN_ID_LENGTH: number = TAG_START + 2 * HASH_LENGTH;

/** Creates the ids of one run. */
export class LogIds {
  /** Id of the run. */
  readonly run: string;
  /** The character codes of the last id. */
  readonly #codes: number[] = new Array(RUN_ID_LENGTH).fill(0);
  #time = -1;

  /** `run` is unique to each run of each node. */
  constructor(run: string) {
    this.run = run;
    const bytes = new TextEncoder().encode(run);
    const hashes = [hashText(run), hashBytes(bytes, 0, bytes.length, 1)];
    for (const [i, hash] of hashes.entries()) {
      this.#put(TAG_START + i * HASH_LENGTH, HASH_LENGTH, hash);
    }
  }

  /** Returns the id for a timestamp. */
  id(time: number, counter: number): string {
    if (time !== this.#time) {
      this.#time = time;
      this.#put(0, TIME_LENGTH, time);
    }
    this.#put(TIME_LENGTH, COUNTER_LENGTH, counter);
    return String.fromCharCode.apply(null, this.#codes);
  }

  /** Writes the lowest digits of a number. */
  #put(start: number, length: number, number: number): void {
    let rest = number;
    for (let i = start + length - 1; i >= start; i--) {
      this.#codes[i] = CODES[rest % 64] ?? 0;
      rest = Math.floor(rest / 64);
    }
  }
}

/** Returns the tag of the run that made an entry. */
export function tagOf(id: string): string {
  return id.slice(TAG_START, RUN_ID_LENGTH);
}
