/**
 * Applications that watch keys on a simulated node. Each event has the value before its write, so that a watcher
 * notices an event that is missing, repeated, or out of order.
 */
import type { WatchHandler } from "../client/watches.ts";

/** An event: a value was replaced. */
export type Replaced = readonly [before: string, value: string];

/** What the watchers of a node need. */
export interface WatchersContext {
  readonly keys: readonly string[];
  watch(key: string, handler: WatchHandler<string, Replaced>): Disposable;
  /** Reports an event that does not follow the last one. */
  fail(message: string): void;
}

interface Watcher extends Disposable {
  /** The last value; `null` before the first state. */
  value: string | null;
}

/** The watchers on a node: one of each key that stays, and mostly one that has come during a write. */
export class Watchers {
  readonly #context: WatchersContext;
  readonly #lasting: ReadonlyMap<string, Watcher>;
  readonly #latest = new Map<string, Watcher>();

  constructor(context: WatchersContext) {
    this.#context = context;
    this.#lasting = new Map(
      context.keys.map((key) => [key, this.#visit(key)]),
    );
  }

  /** The last values of all watchers: the same on all nodes if no event is missing. */
  get seen(): string {
    const values = [...this.#lasting].map(([key, { value }]) => [
      ...new Set([value, this.#latest.get(key)?.value ?? value]),
    ]);
    return JSON.stringify(values);
  }

  /** Lets another watcher of a key come, and the one before it leave. */
  come(key: string): void {
    if (!this.#lasting.has(key)) return;
    const former = this.#latest.get(key);
    this.#latest.set(key, this.#visit(key));
    former?.[Symbol.dispose]();
  }

  #visit(key: string): Watcher {
    const { watch, fail } = this.#context;
    const watcher: Watcher = {
      value: null,
      ...watch(key, {
        start: (value) => watcher.value = value,
        event: ([before, value]) => {
          if (before !== watcher.value) {
            fail(
              `${key} was "${watcher.value}" before "${before}", "${value}"`,
            );
          }
          watcher.value = value;
        },
      }),
    };
    return watcher;
  }
}
