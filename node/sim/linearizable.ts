/**
 * Checks that concurrent calls took effect one after the other, each between its start and its
 * return. The search is that of Wing and Gong. As Lowe proposed, it remembers the sets of placed
 * calls that it has tried, with the state that they lead to.
 */
import type { History, Operation } from "./history.ts";
import { HistoryError } from "./oracles.ts";

/** The start and the end of a call, by one clock. */
export interface TimedCall {
  /** Time of the call. */
  readonly invoked: number;
  /** Time at which it returned; `null` if it may take effect at any later time, or never. */
  readonly returned: number | null;
}

/** Describes calls that run one after the other, as a state machine. */
export interface SequentialModel<C, S> {
  /** The state before the first call. */
  readonly initial: S;
  /** Returns the state after a call, or `null` if the call cannot have had its result here. */
  apply(state: S, call: C): S | null;
  /** Returns a text that is the same for equal states only. */
  idOf(state: S): string;
}

/** The beginning of a list of moments. */
interface Head<C> {
  next: Moment<C> | null;
}

/** The start or the return of a call, in a list by time. Placed calls are taken out of it. */
interface Moment<C> extends Head<C> {
  readonly at: number;
  readonly index: number;
  readonly call: C;
  /** The return of the call; `null` if this is the return, or if the call has none. */
  end: Moment<C> | null;
  readonly isStart: boolean;
  previous: Head<C> | null;
}

/** A call that has its place in the order. */
interface PlacedCall<C, S> {
  readonly start: Moment<C>;
  /** The state before the call. */
  readonly before: S;
  /** `true` if the call did not change the state. */
  readonly isRead: boolean;
}

/**
 * Returns `null` if the calls are linearizable. Otherwise returns the call up to whose return
 * no order explains all results.
 *
 * @example Two reads that contradict each other
 * ```ts
 * import { findContradiction } from "@devts/node/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const calls = [
 *   { add: 1, sum: 1, invoked: 0, returned: 2 },
 *   { add: 1, sum: 1, invoked: 3, returned: 4 }, // it missed the first one
 * ];
 * const wrong = findContradiction(calls, {
 *   initial: 0,
 *   apply: (state, { add, sum }) => state + add === sum ? sum : null,
 *   idOf: String,
 * });
 * assertEquals(wrong, calls[1]);
 * ```
 */
export function findContradiction<C extends TimedCall, S>(
  calls: readonly C[],
  model: SequentialModel<NoInfer<C>, S>,
): C | null {
  const head = momentsOf(calls);
  const tried = new Set<string>();
  const isPlaced = new Array<boolean>(calls.length).fill(false);
  const placed: PlacedCall<C, S>[] = [];
  let open = calls.filter(({ returned }) => returned !== null).length;
  let state = model.initial;
  let last = -1;
  let furthest: Moment<C> | null = null;
  let at = head.next;
  // A read that fits can come first in any order, so reads are placed before other calls.
  let placesReads = true;
  while (open > 0 && at !== null) {
    if (at.isStart) {
      const after = model.apply(state, at.call);
      const id = after === null ? "" : model.idOf(after);
      if (after === null || placesReads !== (id === model.idOf(state))) {
        at = at.next;
        continue;
      }
      isPlaced[at.index] = true;
      const attempt = `${placedId(isPlaced, head, at, last)} ${id}`;
      if (!placesReads && tried.has(attempt)) {
        isPlaced[at.index] = false;
        at = at.next;
        continue;
      }
      tried.add(attempt);
      placed.push({ start: at, before: state, isRead: placesReads });
      state = after;
      last = Math.max(last, at.index);
      if (at.end !== null) open--;
      takeOut(at);
      placesReads = true;
      at = head.next;
      continue;
    }
    if (placesReads) {
      placesReads = false;
      at = head.next;
      continue;
    }
    // This call has returned, and cannot be placed after those that are.
    if (furthest === null || at.at >= furthest.at) furthest = at;
    let undone: PlacedCall<C, S> | undefined;
    do {
      undone = placed.pop();
      if (undone === undefined) return furthest.call;
      state = undone.before;
      isPlaced[undone.start.index] = false;
      if (undone.start.end !== null) open++;
      putBack(undone.start);
    } while (undone.isRead);
    at = undone.start.next;
  }
  return null;
}

