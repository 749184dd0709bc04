/** The calls of the functions in the schema. */
import type { Shape } from "./results.ts";
import type { Shortcut } from "./shortcuts.ts";

/** A call of one function of the schema. */
export interface Call<T> {
  readonly op: string;
  /** Returns the arguments of an attempt, from 0. */
  args(attempt: number): object;
  /** Returns a cheaper form of the first attempt, if it has one. */
  readonly shortcut?: (() => Shortcut | null) | undefined;
  /** Checks the result. */
  readonly shape: Shape<T>;
  /** Length of the data that it handles beside its arguments, in bytes. */
  readonly size?: number;
  /** Makes it commit a receipt. Calls of one lane wait for each other. */
  readonly lane?: string | undefined;
  /**
   * Lets its first attempt share a statement with other calls. It names what the call locks, and is empty if that is
   * nothing. The arguments must be short.
   */
  readonly order?: string | undefined;
  /** `true` if any instance of the database may answer. */
  readonly isUnstamped?: boolean;
}
