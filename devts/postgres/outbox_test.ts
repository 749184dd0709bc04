/** A job counts as added from the commit of its transaction on. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import pg from "pg";
import { z } from "zod";
import { backup } from "../backup/mod.ts";
import { createNode } from "@devts/devts";
import { TimeoutError } from "@devts/node/objects";
import { eventually, Log } from "../../node/tests/_support.ts";
import { run } from "../cli/_run.ts";
import { JobError, type Jobs, jobs, type JobsOptions } from "../jobs/mod.ts";
import { jobsWith } from "../jobs/jobs.ts";
import type { DefinedRules } from "../jobs/options.ts";
import { SIZES } from "../jobs/owner/sizes.ts";
import { TestDatabase } from "./_database.ts";
import { operationsIn } from "./_operations.ts";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { FUNCTIONS } from "./migrations/001_functions.ts";
import { TABLES } from "./migrations/001_tables.ts";
import { VIEWS } from "./migrations/001_views.ts";
import { postgres } from "./mod.ts";
import { grantAddingSql, migrationSql } from "./schema.ts";
import { readerOf } from "../inspect/_reader.ts";

type Queue = Jobs<unknown, unknown>;

function dataOf(queue: Queue): Promise<unknown[]> {
  return Array.fromAsync(queue.list("waiting"), ({ data }) => data);
}

/** A schema, and the servers of an application on it. */
class Shop extends AsyncDisposableStack {
  readonly schema: string;
  /** The operations that the servers have sent, and the length of all answers. */
  readonly operations: string[] = [];
  bytesRead = 0;
  /** Operations that fail as in an outage. */
  readonly failing = new Set<string>();
  /** Time that each batch of the outbox takes, in ms. */
  batchTime = 0;
  readonly pool: pg.Pool;

  constructor(database: TestDatabase) {
    super();
    this.schema = database.newSchema();
    const connectionString = String(database.source);
    this.pool = this.adopt(
      new pg.Pool({ connectionString }),
      (pool) => pool.end(),
    );
  }

  async serve(
    options: JobsOptions = {},
    callOnly = false,
    defined: DefinedRules = {},
  ) {
    const query = async (text: string, values: string[]): Promise<unknown> => {
      const names = operationsIn(values).map(([name]) => name);
      this.operations.push(...names);
      if (names.some((name) => this.failing.has(name))) {
        throw new Error("it is down");
      }
      if (names.includes("take_outbox") && this.batchTime > 0) {
        await new Promise((resolve) => setTimeout(resolve, this.batchTime));
      }
      const result = await this.pool.query(text, values);
      this.bytesRead += JSON.stringify(result.rows).length;
      return result;
    };
    const storage = postgres({ query }, { schema: this.schema, callOnly });
    const log = new Log();
    const node = this.use(
      createNode({ cluster: "shop", storage, logger: log }),
    );
    const mails = node.use(
      "mails",
      jobsWith<unknown, unknown>(options, SIZES, () => defined),
    );
    await node.start({ listen: "tcp://127.0.0.1:0" });
    await mails.counts();
    return { node, log, mails };
  }

  /** Runs a statement, in which `devts.` stands for the schema. */
  async sql(
    text: string,
    values?: string[],
  ): Promise<Record<string, unknown>[]> {
    const own = text.replaceAll("devts.", `${this.schema}.`);
    return (await this.pool.query(own, values)).rows;
  }

  /** Adds a job with SQL. */
  async add(data: unknown, options = ""): Promise<void> {
    await this.sql(
      `select devts.add_job('shop', 'mails', $1 ${options && ","} ${options})`,
      [JSON.stringify(data)],
    );
  }

  async commit(
    work: (transaction: pg.PoolClient) => Promise<unknown>,
  ): Promise<void> {
    const client = await this.pool.connect();
    try {
      await client.query("begin");
      await work(client);
      await client.query("commit");
    } finally {
      client.release();
    }
  }

  /** Returns the number of looks into the outbox that some work takes. */
  async looksOf(work: () => Promise<unknown>): Promise<number> {
    this.operations.length = 0;
    await work();
    return this.operations.filter((name) => name === "look_outbox").length;
  }
}

