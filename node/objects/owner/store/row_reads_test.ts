import { assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryStorage } from "../../../storage/mod.ts";
import { Log } from "../../../tests/_support.ts";
import { KeyedObject, objects } from "../../mod.ts";

/** Calls a method three times, all of which start before one goes on. Returns the warnings. */
async function warningsOf(
  method:
    | "stale"
    | "reread"
    | "inTurn"
    | "cache"
    | "blind"
    | "unchanged"
    | "own",
  initial?: number,
): Promise<string[]> {
  const { promise: gate, resolve: open } = Promise.withResolvers<void>();
  class Stock extends KeyedObject {
    count(): number {
      return this.store.get<number>("count") ?? 0;
    }
    put(count: number): void {
      this.store.set("count", count);
    }
    async stale(): Promise<void> {
      const count = this.count();
      await gate;
      this.put(count + 1);
    }
    async reread(): Promise<void> {
      if (this.count() >= 0) await gate;
      this.put(this.count() + 1);
    }
    inTurn(): Promise<void> {
      return this.exclusive(() => this.stale());
    }
    async cache(): Promise<void> {
      if (this.store.get("token")) return;
      await gate;
      this.store.set("token", crypto.randomUUID());
    }
    async blind(): Promise<void> {
      await gate;
      this.put(Math.random());
    }
    async unchanged(): Promise<void> {
      const count = this.count();
      await gate;
      this.put(count);
    }
    async own(): Promise<void> {
      await gate;
      this.put(this.count() + 1);
      this.put(0);
      this.count();
      this.store.clear();
      this.put(1);
    }
  }
  const logger = new Log();
  await using node = createNode({
    cluster: "t",
    storage: memoryStorage(),
    logger,
  });
  const tea = node.use("stock", objects(Stock)).get("tea");
  await (initial === undefined ? tea.count() : tea.put(initial));
  const calls = [1, 2, 3].map(() => tea[method]());
  await tea.count();
  open();
  await Promise.all(calls);
  return logger.of("warn");
}

Deno.test("a lost update logs one warning, which names the row", async () => {
  for (const initial of [undefined, 5]) {
    const [warning = "", ...others] = await warningsOf("stale", initial);
    assertMatch(warning, /Stock "tea" overwrites the row "count"/);
    assertEquals(others, []);
  }
});

Deno.test("methods that await and lose no update log nothing", async () => {
  for (
    const method of [
      "reread",
      "inTurn",
      "cache",
      "blind",
      "unchanged",
      "own",
    ] as const
  ) {
    assertEquals(await warningsOf(method, 5), [], method);
  }
});
