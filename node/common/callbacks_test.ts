import { assertEquals } from "@std/assert";
import { Callbacks } from "./callbacks.ts";

Deno.test("Callbacks.each() skips callbacks that are added or removed in the meantime", () => {
  const callbacks = new Callbacks<string>();
  callbacks.add("a");
  const b = callbacks.add("b");
  callbacks.add("c");
  const visited: string[] = [];
  callbacks.each((one) => {
    visited.push(one);
    if (one !== "a") return;
    callbacks.add("d");
    b[Symbol.dispose]();
  });
  assertEquals(visited, ["a", "c"]);
  callbacks.each((one) => void visited.push(one));
  assertEquals(visited, ["a", "c", "a", "c", "d"]);
});

Deno.test("Callbacks keeps a function that was added twice until both are removed", () => {
  const callbacks = new Callbacks<string>();
  const first = callbacks.add("a");
  callbacks.add("a");
  first[Symbol.dispose]();
  first[Symbol.dispose]();
  assertEquals(callbacks.size, 1);
});
