/** Finds the operations in a statement of the storage, for tests. */
import { propertiesOf } from "@devts/node/internal";
import { anything, array, string, tuple } from "./results.ts";

const CALLS = array(tuple(string, anything));

/** Returns the operations of a statement with these values. Calls that happen to come together share one statement. */
export function operationsIn(
  [name = "", args = ""]: readonly string[],
): [name: string, args: string][] {
  if (name !== "many") return [[name, args]];
  return CALLS(propertiesOf(JSON.parse(args)).calls)
    .map(([name, args]) => [name, JSON.stringify(args)]);
}
