/** Compacted topics and their views, on each storage. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { z } from "zod";
import { createNode } from "@devts/devts";
import { backup, restore } from "@devts/devts/backup";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage, type Storage } from "@devts/devts/storage";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { MemoryFile } from "../../backup/_memory_file.ts";
import { backupWith } from "../../backup/backup.ts";
import { restoreWith } from "../../backup/restore.ts";
import { Postgres, POSTGRES_BIN, sql } from "../../postgres/_server.ts";
import { type Topic, topic, TopicError, type ViewChange } from "../mod.ts";
import { define } from "../../define/mod.ts";
import {
  assertRefuses,
  consumerOf,
  range,
  type Started,
  started,
} from "./_support.ts";
import { World } from "./_world.ts";

type Text = string | undefined;

const COMPACT = { compact: true, maxAge: 1_000 };
const SMALL = { ...COMPACT, maxBytes: 2 ** 20 };

function tempFolder(): AsyncDisposable & { readonly path: string } {
  const path = Deno.makeTempDirSync();
  return {
    path,
    [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }),
  };
}

async function untilCompacted(events: Topic<Text>): Promise<void> {
  await eventually(async () => {
    const { compacted, end } = await events.stats();
    return compacted === end;
  });
}

/** Gives the keys `k0` to `k14` values that take more than the `maxBytes` of `SMALL`. */
async function overfill(events: Topic<Text>): Promise<void> {
  const large = (n: number) => ({ key: `k${n}`, data: "x".repeat(100_000) });
  for (const n of range(0, 10)) await events.publishMany([large(n)]);
  await events.publishMany(range(10, 15).map(large));
  await untilCompacted(events);
}

function untilRoom(events: Topic<Text>): Promise<void> {
  return eventually(() =>
    events.publish("1", { key: "bob" }).then(() => true, () => false)
  );
}

function entriesOf(events: Topic<Text>): Promise<[string, Text][]> {
  const all = events.read({ follow: false });
  return Array.fromAsync(all, ({ key, data }): [string, Text] => [key, data]);
}

/** Compacts 1,000 keys of 1 KB, and checks readers, consumers and views after a restart and after a restore. */
async function checkStorage(storageOf: () => Storage): Promise<void> {
  await using folder = tempFolder();
  const file = `${folder.path}/backup.devts`;
  const open = (storage: Storage): Promise<Started<Text>> =>
    started<Text>(COMPACT, storage);
  const state = new Map<string, Text>();
  let early: string;
  {
    await using one = await open(storageOf());
    const { events } = one;
    using view = await events.view();
    for (const n of range(0, 30)) {
      const messages = range(0, 100).map((i) => ({
        key: `k${(n * 100 + i) * 7 % 1_000}`,
        data: (n + i) % 9 === 0 ? undefined : `${n}`.padEnd(1_000),
      }));
      await events.publishMany(messages);
      for (const { key, data } of messages) {
        state.delete(key);
        if (data) state.set(key, data);
      }
    }
    early = await events.cursorAt("end");
    await events.publish(undefined, { key: "gone" });
    await untilCompacted(events);
    await view.sync();
    assertEquals(new Map<string, Text>(view), state);
    await backup(one.node, file);
  }
  const check = async (
    { events, log, consume }: Started<Text>,
  ): Promise<void> => {
    assertEquals(await entriesOf(events), [...state]);
    const handled = new Map<string, Text>();
    consume("index", (data, { key }) => void handled.set(key, data));
    await eventually(() => handled.size === state.size);
    await eventually(async () => (await consumerOf(events)).position === 3_001);
    assertEquals(handled, state);
    await eventually(() =>
      events.cursorAt({ after: early }).then(() => false, () => true)
    );
    await assertRefuses("trimmed", events.read({ after: early }).next());
    await assertRefuses("trimmed", events.read({ from: 5 }).next());
    assertEquals(log.of("error"), []);
  };
  {
    await using two = await open(storageOf());
    await check(two);
  }
  await using three = await open(memoryStorage());
  using view = await three.events.view();
  await restore(three.node, file);
  await check(three);
  await eventually(() => view.size === state.size);
}

Deno.test("a SQLite file keeps the latest message of each key", async () => {
  await using folder = tempFolder();
  await checkStorage(() => sqlite(`${folder.path}/app.db`));
});

