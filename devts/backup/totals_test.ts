/** The totals in the tables of an application hold through a restore and a move, or the restore refuses. */
import {
  assertEquals,
  AssertionError,
  assertMatch,
  assertRejects,
} from "@std/assert";
import { mutantTest } from "../../tests/harness/_mutant.ts";
import { eventually } from "../../node/tests/_support.ts";
import { RetryLater } from "../jobs/mod.ts";
import { Postgres, POSTGRES_BIN, sql } from "../postgres/_server.ts";
import { MemoryFile } from "./_memory_file.ts";
import { openSales, REAL, WAYS } from "./_sales.ts";
import { backupWith } from "./backup.ts";
import { unfreeze } from "./freeze.ts";
import { restoreWith } from "./restore.ts";
import type { BackupOptions, RestoreOptions } from "./types.ts";

type Sales = Awaited<ReturnType<typeof openSales>>;

const FORCED = { overwrite: true, ignoreTables: true };

async function backUp(
  app: Sales,
  options: BackupOptions = {},
  file = new MemoryFile(),
) {
  const { warnings } = await backupWith(file, app.node, "file", options);
  const restore = (options: RestoreOptions, into = app) =>
    restoreWith(file, into.node, "file", options);
  return { warnings, restore };
}

async function checkTotals(app: Sales): Promise<void> {
  const expected = [...WAYS, "waiting call"];
  async function check(): Promise<void> {
    assertEquals(await app.sold(), expected.sort());
    assertEquals(new Set(app.handled).size, expected.length);
  }
  app.state.isTillOpen = false;
  await app.tills.get("b").pass("waiting call");
  await app.orders.add("tea", { id: "x" });
  const { restore } = await backUp(app);
  for (const isRestored of [false, true]) {
    if (isRestored) await restore(FORCED);
    app.state.isTillOpen = true;
    // A new request, which has the same data each time.
    await app.tills.get("c").ring("request");
    expected.push("request");
    await app.work(WAYS.length + 2);
    await check();
  }
  for (
    const again of [
      () => app.orders.add("tea", { id: "x", replace: true }),
      () => app.placed.consumer("fan").seek(1, { repeat: true }),
    ]
  ) {
    await again();
    expected.push(...WAYS);
    await app.work(WAYS.length);
    await check();
  }
}

