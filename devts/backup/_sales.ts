/** An application whose sales reach a table of its own by each way of publishing. Contains no tests. */
import { DatabaseSync } from "node:sqlite";
import pg from "pg";
import { createNode } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import { KeyedObject, objects } from "@devts/node/objects";
import { eventually, Log } from "../../node/tests/_support.ts";
import { jobs, type Once } from "../jobs/mod.ts";
import { postgres } from "../postgres/mod.ts";
import { topic } from "../topics/mod.ts";
import { workflow } from "../workflows/mod.ts";

/** The code under test. */
export const REAL = { jobs, topic, workflow };

/** The rows that one order adds. */
export const WAYS = [
  "call",
  "child",
  "job",
  "message",
  "message",
  "named job",
  "run",
  "step",
  "step.call",
];

/** Opens the application on a database, or with SQLite in a folder. */
export async function openSales(place: string, parts = REAL) {
  const pool = place.startsWith("postgres")
    ? new pg.Pool({ connectionString: place })
    : null;
  const file = pool ? null : new DatabaseSync(`${place}/own.db`);
  await pool?.query("create table if not exists sold (item text)");
  file?.exec("create table if not exists sold (identity primary key, item)");
  const storage = pool ? postgres(place) : sqlite(`${place}/devts.db`);
  const node = createNode({ cluster: "shop", storage, logger: new Log() });
  /** The identity in each call of a handler that sells. */
  const handled: string[] = [];
  const state = { isTillOpen: true };

  async function sell(
    item: string,
    identity: string,
    once: Once,
  ): Promise<void> {
    file?.prepare("insert or ignore into sold values (?, ?)").run(
      identity,
      item,
    );
    if (pool) {
      await once(pool, async (tx) => {
        await tx.query("insert into sold values ($1)", [item]);
      });
    }
    handled.push(identity);
  }

  class Till extends KeyedObject {
    ring(item: string): void {
      if (!state.isTillOpen) throw new Error("the till is closed");
      this.publish(sales, item);
    }
    pass(item: string): void {
      this.publish(tills.get("other"), "ring", item);
    }
  }
  const tills = node.use("tills", objects(Till));
  const sales = node.use("sales", parts.topic<string>());
  const placed = node.use("placed", parts.topic<string>());
  const orders = node.use("orders", parts.jobs<string>());
  const mails = node.use("mails", parts.jobs<string>());
  const checkout = node.use(
    "checkout",
    parts.workflow(async (step, _: string) => {
      await step.do("sell", async ({ id, once, publish }) => {
        await sell("run", id, once);
        publish(sales, "step");
      });
      await step.call("ring", tills.get("a"), "ring", "step.call");
      await step.call("mail", mails, "child");
    }),
  );
  await node.start({ listen: "tcp://127.0.0.1:0" });

  return {
    node,
    pool,
    state,
    handled,
    tills,
    sales,
    placed,
    orders,
    /** Runs the workers until a number of sales are handled. */
    async work(count: number): Promise<void> {
      const end = handled.length + count;
      await using _orders = orders.work((order, { publish }) =>
        publish(placed, order)
      );
      await using _placed = placed.consume("fan", (order, { publish }) => {
        publish(sales, "message");
        publish(sales, "message");
        publish(mails, "job");
        publish(mails, "named job", { id: order, replace: true });
        publish(tills.get("a"), "pass", "call");
        publish(checkout, order);
      });
      await using _mails = mails.work((item, { identity, once }) =>
        sell(item, identity, once)
      );
      await using _sales = sales.consume(
        "sell",
        (item, { identity, once }) => sell(item, identity, once),
      );
      await eventually(() => handled.length >= end);
      await sales.consumer("sell").caughtUp();
    },
    async sold(): Promise<string[]> {
      const text = "select item from sold";
      const rows = file?.prepare(text).all() ?? (await pool!.query(text)).rows;
      return rows.map(({ item }: Record<string, unknown>) => String(item))
        .sort();
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await node[Symbol.asyncDispose]();
      await pool?.end();
      file?.close();
    },
  };
}
