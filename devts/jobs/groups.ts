/**
 * Many similar tasks or results in a message. To encode the fields of each one would cost more than a short job takes.
 * So neighbours that differ only in their ids and their bytes travel as one group.
 */
import type { Group, Outcome, Result, Task } from "./messages.ts";

/** Minimum number of results that a worker sends in groups. */
export const MANY = 16;

const NO_BYTES = new Uint8Array();

/** All tasks must have the same fields, if only as `undefined`. */
export function groupTasks(tasks: readonly Task[]): Group<Task>[] {
  return groupsOf(tasks, ({ data }) => data, (a, b) => {
    let name: keyof Task;
    for (name in b) {
      if (a[name] !== b[name] && name !== "id" && name !== "data") return false;
    }
    return true;
  });
}

export function tasksIn(groups: readonly Group<Task>[]): Task[] {
  return itemsIn(groups, (first, id, data) => ({ ...first, id, data }));
}

/** Returns true for a result that has nothing but its bytes. */
export function isBare(outcome: Outcome): outcome is Result {
  return "result" in outcome &&
    !(outcome.notes ?? outcome.commit ?? outcome.items);
}

/** All results must be bare. */
export function groupResults(results: readonly Result[]): Group<Result>[] {
  return groupsOf(
    results,
    ({ result }) => result,
    (a, b) => a.added === b.added,
  );
}

/** Caches the results, as a long queue reads them twice: to load their rows, and to record them. */
const known = new WeakMap<readonly Group<Result>[], readonly Result[]>();

export function resultsIn(groups: readonly Group<Result>[]): readonly Result[] {
  if (groups.length === 0) return [];
  const results = known.get(groups) ??
    itemsIn(groups, ({ added }, id, result) => ({ id, added, result }));
  known.set(groups, results);
  return results;
}

function groupsOf<T extends { readonly id: string }>(
  items: readonly T[],
  bytesOf: (item: T) => Uint8Array,
  isSimilar: (first: T, other: T) => boolean,
): Group<T>[] {
  const groups: { first: T; others: T[] }[] = [];
  for (const item of items) {
    const last = groups.at(-1);
    if (
      last?.first.id.length === item.id.length && isSimilar(last.first, item)
    ) {
      last.others.push(item);
    } else groups.push({ first: item, others: [] });
  }
  return groups.map(({ first, others }) => {
    if (others.length === 0) return [first];
    const lengths = others.map((item) => bytesOf(item).length);
    const bytes = new Uint8Array(lengths.reduce((a, b) => a + b));
    let end = 0;
    for (const item of others) {
      const own = bytesOf(item);
      if (own.length > 0) bytes.set(own, end);
      end += own.length;
    }
    return [first, others.map(({ id }) => id).join(""), lengths, bytes];
  });
}

function itemsIn<T extends { readonly id: string }>(
  groups: readonly Group<T>[],
  itemOf: (first: T, id: string, bytes: Uint8Array) => T,
): T[] {
  const items: T[] = [];
  for (const [first, ids = "", lengths = [], bytes = NO_BYTES] of groups) {
    items.push(first);
    let [at, end] = [0, 0];
    for (const length of lengths) {
      if (!Number.isInteger(length) || length < 0) throw malformed();
      const id = ids.slice(at, at += first.id.length);
      const own = length > 0 ? bytes.subarray(end, end += length) : NO_BYTES;
      items.push(itemOf(first, id, own));
    }
    if (at !== ids.length || end !== bytes.length) throw malformed();
  }
  return items;
}

function malformed(): TypeError {
  return new TypeError(
    "Cannot read a group of jobs: its lengths do not match its ids and bytes",
  );
}