async function onSqlite(parts = REAL): Promise<void> {
  const folder = await Deno.makeTempDir();
  try {
    await using app = await openSales(folder, parts);
    await checkTotals(app);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

Deno.test("on SQLite, repeated work keeps its identities, and new work gets others", () =>
  onSqlite());

for (
  const [part, folder, file, code, fault] of [
    ["topic", "topics", "topic.ts", "origins?.next(names, record.data) ??", ""],
    ["jobs", "jobs", "jobs.ts", "...origin &&", "...false &&"],
    ["workflow", "workflows", "addressee.ts", "origin ? uuidOf(origin) :", ""],
  ] as const
) {
  Deno.test(mutantTest(
    `the totals show if ${folder} ignore origins`,
    {
      file,
      code,
      fault,
      folder: `devts/${folder}/`,
    },
    ["mod.ts"],
    async (mutant) => {
      await assertRejects(
        () => onSqlite({ ...REAL, [part]: mutant[part] }),
        AssertionError,
        "not equal",
      );
    },
  ));
}

Deno.test({ name: "on PostgreSQL", ignore: !POSTGRES_BIN }, async (t) => {
  await using server = await Postgres.start();
  let count = 0;
  async function open(): Promise<Sales & { url: string }> {
    const url = new URL(server.url);
    url.pathname = `shop${++count}`;
    await sql(server.url, `create database shop${count}`);
    return { ...await openSales(url.href), url: url.href };
  }
  async function sell(app: Sales, item: string): Promise<void> {
    await app.sales.publish(item);
    await app.work(1);
  }

  await t.step(
    "repeated work finds its receipts, and new work does not",
    async () => {
      await using app = await open();
      await checkTotals(app);
    },
  );

  await t.step("messages in the SQL outbox keep their receipts", async () => {
    await using app = await open();
    await backUp(app, { freeze: true });
    const transaction = await app.pool!.connect();
    await transaction.query("begin");
    await app.sales.publish("a", { transaction });
    const publish = `select devts.publish('shop', 'sales', '"b"')`;
    await transaction.query(`${publish}; commit`);
    transaction.release();
    const { restore } = await backUp(app);
    await unfreeze(app.node);
    await app.work(2);
    await restore(FORCED);
    await sql(app.url, publish);
    await app.work(3);
    assertEquals(
      [await app.sold(), new Set(app.handled).size],
      [[
        "a",
        "b",
        "b",
      ], 3],
    );
  });

  await t.step(
    "a batch writes a message once that a restored publisher has repeated",
    async () => {
      await using app = await open();
      const id = await app.orders.add("tea");
      const { restore } = await backUp(app);
      app.orders.work((order, { publish }) =>
        publish(app.placed, order, { key: "k" })
      );
      const arrived = (end: number) =>
        eventually(async () => (await app.placed.stats()).end === end);
      const repeat = async (end: number) => {
        await restore({ overwrite: true, skip: ["placed/topic"] });
        await app.orders.result(id);
        await arrived(end);
      };
      await arrived(1);
      await repeat(2);
      let written = 0;
      await app.placed.consumeBatches(
        "count",
        (_, { once }) =>
          once(app.pool!, (_, unseen) => void (written += unseen.length)),
      ).ready;
      await app.placed.consumer("count").caughtUp();
      await repeat(3);
      await app.placed.consumer("count").caughtUp();
      // The receipt names the last position, for the sweep.
      const rows = await sql(
        app.url,
        "select encode(subject, 'escape') as at from devts.effects",
      );
      assertEquals([written, rows], [1, [{ at: "@2" }]]);
    },
  );

  await t.step(
    "a restore refuses tables that are ahead, and changes nothing",
    async () => {
      await using app = await open();
      await sell(app, "a");
      const { restore } = await backUp(app);
      await restore({ overwrite: true });
      await sell(app, "b");
      const later = await backUp(app);
      await assertRejects(
        () => restore({ overwrite: true }),
        Error,
        "have work that the backup lacks (receipts: 2 here, 1 at",
      );
      assertEquals((await app.sales.stats()).end, 2);
      await restore({ overwrite: true, skip: ["sales/topic"] });
      // As many receipts, but of other work.
      await sql(
        app.url,
        "update devts.effects set id = (left(id::text, 28) || '00000000')::uuid",
      );
      await assertRejects(
        () => later.restore({ overwrite: true }),
        Error,
        "--ignore-tables",
      );
    },
  );

  await t.step(
    "receipts count across pages, and after their deletion",
    async () => {
      await using app = await open();
      await sell(app, "a");
      const first = await backUp(app);
      await sql(
        app.url,
        `insert into devts.effects select (left(id::text, 14) || left(md5(n::text), 20))::uuid, 0, feature, ''
      from devts.effects, generate_series(1, 45000) n`,
      );
      const { restore } = await backUp(app);
      for (const _ of [1, 2]) {
        await sql(
          app.url,
          `set search_path = devts; set enable_seqscan = off; set jit = off; set plan_cache_mode = force_generic_plan;
        select sweep_effects(jsonb_build_object('grace', 0, 'over',
        array(select id from effects where hour = 0 limit 500)::text))`,
        );
      }
      assertEquals(
        (await sql(app.url, "select from devts.effects")).length,
        44_001,
      );
      await restore({ overwrite: true });
      await assertRejects(
        () => first.restore({ overwrite: true }),
        Error,
        "45001 here",
      );
    },
  );

  await t.step(
    "no tables fit a backup during which they have changed",
    async () => {
      await using app = await open();
      const file = new MemoryFile();
      const sink = await file.create();
      let sold: Promise<void> | undefined;
      file.create = () =>
        Promise.resolve({
          ...sink,
          append: (parts) =>
            (sold ??= sell(app, "a")).then(() => sink.append(parts)),
        });
      const { warnings, restore } = await backUp(app, {}, file);
      assertMatch(String(warnings), /a restore refuses it\. Repeat/);
      await assertRejects(
        () => restore({ overwrite: true }),
        Error,
        "have changed during the backup",
      );
    },
  );

  await t.step(
    "a move needs the receipts, and then writes nothing twice",
    async () => {
      await using old = await open();
      await using next = await open();
      await old.sales.publish("in flight");
      {
        const committed = Promise.withResolvers<void>();
        await using _ = old.sales.consume("sell", async (item, { once }) => {
          await once(
            old.pool!,
            async (tx) =>
              void await tx.query("insert into sold values ($1)", [item]),
          );
          committed.resolve();
          throw new RetryLater(100);
        });
        await committed.promise;
      }
      const { restore } = await backUp(old, { freeze: true });
      for (const tables of ["sold", "devts.effect*"]) {
        await assertRejects(
          () => restore({}, next),
          Error,
          "lack work that the backup counts as done",
        );
        await server.run(
          "pg_dump",
          "--data-only",
          "-t",
          tables,
          "-f",
          "rows.sql",
          old.url,
        );
        await server.run("psql", "-f", "rows.sql", next.url);
      }
      await restore({}, next);
      await next.work(1);
      assertEquals(await next.sold(), ["in flight"]);
    },
  );
});
