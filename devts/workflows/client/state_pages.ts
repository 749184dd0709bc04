/**
 * Pages through the runs of a workflow without labels, whose only index is that of alarms. The alarm of a run that has
 * ended follows from its end. That of an open run moves with each step, so a page reads all open runs and sorts them.
 * If they are too many, pages follow the moving alarms, and are partial.
 */
import { Buffer } from "node:buffer";
import { LANE } from "@devts/node/internal";
import { partitionOf, SearchError } from "@devts/node/objects/internal";
import { HANDLED, isSelected, type Range, rangeOf, RUN } from "../rows.ts";
import type { WorkflowContext } from "../run/context.ts";
import { comparePlaces, type Place } from "../run/listing.ts";
import type { RunFilter, RunPage } from "../types.ts";
import { readLatest, TOP } from "./latest.ts";
import type { RunIndex } from "./run_index.ts";

/** Has the order, which is by start or by alarm, then a time and an id in base64url. No cursor of labels has a dot. */
const CURSOR = /^([sa])(\d{1,14})\.([\w-]+)$/;
/** Factor by which the number of sorted runs may grow while a caller reads their pages. */
const GROWTH = 2;

/** The states within which an alarm moves. An overdue run that takes a step is no longer overdue. */
export const MOVING: readonly RunFilter[] = ["running", "blocked"];
const OPEN: readonly RunFilter[] = [...MOVING, "overdue"];

export interface StateContext extends WorkflowContext {
  readonly index: RunIndex;
  readonly hasLabels: boolean;
}

/** Returns the error of a search among more open runs than the index of alarms can list completely. */
export function tooManyOpen(
  { scope, rules, hasLabels }: StateContext,
  filter: RunFilter,
): SearchError {
  const what =
    `Cannot search "${scope.name}": results could be missing, as more than ${rules.maxSorted} runs are ${filter}`;
  return hasLabels
    ? new SearchError(
      "incomplete",
      `${what} and their labels are not complete. Start again later, or pass \`partial: true\``,
    )
    : new SearchError(
      "index",
      `${what} and they have no index. Give the workflow the option \`labels\`, which may be () => ({}), or pass \`partial: true\``,
    );
}

export function isStateCursor(cursor: string | null): boolean {
  return CURSOR.test(cursor ?? "");
}

/** Returns up to `limit` runs in a state, the newest first. */
export async function pageInState(
  { scope, rules, index }: StateContext,
  filter: RunFilter,
  limit: number,
  cursor: string | null,
): Promise<RunPage> {
  const what = `Cannot search "${scope.name}": `;
  const [, order, time, id = ""] = CURSOR.exec(cursor ?? "") ?? [];
  if (cursor && !order) {
    throw new TypeError(`${what}after must be the \`next\` of a page`);
  }
  const [now, parts] = [scope.wallClock(), await index.partitions()];
  const placeOf = (time: number, key: string): Place => ({
    time,
    partition: partitionOf(key, parts),
    key,
  });
  const top = { ...TOP, time: rangeOf(filter, now)[1] % LANE };
  const after = order
    ? placeOf(
      Number(time) % LANE,
      RUN + Buffer.from(id, "base64url").toString(),
    )
    : TOP;
  const start = order === "a" ? after : top;
  const ranges = (filter === "failed" ? [filter, HANDLED] as const : [filter])
    .map((lane) => rangeOf(lane, now)).map((
      [from],
    ): Range => [from, from + start.time]);
  const maySort = OPEN.includes(filter) && order !== "a";
  const count = maySort
    ? Math.max(limit, rules.maxSorted) * (order ? GROWTH : 1)
    : limit;
  const { found, isPeeked } = await readLatest(index, ranges, start, count + 1);
  const isSorted = maySort && found.length <= count;
  if (order === "s" && !isSorted) {
    throw new RangeError(
      `${what}too many runs have started since the first page; start again without \`after\``,
    );
  }
  const entries = (isSorted ? found : found.slice(0, limit)).map(({ entry }) =>
    entry
  );
  // An outdated replica can list a run twice, or in an earlier state.
  const runs = [...new Set(await index.summaries(entries, isPeeked))]
    .filter((run) => run !== null).filter((run) => isSelected(run, filter, now))
    .map((run) => ({ ...run, labels: {} }));
  if (!isSorted) {
    const isPartial = MOVING.includes(filter);
    return { items: runs, next: cursorOf("a", found, limit), isPartial };
  }
  const sorted = runs.map((run) => ({
    ...placeOf(Math.floor(run.started), RUN + run.id),
    run,
  }))
    .filter((place) => comparePlaces(place, after) > 0).sort(comparePlaces);
  return {
    items: sorted.slice(0, limit).map(({ run }) => run),
    next: cursorOf("s", sorted, limit),
    isPartial: false,
  };
}

function cursorOf(
  order: string,
  places: readonly Place[],
  limit: number,
): string | null {
  const last = places.length > limit && places[limit - 1];
  if (!last) return null;
  const id = Buffer.from(last.key.slice(RUN.length)).toString("base64url");
  return `${order}${last.time}.${id}`;
}
