/** Lets the servers hold one snapshot of their storage, and renews it while the backup reads it. */
import { pause } from "@devts/routing/clock";
import { internalsOf, quoted, reasonOf } from "@devts/node/internal";
import {
  type AdminClient,
  backupServiceOf,
  isSnapshotReply,
  MAX_PAUSE,
  ON_SEVERAL_DISKS,
  type SnapshotService,
} from "@devts/node/objects/internal";
import type { Contents } from "./contents.ts";

/** Time that a server has for a request, in ms. */
const TIMEOUT = 35_000;
/** Interval between two renewals, and between two attempts to take a snapshot, in ms. */
const INTERVAL = 1_000;

/** A snapshot has ended before the backup was complete. */
export class SnapshotLostError extends Error {}

/** A snapshot of all contents of a backup. */
export class ClusterSnapshot implements AsyncDisposable {
  readonly #id = crypto.randomUUID();
  readonly #service: SnapshotService;
  readonly #lost = new AbortController();
  readonly #released = new AbortController();
  /** The servers that were asked for it, and may hold it. */
  readonly #asked = new Set<string>();
  /** The server from which each feature is read. */
  readonly #holders = new Map<string, string>();
  /** If it has several disks: the tables of each server that has taken part. */
  readonly #peers = new Map<string, readonly string[]>();

  private constructor(client: AdminClient) {
    this.#service = backupServiceOf(client.scope).snapshots;
  }

  /**
   * Takes a snapshot. Resolves to a clause if the storages have none.
   *
   * @param attempts Number of attempts, if a server or its storage fails.
   */
  static async take(
    client: AdminClient,
    contents: Contents,
    attempts: number,
    signal: AbortSignal | undefined,
  ): Promise<ClusterSnapshot | string> {
    let isPaused = false;
    for (let attempt = 1;; attempt++) {
      const snapshot = new ClusterSnapshot(client);
      const why: string | Error | null = await snapshot.#take(
        contents,
        isPaused,
        signal,
      )
        .catch((error) => new Error(reasonOf(error)));
      if (why === null) {
        snapshot.#keepRenewing();
        return snapshot;
      }
      await snapshot[Symbol.asyncDispose]();
      signal?.throwIfAborted();
      if (why === ON_SEVERAL_DISKS) {
        isPaused = true;
        continue;
      }
      if (typeof why === "string") return why;
      if (attempt >= attempts) {
        throw new Error(`${why.message}. Repeat the backup`);
      }
      await pause(client.scope.clock, INTERVAL, client.scope.signal);
    }
  }

  /** Aborts with a {@linkcode SnapshotLostError}. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** Returns a feature or a coordination that is read from this snapshot. */
  of<T extends { readonly name: string }>(one: T): T {
    const servers = [this.#holders.get(one.name) ?? ""];
    return { ...one, servers, snapshot: this.#id };
  }

  /** Rejects with a {@linkcode SnapshotLostError} unless all servers still hold it. */
  async confirm(): Promise<void> {
    const { scope } = this.#service;
    const servers = new Set([...this.#holders.values(), ...this.#peers.keys()]);
    await Promise.all([...servers].map(async (id) => {
      const why = await scope.request(id, "renew", this.#id, {
        timeout: TIMEOUT,
        signal: this.#released.signal,
      }).catch(reasonOf);
      if (why === null) return;
      this.#lost.abort(
        new SnapshotLostError(
          `the server "${id}" has lost the snapshot: ${why}. Repeat the backup`,
        ),
      );
    }));
    this.lost.throwIfAborted();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { scope } = this.#service;
    this.#released.abort();
    // A server that does not answer ends it by itself.
    await Promise.allSettled(
      Array.from(
        this.#asked,
        (id) => scope.request(id, "release", this.#id, { timeout: INTERVAL }),
      ),
    );
  }

  /** Lets all servers take snapshots of their disks at one moment. Those that fail or are late do not take part. */
  async #pause(servers: readonly string[]): Promise<void> {
    const { scope } = this.#service;
    const options = { timeout: MAX_PAUSE / 2 };
    for (const server of servers) this.#asked.add(server);
    const replies = await Promise.all(
      servers.map((id) =>
        scope.request(id, "pause", this.#id, options).catch(() => null)
      ),
    );
    await Promise.all(servers.map(async (id, at) => {
      const tables = replies[at];
      const wasPaused = await scope.request(id, "resume", this.#id, {
        timeout: tables ? TIMEOUT : 1,
      }).catch(() => false);
      if (wasPaused && Array.isArray(tables)) this.#peers.set(id, tables);
    }));
  }

  /** Resolves to `null` once each feature has a server, or to the reason why one cannot. Rejects if a retry may help. */
  async #take(
    { features, coordinations }: Contents,
    isPaused: boolean,
    signal: AbortSignal | undefined,
  ): Promise<string | null> {
    const { scope } = this.#service;
    const all = [...features, ...coordinations];
    const reasons = new Map<string, string>();
    const missing = () => all.filter(({ name }) => !this.#holders.has(name));
    let token: string | null = null;
    let failure: string | null = null;
    const servers = this.#servers(all);
    if (isPaused) await this.#pause(servers);
    const peers = servers.filter((id) => this.#peers.has(id));
    const peersOf = (name: string): string[] =>
      peers.filter((id) => this.#peers.get(id)?.includes(name));
    for (const server of isPaused ? peers : servers) {
      const names = missing().map(({ name }) => name);
      if (names.length === 0) break;
      this.#asked.add(server);
      const reply: unknown = await scope.request(
        server,
        "snapshot",
        {
          id: this.#id,
          names,
          token,
          ...isPaused && { peers: names.map(peersOf) },
        },
        { timeout: TIMEOUT, ...signal && { signal } },
      ).catch((error) => {
        failure = `the server "${server}" cannot take one: ${reasonOf(error)}`;
      });
      if (!isSnapshotReply(reply)) continue;
      token = reply.token;
      for (const name of reply.held) this.#holders.set(name, server);
      for (const [name, why] of reply.refused) reasons.set(name, why);
    }
    const [first] = missing();
    if (!first) return null;
    const refused = missing().filter(({ name }) => reasons.has(name));
    const { name } =
      refused.find(({ name }) => reasons.get(name) !== ON_SEVERAL_DISKS) ??
        refused[0] ?? first;
    const why = reasons.get(name);
    if (why) return why === ON_SEVERAL_DISKS ? why : `${quoted(name)} ${why}`;
    if (failure !== null) throw new Error(failure);
    throw new Error(`no server with the storage of ${quoted(name)} runs`);
  }

  /** Returns the nodes that may hold it, those with the most features first. */
  #servers(all: readonly { readonly servers: readonly string[] }[]): string[] {
    const { scope, isServing } = this.#service;
    const internals = internalsOf(scope);
    const without = internals.nodesWithout("snapshot");
    const others = scope.members.keys().filter((id) =>
      !without.has(id) && !internals.isGuest(id)
    );
    const countOf = (id: string): number =>
      all.filter(({ servers }) => servers.includes(id)).length;
    return [...isServing ? [scope.id] : [], ...others]
      .sort((a, b) => countOf(b) - countOf(a));
  }

  async #keepRenewing(): Promise<void> {
    const { clock } = this.#service.scope;
    const signal = AbortSignal.any([this.#released.signal, this.lost]);
    for (;;) {
      await pause(clock, INTERVAL, signal);
      if (signal.aborted) return;
      await this.confirm().catch(() => {});
    }
  }
}
