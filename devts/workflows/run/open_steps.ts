/** Tells which receipts of `once` a workflow still needs. It reads only the heads of runs, as a history can be large. */
import type { Subject } from "@devts/node/internal";
import type { AlarmLanes } from "@devts/node/objects/internal";
import { tagOf } from "../../work/attempts/receipts.ts";
import { HEAD, type Head, RUN } from "../rows.ts";

/** Number of runs that are read at the same time. */
const AT_ONCE = 16;

/** Says for each step whether its run can still execute it. A receipt has the id of the run, and the tag of its nonce. */
export async function areOpen(
  nonceOf: (id: string) => Promise<string | null>,
  steps: readonly Subject[],
): Promise<boolean[]> {
  const ids = [...new Set(steps.map(({ name }) => name))];
  const tags = new Map<string, number>();
  while (ids.length > 0) {
    await Promise.all(
      ids.splice(0, AT_ONCE).map(async (id) => {
        const nonce = await nonceOf(id);
        if (nonce !== null) tags.set(id, tagOf(nonce));
      }),
    );
  }
  return steps.map(({ name, tag }) => tags.get(name) === tag);
}

/** On the owner: returns the nonce of a run that is stored and not done, or `null`. Returns false if the run itself must be asked. */
export async function peekNonce(
  lanes: AlarmLanes,
  partition: number,
  id: string,
): Promise<string | null | false> {
  const row = await lanes.peek(partition, RUN + id, HEAD);
  if (!row) return false;
  // The name of a row tells its type.
  const head = row.value as Head | undefined;
  return head && head.state !== "done" ? head.nonce : null;
}
