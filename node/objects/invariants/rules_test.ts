/** A planted fault for each invariant. The verdict on the history is ignored, so only the invariant can find it. */
import { assert, fail } from "@std/assert";
import { faultTest } from "../../../tools/runner/_depth.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { internalObjects } from "../objects.ts";
import {
  hasParts,
  type ObjectParts,
  runObjects,
} from "../tests/_simulation.ts";
import { withInvariants } from "./_checks.ts";

/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 30;

/** A fault, a part of its error, and a seed that finds it. */
interface Fault extends Mutation, Pick<ObjectParts, "database"> {
  readonly error: string;
  readonly seed: number;
}

const FAULTS: Readonly<Record<string, Fault>> = {
  "an owner that replies before the database has committed": {
    file: "object_calls.ts",
    code: "return commits.whenCommitted(result);",
    fault: "return result;",
    error: "no reply precedes its commit",
    seed: 1,
    database: "fenced",
  },
  "an owner that takes one replica for a majority": {
    file: "key_replication.ts",
    code: "quorum.majority((host) => this.has(host, version))",
    fault: "quorum.members.some((host) => this.has(host, version))",
    error: "no reply precedes its commit",
    seed: 1,
  },
  "an owner that repeats a version": {
    file: "write_numbers.ts",
    code: "return ++this.last;",
    fault: "return Math.ceil(++this.last / 2);",
    error: '"versions rise" is violated: the owner',
    seed: 1,
  },
  "a replica that applies a late change": {
    file: "disk_replica.ts",
    code: `if (fit === "next") this.#apply`,
    fault: `if (fit !== "behind") this.#apply`,
    error: '"versions rise" is violated: a replica',
    seed: 14,
  },
  "a replica that forgets its promise when it restarts": {
    file: "disk_replica.ts",
    code: "promised.epoch = promised.stored = epoch;",
    fault: "",
    error: "promises never fall",
    seed: 21,
  },
};

async function assertFound(
  parts: ObjectParts,
  first: number,
  error: string,
): Promise<void> {
  for (let seed = first; seed < first + MISSES; seed++) {
    const found = await withInvariants(() => runObjects(parts, seed)).then(
      () => "",
      String,
    );
    if (found.includes(error)) return;
  }
  fail(`${MISSES} seeds have not found it`);
}

for (
  const [name, { seed, error, database, ...fault }] of Object.entries(FAULTS)
) {
  const mutation = { ...fault, folder: "node/objects/" };
  Deno.test(
    mutantTest(`an invariant finds ${name}`, mutation, [
      "keyed_object.ts",
      "objects.ts",
    ], async (parts) => {
      assert(hasParts(parts));
      await assertFound({ ...parts, ...database && { database } }, seed, error);
    }),
  );
}

Deno.test(
  faultTest(
    "an invariant finds a database that checks no fences",
    () =>
      assertFound(
        { KeyedObject, internalObjects, database: "unfenced" },
        10,
        "promises never fall",
      ),
  ),
);
