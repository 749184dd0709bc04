import { assert, assertEquals, assertThrows } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { newCounts } from "./counters.ts";
import { checkedSignal, Locks } from "./locks.ts";
import { pass, passFor } from "../tests/_support.ts";
import { memoryRegisters } from "./memory.ts";
import type { Registers } from "./registers.ts";

Deno.test("clean() deletes the sessions and locks of nodes that failed, and no others", async () => {
  const registers = memoryRegisters();
  const start = (id: string, clock: VirtualClock): Locks => {
    const wallClock = () => clock.now();
    const context = { id, registers, clock, wallClock, random: Math.random };
    return new Locks(
      { ...context, ttl: 1_000, counters: newCounts() },
      () => {},
    );
  };
  const clock = new VirtualClock();
  // The time of this node stands still, as if it was killed.
  const failed = start("ada", new VirtualClock());
  const alive = start("bob", clock);
  const cleaner = start("eve", clock);
  await failed.attempt("l/old");
  const lock = await alive.attempt("l/new");
  const keys = async (prefix: string) => await registers.keys?.(prefix) ?? [];
  await cleaner.clean();
  assertEquals((await keys("s/")).length, 2);
  for (let i = 0; i < 40; i++) {
    clock.tick(50);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await cleaner.clean();
  assertEquals(await keys("l/"), ["l/new"]);
  const [session = "", ...others] = await keys("s/");
  assert(session.startsWith("s/bob/") && others.length === 0);
  assert(lock?.isHeld);
});

Deno.test("a node learns that a lock is free while it still reads who holds it", async () => {
  const clock = new VirtualClock();
  const registers = memoryRegisters();
  const pause = () => new Promise<void>((done) => void clock.after(100, done));
  const slow: Registers = {
    ...registers,
    async read(key) {
      const register = await registers.read(key);
      await pause();
      return register;
    },
  };
  const start = (registers: Registers, onRelease: (key: string) => void) => {
    const wallClock = () => clock.now();
    const context = { id: "ada", clock, wallClock, random: Math.random };
    const counters = newCounts();
    return new Locks(
      { ...context, registers, ttl: 10_000, counters },
      onRelease,
    );
  };
  const bob = start(slow, () => {});
  const ada = start(registers, (key) => bob.wake(key));
  const lock = await ada.acquire("l/a");
  const waiting = bob.acquire("l/a");
  await pass(clock, 50);
  await lock.release();
  const begin = clock.now();
  await passFor(clock, waiting);
  assert(clock.now() - begin < 490, `${clock.now() - begin} ms`);
});

Deno.test("checkedSignal() checks whenever the application reads whether it has aborted", () => {
  const late = new Error("late");
  const make = (): AbortSignal => {
    const abort = new AbortController();
    let checks = 0;
    return checkedSignal(abort.signal, () => {
      if (checks++ === 0) abort.abort(late);
    });
  };
  assert(make().aborted);
  assertThrows(() => make().throwIfAborted(), Error, "late");
});
