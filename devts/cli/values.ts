/** Stored values, as people type and read them at the command line. */
import { writeValue } from "../admin/map_file.ts";
import { dataOf } from "../admin/typed_data.ts";
import { readInput, STANDARD_INPUT } from "./input.ts";
import { jsonOf } from "./output.ts";

/**
 * Reads the argument DATA, or with `-` the standard input.
 *
 * @throws {UsageError} If the data is malformed or ambiguous.
 */
export async function readData(
  given: string | undefined,
  parse: (text: string) => unknown = dataOf,
): Promise<unknown> {
  if (given === undefined) return undefined;
  const text = given === STANDARD_INPUT ? await readInput(given) : given;
  return parse(text);
}

/** Returns a value as JSON, with stand-ins for dates, bytes and the like where possible. */
export function textOf(value: unknown): string {
  try {
    return value === undefined ? "" : writeValue(value);
  } catch {
    return jsonOf(value);
  }
}

/** Returns a value that `JSON.stringify` turns into the result of `textOf`. */
export function plainOf(value: unknown): unknown {
  return JSON.parse(textOf(value) || "null");
}
