import {
  assert,
  assertEquals,
  AssertionError,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { mutantTest, type Mutation } from "../../tests/harness/_mutant.ts";
import { isSettled, pass, passFor } from "../tests/_support.ts";
import { pair, virtualWorld, type World } from "../tests/_world.ts";
import { coordination } from "./coordination.ts";
import { CoordinationError } from "./errors.ts";
import type { Lease } from "./locks.ts";
import { memoryRegisters } from "./memory.ts";
import type { Registers } from "./registers.ts";
import type { Coordination } from "./types.ts";

/** Two nodes that agree by registers in memory, in virtual time. */
async function twoNodes(world: World) {
  const registers = memoryRegisters();
  const { one, two } = await pair(world);
  const use = ({ node }: typeof one): Coordination =>
    node.use("one", coordination({ registers, ttl: 3_000 }));
  return { ada: use(one), bob: use(two), adaNode: one.node };
}

/** Lets virtual time pass until a promise has settled. */
type Wait = <T>(promise: Promise<T>) => Promise<T>;

function test(
  name: string,
  run: (
    nodes: Awaited<ReturnType<typeof twoNodes>>,
    wait: Wait,
    world: World,
  ) => Promise<void>,
): void {
  Deno.test(name, async () => {
    await using world = virtualWorld();
    const nodes = await twoNodes(world);
    await run(nodes, (promise) => passFor(world.clock, promise), world);
  });
}

test(
  "a lock has one holder, and its tokens rise",
  async ({ ada, bob }, wait) => {
    const lock = await wait(ada.tryLock("printer"));
    assert(lock?.isHeld && !lock.signal.aborted);
    assertEquals(await wait(bob.tryLock("printer")), null);
    assertEquals(await wait(ada.tryLock("printer")), null);
    const other = await wait(bob.tryLock("scanner"));
    assert(other?.isHeld);
    const waiting = bob.lock("printer");
    assertEquals(await isSettled(waiting), false);
    await wait(lock.release());
    assertEquals([lock.isHeld, lock.signal.aborted], [false, false]);
    const next = await wait(waiting);
    assert(next.isHeld && next.token > lock.token);
  },
);

test(
  "those who wait learn at once that a lock is free",
  async ({ ada, bob }, wait, world) => {
    const lock = await wait(ada.lock("a"));
    const waiting = bob.lock("a");
    await pass(world.clock, 10_000);
    const start = world.clock.now();
    await wait(lock.release());
    await wait(waiting);
    assert(world.clock.now() - start < 100, `${world.clock.now() - start} ms`);
  },
);

test("lock() ends with its signal", async ({ ada, bob }, wait) => {
  await wait(ada.lock("a"));
  const abort = new AbortController();
  const waiting = bob.lock("a", { signal: abort.signal });
  waiting.catch(() => {});
  abort.abort(new Error("too long"));
  await assertRejects(() => wait(waiting), Error, "too long");
});

test(
  "another node leads after the leader has closed",
  async ({ ada, bob, adaNode }, wait, world) => {
    const led: string[] = [];
    const lead = (id: string, one: Coordination) =>
      one.lead("billing", async ({ signal }) => {
        led.push(id);
        await new Promise((resolve) =>
          signal.addEventListener("abort", resolve)
        );
      });
    const first = lead("ada", ada);
    await pass(world.clock, 1_000);
    const second = lead("bob", bob);
    await pass(world.clock, 10_000);
    assertEquals(led, ["ada"]);
    await wait(adaNode.close());
    await wait(first);
    await pass(world.clock, 1_500);
    assertEquals(led, ["ada", "bob"]);
    await wait(bob.close());
    await wait(second);
  },
);

test(
  "lead() resolves when its work is done, or its signal aborts",
  async ({ ada, bob }, wait) => {
    let runs = 0;
    await wait(ada.lead("a", () => runs++));
    await assertRejects(
      () => wait(ada.lead("a", () => Promise.reject(new Error("broken")))),
      Error,
      "broken",
    );
    const abort = new AbortController();
    const { signal } = abort;
    const leading = bob.lead("a", (lease) => {
      abort.abort();
      assert(lease.signal.aborted);
    }, { signal });
    await wait(leading);
    await wait(ada.lead("a", () => runs++, { signal }));
    assertEquals(runs, 1);
  },
);

test("a job runs on one node for each due time", async ({ ada, bob }, wait) => {
  const ran: string[] = [];
  const runAll = (due?: number | Date) =>
    wait(Promise.all(
      Object.entries({ ada, bob }).map(([id, one]) =>
        one.once(
          "report",
          () => void ran.push(id),
          due === undefined ? {} : { due },
        )
      ),
    ));
  assertEquals((await runAll()).filter(Boolean).length, 1);
  assertEquals(await runAll(), [false, false]);
  assertEquals((await runAll(new Date(5_000))).filter(Boolean).length, 1);
  assertEquals(await runAll(4_999), [false, false]);
  assertEquals(ran.length, 2);
});

test("a job that throws is not done", async ({ ada, bob }, wait) => {
  const fail = () => Promise.reject(new Error("no paper"));
  await assertRejects(() => wait(ada.once("report", fail)), Error, "no paper");
  assertEquals(await wait(bob.once("report", () => {})), true);
  assertEquals(await wait(ada.once("report", fail)), false);
});

test("values change by version", async ({ ada, bob }, wait) => {
  assertEquals((await wait(ada.get("plan"))).value, undefined);
  const version = await wait(ada.set("plan", { users: 5 }));
  assertEquals(await wait(bob.get("plan")), { value: { users: 5 }, version });
  await wait(bob.set("plan", { users: 6 }, { since: version }));
  const error = await assertRejects(
    () => wait(ada.set("plan", { users: 7 }, { since: version })),
    CoordinationError,
    `Cannot set "plan": it has changed since version ${version}`,
  );
  assertEquals(error.reason, "changed");
  const more = (plan?: { users: number }) => ({
    users: (plan?.users ?? 0) + 1,
  });
  await wait(
    Promise.all([ada, ada, bob, bob].map((one) => one.update("plan", more))),
  );
  assertEquals((await wait(ada.get("plan"))).value, { users: 10 });
  await wait(ada.set("plan", undefined));
  assertEquals((await wait(ada.get("plan"))).value, undefined);
});

test("add() never leaves its bounds", async ({ ada, bob }, wait) => {
  const sums = await wait(Promise.all(
    Array.from(
      { length: 12 },
      (_, i) => (i % 2 ? ada : bob).add("tickets", 1, { max: 10 }),
    ),
  ));
  assertEquals(
    sums.filter((sum) => sum !== null).sort((a, b) => a - b),
    [1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
  );
  assertEquals(await wait(ada.add("tickets", -11, { min: 0 })), null);
  await wait(ada.set("name", "x"));
  await assertRejects(() => wait(ada.add("name", 1)), TypeError);
});

test("calls fail after close()", async ({ ada }, wait) => {
  const lock = await wait(ada.lock("a"));
  await wait(ada.close());
  assertEquals([lock.isHeld, lock.signal.aborted], [false, true]);
  await wait(lock.release());
  for (const call of [() => ada.get("a"), () => ada.tryLock("b")]) {
    const error = await assertRejects(call, CoordinationError);
    assertEquals(error.reason, "closed");
  }
});

test(
  "a job that is stopped by its signal is done by another node",
  async ({ ada, bob }, wait) => {
    const stop = new AbortController();
    const work = ({ signal }: Lease): Promise<never> => {
      stop.abort(new Error("stop"));
      return Promise.reject(signal.reason);
    };
    const { signal } = stop;
    await assertRejects(() => wait(ada.once("report", work, { signal })));
    assertEquals(await wait(bob.once("report", () => {})), true);
  },
);

Deno.test("a job whose node loses the lease is done by another node", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const registers = memoryRegisters();
  let isCut = false;
  const cuttable: Registers = {
    ...registers,
    change: (key, version, value) =>
      isCut
        ? Promise.reject(new CoordinationError("unreachable", "It is cut off"))
        : registers.change(key, version, value),
  };
  const ada = one.node.use("one", coordination({ registers: cuttable }));
  const bob = two.node.use("one", coordination({ registers }));
  const first = ada.once("report", async ({ signal }) => {
    isCut = true;
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    isCut = false;
  });
  await pass(world.clock, 100);
  assertEquals(await passFor(world.clock, bob.once("report", () => {})), true);
  assertEquals(await passFor(world.clock, first), false);
});

Deno.test("a job that ends after its lease was lost is done, unless another node has begun it", async () => {
  for (const isTaken of [false, true]) {
    await using world = virtualWorld();
    const { one, two } = await pair(world);
    const registers = memoryRegisters();
    let isCut = false;
    const cuttable: Registers = {
      ...registers,
      change: (...args) =>
        isCut
          ? Promise.reject(new CoordinationError("unreachable", "cut off"))
          : registers.change(...args),
    };
    const ada = one.node.use("one", coordination({ registers: cuttable }));
    const bob = two.node.use("one", coordination({ registers }));
    const first = ada.once("report", async () => {
      isCut = true;
      await busy(world, 30_000);
    });
    const end = first.then((ran) => ran, ({ reason }) => reason);
    await pass(world.clock, 100);
    const second = isTaken
      ? bob.once("report", () => busy(world, 60_000))
      : null;
    await pass(world.clock, 31_000);
    isCut = false;
    assertEquals(await passFor(world.clock, end), isTaken ? "lost" : true);
    const next = second ?? bob.once("report", () => {});
    assertEquals(await passFor(world.clock, next, 120_000), isTaken);
  }
});

Deno.test("coordination() refuses options that cannot work", () => {
  const registers = memoryRegisters();
  assertThrows(() => coordination({ registers, voters: ["a"] }), TypeError);
  for (const ttl of [999, 600_001, NaN]) {
    assertThrows(() => coordination({ registers, ttl }), RangeError);
  }
});

/** Lets virtual time pass for work that takes a while. */
const busy = (world: World, ms: number) =>
  new Promise<void>((resolve) => void world.clock.after(ms, resolve));

test(
  "drain() asks a leader to end, and another node leads after that",
  async ({ ada, bob, adaNode }, wait, world) => {
    const log: string[] = [];
    const lead = (id: string, one: Coordination) =>
      one.lead("billing", async ({ signal }) => {
        log.push(`${id} leads`);
        await new Promise((resolve) =>
          signal.addEventListener("abort", resolve)
        );
        await busy(world, 4_000);
        log.push(`${id} has ended`);
      });
    const first = lead("ada", ada);
    await pass(world.clock, 100);
    lead("bob", bob);
    await pass(world.clock, 100);
    const start = world.clock.now();
    assertEquals(await wait(adaNode.drain()), true);
    await wait(first);
    await pass(world.clock, 500);
    assertEquals(log, ["ada leads", "ada has ended", "bob leads"]);
    assert(world.clock.now() - start < 7_000);
  },
);

test(
  "drain() lets a job end. If the job has seen the signal, another node does it",
  async ({ ada, bob, adaNode }, wait, world) => {
    const log: string[] = [];
    const job = (id: string, stopsEarly: boolean) => async (lease: Lease) => {
      for (let part = 0; part < 4; part++) {
        await busy(world, 500);
        if (stopsEarly && lease.signal.aborted) return;
      }
      log.push(id);
    };
    const run = (one: Coordination, id: string) =>
      Promise.allSettled([
        one.once("careful", job(`${id} careful`, true)),
        one.once("busy", job(`${id} busy`, false)),
      ]);
    const first = run(ada, "ada");
    await pass(world.clock, 600);
    const second = run(bob, "bob");
    await pass(world.clock, 100);
    assertEquals(await wait(adaNode.drain()), true);
    const [careful, done] = await wait(first);
    assert(careful?.status === "rejected");
    assertEquals(careful.reason.reason, "closed");
    assertEquals(done, { status: "fulfilled", value: true });
    const others = await wait(second);
    assertEquals(others.map((one) => "value" in one && one.value), [
      true,
      false,
    ]);
    assertEquals(log, ["ada busy", "bob careful"]);
  },
);

test(
  "a handler of a draining node can still run a job",
  async ({ ada, bob, adaNode }, wait, world) => {
    const results: unknown[] = [];
    adaNode.on("order", async () => {
      await busy(world, 1_000);
      results.push(
        await ada.once("mail", async ({ signal }) => {
          await busy(world, 1_000);
          results.push(signal.aborted);
        }),
      );
    });
    adaNode.send("ada", "order");
    await pass(world.clock, 100);
    assertEquals(await wait(adaNode.drain()), true);
    assertEquals(results, [false, true]);
    assertEquals(await wait(bob.once("mail", () => {})), false);
  },
);

test(
  "close() waits for the work of a leader, but not for long",
  async ({ ada, bob, adaNode }, wait, world) => {
    const log: string[] = [];
    ada.lead("quick", async ({ signal }) => {
      while (!signal.aborted) await busy(world, 100);
      log.push("ada has ended");
    });
    ada.lead("stuck", () => new Promise(() => {}));
    await pass(world.clock, 100);
    bob.lead("quick", () => void log.push("bob leads"));
    const next = bob.lead("stuck", () => {});
    await pass(world.clock, 100);
    const start = world.clock.now();
    await wait(adaNode.close());
    await wait(next);
    assert(world.clock.now() - start < 2_000);
    assertEquals(log, ["ada has ended", "bob leads"]);
  },
);

/** Tries the lock of a holder that lives, sets its clock back, and fails. The other clocks are `ahead`, in ms. */
async function tryLocks(
  make: typeof coordination,
  ahead: number,
): Promise<void> {
  await using world = virtualWorld();
  const { clock } = world;
  const registers = memoryRegisters();
  let isUp = true;
  let step = 0;
  const mortal: Registers = {
    ...registers,
    change: (...change) =>
      isUp ? registers.change(...change) : Promise.reject(new Error("down")),
  };
  const start = (id: string, registers: Registers, lead = () => ahead) =>
    world.add(id, { wallClock: () => 1e12 + clock.now() + lead() }).node
      .use("one", make({ registers }));
  const held = await start("first", mortal, () => step).tryLock("export");
  await pass(clock, 30_000);
  const second = start("second", registers);
  assertEquals(await passFor(clock, second.tryLock("export")), null);
  // It knows the clock of the holder now, and needs no time.
  assertEquals(await second.tryLock("export"), null);
  step = -3_600_000;
  await pass(clock, 30_000);
  let late: unknown = "waits";
  second.tryLock("export").then((lock) => late = lock, () => {});
  await pass(clock, 10_000);
  assertEquals(late, null);
  assert(held?.isHeld);
  isUp = false;
  await pass(clock, 15_000);
  const third = start("third", registers);
  assert(await passFor(clock, third.tryLock("export")));
}

for (const ahead of [0, 60_000]) {
  Deno.test(`the first tryLock of a node whose clock is ${ahead} ms ahead gets the lock of a failed holder, but of no other`, () =>
    tryLocks(coordination, ahead));
}

const HINT_FAULTS: Readonly<Record<string, Mutation>> = {
  "the time of a renewal frees no lock": {
    file: "locks.ts",
    code: "return left === 0;",
    fault: "return left === 0 || this.#overdue.has(key);",
  },
  "tryLock waits for a session that is overdue": {
    file: "locks.ts",
    code: "lock || !isOverdue",
    fault: "true",
  },
  "a renewal ends that wait": {
    file: "sessions.ts",
    code: "seen.at - renewal",
    fault: "-Infinity",
  },
};

for (const [rule, fault] of Object.entries(HINT_FAULTS)) {
  Deno.test(mutantTest(
    `the scenario of tryLock finds a broken rule: ${rule}`,
    fault,
    ["coordination.ts"],
    (parts) =>
      assertRejects(
        () => tryLocks(parts.coordination as typeof coordination, 60_000),
        AssertionError,
      ),
  ));
}
