/** Reads the JSON of SQL, whose numbers have any precision. */

/** Matches an integer. PostgreSQL writes no exponents, and keeps the zeros of a fraction. */
const INTEGER = /^(-?\d+)(?:\.0+)?$/;
/** Matches text that may have an integer which a number rounds. */
const LONG = /\d{16}/;
/** The range of a `bigint` that can be stored. */
const MIN = -(2n ** 63n);
const MAX = 2n ** 64n - 1n;

/** Parses JSON. An integer beyond `Number.MAX_SAFE_INTEGER` becomes a `bigint`, unless it is a float such as 1e30. */
export function parseExactly(text: string): unknown {
  return LONG.test(text) ? JSON.parse(text, revive) : JSON.parse(text);
}

function revive(
  _key: string,
  value: unknown,
  { source = "" }: { readonly source?: string } = {},
): unknown {
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  const [, digits] = INTEGER.exec(source) ?? [];
  if (digits === undefined) return value;
  const integer = BigInt(digits);
  const isFloat = (integer < MIN || integer > MAX) &&
    significant(value.toExponential()) === significant(digits);
  return isFloat ? value : integer;
}

function significant(number: string): string {
  return number.replace(/e.*|\D/g, "").replace(/0+$/, "");
}
