import { noteOf } from "../../admin/columns.ts";
import type { ClusterView } from "../cluster.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements } from "./elements.ts";
import { outboxProblems, type PageFeatures } from "./features.ts";
import type { Problem } from "./problems.ts";
import type { QueueView } from "../../admin/queues.ts";

/** Returns the function that shows queues and failed jobs, and returns the problems with them. */
export function pageQueues(
  { find, make, counted, time }: PageElements,
  features: PageFeatures,
): (cluster: ClusterView) => Problem[] {
  /** The failed jobs that are shown. While they stay the same, so do their buttons and selected text. */
  let shown = "";

  function showQueues(queues: readonly QueueView[]): void {
    const readyOf = ({ counts, stats }: QueueView): number =>
      Math.max(0, (counts?.["waiting"] ?? 0) - (stats?.delayed ?? 0));
    features.table("queues", queues, {
      queue: ({ name, counts, stats, outbox }) =>
        features.title(
          name,
          stats?.paused ? "paused" : noteOf(!outbox?.isOrphaned, counts),
        ),
      ready: (one) => one.counts && readyOf(one),
      oldest: (one) =>
        one.stats && readyOf(one) > 0 ? time(one.stats.oldestWait) : null,
      delayed: ({ stats }) => stats?.delayed,
      running: ({ counts }) => counts && (counts["running"] ?? 0),
      failed: ({ counts }) => counts && (counts["failed"] ?? 0),
      "jobs/s": ({ name, counts }) =>
        counts && features.rate(`queue ${name}`, counts["ended"] ?? 0),
      ...queues.some(({ outbox }) => outbox) &&
        { outbox: ({ outbox }) => outbox?.count ?? 0 },
    });
  }

  function showFailed(queues: readonly QueueView[], canRetry: boolean): void {
    const jobs = queues.flatMap(({ name, failed }) =>
      failed.map((job) => ({ ...job, name }))
    );
    features.table("failed", jobs, {
      queue: ({ name }) => make("b", "name", name),
      "failed job": ({ id }) => make("span", "", id),
      error: ({ error }) => features.error(error),
      "": ({ name, id }) =>
        Object.assign(retryButton(name, id), { hidden: !canRetry }),
    });
  }

  function retryButton(queue: string, id: string): PageElement {
    const route = (): string =>
      `retry/${encodeURIComponent(queue)}/${encodeURIComponent(id)}`;
    return features.retryButton("Retry", route, (button) => {
      button.textContent = "Retried";
      // It may fail again before the next view.
      shown = "";
    });
  }

  function problemsOf({ name, counts, failed, outbox }: QueueView): Problem[] {
    if (outbox?.isOrphaned) return [];
    const queue = ["The queue ", make("b", "name", name)];
    if (counts === null) return [features.noAnswer("queue", name)];
    const { failed: count = 0 } = counts;
    if (count === 0) return [];
    const more = count > failed.length
      ? `; ${failed.length} are below, and "devts jobs list ${name} failed" has all`
      : "";
    const text = ` has ${counted(count, "failed job")}${more}`;
    return [{ isSevere: false, parts: [...queue, text] }];
  }

  return ({ queues = [], canRetry = false }) => {
    find("queues-section").hidden = queues.length === 0;
    showQueues(queues);
    const failed = JSON.stringify(
      queues.map(({ name, failed }) => [name, failed]),
    );
    if (failed !== shown) showFailed(queues, canRetry);
    shown = failed;
    const inOutbox = queues.flatMap((one) =>
      outboxProblems(one.outbox?.problem)
    );
    return [...inOutbox, ...queues.flatMap(problemsOf)];
  };
}
