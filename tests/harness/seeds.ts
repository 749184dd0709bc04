/**
 * Seeds and rounds of tests with random input, kills or simulated runs.
 *
 * By default each runs a few rounds. `SEEDS=1000` runs a thousand, and `FROM=17` begins with
 * seed 17: `SEEDS=1 FROM=17` repeats one run.
 *
 * @module
 */

/** First seed that a test uses. */
export const FROM = countOf("FROM") ?? 1;

/** `true` unless variables choose the seeds. Only the usual seeds are known to reach each rare case. */
export const ARE_USUAL_SEEDS = FROM === 1 && countOf("SEEDS") === null;

/** Returns the number of rounds of a test: `SEEDS`, or `usual` if it is not set. */
export function rounds(usual: number): number {
  return countOf("SEEDS") ?? usual;
}

/** Registers a test that runs once for each seed. `usual` is their number unless `SEEDS` is set. */
export function testSeeds(
  name: string,
  usual: number,
  run: (seed: number) => unknown,
): void {
  testSeedLoop(name, usual, async (seeds) => {
    for (const seed of seeds) {
      try {
        await run(seed);
      } catch (cause) {
        throw new Error(`SEEDS=1 FROM=${seed} repeats this failure`, { cause });
      }
    }
  });
}

/** Registers a test that loops over its seeds itself, to share a setup or to add up results. */
export function testSeedLoop(
  name: string,
  usual: number,
  run: (seeds: Iterable<number>) => Promise<void>,
  { ignore = false }: { readonly ignore?: boolean } = {},
): void {
  const seeds = Array.from({ length: rounds(usual) }, (_, n) => FROM + n);
  Deno.test(name, { ignore }, () => run(seeds));
}

function countOf(variable: string): number | null {
  const text = Deno.env.get(variable);
  if (text === undefined || text === "") return null;
  const count = Number(text);
  if (Number.isSafeInteger(count) && count > 0) return count;
  throw new TypeError(`Cannot use ${variable}="${text}": it must be 1 or more`);
}
