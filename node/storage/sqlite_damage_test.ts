/** Damaged files are errors, and sound ones are not. */
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { systemClock } from "@devts/routing/clock";
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { flip, flipEach, inThread, keysIn, tempFolder } from "./_files.ts";
import { backwardListOf } from "./backward_lists.ts";
import { JournaledTable } from "./journal.ts";
import { keyScanOf } from "./key_scans.ts";
import { packRows } from "./packed.ts";
import { withRandomReads } from "./random_reads.ts";
import { sqlite } from "./sqlite.ts";
import { Damage } from "./sqlite/errors.ts";
import { SqliteRows } from "./sqlite/rows.ts";
import { Scan } from "./sqlite/scan.ts";
import { StorageError, type StoredRow } from "./types.ts";

const SEATS = { cluster: "test", name: "seats" };
const TABLE = '"state:seats"';
const KEYS = ["key a", "key c", "key e", "key g", "key i"];
/** Length of a commit in the log: a frame with its row, and one with its number. */
const COMMIT = 2 * (24 + 4_096);

function row(key: string): StoredRow {
  return { key, value: new TextEncoder().encode(key.toUpperCase()) };
}

/** Creates a closed file at `path`, and one at `killed` whose log has a commit for each key. */
async function files(): Promise<{ path: string; killed: string } & Disposable> {
  const folder = tempFolder();
  const [path, killed] = [`${folder.path}/a.db`, `${folder.path}/killed.db`];
  using storage = inThread(path);
  const table = await storage.open(SEATS);
  // This keeps the headers of the last frames away from the end of a sector.
  for (const _ of [1, 2, 3, 4]) await table.commit([]);
  for (const key of KEYS) await table.commit([row(key)]);
  for (const end of ["", "-wal", "-shm"]) {
    fs.copyFileSync(path + end, killed + end);
  }
  return { ...folder, path, killed };
}

async function assertDamage(
  work: () => unknown,
  text = "it is damaged",
): Promise<void> {
  const error = await assertRejects(
    async () => await work(),
    StorageError,
    text,
  );
  assertEquals(error.reason, "malformed");
}

function execute(path: string, sql: string): void {
  const tool = new DatabaseSync(path);
  tool.exec(sql);
  tool.close();
}

/** Turns "key e" into "key d", and damages its value too, so that it cannot be repaired. */
function spoilKey(path: string): void {
  flipEach(path, /key e|KEY E/g);
}

Deno.test("a key with one damaged byte returns to its place, at a read or at a write", async () => {
  using file = await files();
  const keys = Array.from({ length: 900 }, (_, n) => `row ${100 + n}`);
  {
    using storage = inThread(file.path);
    await (await storage.open(SEATS)).commit(keys.map(row));
  }
  const sound = fs.readFileSync(file.path);
  const found = [...sound.toString("latin1").matchAll(/row \d{3}ROW/g)];
  const isInterior = ({ index }: RegExpExecArray): boolean =>
    sound[index & ~4_095] === 2;
  const some = found.filter((one, n) => isInterior(one) || n % 150 === 0);
  assert(some.some(isInterior));
  for (const [n, { index, 0: text }] of some.entries()) {
    // A byte of the key, or of the key's part of the checksum.
    for (const at of [0, 4, 6, 15]) {
      fs.writeFileSync(file.path, sound);
      flip(file.path, index + at, n % 3);
      const added = `${text.slice(0, 7)}a`;
      {
        using storage = inThread(file.path);
        const table = await storage.open(SEATS);
        if (n % 2 === 0) await Array.fromAsync(table.read());
        await table.commit([row(added)]);
      }
      assertEquals(await keysIn(file.path), [...KEYS, ...keys, added].sort());
    }
  }
});

Deno.test("a damaged value is refused until it is replaced, and its neighbours are served", async () => {
  using file = await files();
  flipEach(file.path, /KEY E/g);
  await assertDamage(() => keysIn(file.path));
  using storage = inThread(file.path);
  const table = await withRandomReads(await storage.open(SEATS));
  await assertDamage(() => table.get(["key e"]));
  assertEquals(await table.get(["key d", "key f"]), [null, null]);
  assertEquals(await table.list("key c"), [row("key c")]);
  await table.commit([row("key e")]);
  assertEquals(await table.list(""), KEYS.map(row));
});

Deno.test("a damaged key neither seems absent, nor is hidden by a write", async () => {
  using file = await files();
  spoilKey(file.path);
  const table = await withRandomReads(await sqlite(file.path).open(SEATS));
  await assertDamage(() => table.commit([row("key dd")]));
  for (const key of ["key d", "key e"]) {
    await assertDamage(() => table.commit([{ key, value: null }]));
    await assertDamage(() => table.get([key]));
    await assertDamage(() => table.list(key));
    await assertDamage(() => backwardListOf(table)?.(key, "z", 9));
  }
  await assertDamage(() => keyScanOf(table)("key", undefined, 9));
  const odd = ["x\0y", 'x"\\', "x\uffff", "x😀"];
  await table.commit(odd.map(row));
  const found = await keyScanOf(table)("x", undefined, 9);
  assertEquals(found.map(({ key }) => key), odd);
  await table.close();
});

