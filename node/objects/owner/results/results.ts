/**
 * The results of calls that have changed something. A caller that got no answer calls again, and must
 * get the first result. So each one is stored with the changes of its call, in a row of its own, until
 * its caller has it or has given up. The next result then replaces it, as that costs less than to
 * delete a row and to add another one. If no further call comes, `result_sweep.ts` deletes it.
 *
 * ```text
 * row  timeout u48 · number u48 · caller · result, unless the call still runs
 * ```
 */
import { maxUtf8Length, Reader, SharedBuffer } from "../../../wire/bytes.ts";
import {
  appendEncoded,
  type Encoded,
  encodedIn,
  lengthOf,
} from "../../wire/encoded_values.ts";
import type { Grace } from "../../api/keyed_object.ts";
import type { Holder } from "../../built_in/result_holders.ts";
import { RESULT, type Row } from "../../wire/replica.ts";
import { encodeHolder, FURTHER, HOLD, type Hold, holdOf } from "./holds.ts";
import {
  isKeyed,
  KEEP,
  KEYED,
  KeyedResults,
  type StoredResult,
} from "./keyed_results.ts";

/** Length of the numbers in front of a result, and of the length of the name after them, in bytes. */
const HEADER = 14;
/**
 * A result with an idempotency key has no use for its timeout. With the first of these bits, its lower
 * 32 are a hash of the arguments. The second says that it stays as long as its hold, or is one.
 */
const HASHED = 2 ** 47;
const HELD = 2 ** 46;
/** Rows stay in memory for a short time, until the next call of their key, so they share buffers. */
const encoded = new SharedBuffer();

/** Identifies a call, and says which results its caller has. */
export interface CallId {
  /** The run of the node that calls. */
  readonly caller: string;
  /** Rises with each call of that node. */
  readonly number: number;
  /** The lowest number of a call of this key that the caller still waits for. */
  readonly lowest: number;
  /** Higher numbers whose results the caller has. */
  readonly received: readonly number[];
  /** Time after which the caller gives up, in ms. */
  readonly timeout: number;
  /** The user of a call with an idempotency key, if it names one. It is not stored. */
  readonly share?: string | undefined;
  /** Of such a call: a hash of its arguments, and the steps that may repeat it. */
  readonly hash?: number | undefined;
  readonly holders?: readonly Holder[];
}

/** Returns the id under which a call with an idempotency key is stored. */
export function keyedId(
  method: string,
  key: string,
  details: Pick<CallId, "share" | "hash" | "holders"> = {},
): CallId {
  return {
    ...details,
    caller: `${KEYED}${method} ${key}`,
    number: 0,
    lowest: 0,
    received: [],
    timeout: KEEP,
  };
}

/** Returns when a stored result expires, in ms since 1970; `null` if its call had no idempotency key. */
export function expiryOfKeyed(row: Uint8Array): number | null {
  const { timeout, number, caller } = headerOf(row);
  if (!isKeyed(caller)) return null;
  return timeout >= HASHED + HELD ? Infinity : number + KEEP;
}

function headerOf(
  row: Uint8Array,
): Pick<CallId, "timeout" | "number" | "caller"> & { readonly start: number } {
  const reader = new Reader(row, 0, "the result of a call");
  const timeout = reader.u48();
  const number = reader.u48();
  return { timeout, number, caller: reader.text(), start: reader.at };
}

/** Returns a row, and the start of the result in it. */
function encodeRow(
  { timeout, number, caller }: Pick<CallId, "timeout" | "number" | "caller">,
  result: Encoded | null,
): Omit<StoredResult, "position"> {
  const length = result ? lengthOf(result) : 0;
  const writer = encoded.writer(HEADER + maxUtf8Length(caller) + length);
  const from = writer.at;
  writer.u48(Math.ceil(timeout));
  writer.u48(number);
  writer.text(caller);
  const start = writer.at - from;
  if (result) appendEncoded(writer, result);
  return { row: writer.view(from), start };
}

/** Returns a time in ms by which the caller of a stored call with this timeout has given up. */
export type ExpiryOf = (timeout: number) => number;

