/**
 * Lists the keys on a disk that have results, so that a new owner need not read all keys to find the expired ones. A key
 * enters the list in the commit of its result, and leaves it soon after its last result.
 *
 * Releases before 0.7.0 keep no list. The journal deletes the row {@linkcode UNLISTED} after any commit of theirs, and
 * each partition is then scanned once more.
 */
import type { TableReader } from "../../storage/snapshots.ts";
import type { StoredRow } from "../../storage/types.ts";
import { Reader, Writer } from "../../wire/bytes.ts";
import { type KeysWithResults, RESULT, type Row } from "../wire/replica.ts";
import { headKey, idOf, resultsKey, rowPrefix, UNLISTED } from "./rows.ts";
import { NO_BYTES } from "./selection.ts";

/** Number of keys that one search looks at. Each takes a read. */
const PAGE = 64;
/** Maximum number of keys that are known to be listed. Then all are forgotten, and their next results list them again. */
const MAX_KNOWN = 16_384;

/** Commits rows after all earlier ones. Resolves to false if that fails. */
type Store = (rows: readonly StoredRow[]) => Promise<boolean>;

/** The list of one disk. */
export class ResultKeys {
  readonly #table: TableReader;
  readonly #store: Store;
  readonly #known = new Set<string>();
  /** The latest running check of each key. A new result cancels it. */
  readonly #checks = new Map<string, object>();
  readonly #unlisted = new Set<number>();
  /** `true` if the disk has the row {@linkcode UNLISTED}. */
  #isSaved = false;

  constructor(table: TableReader, store: Store) {
    this.#table = table;
    this.#store = store;
  }

  /** Reads which of the partitions with keys need a scan. */
  async open(filled: readonly number[]): Promise<void> {
    const [row] = await this.#table.get([UNLISTED]);
    this.#isSaved = Boolean(row);
    for (const partition of row ? [] : filled) this.#unlisted.add(partition);
    const reader = new Reader(row ?? NO_BYTES);
    while (!reader.done) this.#unlisted.add(reader.u16());
  }

  /** Lists a key in the commit that stores a result, and checks it again after one that deletes a result. `prefix` begins its stored rows. */
  follow(
    id: string,
    prefix: string,
    rows: readonly Row[],
    commit: StoredRow[],
  ): void {
    if (!this.#isSaved) commit.push(this.#save());
    let deletes = false;
    for (const [name, value] of rows) {
      if (name[0] !== RESULT) continue;
      if (value !== null) return this.#add(id, commit);
      deletes = true;
    }
    // If this fails, the next search removes the key.
    if (deletes) this.#check(id, prefix).catch(() => {});
  }

  /** Takes a key off the list, with a commit. */
  remove(id: string, commit: StoredRow[]): void {
    this.#known.delete(id);
    commit.push({ key: resultsKey(id), value: null });
  }

  /** Notes that a commit has failed. */
  reset(): void {
    this.#known.clear();
    this.#isSaved = false;
  }

  /** Returns the next keys with results, or `null` if the disk fails. A search begins at "", and skips no page. */
  async next(
    partition: number,
    after: string,
  ): Promise<KeysWithResults | null> {
    const isScan = this.#unlisted.has(partition);
    const start = (isScan ? headKey : resultsKey)(idOf(partition, ""));
    const page = await this.#table.list(start, start + after, PAGE);
    const all = page.slice(0, PAGE).map(({ key }) => key.slice(start.length));
    const found = await Promise.all(all.map((key) => {
      const prefix = rowPrefix(partition, key);
      return isScan
        ? this.#hasResults(prefix)
        : this.#check(idOf(partition, key), prefix);
    }));
    const keys = all.filter((_, at) => found[at]);
    const commit: StoredRow[] = [];
    for (const key of isScan ? keys : []) {
      this.#add(idOf(partition, key), commit);
    }
    if (all.length === 0 && this.#unlisted.delete(partition)) {
      commit.push(this.#save());
    }
    return await this.#store(commit) ? { keys, end: all.at(-1) ?? null } : null;
  }

  #add(id: string, commit: StoredRow[]): void {
    if (this.#checks.size > 0) this.#checks.delete(id);
    if (this.#known.has(id)) return;
    if (this.#known.size >= MAX_KNOWN) this.#known.clear();
    this.#known.add(id);
    commit.push({ key: resultsKey(id), value: NO_BYTES });
  }

  /** Takes a key off the list unless it has results. Resolves to true if it stays. */
  async #check(id: string, prefix: string): Promise<boolean> {
    const check = {};
    const isLatest = (): boolean => this.#checks.get(id) === check;
    this.#checks.set(id, check);
    try {
      // The caller stores its rows first. A read shows them only once they are committed.
      await Promise.resolve();
      if (
        !await this.#store([]) || await this.#hasResults(prefix) || !isLatest()
      ) return true;
      const commit: StoredRow[] = [];
      this.remove(id, commit);
      return !await this.#store(commit);
    } finally {
      if (isLatest()) this.#checks.delete(id);
    }
  }

  async #hasResults(prefix: string): Promise<boolean> {
    return (await this.#table.list(prefix + RESULT, undefined, 1)).length > 0;
  }

  #save(): StoredRow {
    this.#isSaved = true;
    const writer = new Writer(512);
    for (const partition of this.#unlisted) writer.u16(partition);
    return { key: UNLISTED, value: writer.view() };
  }
}
