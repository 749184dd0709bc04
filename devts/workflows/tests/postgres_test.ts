/** Workflows in PostgreSQL: transactions, web servers that execute nothing, and backups. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { backup, restore } from "@devts/devts/backup";
import { define, type DefinedStep, mount } from "@devts/devts/define";
import { jobs } from "@devts/devts/jobs";
import { search } from "@devts/devts/search";
import { sqlite } from "@devts/devts/storage/sqlite";
import { testClock } from "@devts/devts/testing";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { run } from "../../cli/_run.ts";
import { TestDatabase } from "../../postgres/_database.ts";
import { operationsIn } from "../../postgres/_operations.ts";
import { POSTGRES_BIN } from "../../postgres/_server.ts";
import { postgres } from "../../postgres/mod.ts";
import {
  RunConflictError,
  type Step,
  workflow,
  WorkflowError,
} from "../mod.ts";
import { LIMITS, rulesOf } from "../options.ts";
import { workflowWith } from "../workflow.ts";
import { rangeOf } from "../rows.ts";
import { DAY, HOUR, idsOf } from "./_lab.ts";
import { foundIds } from "./_pages.ts";
import { readerOf } from "../../inspect/_reader.ts";

/** A schema, and the servers of an application on it. */
class Shop extends AsyncDisposableStack {
  readonly schema: string;
  readonly pool: pg.Pool;
  /** The steps that have run, each with its server. */
  readonly seen: string[] = [];
  /** Length of all that the servers have read. */
  read = 0;
  /** Is called before each operation of a server. It can delay that, or throw. */
  before: (server: string, operation: string, args: string) => unknown =
    () => {};

  constructor(database: TestDatabase) {
    super();
    this.schema = database.newSchema();
    const pool = new pg.Pool({ connectionString: String(database.source) });
    this.pool = this.adopt(pool, (pool) => pool.end());
  }

  codeOf(server: string): (step: Step, input: string) => Promise<string> {
    return async (step, input) => {
      await step.do(
        "first",
        () => void this.seen.push(`${input} on ${server}`),
      );
      if (input === "large") await step.do("make", () => "x".repeat(200_000));
      if (input === "fail") throw new Error("no");
      if (input === "sleep") await step.sleep("rest", DAY);
      if (input === "wait") return `${(await step.waitFor("go"))?.data}`;
      return input;
    };
  }

  /** Starts a server. Those whose id begins with "web" own nothing. */
  async serve(id: string, name = "orders") {
    const query = async (
      text: string,
      values: string[] = [],
    ): Promise<unknown> => {
      for (const one of operationsIn(values)) await this.before(id, ...one);
      const result = await this.pool.query(text, values);
      this.read += JSON.stringify(result.rows ?? []).length;
      return result;
    };
    const callOnly = id.startsWith("web");
    const storage = postgres({ query }, { schema: this.schema, callOnly });
    const log = new Log();
    const node = this.use(
      createNode({ cluster: "shop", id, storage, logger: log }),
    );
    const orders = node.use(name, workflow(this.codeOf(id)));
    const address = await node.listen("tcp://127.0.0.1:0");
    await node.start();
    return { node, orders, log, address };
  }

  async transaction<T>(
    work: (transaction: pg.PoolClient) => Promise<T>,
    end: "commit" | "rollback" = "commit",
  ): Promise<T> {
    const client = await this.pool.connect();
    try {
      await client.query("begin");
      const result = await work(client);
      await client.query(end);
      return result;
    } finally {
      client.release();
    }
  }

  /** Runs a statement, in which `devts.` stands for the schema. */
  async sql(text: string): Promise<Record<string, unknown>[]> {
    return (await this.pool.query(text.replaceAll("devts.", `${this.schema}.`)))
      .rows;
  }

  async outboxSize(): Promise<number> {
    return (await this.sql("select from devts.outbox")).length;
  }
}

