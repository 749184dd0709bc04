/**
 * A message from SQL has no publisher with a schema, and the schemas of the servers may differ. So the topic keeps
 * what SQL has published, the **original**, and each node that reads it applies its own schema. A message from the
 * command line counts as one from SQL.
 *
 * Such a record has no trace, and that field marks it. A node whose schema refuses the original reads the data. So if the
 * output differs from the original, it is the data, and the JSON of the original follows the mark.
 */
import { maxUtf8Length } from "@devts/node/internal";
import { isDeepStrictEqual } from "node:util";
import { parseExactly } from "../work/outbox/exact_json.ts";
import type { Encoded } from "./batch.ts";
import { withoutOrigin } from "./origin.ts";

/** To a tracer, this begins a header that it does not know. */
export const MARK = "devts-sql=";
/** Maximum length of the mark with the JSON, in characters. The field holds 65,535 bytes. */
export const MAX_SQL_TRACE = 21_000;

/** The fields of a record that hold its data. */
export type Content = Pick<Encoded, "data" | "trace">;

/** The JSON of an original, or its encoded form if JSON cannot hold it. */
export type Original = string | Uint8Array;

/** Returns the content for an original and the output of a schema. It takes up to `max` bytes, or `encode` throws. */
export function contentOf(
  json: string,
  output: unknown,
  encode: (value: unknown) => Uint8Array,
  max: number,
): Content {
  const original = parseExactly(json);
  const data = encode(output);
  if (isDeepStrictEqual(output, original)) return { data, trace: MARK };
  const trace = MARK + json;
  const fits = trace.length <= MAX_SQL_TRACE &&
    data.length + maxUtf8Length(trace) <= max;
  return fits ? { data, trace } : { data: encode(original), trace: MARK };
}

/** Returns the JSON of a value; `null` if that would change it. */
export function exactJsonOf(value: unknown): string | null {
  try {
    const json = JSON.stringify(value);
    return isDeepStrictEqual(parseExactly(json), value) ? json : null;
  } catch {
    return null;
  }
}

/** Returns true if SQL has published a record. */
export function isFromSql({ trace }: Pick<Content, "trace">): boolean {
  return withoutOrigin(trace).startsWith(MARK);
}

/** Returns the original of such a record. */
export function originalOf(
  { data, trace }: Content,
  decode: (bytes: Uint8Array) => unknown,
): unknown {
  const json = withoutOrigin(trace).slice(MARK.length);
  return json === "" ? decode(data) : parseExactly(json);
}
