import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { systemClock } from "@devts/routing/clock";
import pg from "pg";
import postgresJs from "postgres";
import { Log } from "../../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN } from "./_server.ts";
import { clientDriver, type Driver, type PostgresClient } from "./driver.ts";
import { PassingError } from "./failures.ts";
import { postgres } from "./mod.ts";

const { signal } = new AbortController();

function driverOf(client: PostgresClient): Driver {
  return clientDriver(client, { clock: systemClock(), logger: new Log() });
}

/** Resolves to the rows of a statement that needs a commit. */
async function write(client: PostgresClient): Promise<unknown> {
  const driver = driverOf(client);
  return await driver.commit?.("pg_current_xact_id() is not null", [], signal);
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
  name: "a wrapper that hides the state of its connections",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using server = await Postgres.start();
    await using stack = new AsyncDisposableStack();
    async function connect(): Promise<pg.Client> {
      const client = stack.adopt(new pg.Client(server.url), (one) => one.end());
      await client.connect();
      return client;
    }
    const [sound, leaked] = [await connect(), await connect()];
    let sent = 0;
    const alternating: PostgresClient = {
      query: (text, values) =>
        (sent++ % 2 ? sound : leaked).query(text, values),
    };

    await test.step("sees a leak", async () => {
      await leaked.query("begin");
      await assertRejects(() => write(alternating), Error, "in a transaction");
    });

    await test.step("reads and commits beside a failed leak", async () => {
      await assertRejects(() => leaked.query("select 1 / 0"));
      for (const n of [1, 2, 3]) {
        const rows = await driverOf(alternating).query(
          `select ${n} as n`,
          [],
          signal,
        );
        assertEquals(rows, [{ n }]);
      }
      assertEquals(await write(alternating), [{ result: true }]);
    });

    await test.step("retries a write whose check reaches another database", async () => {
      // A second check would find a committed transaction with that id.
      let checks = 0;
      const query = (text: string): Promise<unknown> =>
        sound.query(
          text.replace(
            /status\('\d+/,
            (id) => checks++ === 0 ? `${id}000` : id,
          ),
        );
      await assertRejects(() => write({ query }), PassingError, "failover");
    });
  },
});
