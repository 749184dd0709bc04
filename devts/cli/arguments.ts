/** Reads the arguments of a command line. */
import { quoted } from "@devts/node/internal";
import { parseArgs } from "@std/cli/parse-args";
import { UsageError } from "../admin/usage_error.ts";

export { UsageError };

/** The options that have a value, with what a shell completes: files, these words, or nothing. */
export const OPTIONS: ReadonlyMap<string, "files" | readonly string[]> =
  new Map<string, "files" | readonly string[]>([
    ...["secret", "identity", "grant", "credential", "layers"].map((name) =>
      [name, "files"] as const
    ),
    ["router", ["peer", "hop", "path", "map", "gossip"]],
    ...[
      ...["join", "cluster", "authority", "timeout", "listen", "port", "count"],
      ...["rate", "size", "seconds", "days", "emit", "handle"],
      ...["id", "key", "group", "delay", "priority", "skip"],
      "schema",
      "role",
      "adding-role",
    ].map((name) => [name, []] as const),
  ]);

/** The options of all commands that join a cluster. */
export const JOIN_OPTIONS: readonly string[] = [
  ...["join", "cluster", "schema", "secret", "identity", "grant", "authority"],
  ...["router", "layers", "listen", "timeout", "json"],
];

/** The options with a list of names. If they are repeated, all names count. */
const LISTS: readonly string[] = ["emit", "handle", "skip"];

/** The options without a value. */
export const FLAGS: readonly string[] = [
  "json",
  "help",
  "freeze",
  "overwrite",
  "ignore-tables",
  "include-handled",
  "group-view",
  "yes",
];

/** Matches values that begin with "-" as options do: numbers, and 1 of 64 public keys. */
const VALUE = /^-(?:\.?\d|[\w-]{42}$)/;
/** Stands in front of such values while options are parsed. No argument can contain it. */
const MARK = "\0";

/** The arguments of a command. */
export interface Arguments {
  /** The arguments that are no options. */
  readonly args: readonly string[];
  /** The names of the options that are given. */
  readonly names: readonly string[];
  readonly isJson: boolean;
  readonly isHelp: boolean;
  /** Returns true if an option without a value is given. */
  flag(name: string): boolean;
  /**
   * Returns the text of an option; `undefined` if it is not given. The last one counts if it is
   * repeated, unless it is a list.
   */
  text(name: string): string | undefined;
  /**
   * Returns the number of an option, or `usual` if it is not given.
   *
   * @throws {UsageError} If it is not an integer from 1 to `max`.
   */
  number(name: string, usual: number, max?: number): number;
}

/** What a command accepts. */
export interface Declaration {
  /** Its arguments, those in brackets optional: `NAME [DATA]`. `…` stands for any number. */
  readonly args: string;
  /** Description for the usage, of one line or more. */
  readonly about: string;
  /** The options that it applies. */
  readonly options?: readonly string[];
  /** Options of other commands that are harmless here, though they usually change the outcome. */
  readonly ignores?: readonly string[];
  /** `true` if it creates and changes nothing, so that few options could change its outcome. */
  readonly isReadOnly?: boolean;
}

/** A command. */
export interface Command extends Declaration {
  /** Runs the command. Rejects with an error whose message is for people. */
  run(options: Arguments): void | Promise<void>;
}

/** The result of `parseArgs`, whose own type is wrong unless the names of the options are literals. */
interface Parsed {
  readonly _: readonly (string | number)[];
  readonly [name: string]: unknown;
}

/**
 * Reads the arguments of a command.
 *
 * @throws {UsageError} If an option is unknown, or has no value.
 */
export function readArguments(given: readonly string[]): Arguments {
  const names = [...OPTIONS.keys()];
  // The parser reads every value but "false" as true.
  const valued = given.find((arg) =>
    /^--(freeze|overwrite|ignore-tables|include-handled|group-view|yes)=(?!(true|false)$)/
      .test(arg)
  );
  if (valued) {
    throw new UsageError(`The option ${valued.split("=")[0]} takes no value`);
  }
  const marked = given.map((arg) => VALUE.test(arg) ? MARK + arg : arg);
  const { _, h, ...options }: Parsed = parseArgs(marked, {
    string: ["_", ...names],
    collect: LISTS,
    boolean: [...FLAGS, "h"],
  });
  for (const [name, value] of Object.entries(options)) {
    if (FLAGS.includes(name)) continue;
    if (!OPTIONS.has(name)) {
      const known = [...names, ...FLAGS];
      throw new UsageError(
        `Unknown option --${name}${hintFor(name, known, "--")}`,
      );
    }
    if ([value].flat().includes("")) {
      throw new UsageError(`The option --${name} needs a value`);
    }
  }
  const flag = (name: string): boolean => options[name] === true;
  const text = (name: string): string | undefined => {
    const { [name]: value } = options;
    const texts = [value].flat().filter((one) => typeof one === "string");
    if (texts.length === 0) return undefined;
    return texts.map((one) => one.replace(MARK, "")).join(",");
  };
  return {
    args: _.map((arg) => String(arg).replace(MARK, "")),
    names: Object.keys(options).filter((name) => flag(name) || text(name)),
    isJson: flag("json"),
    isHelp: flag("help") || h === true,
    flag,
    text,
    number(name, usual, max = Number.MAX_SAFE_INTEGER) {
      const value = Number(text(name) ?? usual);
      if (value === usual) return value;
      if (Number.isInteger(value) && value > 0 && value <= max) return value;
      const range = max === Number.MAX_SAFE_INTEGER
        ? "above 0"
        : `from 1 to ${max}`;
      throw new UsageError(`--${name} must be a whole number ${range}`);
    },
  };
}

/** Returns the names in the value of an option that is a list. */
export function namesIn(list = ""): string[] {
  return list.split(",").map((name) => name.trim()).filter(Boolean);
}

/** @throws {UsageError} If an argument is given, and is none of the states. */
export function stateOf<S extends string>(
  given: string | undefined,
  states: readonly S[],
): S | undefined {
  const state = states.find((one) => one === given);
  if (given === undefined || state) return state;
  const hint = hintFor(given, states) || `: use ${states.join(", ")}`;
  throw new UsageError(`Unknown state ${quoted(given)}${hint}`);
}

/** Returns a question that names the known word most similar to a misspelled one, or "". */
export function hintFor(
  word: string,
  known: readonly string[],
  prefix = "",
): string {
  const [best] = known.map((name) => ({ name, distance: distance(word, name) }))
    .sort((a, b) => a.distance - b.distance);
  return best === undefined || best.distance > Math.max(1, word.length / 3)
    ? ""
    : `: did you mean ${prefix}${best.name}?`;
}

/** Returns the number of letters to add, remove, replace or swap (Levenshtein, Damerau). */
function distance(a: string, b: string): number {
  const rows = [Array.from({ length: b.length + 1 }, (_, at) => at)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    const above = rows[i - 1] ?? [];
    for (let j = 1; j <= b.length; j++) {
      const isSwap = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      row.push(Math.min(
        (above[j] ?? 0) + 1,
        (row[j - 1] ?? 0) + 1,
        (above[j - 1] ?? 0) + Number(a[i - 1] !== b[j - 1]),
        isSwap ? (rows[i - 2]?.[j - 2] ?? Infinity) + 1 : Infinity,
      ));
    }
    rows.push(row);
  }
  return rows.at(-1)?.at(-1) ?? 0;
}
