/**
 * A schema such as `z.object` hides the stored fields that it does not know. A later release may have added them, so a
 * write must keep them: otherwise an old server would erase them in a rolling deploy or after a rollback.
 */
import { isRecord } from "../../../wire/parts.ts";

/** Is thrown if the items of an array have hidden fields, and nothing says to which new item they belong. */
export class UnmatchedItemError extends Error {}

/** Returns the same string for equal values. */
type Identify = (value: unknown) => string;

/**
 * Returns `next` with the fields that `stored` has and `read` lacks, at any depth. `read` is the output of the schema
 * for `stored`. Without such fields, it returns `next` itself.
 */
export function withHidden(
  stored: unknown,
  read: unknown,
  next: unknown,
  identify: Identify,
): unknown {
  const all = [stored, read, next] as const;
  if (areAll(all, isRecord)) {
    const [oldId, id] = [idOf(read), idOf(next)];
    // Another thing takes the place, and must not inherit the fields.
    if (oldId !== undefined && id !== undefined && oldId !== id) return next;
    const [a, b, c] = all.map((one) => new Map(Object.entries(one)));
    const merged = a && b && c && mergeFields(a, b, c, identify);
    return merged ? Object.fromEntries(merged) : next;
  }
  if (areAll(all, (one) => one instanceof Map)) {
    return mergeFields(...all, identify) ?? next;
  }
  if (areAll(all, Array.isArray)) return mergeItems(...all, identify) ?? next;
  if (!areAll(all, (one) => one instanceof Set)) return next;
  const merged = mergeItems([...all[0]], [...all[1]], [...all[2]], identify);
  return merged ? new Set(merged) : next;
}

function idOf(value: unknown): unknown {
  const id = isRecord(value) ? value.id : undefined;
  return typeof id === "object" || id === "" ? undefined : id;
}

/** Returns the position of each id; `null` unless each item has one of its own. */
function positionsOf(items: readonly unknown[]): Map<unknown, number> | null {
  const all = new Map(items.map((item, at) => [idOf(item), at]));
  return all.size === items.length && !all.has(undefined) ? all : null;
}

function areAll<T>(
  all: readonly [unknown, unknown, unknown],
  is: (value: unknown) => value is T,
): all is readonly [T, T, T] {
  return all.every(is);
}

function mergeFields<K>(
  stored: ReadonlyMap<K, unknown>,
  read: ReadonlyMap<K, unknown>,
  next: ReadonlyMap<K, unknown>,
  identify: Identify,
): Map<K, unknown> | null {
  let merged: Map<K, unknown> | null = null;
  for (const [name, old] of stored) {
    // Keys that are objects differ in each decoded copy.
    if (typeof name === "object") continue;
    const value = next.has(name) || read.has(name)
      ? withHidden(old, read.get(name), next.get(name), identify)
      : old;
    if (Object.is(value, next.get(name))) continue;
    (merged ??= new Map(next)).set(name, value);
  }
  return merged;
}

/** Without ids, only an unchanged item can be recognized. */
function mergeItems(
  stored: readonly unknown[],
  read: readonly unknown[],
  next: readonly unknown[],
  identify: Identify,
): unknown[] | null {
  // The schema has filtered the items, so positions mean nothing.
  if (stored.length !== read.length) return null;
  const whole = read.map((one, at) =>
    withHidden(stored[at], one, one, identify)
  );
  const hides = (at: number): boolean => !Object.is(whole[at], read[at]);
  if (!read.keys().some(hides)) return null;
  const positions = positionsOf(next) && positionsOf(read);
  if (positions) {
    return next.map((item) => {
      const at = positions.get(idOf(item));
      if (at === undefined) return item;
      return withHidden(stored[at], read[at], item, identify);
    });
  }
  const unused = Map.groupBy(read.keys(), (at) => identify(read[at]));
  const matches = next.map((item) => unused.get(identify(item))?.shift());
  if (matches.includes(undefined) && [...unused.values()].flat().some(hides)) {
    throw new UnmatchedItemError();
  }
  return matches.map((at, n) => at === undefined ? next[n] : whole[at]);
}
