import { withBackwardList } from "./backward_lists.ts";
import { type Catalog, CATALOGS } from "./catalog.ts";
import { CommitPause, withSnapshots } from "./snapshots.ts";
import { SortedRows } from "./sorted_rows.ts";
import {
  type Storage,
  StorageError,
  type StoredIdentity,
  type StoredRow,
  type StoredTable,
} from "./types.ts";
import { VOLATILE } from "./volatile.ts";

/** The contents of one table, which outlive a {@linkcode MemoryTable}. */
interface TableContents {
  readonly rows: SortedRows;
  isOpen: boolean;
  /** Number of the last time that it was opened, among those of all tables. */
  opening?: number;
}

/**
 * Creates a storage in memory, for tests. A second node with the same storage finds the
 * state of the first one.
 *
 * @example State that outlives its node
 * ```ts
 * import { memoryStorage } from "@devts/node/storage";
 * import { assertEquals } from "@std/assert";
 *
 * const storage = memoryStorage();
 * const identity = { cluster: "demo", name: "cart" };
 * const table = await storage.open(identity);
 * await table.commit([{ key: "apples", value: new Uint8Array([3]) }]);
 * await table.close();
 *
 * const again = await storage.open(identity);
 * assertEquals((await Array.fromAsync(again.read())).flat().length, 1);
 * ```
 */
export function memoryStorage(): Storage {
  const tables = new Map<string, TableContents>();
  const source = catalogOf(tables);
  let openings = 0;
  let owner: string | null = null;
  const storage: Storage = {
    open({ cluster, name }: StoredIdentity): Promise<StoredTable> {
      owner ??= cluster;
      if (owner !== cluster) {
        return refuse(
          "cluster",
          `Cannot open the storage for cluster "${cluster}": it belongs to cluster "${owner}"`,
        );
      }
      const contents: TableContents = tables.get(`t:${name}`) ??
        { rows: new SortedRows(), isOpen: false };
      if (contents.isOpen) {
        return refuse("busy", `Cannot open "${name}": it is open already`);
      }
      contents.isOpen = true;
      contents.opening = ++openings;
      tables.set(`t:${name}`, contents);
      return Promise.resolve(
        withSnapshots(new MemoryTable(contents, source.pause), source),
      );
    },
  };
  VOLATILE.add(storage);
  CATALOGS.set(storage, () => source);
  return storage;
}

function catalogOf(tables: Map<string, TableContents>): Catalog {
  let id: string | undefined;
  let hasDeleted = false;
  return {
    pause: new CommitPause(),
    get hasDeleted() {
      return hasDeleted;
    },
    get id() {
      return id ??= crypto.randomUUID();
    },
    names: () =>
      Promise.resolve([[...tables.keys()].map((key) => key.slice(2)), []]),
    versionOf(name) {
      const contents = tables.get(`t:${name}`);
      return contents?.isOpen ? null : contents?.opening ?? 0;
    },
    detach(_, names) {
      hasDeleted = true;
      for (const name of names) tables.delete(`t:${name}`);
      return Promise.resolve();
    },
    purge: () => Promise.resolve(null),
    snapshot() {
      const copies = new Map(
        tables.entries().map(([name, { rows }]) => [name, rows.copy()]),
      );
      return Promise.resolve({
        table(name) {
          const rows = copies.get(`t:${name}`) ?? new SortedRows();
          return new MemoryTable({ rows, isOpen: true });
        },
        close: () => Promise.resolve(copies.clear()),
      });
    },
  };
}

function refuse(
  reason: "cluster" | "busy",
  message: string,
): Promise<StoredTable> {
  return Promise.reject(new StorageError(reason, message));
}

/** A table of {@linkcode memoryStorage}. */
export class MemoryTable implements StoredTable {
  readonly #contents: TableContents;
  readonly #pause: CommitPause | undefined;
  #isOpen = true;

  /** Opens the contents of a table. */
  constructor(contents: TableContents, pause?: CommitPause) {
    this.#pause = pause;
    this.#contents = contents;
    withBackwardList(
      this,
      (prefix, before) =>
        Promise.resolve(contents.rows.listBackwards(prefix, before)),
    );
  }

  async *read(): AsyncGenerator<readonly StoredRow[]> {
    let after: string | undefined;
    for (;;) {
      const page: readonly StoredRow[] = await this.list("", after);
      const last = page.at(-1);
      if (!last) return;
      yield page;
      after = last.key;
    }
  }

  get(keys: readonly string[]): Promise<readonly (Uint8Array | null)[]> {
    return Promise.resolve(keys.map((key) => this.#contents.rows.get(key)));
  }

  list(prefix: string, after?: string): Promise<readonly StoredRow[]> {
    return Promise.resolve(this.#contents.rows.list(prefix, after));
  }

  commit(rows: readonly StoredRow[]): Promise<void> {
    if (!this.#isOpen) {
      return Promise.reject(
        new StorageError("io", "Cannot commit: the storage is closed"),
      );
    }
    for (const { key, value } of rows) {
      this.#contents.rows.set(key, value?.slice() ?? null);
    }
    return this.#pause?.end ? this.#pause.wait() : Promise.resolve();
  }

  close(): Promise<void> {
    if (this.#isOpen) this.#contents.isOpen = false;
    this.#isOpen = false;
    return Promise.resolve();
  }
}
