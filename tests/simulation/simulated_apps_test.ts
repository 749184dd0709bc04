/** Tests `simulateApp` with applications that have one mistake each, and with their corrected twins. */
import { IS_GATE, leftOut } from "../../tools/runner/_depth.ts";
import { batchStart, testSeeds } from "../harness/seeds.ts";
import { acceptsTwin, CASES, findsMistake } from "./apps/mod.ts";

/** Number of simulated seeds for each seed of a test. They share the run without faults. */
const BATCH = 3;

for (const [at, one] of CASES.entries()) {
  const [name] = one;
  if (IS_GATE && at >= 5) {
    Deno.test(leftOut(`simulateApp explains ${name}`));
    continue;
  }
  Deno.test(`simulateApp explains ${name}`, () => findsMistake(one));
  testSeeds(
    `simulateApp accepts the twin of ${name}`,
    IS_GATE ? 1 : 4,
    (seed) => acceptsTwin(one, batchStart(seed, BATCH), BATCH),
  );
}
