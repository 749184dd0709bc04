/** Iterates over the entries of a log, which it finds again after a pause by its cursor. */
import { nextTurn } from "../../common/turns.ts";
import type { Scope } from "../../behaviours/scope.ts";
import type { LateIds } from "./late_ids.ts";
import { tagOf } from "./log_ids.ts";
import type { LogEntry, LogReader } from "./log_types.ts";
import { TrimmedError } from "../errors.ts";

/** Number of entries that a reader skips in one turn of the event loop. */
const SKIPPED_AT_ONCE = 1_024;
/** In a cursor, precedes the id of the oldest entry that was kept. */
const OLDEST = "<";
/** Separates the ids in a cursor. */
const SEPARATOR = " ";

/** A log, as its readers use it. */
export interface ReadableLog<T> {
  readonly late: LateIds;
  /** Gets a function that is called once there may be a further entry. */
  readonly waiting: Set<() => void>;
  readonly isClosed: boolean;
  /**
   * Waits for the entries after a cursor. Returns the id after which a reader begins, or `null`
   * if entries after the cursor may be removed.
   */
  start(after: string): Promise<string | null>;
  /** Returns the first id after another one. */
  idAfter(id: string): string | undefined;
  entry(id: string): LogEntry<T>;
  /** Returns true if a reader has not read entries after an id, and they are removed. */
  isTrimmed(last: string): boolean;
}

/** The log does not refer to readers that do not wait, so a program may abandon them. */
export class Reader<T> implements LogReader<T> {
  readonly #after: string;
  readonly #log: ReadableLog<T>;
  readonly #scope: Pick<Scope, "clock" | "name">;
  /** The last id that was read of each run. */
  readonly #position = new Map<string, string>();
  /** Lower ids are read, or were removed before. */
  readonly #oldest: string = "";
  /** The id up to which it has read all entries but the late ones. */
  #last = "";
  /** Number of late ids that it has handled. */
  #lateCount = 0;
  #started: Promise<boolean> | null = null;
  /** Settles when there may be a further entry, if a call waits for one. */
  #pending: Promise<void> | null = null;
  #wake = (): void => {};
  #isDone = false;

  constructor(
    after: string,
    log: ReadableLog<T>,
    scope: Pick<Scope, "clock" | "name">,
  ) {
    this.#after = after;
    this.#log = log;
    this.#scope = scope;
    for (const id of after.split(SEPARATOR)) {
      if (id.startsWith(OLDEST)) this.#oldest = id.slice(OLDEST.length);
      else if (id > (this.#position.get(tagOf(id)) ?? "")) {
        this.#position.set(tagOf(id), id);
      }
    }
  }

  get cursor(): string {
    const first = this.#log.idAfter("") ?? "";
    const ids = [...this.#position.values()];
    const kept = ids.filter((id) => id >= first);
    const isShorter = kept.length > 0 && kept.length < ids.length;
    const oldest = isShorter && first > this.#oldest ? first : this.#oldest;
    const cursor = (isShorter ? kept : ids).join(SEPARATOR);
    return oldest === "" ? cursor : OLDEST + oldest + SEPARATOR + cursor;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<LogEntry<T>, undefined>> {
    this.#started ??= this.#start();
    if (!await this.#started) return this.#fail();
    for (let skipped = 1; !this.#isOver; skipped++) {
      if (this.#log.isTrimmed(this.#last)) return this.#fail();
      const id = this.#nextId();
      if (id === undefined) {
        await this.#wait();
        continue;
      }
      if (this.#isNew(id)) {
        const value = this.#log.entry(id);
        if (value.value === undefined) continue;
        this.#position.set(tagOf(id), id);
        return { done: false, value };
      }
      if (skipped % SKIPPED_AT_ONCE === 0) await nextTurn(this.#scope.clock);
    }
    return { done: true, value: undefined };
  }

  return(): Promise<IteratorResult<LogEntry<T>, undefined>> {
    this.#isDone = true;
    this.#log.waiting.delete(this.#wake);
    this.#wake();
    return Promise.resolve({ done: true, value: undefined });
  }

  get #isOver(): boolean {
    return this.#isDone || this.#log.isClosed;
  }

  /** Waits until there may be a further entry. */
  #wait(): Promise<void> {
    return this.#pending ??= new Promise((resolve) => {
      this.#wake = () => {
        this.#pending = null;
        resolve();
      };
      this.#log.waiting.add(this.#wake);
    });
  }

  async #start(): Promise<boolean> {
    const begin = await this.#log.start(this.#after);
    this.#last = begin ?? "";
    this.#lateCount = this.#log.late.count;
    return begin !== null;
  }

  #nextId(): string | undefined {
    const { late } = this.#log;
    while (this.#lateCount < late.count) {
      const id = late.at(this.#lateCount++);
      if (id !== undefined && id < this.#last) return id;
      if (id !== undefined) continue;
      // Too many have arrived. It finds them again from the beginning on.
      this.#lateCount = late.count;
      this.#last = "";
    }
    const id = this.#log.idAfter(this.#last);
    if (id !== undefined) this.#last = id;
    return id;
  }

  #isNew(id: string): boolean {
    const last = this.#position.get(tagOf(id));
    return last === undefined ? id >= this.#oldest : id > last;
  }

  async #fail(): Promise<never> {
    await this.return();
    throw new TrimmedError(
      `Cannot continue to read "${this.#scope.name}": entries after the cursor may be removed`,
    );
  }
}

/** Returns the highest id in a cursor. */
export function lastOf(cursor: string): string {
  const ids = cursor.split(SEPARATOR).filter((id) => !id.startsWith(OLDEST));
  return ids.sort().at(-1) ?? "";
}
