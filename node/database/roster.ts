/**
 * The nodes that use a database. Each sends a heartbeat every second, and reads those of the others.
 * The roster helps to choose owners and to find nodes. No guarantee depends on it, unless the storage loses commits.
 */
import { pause } from "@devts/routing/clock";
import type { NodeInternals } from "../behaviours/node_internals.ts";
import type { Scope } from "../behaviours/scope.ts";
import type { DatabaseBackend, Heartbeat } from "./backend.ts";

/** Interval between two heartbeats, in ms. */
export const INTERVAL = 1_000;
/** Time without a heartbeat after which a node counts as gone, in ms. */
export const TTL = 4_000;
/** Longest time between two heartbeats of this node that is no outage, in ms. */
const MAX_GAP = 2.5 * INTERVAL;

/** Is told what the heartbeats show. */
export interface RosterFollower {
  /** A heartbeat was answered. `queues` have jobs in the outbox. */
  heard?(queues: readonly string[]): void;
  /** Another node has begun or ceased to send heartbeats. */
  changed?(): void;
}

/** A node that sends heartbeats. */
export interface RunningNode extends Omit<Heartbeat, "age"> {
  /** A time before its last heartbeat, by the clock of this node, in ms. */
  readonly at: number;
}

/** The runs of each node: it has one for each storage, and two storages may be the same database. */
const ownRuns = new WeakMap<NodeInternals, ReadonlySet<string>>();

/** The heartbeats of all nodes, as this one last read them. */
export class Roster {
  /** Names this run of the node. */
  readonly run: string;
  /** Number of heartbeats that the storage has not recorded. */
  failures = 0;
  readonly #scope: Scope;
  readonly #node: NodeInternals;
  readonly #backend: DatabaseBackend;
  readonly #followers = new Set<RosterFollower>();
  #running: ReadonlyMap<string, RunningNode> = new Map();
  #cutOff: ReadonlySet<string> = new Set();
  /** The members that have sent heartbeats. Others may use no database. */
  #senders: ReadonlySet<string> = new Set();
  /** When each member was last known to send heartbeats, or was first missed, in ms. */
  #heardAt: ReadonlyMap<string, number> = new Map();
  /** The first and the last own heartbeat without a long gap or another instance between them, in ms. */
  #since = 0;
  #last = -Infinity;
  /** When the instance of the storage last changed, in ms, and the nodes that have not shown up in the new one. */
  #changedAt = -Infinity;
  #unattached: ReadonlySet<string> = new Set();
  #beating: Promise<boolean> | null = null;

  constructor(scope: Scope, node: NodeInternals, backend: DatabaseBackend) {
    this.run = Math.floor(scope.random() * 2 ** 48).toString(36);
    ownRuns.set(node, new Set(ownRuns.get(node)).add(this.run));
    this.#scope = scope;
    this.#node = node;
    this.#backend = backend;
    backend.instance.follow(() => {
      this.#last = -Infinity;
      this.#changedAt = scope.clock.now();
      this.#unattached = new Set(this.#running.keys());
    }, scope.signal);
  }

  /** The other nodes with recent heartbeats, by id. One may have the id of this node. */
  get running(): ReadonlyMap<string, RunningNode> {
    return this.#running;
  }

  /**
   * A time at which another node may have held locks or leases that the storage has forgotten, in ms. Only
   * that node may be able to tell, so any new instance counts until all nodes have attached to it.
   */
  get doubtAt(): number {
    const { lossAt } = this.#backend.instance;
    return this.#unattached.size > 0
      ? Math.max(lossAt, this.#changedAt)
      : lossAt;
  }

  /** `true` if the heartbeats of this node have failed for so long that others may take its keys. */
  get isLate(): boolean {
    return this.#scope.clock.now() - this.#last > MAX_GAP;
  }

  /** Returns true if a member has sent no heartbeat for long, although this node could. It cannot commit. */
  isCutOff(node: string): boolean {
    return this.#cutOff.has(node);
  }

  /** Tells a follower of each heartbeat, until the signal aborts. */
  follow(follower: RosterFollower, signal: AbortSignal): void {
    this.#followers.add(follower);
    signal.addEventListener("abort", () => this.#followers.delete(follower));
  }

  /** Sends heartbeats until the behaviour ends. */
  async keepBeating(): Promise<void> {
    const { clock, signal } = this.#scope;
    while (!signal.aborted) {
      await pause(clock, INTERVAL, signal);
      await this.beat();
    }
  }

  /** Sends a heartbeat, unless one is on its way. Resolves to false if it fails. */
  beat(): Promise<boolean> {
    return this.#beating ??= this.#beat().finally(() => this.#beating = null);
  }

  /** Resolves once no heartbeat is on its way. */
  async settled(): Promise<void> {
    await this.#beating?.catch(() => {});
  }

  async #beat(): Promise<boolean> {
    const { clock, signal } = this.#scope;
    if (signal.aborted) return false;
    const asked = clock.now();
    const addresses = this.#node.addressesAt(() => this.#backend.ips());
    const answer = await this.#backend.heartbeat(this.run, addresses);
    if (answer === null) this.failures++;
    if (answer === null || signal.aborted) return false;
    if (asked - this.#last > MAX_GAP) this.#since = asked;
    this.#last = asked;
    const before = this.#summary;
    const own = ownRuns.get(this.#node);
    const others = answer.nodes.filter(({ run }) => !own?.has(run))
      .sort((a, b) => b.age - a.age);
    this.#running = new Map(
      others.filter(({ age }) => age < TTL)
        .map(({ age, ...node }) => [node.id, { ...node, at: asked - age }]),
    );
    this.#unattached = new Set(
      this.#unattached.values().filter((id) => !this.#running.has(id)),
    );
    this.#findCutOff(asked);
    const hasChanged = this.#summary !== before;
    for (const follower of [...this.#followers]) {
      follower.heard?.(answer.queues);
      if (hasChanged) follower.changed?.();
    }
    return true;
  }

  /** Finds the silent members by the clock of this node: the storage may have lost their rows, or set its clock. */
  #findCutOff(now: number): void {
    const heardAt = new Map<string, number>();
    const cutOff = new Set<string>();
    for (const id of this.#scope.members.keys()) {
      const running = this.#running.get(id);
      const at = running?.at ?? this.#heardAt.get(id) ?? now;
      heardAt.set(id, at);
      // After an outage of the storage, all heartbeats are old.
      const isSilent = now - Math.max(at, this.#since) >= TTL;
      if (!running && (isSilent || this.#cutOff.has(id))) cutOff.add(id);
    }
    const hasSent = (id: string): boolean => this.#senders.has(id);
    const lost = [...cutOff].filter((id) =>
      !this.#cutOff.has(id) && hasSent(id)
    );
    this.#senders = new Set(
      heardAt.keys().filter((id) => this.#running.has(id) || hasSent(id)),
    );
    this.#heardAt = heardAt;
    this.#cutOff = cutOff;
    if (lost.length === 0) return;
    // It may be this node that still uses an old primary.
    this.#backend.reconnect();
    for (const id of lost) {
      this.#scope.logger.warn(
        `node "${id}" is in the cluster, but its heartbeats do not reach ${this.#backend.title}: it cannot commit, or one of the two nodes uses an old primary`,
      );
    }
  }

  get #summary(): string {
    return [[...this.#running.keys()].sort(), ...this.#cutOff].join(" ");
  }
}
