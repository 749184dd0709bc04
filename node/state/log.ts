/**
 * A replicated log. Each entry has a key of its own in a map, its id, which begins with the
 * timestamp of the append. So all nodes have the same order.
 *
 * An entry of a node that was unreachable arrives late, with a timestamp before those that a
 * reader has read. A cursor therefore holds the last entry of each run, as a vector clock does.
 * It leaves out runs of which all read entries are removed, and instead holds the oldest entry that
 * was kept. For that, entries of a run must become visible in their order. Transfers may bring them in
 * any order, so an entry waits until all earlier ones of its run are here.
 */
import type { OptionNames } from "../behaviours/option_names.ts";
import type { Behaviour, Scope } from "../behaviours/scope.ts";
import { atCall } from "../errors.ts";
import { EarlyWrites } from "./store/early_writes.ts";
import { EXPIRED_AGE } from "./store/entries.ts";
import { KeyOrder } from "./store/key_order.ts";
import { LateIds } from "./log/late_ids.ts";
import { LogIds } from "./log/log_ids.ts";
import { lastOf, type ReadableLog, Reader } from "./log/log_reader.ts";
import { LogSize } from "./log/log_size.ts";
import type { LogEntry, LogReader } from "./log/log_types.ts";
import { Replicated } from "./replicated.ts";
import { RequestIds } from "./log/request_ids.ts";
import { byTime } from "./store/time_order.ts";
import { explained, STATE_OPTIONS, WRITE_OPTIONS } from "./validation.ts";
import { SETTLED } from "./replication/write_gate.ts";
import type { ReplicatedState, StateOptions, WriteOptions } from "./types.ts";

export type { LogEntry, LogReader } from "./log/log_types.ts";

/** Share of its limits by which a log grows before its oldest entries are removed. */
const SURPLUS = 1 / 16;
/** Maximum number of entries that are removed in one turn of the event loop. */
const MAX_TRIMMED = 1_024;
/** Maximum number of entries that become visible in one turn of the event loop. */
const SHOWN_AT_ONCE = 16_384;

/** Options of {@linkcode log}. */
export interface LogOptions extends StateOptions {
  /**
   * Number of entries that are kept. There may be 1/16 more, before the oldest are removed.
   *
   * @default {all}
   */
  readonly maxEntries?: number;
  /**
   * Size of the values that are kept, in bytes, as they are sent and stored. There may be 1/16
   * more. The last entry is kept in any case. In memory, each entry takes about 150 bytes more.
   *
   * @default {unlimited}
   */
  readonly maxSize?: number;
  /**
   * Time for which an entry is kept, in ms.
   *
   * @default {forever}
   */
  readonly maxAge?: number;
}

/** Options of {@linkcode ReplicatedLog.append}. */
export interface AppendOptions extends WriteOptions {
  /**
   * An id of the program, such as that of a request. If the log has an entry with this id,
   * `append` adds none, and resolves to the id of that entry in the log.
   *
   * If two nodes append with the same id before they know of each other, all nodes remove the
   * later entry.
   *
   * @default {each call adds an entry}
   */
  readonly id?: string;
}

/** Options of {@linkcode ReplicatedLog.read}. */
export interface ReadOptions {
  /**
   * The `cursor` of an earlier reader, on any node, to continue after its last entry.
   *
   * @default {begins with the oldest entry}
   */
  readonly after?: string;
}

/**
 * A list of entries of which every node that uses it has a complete copy. All nodes have the
 * same order. Durability, storage and limits are those of a map.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { log } from "@devts/devts/state";
 *
 * await using node = createNode({ cluster: "shop" });
 * const chat = node.use("chat", log<string>());
 * ```
 */
