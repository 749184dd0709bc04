/** Labels behave the same in memory, on SQLite and on PostgreSQL. */
import { assert, assertEquals, assertRejects, fail } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import {
  memoryStorage,
  type Storage,
  type StoredTable,
} from "@devts/devts/storage";
import { sqlite } from "@devts/devts/storage/sqlite";
import {
  KeyedObject,
  type Labelled,
  type LabelOptions,
  type Labels,
  objects,
  SearchError,
  type Where,
} from "@devts/node/objects";
import { LabelClient } from "@devts/node/objects/internal";
import { addOutdatedEntries } from "../../node/objects/tests/_outdated_entries.ts";
import { eventually, Log } from "../../node/tests/_support.ts";
import { TestDatabase } from "./_database.ts";
import { operationsIn } from "./_operations.ts";
import { POSTGRES_BIN } from "./_server.ts";
import { postgres } from "./mod.ts";

class Order extends KeyedObject {
  /** Stores JSON, which keeps lone surrogates. */
  put(json: string): void {
    this.store.set("order", json);
  }
  refused(json: string): void {
    this.put(json);
    this.store.set<unknown>("other", undefined);
  }
  names(): string[] {
    return this.store.entries().map(([name]) => name);
  }
  erase(): void {
    this.store.clear();
  }
}

const OPTIONS: LabelOptions = {
  labels: (store): Labels =>
    JSON.parse(store.get<string>("order") ?? '{"state":"new"}'),
  indexes: [["state", "seller"]],
};
const TEXTS = [
  "",
  "a",
  "a\0",
  "a\uFFFD",
  "a\uD800",
  "a\x01",
  'a"]x/',
  "'; --",
  "%",
  "\\u0000",
  "=,",
  "😀".repeat(128),
];

async function keysOf(
  orders: Labelled,
  where: Where,
  limit = 4,
): Promise<string[]> {
  const keys: string[] = [];
  for (let after: string | null = ""; after !== null;) {
    const page: Awaited<ReturnType<Labelled["find"]>> = await orders.find(
      where,
      { limit, after },
    );
    assert(page.items.length === limit || page.next === null);
    keys.push(...page.items.map(({ key }) => key));
    after = page.next;
  }
  assertEquals(await orders.count(where), keys.length);
  return keys;
}

