/**
 * Holds snapshots of a node's storage for backups. A snapshot has what a crash of all servers at that moment would
 * leave, so it is a state from which every feature continues.
 *
 * A tool asks one server after the other for the features that it still lacks. The first one takes the snapshot, and
 * the others import it, which only a database allows. The tool then renews it, and without that, it ends.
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
import type { SnapshotSource, StorageSnapshot } from "../storage/snapshots.ts";

/** Time without a renewal after which a snapshot ends, in ms. */
const IDLE = 60_000;
/** Maximum number of open snapshots. A further one is refused. */
const MAX_OPEN = 8;

/** Asks a server to hold a snapshot of some features. */
export interface SnapshotRequest {
  readonly id: string;
  readonly names: readonly string[];
  /** Names the snapshot that another server has taken; `null` if this one is the first. */
  readonly token: string | null;
}

/** The features that a server holds, and for others, a clause that says why no snapshot can have them. */
export interface SnapshotReply {
  readonly token: string | null;
  readonly held: readonly string[];
  readonly refused: readonly (readonly [name: string, why: string])[];
}

/** The requests. */
export interface SnapshotEvents {
  snapshot(request: SnapshotRequest): SnapshotReply;
  /** Replies with the reason if the snapshot has ended. */
  renew(id: string): string | null;
  release(id: string): null;
}

/** The storage with all data of a feature; a clause if there is no such storage; `null` if this node has no part in it. */
export type Whereabouts = SnapshotSource | DatabaseBackend | string | null;

/** A snapshot of any storage. */
export type Snapshot = StorageSnapshot | DatabaseSnapshot;

/** Returns true for a reply of a server. */
export const isSnapshotReply: Guard<SnapshotReply> = shape<SnapshotReply>({
  token: orNull(isString),
  held: isStrings,
  refused: arrayOf(tupleOf(isString, isString)),
});

/** What a node holds for one backup. */
interface Held {
  readonly features: Map<string, Snapshot>;
  readonly snapshots: Map<object, Snapshot>;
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
    if (this.isServing) return;
    this.isServing = true;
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

  async #take(request: unknown): Promise<SnapshotReply> {
    const { id, names, token } = propertiesOf(request);
    const isValid = typeof id === "string" && isStrings(names) &&
      (token === null || typeof token === "string") && !this.#held.has(id);
    if (!isValid) throw new TypeError("the request is malformed");
    if (this.#held.size >= MAX_OPEN) {
      throw new RangeError(`it holds ${MAX_OPEN} snapshots for other backups`);
    }
    const held: Held = {
      features: new Map(),
      snapshots: new Map(),
      failure: null,
      cancel: () => {},
    };
    this.#held.set(id, held);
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
      const snapshot = typeof place === "string"
        ? place
        : snapshots.get(place) ?? await snapshotOf(place, token);
      if (typeof snapshot === "string" || typeof place === "string") {
        refused.push([name, String(snapshot)]);
        continue;
      }
      snapshots.set(place, snapshot);
      token ??= "token" in snapshot ? snapshot.token : "";
      if (this.#features.get(name)?.() !== place) {
        throw new Error(`the storage of ${quoted(name)} has just changed`);
      }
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
): Promise<Snapshot | string> {
  const apart = "is in another storage than other features";
  if (!("registers" in place)) {
    return token === null ? await place.snapshot() : apart;
  }
  if (token === "") return apart;
  const snapshot = await place.snapshot?.(token) ?? "single";
  if (snapshot === "other") return apart;
  return snapshot === "single"
    ? "is in a database whose client has a single connection"
    : snapshot;
}

async function end(held: Held, why: string): Promise<void> {
  const snapshots = [...held.snapshots.values()];
  held.failure ??= why;
  held.features.clear();
  held.snapshots.clear();
  await Promise.all(snapshots.map((one) => one.close()));
}
