/**
 * The results of steps and jobs, as they are stored. Notes say what the data lacks. They are stored apart from it,
 * and most results have none.
 */
import {
  asBuffer,
  mapParts,
  MARK,
  propertiesOf,
  quoted,
  reasonOf,
  warnOnce,
} from "@devts/node/internal";
import { Conversion, FORMER_INSTANCES, type Note } from "./conversion.ts";
import { decode, type Payloads } from "./payloads.ts";
import { errorFor, type RunError } from "./stored_errors.ts";

/** An encoded result. */
export interface StoredResult {
  readonly bytes: Uint8Array;
  /** The encoded {@linkcode Notes}. Without them, the data is the result, and has no marks for errors. */
  readonly notes?: Uint8Array | undefined;
}

/** Each note with the paths of its parts. The rows of a query share one. */
type Notes = readonly (readonly [note: Note, paths: readonly string[]])[];

/**
 * Encodes a result. `what` names it for an error.
 *
 * @throws {TypeError} If it cannot become data.
 * @throws {RangeError} If it is too long.
 */
export function storeResult(
  payloads: Payloads,
  value: unknown,
  what: string,
  hasRoom = true,
): StoredResult {
  if (typeof value !== "object") return { bytes: payloads.encode(value, what) };
  const conversion = new Conversion(
    (part) => payloads.isData(part),
    hasRoom,
  );
  let data: unknown;
  try {
    data = conversion.of(value);
  } catch (cause) {
    throw new TypeError(`${what} cannot be stored: ${reasonOf(cause)}`, {
      cause,
    });
  }
  try {
    const bytes = payloads.encode(data, what);
    if (!conversion.hasMarks && conversion.notes.size === 0) return { bytes };
    const notes = payloads.encode(notesOf(data, conversion.notes), what);
    payloads.checkLength(bytes.length + notes.length, what);
    return { bytes, notes };
  } catch (error) {
    // Getters often repeat what the fields have, and the path of a buffer may be longer than its bytes.
    if (conversion.canShrink) return storeResult(payloads, value, what, false);
    // 0.5.0 has stored such data without its hidden properties, so their notes must not fail it.
    if (payloads.isData(value)) return { bytes: payloads.encode(value, what) };
    throw error;
  }
}

/** Decodes a result. Its bytes are views of the stored ones. */
export function readResult(
  payloads: Payloads,
  { bytes, notes }: StoredResult,
): unknown {
  const data = payloads.decode(bytes);
  if (!notes) return data;
  const byPath = new Map(
    decode<Notes | undefined>(payloads, notes)
      ?.flatMap(([note, paths]) => paths.map((path) => [path, note])),
  );
  const restored = (part: unknown, path: string): unknown => {
    if (typeof part !== "object") return part;
    const mark = propertiesOf(part)[MARK];
    const note = byPath.get(path);
    // A conversion has written it.
    if (mark && !note?.isNoMark) return errorFor(payloads, mark as RunError);
    const copy = mapParts(part, (one, key) => restored(one, below(path, key)));
    return note ? withNote(payloads, copy, note) : copy;
  };
  return restored(data, "");
}

function below(path: string, key: string | number): string {
  return `${path}/${String(key).toWellFormed().replaceAll(/[~/]/g, "~$&")}`;
}

function notesOf(data: unknown, notes: ReadonlyMap<unknown, Note>): Notes {
  const groups: [Note, string[]][] = [];
  const byText = new Map<string, string[]>();
  const visit = (part: unknown, path: string): void => {
    if (typeof part !== "object") return;
    const note = notes.get(part);
    if (note) {
      // Hidden values may be no JSON.
      const text = note.hidden ? path : JSON.stringify(note);
      const paths = byText.get(text) ?? [];
      if (paths.push(path) === 1) groups.push([note, paths]);
      byText.set(text, paths);
    }
    mapParts(part, (one, key) => visit(one, below(path, key)));
  };
  visit(data, "");
  return groups;
}

function withNote(
  payloads: Payloads,
  part: unknown,
  { isBuffer, hidden, omitted, isPlain }: Note,
): unknown {
  if (isBuffer && part instanceof Uint8Array) return asBuffer(part);
  for (const [name, value] of Object.entries(hidden ?? {})) {
    define(part, name, { value, writable: true });
  }
  if (omitted?.length && !isPlain) FORMER_INSTANCES.add(propertiesOf(part));
  for (const name of omitted ?? []) {
    define(part, name, {
      get(): undefined {
        const why = `${
          quoted(name)
        } of a stored result: it was not stored, as it is no plain data, or not in toJSON(); read it inside the step or the job, and return its value`;
        if (!isPlain) throw new TypeError(`Cannot read ${why}`);
        warnOnce(
          payloads,
          `reads ${name}`,
          `the application gets undefined for ${why}`,
        );
      },
      set: (value: unknown) =>
        define(part, name, { value, writable: true, enumerable: true }),
    });
  }
  return part;
}

function define(part: unknown, name: string, how: PropertyDescriptor): void {
  Object.defineProperty(part, name, { ...how, configurable: true });
}
