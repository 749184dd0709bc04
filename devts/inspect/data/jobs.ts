/** Reads jobs for the dashboard. */
import { FILTERS } from "../../jobs/options.ts";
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
  /** The run that has failed with it. A retry of that also retries the job. */
  readonly failedRun: RunParent | null;
}

/** Lists the jobs in a state, the newest first. */
export async function jobs(
  source: Source,
  { name, state, after }: Query,
): Promise<Page<JobLine>> {
  checkChoice("the state", state, FILTERS);
  const offset = numberOf(after);
  const ask = await source.inspector.queues.open(name, TIMEOUT);
  const list = (
    offset: number,
    limit: number,
  ): Promise<Job<unknown, unknown>[]> =>
    ask("list", { state, options: { newestFirst: true, offset, limit } });
  const found = await list(offset, PAGE);
  // Large jobs fill a reply early, so a short page need not be the last one.
  const end = offset + found.length;
  const hasMore = found.length > 0 && (await list(end, 1)).length > 0;
  return {
    items: found.map((job) => lineOf(source.values(name), job, BRIEF)),
    next: hasMore ? String(end) : null,
  };
}

export async function job(
  source: Source,
  { name, id }: Query,
): Promise<JobStory> {
  const ask = await source.inspector.queues.open(name, TIMEOUT);
  const found = await ask("get", { id });
  if (!found) throw new Refusal(404, "There is no such job.");
  return {
    ...lineOf(source.values(name), found, FULL),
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
