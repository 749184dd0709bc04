/** Results and errors as a run stores them. */
import { isSameData } from "../work/same_data.ts";
import type { Payloads } from "../work/attempts/payloads.ts";
import { readResult, storeResult } from "../work/attempts/results.ts";
import type { StepRow, StoredValue } from "./rows.ts";

export {
  errorFor,
  errorOf,
  storeError,
} from "../work/attempts/stored_errors.ts";

/**
 * Encodes a result. `what` names it for an error.
 *
 * @throws {TypeError | RangeError} If it cannot become data, or is too long.
 */
export function storeValue(
  payloads: Payloads,
  value: unknown,
  what: string,
): StoredValue {
  const stored = storeResult(payloads, value, what);
  return stored.notes ? { ...stored, hasMarks: true } : stored;
}

/** Returns a new copy of a result. */
export function readValue(payloads: Payloads, stored: StoredValue): unknown {
  // Decoded bytes are views, which the application could change.
  const bytes = stored.bytes.slice();
  const { hasMarks, notes = hasMarks && new Uint8Array() } = stored;
  return readResult(payloads, { bytes, notes });
}

/** Returns true if an input equals the row `input` of a run. The order of keys does not matter. */
export function isSameInput(
  payloads: Payloads,
  input: Uint8Array,
  stored: unknown,
): boolean {
  if (!(stored instanceof Uint8Array)) return false;
  // A `Buffer` would decode to views of its own class.
  const [one, other] = [input, stored].map((bytes) =>
    payloads.decode(new Uint8Array(bytes))
  );
  return isSameData(one, other);
}

/** Returns the value to which a step has resolved. */
export function resultOf(
  payloads: Payloads,
  { kind, value, message: name }: StepRow,
): unknown {
  if (kind === "patched") return true;
  const data = value && readValue(payloads, value);
  if (kind !== "waitFor") return data;
  if (!value) return null;
  return name === undefined ? { data } : { name, data };
}
