/** Random reads and writes of a SQLite table, which must agree with a map or fail. */
import fs from "node:fs";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import {
  assert,
  assertEquals,
  AssertionError,
  assertThrows,
} from "@std/assert";
import { mutantTest } from "../../tests/harness/_mutant.ts";
import { flip, tempFolder } from "./_files.ts";
import { packRows, type RawRow, unpackRows } from "./packed.ts";
import { ensureTable } from "./sqlite/checksums.ts";
import { explain } from "./sqlite/errors.ts";
import { checkPages } from "./sqlite/format.ts";
import { SqliteRows } from "./sqlite/rows.ts";
import { seededRandom } from "@devts/routing/testing";
import { testSeeds } from "../../tests/harness/seeds.ts";

const KEYS = Array.from({ length: 600 }, (_, n) => `key ${100 + n}`);
const PREFIXES = [...new Set(KEYS.map((key) => key.slice(0, -1)))];
const encoder = new TextEncoder();

function run(
  seed: number,
  { isDamaged = true, isInKey = false, hasSums = true, Rows = SqliteRows } = {},
): void {
  const random = seededRandom(seed);
  const below = (n: number): number => Math.floor(random() * n);
  using folder = tempFolder();
  const path = `${folder.path}/a.db`;
  const model = new Map<string, Uint8Array | null>();
  const change = (table: SqliteRows, keys: readonly string[]): void => {
    const rows = keys.map((key) => ({
      key,
      value: random() < 0.4 ? null : encoder.encode(`${random()}`),
    }));
    table.apply(packRows(rows));
    for (const { key, value } of rows) model.set(key, value);
  };
  {
    using database = new DatabaseSync(path);
    database.exec("PRAGMA synchronous = OFF; BEGIN");
    ensureTable(database, "t");
    change(new Rows(database, "t"), KEYS);
    database.exec(`${hasSums ? "" : "UPDATE t SET sum = NULL;"} COMMIT`);
  }
  if (isInKey) {
    // Most of these bits turn a key into that of another row.
    const found = [...fs.readFileSync(path, "latin1").matchAll(/key \d{3}/g)];
    const { index = 0 } = found[below(found.length)] ?? {};
    flip(path, index + "key ".length + below(3), below(4));
  } else if (isDamaged) {
    // The first page has the schema.
    flip(path, 4_096 + below(fs.statSync(path).size - 4_096), below(8));
  }
  using database = new DatabaseSync(path);
  database.exec("PRAGMA synchronous = OFF; PRAGMA journal_mode = MEMORY");
  let table = new Rows(database, "t");
  const succeeds = (work: () => void): boolean => {
    database.exec("BEGIN");
    try {
      work();
      database.exec("COMMIT");
      return true;
    } catch (error) {
      if (!isDamaged || !explain(error).damage) throw error;
      if (database.isTransaction) database.exec("ROLLBACK");
      return false;
    }
  };
  const check = (read: () => RawRow[], keys: readonly string[]): boolean =>
    succeeds(() =>
      assertEquals(
        unpackRows(packRows(read())).map(({ key, value }) => `${key} ${value}`)
          .join(),
        keys.map((key) => `${key} ${model.get(key)}`).join(),
      )
    );
  if (!succeeds(() => checkPages(database, "1"))) return;
  for (let n = 0; n < 60; n++) {
    const keys = KEYS.slice(below(KEYS.length)).slice(0, 1 + below(8));
    succeeds(() => change(table, [...keys.toReversed(), ...keys]));
  }
  for (const key of KEYS.slice(below(KEYS.length)).slice(0, 100)) {
    succeeds(() => change(table, [key]));
  }
  // After a write, caching resumes only outside a transaction.
  table = new Rows(database, "t");
  for (const key of KEYS) {
    check(() => table.get(packRows([{ key, value: null }])), [key]);
  }
  for (const text of PREFIXES) {
    const range = {
      prefix: encoder.encode(text),
      after: null,
      limit: 1 + below(10),
      isReversed: random() < 0.5,
    };
    const keys = KEYS.filter((key) => key.startsWith(text) && model.get(key));
    succeeds(() =>
      assertEquals(
        new TextDecoder().decode(table.keys(text, undefined, 10)),
        JSON.stringify(keys),
      )
    );
    check(
      () => table.list(range),
      (range.isReversed ? keys.toReversed() : keys).slice(0, range.limit),
    );
  }
}

testSeeds(
  "a sound table is never refused",
  3,
  (seed) => run(seed, { isDamaged: false }),
);

testSeeds(
  "a flipped bit gives no wrong row, also after further writes",
  6,
  run,
);

testSeeds(
  "nor does a flipped bit in a key",
  6,
  (seed) => run(seed, { isInKey: true }),
);

Deno.test("without checksums, a flipped bit gives wrong rows", () => {
  assertThrows(() => {
    for (let seed = 1; seed < 50; seed++) run(seed, { hasSums: false });
  }, AssertionError);
});

