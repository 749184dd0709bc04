/** Backups, restores and new disks in random order. The test runs a few seeds; `SEEDS=200` runs many. */
import { assert, assertRejects } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { hasParts } from "./_simulation.ts";
import { internalObjects } from "../objects.ts";
import { runRestores } from "./_simulation_restores.ts";

testSeeds(
  "objects() starts from any mix of backups, loses no later write, and never repeats a token",
  3,
  async (seed) => {
    await runRestores(seed, { internalObjects, KeyedObject });
  },
);

Deno.test(mutantTest(
  "the simulation finds epochs that continue from a backup",
  {
    folder: "node/objects/",
    file: "disk_placement.ts",
    code: 'context.acceptsLoss && disk.tableId !== ""',
    fault: "false",
  },
  ["keyed_object.ts", "objects.ts"],
  async (parts) => {
    assert(hasParts(parts));
    const { cause } = await assertRejects(() => runRestores(1, parts), Error);
    assert(String(cause).includes("the token"), String(cause));
  },
));
