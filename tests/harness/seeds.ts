/**
 * Seeds and rounds of tests with random input, kills or simulated runs.
 *
 * By default each runs a few rounds. `SEEDS=1000` runs a thousand, and `FROM=17` begins with
 * seed 17: `SEEDS=1 FROM=17` repeats one run. `deno task search` tries new seeds in all tests that
 * are registered here.
 *
 * @module
 */
import { withInvariants } from "../../node/objects/invariants/_checks.ts";
import {
  FIRST_TEST,
  lineOf,
  SEEDED,
  type Trial,
  UNTIL,
} from "../../tools/runner/search_protocol.ts";
import { SIMULATED } from "../../tools/runner/tiers.ts";
import { seededUuids } from "./uuids.ts";

/** First seed that a test uses. */
export const FROM = countOf("FROM") ?? 1;

/** `true` unless variables choose the seeds. Only the usual seeds are known to reach each rare case. */
export const ARE_USUAL_SEEDS = FROM === 1 && countOf("SEEDS") === null;

/** `true` in a process of `deno task search`. */
export const IS_SEARCH = countOf(UNTIL) !== null;

/** Number of seeded tests of this file, during a search. */
let tests = 0;

/** Returns the number of rounds of a test: `SEEDS`, or `usual` if it is not set. */
export function rounds(usual: number): number {
  return countOf("SEEDS") ?? usual;
}

/** Returns the first of `size` seeds of `simulateApp` for the seed of a test. It wraps around, as seeds have 32 bits. */
export function batchStart(seed: number, size: number): number {
  return 1 + size * (seed - 1) % 2 ** 31;
}

/**
 * Registers a test that runs once for each seed, and checks the invariants of objects meanwhile. `usual` is the number
 * of seeds unless `SEEDS` is set.
 */
export function testSeeds(
  name: string,
  usual: number,
  run: (seed: number) => unknown,
): void {
  testSeedLoop(name, usual, async (seeds) => {
    for (const seed of seeds) {
      // Only in simulations: other tests need unique UUIDs to name real databases.
      using _ = SIMULATED.test(Deno.mainModule) ? seededUuids(seed) : null;
      try {
        await withInvariants(() => run(seed));
      } catch (cause) {
        throw new Error(`SEEDS=1 FROM=${seed} repeats this failure`, { cause });
      }
    }
  });
}

/**
 * Registers a test that loops over its seeds itself, to share a setup or to add up results. It checks no invariants,
 * and does not reseed UUIDs.
 */
export function testSeedLoop(
  name: string,
  usual: number,
  run: (seeds: Iterable<number>) => Promise<void>,
  { ignore = false }: { readonly ignore?: boolean } = {},
): void {
  if (!IS_SEARCH) {
    const seeds = Array.from({ length: rounds(usual) }, (_, n) => FROM + n);
    Deno.test(name, { ignore }, () => run(seeds));
    return;
  }
  const test = ++tests;
  if (test < (countOf(FIRST_TEST) ?? 1)) return;
  Deno.test(SEEDED + name, { ignore }, () => {
    announce({ test, name, seed: null });
    return run(searchedSeeds(test, name));
  });
}

/** Yields at least one seed, and further ones until the test has used its share of the file's remaining time. */
function* searchedSeeds(test: number, name: string): Iterable<number> {
  const left = (countOf(UNTIL) ?? 0) - Date.now();
  const end = Date.now() + left / (tests - test + 1);
  for (let seed = FROM; seed === FROM || Date.now() < end; seed++) {
    announce({ test, name, seed });
    yield seed;
  }
}

function announce(trial: Trial): void {
  // deno-lint-ignore no-console -- the search reads it
  console.log(lineOf(trial));
}

function countOf(variable: string): number | null {
  const text = Deno.env.get(variable);
  if (text === undefined || text === "") return null;
  const count = Number(text);
  if (Number.isSafeInteger(count) && count > 0) return count;
  throw new TypeError(`Cannot use ${variable}="${text}": it must be 1 or more`);
}