Deno.test({
  name: "workflows in PostgreSQL",
  ignore: POSTGRES_BIN === undefined,
}, async (test) => {
  await using database = await TestDatabase.start();

  await test.step("a start or a job from SQL whose bytes are no value is refused", async () => {
    await using shop = new Shop(database);
    const { node, orders } = await shop.serve("worker");
    const mails = node.use("mails", jobs());
    for (const queue of ["orders", "mails"]) {
      const rows = [{ id: "a", bytes: "wQ==", options: {} }];
      const args = JSON.stringify({ cluster: "shop", queue, rows });
      await shop.sql(`select devts.add_encoded('${args}')`);
    }
    assertEquals([await orders.get("a"), await mails.get("a")], [null, null]);
    const refused = await shop.sql("select error from devts.outbox");
    assertEquals(refused.map(({ error }) => /decode/.test(`${error}`)), [
      true,
      true,
    ]);
  });

  await test.step("a run starts at the commit, on a worker, and all calls see it from then on", async () => {
    await using shop = new Shop(database);
    await shop.serve("worker");
    const { orders } = await shop.serve("web");
    const start = (input: string, id: string, end?: "rollback") =>
      shop.transaction(async (transaction) => {
        await orders.start(input, { id, transaction });
        assertEquals(await orders.get(id), null);
      }, end);
    await start("never", "a", "rollback");
    await assertRejects(() => orders.result("a"), WorkflowError, "There is no");
    await start("one", "a");
    assertEquals(await orders.result("a"), "one");
    await start("wait", "b");
    assertEquals((await orders.get("b"))?.input, "wait");
    await start("wait", "c");
    await assertRejects(
      () => orders.start("late", { id: "c" }),
      RunConflictError,
    );
    await start("wait", "d");
    assertEquals(await idsOf(orders, "running"), ["b", "c", "d"]);
    await start("wait", "e");
    assertEquals(await orders.cancel("e"), true);
    await start("wait", "f");
    assertEquals(await orders.remove("f"), true);
    await orders.send("c", "go", "now");
    assertEquals(await orders.result("c"), "now");
    assert(shop.seen.every((one) => /^(one|wait) on worker$/.test(one)));
  });

  await test.step("a definition checks the ids of web servers, transactions and SQL", async () => {
    await using shop = new Shop(database);
    const flow = define.workflow(
      "flow",
      (step: DefinedStep<unknown, { go: void }>, _: object) =>
        step.waitFor("go"),
    );
    const refused: string[] = [];
    const serve = async (callOnly: boolean) => {
      const storage = postgres(shop.pool, { schema: shop.schema, callOnly });
      const node = shop.use(
        createNode({ cluster: "shop", storage, logger: new Log() }),
      );
      node.onSystem("failure", ({ id }) => refused.push(id));
      const app = mount(node, { flow });
      await node.start({ listen: "tcp://127.0.0.1:0" });
      return app.flow;
    };
    const [worker, web] = [await serve(false), await serve(true)];
    const start = (id: string, input: object) =>
      shop.transaction((transaction) => web.start(input, { id, transaction }));
    for (const id of ["same", "other", "sql"]) await start(id, { b: 1, a: 2 });
    // Its start may still be in the outbox.
    assertEquals(await web.send("sql", "go"), true);
    await assertRejects(() => web.send("none", "go"), WorkflowError);
    await assertRejects(() => web.start({}, { id: "same" }), RunConflictError);
    await start("other", { b: 1 });
    await shop.sql(
      `select devts.add_job('shop', 'flow', '{"a":2,"b":1}', 'same'),
       devts.add_job('shop', 'flow', '{}', 'sql')`,
    );
    await eventually(async () => await shop.outboxSize() === 0);
    assertEquals(refused.sort(), ["other", "sql"]);
    assertEquals(worker.counters.refusedStarts, 3);
    assertEquals((await web.get("other"))?.input, { a: 2, b: 1 });
  });

  await test.step("a job gets its group from steps, transactions and SQL", async () => {
    await using shop = new Shop(database);
    const { node } = await shop.serve("worker");
    const exports = define.jobs("exports", (_: number, { id }) => id, {
      fair: true,
    });
    const reports = define.workflow("reports", async (step) => {
      await step.do(
        "publish",
        ({ publish }) => publish(exports, 1, { id: "published", group: "a" }),
      );
      return await step.call("export", exports, 2, { group: "b" });
    });
    const app = mount(node, { exports, reports });
    const called = await app.reports.result(await app.reports.start());
    await shop.transaction((transaction) =>
      app.exports.add(3, { id: "added", group: "Infinity", transaction })
    );
    await shop.sql(
      "select devts.add_group_job('shop', 'exports', 'd', '4', id => 'sql')",
    );
    await eventually(async () => await app.exports.get("published") !== null);
    const all = await Promise.all(
      ["published", called, "added", "sql"].map((id) => app.exports.get(id)),
    );
    assertEquals(all.map((job) => job?.group), ["a", "b", "Infinity", "d"]);
  });

  await test.step("a page of runs is one statement, also if many have the same alarm", async () => {
    await using shop = new Shop(database);
    const { node, orders } = await shop.serve("worker");
    const web = await shop.serve("web");
    await Promise.all(
      Array.from(
        { length: 60 },
        async () => orders.result(await orders.start("tea")),
      ),
    );
    const reads: string[] = [];
    shop.before = (_, operation) =>
      /latest|peek|select/.test(operation) && reads.push(operation);
    const ends = new Map(
      await Array.fromAsync(
        web.orders.list("done"),
        ({ id, ended }) => [id, ended] as const,
      ),
    );
    assertEquals(reads.splice(0), ["peek_keys", "peek_keys"]);
    const ids = await foundIds(web.orders, { state: "done" });
    assertEquals(reads, Array(9).fill("latest_alarms"));
    assertEquals(ids.toSorted(), [...ends.keys()].sort());
    assertEquals(
      ids.map((id) => ends.get(id)),
      [...ends.values()].sort().reverse(),
    );

    const rules = rulesOf({}, { ...LIMITS, partitions: 1, maxSorted: 10 });
    const waits = node.use(
      "waits",
      workflowWith<void, unknown>((step) => step.waitFor("go"), {}, rules),
    );
    const all = await Promise.all(
      Array.from({ length: 520 }, () => waits.start()),
    );
    await eventually(async () =>
      (await shop.sql(
        `select from devts.keys where due = ${rangeOf("running", 0)[1]}`,
      )).length === all.length
    );
    assertEquals(await idsOf(waits, "running"), all.sort());
    assertEquals(await foundIds(waits, { state: "running" }, 100, true), all);
    await waits.close();
    // A feature of another kind has its name now.
    await node.use("waits", jobs()).add(null);
    await assertRejects(
      () => search(web.node, "x"),
      Error,
      '"waits" (it has stored data',
    );
  });

  await test.step("runs are found from their commit on, and while their outboxes wait", async () => {
    await using shop = new Shop(database);
    const { node } = await shop.serve("worker");
    const mails = node.use("mails", jobs({ maxJobs: 1 }));
    await mails.add(null);
    const code = (step: Step, _: string) =>
      step.do("mail", ({ publish }) => publish(mails, null));
    const plain = node.use("plain", workflow(code));
    const labelled = node.use(
      "labelled",
      workflow(code, { labels: (buyer) => ({ buyer }) }),
    );
    await plain.start("ada", { id: "a" });
    await shop.transaction((transaction) =>
      labelled.start("ada", { id: "a", transaction })
    );
    assertEquals(
      (await labelled.find({ buyer: "ada" })).items.map(({ id }) => id),
      ["a"],
    );
    for (const flow of [plain, labelled]) {
      await flow.result("a");
      assertEquals(
        [
          await foundIds(flow, { state: "done" }),
          await foundIds(flow, { state: "running" }),
        ],
        [["a"], []],
      );
    }
  });

  await test.step("a page of runs with labels is one statement, which also notices a changed table", async () => {
    await using shop = new Shop(database);
    const worker = await shop.serve("worker");
    const { node } = await shop.serve("web");
    const code = (_: Step, buyer: string) => buyer;
    const labelled = workflow(code, { labels: (buyer) => ({ buyer }) });
    const served = worker.node.use("flow", labelled);
    const ids = ["a", "b\u0001", "ä"];
    for (const id of ids) {
      await served.result(await served.start("ada", { id }));
    }
    const flow = node.use("flow", labelled);
    const where = { buyer: "ada", state: "done" } as const;
    const reads: string[] = [];
    shop.before = (server, operation, args) =>
      server === "web" && args.includes("shop/flow/") && reads.push(operation);
    // The table changes until the worker has noted the names of the labels.
    await eventually(async () => {
      reads.length = 0;
      assertEquals((await foundIds(flow, where, 2)).sort(), ids);
      return reads.join() === "find_labels,find_labels";
    });
    reads.length = 0;
    await shop.sql(
      "update devts.registers set version = nextval('devts.versions') where feature = 'shop/flow/workflow/table'",
    );
    await flow.find(where);
    assert(reads.includes("read_register"));
  });

  await test.step("`devts find` and `search` see the starts in the outbox", async () => {
    await using shop = new Shop(database);
    const worker = await shop.serve("worker");
    const { node } = await shop.serve("web");
    const flow = workflow((_, buyer: string) => buyer, {
      labels: (buyer) => ({ buyer }),
    });
    await worker.node.use("flow", flow).start("eve", { id: "bob" });
    const start = async (buyer: string, id: string): Promise<void> => {
      // It closes before the commit, and so leaves the row to the next heartbeat of the worker.
      await shop.transaction(async (transaction) => {
        await using web = node.use("flow", flow);
        await web.start(buyer, { id, transaction });
      });
    };
    await start("ada", "a");
    const { code, out } = await run(
      "find",
      "flow",
      "buyer=ada",
      "--join",
      worker.address,
      "--cluster",
      "shop",
    );
    assertMatch(`${code} ${out}`, /^0 .*run +flow +a /s);
    await start("bob", "b");
    const { items } = await search(worker.node, "bob");
    assertEquals(items.map(({ key }) => key), ["bob", "b"]);
  });

  await test.step("a step can return the result of a query", async () => {
    await using shop = new Shop(database);
    const storage = postgres(shop.pool, { schema: shop.schema });
    await using node = createNode({
      cluster: "shop",
      storage,
      logger: new Log(),
    });
    const query = () =>
      shop.pool.query(
        "select 1 as one, to_timestamp(0) as at, interval '1 day' as span",
      );
    const reports = node.use(
      "reports",
      workflow((step) => step.do("read", query)),
    );
    await node.listen("tcp://127.0.0.1:0");
    await node.start();
    const { command, rowCount, oid, rows, fields } = await query();
    assertEquals(await reports.result(await reports.start()), {
      command,
      rowCount,
      oid,
      rows: [{ ...rows[0], span: { days: 1 } }],
      fields: fields.map((field) => ({ ...field })),
    });
  });

  await test.step("a run takes one commit for each step, and one for its end", async () => {
    await using shop = new Shop(database);
    const { orders } = await shop.serve("worker");
    await orders.result(await orders.start("warm-up"));
    let writes = 0;
    shop.before = (_, operation, args) =>
      operation === "write" &&
      args.includes('run/r"') && writes++;
    await orders.start("one", { id: "r" });
    await orders.result("r");
    assertEquals(writes, 2);
  });

  await test.step("many starts of one transaction run once each, also from SQL", async () => {
    await using shop = new Shop(database);
    const [{ orders }] = [await shop.serve("a"), await shop.serve("b")];
    await shop.sql(
      `select devts.add_job('shop', 'orders', to_jsonb(n::text), 'r' || n % 700)
       from generate_series(0, 799) n`,
    );
    await shop.sql(`select devts.add_job('shop', 'orders', '1', delay => 5)`);
    await eventually(() => shop.seen.length >= 700);
    assertEquals(await orders.result("r0"), "0");
    assertEquals(new Set(shop.seen.map((one) => parseInt(one))).size, 700);
    await eventually(async () => await shop.outboxSize() === 1);
    assertEquals(await shop.sql("select error from devts.outbox"), [{
      error: "a workflow has no option delay",
    }]);
    assertEquals(shop.seen.length, 700);
  });

  await test.step("a pump that is late starts no run again that has come and gone", async () => {
    await using shop = new Shop(database);
    const worker = await shop.serve("worker");
    const web = await shop.serve("web");
    // The web server reads the row, and then stalls.
    const [read, resumed] = [0, 1].map(() => Promise.withResolvers<void>());
    const { query } = shop.pool;
    shop.before = async (server, operation) => {
      if (server === "worker" && operation === "look_outbox") {
        await read?.promise;
      }
    };
    Object.assign(shop.pool, {
      async query(text: string, values: string[]): Promise<unknown> {
        const result: unknown = await Reflect.apply(query, shop.pool, [
          text,
          values,
        ]);
        if (values?.[0] !== "take_outbox") return result;
        Object.assign(shop.pool, { query });
        read?.resolve();
        await resumed?.promise;
        return result;
      },
    });
    await shop.transaction((transaction) =>
      web.orders.start("once", { id: "r", transaction })
    );
    const late = web.orders.get("r");
    await read?.promise;
    await worker.orders.result("r");
    await worker.orders.remove("r");
    resumed?.resolve();
    assertEquals([await late, shop.seen], [null, ["once on worker"]]);
  });

  await test.step("a run that expires deletes its row, if no pump could", async () => {
    using clock = testClock();
    await using shop = new Shop(database);
    const { orders } = await shop.serve("worker");
    await shop.transaction((transaction) =>
      orders.start("once", { id: "r", transaction })
    );
    const [row] = await shop.sql("select max(n) as n from devts.outbox");
    await orders.result("r");
    const deleted: string[] = [];
    shop.before = (_, operation, args) =>
      operation === "take_outbox" && deleted.push(args);
    await clock.advance(DAY);
    assertEquals(await orders.get("r"), null);
    assertMatch(
      deleted.join(),
      new RegExp(`"taken":\\[${row?.n ?? "\\d+"}\\]`),
    );
  });

  await test.step("large runs are listed and expire without a read of their histories", async () => {
    using clock = testClock();
    await using shop = new Shop(database);
    const old = await shop.serve("old");
    await old.orders.start("large", { id: "a" });
    await shop.transaction((transaction) =>
      old.orders.start("large", { id: "b", transaction })
    );
    await clock.advance(0);
    const before = await Array.fromAsync(old.orders.list("done"));
    await old.node.drain();
    const { node, orders } = await shop.serve("new");
    shop.read = 0;
    const all = await Array.fromAsync(orders.list("done"));
    assertEquals(all.length, 2);
    assertEquals(all, before);
    await clock.advance(DAY);
    await node.drain();
    const next = await shop.serve("next");
    assertEquals(
      [await next.orders.get("a"), await next.orders.get("b")],
      [null, null],
    );
    assert(shop.read < 150_000, `${shop.read} bytes were read`);
  });

  await test.step("a call about one run does not wait for a backlog of other starts", async () => {
    await using shop = new Shop(database);
    const { orders } = await shop.serve("worker");
    await shop.sql(
      `select devts.add_job('shop', 'orders', '"wait"', 'r' || n)
       from generate_series(1, 50000) n`,
    );
    await assertRejects(
      () => orders.start("late", { id: "r50000" }),
      RunConflictError,
    );
    assertEquals((await orders.get("r50000"))?.input, "wait");
    assertEquals(await orders.cancel("r49999"), true);
    assertEquals(await orders.remove("r49998"), true);
    assertEquals(await orders.get("r49998"), null);
    assertEquals(
      await orders.result(await orders.start("own", { id: "ada" })),
      "own",
    );
    assert(orders.counters.startedRuns < 49_000);
  });

  await test.step("a web server reports failed and overdue runs while no worker is up", async () => {
    using clock = testClock();
    await using shop = new Shop(database);
    const worker = await shop.serve("worker");
    const web = await shop.serve("web");
    const other = await shop.serve("other", "returns");
    for (const input of ["fail", "sleep", "sleep", "wait"]) {
      await web.orders.start(input);
    }
    await clock.advance(0);
    await worker.node.drain();
    await clock.advance(DAY + HOUR);
    const read = async (server: typeof web, route: string): Promise<string> =>
      await (await readerOf(server.node)(route)).text();
    for (const server of [web, other]) {
      const metrics = await read(server, "metrics");
      for (
        const line of [
          'runs{workflow="orders",state="failed"} 1',
          'runs{workflow="orders",state="blocked"} 0',
          'runs{workflow="orders",state="overdue"} 2',
          'overdue_seconds{workflow="orders"} 3600',
        ]
      ) assertStringIncludes(metrics, `devts_workflow_${line}\n`);
    }
    await shop.sql(`select devts.add_job('shop', 'orders', '"late"')`);
    await shop.sql("update devts.outbox set added = added - interval '1 hour'");
    await eventually(async () =>
      /"queues":\[\].*"outbox":"the outbox has held 1 start of /.test(
        await read(web, "cluster"),
      )
    );
    await web.node.drain();
    assertStringIncludes(
      await read(other, "cluster"),
      '{"name":"orders","hasServer":false,"health":{"failed":1,"blocked":0,"overdue":2,',
    );
    const { out } = await run(
      ...["workflows", "list", "--cluster", "shop", "--join", other.address],
    );
    assertMatch(out, /^orders +1 +0 +2 +3600 s +no server$/m);
  });

  await test.step("a backup has all runs, also those in the outbox, and restores into SQLite", async () => {
    using clock = testClock();
    await using shop = new Shop(database);
    const folder = shop.adopt(
      await Deno.makeTempDir(),
      (folder) => Deno.remove(folder, { recursive: true }),
    );
    const { node, orders } = await shop.serve("old");
    for (const id of ["fail", "sleep", "done"]) await orders.start(id, { id });
    await orders.send("pending", "go", "early", { early: true });
    await clock.advance(0);
    // No pump moves a row any more.
    shop.before = (_, operation) => {
      if (operation === "take_outbox") throw new Error("it is down");
    };
    await shop.transaction(async (transaction) => {
      await orders.start("wait", { id: "pending", transaction });
      await orders.start("new", { id: "new", transaction });
      await orders.start("again", { id: "done", transaction });
    });
    await backup(node, `${folder}/backup`);
    assertEquals(await shop.outboxSize(), 3);
    await node.close();
    shop.seen.length = 0;

    const storage = sqlite(`${folder}/data`);
    const next = shop.use(
      createNode({ cluster: "shop", id: "new", storage, logLevel: "none" }),
    );
    const moved = next.use("orders", workflow(shop.codeOf("new")));
    await next.start();
    await restore(next, `${folder}/backup`);
    assertEquals(await idsOf(moved, "failed"), ["fail"]);
    assertEquals(await moved.result("pending"), "early");
    assertEquals(await moved.result("done"), "done");
    await clock.advance(DAY);
    assertEquals(await moved.result("sleep"), "sleep");
    assertEquals(shop.seen.sort(), ["new on new", "wait on new"]);
    assertEquals(await moved.get("new"), null);
  });
});

