/** Callbacks of `watch()` that write, throw, or add and remove others. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { pass } from "../../tests/_support.ts";
import {
  pair,
  type Tested,
  virtualWorld,
  type World,
} from "../../tests/_world.ts";
import { counter } from "../counter.ts";
import { map, type ReplicatedMap } from "../map.ts";
import { presence } from "../presence.ts";
import { multiRegister, register } from "../register.ts";
import { set } from "../set.ts";

function cart(
  world: World,
): { tested: Tested<object>; kv: ReplicatedMap<number> } {
  const tested = world.add<object>("a");
  return { tested, kv: tested.node.use("cart", map<number>()) };
}

Deno.test("map().watch() reports changes to all callbacks in the same order while one of them writes", async () => {
  await using world = virtualWorld();
  const { kv } = cart(world);
  const mirror = new Map<string, number | undefined>();
  const seen: unknown[] = [];
  using _writer = kv.watch(({ key, value = 0 }) => {
    if (key === "x" && value < 4) kv.set("x", value + 1);
  });
  using _mirror = kv.watch(({ key, value }) => {
    mirror.set(key, value);
    seen.push([key, value]);
  });
  kv.set("x", 1);
  kv.set("y", 9);
  await pass(world.clock, 10);
  assertEquals(seen, [["x", 1], ["x", 2], ["y", 9], ["x", 3], ["x", 4]]);
  assertEquals(mirror, new Map(kv.entries()));
});

Deno.test("watch() of each kind of state reports the rejection of an async callback", async () => {
  await using world = virtualWorld();
  const { one: { node }, two } = await pair(world);
  const failures: string[] = [];
  node.onSystem("error", ({ message }) => failures.push(message));
  const fail = async (): Promise<void> => {
    await Promise.resolve();
    throw new Error("no database");
  };
  const kv = node.use("map", map<number>());
  kv.watch(fail);
  kv.watch(fail, { key: "a" });
  kv.watch(fail, { since: "", reset: () => {} });
  await kv.set("a", 1);
  const kinds = [
    node.use("register", register<number>()),
    node.use("values", multiRegister<number>()),
  ];
  for (const kind of kinds) {
    kind.watch(fail);
    await kind.set(1);
  }
  const visits = node.use("counter", counter());
  visits.watch(fail);
  await visits.add();
  const tags = node.use("set", set());
  tags.watch(fail);
  await tags.add("new");
  node.use("presence", presence<number>()).watch(fail);
  await two.node.use("presence", presence<number>()).set(1);
  await pass(world.clock, 5_000);
  assertEquals(
    failures.sort(),
    ["counter", "map", "map", "map", "presence", "register", "set", "values"]
      .map((name) => `"${name}": a watcher failed: no database`),
  );
});

Deno.test("map().watch() does not block the node while a callback always writes", async () => {
  await using world = virtualWorld();
  const { kv } = cart(world);
  let calls = 0;
  const watch = kv.watch(({ value = 0 }) => {
    if (++calls === 50_000) watch[Symbol.dispose]();
    else kv.set("x", value + 1);
  });
  kv.set("x", 1);
  // The other changes follow in later turns.
  assertEquals(calls, 1);
  await pass(world.clock, 0);
  assertEquals([calls, kv.get("x")], [50_000, 50_000]);
});

Deno.test("map().watch() respects callbacks that are added or removed during a change", async () => {
  await using world = virtualWorld();
  const { tested, kv } = cart(world);
  const seen: string[] = [];
  const log = (name: string) => ({ value }: { value: number | undefined }) =>
    void seen.push(`${name} ${value}`);
  const second = {
    watch: null as Disposable | null,
  };
  let first = kv.watch(function again({ value }): void {
    seen.push(`first ${value}`);
    second.watch?.[Symbol.dispose]();
    // It is called once for each change, although it adds itself again.
    first[Symbol.dispose]();
    first = kv.watch(again);
    if (value === 1) kv.watch(log("late"));
  });
  second.watch = kv.watch(log("second"));
  kv.watch(() => {
    throw new Error("no luck");
  });
  kv.watch(log("third"));
  kv.set("x", 1);
  kv.set("x", 2);
  await pass(world.clock, 10);
  assertEquals(seen, ["first 1", "third 1", "third 2", "first 2", "late 2"]);
  const faults = tested.fired.filter(({ name }) => name === "error");
  assertEquals(faults.length, 2);
});

Deno.test("watch() of a set and of a register report the final state while a callback writes", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const tags = node.use("tags", set());
  const value = node.use("value", register<number>());
  const seen = new Set<string>();
  const values: (number | undefined)[] = [];
  tags.watch(({ element, isIn }) => {
    if (element === "a" && isIn) tags.delete("a").then(() => tags.add("b"));
  });
  tags.watch(({ element, isIn }) => {
    if (isIn) seen.add(element);
    else seen.delete(element);
  });
  value.watch((one = 0) => void (one < 3 && value.set(one + 1)));
  value.watch((one) => void values.push(one));
  tags.add("a");
  value.set(1);
  await pass(world.clock, 10);
  assertEquals(seen, new Set(["b"]));
  assertEquals([...tags.values()], ["b"]);
  assertEquals(values, [1, 2, 3]);
  assert(value.get() === 3);
});

Deno.test("map().watch() adds and removes 200,000 callbacks quickly", async () => {
  await using world = virtualWorld();
  const { kv } = cart(world);
  let calls = 0;
  // With a copy of the list for each, this would take minutes.
  const watchers = Array.from(
    { length: 200_000 },
    () => kv.watch(() => void calls++),
  );
  for (const watcher of watchers.splice(1)) watcher[Symbol.dispose]();
  kv.set("x", 1);
  assertEquals(calls, 1);
});

Deno.test("map().watch() of a key or prefix reports the entries first, and then their changes", async () => {
  await using world = virtualWorld();
  const { kv } = cart(world);
  const seen: unknown[] = [];
  for (const key of ["b2", "a", "b1", "c", "b10"]) kv.set(key, 1);
  kv.delete("c");
  kv.watch((change) => seen.push(["b", change.key, change.value]), {
    prefix: "b",
  });
  kv.watch((change) => seen.push(["key", change.value]), { key: "b1" });
  const missing = kv.watch(() => seen.push("missing"), { key: "c" });
  assertEquals(seen, [
    ["b", "b1", 1],
    ["b", "b10", 1],
    ["b", "b2", 1],
    ["key", 1],
  ]);
  seen.length = 0;
  kv.set("a", 2);
  kv.set("b1", 2);
  kv.delete("b2");
  assertEquals(seen, [["key", 2], ["b", "b1", 2], ["b", "b2", undefined]]);
  missing[Symbol.dispose]();
  missing[Symbol.dispose]();
  kv.set("c", 3);
  assertEquals(seen.length, 3);
  assertThrows(() => kv.watch(() => {}, { key: "a", prefix: "" }), TypeError);
});

Deno.test("map().watch() of a prefix misses and repeats nothing if it begins while others are notified", async () => {
  await using world = virtualWorld();
  const { kv } = cart(world);
  const seen: unknown[] = [];
  kv.set("a", 0);
  kv.watch(({ key, value }) => {
    if (key !== "x" || value !== 1) return;
    kv.set("a", 1); // reported to all watchers in a later turn
    kv.watch((change) => {
      seen.push([change.key, change.value]);
      if (change.value === 1) kv.set(change.key, 2);
    }, { prefix: "" });
    kv.set("b", 3);
  });
  kv.set("x", 1);
  await pass(world.clock, 10);
  assertEquals(seen, [["a", 1], ["x", 1], ["a", 2], ["x", 2], ["b", 3]]);
});

Deno.test("map().watch() calls only the callbacks that match a change", async () => {
  await using world = virtualWorld();
  const { kv } = cart(world);
  let calls = 0;
  const watchers = Array.from(
    { length: 50_000 },
    (_, i) => kv.watch(() => void calls++, { key: `user ${i}` }),
  );
  // With a look at each callback, this would take minutes.
  for (let i = 0; i < 50_000; i++) kv.set(`user ${i}`, i);
  assertEquals(calls, 50_000);
  for (const watcher of watchers) watcher[Symbol.dispose]();
  kv.set("user 1", 0);
  assertEquals(calls, 50_000);
});
