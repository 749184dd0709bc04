/**
 * Checks the results of calls that write a value and return the one before. As no value is written twice,
 * they say in which order the writes took effect, except where the result of a write is unknown.
 */
import { type History, HistoryError, type Operation } from "../../testing.ts";

/** Writes that follow each other, with the reads of their values. */
interface Chain {
  readonly operations: Operation[];
  /** Time of the last start, and of the first return, of its operations. */
  started: number;
  returned: number;
}

/**
 * `before` has the former value of each acknowledged write.
 *
 * @throws {HistoryError} If no order of the operations explains all results.
 */
export function checkWriteOrder(
  history: History,
  before: ReadonlyMap<string, string>,
): void {
  const keys = Map.groupBy(history, ({ key }) => key);
  for (const operations of keys.values()) checkKey(operations, before);
}

function checkKey(
  all: readonly Operation[],
  before: ReadonlyMap<string, string>,
): void {
  const writes = new Map<string, Operation>();
  const reads = new Map<string, Operation[]>();
  /** The write that replaced a value. */
  const next = new Map<string, Operation>();
  const fail = (rule: string, ...wrong: readonly Operation[]): never => {
    const what = wrong.map(({ kind, value, node }) =>
      `${kind} of "${value ?? ""}" on ${node}`
    ).join(" and ");
    throw new HistoryError(rule, `${rule}, but not the ${what}`, all);
  };
  for (const one of all) {
    const { kind, value = "", outcome } = one;
    if (kind === "read") {
      if (outcome === "ok") reads.set(value, [...reads.get(value) ?? [], one]);
      continue;
    }
    if (outcome === "fail") continue;
    writes.set(value, one);
    const former = outcome === "ok" ? before.get(value) : undefined;
    if (former === undefined) continue;
    const other = next.get(former);
    if (former === value) fail("each write runs once", one);
    if (other) fail("each write replaces another value", other, one);
    next.set(former, one);
  }
  for (const value of [...reads.keys(), ...next.keys()]) {
    if (value !== "" && !writes.has(value)) {
      fail("each value was written", ...reads.get(value) ?? []);
    }
  }
  const chainOf = (first: string): Chain => {
    const chain: Chain = {
      operations: [],
      started: -Infinity,
      returned: Infinity,
    };
    const add = (operations: readonly Operation[]): void => {
      for (const one of operations) {
        if (endOf(one) < chain.started) {
          fail("no operation precedes one that had ended", one);
        }
      }
      for (const one of operations) {
        chain.operations.push(one);
        chain.started = Math.max(chain.started, one.invoked);
        chain.returned = Math.min(chain.returned, endOf(one));
      }
    };
    for (let value: string | undefined = first; value !== undefined;) {
      const write = writes.get(value);
      if (write) add([write]);
      add(reads.get(value) ?? []);
      value = next.get(value)?.value;
    }
    return chain;
  };
  const start = chainOf("");
  const chains = [...writes].filter(([value, { outcome }]) =>
    outcome !== "ok" && (reads.has(value) || next.has(value))
  ).map(([value]) => chainOf(value));
  const known = chains.reduce(
    (sum, { operations }) => sum + operations.length,
    start.operations.length,
  );
  const expected = all.filter(({ kind, value = "", outcome }) =>
    outcome === "ok" || kind !== "read" && (reads.has(value) || next.has(value))
  );
  // The other writes follow each other in a circle.
  if (known !== expected.length) fail("the writes have an order", ...expected);
  for (const [i, chain] of chains.entries()) {
    if (chain.returned < start.started) {
      fail("the first value comes first", ...chain.operations);
    }
    for (const other of chains.slice(0, i)) {
      const isMixed = chain.returned < other.started &&
        other.returned < chain.started;
      if (isMixed) {
        fail(
          "writes follow each other",
          ...chain.operations,
          ...other.operations,
        );
      }
    }
  }
}

/** Returns when an operation had taken effect. */
function endOf({ outcome, returned }: Operation): number {
  return outcome === "ok" ? returned ?? Infinity : Infinity;
}
