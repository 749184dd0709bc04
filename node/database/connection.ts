/** The connection of a node to a storage that all nodes share. All features of the node use the same one. */
import { pause } from "@devts/routing/clock";
import { propertiesOf } from "../common/properties.ts";
import { CONNECT, type Discoverer } from "../behaviours/node_internals.ts";
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { outsideRequest } from "../common/async_context.ts";
import { Condition } from "../common/condition.ts";
import { listed } from "../common/options.ts";
import { ClosedError, reasonOf } from "../errors.ts";
import type { Relay } from "../network/transports.ts";
import { type Storage, StorageError } from "../storage/types.ts";
import type { BackendContext, DatabaseBackend, Outage } from "./backend.ts";
import { Discovery } from "./discovery.ts";
import { OutboxMonitor } from "./outbox_monitor.ts";
import { INTERVAL, Roster } from "./roster.ts";
import { SnapshotMonitor } from "./snapshot_monitor.ts";

/** A storage that all nodes share. */
interface DatabaseStorage extends Storage {
  readonly [CONNECT]: (scope: Scope) => DatabaseConnection;
}

/** Creates a storage from a backend. `name` is that of the function which the application calls. */
export function databaseStorage(
  name: string,
  connect: (context: BackendContext) => DatabaseBackend,
  isCallOnly = false,
): Storage {
  const storage: DatabaseStorage = {
    [CONNECT]: (scope) =>
      new DatabaseConnection(scope, connect(scope), isCallOnly),
    open: (identity) =>
      Promise.reject(
        new StorageError(
          "io",
          `Cannot store "${identity.name}" in ${name}(): each node needs a storage of its own for replicated state and votes. Use sqlite(), or keep the data in objects`,
        ),
      ),
  };
  return storage;
}

/** Returns true if a storage is a database, which all nodes share. */
export function isDatabase(
  storage: Storage | undefined,
): storage is DatabaseStorage {
  return CONNECT in propertiesOf(storage);
}

/** Returns the connection of a feature's node to a storage, or `null` if the storage is no database. */
export function connectionOf(
  scope: object,
  storage: Storage | undefined,
): DatabaseConnection | null {
  if (!isDatabase(storage)) return null;
  return internalsOf(scope).node.shared(storage[CONNECT]);
}

const opened = new WeakMap<object, DatabaseConnection[]>();

/** Returns the connections that the node of a scope has opened. */
export function databasesOf(scope: object): readonly DatabaseConnection[] {
  return opened.get(internalsOf(scope).node) ?? [];
}

/** Counters of the connection of a node to a database. They are in `/metrics`. */
export interface ConnectionCounters {
  /** 0 during an outage, and otherwise 1. */
  readonly databaseUp: number;
  /** Duration of the current outage, in ms. */
  readonly outageTime: number;
  /** Number of heartbeats that the storage has not recorded. */
  readonly failedHeartbeats: number;
  /** Number of restarts, failovers and restores that this node has noticed. */
  readonly instanceChanges: number;
  /** Number of those that have lost commits. */
  readonly databaseLosses: number;
}

/** A node's connection to a database. It does no I/O before its first use. */
export class DatabaseConnection implements Discoverer {
  readonly backend: DatabaseBackend;
  readonly roster: Roster;
  readonly discovery: Discovery;
  readonly snapshots: SnapshotMonitor;
  /** `true` if this node calls objects, and owns none. */
  readonly isCallOnly: boolean;
  /** The names of the features whose keys no running server can own, as a node with `callOnly` sees it. */
  readonly unserved: Set<string> = new Set();
  readonly #scope: Scope;
  #opened: Promise<void> | null = null;
  #isOpen = false;
  /** Why this node has given the storage up. */
  #failure: Outage | null = null;
  /** The features that may still send statements. */
  readonly #users = new Set<object>();
  readonly #released = new Condition(new AbortController().signal);

  constructor(scope: Scope, backend: DatabaseBackend, isCallOnly: boolean) {
    const { node } = internalsOf(scope);
    this.#scope = scope;
    this.backend = backend;
    this.isCallOnly = isCallOnly;
    this.roster = new Roster(scope, node, backend);
    this.discovery = new Discovery(scope, node, this.roster, this.isRelayed);
    new OutboxMonitor(scope, backend.outbox, this.roster);
    this.snapshots = new SnapshotMonitor(scope, backend);
    this.roster.follow(this.snapshots, scope.signal);
    scope.on("outage", (_, { from }) => {
      if (internalsOf(scope).isGuest(from)) return null;
      if (this.outage !== null) return this.explain(scope.id);
      return this.unserved.size === 0
        ? null
        : `No running server can own the keys of ${
          listed([...this.unserved].sort())
        }: start one without \`callOnly\``;
    });
    // Nobody sends this event. Other nodes see who handles it.
    if (!isCallOnly) scope.on("owns", () => {});
    scope.defer(async () => {
      // Features release their locks as they end.
      await this.#released.until(() => this.#users.size === 0);
      await this.roster.settled();
      await backend.close(this.roster.run);
    }, { needsNodes: true });
  }

