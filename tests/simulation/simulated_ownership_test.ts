/** Checks the rules by which a run owns its work, in random trees under the faults of `simulateApp`. */
import { assertEquals } from "@std/assert";
import { PGlite } from "@electric-sql/pglite";
import { IS_GATE, leftOut } from "../../tools/runner/_depth.ts";
import { ARE_USUAL_SEEDS, batchStart, testSeeds } from "../harness/seeds.ts";
import { type Search, simulateOwnership } from "./ownership/_simulate.ts";

/** The states that the usual seeds must reach. Otherwise, the invariants would hold for nothing. */
const RARE = [
  "a running root is cancelled",
  "a running run is cancelled",
  "a running job is cancelled",
  "a failed root is cancelled",
  "a failed run is cancelled",
  "a root is retried",
  "a run is retried",
  "a job is retried",
  "a root is removed",
  "a job is removed",
  "a run is not removed",
  "a run is handled",
  "a do stops",
  "a job stops",
  "a compensation is repeated",
  "a retry repairs a tree",
  "retryAll repairs a tree",
  "a server restarts while a run closes",
];

/** Runs some simulated seeds for one seed of a test. They share the run without faults. */
function simulate(
  setting: Search["setting"],
  servers: number,
  seed: number,
  seeds: number,
): Promise<Map<string, number>> {
  return simulateOwnership({
    setting,
    servers,
    seed: batchStart(seed, seeds),
    seeds,
  });
}

const title = (setting: string): string => `runs own their work ${setting}`;

testSeeds(title("on one server"), 1, async (seed) => {
  const reached = await simulate("disks", 1, seed, IS_GATE ? 10 : 60);
  if (IS_GATE || !ARE_USUAL_SEEDS) return;
  assertEquals(RARE.filter((state) => !reached.has(state)), []);
});

testSeeds(
  title("on three servers"),
  1,
  (seed) => simulate("disks", 3, seed, IS_GATE ? 3 : 20),
);

if (IS_GATE) Deno.test(leftOut(title("after restores, and with PGlite")));
else {
  testSeeds(
    title("after a restore that loses messages"),
    2,
    (seed) => simulate("restores", seed % 2 ? 1 : 3, seed, 10),
  );
  testSeeds(title("with PGlite"), 2, async (seed) => {
    await using database = await PGlite.create();
    await simulate(database, seed % 2 ? 1 : 3, seed, 4);
  });
}
