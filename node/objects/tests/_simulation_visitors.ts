/**
 * Programs that watch keys on a simulated node. Each event has the value before its write, so that a visitor
 * notices an event that is missing, repeated, or out of order.
 */
import type { WatchHandler } from "../client/watches.ts";

/** An event: a value was replaced. */
export type Replaced = readonly [before: string, value: string];

/** What the visitors of a node need. */
export interface VisitorsContext {
  readonly keys: readonly string[];
  watch(key: string, handler: WatchHandler<string, Replaced>): Disposable;
  /** Reports an event that does not follow the last one. */
  fail(message: string): void;
}

interface Visitor extends Disposable {
  /** The last value; `null` before the first state. */
  value: string | null;
}

/** The visitors on a node: one of each key that stays, and mostly one that has come during a write. */
export class Visitors {
  readonly #context: VisitorsContext;
  readonly #lasting: ReadonlyMap<string, Visitor>;
  readonly #latest = new Map<string, Visitor>();

  constructor(context: VisitorsContext) {
    this.#context = context;
    this.#lasting = new Map(
      context.keys.map((key) => [key, this.#visit(key)]),
    );
  }

  /** The last values of all visitors: the same on all nodes if no event is missing. */
  get seen(): string {
    const values = [...this.#lasting].map(([key, { value }]) => [
      ...new Set([value, this.#latest.get(key)?.value ?? value]),
    ]);
    return JSON.stringify(values);
  }

  /** Lets another visitor of a key come, and the one before it leave. */
  come(key: string): void {
    if (!this.#lasting.has(key)) return;
    const former = this.#latest.get(key);
    this.#latest.set(key, this.#visit(key));
    former?.[Symbol.dispose]();
  }

  #visit(key: string): Visitor {
    const { watch, fail } = this.#context;
    const visitor: Visitor = {
      value: null,
      ...watch(key, {
        start: (value) => visitor.value = value,
        event: ([before, value]) => {
          if (before !== visitor.value) {
            fail(
              `${key} was "${visitor.value}" before "${before}", "${value}"`,
            );
          }
          visitor.value = value;
        },
      }),
    };
    return visitor;
  }
}
