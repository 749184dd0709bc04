/** Entries of a log with an id of the program, which repeated requests do not add again. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { pass, passFor } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Storage } from "../../storage/types.ts";
import { Replicated } from "../replicated.ts";
import { log, type LogOptions, type ReplicatedLog } from "../log.ts";

async function start(
  world: World,
  id: string,
  options: LogOptions = {},
): Promise<ReplicatedLog<string>> {
  const { node } = world.add(id);
  const orders = node.use("orders", log<string>(options));
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (id !== "a") await passFor(world.clock, node.join("memory://a"));
  await pass(world.clock, 1_000);
  return orders;
}

function valuesOf(orders: ReplicatedLog<string>): string[] {
  return [...orders.entries()].map(({ value }) => value);
}

Deno.test("log().append() adds one entry for each id, on whichever node it is repeated", async () => {
  for (const isStored of [false, true]) {
    await using world = virtualWorld();
    const { clock } = world;
    const stored = { storage: memoryStorage(), durability: "fsync" } as const;
    const options = isStored ? stored : {};
    const a = await start(world, "a", options);
    const b = await start(world, "b");
    const add = (orders: ReplicatedLog<string>, value: string, id: string) =>
      passFor(clock, orders.append(value, { id }));
    const reader = b.read();
    const twice = [a.append("1", { id: "ä 1" }), a.append("1", { id: "ä 1" })];
    const [first, second] = await passFor(clock, Promise.all(twice));
    assertEquals(first, second);
    await pass(clock, 1_000);
    assertEquals(await add(b, "again", "ä 1"), first);
    assertEquals(await add(a, "again", "ä 1"), first);
    await add(b, "2", "2");
    await passFor(clock, b.append("3"));
    await pass(clock, 1_000);
    for (const orders of [a, b]) {
      assertEquals(valuesOf(orders), ["1", "2", "3"]);
    }
    const read: unknown[] = [];
    while (read.length < 3) {
      read.push((await passFor(clock, reader.next())).value?.value);
    }
    assertEquals(read, ["1", "2", "3"]);
    await passFor(clock, a.append("4"));
    const { value } = await passFor(
      clock,
      a.read({ after: reader.cursor }).next(),
    );
    assertEquals(value?.value, "4");
  }
});

Deno.test("log().append() keeps the first entry if both sides of a partition append with one id", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = await start(world, "a");
  const b = await start(world, "b");
  const c = await start(world, "c");
  world.cut("b");
  for (let i = 0; i < 20; i++) {
    const [one, other] = i % 2 ? [a, b] : [b, a];
    await passFor(clock, one.append(`${i} first`, { id: `${i}` }));
    await pass(clock, 5);
    await passFor(clock, other.append(`${i} second`, { id: `${i}` }));
  }
  world.mend("b");
  await pass(clock, 20_000);
  const expected = Array.from({ length: 20 }, (_, i) => `${i} first`);
  for (const orders of [a, b, c]) {
    assertEquals(valuesOf(orders), expected);
    assertEquals(orders.size, 20);
    assertEquals(orders.hash(), a.hash());
    assert(orders instanceof Replicated);
    assertEquals(orders.replication.store.entries.live.size, 20);
  }
});

/** A storage whose commits fail while `fails()` is true. */
function failing(fails: () => boolean): Storage {
  const storage = memoryStorage();
  return {
    async open(identity) {
      const table = await storage.open(identity);
      return {
        read: () => table.read(),
        commit: (rows) =>
          fails() ? Promise.reject(new Error("no luck")) : table.commit(rows),
        close: () => table.close(),
      };
    },
  };
}

Deno.test("log().append() adds an entry again that was refused or removed, and rejects long ids", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  let fails = false;
  const orders = await start(world, "a", {
    storage: failing(() => fails),
    durability: "fsync",
    maxEntries: 10,
  });
  const add = (value: string, id?: string): Promise<string> =>
    passFor(clock, orders.append(value, id === undefined ? {} : { id }));
  fails = true;
  await assertRejects(() => add("refused", "1"));
  fails = false;
  await pass(clock, 60_000);
  await add("1", "1");
  assertEquals(valuesOf(orders), ["1"]);
  for (let i = 0; i < 100; i++) await add(`${i}`);
  await pass(clock, 1_000);
  assert(!valuesOf(orders).includes("1"));
  await add("1", "1");
  assertEquals(valuesOf(orders).at(-1), "1");
  for (const id of ["", "x".repeat(901)]) {
    assertThrows(() => orders.append("x", { id }), RangeError, "to the log");
  }
});
