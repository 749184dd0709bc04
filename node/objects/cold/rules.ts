/** What a built-in class says about the rows that it keeps out of memory. `README.md` explains the protocol. */
import type { Rows } from "../admin/entries.ts";
import type { KeyStore } from "../owner/key_store.ts";

/** Name of the row with the last epoch whose owner has kept the derived rows up to date. */
export const MARKER = "cold";

/** The rules of a class whose keys can be partly loaded. */
export interface ColdRules {
  /** Prefixes of the rows that a partial load skips. Each ends with a slash, and none begins with another. */
  readonly prefixes: readonly string[];
  /** Prefixes of the rows that follow from the others, such as indexes. A whole load deletes them. */
  readonly derived: readonly string[];
  /** Length up to which a partly loaded key may be loaded whole, as for more replicas, in bytes. */
  readonly maxWhole: number;
  /** Returns the cold rows that the constructor needs. It is asked again with these, until it names no further one. */
  needs(loaded: Rows): Iterable<string>;
  /** Returns the derived cold rows that `derive` reads. */
  deriveNeeds?(rows: Rows): Iterable<string>;
  /** Adds the derived rows of some cold rows that a restore has stored. It gets each of them once, in order. */
  derive(store: KeyStore, rows: Rows): void;
}

/** Returns true if a partial load skips a row. */
export function isCold({ prefixes }: ColdRules, name: string): boolean {
  return prefixes.some((prefix) => name.startsWith(prefix));
}

/** Returns true if a row exists only while its key is partly loaded. */
export function isDerived({ derived }: ColdRules, name: string): boolean {
  return name === MARKER || derived.some((prefix) => name.startsWith(prefix));
}

/** Returns the first name after all that begin with a prefix whose last character is ASCII. */
export function endOf(prefix: string): string {
  const last = prefix.charCodeAt(prefix.length - 1);
  return prefix.slice(0, -1) + String.fromCharCode(last + 1);
}
