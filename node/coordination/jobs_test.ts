/** Names of jobs: how many fit, how long they stay, and what released nodes read. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { assert, assertEquals, assertRejects } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { VirtualClock } from "@devts/routing/testing";
import { BackgroundWork } from "../behaviours/background_work.ts";
import { pass, passFor, turns } from "../tests/_support.ts";
import { virtualWorld } from "../tests/_world.ts";
import { ClusterTime } from "./cluster_time.ts";
import { coordination } from "./coordination.ts";
import { newCounts } from "./counters.ts";
import { CoordinationError } from "./errors.ts";
import { BEGUN, recordOf, timeOf } from "./job_record.ts";
import { Jobs } from "./jobs.ts";
import { type Lease, Locks } from "./locks.ts";
import { memoryRegisters } from "./memory.ts";
import type { Coordination } from "./types.ts";
import { Values } from "./values.ts";

const NOW = Date.UTC(2026, 11, 24);
const DAY = 86_400_000;
/** Time of day at which nodes in virtual time start. */
const START = Date.UTC(2026, 0, 1);

Deno.test("names of thousands of jobs are refused, not forgotten, and leave room for locks, values and known jobs", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const one = node.use("one", coordination({ registers: memoryRegisters() }));
  const report = (due: number) =>
    passFor(world.clock, one.once("report", () => {}, { due }));
  await report(START);
  let runs = 0;
  const order = (i: number) =>
    one.once(`send the mail of the order with the number ${i}`, () => runs++);
  let done = 0;
  const fill = async (): Promise<void> => {
    for (; done < 5_000; done++) await order(done);
  };
  const full = await assertRejects(fill, CoordinationError, "30 days");
  assertEquals([full.reason, runs], ["full", done]);
  for (let i = 0; i < done; i++) assertEquals(await order(i), false);
  assert((await one.tryLock("printer"))?.isHeld);
  await one.set("plan", "x".repeat(16_000));
  assert(await report(START + DAY));
});

Deno.test("a job does not begin without room for its end, and locks have room", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const one = node.use("one", coordination({ registers: memoryRegisters() }));
  const fill = async (): Promise<void> => {
    for (let i = 0;; i++) await one.set(`${i}`, "x".repeat(500));
  };
  await assertRejects(
    fill,
    CoordinationError,
    "Delete values that are not needed",
  );
  let runs = 0;
  const full = await assertRejects(
    () => one.once(`${"a long name ".repeat(50)}`, () => runs++),
    CoordinationError,
  );
  assertEquals([full.reason, runs], ["full", 0]);
  for (let i = 0; i < 300; i++) assert(await one.tryLock(`order ${i}`));
  // Released locks leave their names for a while.
  for (let i = 0; i < 100; i++) {
    await (await one.lock(`${i}`.repeat(450)))?.release();
  }
  await one.lead("billing", () => runs++);
  // A change that needs no more room is possible, and a deletion makes room.
  await one.set("1", "y".repeat(500));
  for (let i = 2; i < 100; i++) await one.delete(`${i}`);
  assert(await one.once("report", () => runs++));
  assertEquals(runs, 2);
});

Deno.test("jobs and leaders that have ended leave nothing in memory", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const one = node.use("one", coordination({ registers: memoryRegisters() }));
  const stop = new AbortController();
  const options = { signal: stop.signal };
  const signals: WeakRef<AbortSignal>[] = [];
  const work = ({ signal }: Lease): void => {
    signal.addEventListener("abort", () => {});
    signals.push(new WeakRef(signal));
  };
  for (let i = 0; i < 20; i++) {
    await one.once(`${i}`, work, options);
    await one.lead("billing", work, options);
  }
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  await turns(2);
  collect();
  const left = signals.filter((signal) => signal.deref() !== undefined);
  assert(left.length < 5, `${left.length} of ${signals.length} signals`);
});

