/** Finds the operations in a statement of the storage, for tests. */
import { propertiesOf } from "@devts/node/internal";
import { anything, array, string, tuple } from "./results.ts";

const CALLS = array(tuple(string, anything));

/** Returns the operations of a statement with these values. Calls that happen to come together share one statement. */
export function operationsIn(
  [name = "", args = "", ...typed]: readonly string[],
): [name: string, args: string][] {
  // The arguments of a shortcut follow its stamp.
  if (typed.length > 0) return [[name === "many" ? "write" : name, `${typed}`]];
  if (name !== "many") return [[name, args]];
  return CALLS(propertiesOf(JSON.parse(args)).calls)
    .map(([name, args]) => [name, JSON.stringify(args)]);
}
