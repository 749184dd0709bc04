/**
 * The tables of devts can also be listed backwards. That is no method of theirs: a table of the application that
 * wraps one, as to encrypt its values, would pass the method on, and its own code would be bypassed.
 */
import type { StoredRow } from "./types.ts";

/**
 * Returns the last rows whose keys begin with `prefix` and come before `before`, the last one first. If it returns
 * none, there are no further ones. It may return more than `limit`.
 */
export type BackwardList = (
  prefix: string,
  before: string,
  limit: number,
) => Promise<readonly StoredRow[]>;

const lists = new WeakMap<object, BackwardList>();

/** Records how a table is listed backwards, and returns the table. */
export function withBackwardList<T extends object>(
  table: T,
  list: BackwardList,
): T {
  lists.set(table, list);
  return table;
}

/** Returns how a table is listed backwards; `undefined` for a table of the application. */
export function backwardListOf(table: object): BackwardList | undefined {
  return lists.get(table);
}
