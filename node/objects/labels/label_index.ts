/** The seam between searches and storages. */
import type { LabelRow } from "./row.ts";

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

export interface LabelEntry {
  readonly position: string;
  readonly key: string;
  readonly row: LabelRow;
}

/** The matches up to the position `end`, or all that are left if that is `null`. */
export interface LabelMatches {
  readonly count: number;
  readonly entries: readonly LabelEntry[];
  readonly end: string | null;
  /** The probes that some key has. */
  readonly hits: readonly string[];
}

/** The index of one feature. Its methods reject if the storage does not answer. With `isPartial`, a part of the storage is enough. */
export interface LabelIndex {
  /** Matches its positions. */
  readonly position: RegExp;
  /** Makes the storage index the rows that are written from now on. */
  open?(): Promise<unknown>;
  read(query: LabelQuery, isPartial: boolean): Promise<LabelMatches>;
  /** Returns the names of the labels that have a value, for a result of `termValues`. It may return more. */
  namesOf(values: string, isPartial: boolean): Promise<readonly string[]>;
}
