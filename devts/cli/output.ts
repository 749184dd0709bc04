// deno-lint-ignore-file no-console -- writes for a person
/** Prints results of commands: tables for people, JSON for scripts, progress for both. */
import process from "node:process";
import { printable } from "@devts/node/internal";
import { type Columns, tableOf } from "../admin/columns.ts";

/** Maximum length of data and errors in a table, in characters. */
const CELL = 50;

/** Prints a value as JSON in one line. */
export function printJson(value: unknown): void {
  console.log(jsonOf(value));
}

/** Returns a value as JSON. Large integers become strings. */
export function jsonOf(value: unknown): string {
  const json: string | undefined = JSON.stringify(
    value,
    (_key, inner) => typeof inner === "bigint" ? String(inner) : inner,
  );
  return printable(String(json));
}

/** Returns a string of a user, such as a key, as one line without tabs. */
export function oneLine(text: string): string {
  return printable(text.replaceAll("\n", "\\n").replaceAll("\t", "\\t"));
}

/** Prints a table. Columns whose cells are numbers are aligned on the right. */
export function printTable(
  heads: readonly string[],
  content: readonly (readonly string[])[],
  print: (line: string) => void = console.log,
): void {
  // Cells show keys, ids and warnings of other nodes.
  const rows = content.map((row) => row.map(oneLine));
  const columns = heads.map((head, at) => ({
    width: rows.reduce(
      (max, row) => Math.max(max, row[at]?.length ?? 0),
      head.length,
    ),
    isNumber: rows.length > 0 &&
      rows.every((row) => /^([\d.,]+( \w+)?)?$/.test(row[at] ?? "")),
  }));
  for (const row of [heads, ...rows]) {
    const cells = columns.map(({ width, isNumber }, at) =>
      isNumber
        ? row[at]?.padStart(width)
        : row[at]?.padEnd(at < heads.length - 1 ? width : 0)
    );
    print(cells.join("  ").trimEnd());
  }
}

/** Prints a table with a row for each item. */
export function printColumns<T>(
  items: readonly T[],
  columns: Columns<T, string>,
): void {
  printTable(...tableOf(items, columns, (value) => String(value ?? "")));
}

/** Prints each field that is not empty after its name. */
export function printFields(fields: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(fields)) {
    if (text === "") continue;
    console.log(
      name.padEnd(10) + printable(text).replaceAll("\n", "\n        "),
    );
  }
}

/** Prints what a command has done: `result` for scripts, or `text` for people. */
export function report(
  { isJson }: { readonly isJson: boolean },
  result: object,
  text: string,
): void {
  if (isJson) printJson(result);
  else console.log(printable(text));
}

/** Returns a time in ms since 1970 to the second, or nothing for 0. */
export function timeOf(time: number): string {
  return time > 0 ? new Date(time).toISOString().replace(/\.\d+/, "") : "";
}

/** Returns the start of a text, for a table. */
export function cell(text: string): string {
  const [line = ""] = text.slice(0, CELL + 1).split("\n");
  return line.length > CELL
    ? `${line.slice(0, CELL - 1).toWellFormed()}…`
    : line;
}

/** The progress on the terminal. */
let shown = "";

/** Shows how much of a long work is finished (0 to 1), if a person looks at the terminal. */
export function showProgress(work: string, part: number): void {
  if (!process.stderr.isTTY) return;
  const text = part < 1 ? `${work}: ${Math.floor(part * 100)} %` : "";
  if (text === shown) return;
  shown = text;
  process.stderr.write(`\r\x1b[K${text}`);
}

/** The destination of progress, and its clock. */
export interface ProgressLog {
  readonly isTerminal: boolean;
  now(): number;
  write(line: string): void;
}

/** Returns a function that updates the line of a terminal, or else logs a line every `interval` ms. */
export function progressReporter(
  interval = 10_000,
  log: ProgressLog = {
    isTerminal: process.stderr.isTTY,
    now: () => performance.now(),
    write: console.error,
  },
): (work: string, part: number) => void {
  let writtenAt = log.now();
  return (work, part) => {
    const done = Math.min(part, 0.99);
    if (log.isTerminal) return showProgress(work, done);
    if (log.now() - writtenAt < interval) return;
    writtenAt = log.now();
    log.write(`${work}: ${Math.floor(done * 100)} %`);
  };
}
