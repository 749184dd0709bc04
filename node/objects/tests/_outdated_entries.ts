/** Gives a replica entries of labels whose keys do not exist, as if it had missed their erasure. */
import type { StoredTable } from "../../storage/types.ts";
import { encodeRow, termOf } from "../labels/row.ts";
import { entriesOf, labelKey } from "../replica/label_entries.ts";
import { idOf } from "../replica/rows.ts";

/** Adds the entries of some keys. The first has the time `from`, and each further one the next. */
export async function addOutdatedEntries(
  table: StoredTable,
  keys: readonly string[],
  labels: Readonly<Record<string, number>>,
  from: number,
): Promise<void> {
  const terms = Object.keys(labels).map((name) => termOf([name], labels));
  const entries = keys.flatMap((key, i) =>
    entriesOf(
      labelKey(idOf(0, key)),
      encodeRow({ time: from + i, labels, terms }),
    )
  );
  await table.commit(entries.map((key) => ({ key, value: new Uint8Array(0) })));
}