Deno.test({
  name: "PostgreSQL keeps the latest message of each key, and SQL erases one",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start();
    const { url } = database;
    await checkStorage(() => postgres(url));

    await using node = createNode({ cluster: "shop", storage: postgres(url) });
    const schema = z.object({ name: z.string() });
    const users = node.use(
      "users",
      topic({ ...COMPACT, schema, compact: true }),
    );
    await node.start({ listen: "tcp://127.0.0.1:0" });
    await users.publish({ name: "Ada Lovelace" }, { key: "ada" });
    await users.publish({ name: "Bob" }, { key: "bob" });
    using view = await users.view();
    const copies = async (): Promise<number> =>
      (await sql(url, "select from devts.rows where value like '%Lovelace%'"))
        .length;
    assert(await copies() > 0);
    await sql(url, "select devts.publish('shop', 'users', null::jsonb, 'ada')");
    await view.sync();
    assertEquals([...view], [["bob", { name: "Bob" }]]);
    await eventually(async () => await copies() === 0);
  },
});

Deno.test({
  name:
    "deletions make room in a full topic, from SQL and behind waiting values",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start();
    const { url } = database;
    await using node = createNode({ cluster: "shop", storage: postgres(url) });
    const events = node.use("events", topic<Text>(SMALL));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    const insert = (json: string, key: string): Promise<unknown> =>
      sql(
        url,
        `select devts.publish('shop', 'events', ${json}::jsonb, '${key}')`,
      );
    await overfill(events);
    using view = await events.view();
    await insert("null", "k0");
    await view.sync();
    assert(!view.has("k0"));

    await insert(`'"is committed"'`, "ada");
    await assertRefuses("full", events.publish("1", { key: "bob" }));
    await Promise.all([
      assertRefuses("full", events.publish("1", { key: "bob" })),
      events.publish(undefined, { key: "k1", expect: view.cursor }),
      assertRefuses("full", events.publish("1", { key: "bob" })),
    ]);
    for (const n of range(2, 14)) await insert("null", `k${n}`);
    await view.sync();
    assertEquals([...view.keys()].sort(), ["ada", "k14"]);
    await untilRoom(events);
  },
});

Deno.test("deletions make room in a full topic, from an object and behind its values", async () => {
  class Writer extends KeyedObject {
    write(key: string, value: string | null): void {
      this.publish(events, value ?? undefined, { key });
    }
  }
  const logger = new Log();
  const storage = memoryStorage();
  await using node = createNode({ cluster: "shop", storage, logger });
  const events = node.use("events", topic<Text>(SMALL));
  const writers = node.use("writers", objects(Writer));
  await node.start({ listen: "tcp://127.0.0.1:0" });
  await overfill(events);

  await writers.get("w").write("ada", "is committed");
  for (const n of range(0, 14)) await writers.get("w").write(`k${n}`, null);
  await writers.delivered("w");
  using view = await events.view();
  assertEquals([...view.keys()].sort(), ["ada", "k14"]);
  await untilRoom(events);
  const warnings = logger.of("warn").filter((line) =>
    /latest values/.test(line)
  );
  assertEquals(warnings.length, 1);
});

Deno.test("values from an object wait once a compacted topic has twice its maxBytes", async () => {
  class Writer extends KeyedObject {
    write(first: number, end: number): void {
      for (const n of range(first, end)) {
        this.publish(events, "x".repeat(100_000), { key: `k${n}` });
      }
    }
  }
  const storage = memoryStorage();
  await using node = createNode({
    cluster: "shop",
    storage,
    logger: new Log(),
  });
  const events = node.use("events", topic<Text>(SMALL));
  const writers = node.use("writers", objects(Writer));
  await node.start({ listen: "tcp://127.0.0.1:0" });
  await overfill(events);
  await writers.get("w").write(15, 22);
  await writers.delivered("w");
  await untilCompacted(events);

  await writers.get("w").write(22, 23);
  await assertRejects(() => writers.delivered("w"), Error, "maxBytes");
});

Deno.test("the values of a view cannot be changed in place", async () => {
  await using one = await started<{ tags: string[] } | undefined>(COMPACT);
  await one.events.publish({ tags: ["new"] }, { key: "tea" });
  using view = await one.events.view();
  assertThrows(() => view.get("tea")?.tags.push("red"), TypeError);
  assertEquals(view.get("tea"), { tags: ["new"] });
});