async function suite(
  test: Deno.TestContext,
  storage: () => Storage,
): Promise<void> {
  const listen = "tcp://127.0.0.1:0";
  {
    await using node = createNode({
      cluster: "shop",
      storage: storage(),
      logLevel: "none",
    });
    const plain = node.use("orders", objects(Order));
    await node.start({ listen });
    await plain.get("old").put('{"state":"old"}');
  }
  const logger = new Log();
  await using node = createNode({
    cluster: "shop",
    storage: storage(),
    logger,
  });
  const orders = node.use("orders", objects(Order, OPTIONS));
  await node.start({ listen });
  const put = (key: string, labels: object): Promise<void> =>
    orders.get(key).put(JSON.stringify(labels));

  await test.step("stored objects get their labels", async () => {
    await eventually(async () =>
      !(await orders.find({ state: "old" }, { partial: true })).isPartial
    );
    assertEquals(await keysOf(orders, { state: "old" }), ["old"]);
    assertEquals(await orders.get("old").names(), ["order"]);
  });
  await test.step("pages come newest first, with and without a combined index", async () => {
    const all = Array.from(
      { length: 120 },
      (_, n) => ({
        seller: n % 3,
        state: n % 2 ? "open" : "paid",
        rare: n % 17 === 0,
        $time: 1_000 - n,
      }),
    );
    await Promise.all(all.map((labels, n) => put(`o${n}`, labels)));
    for (
      const where of [
        { seller: 1 },
        { seller: 1, state: "open" },
        { rare: true, state: "paid" },
        { rare: false, seller: 2, state: "paid" },
        { seller: 9, rare: true },
      ]
    ) {
      const expected = all.flatMap((labels, n) =>
        Object.entries(where).every(([name, value]) =>
            Reflect.get(labels, name) === value
          )
          ? [`o${n}`]
          : []
      );
      assertEquals(await keysOf(orders, where), expected);
    }
    assertEquals(await orders.count({ seller: "1" }, { max: 7 }), 7);
  });
  await test.step("labels follow changes, undo and erasure, and a cursor survives them", async () => {
    const { next: after } = await orders.find({ seller: 0 }, { limit: 1 });
    await orders.get("o0").erase();
    await put("o3", { seller: 5 });
    await assertRejects(() => orders.get("o6").refused('{"seller":5}'));
    const { items } = await orders.find({ seller: 0 }, { limit: 1, after });
    assertEquals(items, [{
      key: "o6",
      labels: { rare: false, seller: 0, state: "paid" },
      time: 994,
    }]);
    assertEquals(await keysOf(orders, { seller: 5 }), ["o3"]);
    assertEquals(await orders.count({ state: "new" }), 0);
    assertEquals(await Array.fromAsync(orders.keys({ prefix: "o0" })), []);
  });
  await test.step("any text is a value of its own", async () => {
    await Promise.all(
      TEXTS.map((text, n) => put(`t\0é${n}`, { text, kind: "text", $time: 5 })),
    );
    for (const [n, text] of TEXTS.entries()) {
      const { items } = await orders.find({ text });
      assertEquals(items.map(({ key, labels }) => [key, labels.text]), [[
        `t\0é${n}`,
        text,
      ]]);
    }
    assertEquals(
      new Set(await keysOf(orders, { kind: "text" })).size,
      TEXTS.length,
    );
  });
  await test.step("a failed label fails no write, and only the searches that could miss its object", async () => {
    const rejects = async (where: Where): Promise<void> => {
      await assertRejects(() => orders.count(where), SearchError, "$error");
      const error = await assertRejects(() => orders.find(where), SearchError);
      assertEquals(error.reason, "labels");
      assert((await orders.find(where, { partial: true })).isPartial);
      await orders.count(where, { partial: true });
    };
    await put("long", { seller: 7, text: "x".repeat(257) });
    assertEquals(await keysOf(orders, { seller: 7 }), ["long"]);
    assertEquals(await keysOf(orders, { seller: 7, text: "x" }), []);

    await put("array", { seller: 8, state: ["open"] });
    await rejects({ state: "open" });
    await rejects({ seller: 8, state: "open" });
    assertEquals(await keysOf(orders, { seller: 8 }), ["array"]);
    assertEquals(await orders.count({ seller: 1, state: "open" }), 20);

    await put(
      "many",
      Object.fromEntries(Array.from({ length: 17 }, (_, n) => [`l${n}`, n])),
    );
    assertEquals(await keysOf(orders, { l15: 15 }), ["many"]);
    await rejects({ l16: 16 });

    await orders.get("thrown").put("no JSON");
    await rejects({ seller: 7 });
    const failed = await keysOf(orders, { $error: true });
    assertEquals(failed.sort(), ["array", "long", "many", "thrown"]);
    for (const key of failed) await put(key, { state: "fixed" });
    assertEquals(await orders.count({ state: "fixed" }), 4);
    assertEquals(orders.counters.labelErrors, 4);
    assert(
      logger.of("warn").some((line) =>
        line.includes('cannot label Order "long"')
      ),
    );
  });
  await test.step("malformed searches are refused", async () => {
    for (
      const where of [
        {},
        { seller: 1, state: undefined },
        { seller: NaN },
        { "a=": 1 },
        { text: "x".repeat(257) },
      ]
    ) {
      await assertRejects(
        () => orders.find(where as Where),
        TypeError,
        'Cannot search "orders"',
      );
    }
    for (const after of ["%", "abcd"]) {
      await assertRejects(
        () => orders.find({ seller: 1 }, { after }),
        TypeError,
        "next",
      );
    }
    await assertRejects(
      () => orders.find({ seller: 1 }, { limit: 1_001 }),
      RangeError,
    );
  });
  await test.step("tools search by the name of a feature", async () => {
    await put("x", { buyer: "ada", $time: 2 });
    await put("y", { buyer2: "ada", seller: "ada", $time: 3 });
    const client = await LabelClient.of(node);
    await eventually(async () =>
      (await client.features())[0]?.names.includes("buyer") === true
    );
    const [feature] = await client.features();
    assert(feature);
    assertEquals(feature.labelled, feature.partitions);
    assertEquals(
      (await client.withValue(feature, "ada")).items.map(({ key }) => key),
      ["y", "x"],
    );
    assertEquals<unknown>(
      (await client.find(feature, { buyer: "ada" })).items,
      [
        await client.labelsOf(feature, "x"),
      ],
    );
    assertEquals(await client.labelsOf(feature, "nobody"), null);
    const unset: Record<string, unknown> = { seller: 1, buyer: undefined };
    await assertRejects(
      () => client.count(feature, unset as Where),
      TypeError,
      "buyer",
    );
  });
}

