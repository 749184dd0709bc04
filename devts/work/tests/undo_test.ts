/** What devts refuses, it does not half commit: rows, the alarm, events and published items are undone together. */
import { assertEquals, assertRejects } from "@std/assert";
import { memoryRegisters } from "@devts/node/coordination";
import { KeyedObject, objects, type Store } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { virtualWorld } from "../../../node/tests/_world.ts";
import { topic } from "../../topics/mod.ts";

const ALARM = Date.UTC(2100, 0, 1);
const IDLE = 5_000;
const LONG = "x".repeat(2_000_000);
const STAY = "earlier changes stay";

class Money {}

/** The ways in which a method ends after its changes. */
type End =
  | "well"
  | "own error"
  | "own error for a refusal"
  | "row"
  | "long row"
  | "alarm"
  | "event"
  | "item"
  | "result"
  | "long result"
  | "async transaction";

const REFUSALS: readonly End[] = [
  "row",
  "long row",
  "alarm",
  "event",
  "item",
  "result",
  "long result",
  "async transaction",
];

async function start() {
  const world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a");
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const entries = node.use("entries", topic<unknown>(options));

  class Account extends KeyedObject<unknown> {
    /** Changes all that an object can change. */
    book(n: number): void {
      this.store.clear();
      this.store.set("last", n);
      this.store.set(`only ${n}`, n);
      this.setAlarm(ALARM + n);
      this.emit(n);
      this.publish(entries, n);
    }
    now(n: number, end: End): unknown {
      return this.#act(n, end);
    }
    /** Is private, as the call of a public method would be a transaction of its own. */
    #act(n: number, end: End): unknown {
      this.book(n);
      if (end === "own error") throw new RangeError("too little");
      if (end === "own error for a refusal") {
        try {
          this.store.set<unknown>("money", new Money());
        } catch (cause) {
          throw new RangeError("no money", { cause });
        }
      }
      if (end === "row") this.store.set<unknown>("money", new Money());
      if (end === "long row") this.store.append("", LONG);
      if (end === "alarm") this.setAlarm(-1);
      if (end === "event") this.emit(new Money());
      if (end === "item") this.publish(entries, new Money());
      if (end === "async transaction") {
        this.store.transaction(async () => this.book(await 9));
      }
      return end === "result" ? new Money() : end === "long result" ? LONG : n;
    }
    // deno-lint-ignore require-await -- applications write such methods
    async soon(n: number, end: End): Promise<unknown> {
      return this.#act(n, end);
    }
    /** Passes the outcome of `soon` through a number of helpers. */
    // deno-lint-ignore require-await -- applications write such methods
    async deep(n: number, end: End, helpers: number): Promise<unknown> {
      return helpers === 0 ? this.soon(n, end) : this.deep(n, end, helpers - 1);
    }
    /** Catches a refusal, and then waits for ever. */
    async tolerate(n: number): Promise<void> {
      await this.soon(n, "row").catch(() => new Promise(() => {}));
    }
    /** Calls `soon` in some place, and catches its error. */
    async catchOwn(n: number, place: string): Promise<void> {
      if (place === "after an await") await null;
      const work = async (): Promise<unknown> =>
        await this.#act(3, "own error");
      this.book(n);
      const failed = place === "in exclusive"
        ? this.exclusive(work)
        : this.soon(3, "own error");
      await assertRejects(() => failed, RangeError);
    }
    async throwAfterAwait(n: number): Promise<void> {
      this.book(n);
      await null;
      throw new RangeError("too late");
    }
    async early(n: number): Promise<unknown> {
      this.book(n);
      await new Promise<void>((resolve) => clock.after(1, resolve));
      return new Money();
    }
    async late(n: number, end: End): Promise<unknown> {
      await new Promise<void>((resolve) => clock.after(10, resolve));
      return this.#act(n, end);
    }
    async transact(n: number, end: End): Promise<unknown> {
      await new Promise<void>((resolve) => clock.after(10, resolve));
      return this.store.transaction(() => this.#act(n, end));
    }
    nest(): unknown {
      return this.store.transaction(() => {
        this.book(2);
        try {
          this.store.transaction(() => this.#act(3, "own error"));
        } catch {
          // The outer one goes on.
        }
        return this.store.get("last");
      });
    }
    callItself(): unknown {
      this.book(2);
      accounts.get(this.key).note();
      return new Money();
    }
    note(): void {
      this.store.set("note", this.store.get<number>("last") ?? 0);
    }
    remind(at: number): void {
      this.setAlarm(at);
    }
    override onAlarm(): void {
      this.now(2, "row");
    }
    // deno-lint-ignore require-await -- applications write such methods
    async peek(): Promise<unknown> {
      return this.store.get("last");
    }
    state(): unknown {
      const rows = Object.fromEntries(this.store.entries());
      return { rows, alarm: this.alarm };
    }
  }

  const accounts = node.use(
    "accounts",
    objects(Account, { ...options, idle: IDLE }),
  );
  const ada = accounts.get("ada");
  const events: unknown[] = [];
  await clock.settle(Promise.all([accounts.ready, entries.ready]));
  const watch = accounts.watch("ada", {
    start: () => void events.push("start"),
    event: (event) => void events.push(event),
  });
  await clock.passUntil(() => events.length > 0);
  await clock.settle(ada.book(1));
  return {
    clock,
    ada,
    accounts,
    now: () => node.use("time", ({ wallClock }) => ({ at: wallClock() })).at,
    /** Checks that only some bookings have happened, in memory and in the storage. */
    async assertBooked(booked: number[], more = {}): Promise<void> {
      const last = booked.at(-1) ?? 0;
      const rows = { last, [`only ${last}`]: last };
      const state = { rows, alarm: ALARM + last, ...more };
      assertEquals(await clock.settle(ada.state()), state);
      await clock.pass(1_000);
      assertEquals(events, ["start", ...booked]);
      const messages = entries.read({ follow: false });
      assertEquals(
        await clock.settle(Array.fromAsync(messages, ({ data }) => data)),
        booked,
      );
      watch[Symbol.dispose]();
      await clock.pass(3 * IDLE);
      assertEquals(await clock.settle(ada.state()), state);
    },
    [Symbol.asyncDispose]: () => world[Symbol.asyncDispose](),
  };
}

for (const method of ["now", "soon"] as const) {
  const kind = method === "now" ? "a method" : "an async method";

  Deno.test(`each refusal undoes ${kind} without await`, async () => {
    await using bank = await start();
    for (const end of REFUSALS) {
      const call = bank.clock.settle(bank.ada[method](2, end));
      await assertRejects(() => call, Error, "Cannot", end);
    }
    await bank.assertBooked([1]);
  });

  Deno.test(`a refusal of ${kind} spares the calls beside it`, async () => {
    await using bank = await start();
    const ends = REFUSALS.flatMap((end): End[] => ["well", end]);
    const calls = ends.map((end, at) => bank.ada[method](2 + at, end));
    await bank.clock.settle(Promise.allSettled(calls));
    await bank.assertBooked([1, 2, 4, 6, 8, 10, 12, 14, 16]);
  });

  Deno.test(`the own error of ${kind} undoes it`, async () => {
    await using bank = await start();
    const calls = [
      bank.ada[method](2, "own error"),
      bank.ada[method](3, "own error for a refusal"),
    ];
    await bank.clock.settle(
      Promise.all(calls.map((call) => assertRejects(() => call))),
    );
    await bank.assertBooked([1]);
  });
}

Deno.test("a throw before the first await undoes only that function, and a later one nothing", async () => {
  await using bank = await start();
  const { ada, clock } = bank;
  await clock.settle(ada.catchOwn(4, "at the start"));
  await clock.settle(ada.catchOwn(5, "after an await"));
  await clock.settle(ada.catchOwn(6, "in exclusive"));
  await assertRejects(() => clock.settle(ada.deep(3, "own error", 20)));
  await assertRejects(() => clock.settle(ada.throwAfterAwait(7)));
  await bank.assertBooked([1, 4, 5, 6, 7]);
});

Deno.test("a refusal undoes an async method that gets a new instance while later calls wait", async () => {
  await using bank = await start();
  const { ada, clock } = bank;
  const calls = [
    ada.soon(2, "well"),
    ada.now(3, "own error"),
    ada.soon(4, "result"),
    ada.book(5),
  ];
  await clock.settle(Promise.allSettled(calls));
  await bank.assertBooked([1, 2, 5]);
});

Deno.test("each refusal undoes a method behind any number of async helpers", async () => {
  await using bank = await start();
  await bank.clock.pass(1_000);
  for (const helpers of [0, 20]) {
    for (const end of REFUSALS) {
      const call = bank.clock.settle(bank.ada.deep(2, end, helpers));
      const { message } = await assertRejects(() => call, Error, "Cannot");
      assertEquals(message.includes(STAY), false, end);
    }
  }
  await bank.assertBooked([1]);
});

Deno.test("later calls wait while a refusal passes through helpers, but not for a method that catches it", async () => {
  await using bank = await start();
  const refused = assertRejects(() => bank.ada.deep(2, "row", 20));
  bank.ada.tolerate(3).catch(() => {});
  await bank.clock.settle(Promise.all([refused, bank.ada.book(4)]));
  await bank.assertBooked([1, 4]);
});

Deno.test("a refusal undoes an async method that has waited behind one that awaits", async () => {
  await using bank = await start();
  const calls = [bank.ada.early(2), bank.ada.soon(3, "row"), bank.ada.book(4)];
  await bank.clock.settle(Promise.allSettled(calls));
  await bank.assertBooked([1, 2, 4]);
});

Deno.test("a refusal says that changes stay if they were seen, or if the method has awaited", async () => {
  await using bank = await start();
  const { ada, clock } = bank;
  const seen = assertRejects(() => ada.deep(2, "result", 20), Error, STAY);
  assertEquals(await clock.settle(ada.peek()), 2);
  await clock.settle(seen);
  await assertRejects(() => clock.settle(ada.early(3)), Error, STAY);
  await assertRejects(() => clock.settle(ada.late(4, "row")), Error, STAY);
  await bank.assertBooked([1, 2, 3, 4]);
});

Deno.test("the items of the call before do not commit a refused async method", async () => {
  await using bank = await start();
  await bank.clock.pass(1_000);
  const calls = [bank.ada.book(2), bank.ada.soon(3, "result")];
  await bank.clock.settle(Promise.allSettled(calls));
  await bank.assertBooked([1, 2]);
});

Deno.test("the end of an async read does not commit a refused async method", async () => {
  await using bank = await start();
  const calls = [bank.ada.peek(), bank.ada.soon(2, "result")];
  await bank.clock.settle(Promise.allSettled(calls));
  await bank.assertBooked([1]);
});

Deno.test("a watch that waits for the same load does not commit a refused async method", async () => {
  await using bank = await start();
  const eve = bank.accounts.get("eve");
  const refused = assertRejects(() => eve.soon(2, "result"));
  using _ = bank.accounts.watch("eve", { start() {}, event() {} });
  await bank.clock.settle(refused);
  assertEquals(await bank.clock.settle(eve.state()), { rows: {}, alarm: null });
});

Deno.test("after an await, only a transaction is undone, by any error", async () => {
  await using bank = await start();
  const { ada, clock } = bank;
  await assertRejects(() => clock.settle(ada.late(2, "row")));
  assertEquals(await clock.settle(ada.transact(3, "well")), 3);
  await assertRejects(() => clock.settle(ada.transact(4, "row")));
  await assertRejects(() => clock.settle(ada.transact(5, "own error")));
  await bank.assertBooked([1, 2, 3]);
});

Deno.test("a transaction that fails inside another one undoes only itself", async () => {
  await using bank = await start();
  assertEquals(await bank.clock.settle(bank.ada.nest()), 2);
  await bank.assertBooked([1, 2]);
});

Deno.test("a call that a method makes to its own object neither sees nor commits its half", async () => {
  await using bank = await start();
  await assertRejects(() => bank.clock.settle(bank.ada.callItself()));
  await bank.assertBooked([1], { rows: { last: 1, "only 1": 1, note: 1 } });
});

Deno.test("a stand-in for a store needs no transactions", () => {
  const count = (store: Store): number => store.list().length;
  const empty: Store = {
    get: () => undefined,
    set: () => {},
    delete: () => false,
    append: () => "",
    list: () => [],
    entries: () => [],
    clear: () => {},
  };
  assertEquals(count(empty), 0);
});

Deno.test("a refused call leaves its idempotency key free", async () => {
  await using bank = await start();
  const keyed = bank.accounts.get("ada", { idempotencyKey: "once" });
  await assertRejects(() => bank.clock.settle(keyed.now(2, "result")));
  assertEquals(await bank.clock.settle(keyed.now(3, "well")), 3);
  await bank.assertBooked([1, 3]);
});

Deno.test("a refusal undoes each attempt of onAlarm, whose alarm stays", async () => {
  await using bank = await start();
  const alarm = Math.ceil(bank.now()) + 100;
  await bank.clock.settle(bank.ada.remind(alarm));
  await bank.clock.pass(10_000);
  await bank.assertBooked([1], { alarm });
});

Deno.test("an onAlarm without await that a shutdown interrupts keeps its progress", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const { node } = world.add("a");
  const drained = Promise.withResolvers<boolean>();
  class Report extends KeyedObject {
    start(): void {
      this.setAlarm(new Date(node.use("time", (scope) => scope).wallClock()));
    }
    pages(): number {
      return this.store.list().length;
    }
    override onAlarm(): void {
      if (this.pages() > 0) return this.store.set("done", true);
      drained.resolve(node.drain());
      this.store.set("stopped", this.drainSignal.aborted);
    }
  }
  const first = node.use("reports", objects(Report, options));
  await clock.settle(first.get("may").start());
  assertEquals(await clock.settle(drained.promise), true);
  const next = world.add("a").node.use("reports", objects(Report, options));
  await clock.pass(10_000);
  assertEquals(await clock.settle(next.get("may").pages()), 2);
});
