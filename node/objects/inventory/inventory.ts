/** Lists, measures and deletes the features in the storages of one server. `README.md` has the protocol. */
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import type { FeatureSize } from "../../behaviours/unused_features.ts";
import { listed, quoted } from "../../common/options.ts";
import { backupServiceOf } from "../../coordination/backup_service.ts";
import { connectionOf } from "../../database/connection.ts";
import type {
  Obstacle,
  StoredFeatures,
} from "../../database/stored_features.ts";
import { CATALOGS } from "../../storage/catalog.ts";
import type { Storage } from "../../storage/types.ts";
import { unpack } from "../../wire/carried_bytes.ts";
import { decodeTable } from "../wire/object_table.ts";
import { DiskFeatures } from "./disk_features.ts";
import {
  byFeature,
  EVENTS,
  isRegisterOf,
  kindOf,
  tableKeyOf,
} from "./layouts.ts";
import type { Facts, InventoryEvents, Listed, Stored } from "./messages.ts";
import { Scan } from "./scan.ts";

/** Maximum number of users of a feature that are named. */
const MAX_USERS = 3;

/** The stored features of a server. */
export class Inventory {
  readonly scope: Scope<InventoryEvents>;
  /** The storages of the node and of its running features. */
  readonly storages: Map<object, Storage> = new Map();

  constructor(scope: Scope<InventoryEvents>) {
    this.scope = scope;
  }

  /** Returns the nodes that use one of some stored names, or have not announced their features yet. */
  usersOf(...names: readonly string[]): string[] {
    const { id, members } = this.scope;
    const { node } = internalsOf(this.scope);
    return [id, ...members.keys()].filter((one) =>
      names.some((name) =>
        EVENTS.some((event) => node.mayHandle(one, `${name}/${event}`))
      )
    );
  }

  async list(): Promise<Listed[]> {
    const all: Listed[] = [];
    for (const [place, features] of this.#places()) {
      const { names, open, deleting } = await features.list();
      const groups = byFeature(names);
      for (const name of new Set([...groups.keys(), ...deleting])) {
        // A name such as `poker/table` may also be a feature of the application.
        const group = groups.get(name) ?? [];
        const users = new Set(this.usersOf(name, ...group));
        if (group.some((one) => open.includes(one))) users.add(this.scope.id);
        all.push({
          place,
          name,
          users: [...users].slice(0, MAX_USERS),
          isDeleting: deleting.includes(name),
        });
      }
    }
    return all;
  }

  /** Returns the size of a feature: see {@linkcode Scan.measure}. */
  async measure(stored: Stored, limit: number): Promise<FeatureSize> {
    const { name } = stored;
    return await this.#scan(stored, (scan) => scan.measure(limit)) ??
      {
        name,
        kind: kindOf(name),
        keys: 0,
        bytes: 0,
        waiting: 0,
        failed: 0,
        isEstimate: false,
      };
  }

  /** Describes some work of a feature for others: see {@linkcode Scan.workFor}. */
  workFor(
    stored: Stored,
    addresses: readonly string[],
  ): Promise<string | null> {
    return this.#scan(stored, (scan) => scan.workFor(addresses));
  }

  async needsBackup(stored: Stored): Promise<boolean> {
    const { features, names } = await this.#find(stored);
    return features instanceof DiskFeatures && names.includes(stored.name) &&
      await features.needsBackup(stored.name);
  }

  async facts(stored: Stored): Promise<Facts> {
    const { features, names } = await this.#find(stored);
    const version = await features.versionOf(names);
    if (!(features instanceof DiskFeatures)) {
      return { version, voters: [], hosts: [], disk: 0 };
    }
    let { disk, table } = await features.placementOf(stored.name, names);
    for (const registers of backupServiceOf(this.scope).registers) {
      table ??= (await registers.read(tableKeyOf(stored.name))).value;
    }
    const { hosts = [], partitions = [] } = table
      ? decodeTable(unpack(this.scope.codec.decode(table)))
      : {};
    return {
      version,
      disk,
      voters: internalsOf(this.scope).node.voters ?? [],
      hosts: [
        ...new Set([...hosts, ...partitions.flatMap(({ copies }) => copies)]),
      ],
    };
  }

