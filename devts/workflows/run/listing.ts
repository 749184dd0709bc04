/** Lists the runs of a partition on its owner, from their heads alone. */
import { compareText, LANE, quoted } from "@devts/node/internal";
import { countFitting } from "../../work/fitting.ts";
import {
  checkVersion,
  HEAD,
  type Head,
  type Range,
  RUN,
  summaryOf,
} from "../rows.ts";
import type { RunSummary } from "../types.ts";
import type { WorkflowContext } from "./context.ts";

/** Maximum number of summaries in a reply. */
const PAGE = 32;

/** A key with its alarm. It has no summary if the run itself must be asked, and `null` if there is no run. */
export type Listed = readonly [
  key: string,
  alarm: number,
  summary?: RunSummary | null,
];

/** A place in the list of the latest alarms. `time` is an alarm without its lane. */
export interface Place {
  readonly time: number;
  readonly partition: number;
  readonly key: string;
}

/** Asks an owner for the summaries of some `entries`, or for the latest alarms that outboxes hide from the storage. */
export type Lookup =
  | { readonly entries: readonly Listed[] }
  | { readonly hiddenAfter: Place; readonly limit: number };

/** Orders places by falling time, then by partition and key. */
export function comparePlaces(a: Place, b: Place): number {
  return b.time - a.time || a.partition - b.partition ||
    compareText(a.key, b.key);
}

/** Answers a lookup for the alarms in a range. */
export async function lookUp(
  context: WorkflowContext,
  partition: number,
  [from, until]: Range,
  lookup: Lookup,
): Promise<readonly Listed[]> {
  if ("entries" in lookup) {
    return await withSummaries(context, partition, lookup.entries);
  }
  return (await context.lanes.hidden(partition))
    .filter(([, alarm]) => alarm >= from && alarm <= until)
    .map(([key, alarm]) => ({ time: alarm % LANE, partition, key, alarm }))
    .filter((place) => comparePlaces(place, lookup.hiddenAfter) > 0)
    .sort(comparePlaces).slice(0, lookup.limit)
    .map(({ key, alarm }) => [key, alarm]);
}

/** Returns the summary of a run from the decoded row of its head; `null` without one. */
export function summaryIn(
  key: string,
  alarm: number,
  row: unknown,
): RunSummary | null {
  // The name of a row tells its type.
  const [id, head] = [key.slice(RUN.length), row as Head | undefined];
  if (!head) return null;
  checkVersion(`the run ${quoted(id)}`, head.version);
  return summaryOf(id, head, alarm);
}

/** Returns the first entries of a page of the index, with the summaries of the runs that are not in memory. */
export async function withSummaries(
  { lanes, payloads, scope: { codec } }: WorkflowContext,
  partition: number,
  entries: readonly Listed[],
): Promise<readonly Listed[]> {
  async function add([key, alarm]: Listed): Promise<Listed> {
    const row = await lanes.peek(partition, key, HEAD);
    if (!row) return [key, alarm];
    return [key, alarm, summaryIn(key, row.alarm, row.value)];
  }
  const all = await Promise.all(entries.slice(0, PAGE).map(add));
  const sizeOf = (entry: Listed): number => codec.encode(entry).length;
  return all.slice(0, countFitting(all, payloads.max, sizeOf));
}
