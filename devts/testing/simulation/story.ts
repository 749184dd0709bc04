/**
 * Selects the lines that explain a failure. It suspects the requests that the error names, that a fault has hit, or
 * that did more or less than in the same run without faults.
 */
import { type Line, sentenceOf, textOf } from "./journal.ts";

/** Maximum number of lines that a story says did not happen. */
const MAX_MISSING = 2;
const WEIGHTS: Readonly<Record<Line["kind"], number>> = {
  fault: 100,
  call: 3,
  answer: 2.6,
  error: 2,
  log: 1.5,
  work: 1,
};

/** The selected lines of a run. */
export interface Story {
  /** A number stands for that many omitted lines of the suspected requests. */
  readonly rows: readonly (Line | number)[];
  /** What the suspected requests did only in the run without faults. */
  readonly missing: readonly Line[];
}

/** Selects up to `length` lines. `healthy` has those of the run without faults. */
export function storyOf(
  lines: readonly Line[],
  healthy: readonly Line[],
  error: string,
  length: number,
): Story {
  const [extra, lacking] = [beyond(lines, healthy), beyond(healthy, lines)];
  const repeated = new Set(healthy.length > 0 ? extra.map(keyOf) : []);
  const suspects = suspectsOf(lines, error, [
    ...healthy.length > 0 ? extra : [],
    ...lacking,
  ]);
  // Alarms, schedules and logs follow from no request, but may name one.
  const ids = new Set([...suspects].flatMap(idsIn));
  const named = new Set(wordsIn(error));
  const isAbout = ({ kind, values = "" }: Line): boolean =>
    wordsIn(values).some((x) => ids.has(x) || kind !== "log" && named.has(x));
  const related = lines.filter((one) =>
    one.kind === "fault" || suspects.size === 0 || suspects.has(one.request) ||
    one.request === "" && isAbout(one)
  );
  const faults = related.flatMap(({ kind }, at) =>
    kind === "fault" ? [at] : []
  );
  const occurrences = Map.groupBy(related, keyOf);
  const scoreOf = (line: Line, at: number): number => {
    const same = occurrences.get(keyOf(line)) ?? [];
    // Of many retries, it shows only the first three and the last.
    const isRoutine = same.indexOf(line) > 2 && line !== same.at(-1);
    const distance = Math.min(...faults.map((fault) => Math.abs(fault - at)));
    // Without a suspect, it shows the lines around the faults, or else at the end.
    if (suspects.size === 0) return faults.length > 0 ? -distance : at;
    return WEIGHTS[line.kind] + (repeated.has(keyOf(line)) ? 1.5 : 0) -
      (isRoutine ? 3 : 0) + 2 / (1 + distance);
  };
  const chosen = new Set(
    related.map((line, at) => ({ line, score: scoreOf(line, at) }))
      .sort((a, b) => b.score - a.score).slice(0, length)
      .map(({ line }) => line),
  );
  const rows: (Line | number)[] = [];
  for (const [at, line] of related.entries()) {
    const last = rows.at(-1);
    const next = related[at + 1];
    if (chosen.has(line)) rows.push(line);
    else if (typeof last === "number") rows[rows.length - 1] = last + 1;
    // A marker for one omitted line would take as much space as the line.
    else rows.push(!next || chosen.has(next) ? line : 1);
  }
  const missing = lacking.filter(({ request, kind }) =>
    suspects.has(request) && kind !== "error"
  ).sort((a, b) => WEIGHTS[b.kind] - WEIGHTS[a.kind]).slice(0, MAX_MISSING);
  return { rows, missing };
}

export function linesOf({ rows, missing }: Story): string[] {
  return [
    ...rows.map((row) =>
      typeof row === "number"
        ? `${"…".padStart(8)}     ${omitted(row)}`
        : textOf(row)
    ),
    ...missing.map((line) => `${"missing".padStart(10)}   ${lack(line)}`),
  ];
}

export function omitted(count: number): string {
  return `${count} more lines`;
}

export function lack(line: Line): string {
  return `without the faults, ${sentenceOf(line)}`;
}

function keyOf({ request, key, text }: Line): string {
  return `${request}\n${key ?? text}`;
}

/** Returns the lines about moments that a run has more often than another one. */
function beyond(lines: readonly Line[], others: readonly Line[]): Line[] {
  const spare = Map.groupBy(others, keyOf);
  return lines.filter((line) => line.key && !spare.get(keyOf(line))?.pop());
}

/** Returns the titles of the requests that have most to do with a failure. */
function suspectsOf(
  lines: readonly Line[],
  error: string,
  differing: readonly Line[],
): Set<string> {
  const scores = new Map<string, number>();
  const suspect = (some: readonly Line[], score: (of: number) => number) => {
    const requests = new Set(some.map(({ request }) => request));
    requests.delete("");
    for (const one of requests) {
      scores.set(one, (scores.get(one) ?? 0) + score(requests.size));
    }
  };
  const named = new Set(wordsIn(error));
  const mentions = lines.flatMap((line) =>
    [...idsIn(line.request), ...wordsIn(line.values ?? "")]
      .filter((word) => named.has(word)).map((word) => ({ word, line }))
  );
  // The fewer requests contain a word, the more it weighs.
  for (const all of Map.groupBy(mentions, ({ word }) => word).values()) {
    suspect(all.map(({ line }) => line), (count) => 20 / count ** 2);
  }
  suspect(differing, () => 1);
  suspect(differing.filter(({ kind }) => kind === "call"), () => 3);
  suspect(lines.filter(({ kind }) => kind === "fault"), () => 2);
  const top = Math.max(0, ...scores.values());
  return new Set(
    [...scores].filter(([, score]) => score >= 0.6 * top).map(([one]) => one),
  );
}

/** Returns the words of a request after its kind. */
function idsIn(request: string): string[] {
  return wordsIn(request.replace(/^\S+/, ""));
}

/** Returns the words of a text, without numbers. */
function wordsIn(text: string): string[] {
  return text.match(/[\p{L}\d_-]+/gu)?.filter((one) => /\p{L}/u.test(one)) ??
    [];
}
