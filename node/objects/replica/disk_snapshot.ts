/** The keys of a feature in a snapshot of the disk that has their only replicas. */
import { JournaledTable } from "../../storage/journal.ts";
import type { TableReader } from "../../storage/snapshots.ts";
import type { Row, SnapshotKey, SnapshotKeys } from "../wire/replica.ts";
import { decodeHead, headPrefix, rowPrefix } from "./rows.ts";

/** Maximum number of keys in a page, and the length of their data from which it takes no further one, in bytes. */
const PAGE = { keys: 200, size: 262_144 };

/** Reads the journal of a table, and returns its keys. */
export async function keysOnDisk(stored: TableReader): Promise<SnapshotKeys> {
  const table = await JournaledTable.reader(stored);
  const rows: SnapshotKeys["rows"] = async (partition, key, after) => {
    const prefix = rowPrefix(partition, key);
    const page = await table.list(prefix, prefix + after);
    return page.map(({ key, value }): Row => [key.slice(prefix.length), value]);
  };
  const allRows = async (partition: number, key: string): Promise<Row[]> => {
    const all: Row[] = [];
    for (;;) {
      const page = await rows(partition, key, all.at(-1)?.[0] ?? "");
      if (page.length === 0) return all;
      for (const row of page) all.push(row);
    }
  };
  return {
    rows,
    async keys(partition, after) {
      const prefix = headPrefix(partition);
      const page = await table.list(prefix, prefix + after, PAGE.keys);
      const keys: Promise<SnapshotKey>[] = [];
      let room = PAGE.size;
      for (const row of page.slice(0, PAGE.keys)) {
        const key = row.key.slice(prefix.length);
        const head = decodeHead(row.value);
        const found = head.size > PAGE.size ? null : allRows(partition, key);
        keys.push(Promise.resolve(found).then((rows) => ({ key, head, rows })));
        if ((room -= head.size) <= 0) break;
      }
      return await Promise.all(keys);
    },
    async head(partition, key) {
      const [value] = await table.get([headPrefix(partition) + key]);
      return decodeHead(value ?? null);
    },
    async row(partition, key, name) {
      const [value] = await table.get([rowPrefix(partition, key) + name]);
      return value ?? null;
    },
  };
}