  /** Begins a deletion, or returns why it cannot. */
  async detach(stored: Stored, version: string): Promise<string | null> {
    const { features, names } = await this.#find(stored);
    if (names.length === 0) return null;
    const { id, members, logger } = this.scope;
    const feature = stored.name;
    const users = this.usersOf(feature, ...names);
    if (users.length > 0) return usedBy(users);
    const obstacle = await features.detach({
      feature,
      names,
      version,
      cleared: [id, ...members.keys()],
    });
    if (obstacle) return describeObstacle(obstacle);
    logger.info(`deletes all data of ${quoted(feature)}`);
    return null;
  }

  /** Continues a deletion: see {@linkcode StoredFeatures.purge}. */
  async purge(stored: Stored): Promise<number | null> {
    const features = this.#at(stored.place);
    // A database does this in the commit that detaches the feature.
    if (features instanceof DiskFeatures) await this.#forget(stored);
    return await features.purge(stored.name);
  }

  /** Deletes the table of owners of a detached feature from the coordinations that it has shared with others. */
  async #forget(stored: Stored): Promise<void> {
    if ((await this.#find(stored)).names.length > 0) return;
    for (const registers of backupServiceOf(this.scope).registers) {
      const keys = await registers.keys?.(tableKeyOf("")) ??
        [tableKeyOf(stored.name)];
      for (const key of keys.filter((one) => isRegisterOf(stored.name, one))) {
        const { version } = await registers.read(key);
        if (this.usersOf(stored.name).length === 0) {
          await registers.change(key, version, null);
        }
      }
    }
  }

  async #scan<T>(
    stored: Stored,
    use: (scan: Scan) => Promise<T>,
  ): Promise<T | null> {
    const { features, names } = await this.#find(stored);
    if (!names.includes(stored.name)) return null;
    await using reader = await features.read(stored.name);
    return await use(new Scan(this.scope, reader, stored.name));
  }

  async #find(
    { place, name }: Stored,
  ): Promise<{ features: StoredFeatures; names: readonly string[] }> {
    const features = this.#at(place);
    return {
      features,
      names: byFeature((await features.list()).names).get(name) ?? [],
    };
  }

  #at(place: string): StoredFeatures {
    const features = this.#places().get(place);
    if (features) return features;
    throw new Error("its storage has restarted or closed");
  }

  #places(): Map<string, StoredFeatures> {
    const places = new Map<string, StoredFeatures>();
    for (const storage of new Set(this.storages.values())) {
      const backend = connectionOf(this.scope, storage)?.backend;
      const catalog = CATALOGS.get(storage)?.();
      if (catalog) {
        places.set(`${this.scope.id} ${catalog.id}`, new DiskFeatures(catalog));
      } else if (backend?.features && backend.instance.number > 0) {
        // That number is the microsecond at which the instance began, and 0 until it has answered.
        places.set(String(backend.instance.number), backend.features);
      }
    }
    return places;
  }
}

/** Says that some nodes keep a feature from being deleted. */
export function usedBy(users: readonly string[]): string {
  return `it is in use on ${listed(users)}. Deploy all nodes without it first`;
}

function describeObstacle([kind, detail]: Obstacle): string {
  switch (kind) {
    case "used":
      return "a server has used it since the command began";
    case "server":
      return `the server ${
        quoted(detail)
      } is not in the cluster, and has used the database within the last minute. Wait until it is back, or for a minute`;
    case "outbox":
      return `the SQL table \`outbox\` has rows for it (${detail}). Stop what adds them, and let a server take them, or delete them`;
  }
}
