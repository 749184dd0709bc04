/** A write-ahead log is deleted or cut short after a kill. */
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { StorageError } from "@devts/devts/storage";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/devts/transport/memory";
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { internalObjects } from "../../node/objects/tests/_internals.ts";
import { Book, KEYS, VOTERS } from "../../node/objects/tests/_servers.ts";
import type { Objects } from "@devts/node/objects";
import { keysIn, tempFolder } from "../../node/storage/_files.ts";
import { eventually, Log } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { deno, Server } from "../harness/_sqlite_servers.ts";

/** Lets a server commit "a" and "b", and kills it. `copy.db` has only "a", and so has the log up to `length`. */
async function killed(): Promise<
  { file: string; copy: string; length: number } & Disposable
> {
  const folder = tempFolder();
  const [file, copy] = [`${folder.path}/a.db`, `${folder.path}/copy.db`];
  const server = new Server([...deno(ROOT, "-A"), file]);
  assertEquals(await server.line(), "open");
  assertEquals(await server.ask("set a"), "done");
  {
    using tool = new DatabaseSync(file);
    tool.prepare("VACUUM INTO ?").run(copy);
    tool.exec("PRAGMA wal_checkpoint(TRUNCATE)");
  }
  assertEquals(await server.ask("set a"), "done");
  const length = fs.statSync(`${file}-wal`).size;
  assertEquals(await server.ask("set b"), "done");
  await server.kill();
  return { ...folder, file, copy, length };
}

Deno.test("a deleted or cut log is refused at each start, until it is back", async () => {
  using site = await killed();
  const { file, length } = site;
  const log = fs.readFileSync(`${file}-wal`);
  for (const end of [null, 0, 32, length, log.length - 1]) {
    if (end === null) fs.rmSync(`${file}-wal`);
    else fs.writeFileSync(`${file}-wal`, log.subarray(0, end));
    fs.rmSync(`${file}-shm`, { force: true });
    for (const _ of [1, 2]) {
      await assertRejects(() => keysIn(file), StorageError, "lost commits");
    }
  }
  // A copy of the folder has other times.
  fs.utimesSync(file, 1, 1);
  await assertRejects(() => keysIn(file), StorageError, "lost commits");
  fs.writeFileSync(`${file}-wal`, log);
  assertEquals(await keysIn(file), ["a", "b"]);
  assert(!fs.existsSync(`${file}-seen`));
});

Deno.test("a restored copy opens after a kill, also if Litestream has opened it first", async () => {
  using site = await killed();
  const { file, copy } = site;
  const note = fs.readFileSync(`${file}-seen`);
  for (const hasTool of [false, true]) {
    fs.writeFileSync(`${file}-seen`, note);
    fs.copyFileSync(copy, file);
    fs.rmSync(`${file}-wal`, { force: true });
    using tool = new DatabaseSync(hasTool ? file : ":memory:");
    tool.exec(
      "PRAGMA journal_mode = WAL; CREATE TABLE _litestream_seq (id INTEGER PRIMARY KEY, seq)",
    );
    for (const _ of [1, 2]) assertEquals(await keysIn(file), ["a"]);
  }
});

Deno.test({
  name: "only their owner can read a new file, its log and a copy",
  ignore: Deno.build.os === "windows",
  async fn() {
    using folder = tempFolder();
    const storage = sqlite(`${folder.path}/a.db`);
    const table = await storage.open({ cluster: "test", name: "seats" });
    await storage.backup(`${folder.path}/copy.db`);
    const modes = fs.readdirSync(folder.path).map((name) =>
      fs.statSync(`${folder.path}/${name}`).mode & 0o777
    );
    await table.close();
    assertEquals(modes, Array(6).fill(0o600));
  },
});

interface Running extends AsyncDisposable {
  readonly books: Objects<Book>;
  readonly log: Log;
  readonly started: Promise<void>;
}

/** Returns a function that starts a server of a cluster. */
function clusterIn(folder: string, copies = 3): (id: string) => Running {
  const transport = memory();
  return (id) => {
    const log = new Log();
    const node = createNode({
      cluster: "shop",
      id,
      transport,
      storage: sqlite(`${folder}/${id}.db`),
      voters: VOTERS,
      logger: log,
    });
    const books = node.use(
      "books",
      internalObjects(Book, { copies }, { partitions: 4 }),
    );
    node.use("mails", jobs());
    const join = VOTERS.map((other) => `memory://${other}`);
    const started = node.start({ listen: `memory://${id}`, join });
    started.catch(() => {});
    return { books, log, started, [Symbol.asyncDispose]: () => node.close() };
  };
}

/** Leaves the files of a cluster in which only "a" and "b" have the line 2, and "a" has then lost its log. Its file has `table`. */
async function withLoss(
  table = "books",
): Promise<{ readonly path: string } & Disposable> {
  using live = tempFolder();
  const folder = tempFolder();
  const identity = { cluster: "shop", name: table };
  await (await sqlite(`${live.path}/a.db`).open(identity)).close();
  const start = clusterIn(live.path);
  await using a = start("a");
  await using b = start("b");
  const write = (line: number): Promise<unknown> =>
    Promise.all(KEYS.map((key) => a.books.get(key).write(line)));
  {
    await using c = start("c");
    await Promise.all([a, b, c].map(({ started }) => started));
    await write(1);
  }
  await write(2);
  await b[Symbol.asyncDispose]();
  // Another process copies the files of "a", as a read would drop its locks.
  const { success } = await new Deno.Command("cp", {
    args: ["-a", `${live.path}/.`, folder.path],
  }).output();
  assert(success);
  fs.rmSync(`${folder.path}/a.db-wal`);
  return folder;
}

Deno.test("a replica that has lost its log waits for the only other one with the last writes, and is filled again", async () => {
  using folder = await withLoss();
  const start = clusterIn(folder.path);
  const isMoved = (): boolean =>
    fs.readdirSync(folder.path).some((name) => name.includes("-lost-"));
  await using a = start("a");
  await using c = start("c");
  await eventually(() => a.log.of("warn").join().includes("lost commits"));
  const early = c.books.get("book 1", { timeout: 4_000 });
  await assertRejects(() => early.lines());
  assert(!isMoved());
  {
    await using b = start("b");
    await Promise.all([a, b, c].map(({ started }) => started));
    assertMatch(a.log.of("warn").join(), /gets its data from the other/);
    assert(isMoved());
    const read = KEYS.map((key) => a.books.get(key).lines());
    assertEquals(await Promise.all(read), KEYS.map(() => [1, 2]));
  }
});

Deno.test("a file with a loss stays in place if a feature has no other replicas", async () => {
  using folder = await withLoss();
  await using a = clusterIn(folder.path, 1)("a");
  await assertRejects(() => a.books.ready, StorageError, "lost commits");
  assertEquals(fs.readdirSync(folder.path).join().includes("-lost-"), false);
});

Deno.test("a file with a loss stays in place if it has a feature that is not mounted yet", async () => {
  using folder = await withLoss("settings");
  const start = clusterIn(folder.path);
  await using a = start("a");
  await using _b = start("b");
  await using _c = start("c");
  await assertRejects(() => a.books.ready, StorageError, "lost commits");
  assertEquals(fs.readdirSync(folder.path).join().includes("-lost-"), false);
});
