/**
 * Adds the index entries to each commit that changes a row of labels, as a trigger does in PostgreSQL. So writes, repairs
 * and moves of replicas need not know of the index.
 *
 * Release 0.6.0 stores such rows without their entries. So the index counts only while the row {@linkcode INDEXED}
 * exists, which the journal deletes after any commit of that release.
 */
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { CommitQueue } from "../../storage/commit_queue.ts";
import type { RandomAccessTable } from "../../storage/random_reads.ts";
import type { StoredRow } from "../../storage/types.ts";
import type { HostPage, HostQuery } from "../labels/label_messages.ts";
import {
  ENTRIES,
  entriesOf,
  isLabelKey,
  labelKey,
  readMatches,
  readNames,
} from "./label_entries.ts";
import { headKey, idOfRow } from "./rows.ts";
import { NO_BYTES } from "./selection.ts";

/** The row that says that the index is complete. */
export const INDEXED = "m";
/** Number of rows in a step of a rebuild, and the pause after it in ms. */
const PAGE = 500;
const PAUSE = 10;

interface Commit {
  readonly rows: readonly StoredRow[];
  /** Rows of labels that get all their entries, changed or not. */
  readonly rebuilt?: readonly string[];
}

interface Context {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** A table of replicas with an index of their labels. */
export class IndexedTable implements RandomAccessTable {
  readonly #table: RandomAccessTable;
  readonly #context: Context;
  /** Lets each commit read the rows of the previous one. It is `null` until a commit has labels. */
  #queue: CommitQueue<Commit> | null = null;
  #building: Promise<void> | null = null;
  #isComplete = false;

  constructor(table: RandomAccessTable, context: Context) {
    this.#table = table;
    this.#context = context;
  }

  get(keys: readonly string[]): Promise<readonly (Uint8Array | null)[]> {
    return this.#table.get(keys);
  }

  list(
    prefix: string,
    after?: string,
    limit?: number,
  ): Promise<readonly StoredRow[]> {
    return this.#table.list(prefix, after, limit);
  }

  commit(rows: readonly StoredRow[]): Promise<void> {
    const isPlain = !this.#queue && !rows.some(({ key }) => isLabelKey(key));
    return isPlain ? this.#table.commit(rows) : this.#add({ rows });
  }

  async close(): Promise<void> {
    await this.#queue?.settled();
    await this.#table.close();
  }

  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Reads the index as it is. */
  async search(query: HostQuery, room: number): Promise<HostPage> {
    return typeof query === "string"
      ? await readNames(this.#table, query)
      : await readMatches(this.#table, query, room);
  }

  /** Builds the index beside other commits, unless it is complete. After a failure, the next call starts again. */
  complete(): Promise<void> {
    return this.#building ??= this.#build().catch((error) => {
      this.#building = null;
      throw error;
    });
  }

  async #build(): Promise<void> {
    const [isIndexed] = await this.#table.get([INDEXED]);
    if (!isIndexed) {
      for await (const keys of this.#pages(ENTRIES)) {
        await this.#add({ rows: keys.map((key) => ({ key, value: null })) });
      }
      for await (const keys of this.#pages(headKey(""))) {
        await this.#add({ rows: [], rebuilt: keys.map(idOfRow).map(labelKey) });
      }
      await this.#add({ rows: [{ key: INDEXED, value: NO_BYTES }] });
    }
    this.#isComplete = true;
  }

  async *#pages(prefix: string): AsyncGenerator<string[]> {
    const { clock, signal } = this.#context;
    let after: string | undefined;
    for (;;) {
      const page = await this.#table.list(prefix, after, PAGE);
      signal.throwIfAborted();
      after = page.at(-1)?.key;
      if (after === undefined) return;
      yield page.map(({ key }) => key);
      if (page.length >= PAGE) await pause(clock, PAUSE, signal);
    }
  }

  #add(commit: Commit): Promise<void> {
    this.#queue ??= new CommitQueue((commits) => this.#store(commits));
    return this.#queue.add(commit);
  }

  async #store(commits: readonly Commit[]): Promise<void> {
    const rows = commits.flatMap(({ rows }) => rows);
    const rebuilt = new Set(commits.flatMap(({ rebuilt = [] }) => rebuilt));
    const changed = new Map(
      rows.filter(({ key }) => isLabelKey(key)).map((
        { key, value },
      ) => [key, value]),
    );
    const names = [...new Set([...changed.keys(), ...rebuilt])];
    const stored = names.length > 0 ? await this.#table.get(names) : [];
    for (const [i, name] of names.entries()) {
      const before = entriesOf(name, stored[i]);
      const after = changed.has(name)
        ? entriesOf(name, changed.get(name))
        : before;
      for (const key of before) {
        if (!after.includes(key)) rows.push({ key, value: null });
      }
      for (const key of after) {
        if (rebuilt.has(name) || !before.includes(key)) {
          rows.push({ key, value: NO_BYTES });
        }
      }
    }
    if (rows.length > 0) await this.#table.commit(rows);
  }
}