interface Caller {
  /** The results by the number of the call. */
  readonly results: Map<number, StoredResult>;
  /** Calls above `lowest` whose results the caller has. */
  readonly received: Set<number>;
  lowest: number;
  /** Time from which the caller asks for none of them. */
  until: number;
}

/** The stored results of a key. */
export class Results {
  readonly #callers = new Map<string, Caller>();
  /** The rows by their position. */
  readonly #rows = new Map<number, Uint8Array>();
  /** Positions of deleted rows, and the first one after all that were used. */
  readonly #free: number[] = [];
  #end = 0;
  /** Positions of the rows that have changed. */
  #changes = new Set<number>();
  #expires = Infinity;
  /** `null` until a call has an idempotency key. */
  #keyed: KeyedResults | null = null;
  /** The holds, by the callers of their results. */
  #holds: Map<string, Hold> | null = null;
  readonly #grace: Grace | undefined;
  readonly #wallClock: () => number;
  readonly #onCrowdedOut: () => void;

  /** `onCrowdedOut` is called if a held result is deleted for lack of room. */
  constructor(
    wallClock: () => number,
    onCrowdedOut: () => void = () => {},
    grace?: Grace,
  ) {
    this.#grace = grace;
    this.#wallClock = wallClock;
    this.#onCrowdedOut = onCrowdedOut;
  }

