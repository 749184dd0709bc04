/** Mistakes with the work of definitions are reported with their remedies. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { PGlite } from "@electric-sql/pglite";
import { drizzle } from "drizzle-orm/node-postgres";
import { createNode } from "@devts/devts";
import { define, mount, PermanentError } from "@devts/devts/define";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { testDefined } from "../../define/tests/_world.ts";
import { jobs, type Once } from "../../jobs/mod.ts";
import { Postgres, POSTGRES_BIN } from "../../postgres/_server.ts";
import { postgres } from "../../postgres/mod.ts";
import { PATIENT, REAL, Shop } from "./_once.ts";

Deno.test("a job that fails around once() says why", {
  ignore: POSTGRES_BIN === undefined,
}, async (test) => {
  await using server = await Postgres.start();
  await using shop = new Shop(REAL, server, server.url);
  let handler: (once: Once) => Promise<unknown>;
  const { sales } = mount(shop.node, {
    sales: define.jobs("sales", (_: null, { once }) => handler(once), {
      ...PATIENT,
      attempts: 1,
    }),
  });
  await shop.start();
  async function assertFails(text: string, run: typeof handler): Promise<void> {
    handler = run;
    const id = await sales.add(null);
    await assertRejects(() => sales.result(id), Error, text);
  }
  const logged = (text: string): number =>
    shop.log.of("warn").filter((line) => line.includes(text)).length;

  await test.step("its transaction was idle", () =>
    assertFails(
      "the lease of 500000 ms",
      (once) =>
        once(drizzle(shop.pool), async (tx) => {
          await tx.execute("set local idle_in_transaction_session_timeout = 1");
          await eventually(() => shop.pool.totalCount === 0);
          await tx.execute("select 1");
        }),
    ));

  await test.step("its pool has another database", async () => {
    await shop.sql("create database other");
    const url = new URL(server.url);
    url.pathname = "other";
    const other = drizzle(shop.poolWith({ connectionString: url.href }));
    await assertFails("in another database", (once) => once(other, () => 1));
  });

  await test.step("its transaction stays committed", async () => {
    await assertFails("no address", async (once) => {
      await once(shop.pool, (tx) => shop.sell(tx, "tea"));
      throw new PermanentError("no address");
    });
    assertEquals(logged("stays committed"), 1);
  });
  assertEquals(logged("define.errors"), 0);
});

Deno.test("repeat runs the function of once() twice, and commits it once", async () => {
  await using db = await PGlite.create();
  await db.query("create table sales (item text)");
  using _clock = testClock({ repeat: true });
  await using node = createNode({
    cluster: "shop",
    transport: memory(),
    storage: postgres(db),
    logger: new Log(),
  });
  const calls: string[] = [];
  const sell = (item: string, { once }: { once: Once }): Promise<void> =>
    once(db, async (tx) => {
      calls.push(item);
      await tx.query("insert into sales values ($1)", [item]);
    });
  const { defined } = mount(node, { defined: define.jobs("defined", sell) });
  const used = node.use("used", jobs<string>());
  used.work(sell);
  await node.start();
  await defined.result(await defined.add("defined"));
  await used.result(await used.add("used"));
  assertEquals(calls, ["defined", "defined", "used", "used"]);
  assertEquals((await db.query("select from sales")).rows.length, 2);
});

testDefined(
  "a job of a fair queue needs a tenant",
  async ({ start, warnings }) => {
    const files = define.jobs("files", (_: null) => {}, { fair: true });
    const { app } = await start({ files });
    await app.files.add(null, { group: "acme" });
    await app.files.add(null, { key: "ada" });
    assertEquals(warnings, []);
    await app.files.addMany([{ data: null }, { data: null }]);
    assertEquals(warnings.length, 1);
    assertMatch(warnings.join(), /neither `group` nor `key`/);
  },
);
