/** The connection of a node to a storage that all nodes share. All features of the node use the same one. */
import { pause } from "@devts/routing/clock";
import { CONNECT, type Discoverer } from "../behaviours/node_internals.ts";
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { Condition } from "../common/condition.ts";
import { ClosedError, reasonOf } from "../errors.ts";
import { type Storage, StorageError } from "../storage/types.ts";
import type { BackendContext, Outage, SharedBackend } from "./backend.ts";
import { Discovery } from "./discovery.ts";
import { INTERVAL, Roster } from "./roster.ts";

/** A storage that all nodes share. */
interface SharedStorage extends Storage {
  readonly [CONNECT]: (scope: Scope) => SharedConnection;
}

/** Creates a storage from a backend. `name` is that of the function which the application calls. */
export function sharedStorage(
  name: string,
  connect: (context: BackendContext) => SharedBackend,
  isCallOnly = false,
): Storage {
  const storage: SharedStorage = {
    [CONNECT]: (scope) =>
      new SharedConnection(scope, connect(scope), isCallOnly),
    open: (identity) =>
      Promise.reject(
        new StorageError(
          "io",
          `Cannot store "${identity.name}" in ${name}(): each node needs a storage of its own for replicated state and votes. Use sqlite(), or keep the data in objects()`,
        ),
      ),
  };
  return storage;
}

/** Returns true if all nodes share a storage. */
export function isShared(
  storage: Storage | undefined,
): storage is SharedStorage {
  return CONNECT in Object(storage);
}

/** Returns the connection of a feature's node to a storage, or `null` if the storage is not shared. */
export function connectionOf(
  scope: object,
  storage: Storage | undefined,
): SharedConnection | null {
  if (!isShared(storage)) return null;
  return internalsOf(scope).node.shared(storage[CONNECT]);
}

/** Counters of the connection of a node to a shared storage. They are in `/metrics`. */
export interface ConnectionCounters {
  /** 0 during an outage, and otherwise 1. */
  readonly databaseUp: number;
  /** Duration of the current outage, in ms. */
  readonly outageTime: number;
  /** Number of heartbeats that the storage has not recorded. */
  readonly failedHeartbeats: number;
}

/** A node's connection to a shared storage. It does no I/O before its first use. */
export class SharedConnection implements Discoverer {
  readonly backend: SharedBackend;
  readonly roster: Roster;
  readonly discovery: Discovery;
  /** `true` if this node calls objects, and owns none. */
  readonly isCallOnly: boolean;
  readonly #scope: Scope;
  #opened: Promise<void> | null = null;
  #isOpen = false;
  /** Why this node has given the storage up. */
  #failure: Outage | null = null;
  /** The features that may still send statements. */
  readonly #users = new Set<object>();
  readonly #released = new Condition(new AbortController().signal);

  constructor(scope: Scope, backend: SharedBackend, isCallOnly: boolean) {
    const { node } = internalsOf(scope);
    this.#scope = scope;
    this.backend = backend;
    this.isCallOnly = isCallOnly;
    this.roster = new Roster(scope, node, backend);
    this.discovery = new Discovery(scope, node, this.roster);
    scope.defer(async () => {
      // Features release their locks as they end.
      await this.#released.until(() => this.#users.size === 0);
      await this.roster.settled();
      await backend.close(this.roster.run);
    }, { needsNodes: true });
  }

  get waitsFor(): string {
    const { title, outage } = this.backend;
    if (this.#isOpen) return `the other nodes that use ${title}`;
    return outage
      ? `${title}: ${outage.reason}`
      : `the first answer of ${title}`;
  }

  /** Resolves after the first heartbeat. Rejects if the storage cannot be used as it is configured. */
  open(): Promise<void> {
    if (this.#opened) return this.#opened;
    this.#opened = this.#open();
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
    await this.backend.open();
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
    this.roster.keepBeating().catch((error) =>
      this.#scope.fault(error, "its heartbeats fail")
    );
  }
}