Deno.test("a workflow runs in PGlite, which also counts its runs", async () => {
  await using database = await TestDatabase.start(true);
  const storage = postgres(database.source);
  await using node = createNode({ cluster: "shop", storage, logLevel: "none" });
  const orders = node.use(
    "orders",
    workflow((step) =>
      step.do("one", { attempts: 1 }, () => Promise.reject(new Error("no")))
    ),
  );
  await node.start({ listen: "tcp://127.0.0.1:0" });
  await assertRejects(
    async () => await orders.result(await orders.start()),
    WorkflowError,
  );
  const response = await readerOf(node)("metrics");
  assertStringIncludes(await response.text(), 'state="failed"} 1\n');
});

Deno.test({
  name:
    "a server looks for blocked runs in all its new partitions with one statement",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using database = await TestDatabase.start();
    await using shop = new Shop(database);
    const [, until] = rangeOf("blocked", 0);
    const sizes: number[] = [];
    shop.before = (_, operation, args) => {
      const count = args.split(`"until":${until}`).length - 1;
      if (operation === "alarms" && count > 0) sizes.push(count);
    };
    await shop.serve("a");
    await eventually(() =>
      sizes.reduce((sum, n) => sum + n, 0) >= LIMITS.partitions
    );
    assert(sizes.length < 5, `${sizes.length} statements`);
  },
});
