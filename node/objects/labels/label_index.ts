/** The seam between searches and storages. */
import type { LabelRow } from "./row.ts";
import type { FoundPage } from "./types.ts";

/**
 * One bounded step of a search. The storage reads the next `size` entries of each term, and follows the term that gets
 * furthest. So the rarest label limits the cost, without any statistics.
 */
export interface LabelQuery {
  /** A key matches if it has all of them. */
  readonly terms: readonly string[];
  /** The position after which the step starts; empty for the first step. */
  readonly after: string;
  readonly size: number;
  /** Number of matches to return with their rows. With 0, the step only counts. */
  readonly rows: number;
  /** Terms of which the step reports whether any key has them. Each key with one of them has the first. */
  readonly probes: readonly string[];
}

/** Names a row to read without loading its key. A key that has the row `unless` gets no value. */
export interface Peek {
  readonly row: string;
  readonly unless: string;
}

export type Peeked = readonly [
  key: string,
  alarm: number,
  value: Uint8Array | null,
];

/** A page, and the rows of its keys that the storage has read with it. */
export interface PeekedPage {
  readonly page: FoundPage;
  readonly peeked: readonly Peeked[];
}

/** The register with the table of a feature, and the name of its coordination. */
export interface TableRegister {
  readonly name: string;
  readonly key: string;
}

export interface LabelEntry {
  readonly position: string;
  readonly key: string;
  readonly row: LabelRow;
  readonly peeked?: Peeked | undefined;
}

/** The matches up to the position `end`, or all that are left if that is `null`. */
export interface LabelMatches {
  readonly count: number;
  readonly entries: readonly LabelEntry[];
  readonly end: string | null;
  /** The version of the register of the table in the same snapshot, if the storage has that register. */
  readonly tableVersion?: number | undefined;
  /** The probes that some key has. */
  readonly hits: readonly string[];
}

/** The index of one feature. Its methods reject if the storage does not answer. With `isPartial`, a part of the storage is enough. */
export interface LabelIndex {
  /** Matches its positions. */
  readonly position: RegExp;
  /** `true` if it has no outdated entries, and a step stops intersecting at `rows` matches. A larger step then costs little. */
  readonly isLazy?: boolean;
  /** Makes the storage index the rows that are written from now on. */
  open?(): Promise<unknown>;
  /** A database also returns the row `peek` of each match. Other storages ignore it. */
  read(
    query: LabelQuery,
    isPartial: boolean,
    peek?: Peek,
  ): Promise<LabelMatches>;
  /** Returns the names of the labels that have a value, for a result of `termValues`. It may return more. */
  namesOf(values: string, isPartial: boolean): Promise<readonly string[]>;
}
