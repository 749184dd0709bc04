/** Passes the user of a call to the owner, so that it can limit each user's share of the results that it keeps. */
import { holderOf } from "../built_in/result_holders.ts";

/** The option of a call that names its user. */
export const SHARE: unique symbol = Symbol.for("devts.share");

/** The options of a call that the gateway makes for a user. */
export interface SharedCallOptions {
  /** As for any call. The user is no part of it. */
  readonly idempotencyKey?: string;
  /** A short name for the user. */
  readonly [SHARE]?: string;
}

/** Returns the first argument of a call with an idempotency key: the key, or the key, the user and the holder. */
export function keyArgument(options: SharedCallOptions): unknown {
  const { idempotencyKey, [SHARE]: share } = options;
  const holder = holderOf(idempotencyKey ?? "");
  if (holder) return [idempotencyKey, share ?? null, holder];
  return share === undefined ? idempotencyKey : [idempotencyKey, share];
}
