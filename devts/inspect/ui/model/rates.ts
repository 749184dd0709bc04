/** Time over which a rate is averaged, in ms. */
const WINDOW = 10_000;

type Sample = readonly [at: number, count: number];

/** Computes rates from the counters in successive views. It forgets the counters that a view lacks. */
export class Rates {
  #before = new Map<string, Sample[]>();
  #samples = new Map<string, Sample[]>();
  #now = 0;

  /** Begins a view. `now` is in ms. */
  next(now: number): void {
    [this.#before, this.#samples, this.#now] = [this.#samples, new Map(), now];
  }

  /** Returns by how much a counter rises per second, or `null` if it is new or has restarted. */
  of(counter: readonly string[], count: number, at = this.#now): number | null {
    const key = JSON.stringify(counter);
    const earlier = this.#before.get(key) ?? [];
    const last = earlier.at(-1);
    const hasRestarted = last && (count < last[1] || at < last[0]);
    const kept = hasRestarted
      ? []
      : earlier.filter((one) => one === last || at - one[0] <= WINDOW);
    this.#samples.set(key, [...kept, [at, count]]);
    const [first] = kept;
    return first && at > first[0]
      ? (count - first[1]) * 1_000 / (at - first[0])
      : null;
  }
}
