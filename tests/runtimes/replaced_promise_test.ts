/** A library has replaced the global `Promise` before devts is loaded. `async` functions still return native promises. */
import { assertEquals, assertThrows } from "@std/assert";

/** Like the class of zone.js, it takes any iterable other than an array for an empty one. */
class LibraryPromise<T> extends Promise<T> {}
for (const name of ["all", "race"] as const) {
  const original: (values: unknown[]) => unknown = Promise[name];
  Reflect.set(
    LibraryPromise,
    name,
    (values: unknown) =>
      original.call(LibraryPromise, Array.isArray(values) ? values : []),
  );
}
Reflect.set(globalThis, "Promise", LibraryPromise);

const { createNode } = await import("@devts/devts");
const { jobs } = await import("@devts/devts/jobs");
const { KeyedObject, objects } = await import("@devts/devts/objects");
const { memoryStorage } = await import("@devts/devts/storage");
const { memory } = await import("@devts/devts/transport/memory");
const { workflow } = await import("@devts/devts/workflows");

Deno.test("objects, jobs and workflows work with the Promise of a library", async () => {
  class Counter extends KeyedObject {
    set(count: number): number {
      this.store.set("count", count);
      return count;
    }
  }
  await using node = createNode({
    cluster: "test",
    storage: memoryStorage(),
    transport: memory(),
    logLevel: "none",
  });
  const counters = node.use("counters", objects(Counter));
  const queue = node.use("queue", jobs<number, number>());
  queue.work(async (count) => await counters.get("a").set(count));
  const pairs = node.use(
    "pairs",
    workflow((step) =>
      Promise.all([step.do("a", () => 1), step.do("b", () => 2)])
    ),
  );
  await node.start();
  assertEquals(await queue.result(await queue.add(3)), 3);
  assertEquals(await pairs.result(await pairs.start()), [1, 2]);
});

Deno.test("createNode() names a replaced Promise that lacks withResolvers", () => {
  Reflect.set(globalThis, "Promise", class Bluebird {});
  try {
    assertThrows(
      () => createNode({ cluster: "test" }),
      TypeError,
      "has replaced the global Promise",
    );
  } finally {
    Reflect.set(globalThis, "Promise", LibraryPromise);
  }
});
