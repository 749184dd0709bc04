/** Redacts the view of a cluster. Of the data of users, it has only what errors and warnings quote. */
import type { ClusterView } from "../cluster.ts";
import type { Source } from "./source.ts";

export async function overview(source: Source): Promise<ClusterView> {
  const cluster = await source.inspector.read();
  if (!source.redact) return cluster;
  const { nodes, queues = [], topics = [], workflows = [] } = cluster;
  const text = (feature: string, error: string): string =>
    source.values(feature).text("error", error);
  return {
    ...cluster,
    nodes: nodes.map(({ view, ...node }) => ({
      ...node,
      view: view &&
        {
          ...view,
          warnings: view.warnings.map((one) => ({
            ...one,
            message: text("", one.message),
          })),
        },
    })),
    queues: queues.map((queue) => ({
      ...queue,
      failed: queue.failed.map(({ error, ...job }) => ({
        ...job,
        error: text(queue.name, error),
      })),
      ...queue.outbox?.problem &&
        {
          outbox: {
            ...queue.outbox,
            problem: text(queue.name, queue.outbox.problem),
          },
        },
    })),
    topics: topics.map(({ stats, outboxProblem, ...topic }) => ({
      ...topic,
      outboxProblem: outboxProblem && text(topic.name, outboxProblem),
      stats: stats &&
        {
          ...stats,
          consumers: stats.consumers.map((one) => ({
            ...one,
            error: text(topic.name, one.error),
          })),
        },
    })),
    workflows: workflows.map((one) =>
      one.outbox ? { ...one, outbox: text(one.name, one.outbox) } : one
    ),
  };
}
