/** Reads jobs for the dashboard. */
import { FILTERS } from "../../jobs/options.ts";
import type { FailedAttempt } from "../../jobs/rows.ts";
import type { Job } from "../../jobs/types.ts";
import { checkChoice } from "../../work/attempts/checks.ts";
import type { RunParent } from "../../work/children.ts";
import { failedAncestor } from "./runs.ts";
import {
  numberOf,
  PAGE,
  type Page,
  type Query,
  Refusal,
  type Source,
  TIMEOUT,
} from "./source.ts";
import { BRIEF, FULL, type Values } from "./values.ts";

/** A job whose values are JSON, or empty strings. */
export interface JobLine extends Job<string, string> {
  readonly progress: string;
}

export interface JobStory extends JobLine {
  readonly failures: readonly FailedAttempt[];
  /** The run that has failed with it. A retry of that also retries the job. */
  readonly failedRun: RunParent | null;
}

/** Lists the jobs in a state, the newest first. */
export async function jobs(
  source: Source,
  { name, state, after }: Query,
): Promise<Page<JobLine>> {
  checkChoice("the state", state, FILTERS);
  const ask = await source.inspector.queues.open(name, TIMEOUT);
  const list = async (
    cursor: string,
    limit: number,
  ): Promise<[found: Job<unknown, unknown>[], end: string]> => {
    const found = await ask("list", {
      state,
      options: { limit },
      before: cursor ? numberOf(cursor) : null,
    });
    return [found, String(found.at(-1)?.position)];
  };
  const [found, end] = await list(after, PAGE);
  // Large jobs fill a reply early, so a short page need not be the last one.
  const hasMore = found.length > 0 && (await list(end, 1))[0].length > 0;
  return {
    items: found.map((job) => lineOf(source.values(name), job, BRIEF)),
    next: hasMore ? end : null,
  };
}

export async function job(
  source: Source,
  { name, id }: Query,
): Promise<JobStory> {
  const ask = await source.inspector.queues.open(name, TIMEOUT);
  const found = await ask("get", { id, hasFailures: true });
  if (!found) throw new Refusal(404, "There is no such job.");
  const values = source.values(name);
  return {
    ...lineOf(values, found, FULL),
    failures: (found.failures ?? []).map((
      [attempt, ended, error],
    ) => [attempt, ended, values.text("error", error)]),
    failedRun: await failedAncestor(source, found),
  };
}

function lineOf(
  values: Values,
  job: Job<unknown, unknown>,
  max: number,
): JobLine {
  return {
    ...job,
    data: values.of("data", job.data ?? undefined, max),
    result: values.of("result", job.result ?? undefined, max),
    progress: values.of("progress", job.progress ?? undefined, max),
    error: values.text("error", job.error),
  };
}
