import { assert, assertEquals } from "@std/assert";
import { isOrigin, newOrigin, Origins } from "./origins.ts";

function publish(cause: string, target: string, ...all: number[]): string[] {
  const origins = new Origins(cause);
  return all.map((data) => origins.next([target], Uint8Array.of(data)));
}

Deno.test("an item keeps its origin in another order, and in later releases", () => {
  const origin = "a06faec44e1ec52db3edfb35";
  assertEquals(publish("job", "sales", 1, 2)[0], origin);
  assertEquals(publish("job", "sales", 3, 1)[1], origin);
});

Deno.test("another cause, target or content, and a further equal item, have other origins", () => {
  const all = Array.from({ length: 2_000 }, (_, n) => [
    ...publish(`job ${n}`, "sales", 1, 1, 1),
    ...publish(`job ${n}`, "sales", 2),
    ...publish(`job ${n}`, "mails", 1),
    newOrigin(),
  ]).flat();
  assert(all.every(isOrigin));
  assertEquals(new Set(all).size, all.length);
});
