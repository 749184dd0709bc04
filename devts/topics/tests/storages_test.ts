/** Topics in files and in PostgreSQL: restarts, transactions, SQL, backups and moves. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import pg from "pg";
import { z } from "zod";
import { backup, restore } from "@devts/devts/backup";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { createNode } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { DatabaseAddress } from "../../postgres/_proxy.ts";
import { Postgres, POSTGRES_BIN, sql } from "../../postgres/_server.ts";
import { grantAddingSql } from "../../postgres/schema.ts";
import type { Topic, TopicOptions } from "../mod.ts";
import {
  assertRefuses,
  consumerOf,
  fill,
  type Numbered,
  numbersOf,
  range,
  type Started,
  started,
} from "./_support.ts";

function tempFolder(): AsyncDisposable & { readonly path: string } {
  const path = Deno.makeTempDirSync();
  return {
    path,
    [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }),
  };
}

function dataOf(events: Topic<unknown>): Promise<unknown[]> {
  return Array.fromAsync(events.read({ follow: false }), ({ data }) => data);
}

Deno.test("a file keeps messages, ids, cursors and the positions of consumers across a restart", async () => {
  await using folder = tempFolder();
  const open = (): Promise<Started<Numbered>> =>
    started({}, sqlite(`${folder.path}/app.db`));
  let after: string;
  {
    await using one = await open();
    await fill(one.events, 0, 1_000);
    await one.events.consumer("index").seek(900);
    after = await one.events.cursorAt(500);
  }
  await using two = await open();
  await fill(two.events, 0, 1_100);
  assertEquals(await numbersOf(two.events, { after }), range(500, 1_100));
  assertEquals((await consumerOf(two.events)).lag, 200);
});

Deno.test("a backup under load restores a log without gaps, and workers continue", async () => {
  await using folder = tempFolder();
  const file = `${folder.path}/backup.devts`;
  {
    await using one = await started<Numbered>();
    await fill(one.events, 0, 2_000);
    await one.events.consumer("index").seek(1_500);
    await Promise.all([fill(one.events, 2_000, 8_000), backup(one.node, file)]);
  }
  await using two = await started<Numbered>({ maxAge: Infinity });
  const { events } = two;
  const handled: number[] = [];
  await events.consume("index", ([n]) => void handled.push(n)).ready;
  const first = events.read().next();
  await restore(two.node, file);
  const { end, maxAge } = await events.stats();
  assert(end >= 2_000 && maxAge === Infinity);
  // The file may have segments after its end, which these replace.
  await fill(events, end, end + 1_000);
  assertEquals(await numbersOf(events), range(0, end + 1_000));
  assertEquals((await first).value.position, 0);
  await eventually(() => handled.length === end - 500);
  assertEquals(Math.min(...handled), 1_500);
  await assertRejects(() => restore(two.node, file), Error, "has data");
});

/** A schema, and the servers of an application on it. */
class Shop extends AsyncDisposableStack {
  readonly #url: string;
  readonly #schema = `test_${crypto.randomUUID().slice(0, 8)}`;

  constructor(url: string) {
    super();
    this.#url = url;
  }

