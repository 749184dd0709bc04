import { PGlite } from "@electric-sql/pglite";
import { assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { simulateApp } from "./simulate_app.ts";

const USUAL = { setup() {}, run() {}, check() {}, seeds: 1, log() {} };

Deno.test("each run gets an empty database, whose transactions are atomic and cannot stay open", async () => {
  await using database = await PGlite.create();
  await database.exec("create schema own; create table own.old (n int)");
  await simulateApp({
    ...USUAL,
    database,
    servers: 1,
    faults: ["clock"],
    async setup(_, { db }) {
      await db.exec("create schema own; create table own.old (n int)");
      return db;
    },
    run: (sim) =>
      sim.request("write", async (db) => {
        const insert = "insert into own.old values ($1)";
        await db.transaction((tx) => tx.query(insert, [1]));
        await db.transaction((tx) => tx.query(insert, [2]).then(tx.rollback));
        await assertRejects(() => db.exec("begin"), Error, "db.transaction()");
        const idle = db.transaction(async (tx) => {
          await tx.query(insert, [3]);
          await new Promise((resolve) => setTimeout(resolve, 600));
        });
        await assertRejects(() => idle, Error, "has idled for 500 ms");
      }, { attempts: 1 }),
    check: async (db) =>
      assertEquals((await db.query("table own.old")).rows, [{ n: 1 }]),
  });

  // Afterwards, its UUIDs are random again.
  const draw = () =>
    database.exec("select setseed(0); select gen_random_uuid()");
  assertNotEquals(await draw(), await draw());
});

Deno.test("a PGlite with a folder is refused, and keeps its data", async () => {
  const folder = await Deno.makeTempDir();
  const stored = await PGlite.create(folder);
  try {
    await stored.exec("create table kept as select 1 as n");
    await assertRejects(
      () => simulateApp({ ...USUAL, database: stored }),
      TypeError,
      "a PGlite in memory",
    );
    assertEquals((await stored.query("table kept")).rows, [{ n: 1 }]);
  } finally {
    await stored.close();
    await Deno.remove(folder, { recursive: true });
  }
});
