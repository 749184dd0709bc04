import { assertEquals } from "@std/assert";
import pg from "pg";
import postgresJs from "postgres";
import { DatabaseAddress } from "./_proxy.ts";
import { PgBouncer, PGBOUNCER_BIN, Postgres, POSTGRES_BIN } from "./_server.ts";
import { clientDriver } from "./driver.ts";
import { OwnPool } from "./pool.ts";
import { parseUrl } from "./url.ts";

/** Returns the verdicts of the node's own pool, a pool of pg, and one of postgres.js. */
async function verdictsOf(url: string): Promise<unknown[]> {
  const own = new OwnPool(parseUrl(url), 1);
  const pool = new pg.Pool({ connectionString: url });
  const sql = postgresJs(url);
  try {
    const { signal } = new AbortController();
    const drivers = [own, clientDriver(pool), clientDriver(sql)];
    return await Promise.all(drivers.map((one) => one.isProxied?.(signal)));
  } finally {
    await Promise.all([own.close(), pool.end(), sql.end()]);
  }
}

Deno.test({
  name: "drivers tell a direct connection from one through a pooler or a proxy",
  ignore: !POSTGRES_BIN || !PGBOUNCER_BIN,
  async fn() {
    await using server = await Postgres.start();
    await using pooler = await PgBouncer.start(server);
    await using proxy = await DatabaseAddress.of(server);
    assertEquals(await verdictsOf(server.url), [false, false, false]);
    assertEquals(await verdictsOf(pooler.url), [true, true, true]);
    assertEquals(await verdictsOf(proxy.url), [true, true, false]);
  },
});
