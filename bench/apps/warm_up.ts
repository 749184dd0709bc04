/** Runs a workload of `bench:apps` until its code is optimized, and finds the size of its turns. */
import { fitting } from "../report/figures.ts";
import type { Run, Work } from "./work.ts";

/** Default of {@linkcode Work.warmUpTime}. */
const LIMIT = 12_000;
/** Number of parts of a warm-up. */
const PARTS = 12;

/** The warm-up of one setup. All setups have the same number of parts, so they end together. */
export class WarmUp {
  /** Duration of its parts so far, in ms. */
  time = 0;
  readonly #work: Work;
  readonly #run: Run;
  readonly #seconds: number;
  readonly #limit: number;
  /** Maximum number of operations in a part. */
  readonly #most: number;
  #partsLeft: number;
  /** Operations a second in the last part. */
  #rate = NaN;

  /** `seconds` is the duration of a turn. Those under 1 s are for trying things out, and shorten the warm-up. */
  constructor(work: Work, run: Run, seconds: number) {
    const scale = Math.min(1, seconds);
    this.#work = work;
    this.#run = run;
    this.#seconds = seconds;
    this.#limit = (work.warmUpTime ?? LIMIT) * scale;
    this.#partsLeft = work.size
      ? work.warmUp * scale / work.size
      : Math.min(PARTS, work.warmUp);
    this.#most = Math.ceil(work.warmUp * scale / this.#partsLeft);
  }

  get isDone(): boolean {
    return this.#partsLeft <= 0;
  }

  /** Number of operations for a turn. */
  get count(): number {
    const { size, pace = this.#rate } = this.#work;
    return size ?? fitting(pace, 1_000 * this.#seconds);
  }

  /** Runs the next part. */
  async next(): Promise<void> {
    const fits = Number.isFinite(this.#rate)
      ? fitting(this.#rate, this.#limit / PARTS)
      : Infinity;
    const count = this.#work.size ?? Math.min(this.#most, fits);
    const begin = performance.now();
    const { time = NaN } = await this.#run(count, true);
    this.#rate = 1_000 * count / time;
    this.time += performance.now() - begin;
    this.#partsLeft--;
  }
}
