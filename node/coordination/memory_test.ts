import { assert, assertEquals, assertRejects } from "@std/assert";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { pass, passFor } from "../tests/_support.ts";
import { virtualWorld } from "../tests/_world.ts";
import { RegisterHistory } from "./suites/history.ts";
import { coordination } from "./coordination.ts";
import { memoryRegisters } from "./memory.ts";
import type { ChangeResult, Register, Registers } from "./registers.ts";
import { testRegisters } from "./testing.ts";

testRegisters("memoryRegisters()", () => {
  const registers = memoryRegisters();
  return { open: () => registers, close: () => Promise.resolve() };
});

Deno.test("nodes with different registers in memory refuse their calls while they are connected", async () => {
  await using world = virtualWorld();
  const start = async (id: string, registers: Registers) => {
    const { node } = world.add(id);
    const one = node.use("locks", coordination({ registers }));
    await passFor(world.clock, node.listen(`memory://${id}`));
    await passFor(world.clock, node.join("memory://ada"));
    await pass(world.clock, 1_000);
    return { node, one };
  };
  const shared = memoryRegisters();
  const ada = await start("ada", shared);
  const bob = await start("bob", shared);
  assert(await bob.one.tryLock("printer"));
  const eve = await start("eve", memoryRegisters());
  for (const { one } of [ada, eve]) {
    await assertRejects(() => one.lock("scanner"), Error, "decide alone");
  }
  await passFor(world.clock, eve.node.close());
  await pass(world.clock, 1_000);
  assert(await ada.one.tryLock("scanner"));
});

/** Faults of registers, each with the rule that it breaks. */
const FAULTS = {
  "answers come from the newest state": "stale read",
  "a change names a version, also if it creates a key": "create if absent",
  "a change is made once": "repeated",
  "a refused change that was made before is not refused": "forgotten result",
  "an acknowledged change is kept": "lost",
} as const;
type Fault = (typeof FAULTS)[keyof typeof FAULTS] | null;

/** Registers over a slow network, whose changes may arrive twice. */
function slowRegisters(
  clock: VirtualClock,
  random: () => number,
  fault: Fault,
): Registers {
  const inner = memoryRegisters();
  const old = new Map<string, Register>();
  const wait = () =>
    new Promise<void>((resolve) => void clock.after(20 * random(), resolve));
  async function changeOnce(
    key: string,
    version: number,
    value: Uint8Array | null,
  ): Promise<ChangeResult> {
    const is = await inner.read(key);
    const isForced = fault === "create if absent" && is.value === null ||
      fault === "repeated" && value !== null;
    if (fault === "lost" && random() < 0.1 && is.version <= version) {
      return { isMade: true, value, version: version + 1 };
    }
    return await inner.change(key, isForced ? is.version : version, value);
  }
  return {
    ready: inner.ready,
    async read(key) {
      await wait();
      const register = await inner.read(key);
      const earlier = old.get(key);
      if (random() < 0.5) old.set(key, register);
      await wait();
      return fault === "stale read" && earlier ? earlier : register;
    },
    async change(key, version, value) {
      await wait();
      const result = await changeOnce(key, version, value);
      if (random() < 0.3) {
        await wait();
        const again = await changeOnce(key, version, value);
        if (fault === "forgotten result") return again;
      }
      await wait();
      return result;
    },
  };
}

/** Returns the number of the first seed whose history contradicts itself. */
async function firstWrong(fault: Fault, seeds: number): Promise<number | null> {
  for (let seed = 1; seed <= seeds; seed++) {
    const clock = new VirtualClock();
    const random = seededRandom(seed);
    const registers = slowRegisters(clock, random, fault);
    const history = new RegisterHistory(() => clock.now());
    for (let client = 0; client < 6; client++) {
      clock.after(100 * random(), async () => {
        for (let i = 0; i < 4; i++) {
          const register = await history.read(registers, "a");
          if (register === null) return;
          const value = random() < 0.3 ? null : `${client}.${i}`;
          await history.change(registers, "a", register.version, value);
        }
      });
    }
    await pass(clock, 2_000);
    assert(history.calls.length > 40);
    if (history.contradiction() !== null) return seed;
  }
  return null;
}

Deno.test("the checker finds no contradiction in right registers", async () => {
  assertEquals(await firstWrong(null, 100), null);
});

for (const [rule, fault] of Object.entries(FAULTS)) {
  Deno.test(`the checker finds registers that break the rule: ${rule}`, async () => {
    assert(await firstWrong(fault, 100) !== null);
  });
}
