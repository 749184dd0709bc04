/** Counts the runs that need attention. A database counts them itself, so that works while no server executes runs. */
import type { Scope } from "@devts/node";
import { databasesOf } from "@devts/node/internal";
import { FEATURE, type Range, rangeOf } from "../rows.ts";

/** The runs of a workflow that need attention. */
export interface Health {
  readonly failed: number;
  readonly blocked: number;
  readonly overdue: number;
  /** Time for which the most overdue run has waited for a server, in ms. */
  readonly delay: number;
}

export const HEALTHY: Health = { failed: 0, blocked: 0, overdue: 0, delay: 0 };

/** The number of alarms in a range, and the lowest one. */
export type Count = readonly [count: number, lowest: number];

/** Returns the ranges whose counts {@linkcode healthOf} takes. */
export function rangesAt(now: number): Range[] {
  return (["failed", "blocked", "overdue"] as const)
    .map((filter) => rangeOf(filter, now));
}

export function healthOf(counts: readonly Count[], now: number): Health {
  const [[failed] = [0], [blocked] = [0], [overdue, due] = [0, 0]] = counts;
  return { failed, blocked, overdue, delay: overdue > 0 ? now - due : 0 };
}

/** Returns all workflows in the databases of a node, also those that no server has. */
export async function storedHealth(scope: Scope): Promise<Map<string, Health>> {
  const [now, suffix] = [scope.wallClock(), `/${FEATURE}`];
  const all = await Promise.all(
    databasesOf(scope).map(({ backend }) =>
      backend.countAlarms?.(suffix, rangesAt(now)) ?? []
    ),
  );
  return new Map(
    all.flat().map((
      [name, counts],
    ) => [name.slice(0, -suffix.length), healthOf(counts, now)]),
  );
}
