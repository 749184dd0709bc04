/** Finds the problems of queues, topics, workflows and the storage. */
import type { QueueView } from "../../../admin/queues.ts";
import type { TopicView } from "../../../admin/topics.ts";
import type { WorkflowView } from "../../../admin/workflows.ts";
import type { ClusterView } from "../../cluster.ts";
import { capitalized, counted, time } from "./format.ts";
import type { Problem } from "./problems.ts";
import { hrefOf } from "./routes.ts";

/** Age of its oldest message from which a consumer is a problem, in ms. */
const LATE = 600_000;

export function workProblems(
  { nodes, queues = [], topics = [], workflows = [], unused = [] }: ClusterView,
): Problem[] {
  const inOutbox = [
    ...queues.map(({ outbox }) => outbox?.problem),
    ...topics.map(({ outboxProblem }) => outboxProblem),
    ...workflows.map(({ outbox }) => outbox),
  ];
  // All servers of a database report the same snapshot.
  const snapshots = nodes.flatMap(({ view }) => view?.oldSnapshot ?? []).slice(
    0,
    1,
  );
  return [
    ...inOutbox.flatMap((text): Problem[] =>
      text
        ? [{ isSevere: true, symptom: "delay", parts: [capitalized(text)] }]
        : []
    ),
    ...[...unused, ...snapshots].map((text) => ({
      isSevere: false,
      parts: [capitalized(text)],
    })),
    ...workflows.flatMap(ofWorkflow),
    ...queues.flatMap(ofQueue),
    ...topics.flatMap(ofTopic),
  ];
}

function noAnswer(
  noun: "queue" | "topic" | "workflow",
  name: string,
): Problem[] {
  const parts = [
    `The ${noun} `,
    { name, href: hrefOf(`${noun}s`, name) },
    " does not answer",
  ];
  return [{
    isSevere: true,
    symptom: "unavailable",
    transient: `silent ${name}`,
    parts,
  }];
}

function ofQueue(
  { name, counts, outbox }: QueueView,
): Problem[] {
  if (outbox?.isOrphaned) return [];
  if (counts === null) return noAnswer("queue", name);
  const failed = counts["failed"] ?? 0;
  const href = hrefOf("queues", name, "", { state: "failed" });
  const parts = [
    "The queue ",
    { name, href },
    ` has ${counted(failed, "failed job")}`,
  ];
  // A run may handle a failure between the count and the list.
  return failed > 0
    ? [{ isSevere: false, parts, transient: `failed ${name}` }]
    : [];
}

function ofTopic({ name, hasServer, stats }: TopicView): Problem[] {
  if (!stats) return hasServer ? noAnswer("topic", name) : [];
  const problems: Problem[] = [];
  for (const one of stats.consumers) {
    const consumer = { name: one.name, href: hrefOf("topics", name, one.name) };
    const add = (isSevere: boolean, text: string): number =>
      problems.push({
        isSevere,
        parts: ["The consumer ", consumer, " of ", {
          name,
          href: hrefOf("topics", name),
        }, text],
      });
    const share = Math.floor(100 * one.bytes / stats.maxBytes);
    const advice = one.error ? "" : "; start or add workers, or remove it";
    if (share >= 50) {
      add(
        true,
        ` needs ${share} % of maxBytes, and publishing fails at 100 %${advice}`,
      );
    } else if (one.oldestWait >= LATE) {
      add(false, ` is ${time(one.oldestWait)} behind${advice}`);
    }
    if (one.failed > 0) {
      add(false, ` has ${counted(one.failed, "dead letter")}`);
    }
  }
  return problems;
}

function ofWorkflow({ name, hasServer, health }: WorkflowView): Problem[] {
  if (!health) return noAnswer("workflow", name);
  const remedy = hasServer
    ? "start servers that execute runs, or add some"
    : "no server has it";
  const advice = {
    blocked:
      ": its code no longer matches the stored steps. Roll the deploy back, or fix it",
    failed: "",
    overdue: `, for up to ${time(health.delay)}: ${remedy}`,
  };
  return (["blocked", "failed", "overdue"] as const).filter((state) =>
    health[state] > 0
  ).map((state) => ({
    isSevere: state !== "failed",
    parts: [
      "The workflow ",
      { name, href: hrefOf("workflows", name, "", { state }) },
      ` has ${counted(health[state], `${state} run`)}${advice[state]}`,
    ],
    ...state === "overdue" && { symptom: "delay" },
    // The count includes children whose parents are about to handle the failure.
    ...state === "failed" && { transient: `failed ${name}` },
  }));
}
