/**
 * One replica of all partitions, in a storage that all hosts share. So any host may own any partition, and
 * hosts need no disks and no fixed ids.
 *
 * Any new instance of the storage may have forgotten epochs. So a host raises the `minEpoch` of the table to the
 * time at which the instance began, before it claims anything.
 */
import { pause } from "@devts/routing/clock";
import type { DatabaseReplica } from "../../database/backend.ts";
import type { DatabaseConnection } from "../../database/connection.ts";
import { withKeyFilters } from "../replica/key_filter.ts";
import type { Hosts } from "../replication/quorum.ts";
import { isOk, type Replica } from "../wire/replica.ts";
import { AbsentHosts } from "./absent_hosts.ts";
import { FirstClaim } from "./first_claim.ts";
import {
  MIXED_BACKENDS,
  type Placement,
  type PlacementContext,
} from "./placement.ts";
import { epochAt, withMinEpoch } from "./restore.ts";
import {
  hostOf,
  nodeOf,
  type ObjectTable,
  type PartitionEntry,
  placement,
  withHost,
} from "./table.ts";

/** The storage as a host, and as all replicas of a partition. The table names no replicas. */
const STORAGE = "storage#0";
const REPLICAS: Hosts = { copies: [STORAGE], next: null };
/** Time after which a host that is down leaves the table, in ms. It never comes back under this name. */
const AWAY = 10_000;

/** The dependencies of a {@linkcode DatabasePlacement}. */
export interface DatabasePlacementContext extends PlacementContext {
  /** Is called if the storage has lost commits. No object in memory may answer or write any more. */
  onLoss(): void;
}

