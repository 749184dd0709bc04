/** The connections that heartbeats and other statements get. */
import { assertEquals, assertNotEquals } from "@std/assert";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { OwnPool } from "./pool.ts";
import { parseUrl } from "./url.ts";

const { signal } = new AbortController();

/** Resolves to the connections of a heartbeat, of another statement, and of the next heartbeat. */
async function connectionsOf(url: string, size: number): Promise<unknown[]> {
  const pool = new OwnPool(parseUrl(url), size);
  const ask = (isUrgent: boolean): Promise<unknown> =>
    pool.query("select pg_backend_pid()", [], signal, isUrgent);
  try {
    return [await ask(true), await ask(false), await ask(true)];
  } finally {
    await pool.close();
  }
}

Deno.test({
  name: "the connection of heartbeats",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();

    await test.step("is left to them, so that a slow statement never makes them open one", async () => {
      const [first, other, next] = await connectionsOf(server.url, 2);
      assertNotEquals(other, first);
      assertEquals(next, first);
    });

    await test.step("is shared if the pool is full", async () => {
      const [first, ...others] = await connectionsOf(server.url, 1);
      assertEquals(others, [first, first]);
    });

    await test.step("is shared if the database allows no other", async () => {
      await sql(
        server.url,
        "create role one login password 'one' connection limit 1",
      );
      const url = Object.assign(new URL(server.url), {
        username: "one",
        password: "one",
      });
      const [first, ...others] = await connectionsOf(url.href, 4);
      assertEquals(others, [first, first]);
    });
  },
});