Deno.test({
  name: "the outbox",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using database = await TestDatabase.start();
    const step = (name: string, check: (shop: Shop) => Promise<void>) =>
      test.step(name, async () => {
        await using shop = new Shop(database);
        await check(shop);
      });

    await step(
      "a job from SQL keeps the fields that the schema of an older owner strips",
      async (shop) => {
        const item = z.object({ name: z.string().trim() });
        const schema = z.object({
          n: z.int().default(1),
          items: z.array(item),
        });
        const { mails } = await shop.serve({}, false, { schema });
        await shop.add({ seats: 2, items: [{ name: " tea ", size: "L" }] });
        assertEquals(await dataOf(mails), [
          { n: 1, seats: 2, items: [{ name: "tea", size: "L" }] },
        ]);
        const seen = new Promise((resolve) => mails.work(resolve));
        assertEquals(await seen, { n: 1, items: [{ name: "tea" }] });
      },
    );

    await step(
      "a job from SQL is refused if its group is empty, or would escape ratePerKey",
      async (shop) => {
        const ratePerKey = { limit: 1, window: 60_000 };
        const { mails } = await shop.serve({ ratePerKey });
        await shop.sql(
          `select devts.add_group_job('shop', 'mails', g, to_jsonb(k), key => k)
            from (values ('', 'empty'), ('acme', ''), ('acme', 'fine')) given (g, k)`,
        );
        assertEquals(await dataOf(mails), ["fine"]);
        const rows = await shop.sql(
          "select from devts.jobs where state = 'refused'",
        );
        assertEquals(rows.length, 2);
      },
    );

    await step(
      "a committed job waits in the outbox while failed ones fill the queue",
      async (shop) => {
        const { mails } = await shop.serve({ maxJobs: 1, attempts: 1 });
        mails.work((data) => data === "bad" && Promise.reject(new Error("no")));
        await assertRejects(async () => mails.result(await mails.add("bad")));
        await shop.add("good", "id => 'good'");
        const { waiting, failed } = await mails.counts();
        assertEquals([waiting, failed], [1, 1]);
        await mails.removeAll("failed");
        assertEquals(await mails.result("good"), false);
      },
    );

    await step("an id and a key may have U+0000", async (shop) => {
      const { mails } = await shop.serve();
      const texts = ["a\0b", "\x01\x02", '"\\u0000"'];
      await shop.commit(async (transaction) => {
        for (const text of texts) {
          await mails.add("", { id: text, key: text, transaction });
        }
      });
      for (const text of texts) {
        assertEquals((await mails.get(text))?.key, text);
      }
    });

    await step(
      "each call on any server sees the jobs that were committed before",
      async (shop) => {
        const owner = await shop.serve();
        const other = await shop.serve({}, true);
        for (const { mails } of [owner, other]) {
          const calls: readonly [() => Promise<unknown>, unknown][] = [
            [async () => (await mails.get("1"))?.data, "old"],
            [async () => (await mails.counts()).waiting, 1],
            [async () => (await mails.stats()).delayed, 1],
            [() => dataOf(mails), ["old"]],
            [() => mails.cancel("1"), true],
            [() => mails.update("1", { priority: 1 }), true],
            [() => mails.remove("1"), true],
            [() => mails.removeAll("waiting"), 1],
            [() => mails.promoteAll(), 1],
            [() => mails.add("new", { id: "1" }).then(() => dataOf(mails)), [
              "old",
            ]],
            [
              () =>
                mails.add("new", { id: "1", replace: true }).then(() =>
                  dataOf(mails)
                ),
              ["new"],
            ],
            [
              () =>
                mails.addMany([{ data: "new", key: "k" }]).then(() =>
                  dataOf(mails)
                ),
              ["old", "new"],
            ],
          ];
          for (const [call, expected] of calls) {
            await shop.add("old", "id => '1', key => 'k', delay => 1e7");
            assertEquals(await call(), expected, String(call));
            await mails.removeAll("waiting");
            await mails.remove("1");
          }
        }
        owner.mails.work((data) => data);
        await shop.add("done", "id => '2'");
        assertEquals(await other.mails.result("2"), "done");
      },
    );

    await step(
      "a new worker and a resumed queue run the committed replacement of a job",
      async (shop) => {
        const { mails } = await shop.serve();
        const done: unknown[] = [];
        const replace = async (id: string): Promise<void> => {
          await mails.add("old", { id });
          await shop.commit((transaction) =>
            mails.add("new", { id, replace: true, transaction })
          );
        };
        await replace("1");
        mails.work((data) => done.push(data));
        await mails.result("1");
        await mails.pause();
        await replace("2");
        await mails.resume();
        await mails.result("2");
        assertEquals(done, ["new", "new"]);
      },
    );

    await step(
      "a plain add takes no look, and concurrent calls share theirs",
      async (shop) => {
        const { mails } = await shop.serve();
        const plain = () =>
          shop.looksOf(async () => {
            for (let n = 0; n < 50; n++) await mails.add(n);
          });
        assertEquals(await plain(), 0);
        await mails.removeAll("waiting");
        await shop.commit((transaction) => mails.add("first", { transaction }));
        await mails.add("second");
        assertEquals(await dataOf(mails), ["first", "second"]);
        // A heartbeat from before the move may ask for one.
        assert(await plain() <= 2);
        const keyed = () =>
          Promise.all(
            Array.from({ length: 500 }, (_, n) => mails.add(n, { key: "k" })),
          );
        assert(await shop.looksOf(keyed) <= 2);
      },
    );

    await step(
      "a queue that runs one job at a time keeps the order of plain adds",
      async (shop) => {
        const { mails } = await shop.serve({ concurrency: 1 });
        await shop.add("first");
        await mails.add("second");
        assertEquals(await dataOf(mails), ["first", "second"]);
      },
    );

    await step(
      "removeAll rejects if a full queue keeps it from the jobs of a group",
      async (shop) => {
        const { mails } = await shop.serve({ maxJobs: 1, fair: true });
        await mails.add("first", { group: "a" });
        await shop.commit((transaction) =>
          mails.add("second", { group: "b", transaction })
        );
        await assertRejects(
          () => mails.removeAll("ready", { group: "b" }),
          JobError,
          "wait in the outbox",
        );
        assertEquals(
          [
            await mails.removeAll("delayed", { group: "b" }),
            await mails.removeAll("waiting", { group: "b", olderThan: 60_000 }),
            await mails.removeAll("waiting", { group: "a" }),
            await mails.removeAll("waiting", { group: "b" }),
          ],
          [0, 0, 1, 1],
        );
      },
    );

    await step(
      "a committed job for which the queue has no room counts as added",
      async (shop) => {
        const { mails } = await shop.serve({ maxJobs: 2 });
        const ids = ["a", "b", "c", "d", "e", "f"];
        await shop.commit((transaction) =>
          mails.addMany(ids.map((id) => ({ id, data: id, key: "k" })), {
            transaction,
          })
        );
        const { state, data } = await mails.get("f") ?? {};
        assertEquals(
          [state, data, await mails.get("x")],
          ["waiting", "f", null],
        );
        assertEquals(
          [(await mails.counts()).waiting, (await mails.stats()).ready],
          [6, 6],
        );
        assertEquals(
          [await mails.cancel("d"), await mails.remove("e")],
          [true, true],
        );
        assertEquals(
          [(await mails.get("d"))?.cancelled, await mails.get("e")],
          [true, null],
        );
        await assertRejects(
          () => mails.update("f", { delay: 1 }),
          JobError,
          "waits in the outbox",
        );
        await assertRejects(() => mails.add("late"), JobError, "is full");
        await assertRejects(
          () => mails.add("late", { id: "a", replace: true }),
          JobError,
          "is full",
        );
        assertEquals(await mails.add("again", { id: "a" }), "a");
        const result = mails.result("f");
        const done: unknown[] = [];
        mails.work((data) => done.push(data));
        await result;
        assertEquals(done, ["a", "b", "c", "f"]);
      },
    );

    await step(
      "counts, stats and adds do not wait for a large backlog, and keep its order",
      async (shop) => {
        const { mails } = await shop.serve({ timeout: 8_000 });
        shop.batchTime = 1_000;
        await shop.sql(
          "select devts.add_job('shop', 'mails', to_jsonb(n), key => 'k') from generate_series(1, 6000) n",
        );
        assertEquals((await mails.counts()).waiting, 6_000);
        assertEquals((await mails.stats()).ready, 6_000);
        await mails.add("last", { id: "last", key: "k" });
        const awaited = mails.result("last").catch((error) => error);
        assert((await shop.sql("select from devts.outbox limit 2")).length > 1);
        shop.batchTime = 0;
        await eventually(async () =>
          (await shop.sql("select from devts.outbox limit 1")).length === 0
        );
        assertEquals((await mails.counts()).waiting, 6_001);
        const newest = mails.list("waiting", { newestFirst: true, limit: 2 });
        assertEquals(await Array.fromAsync(newest, ({ data }) => data), [
          "last",
          6_000,
        ]);
        await mails.cancel("last");
        assertStringIncludes(String(await awaited), "cancelled");
      },
    );

    await step(
      "an add behind a large backlog is refused after a freeze",
      async (shop) => {
        await using stack = new AsyncDisposableStack();
        const folder = await Deno.makeTempDir();
        stack.defer(() => Deno.remove(folder, { recursive: true }));
        const { mails, node } = await shop.serve();
        shop.batchTime = 1_000;
        await shop.sql(
          "select devts.add_job('shop', 'mails', to_jsonb(n)) from generate_series(1, 6000) n",
        );
        await mails.counts();
        await backup(node, `${folder}/shop.devts`, { freeze: true });
        await assertRejects(
          () => mails.add("late", { key: "k" }),
          Error,
          "frozen",
        );
      },
    );

    await step(
      "a call waits while the outbox cannot be read, and then says why",
      async (shop) => {
        const { mails } = await shop.serve();
        shop.failing.add("look_outbox");
        shop.operations.length = 0;
        const waiting = mails.get("1");
        await eventually(() =>
          shop.operations.filter((name) => name === "look_outbox").length > 1
        );
        await mails.add("plain");
        shop.failing.clear();
        assertEquals(await waiting, null);
        const storage = postgres({
          query: () => Promise.reject(new Error("it is down")),
        });
        await using node = createNode({
          cluster: "shop",
          storage,
          logLevel: "none",
        });
        const cutOff = node.use("mails", jobs({ timeout: 50 }));
        await assertRejects(() => cutOff.get("1"), TimeoutError, "it is down");
      },
    );

    await step(
      "methods that cannot be part of a transaction refuse one",
      async (shop) => {
        const { mails } = await shop.serve();
        const options = { transaction: shop.pool };
        const calls: Readonly<Record<string, readonly unknown[]>> = {
          get: ["1"],
          cancel: ["1"],
          remove: ["1"],
          retry: ["1"],
          update: ["1", {}],
          result: ["1"],
          removeAll: ["done"],
          list: ["done"],
          schedule: ["a", "0 0 * * *"],
          unschedule: ["a"],
          pause: [],
          resume: [],
          retryAll: [],
          promoteAll: [],
          counts: [],
        };
        for (const [name, args] of Object.entries(calls)) {
          // The types allow none of these calls.
          const method = mails[name as "counts"] as (
            ...args: unknown[]
          ) => unknown;
          const call = async () => await method.call(mails, ...args, options);
          await assertRejects(call, TypeError, "only add() and addMany() take");
        }
        await assertRejects(
          () => mails.addMany([{ data: 1, ...options }]),
          TypeError,
          "addMany(jobs, { transaction })",
        );
      },
    );

    await step("add_job takes json, and rounds no integer", async (shop) => {
      const { mails, log } = await shop.serve();
      for (
        const data of [
          "json_build_object('id', 1234567890123456789::bigint)",
          "jsonb_build_array(9007199254740991, -9007199254740993, 1.5, 1e30::float8)",
          `'"untyped"'`,
          "null",
          "to_jsonb(123456789012345678901234567890)",
        ]
      ) await shop.sql(`select devts.add_job('shop', 'mails', ${data})`);
      await shop.sql(
        "select devts.add_job(cluster => $1, queue => $2, data => $3)",
        ["shop", "mails", "7"],
      );
      assertEquals(await dataOf(mails), [
        { id: 1234567890123456789n },
        [9007199254740991, -9007199254740993n, 1.5, 1e30],
        "untyped",
        null,
        7,
      ]);
      const [refused] = await shop.sql(
        "select error from devts.jobs where state = 'refused'",
      );
      assertStringIncludes(String(refused?.error), "must fit into 64 bits");
      assertStringIncludes(log.of("error").join(), "stays in the table outbox");
    });

    await step(
      "a backlog is read about once, also if it is compressed",
      async (shop) => {
        const { mails } = await shop.serve();
        await shop.sql(
          "alter table devts.outbox set (autovacuum_enabled = false)",
        );
        shop.bytesRead = 0;
        await shop.sql(
          "select devts.add_job('shop', 'mails', to_jsonb(repeat('x', 100000))) from generate_series(1, 50)",
        );
        assertEquals((await mails.counts()).waiting, 50);
        assert(shop.bytesRead < 2 * 50 * 100_000, `${shop.bytesRead} bytes`);
        await shop.commit(async (client) => {
          await client.query(
            `select ${shop.schema}.add_job('shop', 'other', to_jsonb(n)) from generate_series(1, 10000) n`,
          );
          const read = async (): Promise<number> => {
            const { rows } = await client.query(
              "select idx_tup_fetch + seq_tup_read as n from pg_stat_xact_user_tables where relid = $1::regclass",
              [`${shop.schema}.outbox`],
            );
            return Number(rows[0].n);
          };
          const before = await read();
          const step = {
            cluster: "shop",
            queue: "other",
            taken: [1, 2],
            refused: [{ n: 3, error: "" }],
            after: 0,
            through: 2 ** 53,
            limit: 500,
          };
          for (const op of ["look_outbox", "take_outbox"]) {
            await client.query(`select ${shop.schema}.call($1, $2)`, [
              op,
              JSON.stringify(step),
            ]);
          }
          assert(await read() - before < 600);
        });
      },
    );

    await step(
      "a role may add jobs alone, and those of version 1 keep that right",
      async (shop) => {
        const { schema } = shop;
        await shop.sql(
          `create role early; create role adder; create schema ${schema};
        do $v1$ begin set local search_path = ${schema}, pg_temp;
          create table migrations (version int primary key, usable_since int, applied timestamptz not null default now());
          ${TABLES + FUNCTIONS + VIEWS} insert into migrations values (1, 1);
        end $v1$;
        revoke execute on all functions in schema ${schema} from public;
        grant usage on schema ${schema} to early; grant execute on function devts.add_job to early`,
        );
        await shop.sql(
          `${migrationSql(schema)}; ${grantAddingSql(schema, "adder")}`,
        );
        const { mails } = await shop.serve();
        for (const role of ["early", "adder"]) {
          const as = (text: string) =>
            shop.sql(`set local role ${role}; ${text}`);
          await as(
            "select devts.add_job('shop', 'mails', '1'), devts.add_job('shop', 'mails', to_json(2))",
          );
          await shop.commit(async (transaction) => {
            await transaction.query(`set local role ${role}`);
            await mails.add(3, { transaction });
          });
          for (
            const text of [
              "devts.call('version', '{}')",
              "* from devts.outbox",
              "* from devts.jobs",
              "devts.read_outbox('{}')",
            ]
          ) {
            await assertRejects(
              () => as(`select ${text}`),
              Error,
              "permission denied",
            );
          }
        }
        assertEquals(await dataOf(mails), [1, 2, 3, 1, 2, 3]);
      },
    );

    await step(
      "a row with malformed options is refused, and stops no other",
      async (shop) => {
        const { mails } = await shop.serve();
        const long = "x".repeat(8_001);
        for (
          const row of [
            { id: "a", options: null },
            { id: "a", options: [] },
            { id: "a" },
            { id: "a", options: { trace: long.slice(0, 1_001) } },
            { id: "a", options: { nonce: long } },
            { id: long, options: {} },
          ]
        ) {
          const args = { cluster: "shop", queue: "mails", rows: [row] };
          await assertRejects(
            () =>
              shop.sql("select devts.add_encoded($1)", [JSON.stringify(args)]),
            Error,
            "Cannot add the row",
          );
        }
        // Version 4 has let such rows in.
        await shop.sql(
          `insert into devts.outbox (cluster, queue, id, data, options)
          select 'shop', 'mails', options, '0', options::jsonb from unnest(array['null', '1', '"a"', '[]']) options`,
        );
        await shop.add("after");
        assertEquals(await dataOf(mails), ["after"]);
        assertEquals(
          await shop.sql(
            "select error, count(*)::int from devts.jobs where state = 'refused' group by error",
          ),
          [{ error: "its options are no object", count: 4 }],
        );
      },
    );

    await step(
      "jobs that no server takes show in the metrics, the dashboard and the command line",
      async (shop) => {
        const { node } = await shop.serve();
        await database.backend(shop.schema).then(async (backend) => {
          await backend.heartbeat("run", []);
          await backend.close("other");
        });
        await shop.sql(
          `select devts.add_job(cluster, queue, '1') from generate_series(1, 3),
          (values ('shop', 'mials'), ('shpo', 'mails'), ('test', 'private')) names (cluster, queue)`,
        );
        await shop.sql("select devts.publish('shop', 'ordres', '1')");
        await shop.sql(
          `insert into devts.outbox (cluster, queue, id, bytes, options) values ('shop', 'signpu', 'a', '', '{"nonce": "a"}')`,
        );
        await shop.sql(
          "update devts.outbox set added = now() - interval '2 minutes'",
        );
        const request = readerOf(node);
        const read = async (path: string): Promise<string> =>
          await (await request(path)).text();
        const cli = (...args: string[]) =>
          run(
            "jobs",
            ...args,
            "--join",
            node.addresses[0] ?? "",
            "--cluster",
            "shop",
            "--timeout",
            "120000",
          );
        const expected = [
          'devts_outbox_jobs{queue="mails",state="waiting"} 0',
          'devts_outbox_jobs{queue="mials",state="waiting"} 3',
          'devts_outbox_jobs{queue="mails",unknown_cluster="shpo",state="waiting"} 3',
        ];
        // Metrics and views leave out what does not answer within seconds.
        await eventually(async () => {
          const metrics = await read("metrics");
          assert(!metrics.includes("private"));
          return expected.every((line) => metrics.includes(line));
        });
        await eventually(async () =>
          (await read("cluster")).includes(
            '"outbox":{"count":3,"isOrphaned":true',
          )
        );
        const list = await cli("list");
        assertMatch(
          list.out,
          /mails \(cluster shpo\) +3 .*no server\nmials +3 +\d+ s +no server/,
        );
        assertMatch(list.errors, /held 3 jobs of "mials".*correct the name/);
        assertStringIncludes(
          (await cli("list", "mials")).errors,
          "The outbox holds 3 of its jobs",
        );
        assert(!/ordres|signpu/.test(list.out + list.errors));
        const view = await read("cluster");
        assertMatch(
          view,
          /"topics":\[\{"name":"ordres","hasServer":false.*1 message of/,
        );
        assertMatch(
          view,
          /"workflows":\[\{"name":"signpu","hasServer":false.*1 start of/,
        );
      },
    );
  },
});

Deno.test({
  name:
    "a transaction of another database is refused, but none after a restart",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using server = await Postgres.start();
    await using stack = new AsyncDisposableStack();
    await sql(server.url, "create database second");
    const second = Object.assign(new URL(server.url), { pathname: "second" });
    const node = stack.use(createNode({
      cluster: "shop",
      storage: postgres(server.url),
      logLevel: "none",
    }));
    const storage = postgres(second.href);
    node.use("others", jobs());
    const mails = node.use("mails", jobs<unknown, unknown>({ storage }));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    const addIn = async (url: string, data: string): Promise<void> => {
      const transaction = new pg.Client(url);
      await transaction.connect();
      try {
        await transaction.query("begin");
        await mails.add(data, { transaction });
        await transaction.query("commit");
      } finally {
        await transaction.end();
      }
    };
    await assertRejects(
      () => addIn(server.url, "lost"),
      Error,
      'another database ("postgres")',
    );
    await addIn(second.href, "before");
    await server.restart();
    await addIn(second.href, "after");
    assertEquals(await dataOf(mails), ["before", "after"]);
  },
});
