import { TEMPORAL_CLASSES, toPlain } from "./built_ins.ts";
import { findFault, type Judge } from "./data.ts";

const CLASS = /an instance of (\w+)/;
/** Remedies for objects whose fields cannot be copied, by class. */
const REMEDIES: ReadonlyMap<string | undefined, string> = new Map([
  ["Promise", "await it first"],
  ["URL", "send String(url)"],
  ["URLSearchParams", "send String(params)"],
  ["Decimal", "send String(decimal)"],
  // The name of the same class in the bundle of Prisma.
  ["Decimal2", "send String(decimal)"],
  ["RegExp", "send its `source`"],
  ["Headers", "send Object.fromEntries(headers)"],
  ["FormData", "send Object.fromEntries(form)"],
  ["Blob", "send new Uint8Array(await blob.arrayBuffer())"],
  ["Response", "send `await response.text()`"],
  ["Request", "send `await request.text()`"],
  ["File", "send new Uint8Array(await file.arrayBuffer())"],
  // The runtime lacks the global `Temporal`.
  ...TEMPORAL_CLASSES.map((name) =>
    [
      name,
      "send its toJSON(), or load a polyfill as the global Temporal",
    ] as const
  ),
]);

/**
 * Returns the plain data that stands for a value.
 *
 * @throws {TypeError} If a codec cannot encode it. The message contains the path, and what to do.
 */
export function checkedData(value: unknown, judge: Judge): unknown {
  let plain = value;
  try {
    plain = toPlain(value);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
  }
  const found = findFault(plain, judge);
  if (found === null) return plain;
  // A path through the stand-in of a typed array or a map.
  const fault = found.replaceAll(/\.__[A-Z]\w*__/g, "");
  const className = CLASS.exec(fault)?.[1];
  const remedy = REMEDIES.get(className);
  const advice = remedy
    ? `; ${remedy}`
    : className?.endsWith("Error") || className === "DOMException"
    ? "; send { message: error.message }"
    : className
    ? "; send a plain object with its fields, as in { ...object }"
    : fault.endsWith("a function is not data")
    ? "; leave it out, or send its result"
    : fault.endsWith("undefined is not data")
    ? "; use null"
    : fault.includes("JSON has no ")
    ? "; use the default codec, which carries it"
    : "";
  throw new TypeError(`Cannot encode ${fault}${advice}`);
}