Deno.test("on replicas, a slow backup stays whole while passes are due and the owner fails", async () => {
  const world = await World.start(define, { options: () => COMPACT });
  const { clock } = world;
  const keys = range(0, 400).map((n) => `k${n}`);
  const write = async (): Promise<void> => {
    for (let at = 0; at < keys.length; at += 10) {
      const some = keys.slice(at, at + 10);
      await world.settle(world.publish(world.at("w"), some, { length: 3_000 }));
    }
  };
  const entries = async (): Promise<unknown> => {
    using view = await world.settle(world.at("x").events.view());
    return Array.from(view, ([key, [name]]) => [key, name]);
  };
  await write();
  await clock.pass(10_000);
  const saved = await entries();

  const file = new MemoryFile();
  const resumed = Promise.withResolvers<void>();
  let isPaused = false;
  const sink = await file.create();
  file.create = () =>
    Promise.resolve({
      ...sink,
      async append(parts) {
        isPaused ||= sink.size > 100_000;
        if (isPaused) await resumed.promise;
        await sink.append(parts);
      },
    });
  const { node } = world.at("x");
  const done = backupWith(file, node, "file", {});
  await clock.passUntil(() => isPaused);
  world.crash(world.owner, 5_000);
  await clock.pass(20_000);
  await write();
  await clock.pass(20_000);
  resumed.resolve();
  await world.settle(done);
  await clock.pass(20_000);
  const { compacted } = await world.settle(world.at("x").events.stats());
  assertEquals(compacted, 800);
  await world.settle(restoreWith(file, node, "file", { overwrite: true }));
  assertEquals(await entries(), saved);
});

Deno.test("a view that compaction has passed loads again, and reports what was deleted", async () => {
  const world = await World.start(define, { options: () => COMPACT });
  const w = world.at("w");
  await world.settle(world.publish(w, ["ada", "bob"]));
  const view = await world.settle(w.events.view());
  const changes: string[] = [];
  view.onChange(({ key, value }) => changes.push(`${key} ${value?.[0]}`));
  world.cut(w);
  const events: Topic<unknown> = world.owner.events;
  await world.settle(events.publish(undefined, { key: "ada" }));
  await world.settle(world.publish(world.owner, ["eve"]));
  const failed = assertRejects(() => view.sync());
  await world.settle(failed);
  assertEquals([...view.keys()], ["ada", "bob"]);
  world.network.healAll();
  await world.clock.passUntil(() => view.has("eve"), 60_000);
  assertEquals(changes, ["ada undefined", "eve test/3"]);
});

Deno.test("the owner decides whether a consumer may skip into the compacted messages", async () => {
  const world = await World.start(define, { options: () => COMPACT });
  const { events } = world.owner;
  await world.settle(world.publish(world.owner, ["ada", "bob", "eve"]));
  await world.clock.pass(20_000);
  const index = events.consumer("index");
  await world.settle(index.seek("start"));
  await world.settle(
    assertRejects(() => index.seek(1), TopicError, "only begin at"),
  );
});

Deno.test("a view reports changes after their whole commit, and survives a listener that throws", async () => {
  await using one = await started<Text>({ compact: true });
  const { events, log } = one;
  await events.publish("1", { key: "ada" });
  using view = await events.view();
  const changes: (ViewChange<string> & { size: number })[] = [];
  const failing = view.onChange(() => Promise.reject(new Error("broken")));
  view.onChange((change) => changes.push({ ...change, size: view.size }));
  await events.publishMany([
    { key: "bob", data: "2" },
    { key: "unknown", data: undefined },
    { key: "ada", data: undefined },
  ]);
  await eventually(() => changes.length === 2);
  assertEquals(changes, [
    { key: "bob", value: "2", previous: undefined, size: 1 },
    { key: "ada", value: undefined, previous: "1", size: 1 },
  ]);
  failing[Symbol.dispose]();
  await events.publish("3", { key: "bob", expect: view.cursor });
  await view.sync();
  assertEquals(view.get("bob"), "3");
  assertEquals(log.of("error").length, 2);
  view[Symbol.dispose]();
  await assertRejects(() => view.sync(), TypeError, "disposed");
  assertThrows(() => view.get("bob"), TypeError, "disposed");
});

Deno.test("a view above its maxBytes fails, after a warning", async () => {
  await using one = await started<Text>({ compact: true });
  const { events, log } = one;
  const write = (key: string, length: number): Promise<number> =>
    events.publish("x".repeat(length), { key });
  using view = await events.view({ maxBytes: 10_000 });
  for (const _ of range(0, 5)) await write("ada", 8_000);
  await view.sync();
  assert(view.bytes > 8_000 && view.bytes < 8_200);
  assertStringIncludes(log.of("warn").join(), "fails above that");
  await write("bob", 2_000);
  await assertRefuses("full", view.sync());
  assertThrows(() => view.get("ada"), TopicError, "raise maxBytes");
  assertEquals(log.of("error").length, 1);
  await assertRefuses("full", events.view({ maxBytes: 10_000 }));
});

