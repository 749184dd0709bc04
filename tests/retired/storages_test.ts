/** `devts features` on SQLite and PostgreSQL. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { define, mount, PermanentError } from "@devts/devts/define";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import type { Node } from "@devts/node";
import { coordination } from "@devts/node/coordination";
import {
  AdminClient,
  InventoryClient,
  isOk,
} from "@devts/node/objects/internal";
import type { Storage } from "@devts/node/storage";
import { type Result, run } from "../../devts/cli/_run.ts";
import { TestDatabase } from "../../devts/postgres/_database.ts";
import { eventually } from "../../node/tests/_support.ts";
import { SECRET, shopOf } from "./_shop.ts";

const RETIRED = ["accounts", "clicks/topic", "mails/jobs", "orders/workflow"];
const LISTEN = { listen: "tcp://127.0.0.1:0" };

function nodeOf(storage: Storage, cluster = "shop"): Node {
  return createNode({ cluster, storage, logLevel: "none" });
}

function devts(node: Node, ...args: string[]): Promise<Result> {
  return run(
    "features",
    ...args,
    "--join",
    node.addresses[0] ?? "",
    "--cluster",
    node.cluster,
  );
}

type Topic = ReturnType<ReturnType<typeof shopOf>["clicks"]>;

/** Stores data in all features, and checks that they begin empty. Resolves to a fencing token. */
async function fill(
  node: Node,
  more?: (clicks: Topic) => Promise<void>,
): Promise<number> {
  await using _ = node;
  const shop = shopOf(node);
  const [accounts, clicks, mails] = [
    shop.accounts(),
    shop.clicks(),
    shop.mails(),
  ];
  const orders = shop.orders(mails);
  await node.start(LISTEN);
  assertEquals(await accounts.get("ada").deposit(6_000), 6_000);
  await accounts.get("bob", { idempotencyKey: "1" }).deposit();
  await orders.start(SECRET, { id: "17" });
  await eventually(async () => (await mails.counts()).waiting === 1);
  await clicks.consumer("idle").seek("start");
  for (let n = 0; n < 3; n++) await clicks.publish(SECRET);
  await more?.(clicks);
  return await accounts.get("ada").fence();
}

/** Lists the retired features, and deletes them with an interruption and a restart. */
async function retire(storage: () => Storage): Promise<void> {
  for (const round of [1, 2]) {
    await using node = nodeOf(storage());
    // SQLite stores this name in another way, as it differs from an earlier one only in case.
    const kept = shopOf(node).accounts("ACCOUNTS");
    await node.start(LISTEN);
    const list = async (): Promise<string[]> =>
      (await devts(node, "list")).out.trim().split("\n").slice(1).map((line) =>
        line.split(/ +/).toSpliced(4, 1).join(" ")
      );
    if (round === 2) {
      assertEquals((await devts(node, "delete", ...RETIRED, "--yes")).code, 0);
      assertEquals(await list(), ["ACCOUNTS objects used 1 1 0"]);
      assertMatch(
        (await devts(node, "delete", "mails/jobs")).out,
        /Nothing is stored/,
      );
      return;
    }
    assertEquals(await list(), [
      "ACCOUNTS objects used 0 0 0",
      "accounts objects unused 2 2 0",
      "clicks/topic topic unused 1 3 0",
      "mails/jobs queue unused 1 1 0",
      "orders/workflow workflow unused 1 1 0",
    ]);
    assertMatch(
      (await devts(node, "delete", "ACCOUNTS", "--yes")).errors,
      /in use/,
    );
    assertMatch(
      (await devts(node, "delete", "mails/jobs", "--yes")).errors,
      /awaits it/,
    );
    if (!Deno.stdin.isTerminal()) {
      assertMatch(
        (await devts(node, "delete", "clicks/topic")).errors,
        /3 unhandled messages.*Pass --yes/s,
      );
    }
    const deletion = await new InventoryClient(await AdminClient.of(node))
      .prepare(RETIRED);
    await assertRejects(
      () => deletion.run((bytes) => assert(bytes === 0, "killed")),
      Error,
      "killed",
    );
    await kept.get("eve").deposit(0);
  }
}

