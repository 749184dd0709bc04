/** The errors of refused work. */
import type { Clock } from "@devts/routing";

/** Time for which refusals share an error, in ms. */
const SHARED = 100;

/** Lets the refusals of a moment share an error. To create one takes about as long as to do the work. */
export class Refusals<E extends Error> {
  readonly #clock: Pick<Clock, "now">;
  readonly #create: (why: string) => E;
  #last: { error: E; why: string; at: number } | null = null;

  constructor(clock: Pick<Clock, "now">, create: (why: string) => E) {
    this.#clock = clock;
    this.#create = create;
  }

  errorOf(why: string): E {
    const at = this.#clock.now();
    const last = this.#last;
    if (last?.why === why && at - last.at < SHARED) return last.error;
    return (this.#last = { error: this.#create(why), why, at }).error;
  }
}
