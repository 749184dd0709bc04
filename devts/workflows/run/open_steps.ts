/** Tells which receipts of `once` a workflow still needs. */
import type { Subject } from "@devts/node/internal";
import type { Objects } from "@devts/node/objects";
import { tagOf } from "../../work/attempts/receipts.ts";
import { RUN } from "../rows.ts";
import type { Runner } from "./runner.ts";

/** Number of runs that are loaded at the same time. */
const AT_ONCE = 16;
/** Sorts after all rows of a run, so that a page has none. */
const LAST = "\uffff";

/** Says for each step whether its run can still execute it. A receipt has the id of the run, and the tag of its nonce. */
export async function areOpen(
  runners: Objects<Runner>,
  steps: readonly Subject[],
): Promise<boolean[]> {
  const ids = [...new Set(steps.map(({ name }) => name))];
  const tags = new Map<string, number>();
  while (ids.length > 0) {
    await Promise.all(
      ids.splice(0, AT_ONCE).map(async (id) => {
        const run = await runners.get(RUN + id).rows(LAST);
        if (run && run.summary.state !== "done") tags.set(id, tagOf(run.nonce));
      }),
    );
  }
  return steps.map(({ name, tag }) => tags.get(name) === tag);
}
