import { assertRejects } from "@std/assert";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { NODE_RULES } from "./_node_rules.ts";
import { OWNER_RULES } from "./_owner_rules.ts";
import { type RuleParts, RULES } from "./_rules.ts";
import { DiskReplica } from "../replica/disk_replica.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { internalObjects } from "../objects.ts";
import { OwnedPartition } from "../owner/partition.ts";
import {
  claimedEntry,
  stoppedEntry,
  withFilledReplicas,
} from "../placement/table.ts";

const PARTS: RuleParts = {
  DiskReplica,
  OwnedPartition,
  KeyedObject,
  internalObjects,
  claimedEntry,
  withFilledReplicas,
  stoppedEntry,
};
const MODULES = [
  ...["disk_replica.ts", "table.ts", "partition.ts"],
  ...["keyed_object.ts", "objects.ts"],
];

const rules = { ...RULES, ...OWNER_RULES, ...NODE_RULES };
for (const [name, { check, fault }] of Object.entries(rules)) {
  Deno.test(name, () => check(PARTS));
  const mutation = { ...fault, folder: "node/objects/" };
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    mutation,
    MODULES,
    async (parts) => {
      if (!hasParts(parts)) throw new TypeError("a part is missing");
      await assertRejects(async () => await check(parts));
    },
  ));
}

function hasParts(module: object): module is RuleParts {
  return Object.keys(PARTS).every((name) => name in module);
}