/** Inserts several rows into each gap of a page with a damaged key. */
function fillGaps(Rows = SqliteRows): void {
  using folder = tempFolder();
  const path = `${folder.path}/a.db`;
  const rowsOf = (keys: string[]): Uint8Array<ArrayBuffer> =>
    packRows(keys.map((key) => ({ key, value: Uint8Array.of(1) })));
  const keys = KEYS.slice(0, 20);
  {
    using database = new DatabaseSync(path);
    ensureTable(database, "t");
    new Rows(database, "t").apply(rowsOf(keys));
  }
  flip(path, fs.readFileSync(path).indexOf("key 111"), 4);
  using database = new DatabaseSync(path);
  const table = new Rows(database, "t");
  for (const key of keys) {
    const added = rowsOf([..."abcdefgh"].map((end) => key + end));
    database.exec("BEGIN");
    try {
      table.apply(added);
      assertEquals(packRows(table.get(added)), added);
    } catch (error) {
      if (!explain(error).damage) throw error;
    }
    database.exec("ROLLBACK");
  }
}

Deno.test("a damaged key misplaces no row of a larger commit", () =>
  fillGaps());

/** Adds rows one by one, flips a bit at an offset from one of their keys, and expects an error from the same connection. */
function assertNoticed(
  Rows: typeof SqliteRows,
  keys: readonly string[],
  [key, offset, bit]: [key: string, offset: number, bit?: number],
  use: (table: SqliteRows) => unknown,
  damage = "a key has a wrong checksum",
): void {
  using folder = tempFolder();
  const path = `${folder.path}/a.db`;
  using database = new DatabaseSync(path);
  ensureTable(database, "t");
  const table = new Rows(database, "t");
  for (const key of keys) add(table, key);
  assertEquals(table.list({ after: null }).length, keys.length);
  flip(path, fs.readFileSync(path).indexOf(key) + offset, bit);
  database.exec("PRAGMA shrink_memory");
  assertThrows(() => use(table), Error, damage);
}

function add(table: SqliteRows, key: string): void {
  table.apply(packRows([{ key, value: Uint8Array.of(1) }]));
}

/** Appends a row to a gap after one of its neighbours was damaged. */
function appendBeside(neighbour: string, Rows = SqliteRows): void {
  const keys = ["key z", "key 1", "key 2", "key 3"];
  assertNoticed(Rows, keys, [neighbour, 4], (table) => add(table, "key 4"));
}

Deno.test("the next row of a gap notices new damage beside it", () => {
  for (const neighbour of ["key 3", "key z"]) appendBeside(neighbour);
});

Deno.test("an update does not move a row beside a damaged key", () => run(193));

/** Reads an empty range before and after a row arrives: by a write of this connection or another one, or by a rollback. */
function fillCheckedGaps(Rows = SqliteRows): void {
  using folder = tempFolder();
  using database = new DatabaseSync(`${folder.path}/a.db`);
  using tool = new DatabaseSync(`${folder.path}/a.db`);
  ensureTable(database, "t");
  const table = new Rows(database, "t");
  for (
    const [key, writer] of Object.entries({ a: table, b: new Rows(tool, "t") })
  ) {
    const count = (): number =>
      table.list({ prefix: encoder.encode(key), after: null }).length;
    assertEquals([count(), count(), count()], [0, 0, 0]);
    add(writer, key);
    assertEquals(count(), 1);
    database.exec("BEGIN");
    table.apply(packRows([{ key, value: null }]));
    assertEquals([count(), count()], [0, 0]);
    database.exec("ROLLBACK");
    assertEquals(count(), 1);
  }
}

Deno.test("a checked gap hides no later row", () => fillCheckedGaps());

Deno.test("a commit of a tool during a read is no damage", () => {
  using folder = tempFolder();
  using tool = new DatabaseSync(`${folder.path}/a.db`);
  tool.exec("PRAGMA journal_mode = WAL");
  ensureTable(tool, "t");
  const insert = tool.prepare("INSERT INTO t (key, value) VALUES (?, x'01')");
  let rows = 0;
  // A table prepares each statement at its first use.
  class Interrupted extends DatabaseSync {
    override prepare(sql: string): StatementSync {
      insert.run(Uint8Array.of(++rows));
      return super.prepare(sql);
    }
  }
  using database = new Interrupted(`${folder.path}/a.db`);
  const { length } = new SqliteRows(database, "t").list({ after: null });
  assert(length > 0 && length < rows);
});

Deno.test("a range that reaches into a checked gap keeps its rows", () => {
  using database = new DatabaseSync(":memory:");
  ensureTable(database, "t");
  const table = new SqliteRows(database, "t");
  for (const key of KEYS) add(table, key);
  const count = (text: string): number =>
    table.list({ prefix: encoder.encode(text), after: null }).length;
  // There are more gaps than the cache holds, and they come in no order.
  for (const [n, key] of KEYS.entries()) {
    const other = KEYS[n * 7 % KEYS.length] ?? "";
    const ranges = [`${other}a`, `${other}b`, other, key, key.slice(0, -1)];
    assertEquals(ranges.map(count), [0, 0, 1, 1, 10]);
  }
});

