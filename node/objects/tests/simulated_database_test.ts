/** The simulation of objects on a storage that all nodes share. `SEEDS=1000` runs many seeds. */
import { assert } from "@std/assert";
import { faultTest } from "../../../tools/runner/_depth.ts";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { internalObjects } from "../objects.ts";
import { type ObjectParts, runObjects } from "./_simulation.ts";

/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 30;

const PARTS = { KeyedObject, internalObjects, database: "fenced" } as const;

testSeeds(
  "objects() on a database has one order of the reads, writes and events of a key",
  4,
  async (seed) => {
    const report = await runObjects(PARTS, seed);
    assert(report.failure === null, `${report}`);
    assert(
      report.acknowledged >= 10,
      `seed ${seed} acknowledges only ${report.acknowledged} writes`,
    );
  },
);

testSeeds("so it has if commits are slow", 4, async (seed) => {
  const report = await runObjects({ ...PARTS, database: "slow" }, seed);
  assert(report.failure === null, `${report}`);
  assert(report.acknowledged > 0, `seed ${seed} acknowledges no write`);
});

/** Runs seeds from one that is known to find the fault. */
async function assertFound(parts: ObjectParts, first: number): Promise<void> {
  for (let seed = first; (await runObjects(parts, seed)).failure === null;) {
    assert(++seed < first + MISSES, `${MISSES} seeds have not found it`);
  }
}

Deno.test(
  faultTest(
    "the simulation finds a storage that checks no fences",
    () => assertFound({ ...PARTS, database: "unfenced" }, 10),
  ),
);

Deno.test(mutantTest(
  "the simulation finds an owner that does not wait for the lease of the last one",
  {
    folder: "node/objects/",
    file: "database_placement.ts",
    code: "if (isOk(answer) && left > 0)",
    fault: "if (false)",
  },
  ["keyed_object.ts", "objects.ts"],
  async (parts) => {
    await assertFound({ ...PARTS, ...parts }, 1);
  },
));
