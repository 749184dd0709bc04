/** Saves that depend on a stored value, for middlewares that keep the id of a session across a login. */
import { type Change, type Json, valueAt } from "./changes.ts";

/** The stored data must have one of these values at a path; `null` stands for none. */
export interface Condition {
  readonly path: readonly string[];
  readonly oneOf: readonly (string | null)[];
}

/** New data for a whole session, or changes to it. */
export type Save =
  | { readonly data: Json }
  | { readonly changes: readonly Change[]; readonly before: Json };

/** Name of the method of {@linkcode ConditionalSaves}, which only the adapters call. */
export const SAVE_IF = Symbol("saveIf");

/** The internal method of the result of `sessions()`. */
export interface ConditionalSaves {
  /**
   * Checks and saves in one step. Resolves to false if the session has ended, or does not meet the condition. Without
   * `before`, it replaces the whole session.
   */
  [SAVE_IF](
    id: string,
    condition: Condition,
    before: Json | undefined,
    after: Json,
    ttl: number,
  ): Promise<boolean>;
}

export function hasConditionalSaves(
  sessions: object,
): sessions is ConditionalSaves {
  return SAVE_IF in sessions;
}

export function meets(data: Json, { path, oneOf }: Condition): boolean {
  const value = valueAt(data, path) ?? null;
  return oneOf.some((one) => one === value);
}
