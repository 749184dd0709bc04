import { SortedRows } from "./sorted_rows.ts";
import type { StoredRow, StoredTable } from "./types.ts";

/** A table whose rows can be read one by one. */
export interface RandomAccessTable extends Omit<StoredTable, "read"> {
  get(keys: readonly string[]): Promise<readonly (Uint8Array | null)[]>;
  list(
    prefix: string,
    after?: string,
    limit?: number,
  ): Promise<readonly StoredRow[]>;
}

/**
 * Returns a table whose rows can be read one by one. If the storage has no methods for that, all
 * rows are read now, and stay in memory.
 */
export async function withRandomReads(
  table: StoredTable,
): Promise<RandomAccessTable> {
  if (hasRandomReads(table)) return table;
  const rows = new SortedRows();
  for await (const page of table.read()) {
    for (const { key, value } of page) rows.set(key, value?.slice() ?? null);
  }
  /** Commits without a result, in their order. */
  let pending: (readonly StoredRow[])[] = [];
  return {
    async commit(changes) {
      const copies = changes.map(({ key, value }) => ({
        key,
        value: value?.slice() ?? null,
      }));
      pending.push(copies);
      try {
        await table.commit(changes);
      } catch (error) {
        pending = pending.filter((one) => one !== copies);
        throw error;
      }
      // Earlier commits have taken effect, too, even if their promises resolve later.
      const done = pending.splice(0, pending.indexOf(copies) + 1);
      for (const { key, value } of done.flat()) rows.set(key, value);
    },
    close: () => table.close(),
    get: (keys) => Promise.resolve(keys.map((key) => rows.get(key))),
    list: (prefix, after) => Promise.resolve(rows.list(prefix, after)),
  };
}

function hasRandomReads(
  table: StoredTable,
): table is StoredTable & RandomAccessTable {
  return table.get !== undefined && table.list !== undefined;
}