Deno.test("checkpoints go on beside a damaged key, and keep the rows that it refuses", async () => {
  using file = await files();
  spoilKey(file.path);
  // So many rows start a checkpoint, and so long a row skips the log.
  const many = Array.from({ length: 16_384 }, (_, n) => row(`z${n}`));
  const long = { key: "long", value: new Uint8Array(1_048_577) };
  let value: Uint8Array | null = null;
  for (const [n, rows] of [many, [long], [], []].entries()) {
    using storage = inThread(file.path);
    const table = await withRandomReads(await storage.open(SEATS));
    const journal = await JournaledTable.open(table, {
      ...systemClock(),
      after: () => () => {},
    });
    if (value) {
      assertEquals(await journal.get(["key f", "key ff"]), [
        value,
        row("key ff").value,
      ]);
      assertEquals(await table.get(["x"]), [value]);
      assertEquals((await table.list("j", "j")).length, 1);
    } else await journal.commit([row("key ff")]);
    await journal.commit([row("key f"), ...rows]);
    value = Uint8Array.of(n);
    await journal.commit([{ key: "key f", value }, { key: "x", value }]);
    assertEquals(await table.list("z9999"), [row("z9999")]);
    await assertDamage(() => journal.get(["key e"]));
    // The other rounds end as in a crash.
    if (rows.length === 0) await journal.close();
  }
});

Deno.test("damage fails the waiting commits of its table, and none of another", async () => {
  using file = await files();
  spoilKey(file.path);
  const seats = await withRandomReads(await sqlite(file.path).open(SEATS));
  const other = await withRandomReads(
    await sqlite(file.path).open({ ...SEATS, name: "other" }),
  );
  // The commits after the first one share a transaction.
  for (const first of [[], ["a"]]) {
    await Promise.all([
      ...first.map((key) => other.commit([row(key)])),
      assertDamage(() => seats.commit([row("key f")])),
      other.commit([row(`b${first}`)]),
      assertDamage(() => seats.commit([row("x")])),
    ]);
  }
  assertEquals(await other.list(""), ["a", "b", "ba"].map(row));
  assertEquals(await seats.get(["x"]), [null]);
  await Promise.all([seats.close(), other.close()]);
});

Deno.test("a damaged name of a table does not make it empty", async () => {
  using file = await files();
  flipEach(file.path, /tablestate:s/g, 5);
  await assertDamage(() => keysIn(file.path));
});

Deno.test("a row is not missed if its pointer leads to another row", async () => {
  using file = await files();
  const sound = fs.readFileSync(file.path);
  const pointers = (sound.indexOf("KEY E") & ~4_095) + 8;
  for (const other of [0, 1, 3, 4].map((n) => pointers + 2 * n)) {
    fs.writeFileSync(
      file.path,
      sound.copyWithin(pointers + 4, other, other + 2),
    );
    // As in a large file, nothing checks the pages first.
    const database = new DatabaseSync(file.path);
    const rows = new SqliteRows(database, TABLE);
    assertThrows(() => rows.get(packRows([row("key e")])), Damage);
    assertThrows(() => rows.list({ after: null }), Damage);
    database.close();
  }
});

Deno.test("the scan reports a damaged row of a table that nobody opens", async () => {
  using file = await files();
  flipEach(file.path, /KEY I/g);
  const { promise, resolve } = Promise.withResolvers<string>();
  const table = await sqlite(file.path).open(
    { ...SEATS, name: "other" },
    { warn: resolve },
  );
  assertMatch(
    await promise,
    /^the file \S+a\.db is damaged: .* move its files/,
  );
  await table.close();
});

Deno.test("while the scan adds checksums, it leaves a tool the time to copy the file", async () => {
  const times: number[] = [];
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const bytes = Uint8Array.of(1);
  const scan = new Scan({
    names: () => ["seats"],
    pages: () => 2_500,
    list: () => [{ key: bytes, value: bytes, hasSum: false }],
    setSums() {
      if (times.push(performance.now()) === 3) resolve();
      return Promise.resolve();
    },
    onFailure: reject,
  });
  // The timers of the scan do not keep a process alive.
  const limit = setTimeout(() => reject(new Error("no third step")), 60_000);
  await promise.finally(() => {
    clearTimeout(limit);
    scan.stop();
  });
  const [, second = 0, third = 0] = times;
  assert(third - second > 450);
});

