/** Checks the messages that arrive at a subscriber of the benchmark. */
import { isRight, isWhole, type Item, sequenceOf, SIZES } from "./payload.ts";
import type { Kind } from "./peer.ts";
import type { Named } from "../harness/values.ts";

/** One in this many messages is compared byte by byte. */
const SAMPLED = 1_024;
/** Maximum number of compared messages that are kept, and compared again at the end of a run. */
const KEPT = 64;

/** Options of {@linkcode Arrivals}. */
export interface ArrivalsOptions {
  /** Returns the CPU time of this process, in ms. */
  cpuTime(): number;
  /**
   * `true` if the system does not overwrite the bytes that it has passed to a subscriber.
   *
   * @default {true}
   */
  readonly keeps?: boolean;
}

/**
 * Counts and checks the messages that arrive at a subscriber. Objects are compared
 * completely. Bytes are checked by sequence number and checksum, and one message in 1,024
 * is compared byte by byte. Runs in any runtime.
 */
export class Arrivals {
  readonly #cpuTime: () => number;
  readonly #keeps: boolean;
  readonly #kept = new Map<number, Uint8Array>();
  #length = 0;
  #first = 0;
  #next = 0;
  #last = -1;
  // Messages after the last expected one, such as duplicates, count as wrong in the next
  // run.
  #wrong = 0;
  #sum = 0;
  #cpu = 0;
  #all = Promise.withResolvers<number>();

  constructor({ cpuTime, keeps = true }: ArrivalsOptions) {
    this.#cpuTime = cpuTime;
    this.#keeps = keeps;
  }

  /** Expects the messages `first` to `first + count - 1`. */
  expect(kind: Kind, first: number, count: number): Named {
    this.#length = SIZES[kind];
    this.#first = this.#next = first;
    this.#last = first + count - 1;
    this.#sum = 0;
    this.#all = Promise.withResolvers<number>();
    this.#cpu = this.#cpuTime();
    return {};
  }

  /** Counts an object. */
  addObject(item: Item): void {
    if (!isRight(item)) this.#wrong++;
    this.#count(item.id);
  }

  /** Counts bytes. */
  addBytes(bytes: Uint8Array): void {
    const sequence = sequenceOf(bytes);
    if (bytes.length !== this.#length) this.#wrong++;
    else if ((sequence - this.#first) % SAMPLED === 0) {
      this.#sample(bytes, sequence);
    }
    this.#count(sequence);
  }

  /** Waits for the last message; returns its time of arrival and the number of wrong messages. */
  async arrived(): Promise<Named> {
    const endedAt = await this.#all.promise;
    const cpu = this.#cpuTime() - this.#cpu;
    for (const [sequence, bytes] of this.#kept) {
      if (!isWhole(bytes, sequence)) this.#wrong++;
    }
    this.#kept.clear();
    const wrong = this.#wrong;
    this.#wrong = 0;
    return { endedAt, cpu, wrong, sum: this.#sum };
  }

  #count(sequence: number): void {
    if (sequence !== this.#next) this.#wrong++;
    this.#next = sequence + 1;
    // Relative to the first message, so that the sum stays a safe integer.
    this.#sum += sequence - this.#first;
    if (sequence !== this.#last) return;
    this.#all.resolve(performance.timeOrigin + performance.now());
  }

  #sample(bytes: Uint8Array, sequence: number): void {
    if (!isWhole(bytes, sequence)) this.#wrong++;
    else if (this.#keeps && this.#kept.size < KEPT) {
      this.#kept.set(sequence, bytes);
    }
  }
}
