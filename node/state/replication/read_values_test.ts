import { assertEquals, assertThrows } from "@std/assert";
import { pass } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import type { Node } from "../../node.ts";
import { log, map, multiRegister, presence, register } from "../mod.ts";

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
  "a log"(node) {
    const state = node.use("tags", log<string[]>());
    state.append([]);
    return () => [...state.entries()][0]?.value;
  },
  "a presence"(node) {
    const state = node.use("tags", presence<string[]>([]));
    return () => state.own;
  },
};

for (const [name, use] of Object.entries(READS)) {
  Deno.test(`a value of ${name} cannot be changed in place`, async () => {
    await using world = virtualWorld();
    const read = use(world.add<object>("a").node);
    await pass(world.clock, 10);
    assertThrows(() => read()?.push("new"), TypeError);
    assertEquals(read(), []);
  });
}

Deno.test("a change of the bytes or the Date in a value does not reach the map", async () => {
  await using world = virtualWorld();
  const file = () => ({ bytes: new Uint8Array(2), at: new Date(5) });
  const { node } = world.add("a");
  const files = node.use("files", map<ReturnType<typeof file>>());
  files.set("a", file());
  files.get("a")?.bytes.fill(1);
  files.get("a")?.at.setTime(6);
  assertEquals(files.get("a"), file());
});
