/** Runs a program with the code of some checkouts, and finds the first difference between two such runs. */
import { CommandProcess } from "../../harness/command_process.ts";
import { scriptsOf, setupOf } from "./code.ts";
import type { Program } from "./program.ts";
import type { Note, Report, Stored, Task } from "./server.ts";

const SERVER = new URL("server.ts", import.meta.url).pathname;
/** Matches a UUID, or the id that a consumer gets for a message without one. */
const RANDOM_ID =
  /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{12}-\d+-\d{13}/g;

/**
 * The limit of a small heap and the ballast in it, in MiB. With devts and the objects of a program, just over half is in
 * use. That must not be close to a threshold of the memory budget, or the garbage collector would decide the results.
 */
const SMALL_HEAP = { limit: 256, ballast: 120 };

/** A process of `server.ts` with the packages of a checkout. */
export class Runner extends CommandProcess {
  constructor(root: URL, hasSmallHeap: boolean) {
    const config = `--config=${new URL("deno.json", root).pathname}`;
    const { limit, ballast } = SMALL_HEAP;
    const args = hasSmallHeap
      ? [
        `--v8-flags=--expose-gc,--max-old-space-size=${limit}`,
        SERVER,
        `${ballast}`,
      ]
      : [SERVER];
    super([Deno.execPath(), "run", "-A", "--no-check", config, ...args]);
  }

  async run(task: Task): Promise<Report> {
    return JSON.parse(String((await this.command("run", task)).report));
  }
}

/** The notes of a program between two lines of its script. */
export interface Period {
  /** The first of these lines. */
  readonly line: string;
  readonly notes: readonly Note[];
}

/** The first thing that a subject has seen in only one of two runs. */
export interface Difference {
  /** The last line of the script that had started. */
  readonly line: string;
  readonly subject: string;
  /** The text of the note in each run, or "nothing". */
  readonly released: string;
  readonly ours: string;
  /** The notes before that line, which both runs share. */
  readonly earlier: readonly Note[];
  /** `true` if it only shows when deploys switch between the two checkouts. */
  readonly isMixed?: true;
}

/** Runs a program. At each deploy, the other runner takes over the storage. `url` is that of an empty database. */
export async function traceOf(
  program: Program,
  runners: readonly [Runner, Runner],
  url?: string,
): Promise<Period[]> {
  const { isDefined = false } = program;
  const setup = setupOf(program);
  const trace: Period[] = [];
  // A release may replay a run more often, but each replay must get the same results.
  const seen = new Set<string>();
  const isNew = ({ subject, text, isReplayed }: Note): boolean =>
    !isReplayed || seen.size < seen.add(`${subject} ${text}`).size;
  // Random ids get numbers, which still show whether a subject gets the same id again.
  const ids = new Map<string, string[]>();
  const numbered = (note: Note): Note => {
    const known = ids.get(note.subject) ?? [];
    ids.set(note.subject, known);
    const numberOf = (id: string): number =>
      known.indexOf(id) + 1 || known.push(id);
    return {
      ...note,
      text: note.text.replace(RANDOM_ID, (id) => `id ${numberOf(id)}`),
    };
  };
  let stored: Stored = { time: 0, tables: {} };
  for (const [index, script] of scriptsOf(program).entries()) {
    const runner = runners[index % runners.length] ?? runners[0];
    const report: Report = await runner.run({
      setup,
      script,
      stored,
      isDefined,
      url,
    });
    stored = report.stored;
    for (const [at, notes] of report.periods.entries()) {
      const line = script[at - 1] ?? `the start of server ${index + 1}`;
      trace.push({ line, notes: notes.filter(isNew).map(numbered) });
    }
  }
  return trace;
}

/** Returns the earliest difference, if any. Within a period, only the order of the notes of each subject counts. */
export function firstDifference(
  released: readonly Period[],
  ours: readonly Period[],
): Difference | undefined {
  const earlier: Note[] = [];
  for (const [index, { line, notes }] of released.entries()) {
    const sides = [notes, ours[index]?.notes ?? []];
    const byTime = sides
      .flatMap((side) => side.map((note, at) => ({ side, note, at })))
      .sort((a, b) => a.at - b.at);
    for (const { side, note } of byTime) {
      const { subject } = note;
      const own = (all: readonly Note[]): Note[] =>
        all.filter((one) => one.subject === subject);
      const at = own(side).indexOf(note);
      const [released = "nothing", ours = "nothing"] = sides.map((all) =>
        own(all)[at]?.text
      );
      if (released !== ours) return { line, subject, released, ours, earlier };
    }
    earlier.push(...notes);
  }
}
