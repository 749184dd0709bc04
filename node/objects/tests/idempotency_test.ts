/** Calls with an idempotency key, which any node may repeat. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { SHARE } from "../client/shares.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { KeyedObject, ObjectError, objects } from "../mod.ts";
import { KEYS, Servers, VOTERS } from "./_servers.ts";

const MINUTE = 60_000;

/** Appends a line to all books, with the line as the key. Resolves to the tokens of the owners that did it. */
function write(servers: Servers, id: string, line: number): Promise<number[]> {
  const { books } = servers.get(id);
  const options = { idempotencyKey: `line ${line}` };
  return Promise.all(KEYS.map((key) => books.get(key, options).write(line)));
}

Deno.test("a call with an idempotency key takes effect once, whenever its caller and its owner crash", async () => {
  const servers = new Servers();
  await servers.start(...VOTERS);
  const lines = [0, 1, 2, 3, 4, 6, 8, 12, 50];
  for (const line of lines) {
    const [first = "", second = "", third = ""] = [0, 1, 2]
      .map((n) => VOTERS[(line + n) % 3]);
    write(servers, first, line).catch(() => {});
    await servers.pass(line);
    servers.crash(first);
    const [one, other] = await servers.settle(Promise.all(
      [second, third].map((id) => write(servers, id, line)),
    ));
    assertEquals(one, other);
    await servers.start(first);
    assertEquals(await servers.settle(write(servers, first, line)), one);
  }
  assertEquals(await servers.read("a"), KEYS.map(() => lines));
});

class Counter extends KeyedObject<number> {
  add(padding = 0): [number, string] {
    const count = this.count() + 1;
    this.store.set("count", count);
    return [count, "x".repeat(padding)];
  }
  async addSlowly(): Promise<number> {
    for (let i = 0; i < 10; i++) await Promise.resolve();
    return this.add()[0];
  }
  count(): number {
    return this.store.get<number>("count") ?? 0;
  }
  ping(): void {
    this.emit(1);
  }
}

function counterIn(world: ReturnType<typeof virtualWorld>) {
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const counters = world.add("a").node.use("c", objects(Counter, options));
  const keyed = (idempotencyKey: string) =>
    counters.get("c", { idempotencyKey });
  return { counters, keyed };
}

Deno.test("the result of an idempotency key outlasts evictions, and expires after 10 minutes", async () => {
  await using world = virtualWorld();
  const { keyed } = counterIn(world);
  const add = async (key: string): Promise<number> =>
    (await world.clock.settle(keyed(key).add()))[0];
  assertEquals(await add("first"), 1);
  for (let i = 0; i < 3; i++) {
    await world.clock.pass(3 * MINUTE);
    assertEquals(await add("first"), 1);
  }
  await world.clock.pass(3 * MINUTE);
  assertEquals([await add("second"), await add("first")], [2, 3]);
});

Deno.test("an idempotency key covers running calls and events, but no reads", async () => {
  await using world = virtualWorld();
  const { counters, keyed } = counterIn(world);
  const events: number[] = [];
  using _ = counters.watch("c", { start() {}, event: (n) => events.push(n) });
  assertEquals(await world.clock.settle(keyed("k").count()), 0);
  const both = Promise.all([keyed("k").addSlowly(), keyed("k").addSlowly()]);
  assertEquals(await world.clock.settle(both), [1, 1]);
  assertEquals(await world.clock.settle(keyed("k").count()), 1);
  await world.clock.pass(1_000);
  for (let i = 0; i < 2; i++) await world.clock.settle(keyed("k").ping());
  await world.clock.pass(1_000);
  assertEquals(events, [1]);
  assertThrows(() => keyed(""), TypeError, "idempotencyKey must be");
});

Deno.test("an object with 32 MiB of results refuses idempotency keys until these are a minute old", async () => {
  await using world = virtualWorld();
  const { keyed } = counterIn(world);
  const add = (key: string) => world.clock.settle(keyed(key).add(1_000_000));
  for (let i = 1; i <= 34; i++) await add(`${i}`);
  await assertRejects(() => add("35"), ObjectError, "within a minute");
  assertEquals((await add("1"))[0], 1);
  await world.clock.pass(MINUTE + 2_000);
  assertEquals((await add("35"))[0], 35);
});

Deno.test("a user whose results fill a key leaves room for others, whose results stay", async () => {
  await using world = virtualWorld();
  const { counters } = counterIn(world);
  const add = async (user: string, key: string, length = 0) => {
    const options = { idempotencyKey: key, [SHARE]: user };
    return (await world.clock.settle(counters.get("c", options).add(length)))[
      0
    ];
  };
  assertEquals(await add("bob", "first"), 1);
  for (let i = 1; i <= 26; i++) await add("ada", `${i}`, 1_000_000);
  await assertRejects(() => add("ada", "27"), ObjectError, "within a minute");
  assertEquals(await add("bob", "second"), 28);
  await world.clock.pass(MINUTE + 2_000);
  assertEquals([await add("ada", "27"), await add("bob", "first")], [29, 1]);
  // The user is no part of the key.
  const again = counters.get("c", { idempotencyKey: "second" }).add();
  assertEquals((await world.clock.settle(again))[0], 28);
});
