/**
 * The storages of devts can list their tables, and delete those of a feature. As with snapshots, that is no method of a
 * storage: one of the application that wraps it would be bypassed.
 */
import type { SnapshotSource } from "./snapshots.ts";
import type { Storage } from "./types.ts";

/** The names of the tables of a storage, and of the features whose deletion is unfinished. */
export type TableNames = readonly [
  tables: readonly string[],
  deleting: readonly string[],
];

/** All tables of a storage. */
export interface Catalog extends SnapshotSource {
  /** Distinguishes this storage from all others, and from itself in another process. */
  readonly id: string;
  /** `true` if a feature was deleted from it before the last call of `open`. */
  readonly hasDeleted: boolean;
  names(): Promise<TableNames>;
  /** Returns a number that changes whenever a table is opened; `null` while it is open. */
  versionOf(table: string): number | null;
  /** Detaches the closed tables of a feature in one commit. Each later call of `open` gets an empty table. */
  detach(feature: string, tables: readonly string[]): Promise<void>;
  /** Deletes some detached rows. Resolves to their length in bytes, or to `null` if nothing is left. */
  purge(feature: string): Promise<number | null>;
}

/** For each storage of devts, the function that returns its catalog. A file has none while it is closed. */
export const CATALOGS: WeakMap<Storage, () => Catalog | undefined> =
  new WeakMap();
