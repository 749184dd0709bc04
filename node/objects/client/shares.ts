/** Passes the user of a call to the owner, so that it can limit each user's share of the results that it keeps. */
import { holdersOf } from "../built_in/result_holders.ts";

/** The option of a call that names its user. */
export const SHARE: unique symbol = Symbol.for("devts.share");

/** The options of a call that the gateway makes for a user. */
export interface SharedCallOptions {
  /** As for any call. The user is no part of it. */
  readonly idempotencyKey?: string;
  /** A short name for the user. */
  readonly [SHARE]?: string;
}

/** Returns the first argument of a call with an idempotency key: the key, or the key, the user and the holders. */
export function keyArgument(options: SharedCallOptions): unknown {
  const { idempotencyKey, [SHARE]: share } = options;
  const holders = holdersOf(idempotencyKey ?? "");
  if (holders.length > 0) return [idempotencyKey, share ?? null, ...holders];
  return share === undefined ? idempotencyKey : [idempotencyKey, share];
}
