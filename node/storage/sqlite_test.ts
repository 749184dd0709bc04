import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { sqlite } from "./sqlite.ts";
import { testStorage } from "./testing.ts";
import { StorageError, type StoredRow, type StoredTable } from "./types.ts";

const IDENTITY = { cluster: "test", name: "cart" };

testStorage("sqlite()", async () => {
  const folder = await Deno.makeTempDir();
  return {
    reopen: () => sqlite(`${folder}/state.db`),
    remove: () => Deno.remove(folder, { recursive: true }),
  };
});

/** Creates a folder for one test. */
async function folder(): Promise<{ path: string } & AsyncDisposable> {
  const path = await Deno.makeTempDir();
  return {
    path,
    [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }),
  };
}

async function read(table: StoredTable): Promise<StoredRow[]> {
  return (await Array.fromAsync(table.read())).flat();
}

async function contents(path: string): Promise<StoredRow[]> {
  const table = await sqlite(path).open(IDENTITY);
  try {
    return await read(table);
  } finally {
    await table.close();
  }
}

function row(key: string, ...bytes: number[]): StoredRow {
  return { key, value: new Uint8Array(bytes) };
}

async function execute(path: string, statement: string): Promise<void> {
  const { DatabaseSync } = await import("node:sqlite");
  const database = new DatabaseSync(path);
  database.exec(statement);
  database.close();
}

async function refusal(path: string): Promise<StorageError> {
  return await assertRejects(() => sqlite(path).open(IDENTITY), StorageError);
}

/** Returns the message of an error without the line that called `sqlite()`, which a bundle lacks. */
function messageOf({ message }: StorageError): string {
  return message.replace(/ \(see \S+\/sqlite_test\.ts:\d+:\d+\)$/, "");
}

Deno.test("sqlite() refuses an empty path, such as that of a missing variable", () => {
  const missing: string = JSON.parse("null");
  for (const path of ["", " ", missing]) {
    assertThrows(() => sqlite(path), TypeError, "pass the path of a file");
  }
});

Deno.test({
  name: "sqlite() rejects commits once its file has been deleted",
  ignore: Deno.build.os === "windows", // keeps files that are open
  async fn() {
    await using dir = await folder();
    const path = `${dir.path}/state.db`;
    const table = await sqlite(path).open(IDENTITY);
    await table.commit([row("a", 1)]);
    await Deno.remove(path);
    const error = await assertRejects(
      () => table.commit([row("b", 2)]),
      StorageError,
    );
    assertEquals(
      error.message,
      `Cannot write ${path}: it was deleted; restart this process`,
    );
    await table.close();
  },
});

Deno.test("sqlite() rejects a file of a newer version, and does not change it", async () => {
  await using dir = await folder();
  const path = `${dir.path}/state.db`;
  const table = await sqlite(path).open(IDENTITY);
  await table.commit([row("a", 1)]);
  await table.close();
  await execute(path, "PRAGMA user_version = 7");
  const before = await Deno.readFile(path);
  const error = await refusal(path);
  assertEquals(error.reason, "version");
  assertEquals(
    messageOf(error),
    `Cannot open ${path}: it has version 7, and this version of devts reads up to 2`,
  );
  assertEquals(await Deno.readFile(path), before);
});

Deno.test("sqlite() rejects a foreign file, and does not change it", async () => {
  await using dir = await folder();
  const foreign = `${dir.path}/foreign.db`;
  await execute(foreign, "CREATE TABLE t (a)");
  assertEquals((await refusal(foreign)).reason, "malformed");
  const text = `${dir.path}/text.db`;
  await Deno.writeTextFile(text, "no database\n".repeat(1_000));
  assertEquals((await refusal(text)).reason, "malformed");
  assertEquals(
    await Deno.readTextFile(text),
    "no database\n".repeat(1_000),
  );
});

