/**
 * What a storage that all nodes share, such as a database, has to offer. It is the only replica of every key,
 * holds the registers, and lists the nodes that use it.
 */
import type { Scope } from "../behaviours/scope.ts";
import type { Registers } from "../coordination/registers.ts";
import type { Relay } from "../network/transports.ts";
import type {
  LabelIndex,
  Peek,
  Peeked,
  TableRegister,
} from "../objects/labels/label_index.ts";
import type { Replica, SnapshotKeys } from "../objects/wire/replica.ts";
import type { EffectStore } from "./effects.ts";
import type { Instance } from "./instance.ts";
import type { Outbox, OutboxReader } from "./outbox.ts";
import type { SharedLease } from "./shared_lease.ts";
import type { StoredFeatures } from "./stored_features.ts";

/** The last heartbeat of a node. */
export interface Heartbeat {
  readonly id: string;
  /** Names a run of the node. */
  readonly run: string;
  readonly addresses: readonly string[];
  /** Time since the heartbeat, in ms. */
  readonly age: number;
}

/** A run that has not left, however old its last heartbeat is. */
export interface StoredRun extends Heartbeat {
  /** `false` if the connection of that heartbeat has closed since. */
  readonly isConnected: boolean;
}

/** The answer to a heartbeat. */
export interface Heartbeats {
  /**
   * Those of all nodes of the cluster. A copy of the storage, such as a branch of a database, leaves out
   * those that it has inherited: their nodes use the original.
   */
  readonly nodes: readonly Heartbeat[];
  /** The runs of this release and later ones. Missing if the storage does not keep them. */
  readonly runs?: readonly StoredRun[] | undefined;
  /** The queues with jobs in the outbox. */
  readonly queues: readonly string[];
}

/** Why the storage cannot be used now. */
export interface Outage {
  /** A sentence with the cause and what to do. */
  readonly reason: string;
  /** When it began, in ms. */
  readonly since: number;
  /** `true` if it lasts until somebody changes the configuration, such as a wrong password. */
  readonly isPermanent: boolean;
}

/** The keys of one feature in the storage. Its methods are own properties. */
export interface DatabaseReplica extends Replica {
  /** Number of statements that have failed. */
  readonly storageErrors: number;
}

/** A way to other nodes through the storage. */
export interface DatabaseRelay extends Relay {
  readonly counters: object;
}

/** The storage with exactly the commits up to one moment. After a failure, all further reads fail. */
export interface DatabaseSnapshot {
  /** Lets other nodes read the same snapshot, while this one is open. It is not empty. */
  readonly token: string;
  readonly outbox: OutboxReader;
  /** Returns the keys of the feature with a name. */
  keys(name: string): SnapshotKeys;
  /** Returns the next registers of a coordination whose keys begin with `prefix`, in the order of their UTF-8. */
  registers(
    name: string,
    prefix: string,
    after: string,
  ): Promise<readonly (readonly [key: string, value: Uint8Array])[]>;
  /** Keeps the storage from ending it, which it does after 90 s without a read. */
  renew(): Promise<void>;
  /** Frees the snapshot. Never rejects. */
  close(): Promise<void>;
}

/** A snapshot that any client of the storage holds. */
export interface HeldSnapshot {
  /** Names that client for an operator. */
  readonly holder: string;
  readonly id: string;
  /** Number of later transactions. */
  readonly transactions: number;
}

/** Selects the latest alarms in each of some ranges. Keys with the same alarm are ordered by partition and key. */
export interface LatestAlarms {
  readonly ranges: readonly (readonly [from: number, until: number])[];
  readonly limit: number;
  /** Number of partitions. */
  readonly parts: number;
  /** The partition and the key after which the alarms at the end of a range begin. */
  readonly part: number;
  readonly after: string;
}

/** The connection of one node to the storage. */
export interface DatabaseBackend {
  /** Names the storage in messages, without its password. */
  readonly title: string;
  readonly outage: Outage | null;
  /** The instance of the storage to which all statements go. */
  readonly instance: Instance;
  /** Commits renew it. Without it, each feature renews its own leases. */
  readonly lease?: SharedLease;
  readonly outbox: Outbox;
  /** Missing if it cannot list and delete features. */
  readonly features?: StoredFeatures;
  /** Returns the highest epoch of the deleted features that had a name, or 0. */
  deletedEpoch?(name: string): Promise<number>;
  /** Missing if applications cannot run transactions in it. */
  readonly effects?: EffectStore;
  /** Does no I/O until the node listens on it. */
  readonly relay?: DatabaseRelay;
  /** Resolves once the storage can be used. Waits while it is down, and rejects if waiting cannot help. */
  open(): Promise<void>;
  /** Resolves to true if its connections are known to pass a pooler or a proxy, which may outlive its clients. */
  isProxied?(): Promise<boolean>;
  /** Replaces its connections, which may lead to an old primary. */
  reconnect(): void;
  /** Commits a heartbeat of this node. Resolves to `null` if that fails. */
  heartbeat(
    run: string,
    addresses: readonly string[],
  ): Promise<Heartbeats | null>;
  /** Returns the names of the features that have data, and of the queues with jobs in the outbox. */
  stored?(): Promise<
    readonly [features: readonly string[], queues: readonly string[]]
  >;
  /**
   * For each feature whose name ends with `suffix`: returns the number of alarms in some ranges, each with the lowest
   * one. A range includes both its ends.
   */
  countAlarms?(
    suffix: string,
    ranges: readonly (readonly [number, number])[],
  ): Promise<[feature: string, counts: [count: number, lowest: number][]][]>;
  /** Returns keys of a feature in one statement, in any order, each with its alarm and one row. */
  peek?(
    name: string,
    keys: { readonly keys: readonly string[] } | LatestAlarms,
    rows: Peek,
  ): Promise<Peeked[]>;
  /**
   * Takes a snapshot, or imports the one with a token. Resolves to `"other"` if that is of another database, and to
   * `"single"` if the client has no connection to spare.
   */
  snapshot?(
    token: string | null,
  ): Promise<DatabaseSnapshot | "other" | "single">;
  /** Resolves to the oldest snapshot for which the storage keeps old versions of rows. */
  oldestSnapshot?(): Promise<HeldSnapshot | null>;
  /** Returns the index of labels of the feature with a name. */
  labels?(name: string, table: TableRegister | null): LabelIndex;
  /** Returns the current IP addresses of this machine. */
  ips(): readonly string[];
  /** Returns the registers of the coordination with a name. */
  registers(name: string): Required<Omit<Registers, "ready">>;
  /**
   * Returns the keys of the feature with a name. The fences that it raises name `holder`. It grants no
   * leases: `seal` resolves at once. Its calls retry until `signal` aborts.
   */
  replica(name: string, holder: string, signal: AbortSignal): DatabaseReplica;
  /** Deletes the heartbeat of a run, and disconnects. */
  close(run: string): Promise<void>;
}

/** The parts of a scope that a backend uses. */
export type BackendContext = Pick<
  Scope,
  "clock" | "cluster" | "id" | "logger" | "random" | "signal" | "wallClock"
>;
