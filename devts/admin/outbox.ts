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

/** Returns the backlogs of one kind of feature by name. What `once` has published only adds its problem, as it is no work for that feature. */
export function ofKind(
  outbox: readonly OutboxView[],
  kind: Backlog["kind"],
): ReadonlyMap<string, OutboxView> {
  const own = outbox.filter((one) => one.kind === kind);
  const all = new Map<string, OutboxView>();
  for (const one of own) if (!one.publisher) all.set(one.name, one);
  for (const { publisher: name, problem } of own) {
    if (!name || !problem) continue;
    const other = all.get(name);
    all.set(name, {
      ...other ?? { kind, name, waiting: 0, oldestWait: 0, refused: 0 },
      problem: other?.problem ? `${other.problem}; ${problem}` : problem,
    });
  }
  return all;
}
