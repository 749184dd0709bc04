/** Calls and alarms that can take effect twice. */
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/node/storage";
import { memory } from "@devts/transport/memory";
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { testClock } from "../../testing/test_clock.ts";
import { define, DefinedObject, mount } from "../mod.ts";
import { HOUR, stock } from "../tests/_shop.ts";
import { testDefined } from "../tests/_world.ts";

class Buyer extends DefinedObject {
  async careful(): Promise<void> {
    await this.direct(stock).get("tea").free();
    await this.direct(stock).get("tea", { idempotencyKey: "k" }).restock(1);
    this.store.set("begun", true);
    await this.direct(stock).get("tea").restock(1);
  }
  async careless(): Promise<void> {
    await this.direct(stock).get("tea").free();
    await this.direct(stock).get("tea").restock(1);
  }
}

testDefined(
  "the log warns of a change through `direct` that a failover of its method would repeat",
  async ({ start, warnings }) => {
    const { app } = await start({ buyers: define.objects("buyers", Buyer) });
    await app.buyers.get("a").careful();
    assertEquals(warnings, []);
    await app.buyers.get("a").careless();
    assertMatch(warnings.join(), /a method changes .* restock\(\) of Stock/);
  },
);

testDefined(
  "the call of a watcher does not count as one of the method that emits",
  async ({ clock, start, warnings }) => {
    const handled = Promise.withResolvers<void>();
    class Bell extends DefinedObject {
      async ring(): Promise<void> {
        this.emit("ring");
        await handled.promise;
      }
    }
    const { app } = await start({ bells: define.objects("bells", Bell) });
    using _ = app.bells.watch("a", {
      start() {},
      event: () => handled.resolve(app.stock.get("tea").restock(1)),
    });
    await clock.advance(0);
    await app.bells.get("a").ring();
    assertEquals(warnings, []);
  },
);

testDefined("a timeout says how to retry safely", async ({ start }) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  class Slow extends DefinedObject {
    async wait(): Promise<void> {
      await promise;
    }
    ping(): void {}
  }
  const { app } = await start({ slow: define.objects("slow", Slow) });
  // An owner that is still starting would not get the calls in time.
  await app.slow.get("a").ping();
  const fails = (options: object, advice: string) =>
    assertRejects(
      () => app.slow.get("a", { ...options, timeout: 1 }).wait(),
      Error,
      `may still take effect, so ${advice}`,
    );
  await Promise.all([
    fails({}, "a retry can run it twice"),
    fails({ idempotencyKey: "k" }, "retry it with the same idempotencyKey"),
  ]).finally(resolve);
});

testDefined(
  "an idempotency key of an idle object expires by the test clock",
  async ({ clock, start }) => {
    const { app } = await start({});
    for (
      const [time, free] of [[0, 1], [599_000, 1], [1_000, 2], [0, 2]] as const
    ) {
      await clock.advance(time);
      await app.stock.get("tea", { idempotencyKey: "k" }).restock(1);
      assertEquals(await app.stock.get("tea").free(), free);
    }
  },
);

Deno.test("`repeat` fires an alarm twice only where a crash would double its changes", async () => {
  class Timer extends DefinedObject {
    set(): void {
      this.setAlarm(Date.now() + HOUR);
    }
    count(): number {
      return this.store.list().length;
    }
    override onAlarm(): void | Promise<void> {
      const add = (): void => void this.store.append("fired/", true);
      const wait = () => new Promise<void>((done) => setTimeout(done));
      if (this.key === "last") return wait().then(add);
      add();
      if (this.key === "again") this.set();
      if (this.key !== "sync") return wait();
    }
  }
  using clock = testClock({ repeat: true });
  await using node = createNode({
    cluster: "alarms",
    transport: memory(),
    storage: memoryStorage(),
  });
  const { timers } = mount(node, { timers: define.objects("timers", Timer) });
  const all = ["first", "last", "again", "sync"].map((key) => timers.get(key));
  await Promise.all(all.map((one) => one.set()));
  await clock.advance(HOUR);
  assertEquals(await Promise.all(all.map((one) => one.count())), [2, 1, 1, 1]);
});
