/** The statements against the schema: on a real server if one is installed, and on PGlite otherwise. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  changeOf,
  FIRST,
  load,
  SECOND,
  testReplica,
  write,
} from "../../node/objects/tests/_replica_suite.ts";
import { TestDatabase } from "./_database.ts";
import { POSTGRES_BIN } from "./_server.ts";
import type { Driver } from "./driver.ts";
import { FUNCTIONS } from "./migrations/001_functions.ts";
import { VERSION } from "./schema.ts";

const { signal } = new AbortController();

Deno.test("the replica in PostgreSQL", async (test) => {
  await using database = await TestDatabase.start();
  await testReplica(test, async () => {
    const backend = await database.backend(database.newSchema());
    return {
      owners: [
        backend.replica("n", "a", signal),
        backend.replica("n", "b", signal),
      ],
      [Symbol.asyncDispose]: () => backend.close(""),
    };
  });

  await test.step("refuses a second holder of the same epoch", async () => {
    const backend = await database.backend(database.newSchema());
    await backend.replica("n", "a", signal).seal(FIRST, true);
    const twin = backend.replica("n", "b", signal);
    assertEquals(await twin.seal(FIRST, true), { above: 1 });
    assertEquals(await write(twin, changeOf(FIRST, "k", null, 1, { da: "" })), {
      above: 1,
    });
    await backend.close("");
  });

  await test.step("renews in one statement the leases of the partitions that it still holds", async () => {
    const operations: string[] = [];
    const backend = await database.backend(database.newSchema(), (driver) => ({
      title: driver.title,
      close: () => driver.close(),
      query(text, values, signal) {
        operations.push(values[0] ?? "");
        return driver.query(text, values, signal);
      },
    }));
    const owner = backend.replica("n", "a", signal);
    const terms = [1, 2, 3].map((partition) => ({ ...FIRST, partition }));
    for (const term of terms) await owner.seal(term, true);
    await backend.replica("n", "b", signal).seal(
      { ...SECOND, partition: 2 },
      true,
    );
    operations.length = 0;
    const ok = { ok: true } as const;
    assertEquals(
      await Promise.all([
        owner.confirmAll?.([...terms, { ...SECOND, partition: 3 }]),
        owner.confirm({ ...FIRST, partition: 1 }),
      ]),
      [[ok, null, ok, null], ok],
    );
    assertEquals(operations, ["held"]);
    await backend.close("");
  });

  await test.step("returns a key above 1 GiB only in parts", async () => {
    const backend = await database.backend(database.newSchema());
    const replica = backend.replica("n", "a", signal);
    await replica.seal(FIRST, true);
    await write(
      replica,
      changeOf(FIRST, "k", null, 1, { da: "" }, { size: 5e9 }),
    );
    assertEquals(await replica.rows(FIRST, "k", [1, 1], ""), { above: 1 });
    assertEquals(
      await replica.select?.(FIRST, "k", { names: ["da"], maxBytes: 1 }),
      {
        ok: { rows: [["da", new Uint8Array(0)]], isComplete: true },
      },
    );
    await backend.close("");
  });

  await test.step("ignores an abandoned write that arrives after its key was deleted", async () => {
    let late: (() => Promise<unknown>) | undefined;
    const backend = await database.backend(
      database.newSchema(),
      (driver): Driver => ({
        title: driver.title,
        close: () => driver.close(),
        query(text, values, signal) {
          if (values[0] !== "write" || late) {
            return driver.query(
              text,
              values,
              signal,
            );
          }
          late = () => driver.query(text, values, signal);
          return Promise.reject(new Error("Connection terminated"));
        },
      }),
    );
    const replica = backend.replica("n", "a", signal);
    await replica.seal(FIRST, true);
    await write(replica, changeOf(FIRST, "k", [0, 0], 1, { da: "1" }));
    await write(
      replica,
      changeOf(FIRST, "k", [1, 1], 2, { da: null }, { size: 0 }),
    );
    await replica.forget(FIRST, "k", [1, 2]);
    assert(late);
    await late();
    assertEquals(await replica.list(FIRST, "", ""), { ok: [] });
    assertEquals(replica.storageErrors, 1);
    await backend.close("");
  });

  await test.step("deletes what an earlier owner has left of deleted keys and long changes", async () => {
    const schema = database.newSchema();
    const backend = await database.backend(schema);
    const one = backend.replica("n", "a", signal);
    await one.seal(FIRST, true);
    await write(one, changeOf(FIRST, "gone", [0, 0], 1, {}, { size: 0 }));
    await write(one, changeOf(FIRST, "k", [0, 0], 2, { da: "1" }));
    await write(
      one,
      changeOf(FIRST, "k", null, 3, { db: "2" }, { isLast: false }),
    );
    const two = backend.replica("n", "b", signal);
    await two.seal(SECOND, true);
    assertEquals(await load(two, SECOND, "k"), { da: "1" });
    const left =
      `select key from ${schema}.keys union all select transfer from ${schema}.pieces`;
    assertEquals(await database.sql(left), [{ key: "k" }]);
    await backend.close("");
  });

  await test.step("reads all keys for results only once, and then knows which have some", async () => {
    const schema = database.newSchema();
    const backend = await database.backend(schema);
    const one = backend.replica("n", "a", signal);
    await one.seal(FIRST, true);
    const keys = Array.from({ length: 300 }, (_, i) => `k${100 + i}`);
    await one.write(keys.map((key, i) =>
      changeOf(FIRST, key, [0, 0], i + 1, {
        da: "",
        ...i < 3 && { r0: "", r1: "" },
      })
    ));
    // As after the migration.
    await database.sql(`delete from ${schema}.result_keys`);
    assertEquals(await one.keysWithResults?.(FIRST, ""), {
      ok: { keys: ["k100", "k101", "k102"], end: "k299" },
    });
    await one.keysWithResults?.(FIRST, "k299");
    await one.write([
      changeOf(FIRST, "k100", [1, 1], 301, { r0: null, r1: null }),
      changeOf(FIRST, "k101", [1, 2], 302, { r0: null }),
      changeOf(FIRST, "k102", null, 303, { r5: "" }),
      changeOf(FIRST, "k399", [1, 300], 304, { r0: "" }),
    ]);
    const two = backend.replica("n", "b", signal);
    await two.seal(SECOND, true);
    assertEquals(await two.keysWithResults?.(SECOND, ""), {
      ok: { keys: ["k101", "k102", "k399"], end: null },
    });
    await backend.close("");
  });

  await test.step("looks for the remaining results of a key once, however many are deleted", async () => {
    const schema = database.newSchema();
    const backend = await database.backend(schema);
    const one = backend.replica("n", "a", signal);
    await one.seal(FIRST, true);
    const results = Array.from({ length: 300 }, (_, i) => [`r${i}`, ""]);
    await write(
      one,
      changeOf(FIRST, "k", [0, 0], 1, Object.fromEntries(results)),
    );
    await backend.close("");
    // Each search passes all deleted rows, so one for each row would take quadratic time.
    const scans = `pg_stat_get_xact_numscans('${schema}.rows_pkey'::regclass)`;
    await database.sql(`do $$ declare _before bigint = ${scans}; begin
      set local enable_seqscan = off;
      delete from ${schema}.rows;
      assert ${scans} - _before between 1 and 2, ${scans} - _before || ' searches';
    end $$`);
    assertEquals(await database.sql(`table ${schema}.result_keys`), []);
  });

  await test.step("removes the rows of deleted registers, and still refuses older versions", async () => {
    const schema = database.newSchema();
    const backend = await database.backend(schema);
    const registers = backend.registers("n");
    const { version } = await registers.change("k", 0, Uint8Array.of(1));
    await registers.change("k", version, null);
    assertEquals(await registers.keys(""), []);
    assertEquals(await database.sql(`select from ${schema}.registers`), []);
    assertEquals(
      (await registers.change("k", version, Uint8Array.of(2))).isMade,
      false,
    );
    const now = await registers.read("k");
    assertEquals(
      (await registers.change("k", now.version, Uint8Array.of(2))).isMade,
      true,
    );
    await backend.close("");
  });

  await test.step("deletes no rows of the outbox while an owner may not know of a loss", async () => {
    const backend = await database.backend(database.newSchema());
    const step = {
      taken: [1],
      askedAt: 0,
      refused: [],
      after: 0,
      through: 1,
      limit: 1,
    };
    assertEquals(await backend.outbox.take("mails", step), []);
    backend.instance.lossAt = Infinity;
    await assertRejects(
      () => backend.outbox.take("mails", step),
      Error,
      "has just restarted or failed over",
    );
    await backend.close("");
  });

  await test.step("sends nothing more to a schema that has gone back to a version without stamps", async () => {
    const schema = database.newSchema();
    const backend = await database.backend(schema);
    assert(await backend.heartbeat("run", []));
    const entry = FUNCTIONS.slice(FUNCTIONS.indexOf("create function call"));
    await database.sql(
      `do $test$ begin set local search_path = ${schema}; ${
        entry.replace("create", "create or replace")
      } end $test$`,
    );
    assertEquals(await backend.heartbeat("run", []), null);
    await assertRejects(
      () => backend.registers("n").read("k"),
      Error,
      "restart a server, which upgrades it",
    );
    await backend.close("");
  });

  await test.step("lists no servers that a copy of the database has inherited", async () => {
    const schema = database.newSchema();
    const backend = await database.backend(schema);
    await backend.heartbeat("original", ["tcp://127.0.0.1:1"]);
    await database.sql(`update ${schema}.members set instance = 'another'`);
    const answer = await backend.heartbeat("branch", []);
    assertEquals(answer?.nodes.map(({ run }) => run), ["branch"]);
    await backend.close("branch");
  });

  const limits = await database.sql(
    "select name from pg_settings where name = 'transaction_timeout'",
  );
  // Only PostgreSQL 17 and later have that setting. The stage `databases` runs this file on one.
  if (limits.length > 0 && POSTGRES_BIN) {
    await test.step("keeps a snapshot for longer than transaction_timeout", async () => {
      const schema = database.newSchema();
      await (await database.backend(schema)).close("");
      await database.sql("alter role postgres set transaction_timeout = '2s'");
      const backend = await database.backend(schema);
      const snapshot = await backend.snapshot(null);
      assert(typeof snapshot === "object");
      // A later transaction reaches that limit.
      await assertRejects(
        () => database.sql("select pg_sleep(60)"),
        Error,
        "transaction timeout",
      );
      await database.sql("alter role postgres reset transaction_timeout");
      await snapshot.renew();
      await snapshot.close();
      await backend.close("");
    });
  }

  await test.step("accepts a newer schema that only adds, and refuses any other", async () => {
    const schema = database.newSchema();
    const backend = await database.backend(schema);
    await database.sql(
      `insert into ${schema}.migrations values (${VERSION + 1}, 1)`,
    );
    await backend.open();
    await database.sql(
      `insert into ${schema}.migrations values (${VERSION + 2})`,
    );
    await assertRejects(
      () => backend.open(),
      Error,
      `to version ${
        VERSION + 2
      }, and this one knows version ${VERSION}. Upgrade devts`,
    );
    await backend.close("");
  });
});
