/** The typed statements: they store what `call` stores, and leave every refusal to it. */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { DatabaseReplica } from "@devts/node/internal";
import { seededRandom } from "@devts/routing/testing";
import {
  changeOf,
  FIRST,
  load,
  SECOND,
  write,
} from "../../node/objects/tests/_replica_suite.ts";
import { TestDatabase } from "./_database.ts";
import type { PostgresBackend } from "./backend.ts";
import { resultOf } from "./results.ts";

const { signal } = new AbortController();
const OK = { ok: true } as const;
/** What the syntax of composite values, arrays and lists could mistake for its own. */
const PIECES = [...'"\\,(){} \n\0\x01\x02é😀a', "NULL", "\x01,", ""];

/** Each rule: a change after which a shortcut must decline, and the part of the function that notices it. */
const RULES: readonly (readonly [change: string, check: string])[] = [
  [instanceWith("number = number - 1"), "number = _stamp.instance"],
  [instanceWith("started = now()"), "started = pg_postmaster_start_time()"],
  ["update instance set lost = lost", "xid = xmin::text"],
  [
    instanceWith("database = 0"),
    "database = (select oid from pg_database where datname = current_database())",
  ],
  [
    "alter sequence versions restart",
    "number <= pg_sequence_last_value('versions')",
  ],
  [
    `create role visitor; grant execute on function shortcut to visitor;
    do $$ begin execute format('grant usage on schema %I to visitor', current_schema); end $$; set local role visitor`,
    "has_function_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), 'call(text, text)'::regprocedure, 'execute')",
  ],
  ["update receipts set n = n - 1", "n = _stamp.last"],
  [
    "update fences set epoch = epoch + 1",
    "epoch = _change.epoch and holder = _change.holder",
  ],
  ["update fences set holder = ''", "holder = _change.holder"],
  ["update fences set turn = turn + 1", "turn = _change.turn"],
  ["update keys set epoch = epoch + 1", "epoch = _change.from_epoch"],
  ["update keys set n = n + 1", "n = _change.from_n"],
];

function instanceWith(change: string): string {
  return `update instance set ${change}; update instance set xid = xmin::text`;
}

interface Server extends AsyncDisposable {
  readonly schema: string;
  readonly backend: PostgresBackend;
  /** The function and the operation of each statement. */
  readonly sent: string[];
  /** Returns a feature that has the key "k" in version 1. */
  feature(name: string): Promise<DatabaseReplica>;
}

async function serverIn(
  database: TestDatabase,
  beforeShortcut?: (values: string[]) => void,
): Promise<Server> {
  const schema = database.newSchema();
  const sent: string[] = [];
  const backend = await database.backend(schema, (driver) => ({
    title: driver.title,
    query(text, values, signal) {
      const isShortcut = text.includes('".shortcut($1');
      sent.push(`${isShortcut ? "shortcut" : "call"} ${values[0]}`);
      if (isShortcut) beforeShortcut?.(values);
      return driver.query(text, values, signal);
    },
    close: () => driver.close(),
  }));
  return {
    schema,
    backend,
    sent,
    async feature(name) {
      const replica = backend.replica(name, "a", signal);
      await replica.seal(FIRST, true);
      await write(replica, changeOf(FIRST, "k", [0, 0], 1, { da: "1" }));
      sent.length = 0;
      return replica;
    },
    [Symbol.asyncDispose]: () => backend.close(""),
  };
}

function update(replica: DatabaseReplica, n: number): Promise<unknown> {
  return write(replica, changeOf(FIRST, "k", [1, n - 1], n, { da: `${n}` }));
}

