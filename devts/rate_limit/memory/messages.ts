/** The requests between the servers of a limit. Their names have the version of the format. */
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

/** Checks the data of {@linkcode MERGE}. */
export function isEntries(data: unknown): data is readonly Entry[] {
  const isSlice = (slice: unknown): boolean =>
    isList(slice, isCount) && slice.length === 4;
  return isList(
    data,
    (entry) =>
      Array.isArray(entry) && isShortKey(entry[0]) &&
      isList(entry[1], isSlice) && entry[1].length <= MAX_SLICES,
  );
}

/** Checks the data of {@linkcode CALL}. */
export function isCall(data: unknown): data is Call {
  const { key, operation, skip } = fieldsOf(data);
  const { kind, count, hit } = fieldsOf(operation);
  const isOperation = kind === "reset" ||
    kind === "giveBack" && isCount(count) ||
    kind === "take" && isCount(count) && (hit === undefined || isHit(hit));
  return isOperation && isShortKey(key) && isList(skip, isString);
}

/** Checks the reply to {@linkcode SYNC}. */
export function isSynced(data: unknown): data is Synced {
  const { peers, isGuest } = fieldsOf(data);
  return isList(peers, isString) && typeof isGuest === "boolean";
}

/** Checks the reply to a call of `take`. */
export function isTaken(data: unknown): data is Taken {
  const { isAllowed, limit, remaining, resetAfter, retryAfter, hits = 0 } =
    fieldsOf(data);
  return typeof isAllowed === "boolean" &&
    [limit, remaining, resetAfter, retryAfter, hits].every(Number.isFinite);
}

function isHit(data: unknown): data is Hit {
  const { limit, window, penalty } = fieldsOf(data);
  return isCount(limit) && typeof window === "number" && window >= 0 &&
    window <= MAX_WINDOW &&
    (penalty === "none" || penalty === "restart" || penalty === "double");
}

function fieldsOf(data: unknown): Readonly<Record<string, unknown>> {
  return typeof data === "object" ? { ...data } : {};
}

function isList(
  data: unknown,
  isElement: (element: unknown) => boolean,
): data is readonly unknown[] {
  return Array.isArray(data) && data.every(isElement);
}

function isCount(data: unknown): boolean {
  return Number.isSafeInteger(data) && Number(data) >= 0;
}

function isString(data: unknown): data is string {
  return typeof data === "string";
}

function isShortKey(data: unknown): boolean {
  return isString(data) && data.length <= MAX_KEY;
}
