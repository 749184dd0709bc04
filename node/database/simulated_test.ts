/** The simulation of failovers and restores of a database, and the faults that it must find. `SEEDS=1000` runs many seeds. */
import { assertRejects } from "@std/assert";
import { faultTest } from "../../tools/runner/_depth.ts";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { coordination } from "../coordination/coordination.ts";
import { mutantTest, type Mutation } from "../../tests/harness/_mutant.ts";
import { KeyedObject } from "../objects/api/keyed_object.ts";
import { internalObjects } from "../objects/objects.ts";
import type { SchemaFault } from "./_contents.ts";
import { type FailoverParts, runFailovers } from "./_simulation.ts";
import { databaseStorage } from "./connection.ts";
import { Instance } from "./instance.ts";

/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 30;

const PARTS = {
  KeyedObject,
  internalObjects,
  coordination,
  Instance,
  databaseStorage,
};

async function run(
  parts: FailoverParts,
  from: number,
  count: number,
): Promise<void> {
  for (let seed = from; seed < from + count; seed++) {
    await runFailovers(parts, seed);
  }
}

testSeeds(
  "locks, tokens and later commits survive failovers and restores of the database",
  8,
  (seed) => runFailovers(PARTS, seed),
);

const SCHEMA_FAULTS: readonly (readonly [SchemaFault, finding: string])[] = [
  ["checks no stamps", "no loss"],
  ["checks no receipts", "no loss"],
  ["raises no versions", "falls"],
  ["renews leases without a commit", "the old primary answers"],
];

for (const [fault, finding] of SCHEMA_FAULTS) {
  Deno.test(
    faultTest(`the simulation finds a database that ${fault}`, async () => {
      await assertRejects(
        () => run({ ...PARTS, fault }, 1, MISSES),
        Error,
        finding,
      );
    }),
  );
}

const COORDINATION = {
  folder: "node/coordination/",
  modules: ["coordination.ts"],
};
const OBJECTS = {
  folder: "node/objects/",
  modules: ["keyed_object.ts", "objects.ts"],
};
const DATABASE = {
  folder: "node/database/",
  modules: ["instance.ts", "connection.ts"],
};

const MUTATIONS: Readonly<
  Record<string, Mutation & { modules: string[]; finding: string }>
> = {
  "a holder that keeps its locks after a loss": {
    ...COORDINATION,
    file: "coordination.ts",
    code: "if (hasLost) locks",
    fault: "if (false) locks",
    finding: "outlasts a loss",
  },
  "a node that takes a lock while its holder may not know of a loss": {
    ...COORDINATION,
    file: "locks.ts",
    code: "this.#losses.doubtAt + ttl",
    fault: "0",
    finding: " hold lock",
  },
  "an owner that keeps its objects after a loss": {
    ...OBJECTS,
    file: "database_placement.ts",
    code: "if (hasLost) context.onLoss()",
    fault: "",
    finding: "outlasts a loss",
  },
  "a host that does not raise the epochs": {
    ...OBJECTS,
    file: "database_placement.ts",
    code: "return epochAt(instance / 1_000)",
    fault: "return 0",
    finding: "the token of book",
  },
  "a node that takes a restart for a loss": {
    ...DATABASE,
    file: "instance.ts",
    code: "known > 0 && lost > known",
    fault: "known > 0",
    finding: "a restart",
  },
  "a node that only trusts its own receipts": {
    ...DATABASE,
    file: "roster.ts",
    code: "this.#unattached.size > 0",
    fault: "false",
    finding: " hold lock",
  },
  "a node that keeps no receipts": {
    ...DATABASE,
    file: "instance.ts",
    code: "if (stamp.receipt) lane?.keep",
    fault: "if (false) lane?.keep",
    finding: "no loss",
  },
};

for (
  const [name, { modules, finding, ...mutation }] of Object.entries(MUTATIONS)
) {
  Deno.test(mutantTest(
    `the simulation finds ${name}`,
    mutation,
    modules,
    async (mutant) => {
      const parts = { ...PARTS, ...mutant };
      await assertRejects(() => run(parts, 1, MISSES), Error, finding);
    },
  ));
}
