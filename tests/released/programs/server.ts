// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A process that runs servers of programs in virtual time, one after the other. It imports only public entries, so its
 * configuration decides which release it runs. It takes the commands of `command_process.ts`.
 */
import { Buffer } from "node:buffer";
import process from "node:process";
import { createInterface } from "node:readline";
import { Node, nodeParts } from "@devts/devts";
import { jobs, PermanentError, RetryLater } from "@devts/devts/jobs";
import * as objects from "@devts/devts/objects";
import { seededRandom, VirtualClock } from "@devts/devts/routing/testing";
import { memoryStorage, type Storage } from "@devts/devts/storage";
import { topic } from "@devts/devts/topics";
import { memory } from "@devts/devts/transport/memory";
import { workflow } from "@devts/devts/workflows";
import { seededUuids } from "../../harness/uuids.ts";
import * as observations from "./observations.ts";
import { describe } from "./observations.ts";

/** The state that a server leaves to the next one. */
export interface Stored {
  /** Time since the start of the first server, in ms. */
  readonly time: number;
  /** The values in base64, by table and key. */
  readonly tables: Record<string, Record<string, string>>;
}

/** The work of one server. */
export interface Task {
  readonly setup: string;
  readonly script: readonly string[];
  readonly stored: Stored;
  readonly isDefined: boolean;
  /** The URL of the program's database, if it has one. */
  readonly url: string | undefined;
}

/** An observation of the program. */
export interface Note {
  /** The observer, such as a job or a line of the script. */
  readonly subject: string;
  readonly text: string;
  /** `true` if each replay of a run notes it again. */
  readonly isReplayed: boolean;
}

/** The result of a task. */
export interface Report {
  /** The notes from the start of the server, and from each line of the script until the next one. */
  readonly periods: readonly (readonly Note[])[];
  readonly stored: Stored;
}

const START = Date.UTC(2030, 0, 1);
const SECOND = 1_000;
/** Number of notes in one period at which the process gives up. A loop without a pause would stop the virtual time. */
const MAX_NOTES = 10_000;

/** Stands for the modules and caches of an application. The argument of the process is its size, in MiB. */
export const ballast: readonly unknown[] = times(
  Number(Deno.args[0] ?? 0),
  () => new Array(131_072).fill(0.5),
);

/** Only a process with a small heap has it. */
declare const gc: (() => void) | undefined;

let periods: Note[][] = [];

function times<T>(length: number, make: (n: number) => T): T[] {
  return Array.from({ length }, (_, n) => make(n));
}

function note(subject: string, text: string, isReplayed = false): void {
  const count = periods.at(-1)?.push({ subject, text, isReplayed }) ?? 0;
  if (count < MAX_NOTES) return;
  console.error(`Work repeats without end: ${subject} ${text}`);
  process.exit(1);
}

/** Notes the start of a handler, and returns the function for its further notes. */
function begin(
  subject: string,
  ...first: unknown[]
): (...values: unknown[]) => void {
  note(subject, `begins ${describe(first)}`);
  return (...values) => note(subject, `notes ${describe(values)}`);
}

/** Notes how some work ends, and passes that on. */
async function observe(
  subject: string,
  work: () => unknown,
  isReplayed = false,
): Promise<unknown> {
  try {
    const value = await work();
    note(subject, `gets ${describe(value)}`, isReplayed);
    return value;
  } catch (error) {
    note(subject, `throws ${describe(error)}`, isReplayed);
    throw error;
  }
}

/** Returns the function with which a run notes the results of its steps. */
function replayed(
  run: string,
): (label: string, step: unknown) => Promise<unknown> {
  return (label, step) => observe(`${run} at ${label}`, () => step, true);
}

/** Returns a storage that starts with the rows in `tables`, and copies each commit there. */
function storageOf(tables: Stored["tables"]): Storage {
  const storage = memoryStorage();
  return {
    async open(identity) {
      const table = await storage.open(identity);
      const rows = tables[identity.name] ??= {};
      const commit = table.commit.bind(table);
      await commit(
        Object.entries(rows).map(([key, text]) => ({
          key,
          value: Uint8Array.fromBase64(text),
        })),
      );
      table.commit = (changes) => {
        for (const { key, value } of changes) {
          if (value) rows[key] = value.toBase64();
          else delete rows[key];
        }
        return commit(changes);
      };
      return table;
    },
  };
}

