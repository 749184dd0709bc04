/**
 * The nodes that use a database. Each sends a heartbeat every second, and reads those of the others.
 * The roster helps to choose owners and to find nodes. No guarantee depends on it, unless the storage loses commits.
 */
import { pause } from "@devts/routing/clock";
import type { NodeInternals } from "../behaviours/node_internals.ts";
import type { Scope } from "../behaviours/scope.ts";
import { printable } from "../common/printable.ts";
import { sharedTimers } from "../common/shared_timers.ts";
import { newPartName } from "../behaviours/process_names.ts";
import type { DatabaseBackend, Heartbeat, StoredRun } from "./backend.ts";

/** Interval between two heartbeats, in ms. */
export const INTERVAL = 1_000;
/** Time without a heartbeat after which a node counts as gone, in ms. */
export const TTL = 4_000;
/** Longest time between two heartbeats of a node that is no outage, in ms. */
export const MAX_GAP = 2.5 * INTERVAL;
/** Age at which a heartbeat should have been followed by another, in ms. */
export const OVERDUE = 1.25 * INTERVAL;

/** Difference below which two readings count as the same heartbeat, in ms. The two clocks drift. */
const JITTER = 50;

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
  /** `true` if the connection of that heartbeat is known to have closed. */
  readonly isDisconnected: boolean;
}

/** The runs that the storage has, at the time of a heartbeat. */
export interface Runs {
  readonly rows: readonly StoredRun[];
  /** When the heartbeat was sent, in ms. */
  readonly asked: number;
  /** `true` if the storage has answered for so long that all running nodes have connected to it. */
  readonly isSteady: boolean;
}

/** What this node has seen of the heartbeats of a member. Times are in ms. */
interface Progress {
  /** A time after the last one that it has seen. */
  readonly before: number;
  /** When the member was last known to commit, or was first missed. */
  readonly heardAt: number;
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
  /** Those of them that have said that their statements fail. The others may only be slow. */
  readonly #failing = new Set<string>();
  /** The members that have sent heartbeats. Others may use no database. */
  #senders: ReadonlySet<string> = new Set();
  #progress: ReadonlyMap<string, Progress> = new Map();
  #runs: Runs | null = null;
  /** The first and the last own heartbeat without a long gap or another instance between them, in ms. */
  #since = 0;
  /** Time for which they must go on until all other nodes have sent one too, in ms. */
  #settling = 0;
  /** When this node first asked the storage, in ms. */
  #openedAt = Infinity;
  #last = -Infinity;
  /** When the instance of the storage last changed, in ms, and the nodes that have not shown up in the new one. */
  #changedAt = -Infinity;
  #unattached: ReadonlySet<string> = new Set();
  #beating: Promise<boolean> | null = null;

