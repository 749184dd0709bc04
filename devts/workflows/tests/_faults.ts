/** Tests a rule with a scenario, and the scenario with a planted fault. */
import { AssertionError, assertRejects } from "@std/assert";
import { importMutant } from "../../../node/coordination/tests/_mutant.ts";
import type { workflowWith } from "../workflow.ts";
import { Lab } from "./_lab.ts";

export type Scenario = (lab: Lab) => Promise<void>;

/** A file, the code that keeps a rule, and a fault in its place. */
interface Fault {
  readonly file: string;
  readonly code: string;
  readonly fault: string;
}

/** Defines a test that the scenario passes, and that one of its assertions fails with the fault. */
export function testRule(name: string, scenario: Scenario, fault: Fault): void {
  Deno.test(name, async () => {
    {
      await using lab = new Lab();
      await scenario(lab);
    }
    const folder = "../../../devts/workflows/";
    const mutant = await importMutant({ ...fault, folder }, "workflow.ts");
    // It is a copy of that module.
    await using lab = new Lab(mutant.workflowWith as typeof workflowWith);
    await assertRejects(() => scenario(lab), AssertionError);
  });
}
