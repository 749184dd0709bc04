/** A node that has written long before its first transfer. */
import { assert, assertEquals } from "@std/assert";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import { delayed, virtualWorld } from "../../tests/_world.ts";
import { map } from "../map.ts";

const MINUTE = 60_000;
/** Time after which a tombstone is collected, with a margin. */
const FORGOTTEN = 17 * MINUTE;

Deno.test("map() brings no deleted key back through a node that was cut off as it joined", async () => {
  await using world = virtualWorld();
  const { clock, network } = world;
  const a =
    world.add("a", { transport: delayed(network, clock, () => 20) }).node;
  const b = world.add("b").node;
  const first = a.use("prices", map<number>());
  const second = b.use("prices", map<number>());
  await passFor(clock, a.listen("memory://a"));
  await passFor(clock, b.join("memory://a"));
  second.set("tea", 1);
  second.set("milk", 1);
  await pass(clock, 5);
  world.cut("b");
  await passUntil(clock, () => first.has("tea"));
  second.set("coffee", 2);
  first.delete("tea");
  await pass(clock, FORGOTTEN);
  const removed: string[] = [];
  second.watch(({ key, value }) => {
    if (value === undefined) removed.push(key);
  });
  world.mend("b");
  await passFor(clock, b.join("memory://a"));
  await pass(clock, 2 * MINUTE);
  for (const prices of [first, second]) {
    assertEquals([...prices.keys()].sort(), ["coffee", "milk"]);
  }
  assertEquals(removed, ["tea"]);
});

Deno.test("map() keeps an old value when its node first joins one that accepts only smaller ones", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const a = world.add("a", { limits: { maxMessage: 2 ** 18 } }).node;
  const b = world.add("b").node;
  const first = a.use("pages", map<string>());
  const second = b.use("pages", map<string>());
  await passFor(clock, first.set("draft", ""));
  first.delete("draft");
  second.set("manual", "x".repeat(400_000));
  await pass(clock, FORGOTTEN);
  await passFor(clock, a.listen("memory://a"));
  await passFor(clock, b.join("memory://a"));
  await pass(clock, 2 * MINUTE);
  assert(second.has("manual") && !first.has("manual"));
});
