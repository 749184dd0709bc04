/** Connections that stay open and never answer, as after a failover or behind a NAT. */
import { assertRejects } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import pg from "pg";
import postgresJs from "postgres";
import { eventually, Log } from "../../node/tests/_support.ts";
import { DatabaseAddress } from "./_proxy.ts";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { Database } from "./database.ts";
import { clientDriver, type Driver } from "./driver.ts";
import { OwnPool } from "./pool.ts";
import { anything } from "./results.ts";
import { migrationSql } from "./schema.ts";
import { parseUrl } from "./url.ts";

const SIZE = 4;

/** Each returns a driver, and a function that ends what the application has opened. */
const DRIVERS: Readonly<
  Record<string, (url: string) => readonly [Driver, () => Promise<void>]>
> = {
  "its own pool": (
    url,
  ) => [new OwnPool(parseUrl(url), SIZE), () => Promise.resolve()],
  "a pool of pg"(url) {
    const pool = new pg.Pool({ connectionString: url, max: SIZE });
    pool.on("error", () => {});
    return [clientDriver(pool), () => pool.end()];
  },
  "postgres.js"(url) {
    const pool = postgresJs(url, { max: SIZE });
    return [clientDriver(pool), () => pool.end({ timeout: 0 })];
  },
};

Deno.test({
  name:
    "after one statement without an answer, postgres() replaces all connections",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    await sql(server.url, migrationSql("devts"));
    for (const [name, open] of Object.entries(DRIVERS)) {
      await test.step(`of ${name}`, async () => {
        await using address = await DatabaseAddress.of(server);
        const [driver, end] = open(address.url);
        // A second time limit would never be reached.
        const clock = new VirtualClock();
        let sent = 0;
        const query = driver.query.bind(driver);
        driver.query = (...args) => (sent++, query(...args));
        const database = new Database(driver, "devts", {
          clock,
          logger: new Log(),
          random: Math.random,
          wallClock: Date.now,
        });
        const ask = (): Promise<unknown> =>
          database.once({ op: "version", args: () => ({}), shape: anything });
        const askAll = (): Promise<unknown[]> =>
          Promise.all(Array.from({ length: SIZE }, ask));
        for (let round = 0; round < 2; round++) {
          await eventually(async () =>
            (await askAll()).length <= address.connections
          );
          address.silence();
          sent = 0;
          const abandoned = assertRejects(ask, Error, "no answer in");
          await eventually(() => sent > 0);
          clock.tick(6_000);
          await abandoned;
          await askAll();
        }
        address.silence();
        await database.close();
        await address[Symbol.asyncDispose]();
        await end();
      });
    }
  },
});
