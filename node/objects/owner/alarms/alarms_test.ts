import {
  assertEquals,
  assertLess,
  assertMatch,
  assertRejects,
} from "@std/assert";
import type { Clock } from "@devts/routing";
import { pass, passFor, passUntil } from "../../../tests/_support.ts";
import { virtualWorld } from "../../../tests/_world.ts";
import { memoryRegisters } from "../../../coordination/mod.ts";
import { memoryStorage, type Storage } from "../../../storage/mod.ts";
import { KeyedObject } from "../../api/keyed_object.ts";
import { internalObjects, objects } from "../../objects.ts";
import { alarmPrefix } from "../../replica/rows.ts";

const MINUTE = 60_000;

class Bell extends KeyedObject {
  set(at: number): void {
    this.setAlarm(at);
  }
  firings(): number {
    return this.store.get("firings") ?? 0;
  }
  override onAlarm(): void {
    this.store.set("firings", this.firings() + 1);
  }
}

Deno.test("an alarm that is far ahead fires once, also if its object stays in use", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a", { wallClock: () => clock.now() });
  const bells = node.use(
    "bells",
    objects(Bell, { registers: memoryRegisters(), storage: memoryStorage() }),
  );
  const bell = bells.get("one");
  await passFor(clock, bell.set(clock.now() + 24.5 * MINUTE));
  for (let minute = 0; minute < 40; minute++) {
    const firings = await passFor(clock, bell.firings());
    assertEquals(firings, Number(minute >= 25), `after ${minute} minutes`);
    await pass(clock, MINUTE / 2);
    await passFor(clock, bell.firings());
    await pass(clock, MINUTE / 2);
  }
});

Deno.test("while onAlarm runs, `alarm` is null, and the next alarm waits for it", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a", { wallClock: () => clock.now() });
  const steps: string[] = [];
  class Batch extends KeyedObject {
    add(): void {
      if (this.alarm === null) this.setAlarm(clock.now() + 100);
    }
    override async onAlarm(): Promise<void> {
      steps.push(`starts with ${this.alarm}`);
      await new Promise<void>((done) => void clock.after(5_000, done));
      steps.push("ends");
      // The alarm that was set meanwhile survives a failure.
      if (steps.length === 2) throw new Error("no connection");
    }
  }
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const batch = node.use("batches", objects(Batch, options)).get("mails");
  await passFor(clock, batch.add());
  await passUntil(clock, () => steps.length === 1);
  await passFor(clock, batch.add());
  await pass(clock, MINUTE);
  assertEquals(steps, ["starts with null", "ends", "starts with null", "ends"]);
});

Deno.test("a class without onAlarm can set no alarm, and keeps a stored one for the next deploy", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  class Mute extends KeyedObject {
    set(at: number): void {
      this.setAlarm(at);
    }
  }
  const deploy = () => world.add("a", { wallClock: () => clock.now() });
  const { node: first } = deploy();
  const bell = first.use("bells", objects(Bell, options)).get("one");
  await passFor(clock, bell.set(clock.now() + MINUTE));
  await passFor(clock, first.close());
  const { node: second, log } = deploy();
  const mute = second.use("bells", objects(Mute, options)).get("two");
  await assertRejects(() => passFor(clock, mute.set(1)), Error, "no method");
  await pass(clock, 2 * MINUTE);
  assertMatch(log.of("warn").join(), /Cannot fire the alarm of Mute "one"/);
  await passFor(clock, second.close());
  const bells = deploy().node.use("bells", objects(Bell, options));
  await pass(clock, MINUTE);
  assertEquals(await passFor(clock, bells.get("one").firings()), 1);
});

Deno.test("an async onAlarm that sets the next alarm and then throws is retried", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a", { wallClock: () => clock.now() });
  const seen: (number | null)[] = [];
  const next = clock.now() + 60 * MINUTE;
  class Daily extends Bell {
    time(): number | null {
      return this.alarm;
    }
    override async onAlarm(): Promise<void> {
      this.setAlarm(next);
      await new Promise<void>((done) => void clock.after(10, done));
      if (seen.push(this.alarm) === 1) throw new Error("no connection");
    }
  }
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const daily = node.use("daily", objects(Daily, options)).get("report");
  await passFor(clock, daily.set(clock.now() + 100));
  await pass(clock, MINUTE);
  assertEquals(
    [seen, await passFor(clock, daily.time())],
    [[next, next], next],
  );
  await pass(clock, 59 * MINUTE + 5);
  await passUntil(clock, () => seen.length > 2);
});

Deno.test("alarms that came due during downtime fire a few at a time, and their objects are evicted", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const count = 2_000;
  const fired = new Set<string>();
  let running = 0;
  let mostRunning = 0;
  class Timer extends KeyedObject {
    set(at: number): void {
      this.setAlarm(at);
    }
    override async onAlarm(): Promise<void> {
      mostRunning = Math.max(mostRunning, ++running);
      await new Promise<void>((done) => void clock.after(900, done));
      running--;
      fired.add(this.key);
    }
  }
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const start = (ahead: number) => {
    const { node } = world.add("a", { wallClock: () => clock.now() + ahead });
    const feature = internalObjects(Timer, options, { partitions: 2 });
    return { node, timers: node.use("timers", feature) };
  };
  const first = start(0);
  await passFor(clock, first.timers.ready);
  const sets = Array.from(
    { length: count },
    (_, n) => first.timers.get(`timer ${n}`).set(60 * MINUTE),
  );
  await passFor(clock, Promise.all(sets));
  await passFor(clock, first.node.close());
  const { timers } = start(120 * MINUTE);
  let mostInMemory = 0;
  await passUntil(clock, () => {
    mostInMemory = Math.max(mostInMemory, timers.counters.objects);
    return fired.size === count;
  });
  assertEquals(mostRunning, 256);
  assertLess(mostInMemory, count / 2);
});

