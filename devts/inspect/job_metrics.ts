/**
 * Metrics of the queues of a node. Only the owner of a queue reports its jobs, and each worker its own
 * attempts, so that a sum over all nodes counts everything once. The outbox has no owner, so each node
 * with a database reports all of it.
 */
import type { Backlog, BacklogReader } from "@devts/node/internal";
import type { Clock } from "@devts/routing";
import {
  type AttemptMetrics,
  DURATION_BOUNDS,
} from "../work/attempts/metrics.ts";
import type { AnyQueue } from "../jobs/admin/registry.ts";
import type { JobStatus, QueueStats } from "../jobs/types.ts";
import { counter, family, gauge, type Sample } from "./prometheus.ts";
import { within } from "../admin/within.ts";

/** Time for the figures of a queue, in ms. Prometheus gives a scrape 10 s. */
const TIMEOUT = 3_000;
const STATES: readonly JobStatus[] = [
  "ready",
  "delayed",
  "running",
  "done",
  "failed",
  "cancelled",
];

/** Returns the metrics of queues. One that does not answer in time has no gauges. */
export async function jobMetrics(
  queues: ReadonlyMap<string, AnyQueue>,
  clock: Clock,
): Promise<string> {
  const all = [...queues];
  const answers = await Promise.all(all.map(async ([name, queue]) => {
    const isOwner = queue.counters.ownedPartitions > 0;
    const stats = isOwner ? await within(clock, TIMEOUT, queue.stats()) : null;
    return stats ? [[name, stats] as const] : [];
  }));
  const owned = answers.flat();
  const each = (value: (stats: QueueStats) => number): Sample[] =>
    owned.map(([queue, stats]) => [{ queue }, value(stats)]);
  return [
    gauge(
      "jobs",
      "Jobs by state, in the queues that this node owns.",
      owned.flatMap(([queue, stats]) => {
        // A failure that a workflow has handled must raise no alert.
        const { handled = 0 } = stats;
        const counts = { ...stats, handled, failed: stats.failed - handled };
        const states = handled > 0 ? [...STATES, "handled" as const] : STATES;
        return states.map((state): Sample => [{ queue, state }, counts[state]]);
      }),
    ),
    gauge(
      "jobs_oldest_wait_seconds",
      "Time for which the oldest ready job has waited for a worker.",
      each(({ oldestWait }) => oldestWait / 1_000),
    ),
    gauge(
      "jobs_paused",
      "1 while the queue is paused.",
      each(({ paused }) => Number(paused)),
    ),
    counter(
      "job_attempts",
      "Attempts of the workers of this node, by outcome.",
      all.flatMap(([queue, { metrics }]) =>
        Object.entries(metrics.ends).map((
          [outcome, count],
        ): Sample => [{ queue, outcome }, count])
      ),
    ),
    family(
      "histogram",
      "devts_job_duration_seconds",
      "Duration of the attempts of the workers of this node.",
      all.flatMap(([queue, { metrics }]) =>
        durationSamples({ queue }, metrics)
      ),
    ),
  ].join("");
}

/** Returns the metrics of the outbox, with zeros for the named queues. There are none if the database does not answer. */
export async function outboxMetrics(
  reader: BacklogReader,
  cluster: string,
  names: Iterable<string>,
  clock: Clock,
): Promise<string> {
  const found = reader.hasOwn && await within(clock, TIMEOUT, reader.own());
  if (!found) return "";
  const empty = [...names].filter((name) =>
    !found.some((one) => one.cluster === cluster && one.name === name)
  ).map((name) => ({ cluster, name, waiting: 0, refused: 0, oldestWait: 0 }));
  const all = [...found.filter((one) => !one.publisher), ...empty];
  const published = found.flatMap(({ publisher, ...one }) =>
    publisher ? [{ ...one, name: publisher }] : []
  );
  const labelsOf = (backlog: Pick<Backlog, "cluster" | "name">): Sample[0] => ({
    queue: backlog.name,
    ...backlog.cluster !== cluster && { "unknown_cluster": backlog.cluster },
  });
  return gauge(
    "outbox_jobs",
    "Committed jobs that their queue has not taken: they wait, or it has refused them.",
    all.flatMap((one) =>
      (["waiting", "refused"] as const).map((state): Sample => [
        { ...labelsOf(one), state },
        one[state],
      ])
    ),
  ) + gauge(
    "outbox_oldest_wait_seconds",
    "Time for which the oldest row has waited in the outbox.",
    Array.from(
      Map.groupBy(
        [...published, ...all],
        (one) => `${one.cluster}\0${one.name}`,
      ).values(),
      ([one, other]): Sample => [
        one ? labelsOf(one) : {},
        Math.max(one?.oldestWait ?? 0, other?.oldestWait ?? 0) / 1_000,
      ],
    ),
  ) + gauge(
    "outbox_once_rows",
    "Commits of once() whose items the queue, topic or workflow of their handler has not taken.",
    published.map((one) => [labelsOf(one), one.waiting]),
  );
}

/** Returns the samples of a histogram of attempts. */
export function durationSamples(
  labels: Sample[0],
  metrics: AttemptMetrics,
): Sample[] {
  let count = 0;
  const buckets = DURATION_BOUNDS.map((bound, at): Sample => {
    const le = bound === Infinity ? "+Inf" : String(bound / 1_000);
    return [{ ...labels, le }, count += metrics.durations[at] ?? 0, "_bucket"];
  });
  return [
    ...buckets,
    [labels, metrics.totalDuration / 1_000, "_sum"],
    [labels, count, "_count"],
  ];
}
