/**
 * A server of `bench:apps` whose handlers write to tables of the application, through Drizzle. Its arguments are the
 * system, the URL of the database, and the secret. `plain` is devts with ordinary transactions in place of `once`.
 *
 * @module
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { bigint, integer, pgTable, text } from "drizzle-orm/pg-core";
import { answer, type Command, pause, quiet } from "../../harness/serve.ts";
import { load } from "./built.ts";

const STEPS = 10;
const BATCH = 100;

const [system = "", url = "", secret = ""] = process.argv.slice(2);
/** Connections stay open while other setups have their turns. */
const config = { connectionString: url, idleTimeoutMillis: 0 };
const db = drizzle({ connection: config });
const sales = pgTable("sales", {
  id: bigint({ mode: "number" }).primaryKey().generatedAlwaysAsIdentity(),
  buyer: text().notNull(),
  total: integer().notNull(),
});
type Sale = typeof sales.$inferInsert;
type Writer = Pick<typeof db, "insert">;

interface System {
  /** Runs a workflow whose steps each write one sale. */
  run(): Promise<unknown>;
  /** Publishes sales, and resolves once a consumer has written them. */
  consume?(count: number): Promise<void>;
}

let written = 0;

function nextSale(): Sale {
  return { buyer: `user ${++written % 1_000}`, total: written % 97 };
}

async function write(transaction: Writer, rows: Sale[]): Promise<void> {
  await transaction.insert(sales).values(rows);
}

async function devts(): Promise<System> {
  const { createNode } = await load<typeof import("@devts/devts")>("mod");
  const { postgres } = await load<
    typeof import("@devts/devts/storage/postgres")
  >("storage/postgres");
  const { define, mount } = await load<typeof import("@devts/devts/define")>(
    "define",
  );
  const storage = postgres(url);
  const node = createNode({
    cluster: "bench",
    secret,
    logger: quiet,
    storage,
  });
  const flow = define.workflow("flow", async (step) => {
    for (let n = 0; n < STEPS; n++) {
      await step.do(`step ${n}`, ({ once }) => {
        const work = (tx: Writer): Promise<void> => write(tx, [nextSale()]);
        return system === "plain" ? db.transaction(work) : once(db, work);
      });
    }
  });
  const topic = define.topic<Sale>("orders");
  const consumer = define.batchConsumer(
    "sales",
    () => topic,
    (all, { once }) =>
      system === "plain"
        ? db.transaction((tx) => write(tx, all.map(({ data }) => data)))
        : once(db, (tx, unseen) => write(tx, unseen.map(({ data }) => data))),
    { batchSize: BATCH },
  );
  const app = mount(node, { flow, topic, consumer });
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return {
    run: async () => await app.flow.result(await app.flow.start()),
    async consume(count) {
      for (let left = count; left > 0; left -= 10 * BATCH) {
        const batch = Array.from(
          { length: Math.min(left, 10 * BATCH) },
          nextSale,
        );
        await app.topic.publishMany(batch.map((data) => ({ data })));
      }
      while ((await app.topic.stats()).consumers[0]?.lag !== 0) await pause(20);
    },
  };
}

async function dbos(): Promise<System> {
  // @ts-ignore -- installed when it is first needed
  const { DBOS, DrizzleDataSource } = await import("dbos-transactions");
  await DrizzleDataSource.initializeDBOSSchema(config);
  const source = new DrizzleDataSource("sales", config);
  const flow = DBOS.registerWorkflow(async () => {
    for (let n = 0; n < STEPS; n++) {
      await source.runTransaction(() => write(source.client, [nextSale()]), {
        name: `step ${n}`,
      });
    }
  }, { name: "flow" });
  DBOS.setConfig({
    name: "bench",
    systemDatabaseUrl: url,
    runAdminServer: false,
    logLevel: "error",
  });
  await DBOS.launch();
  // DBOS refuses calls that have a `this`.
  return { run: () => flow() };
}

await db.execute(
  sql`create table if not exists sales (
    id bigint primary key generated always as identity, buyer text not null, total int not null)`,
);
const { run, consume } = await (system === "dbos" ? dbos() : devts());
const commands: Readonly<Record<string, Command>> = {
  async steps(args) {
    let left = args.number("count");
    await Promise.all(
      Array.from({ length: args.number("callers") }, async () => {
        while (left-- > 0) await run();
      }),
    );
    return {};
  },
  async batches(args) {
    await consume?.(args.number("count"));
    return {};
  },
  written: () => ({ count: written }),
  stored: async () => ({ count: await db.$count(sales) }),
};
for await (const line of createInterface(process.stdin)) {
  // deno-lint-ignore no-console -- the answer
  console.log(JSON.stringify(await answer(commands, line)));
}
process.exit(0);