for (const spacing of [0, 50]) {
  Deno.test(`many alarms that are due soon, ${spacing} ms apart, stay in the storage, and fire on time`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const count = 2_000;
    const delays = new Map<string, number>();
    class Timer extends Bell {
      override set(at: number): void {
        this.store.set("at", at);
        super.set(at);
      }
      override onAlarm(): void {
        const delay = clock.now() - (this.store.get<number>("at") ?? 0);
        delays.set(this.key, delays.has(this.key) ? Infinity : delay);
      }
    }
    const disk = memoryStorage();
    let reads = 0;
    const storage: Storage = {
      async open(identity) {
        const table = await disk.open(identity);
        const list = table.list?.bind(table);
        return Object.assign(table, {
          list(prefix: string, after?: string) {
            if (prefix === alarmPrefix(0)) reads++;
            return list?.(prefix, after);
          },
        });
      },
    };
    const options = { registers: memoryRegisters(), storage };
    const start = () => {
      const { node } = world.add("a", { wallClock: () => clock.now() });
      const times = { partitions: 1, maxAlarms: 100 };
      const feature = internalObjects(Timer, options, times);
      return { node, timers: node.use("timers", feature) };
    };
    const first = start();
    await passFor(clock, first.timers.ready);
    const sets = Array.from(
      { length: count },
      (_, n) => first.timers.get(`${n}`).set(5 * MINUTE + n * spacing),
    );
    await passFor(clock, Promise.all(sets));
    await passFor(clock, first.node.close());
    reads = 0;
    const { timers } = start();
    await pass(clock, 4 * MINUTE);
    assertLess(reads, 5, "all alarms take 16 pages");
    await passFor(clock, timers.get("new").set(6 * MINUTE + 1));
    await pass(clock, 3 * MINUTE);
    assertEquals(delays.size, count + 1);
    // A backlog of one partition is read at a page in 100 ms.
    const limit = spacing === 0 ? 2_000 : 50;
    assertEquals([...delays].filter(([, one]) => one < 0 || one > limit), []);
  });
}

for (const ahead of [5, 60, 7 * 24 * 60]) {
  Deno.test(`an alarm in ${ahead} minutes fires soon after the time of day has jumped past it`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    let jump = 0;
    const { node } = world.add("a", { wallClock: () => clock.now() + jump });
    const options = { registers: memoryRegisters(), storage: memoryStorage() };
    const bell = node.use("bells", objects(Bell, options)).get("one");
    await passFor(clock, bell.set(clock.now() + ahead * MINUTE));
    await pass(clock, 2_000);
    jump = 2 * ahead * MINUTE;
    await pass(clock, 11_000);
    assertEquals(await passFor(clock, bell.firings()), 1);
  });
}

/** Returns a storage whose commits take a time, in ms. */
function slowStorage(clock: Clock, time: () => number): Storage {
  const inner = memoryStorage();
  return {
    async open(identity) {
      const table = await inner.open(identity);
      return {
        read: () => table.read(),
        close: () => table.close(),
        async commit(rows) {
          await new Promise<void>((done) => void clock.after(time(), done));
          await table.commit(rows);
        },
      };
    },
  };
}

Deno.test("onAlarm sees only committed changes, also while calls keep coming", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a", { wallClock: () => clock.now() });
  const sentAt = new Map<number, number>();
  class Outbox extends KeyedObject {
    add(item: number): void {
      this.store.append("item/", item);
      if (this.alarm === null) this.setAlarm(clock.now());
    }
    override onAlarm(): void {
      for (const item of this.store.list<number>("item/")) {
        sentAt.set(item, clock.now());
      }
      this.store.clear();
    }
  }
  let commitTime = 0;
  const storage = slowStorage(clock, () => commitTime);
  const options = { registers: memoryRegisters(), storage };
  const outboxes = node.use("outboxes", objects(Outbox, options));
  await passFor(clock, outboxes.ready);
  commitTime = 300;
  const calls: Promise<number>[] = [];
  for (let item = 0; item < 50; item++) {
    calls.push(outboxes.get("one").add(item).then(() => clock.now()));
    await pass(clock, 70);
  }
  assertLess(20, sentAt.size, "the alarm waits for a pause of the calls");
  const acknowledgedAt = await passFor(clock, Promise.all(calls));
  await passUntil(clock, () => sentAt.size === calls.length);
  assertEquals([...sentAt.keys()], [...calls.keys()]);
  const early = [...sentAt].filter(([item, at]) =>
    at < (acknowledgedAt[item] ?? 0)
  );
  assertEquals(early, []);
});

Deno.test("each failure of onAlarm is counted", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a", { wallClock: () => clock.now() });
  let failures = 0;
  class Refund extends Bell {
    override onAlarm(): void {
      if (failures < 3) throw new Error(`failure ${++failures}`);
    }
  }
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const refunds = node.use("refunds", objects(Refund, options));
  await passFor(clock, refunds.get("one").set(clock.now() + 100));
  await pass(clock, MINUTE);
  assertEquals(refunds.counters.alarmErrors, 3);
});
