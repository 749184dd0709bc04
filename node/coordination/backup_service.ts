/**
 * Lets backups read and replace the lasting data of a node's coordinations: the marks of `once`, and values.
 * Locks, sessions and the tables of objects belong to one run of a cluster, and are out of its reach.
 */
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { propertiesOf } from "../common/properties.ts";
import type { DatabaseConnection } from "../database/connection.ts";
import { compareText } from "../storage/sorted_rows.ts";
import { Packer, unpack, type Wire } from "../wire/carried_bytes.ts";
import { forEachOf } from "./for_each_of.ts";
import { OBJECT_TABLES, PREFIX } from "./keys.ts";
import { acceptedIn } from "./paxos/voter.ts";
import type { Registers } from "./registers.ts";
import {
  type Snapshot,
  type SnapshotEvents,
  SnapshotService,
  type Whereabouts,
} from "./snapshot_service.ts";
import { decodeState } from "./wire/voter_messages.ts";

/** Name of the behaviour that all coordinations of a node share. No guest has a right to it. */
const SERVICE = "devts.coordination";
/** Length of the keys and values after which a page takes no further one, in bytes. */
const PAGE = 32_768;
/** Number of keys that are read at the same time. */
const AT_ONCE = 64;

/** The beginnings of the keys in a backup. */
export const SAVED = { marks: PREFIX.job, values: PREFIX.value } as const;

/** The key of a register with its value; `null` deletes it. */
export type SavedRegister = readonly [key: string, value: Wire | null];

/** A coordination of a node. A backup cannot read one whose registers lack the optional method `keys`. */
export type CoordinationReport = readonly [name: string, hasKeys: boolean];

/** The requests. A reply of `null` means that the node has no coordination with this name. */
export interface BackupEvents extends SnapshotEvents {
  names(): CoordinationReport[];
  /** Replies as {@linkcode storedIn}. */
  stored(): string[];
  /** Replies with the next registers in the order of their keys, as they are now or in a snapshot. There are no more if it is empty. */
  read(
    request: { name: string; prefix: string; after: string; snapshot?: string },
  ): SavedRegister[] | null;
  write(
    request: { name: string; registers: readonly SavedRegister[] },
  ): true | null;
}

/** Returns true for registers that a backup may hold. */
export function areSavedRegisters(value: unknown): value is SavedRegister[] {
  return Array.isArray(value) &&
    value.every((one) =>
      Array.isArray(one) && isSaved(one[0]) &&
      (one[1] === null || typeof one[1] === "string" ||
        one[1] instanceof Uint8Array)
    );
}

function isSaved(key: unknown): key is string {
  return typeof key === "string" &&
    (key.startsWith(SAVED.marks) || key.startsWith(SAVED.values)) &&
    !key.startsWith(SAVED.values + OBJECT_TABLES);
}

/** Returns the features that have data in some databases, also those that this node lacks. */
export async function storedIn(
  databases: Iterable<DatabaseConnection | null | undefined>,
): Promise<string[]> {
  const names: string[] = [];
  for (const database of new Set(databases)) {
    const [features = [], queues = []] = await database?.backend.stored?.() ??
      [];
    names.push(...features, ...queues.map((queue) => `${queue}/jobs`));
  }
  return names;
}

/** Returns the service of the node of a scope, which the first call creates. */
export function backupServiceOf(scope: object): BackupService {
  return internalsOf(scope).node.shared(createService, SERVICE);
}

function createService(scope: Scope<BackupEvents>): BackupService {
  return new BackupService(scope);
}

/** A coordination, as backups use it. */
interface Offer {
  readonly registers: Registers;
  readonly database: DatabaseConnection | undefined;
  readonly locate: () => Whereabouts;
}

/** The coordinations of a node, as backups use them. */
export class BackupService {
  readonly scope: Scope<BackupEvents>;
  readonly packer: Packer;
  readonly snapshots: SnapshotService;
  /** `true` once this node has had a coordination. Until then, it handles no requests. */
  isServing = false;
  readonly #all = new Map<string, Offer>();

