/** Describes what a program sees, without times and without the wording of the errors of devts. */
import { createHash } from "node:crypto";
import type { JobFilter, Jobs } from "@devts/devts/jobs";
import type { Topic } from "@devts/devts/topics";
import type { Workflow } from "@devts/devts/workflows";

/** Returns one line with a value, its class, and all its enumerable properties. */
export function describe(value: unknown): string {
  if (typeof value !== "object" || value === null) return Deno.inspect(value);
  if (value instanceof Date) return `Date(${value.getTime()})`;
  const kind = value.constructor?.name;
  if (
    value instanceof Map || value instanceof Set || value instanceof Uint8Array
  ) {
    return `${kind}${describe([...value])}`;
  }
  const properties: Record<string, unknown> = { ...value };
  if (value instanceof Error) {
    for (const hidden of ["name", "cause", "code", "statusCode"]) {
      const field: unknown = Reflect.get(value, hidden);
      if (field !== undefined) properties[hidden] = field;
    }
    properties.message = ownPart(value.message);
  }
  const entries = Object.entries(properties).map(([name, one]) =>
    /^\d+$/.test(name) ? describe(one) : `${name}: ${describe(one)}`
  );
  if (Array.isArray(value)) return `[${entries.join(", ")}]`;
  return `${kind === "Object" ? "" : kind}{ ${entries.sort().join(", ")} }`;
}

/** Returns the part of an error's message that the program has written. */
function ownPart(message: string): string {
  return /boom \d+/.exec(message)?.[0] ?? (message && "…");
}

/** Sorts the items of a list whose order can depend on random ids. */
function sorted(items: readonly unknown[]): unknown[] {
  return items.toSorted((a, b) => describe(a) < describe(b) ? -1 : 1);
}

/** Reads the jobs of a queue. */
export async function allJobs(queue: Jobs<unknown, unknown>): Promise<unknown> {
  const all: unknown[] = [];
  for (
    const list of ["waiting", "running", "done", "failed", "cancelled"] as const
  ) {
    for await (const job of queue.list(list)) {
      const { state, data, result, progress, attempts } = job;
      const error = ownPart(job.error);
      all.push({ list, state, data, result, progress, attempts, error });
    }
  }
  return { jobs: sorted(all), counts: await queue.counts() };
}

/** Reads the messages of a topic, and the dead letters of its consumer. */
export async function allMessages(events: Topic<unknown>): Promise<unknown> {
  return {
    messages: await Array.fromAsync(
      events.read({ from: "start", follow: false }),
      ({ position, key, id, data }) => ({ position, key, id, data }),
    ),
    failed: await Array.fromAsync(
      events.consumer("all").failed(),
      ({ position, attempts, error }) => [position, attempts, ownPart(error)],
    ),
    lag: (await events.stats()).consumers[0]?.lag,
  };
}

/** Reads the runs of a workflow. */
export async function allRuns(
  runs: Workflow<unknown, unknown>,
): Promise<unknown> {
  const all: unknown[] = [];
  for (
    const list of ["running", "blocked", "done", "failed", "cancelled"] as const
  ) {
    for await (const { id } of runs.list(list)) {
      const run = await runs.get(id);
      if (run === null) continue;
      const { state, input, result, progress, unread } = run;
      const error = run.error && [run.error.name, ownPart(run.error.message)];
      const steps = run.steps
        .map((
          step,
        ) => [step.name, step.kind, step.state, step.attempts, step.result]);
      all.push({ list, state, input, result, progress, unread, error, steps });
    }
  }
  return sorted(all);
}

/** Returns the length and a hash of a list that is too long to print. */
export function digest(items: readonly string[]): string {
  const hash = createHash("sha256").update(items.join("\n")).digest("hex");
  return `${items.length} items, hash ${hash.slice(0, 8)}`;
}

/** Reads a queue with many jobs. */
export async function backlogOf(
  queue: Jobs<unknown, unknown>,
): Promise<unknown> {
  const all: Record<string, string> = {};
  for (const list of ["waiting", "done", "failed", "cancelled"] as const) {
    const jobs = await Array.fromAsync(
      queue.list(list),
      ({ data, attempts, result }) =>
        `${data} ${attempts} ${result && describe(result)}`,
    );
    all[list] = digest(jobs.sort());
  }
  return { ...all, counts: await queue.counts() };
}

/** Returns the id of the job at an index of a list, or one that no job has. */
export async function idAt(
  queue: Jobs<unknown, unknown>,
  list: JobFilter,
  index: number,
): Promise<string> {
  for await (const { id } of queue.list(list)) if (index-- === 0) return id;
  return "none";
}

/** Adds up the results of many calls, and counts those that fail. */
export async function sumOf(
  calls: readonly Promise<number>[],
): Promise<unknown> {
  const total = { sum: 0, failed: 0 };
  for (const call of await Promise.allSettled(calls)) {
    if (call.status === "fulfilled") total.sum += call.value;
    else total.failed++;
  }
  return total;
}