Deno.test("rows that a tool has changed are sound, also in its copy", async () => {
  using file = await files();
  execute(
    file.path,
    `UPDATE ${TABLE} SET value = x'01' WHERE key = CAST('key a' AS BLOB);
    UPDATE ${TABLE} SET key = CAST('y' AS BLOB) WHERE key = CAST('key i' AS BLOB);
    INSERT INTO ${TABLE} (key, value) VALUES (CAST('z' AS BLOB), x'');
    VACUUM INTO '${file.path}.copy'`,
  );
  for (const path of [file.path, `${file.path}.copy`]) {
    assertEquals(await keysIn(path), [...KEYS.slice(0, -1), "y", "z"]);
  }
});

Deno.test("a log that has lost commits is refused at each start, until its file is gone", async () => {
  const places: Record<string, (size: number) => number> = {
    magic: () => 0,
    pageSize: () => 10,
    salt: () => 17,
    firstFrame: () => 500,
    lastButOne: (size) => size - COMMIT - 1,
    last: (size) => size - 1,
  };
  for (const [name, place] of Object.entries(places)) {
    using file = await files();
    const log = `${file.killed}-wal`;
    flip(log, place(fs.statSync(log).size));
    // Only the index proves that the last commit was synced.
    if (name !== "last") fs.rmSync(`${file.killed}-shm`);
    await assertDamage(() => keysIn(file.killed), "acceptLoss");
    await assertDamage(() => keysIn(file.killed), "acceptLoss");
    fs.rmSync(file.killed);
    fs.rmSync(log);
    assertEquals(await keysIn(file.killed), []);
  }
});

Deno.test("a log without its file is refused, and still fits when the file is back", async () => {
  using file = await files();
  fs.renameSync(file.killed, file.path);
  for (const _ of [1, 2]) {
    await assertDamage(() => keysIn(file.killed), "put the file back");
  }
  fs.renameSync(file.path, file.killed);
  assertEquals(await keysIn(file.killed), KEYS);
});

Deno.test("a dump is refused with the statements that make it open", async () => {
  using file = await files();
  execute(file.path, "PRAGMA application_id = 0; PRAGMA user_version = 0");
  const { message } = await assertRejects(() => keysIn(file.path), Error);
  execute(file.path, /"(.*)"/.exec(message)?.[1] ?? "");
  assertEquals(await keysIn(file.path), KEYS);
});

Deno.test("copies open with an index that is missing, foreign or newer than their log", async () => {
  using other = await files();
  const copies: [(path: string) => void, readonly string[]][] = [
    [(path) => fs.rmSync(`${path}-shm`), KEYS],
    [(path) => fs.copyFileSync(`${other.killed}-shm`, `${path}-shm`), KEYS],
    [
      (path) =>
        fs.truncateSync(
          `${path}-wal`,
          fs.statSync(`${path}-wal`).size - COMMIT - 9,
        ),
      KEYS.slice(0, -2),
    ],
    [(path) => {
      fs.copyFileSync(other.path, path);
      fs.rmSync(`${path}-wal`);
    }, KEYS],
  ];
  for (const [change, keys] of copies) {
    using file = await files();
    change(file.killed);
    assertEquals(await keysIn(file.killed), [...keys]);
  }
});

Deno.test("a log opens without the commits that a replication tool has not synced", async () => {
  using file = await files();
  const tool = new DatabaseSync(file.killed);
  tool.exec("CREATE TABLE _litestream_seq (id INTEGER PRIMARY KEY, seq)");
  const synced = fs.statSync(`${file.killed}-wal`).size;
  for (const seq of [1, 2, 3]) {
    tool.exec(`REPLACE INTO _litestream_seq VALUES (1, ${seq})`);
  }
  for (const end of ["", "-wal", "-shm"]) {
    fs.copyFileSync(file.killed + end, file.path + end);
  }
  tool.close();
  flip(`${file.path}-wal`, synced + 2_000);
  assertEquals(await keysIn(file.path), KEYS);
});

Deno.test("a table works without the column of checksums, for which a full disk has no room", () => {
  const database = new DatabaseSync(":memory:");
  database.exec(
    "CREATE TABLE t (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID",
  );
  const rows = new SqliteRows(database, "t");
  assert(!rows.hasSums);
  rows.apply(packRows(KEYS.map(row)));
  rows.apply(packRows([{ key: "key a", value: null }]));
  assertEquals(rows.list({ after: null }).length, 4);
  database.close();
});

Deno.test("once damage is found, a backup replaces no former copy", async () => {
  using made = await files();
  const { path } = made;
  const copy = `${path}.copy`;
  const backUp = async (to = copy): Promise<void> => {
    const storage = sqlite(path);
    const table = await storage.open(SEATS);
    await table.get?.(KEYS).catch(() => {});
    await storage.backup(to).finally(() => table.close());
  };
  await backUp();
  flipEach(path, /KEY I/g);
  await assertDamage(backUp);
  assertEquals(await keysIn(copy), KEYS);
  await backUp(`${path}.new`);
});
