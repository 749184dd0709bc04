/** The features in a SQLite file, or in memory. */
import { SAVED, savedIn } from "../../coordination/backup_service.ts";
import { acceptedIn } from "../../coordination/paxos/voter.ts";
import { decodeState } from "../../coordination/wire/voter_messages.ts";
import type {
  Detachment,
  FeatureReader,
  FoundRow,
  Obstacle,
  StoredFeatures,
  StoredKey,
  StoredNames,
} from "../../database/stored_features.ts";
import type { Catalog } from "../../storage/catalog.ts";
import { JournaledTable } from "../../storage/journal.ts";
import type { TableReader } from "../../storage/snapshots.ts";
import { StorageError } from "../../storage/types.ts";
import { Reader } from "../../wire/bytes.ts";
import {
  decodeHead,
  headKey,
  headPrefix,
  IDENTITY,
  idOf,
  listAll,
  partitionOfRow,
  PROMISES,
  rowPrefix,
} from "../replica/rows.ts";
import { tableKeyOf, votesOf } from "./layouts.ts";

/** Number of keys or rows in a page. */
const PAGE = 1_000;

/** The features in the tables of one server. */
export class DiskFeatures implements StoredFeatures {
  readonly #catalog: Catalog;

  constructor(catalog: Catalog) {
    this.#catalog = catalog;
  }

  async list(): Promise<StoredNames> {
    const [names, deleting] = await this.#catalog.names();
    return {
      names,
      deleting,
      open: names.filter((name) => this.#isOpen(name)),
    };
  }

  async read(name: string): Promise<FeatureReader> {
    const snapshot = await this.#catalog.snapshot();
    try {
      const table = await withJournal(snapshot.table(name));
      const hasObjects = await diskIn(table) > 0;
      return {
        partitions: hasObjects ? await partitionsIn(table) : 0,
        keys: (after) => (hasObjects ? nextHeads : nextEntries)(table, after),
        rows: (...range) => nextRows(table, ...range),
        [Symbol.asyncDispose]: () => snapshot.close(),
      };
    } catch (error) {
      await snapshot.close();
      throw error;
    }
  }

  /** Returns the number of this disk in a feature or 0, and the encoded table of owners if it has votes on that. */
  async placementOf(
    feature: string,
    names: readonly string[],
  ): Promise<{ disk: number; table: Uint8Array | null }> {
    const snapshot = await this.#catalog.snapshot();
    try {
      const votes = votesOf(feature);
      const state = names.includes(votes)
        ? await acceptedIn(snapshot.table(votes))
        : null;
      return {
        disk: names.includes(feature)
          ? await diskIn(await withJournal(snapshot.table(feature)))
          : 0,
        table: (state &&
          decodeState(state).table.keys.get(tableKeyOf(feature))?.value) ??
          null,
      };
    } finally {
      await snapshot.close();
    }
  }

  /** Returns true if a table has objects, or the marks or values of a coordination. Backups save no other rows. */
  async needsBackup(name: string): Promise<boolean> {
    const snapshot = await this.#catalog.snapshot();
    try {
      const table = await withJournal(snapshot.table(name));
      if (await diskIn(table) === 0) {
        for (const prefix of Object.values(SAVED)) {
          // Other tables do not decode as votes.
          const page = await savedIn(snapshot, name, prefix, "").catch(
            (error) =>
              error instanceof StorageError ? Promise.reject(error) : [],
          );
          if (page.length > 0) return true;
        }
        return false;
      }
      for (let after: StoredKey | undefined;;) {
        const page = await nextHeads(table, after);
        if (page.some(({ size, alarm }) => size > 0 || alarm > 0)) return true;
        if (!(after = page.at(-1))) return false;
      }
    } finally {
      await snapshot.close();
    }
  }

  versionOf(names: readonly string[]): Promise<string> {
    return Promise.resolve(this.#versionOf(names));
  }

  async detach(
    { feature, names, version }: Detachment,
  ): Promise<Obstacle | null> {
    // No `await` may separate these checks from the change.
    if (names.some((name) => this.#isOpen(name))) return ["used", ""];
    if (this.#versionOf(names) !== version) return ["used", ""];
    await this.#catalog.detach(feature, names);
    return null;
  }

  purge(feature: string): Promise<number | null> {
    return this.#catalog.purge(feature);
  }

  #isOpen(name: string): boolean {
    return this.#catalog.versionOf(name) === null;
  }

  #versionOf(names: readonly string[]): string {
    return names.map((name) => this.#catalog.versionOf(name)).join();
  }
}

/** Adds the journal of a table. One that the application has written itself may have other rows in its place. */
function withJournal(table: TableReader): Promise<TableReader> {
  return JournaledTable.reader(table).catch((error) => {
    if (error instanceof StorageError) throw error;
    return table;
  });
}

/** Returns the number of the disk in a table of replicas, and 0 for any other table. */
async function diskIn(table: TableReader): Promise<number> {
  const [identity] = await table.get([IDENTITY]);
  return identity && identity.length > 6 ? new Reader(identity).u48() : 0;
}

/** Returns the number of partitions, up to the last one that this disk has had. */
async function partitionsIn(table: TableReader): Promise<number> {
  const last = (await listAll(table, PROMISES)).at(-1);
  return 1 + (last ? partitionOfRow(last.key) : 0);
}

async function nextHeads(
  table: TableReader,
  after: StoredKey | undefined,
): Promise<StoredKey[]> {
  const start = after && headKey(idOf(after.partition, after.key));
  return (await table.list(headKey(""), start, PAGE)).map(({ key, value }) => {
    const partition = partitionOfRow(key);
    const { size, alarm } = decodeHead(value);
    return {
      partition,
      key: key.slice(headPrefix(partition).length),
      size,
      alarm,
    };
  });
}

async function nextEntries(
  table: TableReader,
  after: StoredKey | undefined,
): Promise<StoredKey[]> {
  return (await table.list("", after?.key, PAGE)).map(({ key, value }) => (
    { partition: 0, key, size: key.length + (value?.length ?? 0), alarm: 0 }
  ));
}

async function nextRows(
  table: TableReader,
  keys: readonly StoredKey[],
  prefix: string,
  after: string,
): Promise<FoundRow[]> {
  for (const [at, { partition, key }] of keys.entries()) {
    const start = rowPrefix(partition, key);
    const page = await table.list(
      start + prefix,
      at === 0 && after !== "" ? start + after : undefined,
      PAGE,
    );
    if (page.length === 0) continue;
    return page.map((
      { key, value },
    ) => [at, key.slice(start.length), value ?? new Uint8Array(0)]);
  }
  return [];
}