  constructor(scope: Scope<BackupEvents>) {
    this.scope = scope;
    this.packer = new Packer(scope.codec);
    this.snapshots = new SnapshotService(scope);
  }

  /** The registers of all coordinations of the application. */
  get registers(): Registers[] {
    return Array.from(this.#all.values(), ({ registers }) => registers);
  }

  /** Offers the registers of a coordination, until its scope ends. */
  add(scope: Pick<Scope, "name" | "defer">, offer: Offer): void {
    this.#all.set(scope.name, offer);
    scope.defer(() => this.#all.delete(scope.name));
    this.snapshots.add(scope, offer.locate);
    if (this.isServing) return;
    this.isServing = true;
    this.scope.on(
      "names",
      () =>
        Array.from(
          this.#all,
          ([name, { registers }]) =>
            [name, registers.keys !== undefined] as const,
        ),
    );
    this.scope.on(
      "stored",
      () => storedIn(this.#all.values().map((one) => one.database)),
    );
    this.scope.on("read", (request) => this.#read(request));
    this.scope.on("write", (request) => this.#write(request));
  }

  async #read(request: unknown): Promise<SavedRegister[] | null> {
    const { name, prefix, after, snapshot } = propertiesOf(request);
    if (!isSaved(prefix) || typeof after !== "string") throw malformed();
    if (typeof snapshot === "string" && typeof name === "string") {
      return await this.snapshots.read(snapshot, name, async (one) => {
        const page: SavedRegister[] = [];
        let room = PAGE;
        for (const [key, value] of await savedIn(one, name, prefix, after)) {
          page.push([key, this.packer.pack(value)]);
          if ((room -= key.length + value.length) <= 0) break;
        }
        return page;
      });
    }
    const registers = this.#all.get(String(name))?.registers;
    if (!registers?.keys) return null;
    const keys = (await registers.keys(prefix))
      .filter((key) => key > after && isSaved(key)).sort();
    const page: SavedRegister[] = [];
    let room = PAGE;
    for (let at = 0; at < keys.length; at += AT_ONCE) {
      const found = await Promise.all(
        keys.slice(at, at + AT_ONCE).map(async (key) => ({
          key,
          ...await registers.read(key),
        })),
      );
      for (const { key, value } of found) {
        if (value === null) continue;
        page.push([key, this.packer.pack(value)]);
        if ((room -= key.length + value.length) <= 0) return page;
      }
    }
    return page;
  }

  async #write(request: unknown): Promise<true | null> {
    const { name, registers: given } = propertiesOf(request);
    if (!areSavedRegisters(given)) throw malformed();
    const registers = this.#all.get(String(name))?.registers;
    if (!registers) return null;
    await forEachOf(given, async ([key, wire]) => {
      const value = wire === null ? null : unpack(wire);
      let { version } = await registers.read(key);
      for (let isMade = false; !isMade;) {
        ({ isMade, version } = await registers.change(key, version, value));
      }
    });
    return true;
  }
}

/** Returns the next registers of a backup in a snapshot, in the order of their UTF-8. */
export async function savedIn(
  snapshot: Snapshot,
  name: string,
  prefix: string,
  after: string,
): Promise<readonly (readonly [key: string, value: Uint8Array])[]> {
  if ("registers" in snapshot) {
    const page = await snapshot.registers(name, prefix, after);
    const saved = page.filter(([key]) => isSaved(key));
    const [last] = page.at(-1) ?? [];
    return saved.length > 0 || last === undefined
      ? saved
      : await savedIn(snapshot, name, prefix, last);
  }
  const state = "table" in snapshot && await acceptedIn(snapshot.table(name));
  return Array.from(state ? decodeState(state).table.keys : [])
    .filter(([key]) =>
      key.startsWith(prefix) && isSaved(key) && compareText(key, after) > 0
    )
    .sort(([a], [b]) => compareText(a, b))
    .map(([key, { value }]) => [key, value]);
}

function malformed(): TypeError {
  return new TypeError("the request is malformed");
}