Deno.test("sqlite() names the reason why the system lets it write no file", async () => {
  await using dir = await folder();
  const file = `${dir.path}/file`;
  await Deno.writeTextFile(file, "");
  const reasons = {
    [`${dir.path}/none/state.db`]: "its folder does not exist",
    [dir.path]: "it is a folder",
    [`${file}/state.db`]: "its folder is a file",
  };
  for (const [path, reason] of Object.entries(reasons)) {
    const error = await refusal(path);
    assertEquals(error.reason, "io");
    assertEquals(messageOf(error), `Cannot open ${path}: ${reason}`);
  }
});

Deno.test("sqlite() locks its file", async () => {
  await using dir = await folder();
  const path = `${dir.path}/state.db`;
  const table = await sqlite(path).open(IDENTITY);
  await table.commit([row("a", 1)]);
  const error = await refusal(path);
  assertEquals(error.reason, "busy");
  await table.close();
  assertEquals(await contents(path), [row("a", 1)]);
});

Deno.test("sqlite() leaves one file when it closes", async () => {
  await using dir = await folder();
  const table = await sqlite(`${dir.path}/state.db`).open(IDENTITY);
  await table.commit([row("a", 1)]);
  await table.close();
  const files = await Array.fromAsync(Deno.readDir(dir.path));
  assertEquals(files.map(({ name }) => name), ["state.db"]);
});

Deno.test("sqlite() backs up all committed rows while writes continue", async () => {
  await using dir = await folder();
  const storage = sqlite(`${dir.path}/state.db`);
  const table = await storage.open(IDENTITY);
  for (let i = 0; i < 200; i++) {
    table.commit([{ key: `key ${i}`, value: new Uint8Array(5_000) }]);
  }
  await table.commit([row("last", 1)]);
  const copying = storage.backup(`${dir.path}/copy.db`);
  const later = Array.from(
    { length: 20 },
    (_, i) => table.commit([row(`later ${i}`, i)]),
  );
  await Promise.all([copying, ...later]);
  await table.close();
  const copied = await contents(`${dir.path}/copy.db`);
  assert(copied.length >= 201);
  assert(copied.some(({ key }) => key === "last"));
  await assertRejects(
    () => storage.backup(`${dir.path}/b.db`),
    StorageError,
    "no state uses it",
  );
});

Deno.test("sqlite() opens a log that is cut anywhere in its last transaction, without that one", async () => {
  await using dir = await folder();
  const path = `${dir.path}/state.db`;
  const table = await sqlite(path).open(IDENTITY);
  await table.commit([row("a", 1), row("b", 2)]);
  const wal = `${path}-wal`;
  const before = (await Deno.stat(wal)).size;
  await table.commit([row("b", 3), row("c", 4)]);
  const file = await Deno.readFile(path);
  const log = await Deno.readFile(wal);
  await table.close();
  const old = [row("a", 1), row("b", 2)];
  const whole = [row("a", 1), row("b", 3), row("c", 4)];
  const copy = `${dir.path}/copy.db`;
  // A frame is a header of 24 bytes and a page.
  const frame = 24 + 4_096;
  assertEquals((log.length - before) % frame, 0);
  for (let start = before; start < log.length; start += frame) {
    for (const length of [0, 1, 23, 24, 25, 2_000, frame - 1]) {
      await Deno.writeFile(copy, file);
      await Deno.writeFile(`${copy}-wal`, log.subarray(0, start + length));
      assertEquals(await contents(copy), old, `${start} + ${length}`);
    }
  }
  await Deno.writeFile(copy, file);
  await Deno.writeFile(`${copy}-wal`, log);
  assertEquals(await contents(copy), whole);
});

Deno.test("sqlite() finishes its backups when it closes", async () => {
  await using dir = await folder();
  const storage = sqlite(`${dir.path}/state.db`);
  const table = await storage.open(IDENTITY);
  for (let i = 0; i < 100; i++) {
    table.commit([{ key: `key ${i}`, value: new Uint8Array(50_000) }]);
  }
  await table.commit([row("last", 1)]);
  // Two backups to one path must not mix.
  const copying = [1, 2].map(() => storage.backup(`${dir.path}/copy.db`));
  await table.close();
  await Promise.all(copying);
  assertEquals((await contents(`${dir.path}/copy.db`)).length, 101);
  const files = await Array.fromAsync(Deno.readDir(dir.path));
  assertEquals(
    files.map(({ name }) => name).sort(),
    ["copy.db", "state.db"],
  );
});