/**
 * Checks that a store behaves as if there was one copy of it, which handles one operation at a
 * time. Replicated state does not promise that; stores that agree before they answer do.
 *
 * @throws {HistoryError} If no order of the operations explains all reads.
 */
export function linearizable(history: History): void {
  const keys = Map.groupBy(
    history.filter(({ kind, outcome }) =>
      outcome === "ok" || outcome === "unknown" && kind !== "read"
    ),
    ({ key }) => key,
  );
  for (const [key, operations] of keys) {
    const calls = operations.map((operation) => ({
      operation,
      invoked: operation.invoked,
      returned: operation.outcome === "ok" ? operation.returned : null,
    }));
    const wrong = findContradiction(calls, STORE);
    if (wrong === null) continue;
    const { node, kind, value } = wrong.operation;
    throw new HistoryError(
      "operations are linearizable",
      `No order of the operations on "${key}" explains the ${kind} of ${
        value === undefined ? "nothing" : `"${value}"`
      } on "${node}"`,
      operations,
    );
  }
}

/** A key of a store: `undefined` if it has no value. */
const STORE: SequentialModel<
  { readonly operation: Operation },
  { readonly value: string | undefined }
> = {
  initial: { value: undefined },
  apply(state, { operation: { kind, value } }) {
    if (kind === "read") return value === state.value ? state : null;
    return { value: kind === "write" ? value : undefined };
  },
  idOf: ({ value }) => value === undefined ? "" : `=${value}`,
};

/** Lists the starts and returns of all calls by time. */
function momentsOf<C extends TimedCall>(calls: readonly C[]): Head<C> {
  const moments: Moment<C>[] = [];
  const ordered = calls.toSorted((a, b) => a.invoked - b.invoked);
  for (const [index, call] of ordered.entries()) {
    const { invoked, returned } = call;
    const common = { index, call, end: null, previous: null, next: null };
    const end: Moment<C> | null = returned === null
      ? null
      : { ...common, at: returned, isStart: false };
    moments.push({ ...common, at: invoked, end, isStart: true });
    if (end !== null) moments.push(end);
  }
  // Calls of the same moment may have overlapped, so starts come first.
  moments.sort((a, b) =>
    a.at - b.at || Number(b.isStart) - Number(a.isStart) || a.index - b.index
  );
  const head: Head<C> = { next: null };
  let previous = head;
  for (const moment of moments) {
    previous.next = moment;
    moment.previous = previous;
    previous = moment;
  }
  return head;
}

/** Identifies the placed calls: all before the first one that is left, and those after it. */
function placedId<C>(
  isPlaced: readonly boolean[],
  head: Head<C>,
  start: Moment<C>,
  last: number,
): string {
  let first = head.next?.index ?? 0;
  while (isPlaced[first]) first++;
  let id = String(first);
  for (let i = first + 1; i <= Math.max(last, start.index); i++) {
    if (isPlaced[i]) id += `,${i}`;
  }
  return id;
}

function takeOut<C>(start: Moment<C>): void {
  for (const moment of [start, start.end]) {
    if (moment?.previous) moment.previous.next = moment.next;
    if (moment?.next) moment.next.previous = moment.previous;
  }
}

/** Undoes the last `takeOut`. */
function putBack<C>(start: Moment<C>): void {
  for (const moment of [start.end, start]) {
    if (moment?.previous) moment.previous.next = moment;
    if (moment?.next) moment.next.previous = moment;
  }
}