export interface ReplicatedLog<T> extends ReplicatedState {
  /** Number of entries. */
  readonly size: number;
  /**
   * Appends a value.
   *
   * @example
   * ```ts ignore
   * await chat.append("hello", { id: "message-1" }); // a retry adds nothing
   * ```
   *
   * @returns Resolves to the id of the entry once the write is durable. Rejects with a
   * {@linkcode WriteError}.
   * @throws {TypeError} If the value is `undefined` or cannot be encoded.
   * @throws {RangeError} If the value or the `id` is too long.
   */
  append(value: T, options?: AppendOptions): Promise<string>;
  /**
   * Iterates over the entries that are here, in their order.
   *
   * @example
   * ```ts ignore
   * await chat.append("hello");
   * for (const { value } of chat.entries()) console.log(value); // prints hello
   * ```
   */
  entries(): IterableIterator<LogEntry<T>>;
  /**
   * Returns each entry once: first those that are here, in their order, and then each one that
   * arrives. An entry of a node that was unreachable arrives late, so its id may be lower than
   * that of the entry before it. The reader ends with the log.
   *
   * Rejects with a {@linkcode TrimmedError} if entries that it has not read may be removed.
   * Then begin again without `after`.
   *
   * @example
   * ```ts ignore
   * await chat.append("bye");
   * for await (const { value } of chat.read()) if (value === "bye") break;
   * ```
   */
  read(options?: ReadOptions): LogReader<T>;
}

/**
 * Returns a behaviour that is a replicated log, such as the messages of a chat, an audit trail
 * or a feed of changes.
 *
 * @example Read what was written, and what follows
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { log } from "@devts/devts/state";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo" });
 * const chat = node.use("chat", log<string>({ maxEntries: 10_000 }));
 * await chat.append("Hello");
 * await chat.append("Is anybody here?");
 * const reader = chat.read();
 * for await (const { value } of reader) if (value.endsWith("?")) break;
 * await chat.append("Yes");
 * const { value } = await chat.read({ after: reader.cursor }).next();
 * assertEquals(value?.value, "Yes");
 * ```
 *
 * @typeParam T The type of the values.
 * @throws {RangeError} If a limit is out of range.
 */
export function log<T>(options: LogOptions = {}): Behaviour<ReplicatedLog<T>> {
  for (const name of ["maxEntries", "maxSize", "maxAge"] as const) {
    const limit = options[name] ?? 1;
    if (limit >= 1) continue;
    throw new RangeError(
      `Cannot limit a log: ${name} is ${limit}, not 1 or more`,
    );
  }
  return (scope) => new EntryLog<T>(scope, options);
}

const LOG_OPTIONS: OptionNames<LogOptions> = {
  ...STATE_OPTIONS,
  maxEntries: true,
  maxSize: true,
  maxAge: true,
};
const APPEND_OPTIONS: OptionNames<AppendOptions> = {
  ...WRITE_OPTIONS,
  id: true,
};
const READ_OPTIONS: OptionNames<ReadOptions> = { after: true };