Deno.test("a deletion leaves nothing in a SQLite file", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const path = `${folder}/shop.db`;
  const token = await fill(nodeOf(sqlite(path)));
  await retire(() => sqlite(path));
  assertEquals(
    (await Deno.readTextFile(path)).match(
      `${SECRET}|accounts|clicks|mails|orders`,
    )?.[0],
    undefined,
  );
  assert(await fill(nodeOf(sqlite(path))) > token);
});

Deno.test("the fencing tokens of locks keep rising after a deletion in a SQLite file", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const tokenOfRun = async (): Promise<number> => {
    await using node = nodeOf(sqlite(`${folder}/shop.db`));
    const one = node.use("one", coordination());
    await node.start(LISTEN);
    assertEquals(await one.add("runs", 1), 1);
    await using lock = await one.lock("export");
    return lock.token;
  };
  const token = await tokenOfRun();
  {
    await using node = nodeOf(sqlite(`${folder}/shop.db`));
    shopOf(node).accounts();
    await node.start(LISTEN);
    assertEquals((await devts(node, "delete", "one", "--yes")).code, 0);
  }
  assert(await tokenOfRun() > token);
});

Deno.test("PostgreSQL", async (t) => {
  await using database = await TestDatabase.start();
  const { source } = database;

  await t.step(
    "a deletion leaves nothing, and spares another cluster",
    async () => {
      await using stack = new AsyncDisposableStack();
      const db = typeof source === "string"
        ? stack.adopt(
          new pg.Pool({ connectionString: source }),
          (pool) => pool.end(),
        )
        : source;
      const consume = async (clicks: Topic): Promise<void> => {
        let count = 0;
        await clicks.consumer("sums").seek("start");
        await clicks.consumer("sums").seek("start");
        await using _ = clicks.consume(
          "sums",
          (_, { once }) => once(db, () => Promise.resolve(count++)),
        );
        await eventually(() => count === 3);
      };
      /** Counts the rows of all tables, also of later ones, except those about servers and the feature that stays. */
      const counts = async (): Promise<Record<string, unknown>> => {
        const all: Record<string, unknown> = {};
        const tables = await database.sql(
          "select tablename from pg_tables where schemaname = 'devts' and tablename !~ 'deletions|relay|receipts'",
        );
        for (const { tablename } of tables) {
          const [row] = await database.sql(
            `select count(*)::int from devts.${tablename} one where one::text !~ ('ACCOUNTS|' || devts.key_id('shop/ACCOUNTS', 'eve'))`,
          );
          all[String(tablename)] = row?.count;
        }
        return all;
      };
      await fill(nodeOf(postgres(source), "shop/2"), consume);
      const before = await counts();
      assertEquals(
        [before.effects, before.effect_rounds, before.label_entries],
        [3, 1, 2],
      );
      const token = await fill(nodeOf(postgres(source)), consume);
      await database.sql(
        "insert into devts.effect_tallies select distinct feature, 1, 1 from devts.effects",
      );
      await retire(() => postgres(source));
      assertEquals(await counts(), { ...before, "effect_tallies": 1 });
      assert(await fill(nodeOf(postgres(source)), consume) > token);
    },
  );

  await t.step(
    "a coordination stays although its name ends like that of votes",
    async () => {
      await using node = nodeOf(postgres(source), "casino");
      const kept = shopOf(node).accounts();
      const seats = node.use(
        "poker",
        (scope) => scope.use("table", coordination()),
      );
      await node.start(LISTEN);
      await Promise.all([kept.ready, seats.add("taken", 1)]);
      const client = new InventoryClient(await AdminClient.of(node));
      await assertRejects(
        async () => (await client.prepare(["poker"])).run(() => {}),
        Error,
        "in use",
      );
    },
  );

  await t.step(
    "stored facts refuse a deletion, and keep servers out of one",
    async () => {
      const schema = database.newSchema();
      await using stack = new AsyncDisposableStack();
      const backend = stack.adopt(
        await database.backend(schema),
        (one) => one.close("run"),
      );
      const { features } = backend;
      const { signal } = stack.adopt(
        new AbortController(),
        (one) => one.abort(),
      );
      const [feature, names] = ["mails/jobs", [
        "mails/jobs",
        "mails/jobs/table",
      ]];
      const seal = async (holder: string, epoch: number): Promise<boolean> =>
        isOk(
          await backend.replica(feature, holder, signal).seal({
            partition: 0,
            epoch,
            table: 1,
          }, true),
        );
      const join = () =>
        backend.registers("mails/jobs/table").change(
          "v/objects/mails/jobs",
          0,
          Uint8Array.of(1),
        );
      let version = "";
      const detach = (...cleared: string[]) =>
        features.detach({ feature, names, version, cleared });
      for (
        const use of [join, () => seal("paused", 1)]
      ) {
        version = await features.versionOf(names);
        await use();
        assertEquals(await detach(), ["used", ""]);
      }
      version = await features.versionOf(names);
      await backend.heartbeat("run", []);
      assertEquals(await detach(), ["server", "a"]);
      await database.sql(
        `select ${schema}.add_job('test', 'mails', '1'::jsonb)`,
      );
      assertEquals(await detach("a"), ["outbox", "1"]);
      // The items that its handlers have published inside `once`.
      await database.sql(
        `insert into ${schema}.outbox (cluster, queue, id, data, bytes, options) values ('test', 'mails/once', 'a', 'true', '', '{}')`,
      );
      assertEquals(await detach("a"), ["outbox", "2"]);
      await database.sql(`update ${schema}.outbox set error = 'refused'`);
      assertEquals(await detach("a"), null);
      assertEquals(await database.sql(`select n from ${schema}.outbox`), []);

      await assertRejects(join, Error, "is being deleted");
      assertEquals(await seal("new", 2), false);
      assertEquals(await features.purge(feature), null);
      assertEquals(
        [await seal("paused", 1), await seal("new", 1)],
        [false, true],
      );
      await database.sql(
        `insert into ${schema}.keys values (gen_random_uuid(), 'test/mails/jobs', 0, 'queue', 1, 1, 1)`,
      );
      assertEquals(await features.purge(feature), null);
      assertEquals(await database.sql(`select key from ${schema}.keys`), [{
        key: "queue",
      }]);
    },
  );
});

