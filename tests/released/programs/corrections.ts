/**
 * The results of the previous release that were wrong for every program, and that this checkout corrects.
 *
 * Any other difference breaks an application: fix the code. Nothing is compared after the first difference of a
 * program, so keep each entry narrow. An entry whose example no longer shows it fails the run.
 */
import type { Program } from "./program.ts";
import type { Difference } from "./traces.ts";

/** An allowed difference. Users can see it, so the manual must name it too. */
export interface Correction {
  /** The wrong result. */
  readonly wrong: string;
  /** A short program that has it. */
  readonly example: Program;
  /** Returns true if it is the first difference of a program. */
  covers(difference: Difference, program: Program): boolean;
}

const START = 'parents.start({ name: "n1" }, { id: "r1" })';
const HANDLED_JOB: Program = {
  job: ['throw new PermanentError("boom 1");'],
  parent: [
    'await step.call("job 2", queue, { name: "n1.3" }).catch(() => {});',
  ],
};

/** All corrections. */
export const CORRECTIONS: readonly Correction[] = [
  {
    wrong:
      "An error of the application's own class TimeoutError passed for a timeout of the call, so callers repeated the method.",
    example: {
      method: ['throw new (class TimeoutError extends Error {})("boom 1");'],
      script: ['things.get("a").change({ name: "n1" })'],
    },
    covers: ({ released, ours }, { method, asyncMethod }) =>
      ours === released.replace(
        /"(boom \d+)", name: "TimeoutError"/g,
        (error, message: string) =>
          `${method} ${asyncMethod}`.includes(`"${message}"`)
            ? error.replace("TimeoutError", "Error")
            : error,
      ),
  },
  {
    wrong:
      "Reading a hidden property of a step's plain result threw, and so failed the run.",
    example: {
      parent: [
        'await see("1", step.do("load", () => Object.defineProperty({}, "meta", { value: 1 })).then((result) => result?.meta));',
      ],
      script: [START],
    },
    covers: ({ subject, released, ours }, program) =>
      /defineProperty.*result\?\.meta/.test(lineOf(subject, program)) &&
      released.startsWith("throws TypeError") && ours === "gets undefined",
  },
  {
    wrong:
      "A later wait that nothing used took the message of the wait that the run awaited.",
    example: {
      parent: [
        'open.push(step.waitFor("yes")); await step.do("one", () => {});',
        'open.push(step.waitFor("yes"));',
        'await see("1", open.shift());',
      ],
      script: [START, 'parents.send("r1", "yes", 1)'],
    },
    covers: ({ subject, released, ours }, program) =>
      lineOf(subject, program).includes("open.shift()") &&
      /open\.push.*open\.push\(step\.waitFor.*open\.shift/.test(
        `${program.parent}`,
      ) &&
      /^(?:nothing|gets null)$/.test(released) &&
      ours.startsWith("gets { data"),
  },
  {
    wrong:
      "retryAll() ran a job again whose failure its parent had already got, and so charged a rejected order.",
    example: { ...HANDLED_JOB, script: [START, "queue.retryAll()"] },
    covers: ({ line, subject, released, ours }, program) =>
      line === "queue.retryAll()" && calls(program, "job") &&
      (subject === line
        ? Number(ours.slice("gets ".length)) <
          Number(released.slice("gets ".length))
        : /^job \w+\./.test(subject) && ours === "nothing"),
  },
];

/** Returns the line of the parent at which a subject such as `parent n1 at 7` is, or an empty string. */
function lineOf(subject: string, { parent = [] }: Program): string {
  const [, label] = /^parent .* at (\d+)$/.exec(subject) ?? [];
  return parent.find((line) => line.includes(`see("${label}"`)) ?? "";
}

/** Returns true if a workflow of a program calls a job, or a child run. */
function calls({ parent, child }: Program, kind: "job" | "child"): boolean {
  return `${parent} ${child}`.includes(`step.call("${kind} `);
}
