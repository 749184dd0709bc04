/** Objects that do not all fit into their budget. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { pause } from "@devts/routing/clock";
import { VirtualClock } from "@devts/routing/testing";
import { memoryRegisters } from "../../../coordination/mod.ts";
import { memoryStorage } from "../../../storage/mod.ts";
import { Log } from "../../../tests/_support.ts";
import { virtualWorld, type World } from "../../../tests/_world.ts";
import { KeyedObject, type Objects, objects } from "../../mod.ts";
import { OutageError } from "../../replication/quorum.ts";
import { MemoryBudget, Resident } from "./memory_budget.ts";

const KEYS = Array.from({ length: 40 }, (_, n) => `chat ${n}`);
/** Number of filled objects that fit, and two that may have just come. */
const MOST = 9 + 2;

async function serve(world: World) {
  const { clock } = world;
  const seen = { most: 0, alarms: 0 };
  class Chat extends KeyedObject {
    #visits = 0;
    fill(): void {
      this.store.set("history", "x".repeat(25_000));
    }
    /** Returns the visits of this instance, and the stored ones. */
    visit(): number[] {
      seen.most = Math.max(seen.most, chats.counters.objects);
      return [++this.#visits, this.store.get<number>("visits") ?? 0];
    }
    async work(other?: string): Promise<void> {
      seen.most = Math.max(seen.most, chats.counters.objects);
      await pause(clock, 50, this.signal);
      if (other) await chats.get(other).work();
    }
    remind(): void {
      this.setAlarm(Date.UTC(2025, 0));
    }
    peek(clears: boolean): void {
      if (!clears) return;
      this.store.set("a", 1);
      this.store.clear();
    }
    override onAlarm(): void {
      seen.alarms++;
    }
    override onIdle(): void {
      if (this.#visits === 0) return;
      this.store.set(
        "visits",
        this.#visits + (this.store.get<number>("visits") ?? 0),
      );
    }
  }
  const backing = { registers: memoryRegisters(), storage: memoryStorage() };
  const chats: Objects<Chat> = world.add("a").node.use(
    "chats",
    objects(Chat, { ...backing, maxMemory: 1e6 }),
  );
  for (const key of KEYS) await clock.settle(chats.get(key).fill());
  return { chats, seen, clock };
}

Deno.test("a scan evicts the least recently used objects, each after one onIdle", async () => {
  await using world = virtualWorld();
  const { chats, seen, clock } = await serve(world);
  let visits = 0;
  for (const round of [0, 1]) {
    for (const key of KEYS) {
      assertEquals(await clock.settle(chats.get(key).visit()), [1, round]);
      assertEquals(await clock.settle(chats.get("hot").visit()), [++visits, 0]);
    }
  }
  assert(seen.most <= MOST + 1, `${seen.most}`);
  assert(Number(chats.counters.memoryEvictions) > 100);
});

Deno.test("objects with alarms, missing ones and deleted ones are evicted too", async () => {
  await using world = virtualWorld();
  const { chats, seen, clock } = await serve(world);
  await clock.settle(Promise.all(KEYS.map((key) => chats.get(key).remind())));
  await clock.passUntil(() => seen.alarms === KEYS.length);
  assert(chats.counters.objects <= MOST);
  for (const clears of [false, true]) {
    for (let n = 0; n < 400; n++) {
      await clock.settle(chats.get(`${clears} ${n}`).peek(clears));
    }
    assert(
      chats.counters.objects < 1e6 / 6_000 + 5,
      `${chats.counters.objects}`,
    );
  }
});

Deno.test("loads wait while all objects are busy, but not for ever if those await them", async () => {
  await using world = virtualWorld();
  const { chats, seen, clock } = await serve(world);
  await clock.settle(Promise.all(KEYS.map((key) => chats.get(key).work())));
  assert(seen.most <= MOST, `${seen.most}`);
  assert(Number(chats.counters.memoryWaits) > 20);
  await clock.settle(
    Promise.all(
      KEYS.slice(0, 20).map((key, n) => chats.get(key).work(KEYS[20 + n])),
    ),
  );
});

Deno.test("the default budget applies only while the heap is short, and a load without room fails with a warning", async () => {
  const [clock, logger] = [new VirtualClock(), new Log()];
  const feature = {
    counters: { memoryWaits: 0 },
    misused: (line: string) => logger.warn(line),
  };
  const heap = { limit: 3e8, used: 1e8, external: 0 };
  const budget = new MemoryBudget(clock, undefined, () => heap);
  let isIdle = true;
  const resident: Resident = new Resident(() => {
    if (isIdle) budget.remove(resident);
    return isIdle;
  });
  budget.touch(resident);
  budget.resize(resident, 2e8);
  const load = (): Promise<number> =>
    clock.settle(budget.load(1, () => Promise.resolve(resident.cost), feature));
  assertEquals(await load(), 2e8);
  [heap.used, isIdle] = [2e8, false];
  assertEquals([await load(), feature.counters.memoryWaits], [2e8, 1]);
  heap.used = 2.7e8;
  await assertRejects(load, OutageError);
  assertMatch(logger.of("warn").join(), /wait for memory/);
  isIdle = true;
  assertEquals(await load(), 0);
  // The estimate is within the budget, but the heap is almost full.
  heap.used = 2.5e8;
  budget.touch(resident);
  budget.resize(resident, 5e7);
  assertEquals(await load(), 0);
});

Deno.test("a load does not wait for a slow eviction while other objects are idle", async () => {
  const clock = new VirtualClock();
  const budget = new MemoryBudget(clock, 10);
  let attempts = 0;
  const slow = new Resident(() => attempts++ === 0);
  const idle: Resident = new Resident(() => {
    budget.remove(idle);
    return true;
  });
  for (const resident of [slow, idle]) {
    budget.touch(resident);
    budget.resize(resident, 6);
  }
  const load = budget.load(1, () => Promise.resolve(idle.cost), {
    counters: { memoryWaits: 0 },
  });
  assertEquals(await clock.settle(load), 0);
});

Deno.test("a budget in the wrong unit is refused", () => {
  assertThrows(
    () => objects(class extends KeyedObject {}, { maxMemory: 256 }),
    RangeError,
    "bytes",
  );
});