Deno.test("the maxBytes of a view applies to the live keys, not to their history", async () => {
  await using one = await started<Text>({ compact: true });
  const { events, log } = one;
  const value = "x".repeat(100_000);
  for (const n of range(0, 40)) await events.publish(value, { key: `k${n}` });
  await assertRefuses("full", events.view({ maxBytes: 1_000_000 }));
  for (const n of range(1, 39)) {
    await events.publish(undefined, { key: `k${n}` });
  }
  using view = await events.view({ maxBytes: 1_000_000 });
  assertEquals([...view], [["k0", value], ["k39", value]]);
  assert(view.bytes < 201_000);
  assertEquals(log.of("warn"), []);
});

Deno.test("a view that catches up may pass its maxBytes on the way", async () => {
  const options = () => ({ compact: true });
  const world = await World.start(define, { options });
  const w = world.at("w");
  const view = await world.settle(w.events.view({ maxBytes: 100_000 }));
  world.cut(w);
  const keys = range(0, 400).map((n) => `k${n}`);
  for (let at = 0; at < keys.length; at += 10) {
    const some = keys.slice(at, at + 10);
    await world.settle(world.publish(world.owner, some, { length: 3_000 }));
  }
  const events: Topic<unknown> = world.owner.events;
  const deletions = keys.slice(0, -1).map((key) => ({ key, data: undefined }));
  await world.settle(events.publishMany(deletions));
  world.network.healAll();
  await world.clock.passUntil(
    () => view.has("k399") && view.size === 1,
    60_000,
  );
});

Deno.test("a view ends with its node", async () => {
  await using one = await started<Text>({ compact: true });
  await one.events.publish("1", { key: "ada" });
  const view = await one.events.view();
  await one.node.close();
  await assertRejects(() => view.sync());
  assertThrows(() => view.get("ada"), Error, "closed");
});

Deno.test("sync rejects after timeout, although each read is in time", async () => {
  const options = () => ({ compact: true, timeout: 5_000 });
  const world = await World.start(define, { options });
  const { owner, network } = world;
  const w = world.at("w");
  const view = await world.settle(w.events.view());
  world.cut(w);
  for (const n of range(0, 200)) {
    const keys = range(0, 10).map((i) => `k${n}/${i}`);
    await world.settle(world.publish(owner, keys, { length: 3_000 }));
  }
  network.healAll();
  network.shape({ latency: 500 }, { from: owner.id, to: "w" });
  await world.clock.passUntil(() => view.size > 0, 60_000);
  await world.settle(assertRejects(() => view.sync(), Error, "not caught up"));
  await world.clock.passUntil(() => view.size === 2_000, 120_000);
});

Deno.test("a topic that has expired messages before can be compacted", async () => {
  await using folder = tempFolder();
  const storage = (): Storage => sqlite(`${folder.path}/app.db`);
  {
    await using plain = await started<Text>({ maxAge: 1_000 }, storage());
    await plain.events.publish("0", { key: "old" });
    await eventually(async () => (await plain.events.stats()).start === 1);
  }
  await using one = await started<Text>(COMPACT, storage());
  const { events } = one;
  await events.publish("1", { key: "ada" });
  using view = await events.view();
  assertEquals([...view], [["ada", "1"]]);
  await untilCompacted(events);
  assertEquals(await entriesOf(events), [["ada", "1"]]);
  const since = events.read({ from: new Date(0), follow: false });
  assertEquals(await Array.fromAsync(since, ({ position }) => position), [1]);
});

Deno.test("what compaction cannot keep is refused", async () => {
  assertThrows(
    () => topic({ compact: true, maxAge: Infinity }),
    RangeError,
    "must be finite",
  );
  await using plain = await started<Text>();
  await assertRejects(() => plain.events.view(), TypeError, "compact: true");
  await using one = await started<Text>({ compact: true });
  await assertRejects(() => one.events.publish("1"), TypeError, "needs a key");
  await assertRejects(() => one.events.view({ maxBytes: 0 }), RangeError);
});

Deno.test("a view that loads again reports exactly the values of Temporal that have changed", async () => {
  const world = await World.start(define, { options: () => COMPACT });
  const w = world.at("w");
  const events: Topic<unknown> = world.owner.events;
  const publish = (key: string, day: number): Promise<unknown> =>
    world.settle(
      events.publish([new Temporal.PlainDate(2030, 1, day)], { key }),
    );
  for (const key of ["gone", "same", "other"]) await publish(key, 1);
  const view = await world.settle(w.events.view());
  const changed: string[] = [];
  view.onChange(({ key }) => changed.push(key));
  world.cut(w);
  await world.settle(events.publish(undefined, { key: "gone" }));
  await publish("same", 1);
  await publish("other", 2);
  await world.settle(assertRejects(() => view.sync()));
  world.network.healAll();
  await world.clock.passUntil(() => !view.has("gone"), 60_000);
  assertEquals(changed, ["gone", "other"]);
});