/** This host among those that share a storage. */
export class DatabasePlacement implements Placement {
  readonly self: string;
  /** Hosts may rank each other differently for a moment, and a second claim costs little. */
  readonly claimDelay = 200;
  readonly isShared = true;
  readonly firstClaim: FirstClaim;
  readonly piece = 4_194_304;
  readonly readOwn: Placement["readOwn"] = () =>
    Promise.resolve({ keys: [], end: null });
  readonly #context: PlacementContext;
  readonly #connection: DatabaseConnection;
  readonly #stored: DatabaseReplica;
  readonly #replica: Replica;
  readonly #absent: AbsentHosts;
  /** The candidates of each partition, and the hosts for which they were ranked. */
  #ranked: {
    readonly of: string;
    readonly hosts: readonly (readonly string[])[];
  } = { of: "", hosts: [] };
  /** The instance whose table has this host, and epochs above those of earlier instances. */
  #joined = 0;
  /** When this host began, in ms. */
  readonly #begun: number;
  #mayJoin = false;
  #isExcluded = false;

  private constructor(
    context: DatabasePlacementContext,
    connection: DatabaseConnection,
  ) {
    const { instance } = connection.backend;
    const { scope, hosts, times } = context;
    const { clock, signal } = scope;
    this.#context = context;
    this.#connection = connection;
    this.#begun = clock.now();
    this.self = hostOf(
      scope.id,
      1 + Math.floor(scope.random() * (2 ** 48 - 1)),
    );
    this.firstClaim = new FirstClaim(context, connection, this.self);
    const stored = this.#stored = connection.backend.replica(
      scope.name,
      this.self,
      signal,
    );
    this.#replica = {
      ...withKeyFilters(connection.backend.lease?.extend(stored) ?? stored),
      async seal(term, isFree) {
        // The epoch is from a table that was lost.
        const lost = instance.lost && epochOf(instance.lost);
        if (term.epoch <= lost) return { above: lost };
        const answer = await stored.seal(term, isFree);
        // The last owner may answer reads from memory for one more lease, which began before this commit.
        // After a loss, the table may not even name that owner.
        const left = isFree
          ? connection.roster.doubtAt + times.lease - clock.now()
          : times.lease;
        if (isOk(answer) && left > 0) await pause(clock, left, signal);
        return signal.aborted ? null : answer;
      },
    };
    this.#absent = new AbsentHosts(
      context,
      Math.min(AWAY, times.away),
      (host) => this.#isPresent(host),
    );
    connection.roster.follow(
      { changed: () => hosts.follower?.livenessChanged() },
      signal,
    );
    instance.follow((hasLost) => {
      if (hasLost) context.onLoss();
      hosts.follower?.recheck();
    }, signal);
  }

  /** Resolves once the storage answers, and this node has dialled the others that use it. */
  static async open(
    context: DatabasePlacementContext,
    connection: DatabaseConnection,
  ): Promise<DatabasePlacement> {
    await connection.open();
    await connection.discovery.settle();
    return new DatabasePlacement(context, connection);
  }

  get storageErrors(): number {
    return this.#stored.storageErrors;
  }

  get isSettled(): boolean {
    const hosts = this.#context.table.current?.hosts ?? [];
    return this.#hasJoined && hosts.every((host) => this.#isPresent(host));
  }

  #isPresent(host: string): boolean {
    return this.isAlive(host) || this.runsApart(host);
  }

  /** `deleted` is the last epoch of an earlier feature of this name. Only the host that creates the table reads it. */
  async join(deleted?: number): Promise<void> {
    const { table, scope, times } = this.#context;
    if (scope.signal.aborted || this.#hasJoined) return;
    this.#mayJoin = true;
    const { backend } = this.#connection;
    const { number } = backend.instance;
    // Nodes only pass on tables with the id that they know.
    const id = table.current?.id ??
      Math.floor(scope.random() * 2 ** 48).toString(36);
    const empty = { id, number: 0, copies: 0, hosts: [], partitions: [] };
    let isNeeded = true;
    let lacksEpoch = false;
    const isMade = await table.change((current) => {
      lacksEpoch = !current && deleted === undefined && !!backend.deletedEpoch;
      if (lacksEpoch || !this.accepts(current ?? empty)) return null;
      const minEpoch = Math.max(epochOf(number), deleted ?? 0);
      const raised = withMinEpoch(current ?? empty, minEpoch);
      const next = withHost(raised, this.self, times.partitions) ?? raised;
      isNeeded = next !== current;
      return isNeeded ? next : null;
    });
    if (isMade || !isNeeded) this.#joined = number;
    if (!lacksEpoch) return;
    // The connection reports outages, and the feature joins again until there is a table.
    await backend.deletedEpoch?.(scope.name).then(
      (epoch) => this.join(epoch),
      () => {},
    );
  }

  get #hasJoined(): boolean {
    return this.#joined === this.#connection.backend.instance.number &&
      this.#context.table.current?.hosts.includes(this.self) === true;
  }

  accepts({ copies }: ObjectTable): boolean {
    if (copies === 0) return true;
    if (!this.#isExcluded) {
      this.#context.scope.logger.error(
        `this node owns no objects: ${MIXED_BACKENDS}`,
      );
    }
    this.#isExcluded = true;
    return false;
  }

  follow(): void {}

  /**
   * A member without heartbeats counts as down, since it cannot commit. One that drains is often only slow, and leaves
   * by itself. So it counts as down only once it says that its statements fail.
   */
  isAlive(host: string): boolean {
    if (host === this.self || host === STORAGE) return true;
    const [{ hosts }, node] = [this.#context, nodeOf(host)];
    const { roster } = this.#connection;
    const isDown = hosts.drains(node)
      ? roster.isFailing(node)
      : roster.isCutOff(node);
    return hosts.alive.has(host) && !isDown;
  }

  /**
   * A host runs apart if it is no member, but has sent a heartbeat since it left. Two such hosts would take
   * partitions from each other for ever. One that has exited before this host began gets less time: nobody else
   * answers for it meanwhile.
   */
  runsApart(host: string): boolean {
    const { scope, table, hosts } = this.#context;
    const node = nodeOf(host);
    if (node === scope.id || scope.members.has(node)) return false;
    const { roster, discovery } = this.#connection;
    const at = roster.running.get(node)?.at ?? -Infinity;
    return !discovery.seemsGone(node, this.#begun) && at > hosts.leftAt(node) &&
      table.current?.hosts.includes(host) === true;
  }

  isCutOff(): boolean {
    return this.#connection.roster.isLate;
  }

  candidates(partition: number): readonly string[] {
    const { table: { current }, hosts, scope } = this.#context;
    // Other hosts only know of those in the table.
    if (!current?.hosts.includes(this.self)) return [];
    const others = [...hosts.alive]
      .filter((host) => hosts.stays(host) && this.isAlive(host));
    const all = scope.draining.aborted && others.length > 0
      ? others
      : [this.self, ...others];
    const of = all.join();
    if (this.#ranked.of !== of) {
      const { partitions, id } = current;
      const ranked = placement(all, partitions.length, all.length, id);
      this.#ranked = { of, hosts: ranked };
    }
    return this.#ranked.hosts[partition] ?? [];
  }

  replicasAfterClaim(_: number, { copies }: PartitionEntry): readonly string[] {
    return copies;
  }

  hostsOf(): Hosts {
    return REPLICAS;
  }

  replicaOf(): Replica {
    return this.#replica;
  }

  whyNotPartial(): null {
    return null;
  }

  /** An owner that is only out of reach sees this heartbeat, and so does not claim back. It sends no tables. */
  async beforeClaim(): Promise<boolean> {
    const { backend, roster } = this.#connection;
    if (backend.outage !== null || !await roster.beat()) return false;
    await this.join();
    return await this.#context.table.read() !== null && this.#hasJoined;
  }

  /** Each run is another host. */
  hasUsed(): boolean {
    return false;
  }

  use(): Promise<boolean> {
    return Promise.resolve(true);
  }

  mayRelease(): boolean {
    return true;
  }

  /** Other hosts can serve their own calls. Nodes that only call need one that stays. */
  isNeeded(): boolean {
    const { hosts } = this.#context;
    return hosts.hasDrainingClients &&
      !hosts.anotherStays;
  }

  needsWork(): boolean {
    return false;
  }

  async maintain(table: ObjectTable): Promise<void> {
    if (this.#connection.backend.outage !== null) return;
    if (this.#mayJoin) await this.join();
    await this.#absent.remove(table);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** Returns an epoch above those of all instances before one. */
function epochOf(instance: number): number {
  return epochAt(instance / 1_000);
}
