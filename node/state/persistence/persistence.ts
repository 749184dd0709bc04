/**
 * Keeps replicated state in a storage table: first it reads all rows, then it commits changes.
 *
 * A commit has the entries that changed and the staged writes. They are durable once
 * `StoredTable.commit` resolves. Then `WriteLog.commit` merges the staged writes.
 * If a commit fails, the staged writes are refused, and the changed entries are stored again after
 * a delay.
 */
import type { Clock } from "@devts/routing";
import type { Codec } from "@devts/protocol";
import { backoff } from "@devts/routing/internal";
import { nextTurn } from "../../common/turns.ts";
import type { StoredTable } from "../../storage/types.ts";
import { StorageError } from "../../storage/types.ts";
import type { Replica } from "../store/replicas.ts";
import { Restorer } from "./restorer.ts";
import { RowWriter } from "./row_writer.ts";
import type { Store } from "../store/store.ts";

/** Delay before a failed storage is used again, in ms; doubles with each failure. */
const RETRY_FIRST = 1_000;
const RETRY_MOST = 30_000;
/** Maximum time that `loaded` waits for a storage that is in use or full, in ms. */
const LOAD_TIMEOUT = 30_000;
/** Number of changes that are committed at once, instead of at the end of the turn. */
const EAGER_ROWS = 1_024;
/** Maximum number of transactions at a time. */
const MAX_IN_FLIGHT = 2;
/** Maximum number of changed entries in a transaction. */
const MAX_ROWS = 16_384;
/** Number of changed entries that take a while to store. */
const MANY_ROWS = 4_096;

/** Options of {@linkcode Persistence}. */
export interface PersistenceOptions {
  readonly store: Store;
  readonly codec: Codec;
  readonly clock: Clock;
  readonly open: () => Promise<StoredTable>;
  /** Runs a function while no transfer from other nodes is running. */
  alone(work: () => Promise<void>): Promise<void>;
  /** Called when all rows have been read. */
  restored(): void;
  /** Called after a commit that had all changes. */
  durable(): void;
  /** Reports an error that is not one of the storage. */
  fault(error: unknown): void;
  /** Called with the error when the storage fails, and with `null` when it works again. */
  failing(error: unknown): void;
}

/** Reads a store from a table, and commits its changes. */
export class Persistence {
  /**
   * Resolves once all rows have been read. If the storage is in use or full, it waits for up
   * to 30 s. If it rejects, the storage is still opened again later, unless its error is
   * permanent.
   */
  readonly loaded: Promise<void>;
  /** `true` while rows are read. They refer to replicas, so none may be forgotten. */
  isReading = false;
  readonly #opening: Promise<void>;
  readonly #options: PersistenceOptions;
  readonly #rows: RowWriter;
  readonly #storedSeqs = new WeakMap<Replica, number>();
  #table: StoredTable | null = null;
  /** The loop that starts transactions, while there are changes. */
  #running: Promise<void> | null = null;
  /** Each resolves to `true` if its transaction has succeeded. */
  readonly #inFlight = new Set<Promise<boolean>>();
  /** Number of changed entries in those transactions. */
  #storing = 0;
  /** `true` if there are changes that no transaction has. */
  #isDue = false;
  #retry = RETRY_FIRST;
  #cancelRetry = (): void => {};
  #isFailing = false;
  /** `true` if the program no longer waits for the storage to be read. */
  #isLate = false;
  #closed = false;

  constructor(options: PersistenceOptions) {
    this.#options = options;
    this.#rows = new RowWriter(options.store, options.codec);
    const loaded = Promise.withResolvers<void>();
    this.loaded = loaded.promise;
    // A program need not await it.
    loaded.promise.catch(() => {});
    this.#opening = this.#open(loaded);
  }

  /** Returns the sequence number up to which all writes of a replica are stored. */
  storedSeq(replica: Replica): number {
    return this.#storedSeqs.get(replica) ?? 0;
  }

  /** Number of merged changes that are not stored yet. */
  get unstored(): number {
    return this.#table ? this.#options.store.entries.dirty + this.#storing : 0;
  }

  /** `true` if it will take a while until all changes are stored. */
  get isBehind(): boolean {
    return this.unstored >= MANY_ROWS;
  }

