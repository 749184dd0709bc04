/** Counts the runs that execute on this node, and warns if they keep all others waiting. */
import type { Scope } from "@devts/node";
import { warnEvery } from "@devts/node/internal";

/** Time for which the limit must hold without a change, in ms. */
const STALLED = 10_000;
/** Interval of the warning about runs that evict each other, in ms. */
const CROWDED = 600_000;

export class Saturation {
  readonly #scope: Scope;
  readonly #limit: number;
  readonly #counts: { executingRuns: number };
  #cancelWarning = (): void => {};
  #cancelMemoryWarning = (): void => {};

  constructor(scope: Scope, limit: number, counts: { executingRuns: number }) {
    this.#scope = scope;
    this.#limit = limit;
    this.#counts = counts;
  }

  /** Notes that a run begins to execute. */
  enter(): void {
    const { clock, logger } = this.#scope;
    if (++this.#counts.executingRuns !== this.#limit) return;
    this.#cancelWarning = clock.after(STALLED, () =>
      logger.warn(
        `${this.#limit} runs execute, which is the limit of a server, and none has ended or paused for ${
          STALLED / 1000
        } s: others wait. If steps await the \`result\` of other runs, use step.call() instead`,
      ));
  }

  /** Notes that large runs have begun to wait for memory, or that one has made room. */
  memoryChanged(isFull: boolean): void {
    const { clock, logger } = this.#scope;
    this.#cancelMemoryWarning();
    if (!isFull) return;
    this.#cancelMemoryWarning = clock.after(STALLED, () =>
      logger.warn(
        `runs with large histories wait for memory, and none of those that execute has ended or paused for ${
          STALLED / 1000
        } s: store large results elsewhere, await other runs with step.call(), or add servers`,
      ));
  }

  /** Notes that a run which awaits children is evicted for lack of memory. */
  crowded(): void {
    warnEvery(
      this.#scope,
      CROWDED,
      "crowded runs",
      "runs that await children do not fit into memory together, so the answers of their children load and replay them: store large results elsewhere, or add servers",
    );
  }

  /** Notes that a run has ended, or waits. */
  leave(): void {
    this.#counts.executingRuns--;
    this.#cancelWarning();
  }
}