  constructor(scope: Scope, node: NodeInternals, backend: DatabaseBackend) {
    this.run = newPartName(scope);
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

  /** The runs as of the last heartbeat; `null` if the storage does not keep them. */
  get runs(): Runs | null {
    return this.#runs;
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

  /** Returns true if such a member has also said that its statements fail. */
  isFailing(node: string): boolean {
    return this.#failing.has(node);
  }

  /** Tells a follower of each heartbeat, until the signal aborts. */
  follow(follower: RosterFollower, signal: AbortSignal): void {
    this.#followers.add(follower);
    signal.addEventListener("abort", () => this.#followers.delete(follower));
  }

  /** Notes that this node begins to connect. If that takes long, the storage has had an outage. */
  opening(): void {
    this.#openedAt = this.#scope.clock.now();
  }

  /** Sends heartbeats until the behaviour ends. */
  async keepBeating(): Promise<void> {
    const { clock, signal } = this.#scope;
    const next = (): Promise<void> =>
      pause(sharedTimers(clock), INTERVAL, signal);
    await next();
    // After a slow heartbeat, the next one follows at once.
    while (!signal.aborted) await Promise.all([next(), this.beat()]);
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
    if (asked - this.#last > MAX_GAP) {
      this.#since = asked;
      // After an outage, the others may first have to give up a statement.
      const isStart = this.#settling === 0 && asked - this.#openedAt <= MAX_GAP;
      this.#settling = isStart ? OVERDUE : 2 * TTL;
    }
    this.#last = asked;
    const before = this.#summary;
    const own = ownRuns.get(this.#node);
    const others = answer.nodes.filter(({ run }) => !own?.has(run))
      .sort((a, b) => b.age - a.age);
    const isSteady = asked - this.#since >= this.#settling;
    this.#runs = answer.runs ? { rows: answer.runs, asked, isSteady } : null;
    const connections = new Map(
      answer.runs?.map(({ run, isConnected }) => [run, isConnected]),
    );
    this.#running = new Map(
      // With slow commits, even the newest heartbeat of a node is old.
      others.filter(({ run, age }) =>
        age < (connections.get(run) ? 2 : 1) * TTL
      )
        .map(({ age, ...node }) => [node.id, {
          ...node,
          at: asked - age,
          isDisconnected: connections.get(node.run) === false,
        }]),
    );
    this.#unattached = new Set(
      this.#unattached.values().filter((id) => !this.#running.has(id)),
    );
    this.#findCutOff(asked, clock.now());
    const hasChanged = this.#summary !== before;
    for (const follower of [...this.#followers]) {
      follower.heard?.(answer.queues);
      if (hasChanged) follower.changed?.();
    }
    return true;
  }

  /** Finds the silent members by the clock of this node: the storage may have lost their rows, or set its clock. */
  #findCutOff(asked: number, answered: number): void {
    const progress = new Map<string, Progress>();
    const cutOff = new Set<string>();
    for (const id of this.#scope.members.keys()) {
      const at = this.#running.get(id)?.at;
      const last = this.#progress.get(id);
      const isNew = at !== undefined &&
        at > (last?.before ?? -Infinity) + JITTER;
      const next = isNew
        // One that is overdue when it appears has waited for its commit.
        ? {
          before: at + answered - asked,
          heardAt: asked - at > OVERDUE ? asked : at,
        }
        : last ?? { before: -Infinity, heardAt: asked };
      progress.set(id, next);
      // After an outage of the storage, all heartbeats are old.
      const isSilent = asked - Math.max(next.heardAt, this.#since) >= TTL;
      const isRecent = at !== undefined && asked - at < TTL;
      if (!isNew && !isRecent && (isSilent || this.#cutOff.has(id))) {
        cutOff.add(id);
      }
    }
    const hasSent = (id: string): boolean => this.#senders.has(id);
    const lost = [...cutOff].filter((id) =>
      !this.#cutOff.has(id) && hasSent(id)
    );
    this.#senders = new Set(
      progress.keys().filter((id) => this.#running.has(id) || hasSent(id)),
    );
    this.#progress = progress;
    this.#cutOff = cutOff;
    for (const id of this.#failing) {
      if (!cutOff.has(id)) this.#failing.delete(id);
    }
    // It may be this node that still uses an old primary.
    if (lost.length > 0) this.#backend.reconnect();
    for (const id of cutOff) {
      if (hasSent(id) && !this.#failing.has(id)) {
        void this.#ask(id, lost.includes(id));
      }
    }
  }

  /** Asks a member without heartbeats for the cause. The first time, it logs that, unless the member hangs or was only slow. */
  async #ask(id: string, isFirst: boolean): Promise<void> {
    const answer = await this.#scope.request(id, "outage", null, {
      timeout: INTERVAL,
    })
      .catch(() => undefined);
    if (answer === undefined || !this.#cutOff.has(id)) return;
    if (typeof answer === "string") {
      this.#failing.add(id);
      for (const follower of [...this.#followers]) follower.changed?.();
    }
    if (!isFirst) return;
    this.#scope.logger.warn(
      `node "${id}" is in the cluster, but its heartbeats do not reach ${this.#backend.title}: ${
        typeof answer === "string"
          ? printable(answer)
          : "it cannot commit, or one of the two nodes uses an old primary"
      }`,
    );
  }

  get #summary(): string {
    return [[...this.#running.keys()].sort(), ...this.#cutOff].join(" ");
  }
}
