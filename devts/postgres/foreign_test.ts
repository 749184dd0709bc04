import { assertEquals, assertRejects } from "@std/assert";
import { systemClock } from "@devts/routing/clock";
import postgresJs from "postgres";
import { Log } from "../../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { clientDriver, type PostgresClient } from "./driver.ts";
import { PassingError } from "./failures.ts";
import { until } from "./tests/_trial.ts";

/** Resolves to the rows of a statement that needs a commit. */
async function write(client: PostgresClient): Promise<unknown> {
  const driver = clientDriver(client, {
    node: { clock: systemClock(), logger: new Log() },
    allowOpenTransaction: false,
  });
  const { signal } = new AbortController();
  return await driver.commit?.("pg_current_xact_id() is not null", [], signal);
}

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
        const pool = postgresJs(server.url, { max: 2 });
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

    await step("commits beside a leak that has failed", async (pool) => {
      const [sound, leaked] = [await pool.reserve(), await pool.reserve()];
      await assertRejects(() => leaked.unsafe("begin; select 1 / 0"));
      sound.release();
      leaked.release();
      assertEquals(await write(pool), [{ result: true }]);
    });

    for (const kind of ["pool", "wrapper"]) {
      await step(
        `sees a leak that began while the write waited in a ${kind}`,
        async (pool) => {
          const client: PostgresClient = kind === "pool"
            ? pool
            : { unsafe: (text, values) => pool.unsafe(text, values) };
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
        const unsafe = (text: string): PromiseLike<unknown> =>
          pool.unsafe(text.replace(/status\('\d+/, "$&000"));
        await assertRejects(() => write({ unsafe }), PassingError, "failover");
      },
    );
  },
});