Deno.test("labels in memory", async (test) => {
  const storage = memoryStorage();
  await suite(test, () => storage);
});

Deno.test("labels on SQLite", async (test) => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  await suite(test, () => sqlite(`${folder}/shop.db`));
});

Deno.test("labels on PostgreSQL", async (test) => {
  await using database = await TestDatabase.start();
  await suite(test, () => postgres(database.source));
  assertEquals(
    await database.sql(
      `select * from devts.labels where labels @> '{"buyer":"ada"}'`,
    ),
    [{
      cluster: "shop",
      name: "orders",
      key: "x",
      time: new Date(2),
      labels: { buyer: "ada" },
    }],
  );
  assertEquals(
    await database.sql(`select "row" from devts.objects where key = 'x'`),
    [{ row: "order" }],
  );
  assertEquals(
    await database.sql("select from devts.label_entries where key = 'o0'"),
    [],
  );
});

Deno.test(
  "a search on PostgreSQL is one statement if a fifth of the entries match",
  {
    ignore: POSTGRES_BIN === undefined,
  },
  async () => {
    await using database = await TestDatabase.start();
    await using stack = new AsyncDisposableStack();
    const pool = stack.adopt(
      new pg.Pool({ connectionString: String(database.source) }),
      (pool) => pool.end(),
    );
    const steps: [size: number, rows: number][] = [];
    const query = (text: string, values: string[] = []): Promise<unknown> => {
      for (const [name, args] of operationsIn(values)) {
        if (name !== "find_labels") continue;
        const { terms, size, rows } = JSON.parse(args);
        if (terms.length > 1) steps.push([size, rows]);
      }
      return pool.query(text, values);
    };
    await using node = createNode({
      cluster: "shop",
      storage: postgres({ query }),
      logLevel: "none",
    });
    const orders = node.use("orders", objects(Order, OPTIONS));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    await Promise.all(
      Array.from({ length: 300 }, (_, n) =>
        orders.get(`${n}`).put(
          JSON.stringify({ a: n % 2, b: n % 2, c: n % 5, d: n % 6, $time: n }),
        )),
    );
    const stepsOf = async (where: Where, limit: number): Promise<unknown> => {
      // The first search may repeat a step, as it meets a new table.
      await orders.find(where, { limit });
      steps.length = 0;
      await orders.find(where, { limit });
      return steps;
    };
    assertEquals(await stepsOf({ c: 0, d: 0 }, 4), [[25, 5]]);
    // A longer search starts over with the steps of disks, so that it reaches its limits at the same entries.
    assertEquals(
      await stepsOf({ a: 0, b: 1 }, 1),
      [10, 2, 8, 32, 128].map((size) => [size, 2]),
    );
  },
);

Deno.test("outdated entries of a SQLite replica do not make a search skip too many keys", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const logger = new Log();
  const voters = ["a", "b", "c"];
  const tables: StoredTable[] = [];
  const seeds: string[] = [];
  const servers = [];
  for (const id of voters) {
    const storage = sqlite(`${folder}/${id}.db`);
    const open = storage.open.bind(storage);
    storage.open = async (options) => {
      const table = await open(options);
      if (options.name === "orders") tables.push(table);
      return table;
    };
    const node = stack.use(
      createNode({ cluster: "shop", id, voters, storage, logger }),
    );
    servers.push({ node, orders: node.use("orders", objects(Order, OPTIONS)) });
    seeds.push(await node.listen("tcp://127.0.0.1:0"));
  }
  await Promise.all(servers.map(({ node }) => node.start({ join: seeds })));
  const [{ orders } = fail()] = servers;
  const labels = { a: 1, b: 1 };
  for (const [key, $time] of [["new", 900], ["old", 1]] as const) {
    await orders.get(key).put(JSON.stringify({ ...labels, $time }));
  }
  // Each replica has missed the erasure of other keys, so any majority reports some.
  await eventually(() => tables.length === voters.length);
  for (const [n, table] of tables.entries()) {
    const keys = Array.from({ length: 60 }, (_, i) => `erased ${n} ${i}`);
    await addOutdatedEntries(table, keys, labels, 2);
  }
  assertEquals(await keysOf(orders, labels, 1), ["new", "old"]);
  assertEquals(
    logger.of("warn").filter((line) => line.includes("indexes")),
    [],
  );
});
