/**
 * Holds snapshots of a node's storage for backups. A snapshot has what a crash of all servers at that moment would
 * leave, so it is a state from which every feature continues.
 *
 * A tool asks one server after the other for the features that it still lacks. The first one takes the snapshot, and
 * the others import it, which only a database allows. The tool then renews it, and without that, it ends.
 *
 * Several disks get the same moment in three steps:
 *
 * 1. `pause`: each server stops acknowledging commits, and then takes a snapshot of its disks.
 * 2. `resume`, once all have answered. The servers that were still paused are the **peers**. While all were paused,
 *    their snapshots had every commit that they had acknowledged, so a majority of them has each committed change.
 * 3. `snapshot`, with the peers: a server that has a feature reads it from its own snapshot and from theirs.
 */
import {
  arrayOf,
  type Guard,
  isString,
  isStrings,
  orNull,
  shape,
  tupleOf,
} from "../common/shapes.ts";
import type { Scope } from "../behaviours/scope.ts";
import { quoted } from "../common/options.ts";
import { propertiesOf } from "../common/properties.ts";
import type { DatabaseBackend, DatabaseSnapshot } from "../database/backend.ts";
import { reasonOf } from "../errors.ts";
import {
  type SnapshotSource,
  snapshotSourceOf,
  type StorageSnapshot,
  type TableReader,
} from "../storage/snapshots.ts";
import { chunkOf, remoteTable, type TableEvents } from "./remote_tables.ts";

/** Time without a renewal after which a snapshot ends, in ms. */
const IDLE = 60_000;
/** Maximum number of open snapshots. A further one is refused. */
const MAX_OPEN = 8;
/** Time after which a server resumes by itself, in ms. */
export const MAX_PAUSE = 1_500;
/** Why a feature needs a snapshot with peers, as a clause about it. */
export const ON_SEVERAL_DISKS = "is on several disks";
const APART = "is in another storage than other features";

/** Asks a server to hold a snapshot of some features. */
export interface SnapshotRequest {
  readonly id: string;
  readonly names: readonly string[];
  /** Names the snapshot that another server has taken; `null` if this one is the first. */
  readonly token: string | null;
  /** For each of `names`, the servers that have paused for this id, and have its table. */
  readonly peers?: readonly (readonly string[])[];
}

/** The features that a server holds, and for others, a clause that says why no snapshot can have them. */
export interface SnapshotReply {
  readonly token: string | null;
  readonly held: readonly string[];
  readonly refused: readonly (readonly [name: string, why: string])[];
}

/** The requests. */
export interface SnapshotEvents extends TableEvents {
  /** Replies with the names of the tables in its snapshots. */
  pause(id: string): string[];
  /** Replies with false if it has resumed already. */
  resume(id: string): boolean;
  snapshot(request: SnapshotRequest): SnapshotReply;
  /** Replies with the reason if the snapshot has ended. */
  renew(id: string): string | null;
  release(id: string): null;
}

/** A feature with replicas on several disks. */
export interface Replicated {
  /** Combines the snapshots of its table, by their nodes. Rejects if its replicas have moved since it was located. */
  combine(tables: ReadonlyMap<string, TableReader>): Promise<Snapshot>;
}

/** The snapshot of such a feature with objects. Only their code can read it. */
export interface ReplicaSnapshot {
  readonly tables: ReadonlyMap<string, TableReader>;
  /** The hosts of each partition. */
  readonly hosts: readonly (readonly string[])[];
}

/** The storage with all data of a feature; a clause if there is no such storage; `null` if this node has no part in it. */
export type Whereabouts =
  | SnapshotSource
  | DatabaseBackend
  | Replicated
  | string
  | null;

/** A snapshot of any storage. */
export type Snapshot =
  | Pick<StorageSnapshot, "table">
  | DatabaseSnapshot
  | ReplicaSnapshot;

/** Returns true for a reply of a server. */
export const isSnapshotReply: Guard<SnapshotReply> = shape<SnapshotReply>({
  token: orNull(isString),
  held: isStrings,
  refused: arrayOf(tupleOf(isString, isString)),
});

function isPeers(value: unknown): value is string[][] {
  return Array.isArray(value) && value.every(isStrings);
}

/** What a node holds for one backup. */
interface Held {
  readonly features: Map<string, Snapshot>;
  readonly snapshots: Map<object, StorageSnapshot | DatabaseSnapshot>;
  /** After a `pause`: the tables in `snapshots`, and where the features were before it. */
  readonly tables: Map<string, TableReader>;
  readonly places: Map<string, Whereabouts>;
  /** Ends the pause; `null` if there is none. */
  resume: (() => void) | null;
  /** Why it has ended; `null` if it has not. */
  failure: string | null;
  cancel(): void;
}

