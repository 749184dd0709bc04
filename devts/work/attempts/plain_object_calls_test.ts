/** The warnings of `node/objects/owner/warnings.ts`, for a caller on the owner's node and on another one. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { LogObject, objects } from "@devts/devts/objects";
import { sessions } from "@devts/devts/sessions";
import { memoryStorage } from "@devts/devts/storage";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { memory } from "@devts/transport/memory";
import { Log } from "../../../node/tests/_support.ts";

async function start(isRemote: boolean) {
  const logger = new Log();
  const gate = Promise.withResolvers<void>();
  const entered = Promise.withResolvers<void>();
  class Points extends LogObject<number> {
    constructor() {
      super();
      this.store.set("version", 1);
    }
    sum(): number {
      return this.store.get<number>("sum") ?? 0;
    }
    add(n: number): void {
      this.store.set("sum", this.sum() + n);
      this.emit(n);
      this.check(n);
    }
    check(n: number): void {
      if (n < 0) throw new Error("negative");
    }
    append(n: number): void {
      this.log.append(n);
      this.check(n);
    }
    remove(n: number): void {
      this.store.delete("version");
      this.check(n);
    }
    pass(n: number): void {
      this.publish(owner.points.get("bob"), "add", 1);
      this.check(n);
    }
    addLater(n: number): Promise<void> {
      return this.exclusive(() => this.add(n));
    }
    addAtomically(n: number): void {
      this.store.transaction(() => this.add(n));
    }
    async addAndFail(): Promise<void> {
      this.add(1);
      this.check(await -1);
    }
    async appendAndFail(): Promise<void> {
      this.append(1);
      this.check(await -1);
    }
    async removeAndFail(): Promise<void> {
      this.remove(1);
      this.check(await -1);
    }
    async passAndFail(): Promise<void> {
      this.pass(1);
      this.check(await -1);
    }
    async keep(): Promise<void> {
      this.store.transaction(() => {
        this.add(1);
        this.append(1);
        this.pass(1);
      });
      await owner.points.delivered(this.key);
      this.check(-1);
    }
    refused(): void {
      this.add(1);
      this.setAlarm(-1);
    }
    async wait(): Promise<void> {
      entered.resolve();
      await gate.promise;
      this.check(-1);
    }
  }
  const options = { cluster: "t", transport: memory(), voters: ["a"], logger };
  function server(id: string) {
    const node = createNode({
      ...options,
      id,
      ...id === "a" && { storage: memoryStorage() },
    });
    return {
      node,
      points: node.use("points", objects(Points)),
      source: node.use("source", jobs<number>({ attempts: 1 })),
      logins: node.use("logins", sessions()),
    };
  }
  const owner = server("a");
  await owner.node.listen("memory://a");
  const caller = isRemote ? server("b") : owner;
  if (isRemote) await caller.node.join("memory://a");
  return {
    ...caller,
    gate,
    entered,
    logger,
    ada: caller.points.get("ada"),
    async inJob(handler: Parameters<typeof caller.source.work>[0]) {
      caller.source.work(handler);
      await caller.source.result(await caller.source.add(1));
    },
    /** Returns the methods of the two warnings. */
    warned: () =>
      logger.of("warn").flatMap((line) =>
        /(?<=plain call of )\w+|\w+\(\) of \w+ threw/.exec(line)?.[0] ?? []
      ),
    async [Symbol.asyncDispose]() {
      await caller.node.close();
      await owner.node.close();
    },
  };
}

const CHANGES = ["add", "append", "remove", "pass", "addLater"] as const;
const FAILURES = [
  "addAndFail",
  "appendAndFail",
  "removeAndFail",
  "passAndFail",
] as const;

for (const isRemote of [false, true]) {
  const where = isRemote ? "from another node" : "on the owner";

  Deno.test(`${where}, a handler's plain change warns once for each method`, async () => {
    await using shop = await start(isRemote);
    const methods = [...CHANGES, "addAtomically"] as const;
    await shop.inJob(async () => {
      for (const key of ["ada", "eve"]) {
        for (const method of methods) await shop.points.get(key)[method](1);
      }
    });
    assertEquals(shop.warned(), [...methods]);
    assertMatch(
      shop.logger.of("warn").join(),
      /publish\(\).*calls_test\.ts:\d/,
    );
    assertEquals(await shop.ada.sum(), 3);
  });

  Deno.test(`${where}, a handler's reads, safe calls and sessions do not warn`, async () => {
    await using shop = await start(isRemote);
    const { ada, points, logins } = shop;
    await shop.inJob(async (_, { identity, publish }) => {
      await ada.sum();
      await assertRejects(() => ada.addAtomically(-1));
      await assertRejects(() => ada.refused());
      await points.get("ada", { idempotencyKey: identity }).add(1);
      await logins.create("id", { user: "ada" }, 60_000);
      publish(ada, "add", 1);
    });
    assertEquals(shop.warned(), []);
  });

  Deno.test(`${where}, a watcher that a handler wakes is no handler`, async () => {
    await using shop = await start(isRemote);
    const { points } = shop;
    const started = Promise.withResolvers<unknown>();
    const added = Promise.withResolvers<void>();
    using _watch = points.watch("ada", {
      start: started.resolve,
      event: () => added.resolve(points.get("bob").add(1)),
    });
    await started.promise;
    await shop.inJob(async (_, { identity }) => {
      await points.get("ada", { idempotencyKey: identity }).add(1);
      await added.promise;
    });
    assertEquals(shop.warned(), []);
  });

  Deno.test(`${where}, the changes of other calls do not count for a method that awaits`, async () => {
    await using shop = await start(isRemote);
    const job = shop.inJob(() => shop.ada.wait().catch(() => {}));
    await shop.entered.promise;
    await shop.ada.add(1);
    await shop.ada.addLater(1);
    shop.gate.resolve();
    await job;
    assertEquals(shop.warned(), []);
  });

  Deno.test(`${where}, an async method that throws after a change warns once for each method, and the change stays`, async () => {
    await using shop = await start(isRemote);
    for (const key of ["ada", "eve"]) {
      for (const method of FAILURES) {
        await assertRejects(() => shop.points.get(key)[method]());
      }
    }
    assertEquals(
      shop.warned(),
      FAILURES.map((name) => `${name}() of Points threw`),
    );
    assertMatch(
      shop.logger.of("warn").join(),
      /store\.transaction.*calls_test\.ts:\d/,
    );
    assertEquals(await shop.ada.sum(), 1);
  });

  Deno.test(`${where}, a throw that undoes its changes, or follows a transaction, does not warn`, async () => {
    await using shop = await start(isRemote);
    for (
      const method of [
        ...CHANGES,
        "check",
        "addAtomically",
        "refused",
        "keep",
      ] as const
    ) {
      await assertRejects(() => shop.ada[method](-1));
    }
    assertEquals(shop.warned(), []);
    assertEquals(await shop.ada.sum(), 1);
  });
}

Deno.test("plain changes of consumers and steps warn, and step.call does not", async () => {
  await using shop = await start(false);
  const { node, ada } = shop;
  const flow = node.use(
    "flow",
    workflow(async (step) => {
      await step.call("safe", ada, "addAtomically", 1);
      await step.do("plain", () => ada.add(1));
    }),
  );
  await flow.result(await flow.start());
  const sales = node.use("sales", topic<number>());
  await sales.consume("all", (n) => ada.append(n)).ready;
  await sales.publish(1);
  await sales.consumer("all").caughtUp();
  assertEquals(shop.warned(), ["add", "append"]);
});
