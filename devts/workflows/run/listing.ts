/** Lists the runs of a partition on its owner, from their heads alone. */
import { quoted } from "@devts/node/internal";
import { countFitting } from "../../work/fitting.ts";
import { checkVersion, HEAD, type Head, RUN, summaryOf } from "../rows.ts";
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

/** Returns the first entries of a page of the index, with the summaries of the runs that are not in memory. */
export async function withSummaries(
  { lanes, payloads, scope: { codec } }: WorkflowContext,
  partition: number,
  entries: readonly Listed[],
): Promise<readonly Listed[]> {
  async function add([key, alarm]: Listed): Promise<Listed> {
    const row = await lanes.peek(partition, key, HEAD);
    if (!row) return [key, alarm];
    // The name of a row tells its type.
    const [id, head] = [key.slice(RUN.length), row.value as Head | undefined];
    if (!head) return [key, alarm, null];
    checkVersion(`the run ${quoted(id)}`, head.version);
    return [key, alarm, summaryOf(id, head, row.alarm)];
  }
  const all = await Promise.all(entries.slice(0, PAGE).map(add));
  const sizeOf = (entry: Listed): number => codec.encode(entry).length;
  return all.slice(0, countFitting(all, payloads.max, sizeOf));
}
