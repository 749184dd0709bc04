/** The rows that wait in the outbox of the database, as the command line and the dashboard see them. */
import type { Scope } from "@devts/node";
import {
  type Backlog,
  backlogReader,
  describeBacklog,
  titleOfBacklog,
} from "@devts/node/internal";
import { within } from "./within.ts";

/** The rows of one feature. Its `name` includes the cluster, if that is not the own one. */
export interface OutboxView extends Omit<Backlog, "cluster"> {
  /** Their problem and its remedy, or `null`. */
  readonly problem: string | null;
}

/** Returns the backlogs, or none if no server has a database. `timeout` is in ms. */
export async function readOutbox(
  scope: Pick<Scope, "cluster">,
  timeout: number,
): Promise<OutboxView[]> {
  return (await backlogReader(scope).any(timeout)).map((backlog) => ({
    ...backlog,
    name: titleOfBacklog(backlog, scope.cluster),
    problem: describeBacklog(backlog, scope.cluster),
  }));
}

/** Returns the backlogs, or none if they cannot be read in time. */
export async function tryOutbox(
  scope: Pick<Scope, "cluster" | "clock">,
  timeout: number,
): Promise<OutboxView[]> {
  return await within(scope.clock, timeout, readOutbox(scope, timeout)) ?? [];
}

/** Returns the backlogs of one kind of feature by name. */
export function ofKind(
  outbox: readonly OutboxView[],
  kind: Backlog["kind"],
): ReadonlyMap<string, OutboxView> {
  return new Map(
    outbox.filter((one) => one.kind === kind).map((one) => [one.name, one]),
  );
}
