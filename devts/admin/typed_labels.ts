/** Reads and prints the labels of a search, for `devts find` and the dashboard. */
import { quoted } from "@devts/node/internal";
import { UsageError } from "./usage_error.ts";

export type TypedLabels = Record<string, string | true>;

/** A search by labels, in one feature or in all. */
export interface Selection {
  readonly feature: string | undefined;
  readonly where: TypedLabels;
}

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"|'[^']*'|[“„][^“”]*[“”]|‘[^’]*’`;
const NAME = String.raw`["'“„‘]?\$?[A-Za-z]\w*`;
/** Matches the start of the next pair, or the end. */
const NEXT = String.raw`(?:\s+(?=${NAME}\s*=)|$)`;
/** Matches a pair in quotes, or a name with a quoted or a bare value. */
const PAIR = new RegExp(
  String
    .raw`(${QUOTED})${NEXT}|(\$?\w+)\s*=(?:\s*(${QUOTED}),?|(.*?)(?<!\s))${NEXT}`,
  "gsy",
);
const WHOLE_QUOTE = new RegExp(`^(?:${QUOTED})$`, "s");
const FEATURE = new RegExp(String.raw`^([^=]*?[^\s=])\s+(?=${NAME}\s*=)`);
const COMMAND = /^(?:npx )?(?:@devts\/)?devts find\s+/;
/** Matches a line of the table that `devts find` prints, up to its key. */
const PRINTED = /^(?:object|run|job) {2,}\S+ {2,}(\S+(?: \S+)*)/;

/** Returns labels as `devts find` prints them. */
export function labelsText(labels: object): string {
  return Object.entries(labels).map(([name, value]) =>
    `${name}=${JSON.stringify(value)}`
  ).join(" ");
}

/**
 * Reads pairs such as `seller=s1`, whose values are exact.
 *
 * @throws {UsageError} If one has another form, or a label occurs twice.
 */
export function labelsIn(pairs: readonly string[]): TypedLabels {
  const labels = new Map<string, string | true>();
  for (const pair of pairs) {
    const [, name, value = ""] = /^([^=]+)=(.*)$/s.exec(pair) ?? [];
    if (name === undefined || labels.has(name)) throw malformed(pair);
    labels.set(name, pair === "$error=true" || value);
  }
  return Object.fromEntries(labels);
}

/**
 * Reads a line such as `customer=Ada Lovelace state="open"`.
 *
 * @throws {UsageError} If it has another form, or a label twice.
 */
export function whereOf(line: string): TypedLabels {
  const text = line.trim();
  const pairs = [...text.matchAll(PAIR)];
  if (pairs.map(([all]) => all).join("") !== text) throw malformed(text);
  return labelsIn(
    pairs.map(([, whole, name, inQuotes, bare = ""]) =>
      whole
        ? unquoted(whole)
        : `${name}=${inQuotes ? unquoted(inQuotes) : bare.trim()}`
    ),
  );
}

/**
 * Reads a line as the arguments or the output of `devts find`. Returns labels, or else the text to search for.
 *
 * @throws {UsageError} If its labels are malformed.
 */
export function searchOf(line: string): Selection | string {
  const text = line.trim().replace(COMMAND, "");
  const [, key] = PRINTED.exec(text) ?? [];
  if (key !== undefined) return key;
  if (!text.includes("=") || WHOLE_QUOTE.test(text)) return unquoted(text);
  const [start = "", feature] = FEATURE.exec(text) ?? [];
  return {
    feature: feature && unquoted(feature),
    where: whereOf(text.slice(start.length)),
  };
}

function unquoted(text: string): string {
  if (!WHOLE_QUOTE.test(text)) return text;
  try {
    return String(JSON.parse(text));
  } catch {
    return text.slice(1, -1);
  }
}

function malformed(text: string): UsageError {
  return new UsageError(
    `Cannot search for ${
      quoted(text)
    }: pass each label once, as LABEL=VALUE, and put a text with spaces in quotes`,
  );
}