  async serve<T = unknown>(
    options: TopicOptions<T> = {},
    callOnly = false,
  ): Promise<Pick<Started<T>, "node" | "log" | "events">> {
    const storage = postgres(this.#url, { schema: this.#schema, callOnly });
    const log = new Log();
    const node = this.use(
      createNode({ cluster: "test", storage, logger: log }),
    );
    const { events } = mount(node, { events: define.topic("events", options) });
    await node.start({ listen: "tcp://127.0.0.1:0" });
    return { node, log, events };
  }

  /** Creates a role that may only add jobs and publish. */
  async createRole(role: string): Promise<void> {
    await this.sql(
      `create role ${role}; ${grantAddingSql(this.#schema, role)}`,
    );
  }

  /** Runs a statement, in which `devts.` stands for the schema. */
  sql(text: string): Promise<Record<string, unknown>[]> {
    return sql(this.#url, text.replaceAll("devts.", `${this.#schema}.`));
  }

  async begin(): Promise<pg.Client> {
    const client = this.adopt(new pg.Client(this.#url), (one) => one.end());
    await client.connect();
    await client.query("begin");
    return client;
  }
}

Deno.test({
  name: "topics on PostgreSQL",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using database = await Postgres.start();
    const step = (name: string, check: (shop: Shop) => Promise<void>) =>
      test.step(name, async () => {
        await using shop = new Shop(database.url);
        await check(shop);
      });

    await step("the outbox takes a key with U+0000", async (shop) => {
      const { events } = await shop.serve({}, true);
      const keys = ["a\0b", "a\\u0000b", "ada"];
      await Promise.all(keys.map((key) => events.publish(0, { key })));
      const transaction = await shop.begin();
      await events.publish(0, { key: "\0", transaction });
      await transaction.query("commit");
      const owner = await shop.serve();
      const all = await Array.fromAsync(owner.events.read({ follow: false }));
      assertEquals(all.map(({ key }) => key), [...keys, "\0"]);
    });

    await step(
      "a message exists from the commit of its transaction on",
      async (shop) => {
        await shop.serve();
        const { events } = await shop.serve({}, true);
        const [late, early, never] = await Promise.all(
          [1, 2, 3].map(() => shop.begin()),
        );
        await events.publish("late", {
          transaction: late,
          key: "ada",
          id: "1",
        });
        await events.publishMany([{ data: "a" }, { data: "b" }], {
          transaction: early,
        });
        await events.publish("never", { transaction: never });
        await never?.query("rollback");
        assertEquals(await dataOf(events), []);
        await early?.query("commit");
        assertEquals(await dataOf(events), ["a", "b"]);
        await late?.query("commit");
        assertEquals(await events.publish("again", { id: "1" }), 2);
        assertEquals(await dataOf(events), ["a", "b", "late"]);
        assertEquals(events.counters.ownedPartitions, 0);
      },
    );

    await step(
      "SQL publishes, and no later message of its key overtakes that",
      async (shop) => {
        const { events } = await shop.serve();
        await shop.createRole("till");
        const handled: unknown[] = [];
        events.consume(
          "index",
          (data, { key, id }) => void handled.push([data, key, id === "x"]),
        );
        await shop.sql(
          `select devts.publish('test', 'events', '{"n":1}', key => 'ada', id => 'x')`,
        );
        await events.publish({ n: 2 }, { key: "ada" });
        await shop.sql(
          "set role till; select devts.publish('test', 'events', json_build_object('n', 3), 'ada')",
        );
        await eventually(() => handled.length === 3);
        assertEquals(handled, [
          [{ n: 1 }, "ada", true],
          [{ n: 2 }, "ada", false],
          [{ n: 3 }, "ada", false],
        ]);
        await assertRejects(
          () => shop.sql("select devts.publish('test', '', '1')"),
          Error,
          "its topic",
        );
      },
    );

    await step(
      "a row that does not fit the schema stays, and blocks no other",
      async (shop) => {
        const { events, log } = await shop.serve({ schema: z.number() });
        await shop.sql(
          `select devts.publish('test', 'events', '"one"'), devts.add_job('test', 'events', '2'),
        devts.publish('test', 'events', '3')`,
        );
        assertEquals(await dataOf(events), [3]);
        const rows = await shop.sql(
          "select error from devts.jobs where state = 'refused' order by error",
        );
        assertStringIncludes(String(rows[0]?.error), "it is a job");
        assertStringIncludes(String(rows[1]?.error), "its data is invalid");
        assertStringIncludes(
          log.of("error").join(),
          "stays in the table outbox",
        );
      },
    );

    const Mail = z.object({ id: z.number(), email: z.string() });
    const Billing = z.object({
      id: z.number(),
      total: z.number().transform((euros) => 100 * euros),
    });

    for (const mover of ["mail", "billing", "archive"] as const) {
      await step(
        `each service reads a message from SQL by its own schema, if ${mover} has moved it`,
        async (shop) => {
          const serve = {
            mail: () => shop.serve<unknown>({ schema: Mail }),
            billing: () => shop.serve<unknown>({ schema: Billing }),
            archive: () => shop.serve(),
          };
          const first = await serve[mover]();
          const orders = ["ada@example.com", "x".repeat(30_000)]
            .map((email, id) => ({ id, email, total: 5 }));
          for (const order of orders) {
            await shop.sql(
              `select devts.publish('test', 'events', '${
                JSON.stringify(order)
              }')`,
            );
          }
          assertEquals((await first.events.stats()).end, 2);
          const mails = orders.map(({ id, email }) => ({ id, email }));
          const bills = orders.map(({ id }) => ({ id, total: 500 }));
          assertEquals(await dataOf((await serve.archive()).events), orders);
          assertEquals(await dataOf((await serve.mail()).events), mails);
          const { events } = await serve.billing();
          const single: unknown[] = [];
          const batched: unknown[] = [];
          events.consume("single", (data) => void single.push(data), {
            concurrency: 1,
          });
          events.consumeBatches("batched", (messages) => {
            batched.push(...messages.map(({ data }) => data));
          });
          await eventually(() => single.length + batched.length === 4);
          assertEquals([single, batched], [bills, bills]);
        },
      );
    }

    await step(
      "a row from SQL is refused only if no server accepts it, and can be retried",
      async (shop) => {
        const billing = await shop.serve<unknown>({ schema: Billing });
        const publish = (id: number): Promise<unknown> =>
          shop.sql(
            `select devts.publish('test', 'events', '{"id": ${id}, "email": "ada"}', id => '${id}')`,
          );
        await publish(1);
        await publish(2);
        assertEquals(await dataOf(billing.events), []);
        // It owns nothing, so it moves no row unless it reads.
        const mail = await shop.serve<unknown>({ schema: Mail }, true);
        await billing.node.ready({ handles: "events/accept" });
        await publish(3);
        assertEquals((await billing.events.stats()).end, 1);
        const retry = (args: string): Promise<unknown> =>
          shop.sql(`select devts.retry_refused(${args}) as count`);
        assertEquals(await retry("'test', 'other'"), [{ count: 0 }]);
        assertEquals(await retry("'test', 'events', '2'"), [{ count: 1 }]);
        assertEquals((await billing.events.stats()).end, 2);
        assertEquals(await retry("'test', 'events'"), [{ count: 1 }]);
        const all = [3, 2, 1].map((id) => ({ id, email: "ada" }));
        assertEquals(await dataOf(mail.events), all);
        assertEquals(await shop.sql("select from devts.outbox"), []);
      },
    );

    await step(
      "a server without a schema moves only the rows that the schema of another accepts",
      async (shop) => {
        const archive = await shop.serve();
        await shop.serve<unknown>({ schema: Mail }, true);
        await archive.node.ready({ handles: "events/accept" });
        await shop.sql(
          `select devts.publish('test', 'events', '{"id": 1}'),
          devts.publish('test', 'events', '{"id": 2, "email": "ada", "total": 5}')`,
        );
        const whole = { id: 2, email: "ada", total: 5 };
        assertEquals(await dataOf(archive.events), [whole]);
        const [row] = await shop.sql("select error from devts.outbox");
        assertStringIncludes(String(row?.error), 'invalid: "email"');
      },
    );

    await step(
      "a move takes along what waits for room in the outbox, and cursors stay valid",
      async (shop) => {
        await using folder = tempFolder();
        const file = `${folder.path}/backup.devts`;
        const { events, node } = await shop.serve<Numbered>({
          maxBytes: 2 ** 20,
        });
        await events.consumer("late").seek("start");
        await assertRefuses("full", fill(events, 0, 2_000));
        const { end } = await events.stats();
        const after = await events.cursorAt(end - 1);
        await shop.sql(
          `select devts.publish('test', 'events', '[${end}, ""]')`,
        );
        await assertRefuses("full", events.publish([0, ""], { key: "ada" }));
        await backup(node, file, { freeze: true });
        await using target = await started<Numbered>(
          {},
          sqlite(`${folder.path}/app.db`),
        );
        await restore(target.node, file);
        assertEquals(await numbersOf(target.events, { after }), [end - 1, end]);
        assertEquals(await numbersOf(target.events), range(0, end + 1));
      },
    );

    await test.step("a reader learns that a failover has lost what it has read", async () => {
      await using address = await DatabaseAddress.of(database);
      await using shop = new Shop(address.url);
      const { events } = await shop.serve({ timeout: 120_000 });
      await events.publish("kept");
      await using standby = await database.copy("standby");
      await events.publish("lost");
      const reader = events.read({ from: 1 });
      const { cursor: after } = (await reader.next()).value;
      address.moveTo(standby);
      assertEquals(await events.publish("new"), 1);
      await assertRefuses("diverged", reader.next());
      await assertRefuses("diverged", events.cursorAt({ after }));
      await shop.disposeAsync();
    });
  },
});
