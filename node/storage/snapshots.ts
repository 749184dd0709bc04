/**
 * The storages of devts can show all their tables as of one moment, while commits go on. As with backward lists, that
 * is no method of a table: one of the application that wraps it, as to encrypt its values, would be bypassed.
 */
import type { RandomAccessTable } from "./random_reads.ts";

/** The reads of a table. */
export type TableReader = Pick<RandomAccessTable, "get" | "list">;

/** All tables of a storage, with exactly the commits up to one moment. */
export interface StorageSnapshot {
  /** Returns the table with a name. It must have been open at that moment. */
  table(name: string): TableReader;
  /** Frees the snapshot. Never rejects. */
  close(): Promise<void>;
}

/** A storage that has snapshots. All its tables have the same one. */
export interface SnapshotSource {
  readonly pause: CommitPause;
  snapshot(): Promise<StorageSnapshot>;
}

/** Delays the acknowledgements of a storage, so that the snapshots of several have the same moment. */
export class CommitPause {
  /** Resolves once commits may be acknowledged again; `null` if they may. */
  end: Promise<unknown> | null = null;

  /** Pauses until a promise resolves. */
  until(resumed: Promise<void>): void {
    const end = this.end = Promise.all([this.end, resumed]).then(() => {
      if (this.end === end) this.end = null;
    });
  }

  /** Resolves once no pause is left. */
  async wait(): Promise<void> {
    while (this.end) await this.end;
  }
}

/** Why a table has no snapshots, as a clause about its feature. */
export const NO_SNAPSHOTS = "is in a storage without snapshots";

const sources = new WeakMap<object, SnapshotSource>();

/** Records the storage of a table, and returns the table. */
export function withSnapshots<T extends object>(
  table: T,
  source: SnapshotSource,
): T {
  sources.set(table, source);
  return table;
}

/** Returns the storage of a table; `undefined` for a table of the application. */
export function snapshotSourceOf(table: object): SnapshotSource | undefined {
  return sources.get(table);
}
