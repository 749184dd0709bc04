/** Values that other nodes do not get, as they accept only shorter ones. */
import { setBounded } from "../../common/bounded.ts";
import type { Logger } from "../../types.ts";
import { shown } from "../validation.ts";

/** Maximum number of withheld values that are remembered, so that each is logged once. */
const MAX_LOGGED = 1_024;

/** Counts and logs withheld values. */
export class WithheldValues {
  /** Number of values that a node did not get. */
  count = 0;
  /** The node that is being answered. */
  asking = "";
  readonly #logger: Logger;
  readonly #logged = new Map<string, true>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Notes a value that is left out, because the asking node accepts at most `maxValue` bytes. */
  add(key: string, maxValue: number): void {
    const about = `${this.asking} ${key}`;
    if (this.#logged.has(about)) return;
    setBounded(this.#logged, about, true, MAX_LOGGED);
    this.count++;
    this.#logger.warn(
      `node "${this.asking}" does not get "${
        shown(key)
      }": it takes values of at most ${maxValue} bytes; raise its limits.maxMessage`,
    );
  }
}
