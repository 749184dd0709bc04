/** The gate reads a text as PostgreSQL does. */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import pg from "pg";
import { testSeeds } from "../../../tests/harness/seeds.ts";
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
    "select e'a' -- b\n-- c\n'\\''; rollback; --'",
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

/** Text that ends a transaction, or hides such an ending, if the scanner loses its place. */
const NOISE = fc.string({
  unit: fc.constantFrom(
    ...`; ' " \\ $ $$ $a$ -- /* */ e é commit rollback end`.split(" "),
    " ",
    "\n",
  ),
});
const GAP = fc.oneof(
  fc.constantFrom(" ", "\r\n\t"),
  NOISE.map((text) => `--${text.replaceAll("\n", "")}\n`),
  NOISE.map((text) => text.replaceAll("*", ""))
    .map((text) => `/* ${text} /* ${text} */ ${text} */`),
);
const VALUE = fc.oneof(
  fc.constantFrom("$1", "a$$", "end_", "case when true then 1 end"),
  NOISE.map((text) => `name'${text.replaceAll("'", "''")}'`),
  NOISE.map((text) => `"a${text.replaceAll('"', '""')}"`),
  NOISE.map((text) => `$b$${text}$b$`),
  fc.tuple(NOISE, fc.constantFrom("''", "\\'", "' -- a\n'\\'"))
    .map(([text, quote]) =>
      `E'${text.replaceAll("\\", "\\\\").split("'").join(quote)}'`
    ),
);
/** In each statement, `?` stands for a value. */
const STATEMENT = fc.tuple(
  fc.constantFrom<readonly [Ending | null, string]>(
    [null, "select ? , ?"],
    [null, "do ?"],
    [null, "prepare own as select ?"],
    [null, "rollback work to savepoint own"],
    [null, `${BODY} select ? ; select ? ; end`],
    ["commit", "Commit"],
    ["commit", "end and chain"],
    ["rollback", "ROLLBACK work"],
    ["rollback", "abort"],
    ["other", "prepare transaction 'own'"],
  ),
  GAP,
  VALUE,
).map(([[ending, form], gap, value]) => ({
  ending,
  text: ["", ...form.split(" "), ""]
    .map((word) => word === "?" ? value : word).join(gap),
}));

testSeeds(
  "endingOf finds the endings of any script, and no others",
  1,
  (seed) =>
    fc.assert(
      fc.property(
        fc.array(STATEMENT, { maxLength: 3 }),
        NOISE,
        (all, noise) => {
          const script = all.map(({ text }) => text).join(";");
          const ending = all.find((one) => one.ending)?.ending ?? null;
          assertEquals(
            endingOf(script),
            ending && all.length > 1 ? "other" : ending,
          );
          // Whatever follows an ending cannot hide it.
          if (ending) assert(endingOf(`${script};${noise}`));
        },
      ),
      { seed, numRuns: 2_000 },
    ),
);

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