/** Jobs of a node at a time of day that the test changes. */
function jobsAt(registers = memoryRegisters()) {
  const clock = new VirtualClock();
  const time = { now: NOW };
  const wallClock = (): number => time.now;
  const counters = newCounts();
  const context = { id: "ada", clock, wallClock, random: Math.random };
  const locks = new Locks(
    { ...context, registers, ttl: 1_000, counters },
    () => {},
  );
  const records = new Values(registers, msgpackr(), "j/", counters);
  const { signal } = new AbortController();
  const jobs = new Jobs({
    registers,
    clock,
    locks,
    records,
    background: new BackgroundWork(),
    scope: { signal, draining: signal },
    closedError: () => new CoordinationError("closed", "It is closed"),
    time: new ClusterTime({
      clock,
      wallClock,
      isGuest: () => false,
      async *ask() {
        yield { from: "bob", data: await Promise.resolve(time.now) };
      },
    }),
  });
  return { time, jobs, records };
}

Deno.test("the name of a job is deleted 30 days after a node last asked for it", async () => {
  const { time, jobs, records } = jobsAt();
  const names = async (): Promise<string[]> => {
    const all = ["order", "migration", "report", "released"];
    const found = await Promise.all(all.map((name) => records.get(name)));
    return all.filter((_, i) => found[i]?.value !== undefined);
  };
  const run = (name: string, due?: Date) =>
    jobs.once(name, () => {}, due ? { due } : {});
  assert(await run("order"));
  assert(await run("migration"));
  assert(await run("report", new Date(NOW)));
  // Released nodes store the due time itself.
  await records.set("released", 0);
  for (let day = 0; day < 29; day++) {
    time.now += DAY;
    await jobs.clean();
  }
  assertEquals(await names(), ["order", "migration", "report", "released"]);
  assertEquals(await run("migration"), false);
  time.now += 1.5 * DAY;
  await jobs.clean();
  assertEquals(await names(), ["migration", "released"]);
  assertEquals(await run("released"), false);
  time.now += 31 * DAY;
  await jobs.clean();
  assertEquals(await names(), []);
});

Deno.test("released nodes read from a record which runs are done", () => {
  const isDone = (record: number, due: number): boolean => record >= due;
  for (const run of [0, 1, 7, 1_000_000, -3, 20_261_224, NOW, 1.5]) {
    const record = recordOf(run, NOW);
    assert(isDone(record, run) && isDone(record, run - 0.1));
    assert(!isDone(record, run + 0.1), `${run}`);
    assert(!isDone(BEGUN, run));
  }
  const at = timeOf(recordOf(1_000, NOW));
  assert(at !== null && Math.abs(at - NOW) < DAY);
});

Deno.test("a node whose clock is ahead does not end a job for the others", async () => {
  await using world = virtualWorld();
  const registers = memoryRegisters();
  const time = (): number => NOW + world.clock.now();
  const nodes = [];
  for (const id of ["ada", "bob", "eve"]) {
    const wallClock = id === "eve" ? () => time() + 3 * DAY : time;
    const { node } = world.add(id, { wallClock });
    await passFor(world.clock, node.listen(`memory://${id}`));
    if (id !== "ada") await passFor(world.clock, node.join("memory://ada"));
    nodes.push(node.use("one", coordination({ registers })));
  }
  await pass(world.clock, 2_000);
  const [ada, bob, eve] = nodes;
  assert(ada && bob && eve);
  let runs = 0;
  const report = (one: Coordination, due: number) =>
    passFor(world.clock, one.once("report", () => runs++, { due }));
  const error = await assertRejects(
    () => report(eve, NOW + 3 * DAY),
    CoordinationError,
    "Set the clock of this node right",
  );
  assertEquals(error.reason, "clock");
  await assertRejects(() => report(ada, NOW + 400 * DAY), CoordinationError);
  assertEquals([await report(eve, NOW), await report(ada, NOW)], [true, false]);
  // Released nodes do not check the time.
  const records = new Values(registers, msgpackr(), "j/", newCounts());
  await records.set("report", NOW + 400 * DAY);
  for (const due of [NOW + 1_000, NOW + 2_000]) {
    assertEquals(
      [await report(ada, due), await report(bob, due)],
      [true, false],
    );
  }
  assertEquals(runs, 3);
});

Deno.test("the record of a job that threw is deleted, as is an error that an earlier release has stored", async () => {
  const registers = memoryRegisters();
  const { jobs, records } = jobsAt(registers);
  const fail = () => Promise.reject(new Error("no such column"));
  await assertRejects(() => jobs.once("euros", fail, {}));
  await records.set("devts.failed/cents", { run: 0, error: "no such table" });
  await jobs.clean();
  assertEquals(await registers.keys?.("j/"), []);
});
