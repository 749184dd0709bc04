/** Objects in virtual time, with faults. The test runs a few seeds; `SEEDS=1000` runs many. */
import { assert } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { hasParts, runObjects } from "./_simulation.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { DEFINED } from "../built_in/defined_rules.ts";
import { READ_ONLY } from "../client/reads.ts";
import { internalObjects } from "../objects.ts";

/** Number of writes that each seed acknowledges at least. */
const ACKNOWLEDGED = 10;
/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 30;

/**
 * Rules that the simulation finds soon, with a seed that does: the test begins with it. All rules are in
 * `rules_test.ts`.
 */
const FAULTS: Readonly<Record<string, Mutation & { seed: number }>> = {
  "an owner that answers before a majority of the replicas have the write": {
    seed: 1,
    file: "key_replication.ts",
    code: "else if (this.isCommitted) done",
    fault: "else if (!this.#context.quorum.isLost) done",
  },
  "an owner that answers reads after its lease": {
    seed: 11,
    file: "quorum.ts",
    code: "return now < this.#leaseEnd &&",
    fault: "return this.#leaseEnd > 0 &&",
  },
  "an owner whose leases last while its machine sleeps": {
    seed: 157,
    file: "parts.ts",
    code: "pulseOf(scope).leaseClock",
    fault: "scope.clock",
  },
  "a host that forgets its promise when it restarts": {
    seed: 8,
    file: "disk_replica.ts",
    code: "promised.epoch = promised.stored = epoch;\n    }\n    for",
    fault: "}\n    for",
  },
  "a host that agrees before a write is stored": {
    seed: 5,
    file: "disk_replica.ts",
    code: `!accepted.includes("accepted") || await this.#lastStored`,
    fault: "true",
  },
  "a repeated call that runs again": {
    seed: 1,
    file: "object_calls.ts",
    code: "this.#results.find(id)",
    fault: "undefined",
  },
  "an event that repeats the number of the one before": {
    seed: 2,
    file: "watches.ts",
    code: "audience.nodes.set(node, n + 1);",
    fault: "",
  },
};

/** The same for undos and row versions. Further ones are in `../owner/rules_test.ts`. */
const DEFINED_FAULTS: typeof FAULTS = {
  "a method that throws and keeps its changes": {
    seed: 1,
    file: "undo_log.ts",
    code: "this.#undo(steps, effects);",
    fault: "",
  },
  "a field that outlives the undo of its row": {
    seed: 1,
    file: "undo_log.ts",
    code: "this.undos++;",
    fault: "",
  },
  "a read that keeps its changes": {
    seed: 1,
    file: "object_code.ts",
    code: "undo.atomic(read)",
    fault: "read()",
  },
  "a row that is stored without its version": {
    seed: 1,
    file: "row_versions.ts",
    code: "version === 0 && !isVersioned(value)",
    fault: "true",
  },
};

testSeeds(
  "objects() has one order of the reads, writes and events of a key, whatever fails",
  4,
  async (seed) => {
    // Other choices depend on the seed modulo 2, 4 and 5.
    const rules = seed % 7 >= 3 && { DEFINED, READ_ONLY };
    const report = await runObjects(
      { KeyedObject, internalObjects, ...rules },
      seed,
    );
    assert(report.failure === null, `${report}`);
    assert(
      report.acknowledged >= ACKNOWLEDGED,
      `seed ${seed} acknowledges only ${report.acknowledged} writes`,
    );
  },
);

for (
  const [name, { seed: first, ...fault }] of Object.entries({
    ...FAULTS,
    ...DEFINED_FAULTS,
  })
) {
  const mutation = { ...fault, folder: "node/objects/" };
  const rules = name in DEFINED_FAULTS ? ["defined_rules.ts", "reads.ts"] : [];
  Deno.test(mutantTest(
    `the simulation finds ${name}`,
    mutation,
    ["keyed_object.ts", "objects.ts", ...rules],
    async (parts) => {
      if (!hasParts(parts)) throw new TypeError("a part is missing");
      let seed = first;
      while ((await runObjects(parts, seed)).failure === null) {
        assert(++seed < first + MISSES, `${MISSES} seeds have not found it`);
      }
    },
  ));
}
