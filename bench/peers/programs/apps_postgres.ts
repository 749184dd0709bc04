/**
 * A server of `bench:apps` with the packages that others use with PostgreSQL. Both queues are tuned for
 * throughput: batches of 500, and `LISTEN` in place of polling.
 *
 * @module
 */
// @ts-ignore -- installed when it is first needed
import connectPgSimple from "connect-pg-simple";
// @ts-ignore -- installed when it is first needed
import { Logger, makeWorkerUtils, run } from "graphile-worker";
// @ts-ignore -- installed when it is first needed
import pg from "pg";
// @ts-ignore -- installed when it is first needed
import { PgBoss } from "pg-boss";
import { type Queue, QUEUES, serveApps } from "./apps_server.ts";
import { fail } from "./role.ts";

const BATCH = 500;
const UPSERT = `insert into counters values ($1, 1)
  on conflict (key) do update set count = counters.count + 1 returning count`;

let connectionString = "";
let pool: pg.Pool;
let variant = "";
let opened: Promise<Queue> | undefined;

async function hasNoRow(query: string): Promise<boolean> {
  return (await pool.query(`${query} limit 1`)).rowCount === 0;
}

/** Runs a prepared statement, and resolves to the count that it returns. */
async function countOf(
  name: string,
  text: string,
  key: string,
  client: pg.Pool | pg.PoolClient = pool,
): Promise<number> {
  const { rows } = await client.query({ name, text, values: [key] });
  return Number(rows[0]?.count ?? 0);
}

/** Does what a method does: it locks and reads the state, and then writes what the application has computed. */
async function incrementInTransaction(key: string): Promise<number> {
  const client = await pool.connect();
  try {
    await client.query("begin");
    const count = await countOf(
      "lock",
      "select count from counters where key = $1 for update",
      key,
      client,
    );
    await client.query(
      count > 0
        ? {
          name: "update",
          text: "update counters set count = $2 where key = $1",
          values: [key, count + 1],
        }
        : { text: UPSERT, values: [key] },
    );
    await client.query("commit");
    return count + 1;
  } finally {
    client.release();
  }
}

/** Its jobs go to one task after the other. */
async function graphileWorker(length: number): Promise<Queue> {
  const tasks = Array.from({ length }, (_, i) => `job${i}`);
  let added = 0;
  const task = (at = added++): string => tasks[at % length] ?? "";
  const options = { pgPool: pool, logger: new Logger(() => () => {}) };
  const utils = await makeWorkerUtils(options);
  await utils.migrate();
  return {
    add: (n, at) => utils.addJob(task(at), { n }),
    addMany: (all) =>
      utils.addJobs(all.map((n) => ({ identifier: task(), payload: { n } }))),
    async work(handler, concurrency) {
      const runner = await run({
        ...options,
        concurrency,
        noHandleSignals: true,
        taskList: Object.fromEntries(tasks.map((name) => [
          name,
          // The benchmark has added the job itself.
          (data: unknown) => handler((data as { n: number }).n),
        ])),
        preset: {
          worker: {
            localQueue: { size: BATCH },
            completeJobBatchDelay: 0,
            failJobBatchDelay: 0,
          },
        },
      });
      return () => runner.stop();
    },
    isEmpty: () => hasNoRow("select from graphile_worker._private_jobs"),
  };
}

async function pgBoss(): Promise<Queue> {
  const boss = new PgBoss({ connectionString, useListenNotify: true });
  await boss.on("error", fail).start();
  await boss.createQueue("jobs", { notify: true });
  const options = {
    batchSize: BATCH,
    burstWhenBatchFull: true,
    pollingIntervalSeconds: 0.5,
    notifyPollingIntervalSeconds: 0.5,
  };
  return {
    add: (n) => boss.send("jobs", { n }),
    addMany: (all) => boss.insert("jobs", all.map((n) => ({ data: { n } }))),
    async work(handler) {
      await boss.work(
        "jobs",
        options,
        (jobs: { data: { n: number } }[]) =>
          Promise.all(jobs.map(({ data }) => handler(data.n))).then(() => {}),
      );
      return () => boss.offWork("jobs", { wait: true });
    },
    isEmpty: () =>
      hasNoRow(
        "select from pgboss.job where name = 'jobs' and state < 'completed'",
      ),
  };
}

await serveApps({
  open(args) {
    connectionString = args.text("url");
    variant = args.text("variant");
    pool = new pg.Pool({ connectionString, idleTimeoutMillis: 0 });
    pool.on("error", fail).on(
      "connect",
      (client: pg.PoolClient) => client.on("error", fail),
    );
    return Promise.resolve();
  },
  counters: () =>
    Promise.resolve({
      increment: (key) =>
        variant === "transaction"
          ? incrementInTransaction(key)
          : countOf("increment", UPSERT, key),
      read: (key) =>
        countOf("read", "select count from counters where key = $1", key),
    }),
  orders: () =>
    Promise.resolve({
      save: (key, { seller, state }) =>
        pool.query("insert into orders values ($1, $2, $3)", [
          key,
          seller,
          state,
        ]),
      async find({ seller, state }) {
        const { rows } = await pool.query({
          name: "find",
          text:
            "select * from orders where seller = $1 and state = $2 order by created desc limit 50",
          values: [seller, state],
        });
        return rows;
      },
    }),
  jobs: (name) =>
    opened ??= variant === "pg-boss"
      ? pgBoss()
      : graphileWorker(name === "application" ? QUEUES : 1),
  sessions(Store) {
    const PgStore = connectPgSimple({ Store });
    return Promise.resolve(new PgStore({ pool }));
  },
});
