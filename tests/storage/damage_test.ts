/** Servers whose SQLite files have flipped bits. */
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import { objects } from "@devts/devts/objects";
import { map } from "@devts/devts/state";
import {
  memoryStorage,
  type Storage,
  StorageError,
} from "@devts/devts/storage";
import { isDamage } from "../../node/objects/tests/_internals.ts";
import { sqlite } from "@devts/devts/storage/sqlite";
import {
  assert,
  assertEquals,
  AssertionError,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import {
  inspectorOf,
  metricsOf,
  readView,
  viewOf,
} from "../../devts/inspect/_internals.ts";
import { Book, KEYS, VOTERS } from "../../node/objects/tests/_servers.ts";
import { flip, flipEach, tempFolder } from "../../node/storage/_files.ts";
import { Log } from "../../node/tests/_support.ts";
import { seededRandom } from "@devts/routing/testing";
import { fileServers } from "../harness/_file_servers.ts";
import { testSeeds } from "../harness/seeds.ts";

const LINES = Array.from({ length: 20 }, (_, n) => 1_000 + n);

/** Matches the stored line 1001. */
const LINE = /\xcd.\xe9/g;

type Files = ReadonlyMap<string, Uint8Array>;

/** Returns the files of servers that have written all lines: after a kill, and after a clean stop. */
async function written(
  voters: readonly string[],
): Promise<{ killed: Files; closed: Files }> {
  using folder = tempFolder();
  const read = (): Files =>
    new Map(
      fs.readdirSync(folder.path).map((
        name,
      ) => [name, fs.readFileSync(`${folder.path}/${name}`)]),
    );
  let killed: Files;
  {
    using servers = fileServers(folder.path, 1, voters);
    await servers.start(...voters);
    await servers.pass(5_000);
    for (const line of LINES) await servers.write("a", line);
    killed = read();
    await servers.drain(...voters);
  }
  return { killed, closed: read() };
}

function folderWith(files: Files): ReturnType<typeof tempFolder> {
  const folder = tempFolder();
  for (const [name, bytes] of files) {
    fs.writeFileSync(`${folder.path}/${name}`, bytes);
  }
  return folder;
}

const three = await written(VOTERS);

/** Checks that all books are right: beside the damaged server "a", and after it has got an empty file. */
async function assertUnspoiled(folder: string, seed: number): Promise<void> {
  using servers = fileServers(folder, seed);
  await servers.launch(...VOTERS);
  await servers.pass(5_000);
  assertEquals(await servers.read("b"), KEYS.map(() => LINES));
  await servers.write("c", 1);
  servers.crash("a");
  for (const end of ["", "-wal"]) {
    fs.rmSync(`${folder}/a.db${end}`, { force: true });
  }
  await servers.start("a");
  assertEquals(await servers.read("a"), KEYS.map(() => [...LINES, 1]));
}

testSeeds(
  "a flipped bit on one of three replicas gives no wrong answer, and loses no write",
  4,
  async (seed) => {
    const random = seededRandom(seed);
    const isKilled = seed % 4 === 0;
    using folder = folderWith(isKilled ? three.killed : three.closed);
    const path = `${folder.path}/a.db${isKilled ? "-wal" : ""}`;
    // Most zeros are free space.
    const bytes = fs.readFileSync(path);
    let at: number;
    do at = Math.floor(random() * bytes.length); while (
      !bytes.subarray(at, at + 8).some(Boolean)
    );
    flip(path, at, Math.floor(random() * 8));
    await assertUnspoiled(folder.path, seed);
  },
);

Deno.test("a flipped bit in each object of one replica spoils nothing, but does without checksums", async () => {
  const run = async (sql: string): Promise<void> => {
    using folder = folderWith(three.closed);
    {
      using tool = new DatabaseSync(`${folder.path}/a.db`);
      tool.exec(sql);
    }
    flipEach(`${folder.path}/a.db`, LINE, 3);
    await assertUnspoiled(folder.path, 1);
  };
  await run("");
  await assertRejects(
    () => run('UPDATE "state:books" SET sum = NULL'),
    AssertionError,
  );
});

Deno.test("a server that cannot open its file loses its partitions without a call", async () => {
  using folder = folderWith(three.killed);
  flip(`${folder.path}/a.db-wal`, 100);
  using servers = fileServers(folder.path);
  await servers.launch(...VOTERS);
  await assertRejects(
    () => servers.settle(servers.get("a").books.ready),
    StorageError,
  );
  await servers.pass(10_000);
  const owned = (id: string): number =>
    servers.get(id).books.counters.ownedPartitions;
  assertEquals(owned("b") + owned("c"), 12);
});

Deno.test("a single server refuses a damaged object, and serves the others", async () => {
  const { closed } = await written(["a"]);
  for (const part of [/k\w{4}\/book 3./gs, /:book 3.line\/[^/]*?\xcd.\xe9/g]) {
    using folder = folderWith(closed);
    flipEach(`${folder.path}/a.db`, part);
    using servers = fileServers(folder.path, 1, ["a"]);
    await servers.start("a");
    const { books } = servers.get("a");
    const answers = await servers.settle(Promise.all(
      KEYS.map((key) =>
        books.get(key, { timeout: 4_000 }).lines().catch(isDamage)
      ),
    ));
    assertEquals(answers, KEYS.map((key) => key === "book 3" || LINES));
    await servers.settle(books.get("book 4").write(1));
  }
});

Deno.test("the error of a call names the damaged file", async () => {
  using folder = tempFolder();
  const path = `${folder.path}/shop.db`;
  {
    await using node = createNode({ cluster: "shop", storage: sqlite(path) });
    await node.use("books", objects(Book)).get("one").write(1_001);
  }
  flipEach(path, /:one.line\/[^/]*?\xcd.\xe9/g);
  const logger = new Log();
  await using node = createNode({
    cluster: "shop",
    storage: sqlite(path),
    logger,
  });
  const books = node.use("books", objects(Book));
  await assertRejects(
    () => books.get("one").lines(),
    StorageError,
    "shop.db: it is damaged",
  );
  assertStringIncludes(logger.of("warn").join(), "shop.db is damaged");
});

Deno.test("the timeout of a search names the damaged file", async () => {
  using folder = tempFolder();
  const path = `${folder.path}/shop.db`;
  const labels = (): { shelf: string } => ({ shelf: "top" });
  {
    await using node = createNode({ cluster: "shop", storage: sqlite(path) });
    const books = node.use("books", objects(Book, { labels }));
    await books.get("one").write(1);
    assertEquals(await books.count(labels()), 1);
  }
  flipEach(path, /l\["top"\].*?one/gs, 0, 2);
  await using node = createNode({
    cluster: "shop",
    storage: sqlite(path),
    logLevel: "none",
  });
  const books = node.use("books", objects(Book, { labels, timeout: 3_000 }));
  await books.ready;
  await assertRejects(() => books.count(labels()), Error, "shop.db is damaged");
});

Deno.test("a call outlasts a malformed answer of another storage", async () => {
  const inner = memoryStorage();
  let reads = 0;
  const storage: Storage = {
    async open(...args) {
      const table = await inner.open(...args);
      const list = table.list?.bind(table);
      assert(list);
      table.list = (prefix, after) =>
        prefix.includes("one") && reads++ === 0
          ? Promise.reject(new StorageError("malformed", "a cut response"))
          : list(prefix, after);
      return table;
    },
  };
  {
    await using node = createNode({ cluster: "shop", storage: inner });
    await node.use("books", objects(Book)).get("one").write(1_001);
  }
  await using node = createNode({ cluster: "shop", storage, logLevel: "none" });
  assertEquals(await node.use("books", objects(Book)).get("one").lines(), [
    1_001,
  ]);
  assert(reads > 1);
});

Deno.test("lost commits show in the log, the metrics and the dashboard, and need acceptLoss once", async () => {
  using folder = tempFolder();
  const [first, path] = [`${folder.path}/first.db`, `${folder.path}/shop.db`];
  {
    await using node = createNode({ cluster: "shop" });
    const cart = node.use("cart", map<number>({ storage: sqlite(first) }));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    for (const key of ["apples", "pears", "plums"]) {
      await cart.set(key, 1, { durability: "fsync" });
    }
    for (const end of ["", "-wal"]) fs.copyFileSync(first + end, path + end);
  }
  flip(`${path}-wal`, fs.readFileSync(`${path}-wal`).indexOf("pears"));
  {
    const logger = new Log();
    await using node = createNode({ cluster: "shop", logger });
    node.use("cart", map<number>({ storage: sqlite(path) }));
    inspect(node);
    await assertRejects(
      () => node.start({ listen: "tcp://127.0.0.1:0" }),
      StorageError,
      "acceptLoss: true",
    );
    const problem = /shop\.db is damaged: .* move its files .*acceptLoss/;
    assertMatch(logger.of("warn").join(), problem);
    assertStringIncludes(
      await metricsOf(node),
      `devts_damaged_file{file="${path}"} 1`,
    );
    const view = viewOf(node, inspectorOf(node).queues.service.scope);
    assertMatch(String(readView(JSON.stringify(view))?.damage), problem);
  }
  for (const acceptLoss of [true, false]) {
    const logger = new Log();
    await using node = createNode({ cluster: "shop", logger, acceptLoss });
    const storage: Storage = {
      open(identity, given) {
        assertEquals(Reflect.ownKeys(identity), ["cluster", "name"]);
        return sqlite(path).open({ ...identity }, given);
      },
    };
    const cart = node.use("cart", map<number>({ storage }));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    assert(cart.has("apples") && !cart.has("plums"));
    assertEquals(logger.of("warn").join().includes("lost commits"), acceptLoss);
  }
});
