/**
 * Reads the variable `DEPTH`, which says how much a run tests:
 *
 * - `gate` has a part of each kind of test, and plants one fault for each file. `.ci/run` sets it.
 * - `long` has all tests. It is the default, so a file that is run by hand runs in full.
 * - `search` plants no fault, as it only tries new seeds.
 *
 * @module
 */

const DEPTH = Deno.env.get("DEPTH") || "long";
if (!["gate", "long", "search"].includes(DEPTH)) {
  throw new RangeError(
    `Cannot run tests with DEPTH=${DEPTH}: use gate, long or search`,
  );
}

/** `true` if the tests run as a part of the gate. */
export const IS_GATE: boolean = DEPTH === "gate";

/** The end of the name of a test that the depth has left out. Other skips can fail CI. */
export const LEFT_OUT = " (skipped: it needs DEPTH=long)";

/** An argument for `Deno.test`, or for `step`. */
export interface Test {
  readonly name: string;
  readonly ignore?: boolean;
  readonly fn: () => void | Promise<void>;
}

/** Returns a skipped test in place of one that the depth leaves out. */
export function leftOut(name: string): Test {
  return { name: name + LEFT_OUT, ignore: true, fn() {} };
}

let hasPlanted = false;

/** Lets the next file of a group plant a fault of its own. */
export function startFile(): void {
  hasPlanted = false;
}

/** Returns the test of a planted fault, which is skipped unless the depth has room for it. */
export function faultTest(name: string, fn: () => unknown): Test {
  if (DEPTH === "search" || IS_GATE && hasPlanted) return leftOut(name);
  hasPlanted = true;
  return { name, fn: async () => void await fn() };
}
