/** What a built-in class says about the rows that it keeps out of memory. `README.md` explains the protocol. */
import { compareText } from "../../storage/sorted_rows.ts";

/** Name of the row with the last epoch whose owner has kept the derived rows up to date. */
export const MARKER = "cold";

/** Name of the row that says how far a restore has come. */
export const RESTORED = "restored";

/** Returns the value of a row, if it exists. */
export type BytesOf = (name: string) => Uint8Array | null | undefined;

/** Says which rows of a partly loaded key are in memory. */
export interface ColdLayout {
  /** Prefixes of the rows that a partial load skips. Each ends with a slash, and none begins with another. */
  readonly prefixes: readonly string[];
  /** Prefixes of the rows that follow from the others, such as indexes. A whole load deletes them. */
  readonly derived: readonly string[];
  /**
   * For a class with many keys, and without derived rows: the length from which a key with cold rows is partly loaded,
   * with the last of those, in bytes. It needs no marker.
   */
  readonly partialFrom?: number;
  /** Length up to which a partly loaded key may be loaded whole, as for more replicas, in bytes. */
  readonly maxWhole: number;
  /** Returns what such a key counts towards `maxWhole`, by the rows that are not cold, if that can exceed its length. */
  weightOf?(bytesOf: BytesOf): number;
  /** A further limit of such a key, on the number of its jobs. */
  readonly backlog?: {
    readonly max: number;
    /** Returns the number that `max` limits, by the rows that are not cold. */
    of(bytesOf: BytesOf): number;
  };
  /** Returns the rows that a backup has for some stored ones. A row that stands for others must not change while the key is watched, but may be deleted. */
  exported?(
    rows: ReadonlyMap<string, Uint8Array>,
  ): Iterable<readonly [string, Uint8Array]>;
  /** Returns the cold rows that the constructor needs. It is asked again with these, until it names no further one. */
  needs(loaded: ReadonlyMap<string, Uint8Array>): Iterable<string>;
}

/** Returns true if a partial load skips a row. */
export function isCold({ prefixes }: ColdLayout, name: string): boolean {
  return prefixes.some((prefix) => name.startsWith(prefix));
}

/** Returns true if a row exists only while its key is partly loaded. */
export function isDerived(
  { derived, partialFrom }: ColdLayout,
  name: string,
): boolean {
  // The rows of an application may have any name.
  if (partialFrom !== undefined) return false;
  return name === MARKER || name === RESTORED ||
    derived.some((prefix) => name.startsWith(prefix));
}

/** What a key may have if it must be whole in memory: see {@linkcode ColdLayout}. */
export interface WholeLimit {
  readonly maxWhole: number;
  readonly backlog: number;
}

/** Returns the limit of a class, in finite numbers for any codec. */
export function limitOf({ maxWhole, backlog }: ColdLayout): WholeLimit {
  return { maxWhole, backlog: Math.min(backlog?.max ?? Infinity, 2 ** 47) };
}

/** Says why a key exceeds a limit, as the rest of a sentence about it; otherwise `null`. Moves and restores ask this. */
export function whyOverLimit(
  limit: WholeLimit,
  { size, backlog }: { readonly size: number; readonly backlog: number },
  holder: "several replicas hold" | "this cluster holds",
): string | null {
  if (backlog > limit.backlog) {
    return `has ${backlog} jobs in one state, and ${holder} ${limit.backlog} (maxJobs)`;
  }
  const mib = (size: number): string => `${Math.ceil(size / 2 ** 20)} MiB`;
  return size > limit.maxWhole
    ? `takes ${mib(size)}, and ${holder} ${mib(limit.maxWhole)}`
    : null;
}

/** Says why a partly loaded key may not be loaded whole, as the rest of a sentence about it; otherwise `null`. */
export function whyTooLarge(
  rules: ColdLayout,
  size: number,
  bytesOf: BytesOf,
): string | null {
  const usage = {
    size: Math.max(size, rules.weightOf?.(bytesOf) ?? 0),
    backlog: rules.backlog?.of(bytesOf) ?? 0,
  };
  return whyOverLimit(limitOf(rules), usage, "several replicas hold");
}

/** Returns the prefixes of the cold rows that a backup has, in order. */
export function savedPrefixes(rules: ColdLayout): string[] {
  return rules.prefixes.filter((prefix) => !isDerived(rules, prefix)).sort(
    compareText,
  );
}

/** Returns the first name after all that begin with a prefix whose last character is ASCII. */
export function endOf(prefix: string): string {
  const last = prefix.charCodeAt(prefix.length - 1);
  return prefix.slice(0, -1) + String.fromCharCode(last + 1);
}
