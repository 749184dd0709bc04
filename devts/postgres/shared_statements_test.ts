/** The statements and the lease that the features of a node share. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { DatabaseReplica } from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import { VirtualClock } from "@devts/routing/testing";
import pg from "pg";
import {
  changeOf,
  FIRST,
  SECOND,
  write,
} from "../../node/objects/tests/_replica_suite.ts";
import { Log } from "../../node/tests/_support.ts";
import { TestDatabase } from "./_database.ts";
import type { PostgresBackend } from "./backend.ts";
import { call, Database } from "./database.ts";
import { anything } from "./results.ts";

const { signal } = new AbortController();
const OK = { ok: true } as const;

interface Features {
  readonly schema: string;
  readonly backend: PostgresBackend;
  readonly all: readonly DatabaseReplica[];
  /** The operations of the statements since the features have sealed. */
  readonly sent: string[];
}

async function featuresIn(database: TestDatabase): Promise<Features> {
  const schema = database.newSchema();
  const sent: string[] = [];
  const backend = await database.backend(schema, (driver) => ({
    title: driver.title,
    query(text, values, signal) {
      sent.push(values[0] ?? "");
      return driver.query(text, values, signal);
    },
    close: () => driver.close(),
  }));
  const all = [..."abcde"].map((name) => backend.replica(name, "a", signal));
  await Promise.all(all.map((one) => one.seal(FIRST, true)));
  sent.length = 0;
  return { schema, backend, all, sent };
}

function create(
  replica: DatabaseReplica,
  key: string,
  size = 10,
): Promise<unknown> {
  return write(replica, changeOf(FIRST, key, [0, 0], 1, { da: "" }, { size }));
}

Deno.test("the features of a node", async (test) => {
  await using database = await TestDatabase.start();

  await test.step("share a commit, but no fence and no fault", async () => {
    const { schema, backend, all, sent } = await featuresIn(database);
    const other = await database.backend(schema);
    await other.replica("d", "b", signal).seal(SECOND, true);
    const createAll = (key: string, last: number): Promise<unknown[]> =>
      Promise.all(all.map((one, i) => create(one, key, i === 4 ? last : 10)));
    const fenced = { above: SECOND.epoch };
    assertEquals(await createAll("k", 10), [OK, OK, OK, fenced, OK]);
    assertEquals(await createAll("k", 10), [OK, OK, OK, fenced, OK]);
    assertEquals(sent, ["many", "many"]);
    const refused = { above: FIRST.epoch };
    assertEquals(await createAll("l", 1e30), [OK, OK, OK, fenced, refused]);
    await Promise.all([backend.close(""), other.close("")]);
  });

  await test.step("share a lease until any server seals, alone or in a shared statement", async () => {
    const { schema, backend, all } = await featuresIn(database);
    const other = await database.backend(schema);
    const leased = all.map((one) => backend.lease.extend(one));
    const holders = (): number[] =>
      leased.flatMap((one, i) =>
        Number.isFinite(one.ageOfLease?.(FIRST)) ? [i] : []
      );
    const confirm = async (): Promise<void> => {
      await backend.heartbeat("run", []);
      assertEquals(holders(), []);
      await Promise.all(leased.map((one) => one.confirm(FIRST)));
      await backend.heartbeat("run", []);
    };
    const seal = (name: string): Promise<unknown> =>
      other.replica(name, "b", signal).seal(SECOND, true);
    await confirm();
    assertEquals(holders(), [0, 1, 2, 3, 4]);
    await seal("d");
    await confirm();
    assertEquals(holders(), [0, 1, 2, 4]);
    await Promise.all([seal("a"), seal("b")]);
    await confirm();
    assertEquals(holders(), [2, 4]);
    await Promise.all([backend.close("run"), other.close("")]);
  });

  await test.step("get long answers in several statements", async () => {
    const { backend, all, sent } = await featuresIn(database);
    const keys = Array.from({ length: 40 }, (_, n) => `key ${n}`);
    const rows = { da: "x".repeat(60_000) };
    const each = <T>(
      work: (one: DatabaseReplica, key: string) => Promise<T>,
    ): Promise<T[]> =>
      Promise.all(all.flatMap((one) => keys.map((key) => work(one, key))));
    await each((one, key) =>
      write(one, changeOf(FIRST, key, [0, 0], 1, rows, { size: 60_000 }))
    );
    sent.length = 0;
    const heads = await each((one, key) => one.head(FIRST, key));
    const ok = { version: [FIRST.epoch, 1], size: 60_000, alarm: 0 };
    assertEquals<unknown>(heads, heads.map(() => ({ ok })));
    assertEquals(sent, ["many", "many", "load"]);
    await backend.close("");
  });

  await test.step({
    name: "go on while a transaction locks the fences of one of them",
    ignore: typeof database.source !== "string",
    async fn() {
      const { schema, backend, all } = await featuresIn(database);
      const client = new pg.Client(String(database.source));
      await client.connect();
      await client.query(
        `begin; select from ${schema}.fences where feature = 'test/a' for update`,
      );
      const [stuck, ...others] = all.map((one) => create(one, "k"));
      assertEquals(await Promise.all(others), [OK, OK, OK, OK]);
      await client.end();
      assertEquals(await stuck, OK);
      await backend.close("");
    },
  });
});

Deno.test("the time limit of a statement begins when all before it are answered", async () => {
  const clock = new VirtualClock();
  const rows = [{ result: "1" }];
  let last = Promise.resolve(rows);
  let reconnects = 0;
  const database = new Database(
    {
      title: "PostgreSQL",
      // One connection, on which each statement takes a second.
      query: (_, [op]) =>
        op === "silent"
          ? new Promise(() => {})
          : last = last.then(() => pause(clock, 1_000, signal)).then(() =>
            rows
          ),
      reconnect: () => void reconnects++,
      close: () => Promise.resolve(),
    },
    "devts",
    { clock, logger: new Log(), random: Math.random, wallClock: Date.now },
  );
  const ask = (op: string): Promise<unknown> =>
    database.once({ ...call(op, {}, anything), isUnstamped: true });
  const askMany = (): Promise<unknown> =>
    Promise.all(Array.from({ length: 20 }, () => ask("slow")));
  await clock.settle(askMany());
  assertEquals(reconnects, 0);

  // The answers to later statements do not hide a silent connection.
  const start = clock.now();
  const silent = assertRejects(() => ask("silent"), Error, "no answer in");
  const later = askMany();
  await clock.settle(silent);
  assert(clock.now() - start < 6_000);
  await clock.settle(later);
  assertEquals(reconnects, 1);
});
