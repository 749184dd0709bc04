/** Compares decoded data. `isDeepStrictEqual` alone takes any two values of one class of `Temporal` for equal. */
import { mapParts, temporalClassOf } from "@devts/node/internal";
import { isDeepStrictEqual } from "node:util";

/** Returns true if two values have the same content. The order of keys does not matter. */
export function isSameData(one: unknown, other: unknown): boolean {
  return isDeepStrictEqual(one, other) &&
    isDeepStrictEqual(withTexts(one), withTexts(other));
}

function withTexts(value: unknown): unknown {
  return temporalClassOf(value) ? String(value) : mapParts(value, withTexts);
}
