/** Checks the totals of random compositions of all features, under the faults of `simulateApp`. */
import { PGlite } from "@electric-sql/pglite";
import { IS_GATE, leftOut } from "../../tools/runner/_depth.ts";
import { batchStart, testSeeds } from "../harness/seeds.ts";
import {
  type Setting,
  simulateCompositions,
} from "./compositions/_simulate.ts";

/** Number of simulated seeds for each seed of a test. They share the run without faults. */
const BATCH = IS_GATE ? 2 : 20;
/** The same for PGlite, where a seed takes much longer. */
const SQL_BATCH = 5;
/** The variable `SERVERS` gives all seeds one size of the cluster. A seed takes three times as long on three servers. */
const SERVERS = Number(Deno.env.get("SERVERS"));

async function simulate(setting: Setting, seed: number): Promise<void> {
  const seeds = typeof setting === "string" ? BATCH : SQL_BATCH;
  await simulateCompositions(setting, {
    seed: batchStart(seed, seeds),
    seeds,
    servers: SERVERS || (seed % 2 === 0 ? 1 : 3),
    log() {},
  });
}

const title = (setting: string): string =>
  `compositions keep their totals with ${setting}`;

testSeeds(title("disks"), IS_GATE ? 1 : 2, (seed) => simulate("disks", seed));

if (IS_GATE) Deno.test(leftOut(title("restores, and with PGlite")));
else {
  for (const setting of ["copied disks", "backups"] as const) {
    testSeeds(title(setting), 1, (seed) => simulate(setting, seed));
  }
  testSeeds(title("PGlite"), 1, async (seed) => {
    const database = await PGlite.create();
    await simulate(database, seed).finally(() => database.close());
  });
}