  /** Returns true if another node has announced that it uses a database without `callOnly`. */
  ownsKeys(id: string): boolean {
    return internalsOf(this.#scope).handles(id, "owns");
  }

  get isRelayed(): boolean {
    return this.backend.relay?.find !== undefined;
  }

  get waitsFor(): string {
    const { title, outage } = this.backend;
    if (outage) return `${title}: ${outage.reason}`;
    const { id: self, members } = this.#scope;
    const apart = [...this.roster.running.keys()]
      .filter((id) => id !== self && !members.has(id));
    return apart.length > 0
      ? `a link to ${listed(apart)}, with recent heartbeats in ${title}`
      : `an answer of ${title}`;
  }

  /** Resolves after the first heartbeat. Rejects if the storage cannot be used as it is configured. */
  open(): Promise<void> {
    if (this.#opened) return this.#opened;
    this.#opened = outsideRequest(() => this.#open());
    this.#opened.catch((error) => {
      const since = this.#scope.clock.now();
      this.#failure = { reason: reasonOf(error), since, isPermanent: true };
    });
    return this.#opened;
  }

  async discover(): Promise<void> {
    await this.open();
    // The heartbeats so far may lack the address on which the node now listens.
    await this.roster.settled();
    await this.roster.beat();
    await this.discovery.settle();
  }

  /** Why the storage cannot be used now; `null` if it can. */
  get outage(): Outage | null {
    return this.#failure ?? this.backend.outage;
  }

  get counters(): ConnectionCounters {
    const { outage } = this;
    return {
      databaseUp: Number(outage === null),
      outageTime: outage ? this.#scope.clock.now() - outage.since : 0,
      failedHeartbeats: this.roster.failures,
      instanceChanges: this.backend.instance.changes,
      databaseLosses: this.backend.instance.losses,
      ...this.backend.effects?.counters,
      ...this.backend.relay?.counters,
    };
  }

  /** Returns why calls to a node get no answer, if the storage is the cause or shows it. */
  explain(node: string): string | null {
    if (this.#failure) return this.#failure.reason;
    const { title, outage } = this.backend;
    if (outage) return `${title} fails: ${outage.reason}`;
    const { id, members } = this.#scope;
    const isApart = node !== id && !members.has(node) &&
      this.roster.running.has(node);
    return isApart ? this.discovery.whyApart(node) : null;
  }

  /** `true` while statements can be expected to succeed. */
  get isUp(): boolean {
    return this.#isOpen && this.backend.outage === null;
  }

  /** Keeps the storage connected, also while the node closes, until the result is disposed. */
  hold(): Disposable {
    const user = {};
    this.#users.add(user);
    return {
      [Symbol.dispose]: () => {
        this.#users.delete(user);
        this.#released.notify();
      },
    };
  }

  async #open(): Promise<void> {
    const { clock, signal } = this.#scope;
    const relay = this.#usableRelay();
    this.roster.opening();
    await this.backend.open();
    const { node } = internalsOf(this.#scope);
    if (relay) await node.addRelay(relay);
    while (!await this.roster.beat()) {
      const { outage, title } = this.backend;
      if (signal.aborted) {
        throw new ClosedError(`Cannot use ${title}: the node is closed`);
      }
      if (outage?.isPermanent) {
        throw new StorageError("io", `Cannot use ${title}: ${outage.reason}`);
      }
      await pause(clock, INTERVAL / 4, signal);
    }
    this.#isOpen = true;
    opened.set(node, [...databasesOf(this.#scope), this]);
    this.roster.keepBeating().catch((error) =>
      this.#scope.fault(error, "its heartbeats fail")
    );
  }

  /**
   * Returns the relay, if the node can use it. Even a node with a port listens there, for commands and for servers
   * without one.
   *
   * @throws {TypeError} If the application has asked for it in vain.
   */
  #usableRelay(): Relay | undefined {
    const { storage, whyNoRelay } = internalsOf(this.#scope).node;
    const isOwn = connectionOf(this.#scope, storage) === this;
    const why = isOwn
      ? whyNoRelay
      : "only a feature has this storage; pass it to createNode";
    if (why === null) return this.backend.relay;
    if (!this.isRelayed) return undefined;
    throw new TypeError(
      `Cannot use \`relay\` of ${this.backend.title}: ${why}`,
    );
  }
}
