/** Tests a rule with a scenario, and the scenario with a planted fault. */
import { AssertionError, assertRejects } from "@std/assert";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import type { workflowWith } from "../workflow.ts";
import { Lab } from "./_lab.ts";

export type Scenario = (lab: Lab) => Promise<void>;

/** A file, the code that keeps a rule, and a fault in its place. */
interface Fault {
  readonly file: string;
  readonly code: string;
  readonly fault: string;
}

/** Defines two tests: that the scenario passes, and that one of its assertions fails with the fault. */
export function testRule(name: string, scenario: Scenario, fault: Fault): void {
  Deno.test(name, async () => {
    await using lab = new Lab();
    await scenario(lab);
  });
  const folder = "devts/workflows/";
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder },
    ["workflow.ts"],
    async (mutant) => {
      // It is a copy of that module.
      await using lab = new Lab(mutant.workflowWith as typeof workflowWith);
      await assertRejects(() => scenario(lab), AssertionError);
    },
  ));
}