/** Returns the functions with which a program reads and spends time. */
function timeOf(clock: VirtualClock): Record<string, unknown> {
  return {
    START,
    now: () => START + Math.floor(clock.now()),
    sleep: (ms: number, signal?: AbortSignal) =>
      new Promise<void>((resolve, reject) => {
        signal?.throwIfAborted();
        signal?.addEventListener("abort", () => reject(signal.reason));
        clock.after(ms, resolve);
      }),
    abortIn(ms: number): AbortSignal {
      const controller = new AbortController();
      clock.after(ms, () => controller.abort());
      return controller.signal;
    },
  };
}

async function run(
  { setup, script, stored: { time, tables }, isDefined, url }: Task,
): Promise<Report> {
  periods = [[]];
  using _uuids = seededUuids(time);
  await using database = url === undefined
    ? undefined
    : await (await import("./database.ts")).Database.open(url, START);
  const clock = database?.clock ?? new VirtualClock();
  clock.tick(time);
  const random = seededRandom(time);
  const parts = nodeParts({
    cluster: "programs",
    id: "server",
    storage: database?.storage ?? storageOf(tables),
    transport: memory(),
    logLevel: "none",
  });
  const node = new Node({
    ...parts,
    incarnations: { ...parts.incarnations, first: START + time },
    clock,
    wallClock: () => START + Math.floor(clock.now()),
    // Two releases draw different numbers. In this narrow range, ids still differ, but a backoff has no jitter.
    random: () => 0.5 + random() / 1e5,
  });
  let pause = SECOND;
  let closed: Promise<unknown> = Promise.resolve();
  const seen = new Set<string>();
  const tallied: string[] = [];
  const names = {
    ...{ ...objects, jobs, topic, workflow, PermanentError, RetryLater },
    ...{ node, Buffer, begin, replayed, times, ...observations },
    // 0.6.0 lacks this entry.
    ...isDefined ? await import("@devts/devts/define") : {},
    ...database?.names,
    isFirst: (name: string) => seen.size < seen.add(name).size,
    tally: (...values: unknown[]) => void tallied.push(values.join()),
    ...timeOf(clock),
    pass: (ms: number) => void (pause = ms),
    drain: () => closed = node.drain().finally(() => node.close()),
    close: () => closed = node.close(),
    crash: () => void (pause = 0),
  };
  const code = `"use strict"; ${setup}; return [${
    script.map((line) => `() => ${line}`)
  }]`;
  const actions: (() => unknown)[] = new Function(...Object.keys(names), code)(
    ...Object.values(names),
  );
  await clock.settle(node.start());
  await clock.pass(SECOND);
  for (const [index, action] of actions.entries()) {
    periods.push([]);
    pause = SECOND;
    // Garbage must not decide how full a small heap is.
    if (typeof gc === "function") gc();
    observe(script[index] ?? "", action).catch(() => {});
    await clock.pass(pause);
    if (tallied.length > 0) {
      note("the tally", observations.digest(tallied.splice(0).sort()));
    }
  }
  await clock.settle(closed);
  // After a crash, nothing that the server does from here on counts.
  const report = structuredClone({
    periods,
    stored: { time: SECOND * Math.ceil(clock.now() / SECOND), tables },
  });
  // In a database it would count, so that server just gets no further turn.
  if (!database) await clock.settle(node.close());
  return report;
}

globalThis.addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  note("the process", `would exit with ${describe(event.reason)}`);
});

for await (const line of createInterface(process.stdin)) {
  const { id, args } = JSON.parse(line);
  const answer = await run(args).then(
    (report) => ({ report: JSON.stringify(report) }),
    (error) => ({ error: Deno.inspect(error) }),
  );
  console.log(JSON.stringify({ id, ...answer }));
}
