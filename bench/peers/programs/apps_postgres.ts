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

let connectionString = "";
let pool: pg.Pool;
let queue = "";
let opened: Promise<Queue> | undefined;

async function hasNoRow(query: string): Promise<boolean> {
  return (await pool.query(`${query} limit 1`)).rowCount === 0;
}

/** Runs a prepared statement, and resolves to the count that it returns. */
async function countOf(
  name: string,
  text: string,
  key: string,
): Promise<number> {
  const { rows } = await pool.query({ name, text, values: [key] });
  return Number(rows[0]?.count ?? 0);
}

/** Its jobs go to one task after the other. */
async function graphileWorker(length: number): Promise<Queue> {
  const tasks = Array.from({ length }, (_, i) => `job${i}`);
  let added = 0;
  const task = (): string => tasks[added++ % length] ?? "";
  const options = { pgPool: pool, logger: new Logger(() => () => {}) };
  const utils = await makeWorkerUtils(options);
  await utils.migrate();
  return {
    add: (n) => utils.addJob(task(), { n }),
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
    queue = args.text("queue");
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
        countOf(
          "increment",
          `insert into counters values ($1, 1)
          on conflict (key) do update set count = counters.count + 1 returning count`,
          key,
        ),
      read: (key) =>
        countOf("read", "select count from counters where key = $1", key),
    }),
  jobs: (name) =>
    opened ??= queue === "pg-boss"
      ? pgBoss()
      : graphileWorker(name === "application" ? QUEUES : 1),
  sessions(Store) {
    const PgStore = connectPgSimple({ Store });
    return Promise.resolve(new PgStore({ pool }));
  },
});
