/**
 * Results that the queue has not stored yet, as a node keeps them for all workers. A node with a storage
 * also writes them to its disk if they stay, as all servers may exit before the queue recovers.
 */
import type { Scope } from "@devts/node";
import type { Storage, StoredRow, StoredTable } from "@devts/node/storage";
import type { Result, Task } from "../messages.ts";

/** Maximum number of workers whose results are kept, and for how long, in ms. */
const MAX_WORKERS = 100;
const MAX_AGE = 3_600_000;
/** Interval at which the disk follows, in ms. It skips results that the queue stores meanwhile. */
const INTERVAL = 250;

/**
 * Name of a row: the worker, the job, and the time at which it was added. The row with the notes of a result has that
 * time inverted.
 */
type RowName = readonly [worker: string, id: string, added: number];

function notesRowOf([worker, id, added]: RowName): string {
  return JSON.stringify([worker, id, -1 - added]);
}

/** The results of a worker, and since when they are here, in ms. */
interface Kept {
  readonly results: readonly Result[];
  readonly since: number;
}

/** Results by worker. */
export class KeptResults {
  /** Resolves once the results of the previous process of this node are here. */
  readonly opened: Promise<void>;
  readonly #scope: Scope;
  /** The results of workers, in the order of their last changes. */
  readonly #kept = new Map<string, Kept>();
  /** The rows that the last look at the results has found, and those on the disk. */
  #found: ReadonlySet<string> = new Set();
  readonly #stored = new Set<string>();
  #table: StoredTable | null = null;
  #cancelWrite: (() => void) | null = null;
  #cancelExpiry: (() => void) | null = null;

  constructor(scope: Scope, storage?: Storage) {
    this.#scope = scope;
    this.opened = storage
      ? this.#open(storage).catch((error) => this.#failed(error))
      : Promise.resolve();
    scope.defer(() => this.#close().catch((error) => this.#failed(error)));
  }

  /** Replaces the results of a worker. */
  set(worker: string, results: readonly Result[]): void {
    const since = this.#scope.clock.now();
    this.#kept.delete(worker);
    if (results.length > 0) this.#kept.set(worker, { results, since });
    this.#expire();
    this.#plan();
  }

  /** Adds the results of a worker, unless some of it are here: these may be newer. */
  add(worker: string, results: readonly Result[]): void {
    if (!this.#kept.has(worker)) this.set(worker, results);
  }

  /** Returns the results by worker. */
  all(): [worker: string, results: readonly Result[]][] {
    return [...this.#kept].map(([worker, { results }]) => [worker, results]);
  }

  /** Returns the result of a job. */
  find({ id, added }: Pick<Task, "id" | "added">): Result | undefined {
    for (const { results } of this.#kept.values()) {
      const found = results.find((one) => one.id === id && one.added === added);
      if (found) return found;
    }
    return undefined;
  }

  /** Deletes the results of workers that are lost, now and later. */
  #expire(): void {
    const { clock, signal } = this.#scope;
    for (const [worker, { since }] of this.#kept) {
      const isOld = clock.now() - since >= MAX_AGE;
      if (this.#kept.size <= MAX_WORKERS && !isOld) break;
      this.#kept.delete(worker);
    }
    if (this.#kept.size === 0 || signal.aborted) return;
    this.#cancelExpiry ??= clock.after(MAX_AGE, () => {
      this.#cancelExpiry = null;
      this.#expire();
      this.#plan();
    });
  }

  async #open(storage: Storage): Promise<void> {
    const { cluster, name, logger } = this.#scope;
    const identity = { cluster, name: `${name}/results` };
    const table = await storage.open(identity, logger);
    this.#table = table;
    const values = new Map<string, Uint8Array>();
    for await (const rows of table.read()) {
      for (const { key, value } of rows) {
        if (value) values.set(key, value);
        this.#stored.add(key);
      }
    }
    const before = new Map<string, Result[]>();
    for (const [key, result] of values) {
      const [worker, id, added]: RowName = JSON.parse(key);
      if (added < 0) continue;
      const notes = values.get(notesRowOf([worker, id, added]));
      const results = before.get(worker) ?? [];
      results.push({ id, added, result, ...notes && { notes } });
      before.set(worker, results);
    }
    for (const [worker, results] of before) this.add(worker, results);
  }

  #plan(): void {
    if (!this.#table || this.#scope.signal.aborted) return;
    this.#cancelWrite ??= this.#scope.clock.after(INTERVAL, () => {
      this.#cancelWrite = null;
      this.#write(this.#found).catch((error) => this.#failed(error));
    });
  }

  /** Deletes the rows of results that are gone, and adds those of the others that are `due`. */
  async #write(due?: ReadonlySet<string>): Promise<void> {
    await this.opened;
    const found = new Map<string, Uint8Array>();
    for (const [worker, { results }] of this.#kept) {
      for (const { id, added, result, notes } of results) {
        const name: RowName = [worker, id, added];
        found.set(JSON.stringify(name), result);
        if (notes) found.set(notesRowOf(name), notes);
      }
    }
    this.#found = new Set(found.keys());
    const changes: StoredRow[] = [];
    for (const key of this.#stored) {
      if (!found.has(key)) changes.push({ key, value: null });
    }
    for (const [key, value] of found) {
      if (this.#stored.has(key)) continue;
      if (!due || due.has(key)) changes.push({ key, value });
      else this.#plan();
    }
    for (const { key, value } of changes) {
      if (value) this.#stored.add(key);
      else this.#stored.delete(key);
    }
    if (changes.length > 0) await this.#table?.commit(changes);
  }

  async #close(): Promise<void> {
    this.#cancelWrite?.();
    this.#cancelExpiry?.();
    await this.#write();
    await this.#table?.close();
  }

  #failed(error: unknown): void {
    this.#scope.fault(error, "cannot store the results of jobs");
  }
}