class EntryLog<T> extends Replicated
  implements ReplicatedLog<T>, ReadableLog<T> {
  readonly #scope: Scope;
  readonly #maxEntries: number;
  readonly #maxAge: number | undefined;
  /** The sizes of the values, if they are limited. */
  readonly #sizes: LogSize | null;
  /** The ids of all visible entries. */
  readonly #order = new KeyOrder();
  /** Slots of entries that are not visible yet. */
  #arrived: number[] = [];
  /** Slots of the entries that are being shown, in their order. */
  #shown: Iterator<number | null> = [].values();
  readonly #early: EarlyWrites<number>;
  #isScheduled = false;
  #ids: LogIds;
  /** The highest id that has become visible. */
  #highest = "";
  readonly late = new LateIds();
  /** Functions that continue the readers that wait for an entry. */
  readonly waiting = new Set<() => void>();
  isClosed = false;
  /** The highest id that was removed here. */
  #removed = "";
  readonly #requests = new RequestIds();
  /** Entries that are to be removed, as there is an earlier one with the same id of the program. */
  readonly #repeated = new Set<string>();

  constructor(scope: Scope, options: LogOptions) {
    const call = (): string => "append to the log";
    super(scope, options, "log", call, true, LOG_OPTIONS);
    const { maxAge, maxEntries = Infinity, maxSize } = options;
    this.#scope = scope;
    this.#maxEntries = maxEntries;
    // A string from the environment would be appended to the time of day.
    this.#maxAge = maxAge === undefined ? undefined : Number(maxAge);
    this.#sizes = maxSize === undefined ? null : new LogSize(maxSize);
    const { store } = this.replication;
    const { entries } = store;
    this.#ids = new LogIds(store.self.id);
    this.#early = new EarlyWrites(entries);
    // Only old entries are deleted. If one returned, it would be deleted again.
    entries.tombstoneAge = EXPIRED_AGE;
    entries.indexed = (id, isLive, slot, size) => {
      if (isLive) this.#add(id, slot);
      else this.#remove(id);
      this.#sizes?.set(slot, isLive ? size : 0);
      this.#schedule();
    };
    entries.advanced = () => this.#schedule();
    const loaded = (): void => this.#schedule();
    this.ready.then(loaded, loaded);
    scope.defer(() => {
      this.isClosed = true;
      this.#wake();
    });
  }

  get size(): number {
    this.replication.beforeRead();
    this.#show(SHOWN_AT_ONCE);
    return this.#order.size;
  }

  append(value: T, options?: AppendOptions): Promise<string> {
    try {
      this.checkNames(options, APPEND_OPTIONS);
      const { replication } = this;
      const request = this.#requestOf(options);
      let id = "";
      const append = (): Promise<void> => {
        const known = request === "" ? undefined : this.#requests.get(request);
        id = known ?? this.#nextId() + request;
        const expires = this.#maxAge === undefined
          ? 0
          : Math.ceil(replication.time + this.#maxAge);
        // The entry of an earlier call is written again: it may not be durable yet.
        const entry = known === undefined ? value : replication.latest(id);
        const written = replication.writeNow(
          id,
          entry,
          false,
          options,
          expires,
        );
        if (request !== "") this.#remember(id, written);
        return written;
      };
      const written = replication.onceReady(append);
      // Most writes need not wait. This path costs a third of the other one.
      if (written === SETTLED) return Promise.resolve(id);
      return replication.resultOf(written, () => id);
    } catch (error) {
      throw atCall(error, EntryLog.prototype.append);
    }
  }

  /** Remembers the program's id in that of an entry, unless the entry is refused. */
  #remember(id: string, written: Promise<void>): void {
    this.#requests.add(id);
    written.catch(() => {
      if (this.replication.latest(id) === undefined) this.#requests.delete(id);
    });
  }

  /** Returns the text of the program's id in the id of an entry; "" without one. */
  #requestOf(options: AppendOptions | undefined): string {
    if (options?.id === undefined) return "";
    try {
      return RequestIds.textOf(options.id);
    } catch (error) {
      throw explained(error, "append to the log");
    }
  }

  #nextId(): string {
    const { clock, self } = this.replication.store;
    // A storage may have had a later run of this node.
    if (this.#ids.run !== self.id) this.#ids = new LogIds(self.id);
    clock.tick();
    return this.#ids.id(clock.time, clock.counter);
  }

  *entries(): Generator<LogEntry<T>, undefined> {
    this.replication.beforeRead();
    this.#show(Infinity);
    const tooOld = this.#tooOld;
    for (const id of this.#order.withPrefix("")) {
      if (id > tooOld) yield this.entry(id);
    }
  }

  read(options: ReadOptions = {}): LogReader<T> {
    this.checkNames(options, READ_OPTIONS);
    const { after = "" } = options;
    return new Reader<T>(after, this, this.#scope);
  }

  // -- For readers --

  idAfter(id: string): string | undefined {
    return this.#order.after(id);
  }

  entry(id: string): LogEntry<T> {
    // Not validated: the type holds if all nodes run matching programs.
    const value = this.replication.store.entries.live.get(id) as T;
    return { id, value: this.replication.values.read(value) };
  }

  async start(after: string): Promise<string | null> {
    await this.ready.catch(() => {});
    // The cursor may be from a node that has more entries.
    if (after !== "" && this.replication.isStale) {
      await this.sync().catch(() => {});
    }
    this.#show(Infinity);
    // These entries may be removed before the reader gets to them.
    const surplus = this.#surplus(Infinity).at(-1) ?? "";
    const begin = surplus > this.#tooOld ? surplus : this.#tooOld;
    const isBounded = this.#maxAge !== undefined || this.#sizes !== null ||
      this.#maxEntries < Infinity;
    if (after === "" || !isBounded) return begin;
    const last = lastOf(after);
    const first = this.#order.after("");
    const isKept = first !== undefined && first <= last ||
      this.#removed === last;
    const isNextKept = (this.#order.after(last) ?? "~") > begin;
    return isKept && isNextKept ? begin : null;
  }

  isTrimmed(last: string): boolean {
    if (last === "" || this.#removed <= last) return false;
    return (this.#order.after("") ?? this.#removed) > last;
  }

  // -- Entries --

  /** The last id before the oldest entry that is not too old, or "". */
  get #tooOld(): string {
    let last = "";
    if (this.#maxAge === undefined) return last;
    const { replication } = this;
    const { entries } = replication.store;
    const time = Math.floor(replication.timeOfDay - this.#maxAge);
    const oldest = this.#ids.id(Math.max(0, time), 0);
    for (const id of this.#order.withPrefix("")) {
      const expires = entries.expiries?.at(entries.find(id)) ?? 0;
      // An entry without such a time was appended before the log had this limit.
      const isOld = expires > 0 ? replication.hasExpired(expires) : id < oldest;
      if (!isOld) break;
      last = id;
    }
    return last;
  }

  #add(id: string, slot: number): void {
    this.#arrived.push(slot);
    const later = this.#requests.add(id);
    if (later === null) return;
    this.#repeated.add(later);
    this.#order.delete(later);
  }

  #remove(id: string): void {
    this.#requests.delete(id);
    this.#repeated.delete(id);
    this.#order.delete(id);
    if (id > this.#removed) this.#removed = id;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#scope.clock.soon(() => {
      this.#isScheduled = false;
      this.#show(SHOWN_AT_ONCE);
      this.#trim();
    });
  }

  /** Shows entries of which all earlier ones of the same run are here. */
  #show(most: number): void {
    const { entries } = this.replication.store;
    let count = 0;
    for (; count < most; count++) {
      let next = this.#shown.next();
      if (next.done) {
        this.#shown = this.#nextShown();
        next = this.#shown.next();
      }
      if (next.done) break;
      const slot = next.value;
      if (slot === null) {
        // Sorting continues in the next turn, unless all entries are needed now.
        if (most === Infinity) continue;
        count = most;
        break;
      }
      const id = entries.keyAt(slot);
      const isGone = id === undefined || entries.isTombstone(slot) ||
        this.#repeated.has(id);
      if (isGone) continue;
      if (this.#early.hold(slot, slot) || !this.#order.add(id)) continue;
      if (id > this.#highest) this.#highest = id;
      else this.late.add(id);
    }
    if (count === 0) return;
    if (count === most) this.#schedule();
    this.#wake();
  }

  /** Continues all readers that wait. */
  #wake(): void {
    const waiting = [...this.waiting];
    this.waiting.clear();
    for (const wake of waiting) wake();
  }

  /** Returns the slots of the entries that have arrived since, in their order. */
  #nextShown(): Iterator<number | null> {
    const released = this.#early.release();
    const arrived = released.length === 0
      ? this.#arrived
      : this.#arrived.concat(released);
    this.#arrived = [];
    return byTime(arrived, this.replication.store.entries);
  }

  #trim(): void {
    if (this.#repeated.size > 0) this.replication.trim([...this.#repeated]);
    const { max = 0, total = 0 } = this.#sizes ?? {};
    const surplus = this.#order.size - this.#maxEntries;
    const isDue = surplus > Math.min(MAX_TRIMMED, this.#maxEntries * SURPLUS) ||
      total - max > max * SURPLUS;
    if (isDue) this.replication.trim(this.#surplus(MAX_TRIMMED));
  }

  /** Returns the ids of the oldest entries above the limits. */
  #surplus(most: number): string[] {
    const { entries } = this.replication.store;
    const sizes = this.#sizes;
    let count = this.#order.size - this.#maxEntries;
    let bytes = sizes ? sizes.total - sizes.max : 0;
    const oldest: string[] = [];
    const end = Math.min(most, this.#order.size - 1);
    if (count <= 0 && bytes <= 0 || end <= 0) return oldest;
    for (const id of this.#order.withPrefix("")) {
      count--;
      if (sizes) bytes -= sizes.at(entries.find(id));
      if (oldest.push(id) >= end || count <= 0 && bytes <= 0) break;
    }
    return oldest;
  }
}
