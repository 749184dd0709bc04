/**
 * The question `LABEL_ENTRIES` to a host, and its answer. Both are JSON in UTF-8, after their length as u32.
 */
import {
  arrayOf,
  type Guard,
  isBoolean,
  isCount,
  isString,
  isStrings,
  orNull,
  shape,
} from "../../common/shapes.ts";
import type { Reader, Writer } from "../../wire/bytes.ts";
import type { LabelQuery } from "./label_index.ts";
import { MAX_LABELS } from "./row.ts";

/** A step of a search, or the values whose names are wanted. */
export type HostQuery = LabelQuery | string;

/** The matches on one disk up to the position `end`, or all that are left if that is `null`. */
export interface HostPage {
  /** Their positions, or the names that were asked for. */
  readonly found: readonly string[];
  /** The row of each, unless the query only counts. */
  readonly rows: readonly string[];
  readonly end: string | null;
  /** The probes that have an entry. */
  readonly hits: readonly string[];
}

export interface HostAnswer {
  readonly host: string;
  /** `false` while the host builds its index. */
  readonly isComplete: boolean;
  readonly page: HostPage;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

const isQuery = shape<LabelQuery>({
  terms: arrayOf(isString, MAX_LABELS),
  after: isString,
  size: (size) => isCount(size) && size > 0,
  rows: isCount,
  probes: arrayOf(isString, 2 * MAX_LABELS + 2),
});

export function isHostQuery(value: unknown): value is HostQuery {
  return isString(value) || isQuery(value) && value.terms.length > 0;
}

export const isHostAnswer: Guard<HostAnswer> = shape<HostAnswer>({
  host: isString,
  isComplete: isBoolean,
  page: shape<HostPage>({
    found: isStrings,
    rows: isStrings,
    end: orNull(isString),
    hits: isStrings,
  }),
});

export function writeJson(writer: Writer, value: unknown): void {
  const bytes = encoder.encode(JSON.stringify(value));
  writer.u32(bytes.length);
  writer.append(bytes);
}

/** @throws {SyntaxError} If the value is malformed. */
export function readJson<T>(reader: Reader, isValid: Guard<T>): T {
  const value: unknown = JSON.parse(decoder.decode(reader.view(reader.u32())));
  if (isValid(value)) return value;
  throw reader.malformed("a message about labels has an unexpected form");
}
