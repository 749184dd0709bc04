/** Code of an object that has no caller: who learns that it fails or hangs, and when an alarm is done. */
import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { withBrand } from "../../common/brand.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import type { WorkFailure } from "../../types.ts";
import {
  type ClassOptions,
  KeyedObject,
  type ObjectClass,
  type Objects,
  objects,
} from "../mod.ts";

const PAST = Date.UTC(2025, 0);

function serve<T extends KeyedObject>(
  world: World,
  Class: ObjectClass<T>,
  options: ClassOptions = {},
) {
  const { node, log } = world.add("a");
  const failures: WorkFailure[] = [];
  node.onSystem("failure", (failure) => void failures.push(failure));
  const backing = { registers: memoryRegisters(), storage: memoryStorage() };
  const all: Objects<T> = node.use(
    "all",
    objects(Class, { ...backing, ...options }),
  );
  return { node, log, failures, all };
}

Deno.test("each failure of a published call reaches the error tracker", async () => {
  await using world = virtualWorld();
  const errors = [new Error("a bug"), new Error("closed")] as const;
  withBrand(errors[1], "PermanentError");
  let attempts = 0;
  class Account extends KeyedObject {
    transfer(): void {
      this.publish(all.get("bob"), "deposit");
    }
    deposit(): void {
      throw errors[attempts++];
    }
  }
  const { all, failures } = serve(world, Account);
  await world.clock.settle(all.get("ada").transfer());
  await world.clock.passUntil(() => all.counters.droppedItems === 1);
  const call = {
    kind: "alarm",
    feature: "all",
    id: "bob",
    method: "deposit",
  } as const;
  assertEquals(failures, [
    { ...call, error: errors[0], attempt: 1, isLast: false },
    { ...call, error: errors[1], attempt: 2, isLast: true },
  ]);
});

Deno.test("the log says that a failed alarm is not retried once another call has set the next one", async () => {
  await using world = virtualWorld();
  let runs = 0;
  class Report extends KeyedObject {
    plan(at = PAST): void {
      this.setAlarm(at);
    }
    override async onAlarm(): Promise<void> {
      if (++runs === 2) await all.get("ada").plan(Date.UTC(2100, 0));
      await Promise.reject(new Error("HTTP 503"));
    }
  }
  const { all, log } = serve(world, Report);
  await world.clock.settle(all.get("ada").plan());
  await world.clock.pass(600_000);
  const warnings = log.of("warn").filter((line) => /not retried/.test(line));
  assertEquals([runs, warnings.length], [2, 1]);
});

Deno.test("failures of onWatch and onIdle are counted, and reach the error tracker", async () => {
  await using world = virtualWorld();
  class Broken extends KeyedObject {
    override onWatch(): void {
      throw new Error("a bug");
    }
    override onIdle(): void {
      throw new Error("a bug");
    }
  }
  const { all, failures } = serve(world, Broken, { idle: 5_000 });
  const watch = all.watch("key", { start() {}, event() {} });
  await world.clock.pass(10_000);
  watch[Symbol.dispose]();
  await world.clock.passUntil(() => all.counters.objects === 0);
  assertEquals(failures.map(({ method }) => method), ["onWatch", "onIdle"]);
  assertEquals(all.counters.hookErrors, 2);
});

Deno.test("a hook that outlasts the timeout is a warning, and a failure if the next alarm waits for it", async () => {
  await using world = virtualWorld();
  const gate = Promise.withResolvers<void>();
  class Poller extends KeyedObject {
    begin(): void {
      this.setAlarm(PAST);
    }
    override async onAlarm(): Promise<void> {
      if (this.key === "periodic") this.setAlarm(PAST + 1);
      if (this.key !== "quick") await gate.promise;
      this.setAlarm(null);
    }
    override onIdle(): Promise<void> {
      return gate.promise;
    }
  }
  const { all, failures, log } = serve(world, Poller, {
    timeout: 5_000,
    idle: 1_000,
  });
  for (const key of ["periodic", "long", "quick"]) {
    await world.clock.settle(all.get(key).begin());
  }
  await world.clock.pass(4_000);
  assertEquals(log.of("warn"), []);
  await world.clock.pass(30_000);
  gate.resolve();
  const warnings = log.of("warn").join();
  assertStringIncludes(warnings, 'onAlarm of Poller "periodic" has run for');
  assertStringIncludes(warnings, 'onIdle of Poller "quick" has run for');
  assertEquals(all.counters.slowHooks, 3);
  assertEquals(failures.map(({ id }) => id), ["periodic"]);
});

for (
  const [doneOnReturn, end, expected] of [
    [false, "returns", 2],
    [true, "returns", 1],
    [true, "throws", 2],
  ] as const
) {
  Deno.test(`with doneOnReturn: ${doneOnReturn}, an alarm that ${end} in a shutdown runs ${expected === 1 ? "once" : "again"}`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    let runs = 0;
    class Plan extends KeyedObject {
      subscribe(): void {
        this.setAlarm(PAST);
      }
      override async onAlarm(): Promise<void> {
        if (++runs > 1) return;
        await new Promise((resolve) => this.drainSignal.onabort = resolve);
        if (end === "throws") this.drainSignal.throwIfAborted();
      }
    }
    const options = {
      registers: memoryRegisters(),
      storage: memoryStorage(),
      doneOnReturn,
    };
    const { node, all, log } = serve(world, Plan, options);
    await clock.settle(all.get("ada").subscribe());
    await clock.passUntil(() => runs === 1);
    assertEquals(log.of("warn"), []);
    await clock.settle(node.drain());
    serve(world, Plan, options);
    await clock.pass(20_000);
    assertEquals(runs, expected);
  });
}

Deno.test("doneOnReturn must be a boolean", () => {
  class Plan extends KeyedObject {}
  // @ts-expect-error -- a string from the environment
  const create = () => objects(Plan, { doneOnReturn: "true" });
  assertThrows(create, TypeError, "must be true or false");
});