Deno.test("sqlite() backs up over the remains of an earlier backup, and removes those of a failed one", async () => {
  await using dir = await folder();
  const storage = sqlite(`${dir.path}/state.db`);
  const table = await storage.open(IDENTITY);
  await table.commit([row("a", 1)]);
  const copy = `${dir.path}/copy.db`;
  for (const file of [`${copy}.part`, `${copy}.part-journal`]) {
    await Deno.writeTextFile(file, "part of a copy".repeat(500));
  }
  await storage.backup(copy);
  await table.commit([row("b", 2)]);
  await storage.backup(copy);
  await Deno.mkdir(`${dir.path}/taken`);
  const error = await assertRejects(
    () => storage.backup(`${dir.path}/taken`),
    StorageError,
    `Cannot back up ${dir.path}/state.db`,
  );
  assertEquals(error.reason, "io");
  await table.close();
  assertEquals(await contents(copy), [row("a", 1), row("b", 2)]);
  const files = await Array.fromAsync(Deno.readDir(dir.path));
  assertEquals(
    files.map(({ name }) => name).sort(),
    ["copy.db", "state.db", "taken"],
  );
});

Deno.test("a backup that fails and is not awaited is a warning", async () => {
  await using dir = await folder();
  const storage = sqlite(`${dir.path}/state.db`);
  const { promise, resolve } = Promise.withResolvers<string>();
  const table = await storage.open(IDENTITY, { warn: resolve });
  const other = await storage.open({ ...IDENTITY, name: "no logger" });
  storage.backup(dir.path);
  const warning = await promise;
  assertMatch(
    warning,
    /^Cannot back up .* \(the call was not awaited\)/,
  );
  await other.close();
  await table.close();
});

Deno.test("sqlite() reads all rows of a file with a damaged page, or rejects it", async () => {
  await using dir = await folder();
  const path = `${dir.path}/state.db`;
  const table = await sqlite(path).open(IDENTITY);
  const count = 1_000;
  await table.commit(
    Array.from({ length: count }, (_, i) => ({
      key: `key ${10_000 + i}`,
      value: new Uint8Array(200).fill(i),
    })),
  );
  await table.close();
  const file = await Deno.readFile(path);
  const PAGE = 4_096;
  const pages = file.length / PAGE;
  const wrongs: Record<string, (page: number) => Uint8Array> = {
    zeroed: (page) => file.slice().fill(0, page * PAGE, (page + 1) * PAGE),
    written: (page) => file.slice().fill(0xa5, page * PAGE, (page + 1) * PAGE),
    // The disk wrote another page to this place.
    misplaced: (page) => {
      const other = 1 + page * 7 % (pages - 1);
      return file.slice().copyWithin(
        page * PAGE,
        other * PAGE,
        (other + 1) * PAGE,
      );
    },
  };
  let damaged = 0;
  let refused = 0;
  for (const [name, damage] of Object.entries(wrongs)) {
    for (let page = 1; page < pages; page += 11) {
      damaged++;
      const copy = `${dir.path}/${name} ${page}.db`;
      await Deno.writeFile(copy, damage(page));
      try {
        assertEquals((await contents(copy)).length, count, `${name} ${page}`);
      } catch (error) {
        assert(error instanceof StorageError, `${name} ${page}: ${error}`);
        assertEquals(error.reason, "malformed");
        refused++;
      }
      await Deno.remove(copy);
    }
  }
  assert(pages > 50 && refused > damaged / 2, `${refused} of ${damaged}`);
});

/** An application that fills a file and backs it up. */
const COPIES = `
import { sqlite } from ${JSON.stringify(import.meta.resolve("./sqlite.ts"))};
const [path, copy] = Deno.args;
const storage = sqlite(path);
const table = await storage.open(${JSON.stringify(IDENTITY)});
for (let i = 0; i < 100; i++) {
  table.commit([{ key: \`key \${i}\`, value: new Uint8Array(300_000) }]);
}
await table.commit([]);
setInterval(() => {}, 60_000); // runs until it is killed
await storage.backup(copy);
`;

