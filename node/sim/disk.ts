import type { VirtualMachine } from "@devts/routing/testing";
import { withBackwardList } from "../storage/backward_lists.ts";
import { compareText } from "../storage/sorted_rows.ts";
import {
  type Storage,
  StorageError,
  type StoredIdentity,
  type StoredRow,
  type StoredTable,
} from "../storage/types.ts";

/** Maximum time that a write takes, in ms. */
const MAX_DELAY = 10;
/** Number of rows that `read` returns at once. */
const PAGE = 64;

type Rows = Map<string, Uint8Array>;

/** A transaction that is not on the disk yet. */
interface PendingCommit {
  readonly rows: Rows;
  readonly changes: readonly StoredRow[];
}

/**
 * The disk of a simulated machine. Committed rows survive the program. If the program ends
 * while transactions are being written, the first few of them, a random number, survive.
 */
export class Disk {
  /** Further time that each write takes, in ms. */
  delay = 0;
  readonly #tables = new Map<string, Rows>();
  #pending: PendingCommit[] = [];
  readonly #selects: boolean;

  /** With `selects`, its rows can be read one by one and backwards, as those of `sqlite()`. */
  constructor({ selects = false }: { readonly selects?: boolean } = {}) {
    this.#selects = selects;
  }

  /** Returns a backup: another disk with the committed rows. */
  copy(): Disk {
    const copy = new Disk({ selects: this.#selects });
    for (const [id, rows] of this.#tables) copy.#tables.set(id, new Map(rows));
    return copy;
  }

  /** Returns the disk as a storage for the next run of its machine. */
  attach(
    { clock, random }: Pick<VirtualMachine, "clock" | "random">,
  ): Storage {
    const survive = Math.floor(random() * (this.#pending.length + 1));
    for (const one of this.#pending.slice(0, survive)) apply(one);
    this.#pending = [];
    const open = new Set<string>();
    // Timers of an earlier run must not touch the transactions of this one.
    const pending = this.#pending;
    return {
      open: ({ cluster, name }: StoredIdentity): Promise<StoredTable> => {
        const id = `${cluster}/${name}`;
        if (open.has(id)) {
          const message = `Cannot open "${name}": it is open already`;
          return Promise.reject(new StorageError("busy", message));
        }
        open.add(id);
        const rows = this.#tables.getOrInsertComputed(id, () => new Map());
        const written = (one: PendingCommit): void => {
          apply(one);
          pending.splice(pending.indexOf(one), 1);
        };
        const table: StoredTable = {
          read: () => pages(rows),
          commit: (changes) => {
            const one = { rows, changes: changes.map(copied) };
            pending.push(one);
            const { promise, resolve } = Promise.withResolvers<void>();
            clock.after(this.delay + MAX_DELAY * random(), () => {
              // Transactions reach the disk in order.
              while (pending.includes(one) && pending[0]) written(pending[0]);
              resolve();
            });
            return promise;
          },
          close() {
            open.delete(id);
            return Promise.resolve();
          },
        };
        return Promise.resolve(this.#selects ? withReads(table, rows) : table);
      },
    };
  }
}

function withReads(table: StoredTable, rows: Rows): StoredTable {
  const page = (
    prefix: string,
    after: string | undefined,
    direction: 1 | -1,
  ): Promise<StoredRow[]> => {
    const compare = (a: string, b: string): number =>
      direction * compareText(a, b);
    const keys = [...rows.keys()].filter((key) =>
      key.startsWith(prefix) && (after === undefined || compare(key, after) > 0)
    );
    return Promise.resolve(
      keys.sort(compare).slice(0, PAGE)
        .map((key) => ({ key, value: rows.get(key) ?? null })),
    );
  };
  const readable: StoredTable = {
    ...table,
    get: (keys) => Promise.resolve(keys.map((key) => rows.get(key) ?? null)),
    list: (prefix, after) => page(prefix, after, 1),
  };
  return withBackwardList(
    readable,
    (prefix, before) => page(prefix, before, -1),
  );
}

function apply({ rows, changes }: PendingCommit): void {
  for (const { key, value } of changes) {
    if (value === null) rows.delete(key);
    else rows.set(key, value);
  }
}

function copied({ key, value }: StoredRow): StoredRow {
  return { key, value: value === null ? null : value.slice() };
}

async function* pages(rows: Rows): AsyncGenerator<readonly StoredRow[]> {
  const all = [...rows].map(([key, value]) => ({ key, value }))
    .sort((one, other) => one.key < other.key ? -1 : 1);
  for (let at = 0; at < all.length; at += PAGE) {
    yield await Promise.resolve(all.slice(at, at + PAGE));
  }
}
