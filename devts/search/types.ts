/** Public types of `search()`. */
import type { Where } from "@devts/node/objects";

/** Options of {@linkcode search}. */
export interface SearchOptions {
  /**
   * Maximum number of matches in each feature, from 1 to 100.
   *
   * @default {20}
   */
  readonly limit?: number | undefined;
  /**
   * Resolves with {@linkcode SearchResult.gaps} instead of rejecting if matches could be missing.
   *
   * @default {false}
   */
  readonly partial?: boolean | undefined;
  /**
   * Time limit, in ms. A feature that has not answered by then is a gap.
   *
   * @default {30_000}
   */
  readonly timeout?: number | undefined;
  /** Aborts the search. */
  readonly signal?: AbortSignal | undefined;
}

/** An object, a run or a job. */
export interface Match {
  /** Its kind. A document is an object. */
  readonly kind: "object" | "run" | "job";
  /** The name of its feature. */
  readonly feature: string;
  /** The key of the object, or the id of the run or the job. */
  readonly key: string;
  /** Its labels. */
  readonly labels: Where;
  /** The state of a run or a job. */
  readonly state?: string;
}

/** A place in which matches could be missing. */
export interface SearchGap {
  /** The name of the feature; empty if any feature could be affected. */
  readonly feature: string;
  /** The cause, for people. */
  readonly reason: string;
}

/** The result of {@linkcode search}. */
export interface SearchResult {
  /** The matches by feature. In each, a match of the key comes first, and then the newest ones. */
  readonly items: readonly Match[];
  /** The names of the features that have more matches than `limit`. Their `find` returns all. */
  readonly truncated: readonly string[];
  /** The places that could not be searched completely. It is empty without the option `partial`. */
  readonly gaps: readonly SearchGap[];
}
