/** Tests a rule with a scenario, and the scenario with a planted fault. */
import { assertRejects } from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { jobsWith } from "../jobs.ts";

/** Defines two tests: that the scenario passes, and that it fails with the fault. */
export function testRule(
  name: string,
  scenario: (create: typeof jobsWith) => Promise<void>,
  fault: Mutation,
): void {
  Deno.test(name, () => scenario(jobsWith));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder: "devts/jobs/" },
    ["jobs.ts"],
    // The same module, with one change.
    (mutant) =>
      assertRejects(() => scenario(mutant.jobsWith as typeof jobsWith)),
  ));
}
