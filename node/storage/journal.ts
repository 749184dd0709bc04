/**
 * Makes many small commits cheap: the changed rows of a commit are stored as one row, the record.
 * Records are numbered. The changed rows themselves stay in memory until there are many of them. Then a
 * checkpoint stores them, each once, with the number of the last record that they make needless. After a
 * crash, the later records are read.
 */
import { CommitQueue } from "./commit_queue.ts";
import { compareText } from "./sorted_rows.ts";
import { packRows, unpackRows } from "./packed.ts";
import type { RandomAccessTable } from "./random_reads.ts";
import type { StoredRow } from "./types.ts";

/** Key of the number of the last checkpoint, and the beginning of the keys of all records. */
const PREFIX = "j";
/** Maximum number of records after a checkpoint. Later ones replace them. */
const MAX_RECORDS = 256;
/** Maximum length of the records after a checkpoint, in bytes. */
const MAX_LENGTH = 1_048_576;
/** Maximum number of rows that wait for a checkpoint. It also limits how long one takes. */
const MAX_ROWS = 2_048;

/** A table with a journal. Its other rows must not begin with `j`. */
export class JournaledTable implements RandomAccessTable {
  readonly #table: RandomAccessTable;
  /** The rows that have changed since the last checkpoint. */
  #changed = new Map<string, Uint8Array | null>();
  /** Number of the last record, and of the last checkpoint. */
  #last: number;
  #checkpoint: number;
  /** Length of the records since the last checkpoint, in bytes. */
  #length = 0;
  /** Commits that wait for the one before share the next record. */
  readonly #commits = new CommitQueue<readonly StoredRow[]>(
    (commits) => this.#store(commits.flat()),
  );

  private constructor(table: RandomAccessTable, last: number) {
    this.#table = table;
    this.#last = this.#checkpoint = last;
  }

  /** Opens a table, and applies the records that it has. */
  static async open(table: RandomAccessTable): Promise<JournaledTable> {
    const [start = null] = await table.get([PREFIX]);
    let last = start ? numberOf(unpackRows(start.slice())) : 0;
    const records: (readonly StoredRow[])[] = [];
    for (let after = PREFIX;;) {
      const page = await table.list(PREFIX, after);
      for (const { key, value } of page) {
        after = key;
        const record = unpackRows(value?.slice() ?? new Uint8Array(0));
        if (numberOf(record) > last) records.push(record);
      }
      if (page.length === 0) break;
    }
    records.sort((a, b) => numberOf(a) - numberOf(b));
    const newest = records.at(-1);
    if (newest) last = numberOf(newest);
    const opened = new JournaledTable(table, last);
    if (newest) await opened.#storeAll(records.flatMap(([, ...rows]) => rows));
    return opened;
  }

  /** As that of the table, but the values must not change later. */
  commit(rows: readonly StoredRow[]): Promise<void> {
    return this.#commits.add(rows);
  }

  async get(keys: readonly string[]): Promise<readonly (Uint8Array | null)[]> {
    const values = keys.every((key) => this.#changed.has(key))
      ? []
      : await this.#read(() => this.#table.get(keys));
    return keys.map((key, i) => {
      const changed = this.#changed.get(key);
      return changed === undefined ? values[i] ?? null : changed;
    });
  }

  async list(
    prefix: string,
    after?: string,
    limit?: number,
  ): Promise<readonly StoredRow[]> {
    for (let start = after;;) {
      const page = await this.#read(() =>
        this.#table.list(prefix, start, limit)
      );
      const end = page.at(-1)?.key;
      const rows = page.filter(({ key }) => !this.#changed.has(key));
      for (const [key, value] of this.#changed) {
        const isInPage = value !== null && key.startsWith(prefix) &&
          (start === undefined || compareText(key, start) > 0) &&
          (end === undefined || compareText(key, end) <= 0);
        if (isInPage) rows.push({ key, value });
      }
      if (rows.length > 0 || end === undefined) {
        return rows.sort((a, b) => compareText(a.key, b.key));
      }
      start = end;
    }
  }

  async close(): Promise<void> {
    await this.#commits.settled();
    await this.#table.close();
  }

  /** Reads from the table. After a checkpoint meanwhile, it reads again: rows may be missing. */
  async #read<T>(read: () => Promise<T>): Promise<T> {
    for (;;) {
      const before = this.#checkpoint;
      const result = await read();
      if (before === this.#checkpoint) return result;
    }
  }

  async #store(rows: readonly StoredRow[]): Promise<void> {
    const number = this.#last + 1;
    const record = packRows([numberRow(number), ...rows]);
    const isFull = number - this.#checkpoint > MAX_RECORDS ||
      this.#length + record.length > MAX_LENGTH ||
      this.#changed.size + rows.length > MAX_ROWS;
    if (isFull) return await this.#storeAll(rows);
    const key = `${PREFIX}${number % MAX_RECORDS}`;
    await this.#table.commit([{ key, value: record }]);
    this.#last = number;
    this.#length += record.length;
    for (const { key, value } of rows) this.#changed.set(key, value);
  }

  /** Makes a checkpoint with these rows. */
  async #storeAll(rows: readonly StoredRow[]): Promise<void> {
    const number = this.#last + 1;
    const all = new Map(this.#changed);
    for (const { key, value } of rows) all.set(key, value);
    const stored = [...all].map(([key, value]) => ({ key, value }));
    const value = packRows([numberRow(number)]);
    await this.#table.commit([...stored, { key: PREFIX, value }]);
    this.#last = this.#checkpoint = number;
    this.#length = 0;
    this.#changed = new Map();
  }
}

/** Returns the first row of a record, which has its number. */
function numberRow(number: number): StoredRow {
  return { key: String(number), value: null };
}

function numberOf([first]: readonly StoredRow[]): number {
  return Number(first?.key ?? 0);
}
