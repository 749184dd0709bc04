/** The log of jobs that several processes write, to find lost ones and those that were done twice. */
import { appendFileSync, readFileSync } from "node:fs";
import { pause } from "../harness/serve.ts";
import type { Values } from "../harness/values.ts";

/** Returns the numbers of the jobs to add. */
export function numbersOf(args: Values): number[] {
  const first = args.number("first");
  return Array.from({ length: args.number("count") }, (_, i) => first + i);
}

/** Longest time of a job, in ms. */
const LONGEST = 200;

/** Logs what happens on a server: `begin 7`, `end 7`, or a fault. */
export function log(folder: string, server: string, what: string): void {
  appendFileSync(`${folder}/log`, `${Date.now()} ${server} ${what}\n`);
}

/** Does a job that takes some time, and logs when it begins and ends. */
export async function doJob(
  folder: string,
  server: string,
  n: number,
): Promise<number> {
  log(folder, server, `begin ${n}`);
  await pause(LONGEST * Math.random());
  log(folder, server, `end ${n}`);
  return n;
}

/** The runs of all jobs. */
export interface JobRuns {
  /** Number of jobs without an end. */
  readonly lost: number;
  /** Number of jobs that ended more than once. */
  readonly endedTwice: number;
  /** Number of jobs that began more than once. */
  readonly begunTwice: number;
  /** Number of further runs by what happened to the worker of the run before. */
  readonly reasons: Readonly<Record<string, number>>;
  /** History of each job that began more than once, and of its servers meanwhile. */
  readonly stories: readonly string[];
}

interface Entry {
  readonly time: number;
  readonly server: string;
  readonly what: string;
  /** Number of the job, or `null` for a fault. */
  readonly job: number | null;
}

/** Returns what happened to the worker of a run before the job began again. */
function reasonOf(
  run: Entry,
  next: Entry,
  entries: readonly Entry[],
): string {
  const meanwhile = entries.filter(({ server, time }) =>
    server === run.server && time >= run.time && time <= next.time
  );
  const find = (what: string): number =>
    meanwhile.find((entry) => entry.what === what)?.time ?? Infinity;
  if (find("killed") === Infinity) return "it lived";
  return find("end") <= find("killed") ? "killed after the end" : "killed";
}

/** Reads the runs of the jobs from 0 to `count - 1`. */
export function readRuns(folder: string, count: number): JobRuns {
  const lines = readFileSync(`${folder}/log`, "utf8").trimEnd().split("\n");
  const entries = lines.map((line): Entry => {
    const [time, server = "", what = "", job] = line.split(" ");
    return {
      time: Number(time),
      server,
      what,
      job: job === undefined ? null : Number(job),
    };
  });
  const start = entries[0]?.time ?? 0;
  const faults = entries.filter(({ job }) => job === null);
  const jobs = Map.groupBy(entries, ({ job }) => job);
  const runs = Array.from({ length: count }, (_, n) => {
    const own = jobs.get(n) ?? [];
    const number = (what: string): number =>
      own.filter((entry) => entry.what === what).length;
    return { n, own, begun: number("begin"), ended: number("end") };
  });
  const twice = runs.filter(({ begun }) => begun > 1);
  const reasons = twice.flatMap(({ own }) => {
    const begins = own.filter(({ what }) => what === "begin");
    return begins.slice(1).flatMap((next, n) => {
      const run = begins[n];
      return run ? [reasonOf(run, next, [...own, ...faults])] : [];
    });
  });
  return {
    lost: runs.filter(({ ended }) => ended === 0).length,
    endedTwice: runs.filter(({ ended }) => ended > 1).length,
    begunTwice: twice.length,
    reasons: Object.fromEntries(
      [...Map.groupBy(reasons, (reason) => reason)]
        .map(([reason, { length }]) => [reason, length]),
    ),
    stories: twice.map(({ n, own }) => {
      const servers = new Set(own.map(({ server }) => server));
      const [first = 0, last = 0] = [own[0]?.time, own.at(-1)?.time];
      const story = [
        ...own,
        ...faults.filter(({ time, server }) =>
          servers.has(server) && time >= first && time <= last
        ),
      ].sort((a, b) => a.time - b.time);
      return `job ${n}: ${
        story.map(({ time, server, what }) =>
          `${((time - start) / 1_000).toFixed(2)} ${server} ${what}`
        ).join(", ")
      }`;
    }),
  };
}
