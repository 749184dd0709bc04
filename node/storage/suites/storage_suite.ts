import { assertEquals, assertRejects } from "@std/assert";
import {
  type Storage,
  StorageError,
  type StoredRow,
  type StoredTable,
} from "../types.ts";

/** A storage under test. */
export interface StorageUnderTest {
  /** Creates the storage as a restarted process does, with the same contents. */
  reopen(): Storage;
  /** Removes the contents. */
  remove(): Promise<void>;
  /**
   * Optional. Lets all commits fail, as on a full disk, until the result is disposed. Two tests
   * need it, and test nothing without it.
   */
  breakDisk?(): Disposable;
}

const IDENTITY = { cluster: "test", name: "cart" };

/** The promises of a storage, each with its test. */
export const FACTS: Readonly<
  Record<string, (storage: StorageUnderTest) => Promise<void>>
> = {
  "is empty at first": async (storage) => {
    await using table = await opened(storage);
    assertEquals(await rowsOf(table), []);
  },
  "has the committed rows when it is opened again": async (storage) => {
    const rows = [row("a", 1), row("b", 2, 3), row("c")];
    await withTable(storage, (table) => table.commit(rows));
    await using table = await opened(storage);
    assertEquals(await rowsOf(table), rows);
  },
  "replaces and removes rows": async (storage) => {
    await using table = await opened(storage);
    await table.commit([row("a", 1), row("b", 2), row("c", 3)]);
    await table.commit([row("a", 4), { key: "b", value: null }]);
    await table.commit([{ key: "unknown", value: null }]);
    assertEquals(await rowsOf(table), [row("a", 4), row("c", 3)]);
  },
  "applies the last of several rows with one key": async (storage) => {
    await using table = await opened(storage);
    await table.commit([row("a", 1), { key: "a", value: null }, row("a", 2)]);
    assertEquals(await rowsOf(table), [row("a", 2)]);
  },
  "accepts a commit without rows": async (storage) => {
    await using table = await opened(storage);
    await table.commit([]);
    assertEquals(await rowsOf(table), []);
  },
  "reads rows in the order of their keys in UTF-8": async (storage) => {
    const keys = ["", "a", "a\0", "aa", "b", "\uff5e", "\u{1f600}"];
    await using table = await opened(storage);
    await table.commit(keys.toReversed().map((key) => row(key, 1)));
    assertEquals((await rowsOf(table)).map(({ key }) => key), keys);
  },
  "reads more rows than fit into a page": async (storage) => {
    const rows = Array.from(
      { length: 3_000 },
      (_, i) => ({ key: `${10_000 + i}`, value: new Uint8Array(300).fill(i) }),
    );
    await using table = await opened(storage);
    await table.commit(rows);
    assertEquals(await rowsOf(table), rows);
  },
  "stores values of one mebibyte": async (storage) => {
    const value = Uint8Array.from({ length: 1_048_576 }, (_, i) => i * 7);
    await using table = await opened(storage);
    await table.commit([{ key: "large", value }]);
    assertEquals(await rowsOf(table), [{ key: "large", value }]);
  },
  "copies the values of a commit": async (storage) => {
    const value = new Uint8Array([1, 2, 3]);
    await using table = await opened(storage);
    await table.commit([{ key: "a", value }]);
    value.fill(0);
    assertEquals(await rowsOf(table), [row("a", 1, 2, 3)]);
  },
  "applies commits in order when they are not awaited": async (
    storage,
  ) => {
    await using table = await opened(storage);
    const commits = Array.from(
      { length: 100 },
      (_, i) => table.commit([row("a", i), row(`b${i}`, i)]),
    );
    await Promise.all(commits);
    const rows = await rowsOf(table);
    assertEquals(rows[0], row("a", 99));
    assertEquals(rows.length, 101);
  },
  "reads rows one by one, if it has methods for that": async (storage) => {
    await using table = await opened(storage);
    if (!table.get || !table.list) return;
    await table.commit([row("a", 1), row("b", 2), row("b/1", 3), row("b/", 4)]);
    await table.commit([{ key: "a", value: null }, row("b/\u{1f600}", 5)]);
    assertEquals(await table.get(["b/", "a", "b"]), [
      new Uint8Array([4]),
      null,
      new Uint8Array([2]),
    ]);
    assertEquals(await table.get([]), []);
    const keysOf = async (prefix: string, after?: string): Promise<string[]> =>
      (await table.list?.(prefix, after) ?? []).map(({ key }) => key);
    assertEquals(await keysOf(""), ["b", "b/", "b/1", "b/\u{1f600}"]);
    assertEquals(await keysOf("b/"), ["b/", "b/1", "b/\u{1f600}"]);
    assertEquals(await keysOf("b/", "b/"), ["b/1", "b/\u{1f600}"]);
    assertEquals(await keysOf("b/", "a"), ["b/", "b/1", "b/\u{1f600}"]);
    assertEquals(await keysOf("b/", "b/\u{1f600}"), []);
    assertEquals(await keysOf("c"), []);
  },
  "lists more rows than fit into a page": async (storage) => {
    await using table = await opened(storage);
    if (!table.list) return;
    const rows = Array.from(
      { length: 3_000 },
      (_, i) => ({ key: `k${10_000 + i}`, value: new Uint8Array(300).fill(i) }),
    );
    await table.commit([row("j"), ...rows, row("l")]);
    const found: StoredRow[] = [];
    for (;;) {
      const page = await table.list("k", found.at(-1)?.key);
      if (page.length === 0) break;
      found.push(...page);
    }
    assertEquals(found, rows);
  },
  "separates the rows of tables": async (storage) => {
    const same = storage.reopen();
    const names = ["cart", 'ca"rt', "cart/inner"];
    const tables = await Promise.all(
      names.map((name) => same.open({ ...IDENTITY, name })),
    );
    await Promise.all(tables.map((table, i) => table.commit([row("a", i)])));
    for (const [i, table] of tables.entries()) {
      assertEquals(await rowsOf(table), [row("a", i)]);
      await table.close();
    }
  },
  "rejects another cluster, and does not change": async (storage) => {
    await withTable(storage, (table) => table.commit([row("a", 1)]));
    const other = { ...IDENTITY, cluster: "other" };
    const error = await assertRejects(
      () => storage.reopen().open(other),
      StorageError,
    );
    assertEquals(error.reason, "cluster");
    await using table = await opened(storage);
    assertEquals(await rowsOf(table), [row("a", 1)]);
  },
  "rejects a table that is open already": async (storage) => {
    const same = storage.reopen();
    const table = await same.open(IDENTITY);
    const error = await assertRejects(() => same.open(IDENTITY), StorageError);
    assertEquals(error.reason, "busy");
    await table.commit([row("a", 1)]);
    await table.close();
  },
  "finishes commits when it is closed, and rejects later ones": async (
    storage,
  ) => {
    const first = await storage.reopen().open(IDENTITY);
    const commit = first.commit([row("a", 1)]);
    await first.close();
    await first.close();
    await commit;
    await assertRejects(() => first.commit([row("b", 2)]), StorageError);
    await using table = await opened(storage);
    assertEquals(await rowsOf(table), [row("a", 1)]);
  },
  "stores nothing while the disk fails, and works again after that": async (
    storage,
  ) => {
    if (!storage.breakDisk) return;
    const first = row("a", 1);
    const last = row("c", 3);
    await withTable(storage, async (table) => {
      await table.commit([first]);
      const failure = storage.breakDisk?.();
      await assertRejects(
        () => table.commit([row("a", 2), row("b", 2)]),
        StorageError,
      );
      assertEquals(await rowsOf(table), [first]);
      failure?.[Symbol.dispose]();
      await table.commit([last]);
    });
    await using table = await opened(storage);
    assertEquals(await rowsOf(table), [first, last]);
  },
  // Later rows may rely on earlier ones.
  "rejects a commit with the one before it, even if the disk works again":
    async (storage) => {
      if (!storage.breakDisk) return;
      await using table = await opened(storage);
      const failure = storage.breakDisk();
      const repaired = table.commit([row("a", 1)])
        .finally(() => failure[Symbol.dispose]());
      const next = table.commit([row("b", 2)]);
      const results = await Promise.allSettled([repaired, next]);
      assertEquals(results.map(({ status }) => status), [
        "rejected",
        "rejected",
      ]);
      assertEquals(await rowsOf(table), []);
    },
};

/** A table for `await using`. */
interface Opened extends StoredTable, AsyncDisposable {}

async function opened(storage: StorageUnderTest): Promise<Opened> {
  const table = await storage.reopen().open(IDENTITY);
  const { get, list } = table;
  return {
    ...get ? { get: (keys) => get.call(table, keys) } : {},
    ...list ? { list: (prefix, after) => list.call(table, prefix, after) } : {},
    read: () => table.read(),
    commit: (rows) => table.commit(rows),
    close: () => table.close(),
    [Symbol.asyncDispose]: () => table.close(),
  };
}

async function withTable(
  storage: StorageUnderTest,
  work: (table: StoredTable) => Promise<void>,
): Promise<void> {
  await using table = await opened(storage);
  await work(table);
}

async function rowsOf(table: StoredTable): Promise<StoredRow[]> {
  const rows: StoredRow[] = [];
  for await (const page of table.read()) rows.push(...page);
  return rows;
}

function row(key: string, ...bytes: number[]): StoredRow {
  return { key, value: new Uint8Array(bytes) };
}