Deno.test("sqlite() leaves a complete backup or none when its process is killed", async () => {
  await using dir = await folder();
  const program = `${dir.path}/copies.ts`;
  await Deno.writeTextFile(program, COPIES);
  const [path, copy] = [`${dir.path}/state.db`, `${dir.path}/copy.db`];
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", "--no-config", program, path, copy],
    stdin: "null",
  }).spawn();
  while (!await exists(`${copy}.part`) && !await exists(copy)) {
    await new Promise((resolve) => setImmediate(resolve));
  }
  const error = await refusal(path);
  assertEquals(error.reason, "busy");
  assertEquals(
    messageOf(error),
    `Cannot open ${path}: another process has it open; give each process its own file, as in sqlite(\`\${id}.db\`)`,
  );
  child.kill("SIGKILL");
  await child.status;
  if (await exists(copy)) assertEquals((await contents(copy)).length, 100);
  const storage = sqlite(path);
  const table = await storage.open(IDENTITY);
  await storage.backup(copy);
  await table.close();
  assertEquals((await contents(copy)).length, 100);
  assert(!await exists(`${copy}.part`));
});

async function exists(path: string): Promise<boolean> {
  try {
    await Deno.stat(path);
    return true;
  } catch {
    return false;
  }
}

Deno.test("sqlite() backs up over the database of a killed process, and ignores its log", async () => {
  await using dir = await folder();
  const copy = `${dir.path}/copy.db`;
  const killed = await sqlite(`${dir.path}/killed.db`).open(IDENTITY);
  await killed.commit([row("a", 1), row("old", 1)]);
  for (const end of ["", "-wal"]) {
    await Deno.copyFile(`${dir.path}/killed.db${end}`, copy + end);
  }
  await killed.close();
  const storage = sqlite(`${dir.path}/state.db`);
  const table = await storage.open(IDENTITY);
  await table.commit([row("a", 2)]);
  await storage.backup(copy);
  assert(!await exists(`${copy}-wal`));
  assertEquals(await contents(copy), [row("a", 2)]);
  // A log without a database is ignored, too.
  await Deno.writeTextFile(`${dir.path}/alone.db-wal`, "a log".repeat(1_000));
  await storage.backup(`${dir.path}/alone.db`);
  assertEquals(await contents(`${dir.path}/alone.db`), [row("a", 2)]);
  await table.close();
});

Deno.test("sqlite() does not back up over an open database", async () => {
  await using dir = await folder();
  const [path, other] = [`${dir.path}/state.db`, `${dir.path}/other.db`];
  const storage = sqlite(path);
  const table = await storage.open(IDENTITY);
  const open = await sqlite(other).open(IDENTITY);
  await Promise.all([table.commit([row("a", 1)]), open.commit([row("b", 2)])]);
  for (const target of [path, other]) {
    const error = await assertRejects(
      () => storage.backup(target),
      StorageError,
      `${target} is open, and cannot be replaced`,
    );
    assertEquals(error.reason, "busy");
  }
  await Promise.all([table.commit([row("c", 3)]), open.commit([row("d", 4)])]);
  await Promise.all([table.close(), open.close()]);
  assertEquals(await contents(path), [row("a", 1), row("c", 3)]);
  assertEquals(await contents(other), [row("b", 2), row("d", 4)]);
});

Deno.test("sqlite() shares a file with the same path, and opens it again while it closes", async () => {
  await using dir = await folder();
  const path = `${dir.path}/state.db`;
  const names = ["cart", "visits"];
  const open = (name: string) => sqlite(path).open({ ...IDENTITY, name });
  const tables = await Promise.all(names.map(open));
  await Promise.all(tables.map((table, i) => table.commit([row("a", i)])));
  const closing = tables.map((table) => table.close());
  const again = await Promise.all(names.map(open));
  await Promise.all(closing);
  assertEquals(await Promise.all(again.map(read)), [
    [row("a", 0)],
    [row("a", 1)],
  ]);
  await Promise.all(again.map((table) => table.close()));
});