Deno.test("a retired feature shows its failed work, and the jobs in its packs", async () => {
  await using database = await TestDatabase.start();
  const storage = (): Storage => postgres(database.source);
  {
    const fail = (): never => {
      throw new PermanentError("down");
    };
    const clicks = define.topic<number>("clicks");
    await using node = nodeOf(storage());
    const app = mount(node, {
      clicks,
      counts: define.consumer("counts", () => clicks, fail),
      mails: define.jobs("mails", (n: number) => n || fail()),
      orders: define.workflow("orders", fail),
    });
    await node.start(LISTEN);
    const many = Array.from({ length: 150 }, () => ({ data: 1 }));
    await app.mails.addMany([...many, { data: 0 }]);
    await app.clicks.publish(1);
    await assertRejects(async () =>
      await app.orders.result(await app.orders.start())
    );
    await assertRejects(() => app.counts.caughtUp(), Error, "dead letters");
    await eventually(async () => {
      const { done, failed } = await app.mails.counts();
      return done === 150 && failed === 1;
    });
    await app.mails.pause();
    await app.mails.addMany(many);
    await app.mails.cancel(await app.mails.add(1));
  }
  await using node = nodeOf(storage());
  shopOf(node).accounts();
  await node.start(LISTEN);
  const { out } = await devts(node, "list");
  assertMatch(out, /clicks\/topic .* 0 +1\n/);
  assertMatch(out, /mails\/jobs .* 150 +1\n/);
  assertMatch(out, /orders\/workflow .* 0 +1\n/);
  const { errors } = await devts(node, "delete", "mails/jobs", "--yes");
  assertMatch(errors, /150 waiting jobs, 1 failed/);
});
