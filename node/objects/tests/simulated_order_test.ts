/** The order of calls, and the truth of refusals, under all faults. The test runs a few seeds; `SEEDS=1000` runs many. */
import { assert } from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { ARE_USUAL_SEEDS, testSeeds } from "../../../tests/harness/seeds.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { INHERITED } from "../built_in/traits.ts";
import { internalObjects } from "../objects.ts";
import { runOrder } from "./_order_simulation.ts";
import { hasParts } from "./_simulation.ts";

/** Maximum number of seeds that may miss a planted fault. */
const MISSES = 40;

/** The rules that the simulation finds soon, with a seed that does. The others are in `order_rules_test.ts`. */
const FAULTS: Readonly<Record<string, Mutation & { seed: number }>> = {
  "a call that begins before the one that it names": {
    seed: 2,
    file: "turns.ts",
    code: "if (after > this.#begun) return false;",
    fault: "",
  },
  "a call that does not name the one before it": {
    seed: 1,
    file: "calls.ts",
    code: "previous?.number ?? 0",
    fault: "0",
  },
  "a read whose result is not stored with a later write": {
    seed: 1,
    file: "turns.ts",
    code: "results.add(id, result, now);",
    fault: "",
  },
  "a call that is refused as full, although an earlier owner has stored it": {
    seed: 3,
    file: "calls.ts",
    code:
      'case "full":\n        // The error promises that no attempt has had an effect.\n        if (call.doubts > 0) return fullAfterDoubt(this.#titleOf(call));',
    fault: 'case "full":\n      case "wait":\n        why = "full";',
  },
  "a timeout that denies the effect of a call that was sent": {
    seed: 5,
    file: "calls.ts",
    code: 'why === "wait" || why === "full" || why === "missing"',
    fault: "true",
  },
};

testSeeds(
  "the calls of a node keep their order, and a refused one has no effect, whatever fails",
  6,
  async (seed) => {
    const parts = { KeyedObject, internalObjects, INHERITED } as const;
    const { report, outcomes, coldCalls } = await runOrder(parts, seed);
    assert(report.failure === null, `${report}`);
    assert(outcomes.some(({ before }) => before), "no call was answered");
    if (!ARE_USUAL_SEEDS) return;
    const isAnyRefused = outcomes.some(({ error }) => error?.reason === "full");
    assert(seed % 2 === 1 || isAnyRefused, "no call was refused");
    assert(seed % 3 !== 1 || coldCalls > 0, "no row was cold");
  },
);

for (const [name, { seed: first, ...fault }] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `the simulation finds ${name}`,
    { ...fault, folder: "node/objects/" },
    ["keyed_object.ts", "objects.ts"],
    async (parts) => {
      if (!hasParts(parts)) throw new TypeError("a part is missing");
      const run = (seed: number) => runOrder({ ...parts, INHERITED }, seed);
      let seed = first;
      while ((await run(seed)).report.failure === null) {
        assert(++seed < first + MISSES, `${MISSES} seeds have not found it`);
      }
    },
  ));
}