Deno.test("a shortcut", async (test) => {
  await using database = await TestDatabase.start();

  await test.step("stores any key, name and value", async () => {
    await using server = await serverIn(database);
    const replica = await server.feature('a "b", (c\\');
    const random = seededRandom(1);
    const pick = <T>(all: readonly T[]): T =>
      all[Math.floor(random() * all.length)]!;
    const text = (): string => pick(PIECES) + pick(PIECES) + pick(PIECES);
    for (let i = 0; i < 10; i++) {
      const key = text() + i + text();
      const names = Array.from({ length: 4 }, () => `d${text()}`);
      const expected: Record<string, string> = {};
      await write(replica, changeOf(FIRST, key, [0, 0], 1, {}));
      for (let n = 2; n < 9; n++) {
        const rows = names.filter(() => random() < 0.4).map((name) =>
          [name, pick([null, "", text(), text()])] as const
        );
        for (const [name, value] of rows) {
          if (value === null) delete expected[name];
          else expected[name] = value;
        }
        const head = { size: n, alarm: pick([0, 1_800_000_000_000]) };
        server.sent.length = 0;
        const change = changeOf(
          FIRST,
          key,
          [1, n - 1],
          n,
          Object.fromEntries(rows),
          head,
        );
        assertEquals(await write(replica, change), OK);
        assertEquals(server.sent, ["shortcut write"]);
        assertEquals(await replica.head(FIRST, key), { ok: change.head });
        assertEquals(await load(replica, FIRST, key), expected);
      }
    }
    const rows = { da: "1", ["d".repeat(501)]: "long" };
    server.sent.length = 0;
    await write(replica, changeOf(FIRST, "k", [1, 1], 2, rows));
    assertEquals(server.sent, ["call write"]);
    assertEquals(await load(replica, FIRST, "k"), rows);
  });

  await test.step("serves several features, and loses no write if one of them is fenced", async () => {
    await using server = await serverIn(database);
    const all = await Array.fromAsync("abc", server.feature);
    const updateAll = (n: number): Promise<unknown[]> =>
      Promise.all(all.map((one) => update(one, n)));
    await updateAll(2);
    assertEquals(await updateAll(3), [OK, OK, OK]);
    assertEquals(server.sent, ["call many", "shortcut many"]);
    const next = server.backend.replica("b", "b", signal);
    await next.seal(SECOND, true);
    server.sent.length = 0;
    assertEquals(await updateAll(4), [OK, { above: SECOND.epoch }, OK]);
    assertEquals(server.sent, ["shortcut many", "call many"]);
    assertEquals(await load(next, SECOND, "k"), { da: "3" });
    for (const one of all.toSpliced(1, 1)) {
      assertEquals(await load(one, FIRST, "k"), { da: "4" });
    }
  });

  await test.step("leaves a key that is behind to the general function, and also works without a mark", async () => {
    await using server = await serverIn(database);
    const replica = await server.feature("a");
    await write(replica, changeOf(FIRST, "l", [0, 0], 1, {}));
    await database.sql(`delete from ${server.schema}.mark`);
    server.sent.length = 0;
    const changes = ["k", "missing", "l"].map((key) =>
      changeOf(FIRST, key, [1, 1], 2, { da: key })
    );
    assertEquals(await replica.write(changes), [OK, "behind", OK]);
    assertEquals(await load(replica, FIRST, "l"), { da: "l" });
    assertEquals(await update(replica, 3), OK);
    assertEquals(server.sent.filter((one) => one.endsWith("write")), [
      "shortcut write",
      "call write",
      "shortcut write",
    ]);
  });

  await test.step("finds the last row of the outbox", async () => {
    await using server = await serverIn(database);
    const { schema, backend: { outbox }, sent } = server;
    assertEquals(await outbox.look("q", []), { last: null, open: [] });
    await database.sql(
      `insert into ${schema}.outbox (n, cluster, queue, id, options, error) values
      (1, 'test', 'q', '', '{}', null), (2, 'test', 'q', '', '{}', null), (3, 'test', 'q', '', '{}', 'refused'),
      (4, 'test', 'other', '', '{}', null), (5, 'other', 'q', '', '{}', null)`,
    );
    sent.length = 0;
    assertEquals(await outbox.look("q", []), { last: 2, open: [] });
    assertEquals(sent, ["shortcut look_outbox"]);
  });

  await test.step("is given up if the schema lacks it", async () => {
    await using server = await serverIn(database);
    const replica = await server.feature("a");
    await database.sql(`drop function ${server.schema}.shortcut`);
    assertEquals(
      [await update(replica, 2), await update(replica, 3)],
      [OK, OK],
    );
    assertEquals(server.sent, ["shortcut write", "call write", "call write"]);
    assertEquals(replica.storageErrors, 0);
  });

  await test.step("declines by each of its checks, and commits without that check", async () => {
    let values: string[] = [];
    await using server = await serverIn(database, (sent) => values = sent);
    const { schema } = server;
    const replica = await server.feature("a");
    await database.sql(
      `create table ${schema}.earlier as table ${schema}.receipts`,
    );
    await update(replica, 2);
    // Repeats that statement from the state before it, and rolls back.
    await database.sql(
      `create function ${schema}.repeat_with(change text, removed text, args text[], out result text)
      language plpgsql set search_path = ${schema} as $$ begin
        update keys set n = 1;
        update receipts set n = earlier.n from earlier where earlier.lane = receipts.lane;
        execute replace(pg_get_functiondef('shortcut'::regproc), removed, 'true');
        execute change;
        execute 'select shortcut($1[1], $1[2], $1[3])' into result using args;
        assert current_setting('synchronous_commit') = 'on';
        raise sqlstate 'ZZ001';
      exception when sqlstate 'ZZ001' then null; end $$`,
    );
    const repeat = async (change: string, removed = ""): Promise<unknown> =>
      resultOf(
        await database.sql(`select ${schema}.repeat_with($1, $2, $3)`, [
          change,
          removed,
          values,
        ]),
      );
    assert(await repeat("set local synchronous_commit = off"));
    for (const [change, check] of RULES) {
      assertEquals(await repeat(change), null, change);
      assertNotEquals(await repeat(change, check), null, check);
    }
  });
});
