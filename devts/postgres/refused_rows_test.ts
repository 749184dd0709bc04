/** Refused rows stay in the outbox, and an index lets statements pass them. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import pg from "pg";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { FUNCTIONS } from "./migrations/001_functions.ts";
import { TABLES } from "./migrations/001_tables.ts";
import { VIEWS } from "./migrations/001_views.ts";
import { MAX_INDEXED } from "./migrations/005_waiting.ts";
import { migrationSql } from "./schema.ts";

/** The operations that look for waiting rows of a queue, a topic or a workflow. */
const OPERATIONS = [
  "look_outbox",
  "read_outbox",
  "take_outbox",
  "count_waiting",
  "heartbeat",
  "list_features",
];
const ARGUMENTS = JSON.stringify({
  ...{ cluster: "shop", queue: "mails", prefix: "shop/", from: 0 },
  ...{ run: "1", id: "a", addresses: [], transactions: [] },
  ...{ taken: [], refused: [], after: 0, through: 2 ** 53, limit: 500 },
});

function adding(schema: string, count: number): string {
  return `select count(${schema}.add_job('shop', 'mails', '1')) from generate_series(1, ${count})`;
}

/** Returns the SQL that creates version 1. */
function firstVersion(schema: string): string {
  return `do $first$ begin create schema ${schema}; set local search_path = ${schema}, pg_temp;
    create table migrations (version int primary key, usable_since int, applied timestamptz not null default now());
    ${TABLES}${FUNCTIONS}${VIEWS} insert into migrations values (1, 1); end $first$`;
}

/** Resolves to the operations that read many rows of the outbox. */
async function scanning(client: pg.Client, schema: string): Promise<string[]> {
  // An index-only scan counts only for its index.
  const read = async (): Promise<number> => {
    const { rows } = await client.query(
      `select sum(pg_stat_get_xact_tuples_returned(oid)) as n from pg_class
        where relnamespace = $1::regnamespace and starts_with(relname, 'outbox')`,
      [schema],
    );
    return Number(rows[0].n);
  };
  const call = (op: string): Promise<unknown> =>
    client.query(`select ${schema}.call($1, $2)`, [op, ARGUMENTS]);
  const found: string[] = [];
  for (const op of OPERATIONS) {
    // The first scan marks the entries of former rows as dead.
    await call(op);
    await client.query("begin");
    const before = await read();
    await call(op);
    if (await read() - before > 20) found.push(op);
    await client.query("commit");
  }
  return found;
}

Deno.test({
  name: "refused rows of the outbox",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using database = await Postgres.start();
    await using stack = new AsyncDisposableStack();
    const { url } = database;
    const connect = async (): Promise<pg.Client> => {
      const client = new pg.Client(url);
      await client.connect();
      return stack.adopt(client, () => client.end());
    };
    const client = await connect();
    const warnings: string[] = [];
    client.on("notice", ({ message = "" }) => void warnings.push(message));
    const refuse = async (schema: string): Promise<void> => {
      await sql(url, adding(schema, 3_000));
      await sql(url, `update ${schema}.outbox set error = 'malformed'`);
      await sql(url, adding(schema, 1));
    };
    /** Upgrades a schema, and resolves to the statement that it leaves to the administrator. */
    const upgrade = async (schema: string): Promise<string> => {
      warnings.length = 0;
      await client.query(migrationSql(schema));
      return /Cannot index the outbox.*Run: (.*)/.exec(warnings.join("\n"))
        ?.[1] ?? "";
    };

    for (const analyzed of ["never", "empty", "before", "after"]) {
      await test.step(`no search for waiting rows reads them: analyzed ${analyzed}`, async () => {
        const schema = `analyzed_${analyzed}`;
        const outbox = `${schema}.outbox`;
        assertEquals(await upgrade(schema), "");
        await sql(url, `alter table ${outbox} set (autovacuum_enabled = off)`);
        if (analyzed === "before") await sql(url, adding(schema, 3_000));
        if (analyzed === "empty" || analyzed === "before") {
          await sql(url, `vacuum analyze ${outbox}`);
        }
        // The connection keeps the plans that it makes now.
        await scanning(client, schema);
        await refuse(schema);
        if (analyzed === "after") await sql(url, `vacuum analyze ${outbox}`);
        assertEquals(await scanning(client, schema), []);
        assertEquals(await scanning(await connect(), schema), []);
      });
    }

    await test.step("an upgrade passes those that are there", async () => {
      await sql(url, firstVersion("small"));
      await refuse("small");
      assertEquals(await upgrade("small"), "");
      assertEquals(await scanning(client, "small"), []);
    });

    await test.step("an upgrade does not block a large outbox, and names the statement that indexes it", async () => {
      await sql(url, firstVersion("large"));
      await sql(
        url,
        `alter table large.outbox set (fillfactor = 10);
        insert into large.outbox (cluster, queue, id, options, error)
        select 'shop', 'mails', '', '{}', repeat('x', 500) from generate_series(0, ${MAX_INDEXED} / 8192)`,
      );
      const statement = await upgrade("large");
      assertMatch(statement, /^create index concurrently /);
      assertEquals(await scanning(client, "large"), OPERATIONS);
      await sql(url, statement);
      assertEquals(await scanning(client, "large"), []);
    });

    await test.step("a long transaction that has added a job does not prevent an upgrade", async () => {
      await sql(url, firstVersion("held"));
      const other = await connect();
      await other.query(`begin; ${adding("held", 1)}`);
      assert(await upgrade("held"));
      await other.query("commit");
    });
  },
});
