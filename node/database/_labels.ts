/** The index of labels of a database in memory. It scans the rows. */
import { LABELS } from "../objects/built_in/reserved_rows.ts";
import type { LabelEntry, LabelIndex } from "../objects/labels/label_index.ts";
import { decodeRow, hasEntries, positionAt } from "../objects/labels/row.ts";
import { DATA } from "../objects/wire/replica.ts";
import type { Partition } from "./_contents.ts";

/** `ask` runs a statement on the partitions of the feature. */
export function memoryLabels(
  ask: (work: typeof entriesOf) => Promise<LabelEntry[]>,
): LabelIndex {
  return {
    position: /^[0-9a-f]{12}/,
    async namesOf() {
      const all = await ask(entriesOf);
      return [...new Set(all.flatMap(({ row }) => Object.keys(row.labels)))];
    },
    async read({ terms, after, size, probes }) {
      const all = await ask(entriesOf);
      const entries = all
        .filter(({ position, row }) =>
          position > after && hasEntries(row, terms, position)
        ).slice(0, size);
      return {
        count: entries.length,
        entries,
        end: entries[size - 1]?.position ?? null,
        hits: probes.filter((term) =>
          all.some(({ row }) => row.terms.includes(term))
        ),
      };
    },
  };
}

function entriesOf(partitions: readonly Partition[]): LabelEntry[] {
  return partitions.flatMap(({ keys }) => [...keys]).flatMap(
    ([key, { rows }]) => {
      const row = decodeRow(rows.get(DATA + LABELS));
      return row ? [{ position: positionAt(row.time) + key, key, row }] : [];
    },
  ).sort((a, b) => a.position < b.position ? -1 : 1);
}