Deno.test("further ranges in a checked gap need no search", () => {
  using database = new DatabaseSync(":memory:");
  ensureTable(database, "t");
  const table = new SqliteRows(database, "t");
  const list = (key: string): unknown[] =>
    table.list({ prefix: encoder.encode(key), after: null });
  assertEquals(["a", "b"].flatMap(list), []);
  // A search would now fail.
  database.exec("DROP TABLE t");
  assertEquals(KEYS.flatMap(list), []);
});

/** Points the root's third child at an earlier and at a later page, and reads all keys. */
function redirectPage(Rows = SqliteRows): void {
  using folder = tempFolder();
  const path = `${folder.path}/a.db`;
  const value = new Uint8Array(20);
  {
    using database = new DatabaseSync(path);
    ensureTable(database, "t");
    new Rows(database, "t").apply(
      packRows(KEYS.map((key) => ({ key, value }))),
    );
  }
  const bytes = fs.readFileSync(path);
  const root = bytes.subarray(4_096);
  const child = (n: number): number => root.readUInt16BE(12 + 2 * n);
  for (const other of [child(0), child(3)]) {
    root.copyWithin(child(2), other, other + 4);
    fs.writeFileSync(path, bytes);
    using database = new DatabaseSync(path);
    const table = new Rows(database, "t");
    for (const [n, text] of KEYS.entries()) {
      const key = encoder.encode(text);
      const after = encoder.encode(KEYS[n - 1] ?? "");
      for (const range of [{ after, limit: 1 }, { prefix: key, after: null }]) {
        try {
          assertEquals(table.list(range)[0]?.key, key);
        } catch (error) {
          if (!explain(error).damage) throw error;
        }
      }
    }
  }
}

Deno.test("a row is not missed if a pointer leads to a sibling of its page", () =>
  redirectPage());

/** Turns the first key after a range into text, which SQLite sorts below all bytes. */
function listBeforeText(Rows = SqliteRows): void {
  assertNoticed(
    Rows,
    KEYS.slice(0, 12),
    // The types of the three columns precede the key.
    ["key 110", -3, 0],
    (table) => table.keys("key 10", undefined, 11),
    "a row has no key",
  );
}

/** Raises the last key of a table out of its range. */
function listBeforeRaised(Rows = SqliteRows): void {
  const range = { prefix: encoder.encode("key"), after: null };
  assertNoticed(Rows, ["key 1"], ["key 1", 0, 2], (table) => table.list(range));
}

/** The module and the code of each rule, its fault, and a test that finds it. */
const FAULTS: Record<
  string,
  [string, string, string, (Rows: typeof SqliteRows) => void]
> = {
  "a gap is not checked": [
    "keys",
    "if (key) checkKey(key, row?.keySum);",
    "",
    (Rows) => run(33, { Rows }),
  ],
  "an insert ignores the row before it": [
    "rows",
    'keyOf(this.#statement("before").get(key));',
    "",
    (Rows) => run(33, { Rows }),
  ],
  "an append ignores the row after it": [
    "statements",
    "x'ff') = ? THEN",
    "x'ff') = ? OR 1 THEN",
    (Rows) => appendBeside("key z", Rows),
  ],
  "an update ignores the checksum of its key": [
    "statements",
    "WHERE ${hasSoundKey}",
    "WHERE ${hasSoundKey} OR 1",
    (Rows) => run(396, { Rows }),
  ],
  "a new row relies on the check of a missing one": [
    "rows",
    " || isFirst",
    "",
    (Rows) => run(11_303, { Rows, isInKey: true }),
  ],
  "a list takes text for a key": [
    "statements",
    "typeof(key) = 'blob'",
    "1",
    listBeforeText,
  ],
  "a walk may begin before its range": [
    "walks",
    " || precedes(key, origin, isReversed)",
    "",
    redirectPage,
  ],
  "a walk ignores the row after its range": [
    "walks",
    "checkKey(stop = key, keyPartOf(row.sum))",
    "stop = key",
    listBeforeRaised,
  ],
  "a walk does not count back": [
    "walks",
    "compare(back ?? END, anchor ?? END) !== 0",
    "false",
    redirectPage,
  ],
  "a checked gap outlasts a write": [
    "walks",
    "this.#checked = null;",
    "",
    fillCheckedGaps,
  ],
  "a checked gap outlasts a rollback": [
    "walks",
    "this.#checked = null;",
    "this.#checked = [];",
    fillCheckedGaps,
  ],
  "a checked gap outlasts the write of a tool": [
    "walks",
    "version === this.#version",
    "true",
    fillCheckedGaps,
  ],
  "inserted rows are not counted": [
    "rows",
    "found?.count !== rows.length",
    "false",
    fillGaps,
  ],
};

for (const [name, [module, code, fault, test]] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `a table returns wrong rows if ${name}`,
    { file: `${module}.ts`, folder: "node/storage/", code, fault },
    ["rows.ts"],
    (mutant) => {
      // It is a copy of that module.
      const Rows = mutant.SqliteRows as typeof SqliteRows;
      test(SqliteRows);
      assertThrows(() => test(Rows), AssertionError);
    },
  ));
}