  /** Returns true if there are no stored results. */
  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /** Time from which no caller asks for a result, in ms. */
  neededUntil(now: number): number {
    let until = this.#keyed?.neededUntil ?? -Infinity;
    const grace = this.#keyed && until <= now ? this.#graceOf(now - until) : 0;
    if (grace > 0) until = now + grace;
    if (this.#holds?.size) until = Math.max(until, now + KEEP);
    for (const caller of this.#callers.values()) {
      if (caller.results.size > 0) until = Math.max(until, caller.until);
    }
    return until;
  }

  /** Returns when the first result expires, or a holder is to be asked, in ms since 1970; `Infinity` if there is none. */
  firstExpiry(now: number): number {
    let until = Infinity;
    for (const caller of this.#callers.values()) {
      if (caller.results.size > 0) until = Math.min(until, caller.until);
    }
    let keyed = this.#keyed?.firstExpiry() ?? Infinity;
    for (const { askAt } of this.#holds?.values() ?? []) {
      keyed = Math.min(keyed, askAt);
    }
    return Math.min(keyed, this.#wallClock() + until - now);
  }

  /** Adds a row that was loaded. `expiryOf` returns when the caller of a call with a timeout has given up. */
  restore(
    name: string,
    row: Uint8Array,
    expiryOf: ExpiryOf,
    now: number,
  ): void {
    const position = Number(name);
    this.#rows.set(position, row);
    this.#end = Math.max(this.#end, position + 1);
    const { timeout, number, caller, start } = headerOf(row);
    const result = { position, row, start };
    if (caller.startsWith(HOLD)) {
      const held = caller.slice(HOLD.length);
      const hold = holdOf(held, row.subarray(start), position, number);
      return void (this.#holds ??= new Map()).set(held, hold);
    }
    if (isKeyed(caller)) {
      const at = now - Math.max(0, this.#wallClock() - number);
      const expiry = number + KEEP;
      const keyed = { ...result, at, expiry, share: undefined };
      return this.#keyedResults().set(caller, keyed);
    }
    const until = Math.min(expiryOf(timeout), now + timeout);
    this.#callerOf(caller, until).results.set(number, result);
  }

  /** Adds a row of a backup with the next changes, unless it has expired. */
  addSaved(row: Uint8Array, now: number): void {
    const overdue = this.#wallClock() - (expiryOfKeyed(row) ?? -Infinity);
    if (this.#hasExpired(overdue)) return;
    const { caller } = headerOf(row);
    const known = caller.startsWith(HOLD)
      ? this.#holds?.get(caller.slice(HOLD.length))
      : this.#keyed?.get(caller);
    const position = known?.position ?? this.#free.pop() ?? this.#end++;
    this.restore(`${position}`, row, () => now, now);
    this.#changes.add(position);
  }

  /** Returns false if there are too many results of calls with an idempotency key to add one. */
  hasKeyedRoom({ share }: CallId, now: number): boolean {
    return this.#keyed?.hasRoom(share, now) ?? true;
  }

  /**
   * Returns the result of a call: `undefined` if there is none, `null` if the call was interrupted,
   * and `"late"` if its caller has the result already.
   */
  find({ caller, number }: CallId): Uint8Array | null | undefined | "late" {
    if (this.#callers.size === 0 && !this.#keyed) return undefined;
    const known = this.#callers.get(caller);
    const result = known ? known.results.get(number) : this.#keyed?.get(caller);
    if (result) {
      const { row, start } = result;
      return row.length > start ? row.subarray(start) : null;
    }
    if (!known) return undefined;
    const isLate = number < known.lowest || known.received.has(number);
    return isLate ? "late" : undefined;
  }

  /** Returns true if a call has the idempotency key of a stored one, but other arguments. */
  differs({ caller, hash }: CallId): boolean {
    const row = hash === undefined ? undefined : this.#keyed?.get(caller)?.row;
    const { timeout = 0 } = row ? headerOf(row) : {};
    return timeout >= HASHED && timeout % 2 ** 32 !== hash;
  }

  /** Keeps the result of a caller until `release`, with the next changes. A hold needs no result. */
  hold(caller: string, holder: Holder): void {
    if (this.#holds?.has(caller)) return;
    const position = this.#free.pop() ?? this.#end++;
    const header = {
      timeout: HASHED + HELD,
      number: this.#timeOfDay,
      caller: HOLD + caller,
    };
    const { row } = encodeRow(header, encodedIn(encodeHolder(holder)));
    this.restore(`${position}`, row, () => 0, 0);
    this.#changes.add(position);
  }

  /** Returns true if a hold must stay, as its result has a further holder. */
  hasFurtherHold({ caller }: Hold): boolean {
    return this.#holds?.has(FURTHER + caller) === true;
  }

  /** Returns the holds whose holders are to be asked. */
  dueHolds(): Hold[] {
    const now = this.#wallClock();
    return [...this.#holds?.values() ?? []].filter(({ askAt }) => askAt <= now);
  }

  /** Deletes a hold, with the next changes. Its result then expires like any other. */
  release(caller: string): boolean {
    const hold = this.#holds?.get(caller);
    if (hold) this.#deleteRow(hold.position);
    return this.#holds?.delete(caller) ?? false;
  }

  #hasExpired(overdue: number): boolean {
    return overdue >= 0 && this.#graceOf(overdue) === 0;
  }

  /** Returns the time for which an outage keeps a result that is overdue by a time, both in ms. */
  #graceOf(overdue: number): number {
    const now = this.#wallClock();
    return this.#grace?.left(now - overdue, now) ?? 0;
  }

  get #timeOfDay(): number {
    return Math.max(0, Math.floor(this.#wallClock()));
  }

  /** Deletes the results that a caller has, with the next changes. */
  received(call: CallId, now: number): void {
    if (this.#callers.size === 0) return;
    const { caller, lowest, timeout } = call;
    const known = this.#callers.get(caller);
    // Only calls that have changed something can be late.
    if (!known) return;
    known.until = Math.max(known.until, now + timeout);
    for (const number of call.received) {
      if (number < known.lowest) continue;
      known.received.add(number);
      this.#delete(known, number);
    }
    if (lowest <= known.lowest) return;
    known.lowest = lowest;
    for (const number of known.results.keys()) {
      if (number < lowest) this.#delete(known, number);
    }
    for (const number of known.received) {
      if (number < lowest) known.received.delete(number);
    }
  }

  /** Adds the result of a call, or `null` for one that still runs. */
  add(
    { caller, number, lowest, timeout, share, hash, holders }: CallId,
    result: Encoded | null,
    now: number,
  ): void {
    const hasKey = isKeyed(caller);
    const time = hasKey ? this.#timeOfDay : 0;
    const { row, start } = encodeRow({
      timeout: hash === undefined
        ? timeout
        : HASHED + (holders?.length ? HELD : 0) + hash,
      number: hasKey ? time : number,
      caller,
    }, result);
    const known = hasKey ? null : this.#callerOf(caller, now + timeout);
    const before = known ? known.results.get(number) : this.#keyed?.get(caller);
    const position = before?.position ?? this.#free.pop() ?? this.#end++;
    if (known) {
      known.lowest = Math.max(known.lowest, lowest);
      known.results.set(number, { position, row, start });
    } else {
      for (const [n, holder] of holders?.entries() ?? []) {
        this.hold(FURTHER.repeat(n) + caller, holder);
      }
      const expiry = time + KEEP;
      const keyed = { position, row, start, at: now, expiry, share };
      this.#keyedResults().set(caller, keyed);
    }
    this.#rows.set(position, row);
    this.#changes.add(position);
  }

  /** Deletes the mark of a call that was dropped, with the next changes. Only a retry with an idempotency key may run. */
  abandon({ caller, number, timeout }: CallId, now: number): void {
    if (isKeyed(caller)) {
      this.release(caller);
      return this.#keyed?.delete(caller);
    }
    const known = this.#callerOf(caller, now + timeout);
    known.received.add(number);
    this.#delete(known, number);
  }

  /** Deletes the results of callers that have given up, with the next changes. */
  expire(now: number): void {
    this.#keyed?.expire(now);
    if (now < this.#expires) return;
    this.#expires = Infinity;
    for (const [name, caller] of this.#callers) {
      if (caller.until > now) {
        this.#expires = Math.min(this.#expires, caller.until);
        continue;
      }
      for (const number of caller.results.keys()) this.#delete(caller, number);
      this.#callers.delete(name);
    }
  }

  /** Does the same, and goes by the stored expiry, too. That reads all results. */
  deleteExpired(now: number): void {
    this.expire(now);
    this.#keyed?.deleteExpired(this.#wallClock());
  }

  /** Deletes all results, with the next changes. */
  clear(): void {
    for (const position of this.#rows.keys()) this.#deleteRow(position);
    this.#callers.clear();
    this.#keyed = this.#holds = null;
  }

  /** `true` if rows have changed since the last version. */
  get hasChanges(): boolean {
    return this.#changes.size > 0;
  }

  /** Adds the changed rows to `rows`. They have a version from now on. */
  takeChanges(rows: Row[]): void {
    for (const position of this.#changes) {
      rows.push([`${RESULT}${position}`, this.#rows.get(position) ?? null]);
    }
    this.#changes = new Set();
  }

  /** Returns all rows as they are stored. */
  *stored(): Generator<Row> {
    for (const [position, row] of this.#rows) {
      yield [`${RESULT}${position}`, row];
    }
  }

  /** Returns the bytes of a row; `null` if there is none. */
  bytesOf(name: string): Uint8Array | null {
    return this.#rows.get(Number(name)) ?? null;
  }

  #delete({ results }: Caller, number: number): void {
    const result = results.get(number);
    if (!result) return;
    results.delete(number);
    this.#deleteRow(result.position);
  }

  #deleteRow(position: number): void {
    this.#rows.delete(position);
    this.#free.push(position);
    this.#changes.add(position);
  }

  #keyedResults(): KeyedResults {
    return this.#keyed ??= new KeyedResults({
      isHeld: (caller) => this.#holds?.has(caller) === true,
      hasExpired: (overdue) => this.#hasExpired(overdue),
      deleted: (caller, position) => {
        this.#deleteRow(position);
        if (this.release(caller)) this.#onCrowdedOut();
      },
    });
  }

  #callerOf(name: string, until: number): Caller {
    let caller = this.#callers.get(name);
    if (!caller) {
      caller = { results: new Map(), received: new Set(), lowest: 0, until };
      this.#callers.set(name, caller);
    }
    caller.until = Math.max(caller.until, until);
    this.#expires = Math.min(this.#expires, until);
    return caller;
  }
}
