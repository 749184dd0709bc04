/** Watchers of a map that continue where an earlier one stopped. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { nextIncarnation } from "@devts/routing";
import { pass, passFor, passUntil, START } from "../../tests/_support.ts";
import { delayed, virtualWorld, type World } from "../../tests/_world.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { map, type MapWatcher, type ReplicatedMap } from "../map.ts";
import type { StateOptions } from "../types.ts";

let runs = 0;

interface Started {
  readonly kv: ReplicatedMap<number>;
  close(): Promise<void>;
}

async function start(
  world: World,
  id: string,
  options: StateOptions = {},
): Promise<Started> {
  const { clock } = world;
  const { node } = world.add(id, {
    incarnations: {
      first: START + 4_096 * ++runs,
      next: nextIncarnation,
      above: nextIncarnation,
    },
  });
  const kv = node.use("kv", map<number>(options));
  await passFor(clock, node.listen(`memory://${id}`));
  if (id !== "a") await passFor(clock, node.join("memory://a"));
  await pass(clock, 1_000);
  return { kv, close: () => passFor(clock, node.close()) };
}

interface Index {
  readonly watcher: MapWatcher;
  readonly entries: Map<string, number>;
  /** The reported changes, and `"reset"`. */
  readonly seen: unknown[];
}

/** Keeps a copy of a map, from a former copy on. */
function follow(
  kv: ReplicatedMap<number>,
  { entries, watcher: { cursor } }:
    & Pick<Index, "entries">
    & { readonly watcher: { readonly cursor: string } } = {
      entries: new Map(),
      watcher: { cursor: "" },
    },
  prefix = "",
): Index {
  const copy = new Map(entries);
  const seen: unknown[] = [];
  const watcher = kv.watch(({ key, value }) => {
    seen.push([key, value]);
    if (value === undefined) copy.delete(key);
    else copy.set(key, value);
  }, {
    prefix,
    since: cursor,
    reset: () => {
      seen.push("reset");
      copy.clear();
    },
  });
  return { watcher, entries: copy, seen };
}

Deno.test("map().watch({ since }) reports what changed since a cursor, on any node", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { kv } = await start(world, "a");
  const other = (await start(world, "b")).kv;
  for (let i = 0; i < 5; i++) kv.set(`k${i}`, i);
  kv.set("short", 0, { ttl: 3_000 });
  const first = follow(kv);
  await pass(clock, 1_000);
  assertEquals(first.seen[0], "reset");
  assertEquals(first.seen.length, 7);
  kv.set("k1", 10);
  kv.set("k1", 11);
  await pass(clock, 100);
  // Of several changes of a key, it reports the last one.
  assertEquals(first.seen.slice(7), [["k1", 11]]);
  first.watcher[Symbol.dispose]();
  kv.set("k2", 20);
  kv.delete("k3");
  other.set("new", 1);
  await pass(clock, 9_000);
  for (const one of [kv, other]) {
    const next = follow(one, first);
    await pass(clock, 100);
    assertEquals(next.seen.toSorted(), [
      ["k2", 20],
      ["k3", undefined],
      ["new", 1],
      ["short", undefined],
    ]);
    assertEquals(next.entries, new Map(kv.entries()));
    const none = follow(one, next);
    await pass(clock, 100);
    assertEquals(none.seen, []);
    const narrow = follow(one, first, "n");
    await pass(clock, 100);
    assertEquals(narrow.seen, [["new", 1]]);
  }
});

Deno.test("map().watch({ since }) waits for writes that only the former node had", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = await start(world, "a");
  const b = await start(world, "b");
  a.kv.set("x", 1);
  await pass(clock, 1_000);
  world.cut("b");
  a.kv.set("x", 2);
  const first = follow(a.kv);
  await pass(clock, 100);
  world.mend("b");
  const next = follow(b.kv, first);
  await pass(clock, 10_000);
  assertEquals([next.seen.includes("reset"), b.kv.get("x")], [false, 2]);
  assertEquals(next.entries, new Map([["x", 2]]));
});

Deno.test("map().watch({ since }) reports everything if the place is not known any more", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const storage = memoryStorage();
  const before = await start(world, "a", { storage });
  before.kv.set("x", 1);
  before.kv.set("y", 1);
  const first = follow(before.kv);
  await pass(clock, 1_000);
  first.watcher[Symbol.dispose]();
  await before.close();
  const after = await start(world, "a", { storage });
  after.kv.set("x", 2);
  const second = follow(after.kv, first);
  await pass(clock, 1_000);
  assertEquals(second.seen, [["x", 2]]);
  after.kv.delete("y");
  await pass(clock, 1_000_000);
  // The deletion is forgotten.
  const third = follow(after.kv, first);
  await pass(clock, 100);
  assertEquals(third.seen, ["reset", ["x", 2]]);
  await after.close();
  // Nothing is left of the writes before the cursor.
  const empty = await start(world, "a");
  empty.kv.set("z", 1);
  for (const cursor of [second.watcher.cursor, "no cursor"]) {
    const next = follow(empty.kv, { ...second, watcher: { cursor } });
    await pass(clock, 10_000);
    assertEquals(next.seen, ["reset", ["z", 1]]);
  }
});

Deno.test("map().watch({ since }) begins again only if a write that a stale node has reported is lost", async () => {
  for (const isLost of [true, false]) {
    await using world = virtualWorld();
    const { clock } = world;
    const a = await start(world, "a");
    await start(world, "b");
    const c = await start(world, "c");
    const first = follow(c.kv);
    await pass(clock, 100);
    // "c" is stale until it has fetched from the new node.
    const { node } = world.add("d", {
      transport: delayed(world.network, clock, () => 20),
    });
    node.use("kv", map());
    await passFor(clock, node.listen("memory://d"));
    const joined = node.join("memory://a");
    await passUntil(clock, () => c.kv.isStale);
    world.cut("c");
    c.kv.set("x", 1);
    await passUntil(clock, () => first.entries.has("x"));
    first.watcher[Symbol.dispose]();
    await passFor(clock, joined);
    if (isLost) await c.close();
    else world.mend("c");
    await pass(clock, 60_000);
    const next = follow(a.kv, first);
    await pass(clock, 10_000);
    assertEquals(next.seen, isLost ? ["reset"] : [["x", 1]]);
  }
});

Deno.test("map().watch({ since }) moves its cursor with the last change of a turn", async () => {
  await using world = virtualWorld();
  const { kv } = await start(world, "a");
  const cursors = new Set<string>();
  const watcher = kv.watch(({ value }) => {
    cursors.add(watcher.cursor);
    if (value === 1) throw new Error("no luck");
    if (value === 2) kv.set("c", 3);
  }, { since: "", reset: () => {} });
  await pass(world.clock, 10);
  const before = watcher.cursor;
  kv.set("a", 1);
  kv.set("b", 2);
  assertEquals(cursors.size, 0);
  await pass(world.clock, 10);
  // A program that ends after the first change gets both again.
  assertEquals([...cursors], [before, [...cursors][1], watcher.cursor]);
  watcher[Symbol.dispose]();
  kv.set("a", 4);
  await pass(world.clock, 10);
  assertEquals(cursors.size, 3);
  assertThrows(
    () => Reflect.apply(kv.watch, kv, [() => {}, { since: "" }]),
    TypeError,
    "reset",
  );
  assert(watcher.cursor.length < 200);
});
