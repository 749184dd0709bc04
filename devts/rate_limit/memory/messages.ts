/** The requests between the servers of a limit. Their names have the version of the format. */
import {
  arrayOf,
  type Guard,
  isBoolean,
  isCount,
  isStrings,
  oneOf,
  orMissing,
  propertiesOf,
  shape,
  stringUpTo,
  tupleOf,
} from "@devts/node/internal";
import { type Hit, MAX_WINDOW, type Operation, type Taken } from "../counts.ts";
import { MAX_SLICES, type Slice } from "../tally.ts";

/** A {@linkcode Call}. The reply is the result of `take`, or `null`. */
export const CALL = "1.call";
/** A list of {@linkcode Entry}. The reply is `false` if the receiver is leaving. */
export const MERGE = "1.merge";
/** Asks for the sender's share of the counts. The reply is a {@linkcode Synced}, or `null` if the receiver is leaving. */
export const SYNC = "1.sync";
/** The sender has handed off its counts. */
export const LEAVE = "1.leave";

/** Maximum length of a key, in characters. */
export const MAX_KEY = 128;

/** An operation for the owner of a key. */
export interface Call {
  readonly key: string;
  readonly operation: Operation;
  /** Servers that have failed this call or are leaving, so that it is not forwarded to them. */
  readonly skip: readonly string[];
}

/** The reply to {@linkcode SYNC}. */
export interface Synced {
  /** The other servers that the receiver shares the limit with. */
  readonly peers: readonly string[];
  /** `true` if the sender may only call. */
  readonly isGuest: boolean;
}

/** A key with its slices. Times are relative, so the clocks of the servers need not agree. */
export type Entry = readonly [
  key: string,
  slices: readonly (readonly [
    id: number,
    left: number,
    taken: number,
    returned: number,
  ])[],
];

/** Returns the entry of a key. */
export function entryOf(
  key: string,
  slices: readonly Slice[],
  now: number,
): Entry {
  return [
    key,
    slices.map(({ id, end, taken, returned }) => [
      id,
      Math.max(0, Math.ceil(end - now)),
      taken,
      returned,
    ]),
  ];
}

/** Returns the slices of an entry. */
export function slicesOf([, slices]: Entry, now: number): Slice[] {
  return slices.map(([id, left, taken, returned]) => ({
    id,
    end: now + Math.min(left, 2 * MAX_WINDOW),
    taken,
    returned,
  }));
}

/** Returns an upper bound of the encoded length of an entry, in bytes. */
export function lengthOf([key, slices]: Entry): number {
  return 16 + 6 * key.length + 72 * slices.length;
}

const isKey = stringUpTo(MAX_KEY);
const isSlice = tupleOf(isCount, isCount, isCount, isCount);
const isEntry = tupleOf(isKey, arrayOf(isSlice, MAX_SLICES));
const isHit = shape<Hit>({
  limit: isCount,
  window: (time) => typeof time === "number" && time >= 0 && time <= MAX_WINDOW,
  penalty: oneOf("none", "restart", "double"),
});

function isOperation(data: unknown): boolean {
  const { kind, count, hit } = propertiesOf(data);
  return kind === "reset" || kind === "giveBack" && isCount(count) ||
    kind === "take" && isCount(count) && (hit === undefined || isHit(hit));
}

/** Checks the data of {@linkcode MERGE}. */
export function isEntries(data: unknown): data is readonly Entry[] {
  return Array.isArray(data) && data.every(isEntry);
}

/** Checks the data of {@linkcode CALL}. */
export const isCall: Guard<Call> = shape<Call>({
  key: isKey,
  operation: isOperation,
  skip: isStrings,
});

/** Checks the reply to {@linkcode SYNC}. */
export const isSynced: Guard<Synced> = shape<Synced>({
  peers: isStrings,
  isGuest: isBoolean,
});

/** Checks the reply to a call of `take`. */
export const isTaken: Guard<Taken> = shape<Taken>({
  isAllowed: isBoolean,
  limit: Number.isFinite,
  remaining: Number.isFinite,
  resetAfter: Number.isFinite,
  retryAfter: Number.isFinite,
  hits: orMissing(Number.isFinite),
});
