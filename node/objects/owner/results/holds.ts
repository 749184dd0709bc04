/**
 * The **holds** of a key. Each keeps a result beyond its time, until its holder is over. It is stored like a further
 * result, so that releases without holds still find the first one, and the sweep of results finds the key.
 */
import { type Holder, isHolder } from "../../built_in/result_holders.ts";
import { KEEP, KEYED } from "./keyed_results.ts";

/** Begins the caller of the row of a hold. The caller of its result follows. No method has such a name. */
export const HOLD = `${KEYED}^`;

/**
 * Precedes the caller once in the second hold of a result, twice in the third, and so on. Only the first hold keeps the
 * result, and each further one keeps the hold before it.
 */
export const FURTHER = "+";

/** Longest time between two questions to a holder, in ms. */
const MAX_PAUSE = 86_400_000;

/** Keeps the result of `caller`. Times are in ms since 1970. */
export interface Hold {
  readonly caller: string;
  readonly holder: Holder;
  /** Position of its row. */
  readonly position: number;
  readonly since: number;
  askAt: number;
}

/** Returns the hold that a row has. */
export function holdOf(
  caller: string,
  bytes: Uint8Array,
  position: number,
  since: number,
): Hold {
  const holder: unknown = JSON.parse(new TextDecoder().decode(bytes));
  if (!isHolder(holder)) throw new SyntaxError("a hold is malformed");
  return { caller, holder, position, since, askAt: since + KEEP };
}

export function encodeHolder(holder: Holder): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(holder));
}

/** Plans the next question. The pauses grow with the age, as a failed run waits for weeks. */
export function askLater(hold: Hold, now: number): void {
  hold.askAt = now + Math.max(KEEP, Math.min(now - hold.since, MAX_PAUSE));
}
