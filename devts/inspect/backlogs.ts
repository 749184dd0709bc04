/** Lists the work that waits in a cluster, whatever feature it waits for. */
import type { Scope } from "@devts/node";
import { databasesOf } from "@devts/node/internal";
import type { OutboxView } from "../admin/outbox.ts";
import type { QueueView } from "../admin/queues.ts";
import type { TopicView } from "../admin/topics.ts";
import type { NodeView } from "./view.ts";
import type { WorkflowView } from "../admin/workflows.ts";

/** Delay from which an alarm is overdue, in ms. Owners count with the same one. */
const OVERDUE = 10_000;

/** Work that waits in one place. */
export interface Backlog {
  readonly kind:
    | "queue"
    | "outbox"
    | "consumer"
    | "alarms"
    | "overdue"
    | "blocked";
  /** Name of the feature. */
  readonly name: string;
  readonly consumer?: string;
  /** Number of jobs, messages, alarms or runs; `null` if the feature does not answer. */
  readonly count: number | null;
  /** Time for which the oldest one has waited, in ms; `null` if it is unknown. */
  readonly wait: number | null;
}

type Objects = NodeView["objects"];

/** Returns the ready jobs of queues. */
export function queueBacklogs(queues: readonly QueueView[]): Backlog[] {
  return queues.filter(({ outbox }) => !outbox?.isOrphaned).map((
    { name, counts, stats },
  ) => ({
    kind: "queue",
    name,
    count: counts &&
      Math.max(0, (counts["waiting"] ?? 0) - (stats?.delayed ?? 0)),
    wait: stats?.oldestWait ?? 0,
  }));
}

export function outboxBacklogs(outbox: readonly OutboxView[]): Backlog[] {
  return outbox.map(({ name, waiting, refused, oldestWait }) => ({
    kind: "outbox",
    name,
    count: waiting + refused,
    wait: oldestWait,
  }));
}

export function topicBacklogs(topics: readonly TopicView[]): Backlog[] {
  return topics.filter(({ hasServer }) => hasServer).flatMap((
    { name, stats },
  ): Backlog[] =>
    stats?.consumers.map((one) => ({
      kind: "consumer",
      name,
      consumer: one.name,
      count: one.lag,
      wait: one.oldestWait,
    })) ?? [{ kind: "consumer", name, count: null, wait: null }]
  );
}

export function runBacklogs(workflows: readonly WorkflowView[]): Backlog[] {
  return workflows.flatMap(({ name, health }): Backlog[] => [
    {
      kind: "overdue",
      name,
      count: health?.overdue ?? null,
      wait: health?.delay ?? null,
    },
    { kind: "blocked", name, count: health?.blocked ?? null, wait: null },
  ]);
}

/** Returns the overdue alarms of each class. `reports` has those of all nodes. */
export function alarmBacklogs(reports: Objects): Backlog[] {
  return Array.from(
    Map.groupBy(reports, ({ name }) => name),
    ([name, all]) => ({
      kind: "alarms",
      name,
      count: all.reduce((sum, one) => sum + one.overdueAlarms, 0),
      wait: Math.max(...all.map((one) => one.alarmDelay)),
    }),
  );
}

/** Does the same, but lets the database count for the classes that have no owner at all. */
export async function storedAlarmBacklogs(
  scope: Pick<Scope, "wallClock">,
  reports: Objects,
): Promise<Backlog[]> {
  const owned = new Set(reports.flatMap((one) => one.owned ? one.name : []));
  const counted = alarmBacklogs(reports);
  if (counted.every(({ name }) => owned.has(name))) return counted;
  const now = scope.wallClock();
  const answers = await Promise.all(
    databasesOf(scope).map(({ backend }) =>
      backend.countAlarms?.("", [[1, now - OVERDUE]]) ?? []
    ),
  );
  const stored = new Map(answers.flat());
  return counted.map((backlog) => {
    const [[count, due] = [0, 0]] = stored.get(backlog.name) ?? [];
    return count === 0 || owned.has(backlog.name)
      ? backlog
      : { ...backlog, count, wait: now - due };
  });
}