/** The snapshots of a node. */
export class SnapshotService {
  readonly scope: Scope<SnapshotEvents>;
  /** `true` once this node has had a feature. Until then, it handles no requests. */
  isServing = false;
  readonly #features = new Map<string, () => Whereabouts>();
  /** The storage of each open table with replicas or votes. */
  readonly #sources = new Map<string, SnapshotSource>();
  readonly #held = new Map<string, Held>();

  constructor(scope: Scope<SnapshotEvents>) {
    this.scope = scope;
  }

  /** Lets snapshots include a feature, until its scope ends. */
  add(scope: Pick<Scope, "name" | "defer">, locate: () => Whereabouts): void {
    this.#features.set(scope.name, locate);
    scope.defer(async () => {
      this.#features.delete(scope.name);
      for (const held of [...this.#held.values()]) {
        if (held.features.has(scope.name)) await end(held, "it has stopped");
      }
    });
    this.#serve();
  }

  /** Returns a function that lets peers read the table of a scope, until that ends. This node may lack its feature. */
  sharing(
    scope: Pick<Scope, "name" | "defer">,
  ): <T extends object>(table: T) => T {
    scope.defer(() => this.#sources.delete(scope.name));
    this.#serve();
    return (table) => {
      const source = snapshotSourceOf(table);
      if (source) this.#sources.set(scope.name, source);
      return table;
    };
  }

  #serve(): void {
    if (this.isServing) return;
    this.isServing = true;
    this.scope.on("pause", (id) => this.#pause(String(id)));
    this.scope.on("resume", (id) => {
      const { resume } = this.#held.get(id) ?? {};
      resume?.();
      return Boolean(resume);
    });
    this.scope.on("table", (request) => {
      const table = this.#held.get(request.id)?.tables.get(request.name);
      if (table) return chunkOf(this.scope, table, request);
      throw new Error("its snapshot has ended");
    });
    this.scope.on("snapshot", (request) => this.#take(request));
    this.scope.on("renew", (id) => this.#renew(id));
    this.scope.on("release", (id) => this.#release(id));
    this.scope.defer(() =>
      Promise.all([...this.#held.keys()].map((id) => this.#release(id)))
    );
  }

  /** Reads a feature in a snapshot. Resolves to `null` if that has ended. A failure ends it. */
  async read<T>(
    id: string,
    name: string,
    work: (snapshot: Snapshot) => Promise<T>,
  ): Promise<T | null> {
    const held = this.#held.get(id);
    const snapshot = held?.features.get(name);
    if (!held || !snapshot) return null;
    try {
      return await work(snapshot);
    } catch (error) {
      await end(held, reasonOf(error));
      return null;
    }
  }

  #hold(id: string): Held {
    if (this.#held.has(id)) throw new TypeError("the request is malformed");
    if (this.#held.size >= MAX_OPEN) {
      throw new RangeError(`it holds ${MAX_OPEN} snapshots for other backups`);
    }
    const held: Held = {
      features: new Map(),
      snapshots: new Map(),
      tables: new Map(),
      places: new Map(),
      resume: null,
      failure: null,
      cancel: () => {},
    };
    this.#held.set(id, held);
    return held;
  }

  async #pause(id: string): Promise<string[]> {
    const held = this.#hold(id);
    this.#endLater(id, held);
    for (const [name, locate] of this.#features) {
      held.places.set(name, locate());
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = this.scope.clock.after(MAX_PAUSE, () => held.resume?.());
    held.resume = () => {
      held.resume = null;
      cancel();
      resolve();
    };
    for (
      const [source, tables] of Map.groupBy(this.#sources, ([, one]) => one)
    ) {
      source.pause.until(promise);
      const snapshot = await source.snapshot();
      held.snapshots.set(source, snapshot);
      for (const [name] of tables) held.tables.set(name, snapshot.table(name));
    }
    if (this.#held.get(id) !== held) await end(held, "it was released");
    return [...held.tables.keys()];
  }

  /** Holds the features that this node can read from the snapshots of their peers. */
  async #combine(
    { id, names, peers = [] }: SnapshotRequest,
  ): Promise<SnapshotReply> {
    const held = this.#held.get(id);
    if (!held) throw new Error("its snapshot has ended");
    const refused: [string, string][] = [];
    await Promise.all(names.map(async (name, at) => {
      const place = held.places.get(name) ?? null;
      if (place === null) return;
      if (typeof place === "string") return refused.push([name, place]);
      if ("registers" in place) return refused.push([name, APART]);
      const own = held.tables.get(name);
      if (!own) return;
      if (!("combine" in place)) {
        if (this.#features.get(name)?.() !== place) throw changed(name);
        return held.features.set(name, { table: () => own });
      }
      const tables = new Map([[this.scope.id, own]]);
      for (const peer of peers[at] ?? []) {
        tables.getOrInsert(peer, remoteTable(this.scope, peer, id, name));
      }
      held.features.set(name, await place.combine(tables));
    }));
    return { token: "", held: [...held.features.keys()], refused };
  }

  async #take(request: unknown): Promise<SnapshotReply> {
    const { id, names, token, peers } = propertiesOf(request);
    const isValid = typeof id === "string" && isStrings(names) &&
      (token === null || typeof token === "string");
    if (!isValid) throw new TypeError("the request is malformed");
    if (isPeers(peers)) {
      return await this.#combine({ id, names, token, peers });
    }
    const held = this.#hold(id);
    try {
      const reply = await this.#open(held, { id, names, token });
      if (this.#held.get(id) !== held) throw new Error("it has stopped");
      if (reply.held.length === 0) await this.#release(id);
      else this.#endLater(id, held);
      return reply;
    } catch (error) {
      this.#held.delete(id);
      await end(held, reasonOf(error));
      throw error;
    }
  }

  async #open(
    { features, snapshots }: Held,
    { names, token }: SnapshotRequest,
  ): Promise<SnapshotReply> {
    const refused: [string, string][] = [];
    // A replica may be added while the snapshot is taken, so each feature is located before and after.
    const places = names.map((name) => this.#features.get(name)?.() ?? null);
    for (const [at, name] of names.entries()) {
      const place = places[at] ?? null;
      if (place === null) continue;
      if (typeof place === "object" && "combine" in place) {
        refused.push([name, ON_SEVERAL_DISKS]);
        continue;
      }
      const snapshot = typeof place === "string"
        ? place
        : snapshots.get(place) ?? await snapshotOf(place, token);
      if (typeof snapshot === "string" || typeof place === "string") {
        refused.push([name, String(snapshot)]);
        continue;
      }
      snapshots.set(place, snapshot);
      token ??= "token" in snapshot ? snapshot.token : "";
      if (this.#features.get(name)?.() !== place) throw changed(name);
      features.set(name, snapshot);
    }
    return { token, held: [...features.keys()], refused };
  }

  async #renew(id: string): Promise<string | null> {
    const held = this.#held.get(id);
    if (!held) return "it has restarted, or got no renewal for a minute";
    this.#endLater(id, held);
    try {
      for (const one of held.snapshots.values()) {
        if ("renew" in one) await one.renew();
      }
    } catch (error) {
      await end(held, reasonOf(error));
    }
    return held.failure;
  }

  #endLater(id: string, held: Held): void {
    held.cancel();
    held.cancel = this.scope.clock.after(IDLE, () => this.#release(id));
  }

  async #release(id: string): Promise<null> {
    const held = this.#held.get(id);
    this.#held.delete(id);
    held?.cancel();
    if (held) await end(held, "it was released");
    return null;
  }
}

/** Takes or imports a snapshot. Resolves to a clause if the storage cannot. */
async function snapshotOf(
  place: SnapshotSource | DatabaseBackend,
  token: string | null,
): Promise<StorageSnapshot | DatabaseSnapshot | string> {
  if (!("registers" in place)) {
    return token === null
      ? await place.snapshot()
      : token === ""
      ? ON_SEVERAL_DISKS
      : APART;
  }
  if (token === "") return APART;
  const snapshot = await place.snapshot?.(token) ?? "single";
  if (snapshot === "other") return APART;
  return snapshot === "single"
    ? "is in a database whose client has a single connection"
    : snapshot;
}

/** Returns the error for a feature whose replicas have moved while its snapshot was taken. */
export function changed(name: string): Error {
  return new Error(`the storage of ${quoted(name)} has just changed`);
}

async function end(held: Held, why: string): Promise<void> {
  const snapshots = [...held.snapshots.values()];
  held.failure ??= why;
  held.resume?.();
  held.features.clear();
  held.tables.clear();
  held.snapshots.clear();
  await Promise.all(snapshots.map((one) => one.close()));
}
