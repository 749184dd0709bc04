// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno task bench:scenarios [TEXT]` measures coordination and the growth of
 * costs, and prints a table. With a text, it measures only the figures whose name contains it.
 *
 * @module
 */

import { growth } from "./growth.ts";
import { registers } from "./registers.ts";
import type { Scenario } from "./scenario.ts";

const SCENARIOS: readonly Scenario[] = [...registers, ...growth];

/** Runs the command line, and returns the exit code. */
async function main(text: string): Promise<number> {
  const scenarios = SCENARIOS.filter(({ name }) => name.includes(text));
  if (scenarios.length === 0) {
    const names = SCENARIOS.map(({ name }) => `  ${name}`).join("\n");
    console.error(
      `Cannot measure "${text}": no figure has it in its name. Figures:\n${names}`,
    );
    return 2;
  }
  let failed = 0;
  console.log("| figure | result |\n| --- | --- |");
  for (const { name, measure } of scenarios) {
    const progress = (line: string) => console.error(`${name}: ${line}`);
    const result = await measure({ progress, scale: 1 }).catch((error) => {
      failed++;
      return `failed: ${error}`;
    });
    console.log(`| ${name} | ${result.replaceAll("|", "\\|")} |`);
  }
  return failed === 0 ? 0 : 1;
}

if (import.meta.main) Deno.exitCode = await main(Deno.args.join(" "));