Deno.test("sqlite() works in a bundled application", async () => {
  await using dir = await folder();
  const program = new URL("./_bundled.ts", import.meta.url).pathname;
  const bundle = `${dir.path}/bundle.js`;
  const run = async (...args: string[]): Promise<string> => {
    const { success, stdout, stderr } = await new Deno.Command(
      Deno.execPath(),
      { args, stdin: "null" },
    ).output();
    assert(success, new TextDecoder().decode(stderr));
    return new TextDecoder().decode(stdout);
  };
  await run("bundle", "--quiet", program, "-o", bundle);
  const path = `${dir.path}/state.db`;
  assertEquals(await run("run", "-A", "--no-config", bundle, path), "1 row\n");
  assertEquals(await contents(path), [row("a", 1)]);
});

Deno.test("sqlite() returns the space of removed rows to the system", async () => {
  await using dir = await folder();
  const path = `${dir.path}/state.db`;
  const table = await sqlite(path).open(IDENTITY);
  const keys = Array.from({ length: 200 }, (_, i) => `${i}`);
  const value = new Uint8Array(65_536);
  await table.commit(keys.map((key) => ({ key, value })));
  await table.commit(keys.map((key) => ({ key, value: null })));
  // The following transactions remove free pages.
  for (let i = 0; i < 3; i++) await table.commit([row("last", i)]);
  await table.close();
  const { size } = await Deno.stat(path);
  assert(size < 4_500_000, `${size}`);
  assertEquals(await contents(path), [row("last", 2)]);
});

Deno.test("sqlite() keeps states apart whose names differ only in case", async () => {
  await using temporary = await folder();
  const storage = sqlite(`${temporary.path}/state.db`);
  const names = ["aB", "Ab", "ab"];
  for (const name of names) {
    const table = await storage.open({ cluster: "test", name });
    await table.commit([row(name, 1)]);
    await table.close();
  }
  for (const name of names.toReversed()) {
    const table = await storage.open({ cluster: "test", name });
    assertEquals(await read(table), [row(name, 1)]);
    await table.close();
  }
});

Deno.test("a backup of sqlite() has no trace of deleted rows", async () => {
  await using temporary = await folder();
  const storage = sqlite(`${temporary.path}/state.db`);
  const table = await storage.open(IDENTITY);
  const value = new TextEncoder().encode("secret ".repeat(5_000));
  await table.commit([
    { key: "long", value },
    { key: "short", value: value.slice(0, 7) },
  ]);
  await table.commit([
    { key: "long", value: null },
    { key: "short", value: null },
  ]);
  await storage.backup(`${temporary.path}/copy.db`);
  await table.close();
  const copy = await Deno.readTextFile(`${temporary.path}/copy.db`);
  assert(!copy.includes("secret"));
});

/** An application that overwrites a large row. */
const OVERWRITES = `
import { sqlite } from ${JSON.stringify(import.meta.resolve("./sqlite.ts"))};
const table = await sqlite(Deno.args[0]).open(${JSON.stringify(IDENTITY)});
for (let i = 0; i < 3; i++) {
  await table.commit([{ key: "a", value: new Uint8Array(300_000).fill(i) }]);
}
await table.close();
`;

Deno.test("sqlite() needs no temporary folder, which a container may lack", async () => {
  await using dir = await folder();
  await using temporary = await folder();
  const program = `${dir.path}/overwrites.ts`;
  await Deno.writeTextFile(program, OVERWRITES);
  // SQLite removes its temporary files at once, so only this time shows them.
  await Deno.utime(temporary.path, 1_000, 1_000);
  const { success } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-config", program, `${dir.path}/state.db`],
    env: { SQLITE_TMPDIR: temporary.path },
  }).output();
  assert(success);
  assertEquals((await Deno.stat(temporary.path)).mtime?.getTime(), 1_000_000);
});
