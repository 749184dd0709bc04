import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { systemClock } from "@devts/routing/clock";
import pg from "pg";
import postgresJs from "postgres";
// @ts-types="postgres"
import postgresJs3 from "postgres-3";
import { Log } from "../../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { clientDriver, type Driver, type PostgresClient } from "./driver.ts";
import { PassingError } from "./failures.ts";
import { postgres } from "./mod.ts";
import { until } from "./tests/_trial.ts";

const { signal } = new AbortController();

function driverOf(client: PostgresClient): Driver {
  return clientDriver(client, { clock: systemClock(), logger: new Log() });
}

/** Resolves to the rows of a statement that needs a commit. */
async function write(client: PostgresClient): Promise<unknown> {
  const driver = driverOf(client);
  return await driver.commit?.("pg_current_xact_id() is not null", [], signal);
}

/** Leaves a sound connection in the pool, and then one in a failed transaction. */
async function leakFailed(pool: postgresJs.Sql): Promise<void> {
  const [sound, leaked] = [await pool.reserve(), await pool.reserve()];
  await assertRejects(() => leaked.unsafe("begin; select 1 / 0"));
  sound.release();
  leaked.release();
}

Deno.test("an unchecked statement is not resent into the application's next transaction", async () => {
  const failed = Object.assign(new Error("is aborted"), { code: "25P02" });
  let sent = 0;
  const query = (): Promise<unknown> =>
    sent++ === 0 ? Promise.reject(failed) : Promise.resolve({ rows: [] });
  const driver = clientDriver({ query });
  await assertRejects(
    () => driver.query("select", [], signal),
    Error,
    "is aborted",
  );
});

Deno.test("allowOpenTransaction is refused for a pool, and accepted for a single connection", () => {
  // Nothing connects to this address.
  const url = "postgres://127.0.0.1:1/shop";
  const options = { allowOpenTransaction: true };
  for (
    const pool of [url, new pg.Pool({ max: 2 }), postgresJs(url, { max: 2 })]
  ) {
    assertThrows(
      () => postgres(pool, options),
      TypeError,
      "Remove the option, or pass one connection",
    );
    postgres(pool, { allowOpenTransaction: false });
  }
  for (
    const single of [
      new pg.Client(url),
      new pg.Pool({ max: 1 }),
      postgresJs(url, { max: 1 }),
      postgresJs(`${url}?max=1`),
    ]
  ) postgres(single, options);
});

Deno.test("a pool that cannot report an open transaction is refused", () => {
  const pool = Object.assign(new pg.Pool(), { Client: class {} });
  assertThrows(() => postgres(pool), TypeError, "Update pg");
});

Deno.test({
  name: "a driver that hides the state of its connections",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    const step = (
      name: string,
      run: (pool: postgresJs.Sql) => Promise<void>,
    ): Promise<boolean> =>
      test.step(name, async () => {
        // Version 4 closes a connection that is released with an open transaction.
        const pool = postgresJs3(server.url, { max: 2 });
        await run(pool).finally(() => pool.end({ timeout: 0.1 }));
      });

    await step("ends a leak that has read pg_stat_activity", async (pool) => {
      const [leaked] = [await pool.reserve(), await pool.reserve()];
      await leaked.unsafe(
        "begin; table pg_stat_activity; select pg_sleep(0.1)",
      );
      leaked.release();
      await assertRejects(() => write(pool));
      const open = "select from pg_locks where locktype = 'transactionid'";
      await until(async () => (await sql(server.url, open)).length === 0);
    });

    for (const kind of ["pool", "wrapper"]) {
      const clientOf = (pool: postgresJs.Sql): PostgresClient =>
        kind === "pool"
          ? pool
          : { unsafe: (text, values) => pool.unsafe(text, values) };

      await step(`reads beside a failed leak in a ${kind}`, async (pool) => {
        await leakFailed(pool);
        for (const n of [1, 2, 3]) {
          const [row] = await driverOf(clientOf(pool)).query(
            `select ${n} as n`,
            [],
            signal,
          );
          assertEquals(row, { n });
        }
      });

      await step(`commits beside a failed leak in a ${kind}`, async (pool) => {
        await leakFailed(pool);
        assertEquals(await write(clientOf(pool)), [{ result: true }]);
      });

      await step(
        `sees a leak that began while the write waited in a ${kind}`,
        async (pool) => {
          const client = clientOf(pool);
          assertEquals(await write(client), [{ result: true }]);
          const [leaked] = [await pool.reserve(), await pool.reserve()];
          const written = write(client);
          await leaked.unsafe("begin");
          leaked.release();
          await assertRejects(() => written);
        },
      );
    }

    await step(
      "retries a write whose check reaches another database",
      async (pool) => {
        // A second check would find a committed transaction with that id.
        let checks = 0;
        const unsafe = (text: string): PromiseLike<unknown> =>
          pool.unsafe(
            text.replace(
              /status\('\d+/,
              (id) => checks++ === 0 ? `${id}000` : id,
            ),
          );
        await assertRejects(() => write({ unsafe }), PassingError, "failover");
      },
    );
  },
});
