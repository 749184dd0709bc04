// deno-lint-ignore-file no-console -- writes for a person
/** Prints results of commands: tables for people, JSON for scripts, progress for both. */
import process from "node:process";
import { printable } from "@devts/node/internal";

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

/** Prints a table. Columns whose cells are numbers are aligned on the right. */
export function printTable(
  heads: readonly string[],
  content: readonly (readonly string[])[],
): void {
  // Cells show keys, ids and warnings of other nodes.
  const rows = content.map((row) => row.map(printable));
  const columns = heads.map((head, at) => ({
    width: Math.max(head.length, ...rows.map((row) => row[at]?.length ?? 0)),
    isNumber: rows.length > 0 &&
      rows.every((row) => /^([\d.,]+( \w+)?)?$/.test(row[at] ?? "")),
  }));
  for (const row of [heads, ...rows]) {
    const cells = columns.map(({ width, isNumber }, at) =>
      isNumber ? row[at]?.padStart(width) : row[at]?.padEnd(width)
    );
    console.log(cells.join("  ").trimEnd());
  }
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
