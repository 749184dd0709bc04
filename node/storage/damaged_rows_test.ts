/** Random reads and writes of a SQLite table, which must agree with a map or fail. */
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { assertEquals, AssertionError, assertThrows } from "@std/assert";
import { mutantTest } from "../coordination/tests/_mutant.ts";
import { flip, tempFolder } from "./_files.ts";
import { packRows, type RawRow, unpackRows } from "./packed.ts";
import { ensureTable } from "./sqlite_checksums.ts";
import { explain } from "./sqlite_errors.ts";
import { checkPages } from "./sqlite_format.ts";
import { SqliteRows } from "./sqlite_rows.ts";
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
  const table = new Rows(database, "t");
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

/** Appends a row to a gap after one of its neighbours was damaged. */
function appendBeside(neighbour: string, Rows = SqliteRows): void {
  using folder = tempFolder();
  const path = `${folder.path}/a.db`;
  using database = new DatabaseSync(path);
  ensureTable(database, "t");
  const table = new Rows(database, "t");
  const add = (key: string): void =>
    table.apply(packRows([{ key, value: Uint8Array.of(1) }]));
  for (const key of ["key z", "key 1", "key 2", "key 3"]) add(key);
  assertEquals(table.list({ after: null }).length, 4);
  flip(path, fs.readFileSync(path).indexOf(neighbour) + 4);
  database.exec("PRAGMA shrink_memory");
  assertThrows(() => add("key 4"), Error, "a key has a wrong checksum");
}

Deno.test("the next row of a gap notices new damage beside it", () => {
  for (const neighbour of ["key 3", "key z"]) appendBeside(neighbour);
});

Deno.test("an update does not move a row beside a damaged key", () => run(193));

/** The code of each rule, its fault, and a test that finds it. */
const FAULTS: Record<
  string,
  [string, string, (Rows: typeof SqliteRows) => void]
> = {
  "a gap is not checked": [
    "if (key) checkKey(key, row?.keySum);",
    "",
    (Rows) => run(33, { Rows }),
  ],
  "an insert ignores the row before it": [
    'keyOf(this.#statement("before").get(key));',
    "",
    (Rows) => run(33, { Rows }),
  ],
  "an append ignores the row after it": [
    "x'ff') = ? THEN",
    "x'ff') = ? OR 1 THEN",
    (Rows) => appendBeside("key z", Rows),
  ],
  "an update ignores the checksum of its key": [
    "WHERE ${hasSoundKey}",
    "WHERE ${hasSoundKey} OR 1",
    (Rows) => run(396, { Rows }),
  ],
  "a new row relies on the check of a missing one": [
    " || isFirst",
    "",
    (Rows) => run(11_303, { Rows, isInKey: true }),
  ],
  "a list takes text for a key": [
    "typeof(key) = 'blob'",
    "1",
    (Rows) => run(2_425, { Rows }),
  ],
  "inserted rows are not counted": [
    "found?.count !== rows.length",
    "false",
    fillGaps,
  ],
};

for (const [name, [code, fault, test]] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `a flipped bit gives wrong rows if ${name}`,
    { file: "sqlite_rows.ts", folder: "../../storage/", code, fault },
    ["sqlite_rows.ts"],
    (mutant) => {
      // It is a copy of that module.
      const Rows = mutant.SqliteRows as typeof SqliteRows;
      test(SqliteRows);
      assertThrows(() => test(Rows), AssertionError);
    },
  ));
}
