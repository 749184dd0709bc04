/**
 * Conformance tests for {@linkcode Registers}: one call registers a test for each promise. For
 * tests of your own, such as with servers that fail, {@linkcode RegisterHistory} records calls and
 * checks their results.
 *
 * ```ts
 * import { memoryRegisters } from "@devts/node/coordination";
 * import { testRegisters } from "@devts/node/coordination/testing";
 *
 * // In my_registers_test.ts, call this at the top level.
 * function register(): void {
 *   testRegisters("memoryRegisters()", () => {
 *     const registers = memoryRegisters();
 *     return { open: () => registers, close: () => Promise.resolve() };
 *   });
 * }
 * console.assert(typeof register === "function");
 * ```
 *
 * @module
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { RegisterHistory } from "./suites/history.ts";
import { CoordinationError } from "./errors.ts";
import type { Registers } from "./registers.ts";

export { type RegisterCall, RegisterHistory } from "./suites/history.ts";

/** Registers under test. */
export interface RegistersUnderTest {
  /** Returns the registers as another node uses them. All calls reach the same values. */
  open(): Registers | Promise<Registers>;
  /** Closes and removes everything. */
  close(): Promise<void>;
}

/**
 * Registers the conformance tests with `Deno.test`.
 *
 * @param name The beginning of the names of the tests, such as `"memoryRegisters()"`.
 * @param make Creates empty registers; called once per test.
 */
export function testRegisters(
  name: string,
  make: () => RegistersUnderTest | Promise<RegistersUnderTest>,
): void {
  for (const [fact, test] of Object.entries(FACTS)) {
    Deno.test(`${name} ${fact}`, async () => {
      const tested = await make();
      try {
        const nodes = [await tested.open(), await tested.open()] as const;
        await Promise.all(nodes.map(({ ready }) => ready));
        await test(...nodes);
      } finally {
        await tested.close();
      }
    });
  }
}

/** Number of clients that compete, and of their changes. */
const CLIENTS = 8;
const CHANGES = 12;

const one = new Uint8Array([1]);
const two = new Uint8Array([2, 0, 255]);

/** Tests with two nodes that share the registers. */
const FACTS: Readonly<
  Record<string, (ada: Registers, bob: Registers) => Promise<void>>
> = {
  "have no value at first": async (ada) => {
    assertEquals((await ada.read("a")).value, null);
  },
  "show a change to all nodes": async (ada, bob) => {
    const { version } = await ada.read("a");
    const made = await ada.change("a", version, two);
    assert(made.isMade && made.version > version);
    assertEquals(made.value, two);
    assertEquals(await bob.read("a"), { value: two, version: made.version });
    assertEquals((await bob.read("b")).value, null);
  },
  "refuse a change if the key has changed, and return its value": async (
    ada,
    bob,
  ) => {
    const { version } = await ada.read("a");
    const made = await ada.change("a", version, one);
    const refused = await bob.change("a", version, two);
    assertEquals(refused, { ...made, isMade: false });
    assertEquals(await bob.read("a"), { value: one, version: made.version });
  },
  "delete a key, and refuse changes from before": async (ada, bob) => {
    const { version } = await ada.read("a");
    const made = await ada.change("a", version, one);
    const deleted = await ada.change("a", made.version, null);
    assertEquals([deleted.isMade, deleted.value], [true, null]);
    for (const since of [version, made.version]) {
      const late = await bob.change("a", since, two);
      assertEquals([late.isMade, late.value], [false, null]);
    }
    const absent = await bob.read("a");
    assertEquals(absent.value, null);
    const again = await bob.change("a", absent.version, two);
    assert(again.isMade && again.version > deleted.version);
  },
  "remember what was deleted before many other deletions": async (ada) => {
    const { version } = await ada.read("a");
    const made = await ada.change("a", version, one);
    await ada.change("a", made.version, null);
    for (let i = 0; i < 80; i++) {
      const is = await ada.read(`b${i}`);
      const { version } = await ada.change(`b${i}`, is.version, one);
      await ada.change(`b${i}`, version, null);
    }
    assertEquals((await ada.change("a", version, two)).isMade, false);
    assertEquals((await ada.change("a", made.version, two)).isMade, false);
  },
  "list the keys that begin with a prefix, if they can": async (ada, bob) => {
    for (const key of ["a/1", "a/2", "b/1"]) {
      const { version } = await ada.read(key);
      await ada.change(key, version, one);
    }
    const { version } = await ada.read("a/1");
    await ada.change("a/1", version, null);
    if (bob.keys) assertEquals(await bob.keys("a/"), ["a/2"]);
  },
  "do not follow later changes of the bytes that were set": async (ada) => {
    const bytes = new Uint8Array([7]);
    const { version } = await ada.read("a");
    const changing = ada.change("a", version, bytes);
    bytes[0] = 8;
    await changing;
    assertEquals((await ada.read("a")).value, new Uint8Array([7]));
  },
  "keep keys of 1,024 bytes and values of 16 KiB, and refuse longer ones":
    async (ada, bob) => {
      const key = "é".repeat(512);
      const value = new Uint8Array(16_384).fill(3);
      const { version } = await ada.read(key);
      assert((await ada.change(key, version, value)).isMade);
      assertEquals((await bob.read(key)).value, value);
      const tooLong = new Uint8Array(16_385);
      for (
        const call of [
          () => ada.read(`${key}a`),
          () => ada.change("a", version, tooLong),
        ]
      ) {
        const error = await assertRejects(call, CoordinationError);
        assertEquals(error.reason, "full");
      }
    },
  "make one of the changes that build on the same version": async (
    ada,
    bob,
  ) => {
    for (let round = 0; round < 10; round++) {
      const { version } = await ada.read("a");
      const results = await Promise.all(
        Array.from(
          { length: CLIENTS },
          (_, i) =>
            (i % 2 ? ada : bob).change("a", version, new Uint8Array([i])),
        ),
      );
      const made = results.filter(({ isMade }) => isMade);
      assertEquals(made.length, 1);
      assertEquals((await bob.read("a")).value, made[0]?.value);
    }
  },
  "are linearizable": async (ada, bob) => {
    let time = 0;
    const history = new RegisterHistory(() => time++);
    const work = async (client: number): Promise<void> => {
      const registers = client % 2 ? ada : bob;
      const key = client % 4 < 2 ? "a" : "b";
      for (let i = 0; i < CHANGES; i++) {
        const register = await history.read(registers, key);
        if (register === null) continue;
        const value = i % 3 === 2 ? null : `${client}.${i}`;
        await history.change(registers, key, register.version, value);
      }
    };
    await Promise.all(Array.from({ length: CLIENTS }, (_, i) => work(i)));
    assertEquals(history.contradiction(), null);
  },
};
