/** What a built-in class says about the rows that it keeps out of memory. `README.md` explains the protocol. */
import { compareText } from "../../storage/sorted_rows.ts";

/** Name of the row with the last epoch whose owner has kept the derived rows up to date. */
export const MARKER = "cold";

/** Name of the row that says how far a restore has come. */
export const RESTORED = "restored";

/** Says which rows of a partly loaded key are in memory. */
export interface ColdLayout {
  /** Prefixes of the rows that a partial load skips. Each ends with a slash, and none begins with another. */
  readonly prefixes: readonly string[];
  /** Prefixes of the rows that follow from the others, such as indexes. A whole load deletes them. */
  readonly derived: readonly string[];
  /** Length up to which a partly loaded key may be loaded whole, as for more replicas, in bytes. */
  readonly maxWhole: number;
  /** Returns the cold rows that the constructor needs. It is asked again with these, until it names no further one. */
  needs(loaded: ReadonlyMap<string, Uint8Array>): Iterable<string>;
}

/** Returns true if a partial load skips a row. */
export function isCold({ prefixes }: ColdLayout, name: string): boolean {
  return prefixes.some((prefix) => name.startsWith(prefix));
}

/** Returns true if a row exists only while its key is partly loaded. */
export function isDerived({ derived }: ColdLayout, name: string): boolean {
  return name === MARKER || name === RESTORED ||
    derived.some((prefix) => name.startsWith(prefix));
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
