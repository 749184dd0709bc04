/** The rows of the log of an object, and the pages in which readers get it. `README.md` has the protocol. */
import type { Codec } from "@devts/protocol";
import { propertiesOf } from "../../common/properties.ts";
import { type Guard, numberIn, shape } from "../../common/shapes.ts";
import type { Wire } from "../../wire/carried_bytes.ts";
import { decodeExact } from "../../wire/exact_data.ts";
import { RESERVED } from "../built_in/reserved_rows.ts";
import type { KeyStore } from "../owner/store/key_store.ts";

/** Name of the row with the {@linkcode LogHead}. A log that was never trimmed has none. */
export const HEAD = `${RESERVED}log`;
/** Begins the names of the entries, in format 1. */
export const ENTRY = `${RESERVED}log1/`;
/** Length of a key from which its entries are evicted, and of the latest ones that may stay, in bytes. */
export const LONG = 131_072;
/** Name of the method that returns a {@linkcode Page}. */
export const READ = "log.read";

/** The stored positions of a log. Appends do not change them: the last entry says where the log ends. */
export interface LogHead {
  /** Number of the first row that is stored. Those before `base + start` wait for their deletion. */
  readonly swept: number;
  /** Number of the row of position 0. It rises when the log is cleared. */
  readonly base: number;
  readonly start: number;
  readonly end: number;
  /** Generation of the entry before `end`; 0 if there was none. */
  readonly last: number;
  /** While rows wait for their deletion: the alarm of the object, and that of the sweep, in ms since 1970. */
  readonly alarms?: readonly [own: number, sweep: number];
}

/** The value of an entry's row. Only the first entry of a generation names the one before. */
export type StoredEntry = readonly [
  generation: number,
  data: unknown,
  before?: number,
];

/** The place at which a reader begins. */
export type Place = "start" | "end" | number;

/** Some entries of a log, and its state at that moment. */
export interface Page {
  readonly start: number;
  readonly end: number;
  /** Generation of the entry before `end`. */
  readonly last: number;
  /** Position of the first of the entries. */
  readonly from: number;
  /** The encoded {@linkcode StoredEntry} of each. An answer has none only if the log has none at `from`. */
  readonly entries: readonly Wire[];
}

/** Returns the name of the row with a number. */
export function rowOf(n: number): string {
  return ENTRY + n.toString(36).padStart(11, "0");
}

/** Reverses {@linkcode rowOf}. */
export function numberOf(row: string): number {
  return parseInt(row.slice(ENTRY.length), 36);
}

/** Returns the end of the log of a key that was just loaded, and so has its last entry in memory. */
export function storedEnd(store: Pick<KeyStore, "peek" | "inMemory">): number {
  const { base = 0, end = 0 } = store.peek<LogHead>(HEAD) ?? {};
  return store.inMemory().filter((name) => name.startsWith(ENTRY))
    .reduce((max, name) => Math.max(max, numberOf(name) + 1 - base), end);
}

/** Returns the name of the last entry that is erased or trimmed, and may still be stored; "" if there is none. */
export function lastErased(
  codec: Codec,
  head: Uint8Array | null | undefined,
): string {
  const { base, start } = propertiesOf(head && codec.decode(head));
  const kept = numberIn(base) + numberIn(start);
  return kept > 0 ? rowOf(kept - 1) : "";
}

/** Deletes the entries up to a result of {@linkcode lastErased} from some rows, and returns those. */
export function withoutErased(
  rows: Map<string, Uint8Array>,
  last: string,
): Map<string, Uint8Array> {
  for (const name of last === "" ? [] : rows.keys()) {
    if (name.startsWith(ENTRY) && name <= last) rows.delete(name);
  }
  return rows;
}

/** @throws {SyntaxError} If the bytes are no entry. */
export function decodeEntry(codec: Codec, bytes: Uint8Array): StoredEntry {
  const value = decodeExact(codec, bytes);
  const [generation, data, before]: unknown[] = Array.isArray(value)
    ? value
    : [];
  if (typeof generation !== "number") {
    throw new SyntaxError("Cannot read an entry of a log: it is malformed");
  }
  return [generation, data, typeof before === "number" ? before : generation];
}

/** Returns true if a value has the form of a page. */
export const isPage: Guard<Page> = shape<Page>({
  entries: Array.isArray,
  start: Number.isSafeInteger,
  end: Number.isSafeInteger,
  last: Number.isSafeInteger,
  from: Number.isSafeInteger,
});
