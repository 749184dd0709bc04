/** Bursts, overloads and outages, on a slow storage. Each rule has a planted fault. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { HANDLER, inSection } from "../../common/sections.ts";
import { memoryStorage } from "../../storage/mod.ts";
import type { Storage } from "../../storage/types.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { builtIn } from "../built_in/traits.ts";
import { KeyedObject, type Objects } from "../mod.ts";
import { internalObjects } from "../objects.ts";
import { Admission } from "./admission.ts";
import { Backlog } from "./backlog.ts";
import { Gate } from "./gate.ts";
import { CALL_LIMITS } from "./limits.ts";

const PARTS = { KeyedObject, internalObjects, builtIn };
type Parts = typeof PARTS;

/** Time of a commit, in ms. */
const COMMIT_TIME = 100;

function rule(
  name: string,
  fault: Mutation,
  check: (parts: Parts) => Promise<void>,
): void {
  Deno.test(name, () => check(PARTS));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder: "node/objects/" },
    ["keyed_object.ts", "objects.ts", "built_in/traits.ts"],
    (mutant) => assertRejects(() => check({ ...PARTS, ...mutant })),
  ));
}

/** Starts a node that can commit 100 calls a second: ten at a time. */
async function start(
  { KeyedObject, internalObjects, builtIn }: Parts,
  pace?: "unordered",
) {
  const world = virtualWorld();
  const { clock } = world;
  const sleep = (time: number): Promise<void> =>
    new Promise((resolve) => clock.after(time, resolve));
  const state = { stalledUntil: 0, ran: new Set<string>() };
  const memory = memoryStorage();
  const storage: Storage = {
    async open(options) {
      const table = await memory.open(options);
      return {
        read: () => table.read(),
        close: () => table.close(),
        async commit(rows) {
          await sleep(Math.max(COMMIT_TIME, state.stalledUntil - clock.now()));
          await table.commit(rows);
        },
      };
    },
  };
  class Cart extends KeyedObject {
    add(): void {
      this.store.set("item", 1);
      state.ran.add(this.key);
    }
    async poll(): Promise<void> {
      await sleep(1_500);
    }
  }
  const carts: Objects<Cart> = world.add("a").node.use(
    "carts",
    internalObjects(
      pace ? builtIn(Cart, { admitted: new Map([["add", pace]]) }) : Cart,
      { storage, registers: memoryRegisters() },
      {
        partitions: 1,
        callLimits: { ...CALL_LIMITS, window: { min: 10, max: 10 } },
      },
    ),
  );
  await clock.settle(carts.get("first").add());
  let last = 0;
  /** Resolves to the reason of the error of a call, or to "done". Checks that a refused one has not run. */
  function add(timeout?: number): Promise<string> {
    const key = `cart ${last++}`;
    return carts.get(key, timeout ? { timeout } : {}).add().then(
      () => "done",
      ({ reason, message }) => {
        const hasNotRun = reason === "full" || message.includes("has not run");
        if (hasNotRun) denied.push(key);
        return reason;
      },
    );
  }
  const denied: string[] = [];
  /** Makes calls at a rate for some seconds, whether or not earlier ones are answered. */
  async function offer(rate: number, seconds: number, call = add) {
    const calls: Promise<string>[] = [];
    for (let step = 0; step < 10 * seconds; step++) {
      for (let n = 0; n < rate / 10; n++) calls.push(call());
      await clock.pass(100);
    }
    return calls;
  }
  async function count(
    calls: Promise<string>[],
  ): Promise<Record<string, number>> {
    const counts: Record<string, number> = {};
    for (const one of await clock.settle(Promise.all(calls))) {
      counts[one] = (counts[one] ?? 0) + 1;
    }
    await clock.pass(1_000);
    assertEquals(denied.filter((key) => state.ran.has(key)), []);
    return counts;
  }
  const dispose = { [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() };
  return { clock, carts, state, add, offer, count, ...dispose };
}

Deno.test("a burst waits, also for further calls of its callers", async () => {
  await using all = await start(PARTS);
  const calls = Array.from(
    { length: 800 },
    () => all.add().then(() => all.add()),
  );
  assertEquals(await all.count(calls), { done: 800 });
});

rule("an overload is refused at once, and leaves no backlog", {
  file: "backlog.ts",
  code: "this.admission.overloadedUntil = now + HOLD",
  fault: "{}",
}, async (parts) => {
  await using all = await start(parts);
  const calls = await all.offer(500, 25);
  const ended = all.clock.now();
  const { done = 0, full = 0 } = await all.count(calls);
  assert(all.clock.now() - ended < 3_000, "the backlog has outlasted the peak");
  assertEquals(done + full, calls.length);
  assertEquals(all.carts.counters.refusedCalls, full);
  assert(done > 0.9 * 100 * 25, `only ${done} calls were done`);
  // The next burst is not judged by that peak.
  await all.clock.pass(2_000);
  const burst = Array.from({ length: 500 }, () => all.add());
  assertEquals(await all.count(burst), { done: 500 });
});

rule("an overload that returns after a lull is refused early", {
  file: "backlog.ts",
  code: " || isRecent",
  fault: "",
}, async (parts) => {
  await using all = await start(parts);
  const peak = await all.offer(500, 12);
  await all.clock.pass(10_000);
  const relapse = await all.offer(500, 5);
  const ended = all.clock.now();
  await all.count([...peak, ...relapse]);
  assert(all.clock.now() - ended < 4_000, "the backlog has outlasted the peak");
});

rule("a script that grows for a while succeeds, if it fits into its timeout", {
  file: "backlog.ts",
  code: "this.#isAtBound || isRecent",
  fault: "true",
}, async (parts) => {
  await using all = await start(parts);
  assertEquals(await all.count(await all.offer(400, 5)), { done: 2_000 });
});

rule("the calls of handlers go first", {
  file: "paced_backlog.ts",
  code: "(isUrgent ? this.#urgentTurns : this.#turns)",
  fault: "this.#turns",
}, async (parts) => {
  await using all = await start(parts);
  const burst = Array.from({ length: 500 }, () => all.add());
  const call = inSection(HANDLER, () => all.add(1_000));
  assertEquals(await all.count([...burst, call]), { done: 501 });
});

rule("an overload does not refuse the calls of handlers", {
  file: "backlog.ts",
  code: "isInSection(HANDLER) || ",
  fault: "",
}, async (parts) => {
  await using all = await start(parts);
  const others = await all.offer(500, 12);
  const calls = Array.from({ length: 50 }, () => inSection(HANDLER, all.add));
  assertEquals(await all.count(calls), { done: 50 });
  assert((await all.count(others))["full"]);
});

Deno.test("an outage is no overload", async () => {
  await using all = await start(PARTS);
  all.state.stalledUntil = all.clock.now() + 10_000;
  assertEquals(await all.count(await all.offer(20, 15)), { done: 300 });
});

rule("a call whose caller has gone does not start", {
  file: "call_pacer.ts",
  code: "backlog !== turn && !backlog.isOpen",
  fault: "false",
}, async (parts) => {
  await using all = await start(parts);
  const calls = Array.from({ length: 500 }, () => all.add(1_000));
  const { timeout = 0 } = await all.count(calls);
  assert(timeout > 300 && all.state.ran.size < 150);
});

rule("methods that await take no slots", {
  file: "object_calls.ts",
  code: 'if (!call.hasReturned) id.notify?.("running");',
  fault: "",
}, async (parts) => {
  await using all = await start(parts);
  const begun = all.clock.now();
  await all.clock.settle(
    Promise.all(
      Array.from({ length: 200 }, (_, n) => all.carts.get(`${n}`).poll()),
    ),
  );
  assert(all.clock.now() - begun < 3_000);
});

rule("a long import is not shed because it makes other calls late", {
  file: "backlog.ts",
  code: "this.#offered > this.#done",
  fault: "true",
}, async (parts) => {
  await using all = await start(parts);
  const imports = Array.from({ length: 6_000 }, () => all.add(100_000));
  const others = await all.offer(20, 10);
  assertEquals(await all.count(imports), { done: 6_000 });
  assert((await all.count(others))["full"]);
});

rule("calls without an order wait for slots too", {
  file: "calls.ts",
  code: "new CallLine<OpenCall>()",
  fault: "null",
}, async (parts) => {
  await using all = await start(parts, "unordered");
  const calls = Array.from({ length: 500 }, () => all.add(1_000));
  const { timeout = 0 } = await all.count(calls);
  assert(timeout > 300 && all.state.ran.size < 150);
});

function admissionOf(now: () => number, gate = new Gate(Infinity)): Admission {
  return new Admission(gate, { now }, { errorOf: Error, count: () => {} });
}

function offer(backlog: Backlog, calls: number): void {
  for (let n = 0; n < calls; n++) {
    if (backlog.refusal(1, 0, 30_000) === null) backlog.add(1);
  }
}

Deno.test("an overload is noticed although the answers come in bursts", () => {
  let now = 0;
  const backlog = new Backlog(admissionOf(() => now), CALL_LIMITS.window);
  // Each second brings 1,000 calls, and each third one 600 answers.
  for (; now < 20_000; now += 300) {
    offer(backlog, 300);
    const answers = now % 3_000 === 0 ? Math.min(600, backlog.size) : 0;
    for (let n = 0; n < answers; n++) backlog.remove(1, true);
  }
  assert(backlog.shedding(5_000, 30_000));
});

Deno.test("the backlogs of a feature share its overload, until that is over", () => {
  let now = 0;
  const admission = admissionOf(() => now);
  // Of both, 100 calls end in a step.
  const all = [1_000, 200].map((calls) => (
    { calls, backlog: new Backlog(admission, CALL_LIMITS.window) }
  ));
  for (; now < 10_000; now += 300) {
    for (const { calls, backlog } of all) {
      offer(backlog, calls);
      for (let n = 0; n < 100; n++) backlog.remove(1, true);
    }
  }
  assert(all.every(({ backlog }) => backlog.shedding(5_000, 30_000)));
  now += 5_000;
  assert(!all.some(({ backlog }) => backlog.shedding(5_000, 30_000)));
});

Deno.test("the gate bounds bytes, and keeps room for work that need not wait", () => {
  const gate = new Gate(100_000);
  const stalled = new Backlog(admissionOf(() => 0, gate), { min: 1, max: 1 });
  let count = 0;
  while (stalled.refusal(1, 9_500, 30_000) === null) {
    stalled.add(1);
    gate.hold(9_500);
    count++;
  }
  assertEquals(count, 8);
  const other = new Backlog(admissionOf(() => 0, gate), { min: 1, max: 1 });
  assertEquals(other.refusal(1, 9_500, 30_000), null);
  assert(other.refusal(1, 30_000, 30_000)?.includes("heap"));
});