  /** Schedules a commit of all changes. */
  touch(): void {
    this.#isDue = true;
    // `close` makes the last commit itself.
    if (!this.#table || this.#isFailing || this.#closed) return;
    this.#running ??= this.#run();
    // The storage has a thread of its own, which can work during a long turn of this one.
    const { entries, log: { staged } } = this.#options.store;
    const isEnough = entries.dirty + staged.waiting >= EAGER_ROWS;
    if (isEnough && this.#inFlight.size < MAX_IN_FLIGHT) this.#start();
  }

  /** Commits the remaining changes, with one attempt if the storage fails, and closes the table. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#cancelRetry();
    await this.#opening;
    await this.#running;
    if (this.#isDue && this.#table) await this.#run();
    await this.#table?.close();
  }

  // -- Writing --

  async #run(): Promise<void> {
    // Writes of the same turn share a transaction.
    await nextTurn(this.#options.clock);
    let mayStart = true;
    while (this.#inFlight.size > 0 || (this.#isDue && mayStart)) {
      const limit = this.#isFailing ? 1 : MAX_IN_FLIGHT;
      const starts = this.#isDue && mayStart && this.#inFlight.size < limit;
      if (starts) this.#start();
      else if (!await this.#oldest()) mayStart = false;
    }
    this.#running = null;
  }

  #start(): void {
    // An error after the commit, such as one of a callback, must not stop later commits.
    const commit = this.#commit().catch((error) => {
      this.#options.fault(error);
      return true;
    });
    this.#inFlight.add(commit);
    commit.then(() => this.#inFlight.delete(commit));
  }

  /** Waits for the oldest transaction, and returns true if it has succeeded. */
  async #oldest(): Promise<boolean> {
    const [oldest] = this.#inFlight;
    return await oldest ?? true;
  }

  async #commit(): Promise<boolean> {
    const { entries, log, self } = this.#options.store;
    const removed = entries.removed.splice(0, MAX_ROWS);
    const dirty = entries.takeDirty(MAX_ROWS);
    const count = removed.length + dirty.length;
    this.#storing += count;
    this.#isDue = entries.removed.length + entries.dirty > 0;
    // Only a transaction with all remaining changes may have staged writes and new numbers.
    const seqs = this.#isDue ? null : this.#currentSeqs();
    const staged = seqs ? log.staged.take() : [];
    const seqOf = (replica: Replica): number =>
      seqs?.get(replica) ?? this.storedSeq(replica);
    try {
      const rows = this.#rows.rows(removed, dirty, staged, seqOf);
      await this.#table?.commit(rows);
    } catch (error) {
      this.#fail(error, removed, dirty);
      return false;
    } finally {
      this.#storing -= count;
    }
    if (this.#isFailing) this.#recover();
    if (!seqs) return true;
    for (const [replica, seq] of seqs) this.#storedSeqs.set(replica, seq);
    log.commit(this.storedSeq(self));
    this.#options.durable();
    return true;
  }

  /** Returns the sequence number up to which all writes of each replica are here or staged. */
  #currentSeqs(): Map<Replica, number> {
    const { log, replicas, self } = this.#options.store;
    const seqs = new Map<Replica, number>();
    for (const replica of replicas) seqs.set(replica, replica.contiguousSeq);
    return seqs.set(self, log.lastSeq);
  }

  #fail(
    error: unknown,
    removed: readonly string[],
    dirty: readonly number[],
  ): void {
    const { entries } = this.#options.store;
    for (const key of removed) entries.removed.push(key);
    for (const slot of dirty) entries.markDirty(slot);
    this.#isDue = true;
    this.#isFailing = true;
    this.#options.failing(error);
    this.#retryAfter(() => {
      this.#running ??= this.#run();
    });
  }

  /** Calls back after a delay that doubles each time, unless the state is closed. */
  #retryAfter(work: () => void): void {
    this.#cancelRetry();
    if (this.#closed) return;
    this.#cancelRetry = this.#options.clock.after(this.#retry, work);
    this.#retry = backoff(1, this.#retry, RETRY_MOST);
  }

  #recover(): void {
    this.#isFailing = false;
    this.#retry = RETRY_FIRST;
    this.#options.failing(null);
  }

  // -- Reading --

  /** Opens and reads the table. Retries unless the error is permanent. */
  async #open(loaded: PromiseWithResolvers<void>): Promise<void> {
    const { clock, failing, restored, store: { entries } } = this.#options;
    const end = clock.now() + LOAD_TIMEOUT;
    for (;;) {
      try {
        await this.#options.alone(() => this.#load());
        if (this.#isFailing) this.#recover();
        restored();
        loaded.resolve();
        if (this.#isDue) this.touch();
        return;
      } catch (error) {
        this.#isFailing = true;
        failing(error);
        // The next attempt compares all rows with the entries.
        entries.removed = [];
        if (isPermanent(error)) entries.tracksDirty = false;
        if (!isTemporary(error) || clock.now() >= end) {
          this.#isLate = true;
          loaded.reject(error);
        }
        if (!isPermanent(error)) await this.#pause();
        if (!isPermanent(error) && !this.#closed) continue;
        return loaded.reject(error);
      }
    }
  }

  /** Waits for the next attempt, or until the state is closed. */
  async #pause(): Promise<void> {
    if (this.#closed) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#retryAfter(resolve);
    const cancel = this.#cancelRetry;
    this.#cancelRetry = () => {
      cancel();
      resolve();
    };
    await promise;
  }

  async #load(): Promise<void> {
    const { store, codec, clock } = this.#options;
    const table = await this.#options.open();
    const restorer = new Restorer(store, codec, this.#isLate);
    this.isReading = true;
    try {
      await restorer.read(table, clock.now());
    } catch (error) {
      await table.close();
      throw error;
    } finally {
      this.isReading = false;
    }
    for (const [number, { replica, seq }] of restorer.replicas) {
      this.#storedSeqs.set(replica, seq);
      this.#rows.setNumber(replica, number);
    }
    this.#table = table;
  }
}

/** Returns true if a storage will fail in the same way until a person changes it. */
function isPermanent(error: unknown): boolean {
  if (!(error instanceof StorageError)) return error instanceof SyntaxError;
  return error.reason === "cluster" || error.reason === "version" ||
    error.reason === "malformed";
}

/** Returns true if a storage is in use or full, which often ends soon. */
function isTemporary(error: unknown): boolean {
  return error instanceof StorageError &&
    (error.reason === "busy" || error.reason === "full");
}
