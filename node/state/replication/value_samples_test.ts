import { assertEquals, assertMatch } from "@std/assert";
import { memoryStorage } from "../../storage/memory.ts";
import { pass, passFor } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import type { Node } from "../../node.ts";
import { map, multiRegister, presence, register } from "../mod.ts";

/** Long enough for two checks, in ms. */
const CHECKS = 10_000;

type Read = () => string[] | undefined;

/** Each sets a value, and returns a way to read it. */
const READS: Record<string, (node: Node<object>) => Read> = {
  "get() of a map"(node) {
    const state = node.use("tags", map<string[]>());
    state.set("tea", []);
    return () => state.get("tea");
  },
  "entries() of a map"(node) {
    const state = node.use("tags", map<string[]>());
    state.set("tea", []);
    return () => new Map(state.entries()).get("tea");
  },
  "a register"(node) {
    const state = node.use("tags", register<string[]>());
    state.set([]);
    return () => state.get();
  },
  "a multiRegister"(node) {
    const state = node.use("tags", multiRegister<string[]>());
    state.set([]);
    return () => state.get()[0];
  },
  "a presence"(node) {
    const state = node.use("tags", presence<string[]>([]));
    return () => state.own;
  },
};

for (const [name, use] of Object.entries(READS)) {
  Deno.test(`a value of ${name} that is changed in place is one warning`, async () => {
    await using world = virtualWorld();
    const { node, log } = world.add<object>("a");
    const read = use(node);
    await pass(world.clock, CHECKS);
    assertEquals(read(), []);
    await pass(world.clock, CHECKS);
    assertEquals(log.of("warn"), []);
    for (const tag of ["new", "red"]) {
      read()?.push(tag);
      await pass(world.clock, CHECKS);
    }
    assertEquals(log.of("warn").length, 1);
    assertMatch(log.of("warn").join(), /was changed in place/);
  });
}

Deno.test("a value that is changed and then set again is no warning", async () => {
  await using world = virtualWorld();
  const { node, log } = world.add<object>("a");
  const options = { storage: memoryStorage(), durability: "fsync" } as const;
  const state = node.use("tags", map<string[]>(options));
  await passFor(world.clock, state.set("tea", []));
  for (let round = 0; round < 20; round++) {
    const tags = state.get("tea") ?? [];
    tags.push("new");
    await pass(world.clock, 500);
    await passFor(world.clock, state.set("tea", tags));
  }
  await pass(world.clock, CHECKS);
  assertEquals([state.get("tea")?.length, log.of("warn")], [20, []]);
});
