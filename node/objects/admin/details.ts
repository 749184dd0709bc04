/** Reads the parts of an object that are not among its rows, for the dashboard. No code of the application runs. */
import { unpack } from "../../wire/carried_bytes.ts";
import { decodeEntry } from "../log/layout.ts";
import type { ObjectLog } from "../log/object_log.ts";
import { partsOf } from "../outbox/addresses.ts";
import { FOR_SERVERS } from "../outbox/durable_calls.ts";
import { ObjectOutbox } from "../outbox/object_outbox.ts";
import { propertiesOf } from "../../common/properties.ts";
import {
  arrayOf,
  type Guard,
  isString,
  shape,
  textIn,
  tupleOf,
} from "../../common/shapes.ts";
import type { TaskContext } from "./task_context.ts";

/** Maximum number of entries of a log, and of items of an outbox. */
const MAX_DETAILS = 20;

/** An item in the outbox of an object. */
export interface WaitingItem {
  readonly id: string;
  /** The name of its target. */
  readonly feature: string;
  /** The key and the method of a durable call; otherwise empty. */
  readonly key: string;
  readonly method: string;
  /** Why its target does not take it; empty unless it is stuck. */
  readonly error: string;
}

export interface ObjectDetails {
  /** Time of the application's alarm, in ms since 1970; 0 if there is none. */
  readonly alarm: number;
  /** The last entries of its log. */
  readonly log: readonly (readonly [position: number, data: unknown])[];
  /** The first items of its outbox. */
  readonly outbox: readonly WaitingItem[];
}

export const isDetails: Guard<ObjectDetails> = shape<ObjectDetails>({
  alarm: Number.isFinite,
  log: arrayOf(tupleOf(Number.isFinite, () => true)),
  outbox: arrayOf(
    shape<WaitingItem>({
      id: isString,
      feature: isString,
      key: isString,
      method: isString,
      error: isString,
    }),
  ),
});

/** Resolves to `null` if the feature is secret or frozen. */
export async function detailsOf(
  context: TaskContext,
  key: string,
): Promise<ObjectDetails | null> {
  const { own, table, nameOf } = context;
  if (nameOf) return null;
  const found = await own.access(key, (object) => {
    // A restore replaces the rows of a log and an outbox, so those must stay closed.
    if (table.current?.freeze) return null;
    object.openOutbox();
    const items = ObjectOutbox.firstItems(object.store, MAX_DETAILS);
    return { log: object.log, alarm: object.alarm ?? 0, items };
  });
  if (!found) return null;
  const stuck = [...own.stuck.values()];
  const outbox = found.items.map(([id, [address, item]]) => {
    const [feature, key = ""] = partsOf(address);
    const method = textIn(propertiesOf(item).method).replace(FOR_SERVERS, "");
    const error = stuck.find((one) => one.id === id)?.error ?? "";
    return { id, feature, key, method, error };
  });
  const log = found.log ? await lastEntries(context, found.log) : [];
  // The entries may be newer than the first access, and only committed ones may be shown.
  if (log.length > 0) await own.access(key, () => {});
  return { alarm: found.alarm, log, outbox };
}

async function lastEntries(
  { codec }: TaskContext,
  log: ObjectLog,
): Promise<ObjectDetails["log"]> {
  const { start, end } = await log.page("end");
  const all: [number, unknown][] = [];
  for (let at = Math.max(start, end - MAX_DETAILS); at < end;) {
    const { entries } = await log.page(at);
    if (entries.length === 0) break;
    for (const entry of entries.slice(0, end - at)) {
      all.push([at++, decodeEntry(codec, unpack(entry))[1]]);
    }
  }
  return all;
}
