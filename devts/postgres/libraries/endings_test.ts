/** The gate reads a text as PostgreSQL does. */
import { assertEquals } from "@std/assert";
import pg from "pg";
import { Postgres, POSTGRES_BIN } from "../_server.ts";
import { type Ending, endingOf } from "./endings.ts";

const BODY = "create function f() returns int begin atomic";

const TEXTS: readonly (readonly [Ending | null, ...string[]])[] = [
  ["commit", "commit", "END;", "commit work and chain", ";/* a */ end -- b"],
  [
    "rollback",
    "rollback",
    "Abort Transaction",
    "rollback and chain",
    "-- to\rrollback -- to own",
    "/* a /* nested */ select */rollback/* to */",
  ],
  [
    "other",
    "prepare transaction 'own'",
    "rollback; select 1",
    "rollback to own; rollback",
    String.raw`select '\'; rollback; --'`,
    String.raw`select date'2027-01-01', name'\'; rollback; --'`,
    String.raw`select e'\\'; rollback; --'`,
    "select e'a'\n'\\''; rollback; --'",
    `select 1 as "'"; rollback; --'`,
    "select '--', '/*', '$$'; abort",
    "select 1 as a$$; rollback; --$$",
    "select 1 as é$$; rollback; --$$",
    "select $a$ $$ ' $a$; end",
    `${BODY} select 1; end; end`,
  ],
  [
    null,
    "select case when true then 1 end",
    "rollback to own",
    "ROLLBACK TRANSACTION TO SAVEPOINT own;",
    "prepare own as select 1",
    "select 'it''s; rollback'",
    String.raw`select E'\'; rollback'`,
    `select 1 as "; commit"`,
    "select 1 -- ; commit",
    "select 1 /* /* */ ; commit */",
    "do $$ begin perform 1; end $$",
    "select $a$ $$; end; $A$; end; $a$",
    `${BODY} select 1; select case when true then 1 end; end`,
  ],
];

Deno.test("endingOf finds each statement that ends a transaction", () => {
  for (const [ending, ...texts] of TEXTS) {
    for (const text of texts) assertEquals(endingOf(text), ending, text);
  }
  const long = `select e'${"end\\n".repeat(1e6)}'`;
  assertEquals([endingOf(long), endingOf(`${long}; end`)], [null, "other"]);
});

Deno.test({
  name: "PostgreSQL agrees with endingOf",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using server = await Postgres.start({
      "max_prepared_transactions": "1",
    });
    await using stack = new AsyncDisposableStack();
    const client = stack.adopt(new pg.Client(server.url), (one) => one.end());
    await client.connect();
    const valueOf = async (name: string): Promise<string> =>
      (await client.query(`select ${name}::text as value`)).rows[0].value;
    const version = await valueOf("current_setting('server_version_num')");
    for (const text of TEXTS.flatMap(([, ...texts]) => texts)) {
      if (text.includes(BODY) && Number(version) < 140_000) continue;
      await client.query("drop function if exists f");
      await client.query("begin; savepoint own");
      const id = await valueOf("pg_current_xact_id()");
      await client.query(text);
      const hasEnded = await valueOf("pg_current_xact_id()") !== id;
      assertEquals(endingOf(text) !== null, hasEnded, text);
      await client.query("rollback");
    }
  },
});
