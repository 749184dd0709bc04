/** Searches agree with a model. The test runs one seed on each storage; `SEEDS=100` runs many. */
import { assertMatch, fail } from "@std/assert";
import { faultTest } from "../../../tools/runner/_depth.ts";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { AdminClient } from "../admin/client.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { internalObjects } from "../objects.ts";
import {
  type LabelParts,
  runLabels,
  type Script,
  type Step,
} from "./_simulation.ts";

/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 10;
const PARTS = { KeyedObject, internalObjects, AdminClient };
const WRONG = /wrong result|a mark was wrong/;

interface Fault extends Mutation {
  readonly step: Step;
  readonly storage?: Script["storage"];
  readonly shows?: RegExp;
}

const FAULTS: Readonly<Record<string, Fault>> = {
  "a commit without its labels": {
    step: "restart",
    file: "labeller.ts",
    code: "changes.has(name)",
    fault: "false",
  },
  "an erased key that keeps labels": {
    step: "restart",
    file: "labeller.ts",
    code: "!rules || !hasRows",
    fault: "!rules",
  },
  "a claim that keeps the mark of another version": {
    step: "withoutLabels",
    file: "relabeller.ts",
    code: ": markUnder(mark, this.#mark);",
    fault: ": mark;",
  },
  "a handoff that keeps the mark": {
    step: "withoutLabels",
    file: "ownership.ts",
    code: "this.#host.mayAccept(n)",
    fault: "true",
  },
  "a failover that loses the mark": {
    step: "crash",
    file: "table_labels.ts",
    code: "const hasLost = hasMoved(entry, n) &&",
    fault: "const hasLost =",
    shows: /a restart relabels/,
  },
  "a changed label that stops searches for others": {
    step: "deploy",
    file: "marks.ts",
    code: "names.includes(name)",
    fault: "true",
    shows: /a search rejects/,
  },
  "a mark without a scan": {
    step: "addIndex",
    file: "relabeller.ts",
    code: "object.relabel(isForced)",
    fault: "{}",
  },
  "a search in an unfinished index": {
    step: "addIndex",
    file: "finder.ts",
    code: "uncovered(table, mark, [names.join()]) === 0",
    fault: "true",
  },
  "a restore that keeps the marks": {
    step: "restore",
    file: "table_labels.ts",
    code: "isRestoring(table.freeze ?? null)",
    fault: "false",
  },
  "old files that keep the marks": {
    step: "oldFiles",
    storage: "disks",
    file: "table_labels.ts",
    code: "hasOldFiles ||",
    fault: "",
  },
  "a changed function that nobody notices": {
    step: "forget",
    file: "relabeller.ts",
    code: "let left = SAMPLE.keys;",
    fault: "let left = 0;",
  },
  "a search that trusts an old table": {
    step: "oldTable",
    file: "finder.ts",
    code: "if (!isSame) return null;",
    fault: "",
  },
  "a search that ignores unknown labels": {
    step: "fail",
    file: "unknown.ts",
    code: "names.some(isUnknown)",
    fault: "false",
  },
  "a search that asks no majority": {
    step: "lag",
    storage: "disks",
    file: "hosts_index.ts",
    code: "if (isEnough() || isPartial) return new Map(pages);",
    fault: "return new Map([...pages].slice(0, 1));",
  },
  "an entry of a minority that counts": {
    step: "lag",
    storage: "disks",
    file: "hosts_index.ts",
    code: "!majorityHas(copies, has)",
    fault: "false",
  },
  "a repaired failure that a replica still reports": {
    step: "fail",
    storage: "disks",
    file: "hosts_index.ts",
    code: "await this.#exists(term, isPartial)",
    fault: "true",
    shows: /a search rejects/,
  },
  "an index that outlasts a replica of 0.6.0": {
    step: "oldRelease",
    storage: "disks",
    file: "disk_replica.ts",
    code: "INDEXED,\n",
    fault: "",
  },
};

for (const storage of ["disks", "database"] as const) {
  testSeeds(`searches on ${storage} agree with the model`, 1, async (seed) => {
    await runLabels(PARTS, seed, { storage });
  });
}

async function assertFound(
  parts: LabelParts,
  script: Script,
  shows = WRONG,
): Promise<void> {
  for (let seed = 1; seed <= MISSES; seed++) {
    const failure = await runLabels(parts, seed, script).then(
      () => null,
      String,
    );
    if (failure !== null) return assertMatch(failure, shows);
  }
  fail(`${MISSES} seeds have not found it`);
}

for (
  const [name, { step, storage = "database", shows, ...fault }] of Object
    .entries(FAULTS)
) {
  Deno.test(mutantTest(
    `the simulation finds ${name}`,
    { ...fault, folder: "node/objects/" },
    ["keyed_object.ts", "objects.ts", "admin/client.ts"],
    async (parts) => {
      await assertFound(
        { ...PARTS, ...parts },
        { storage, steps: [step] },
        shows,
      );
    },
  ));
}

Deno.test(
  faultTest(
    "the simulation finds a search on an old primary",
    () =>
      assertFound(PARTS, {
        storage: "database",
        steps: ["oldPrimary"],
        schemaFault: "searches without a commit",
      }),
  ),
);
