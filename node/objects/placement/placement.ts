/**
 * The seam between the ownership of partitions and the backend that stores them. `DiskPlacement` keeps
 * replicas on the disks of the hosts, and `DatabasePlacement` keeps the only replica in a database.
 *
 * A placement advises on who should own a partition. Safety never depends on that advice: the replicas
 * fence every owner whose epoch is old.
 */
import type { CallLimits } from "../admission/limits.ts";
import type { Scope } from "../../behaviours/scope.ts";
import type { Whereabouts } from "../../coordination/snapshot_service.ts";
import type { OwnedPartition, PartitionContext } from "../owner/partition.ts";
import type { Hosts, RestoreWait } from "../replication/quorum.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import type { HostAnswer, HostQuery } from "../labels/label_messages.ts";
import type { Replica, Term } from "../wire/replica.ts";
import type { HostMonitor } from "./host_monitor.ts";
import type { SharedTable } from "./shared_table.ts";
import type { ObjectTable, PartitionEntry } from "./table.ts";

/** Why a host takes no part if its table was made for the other backend. */
export const MIXED_BACKENDS =
  "some nodes store them in a database, and others on their disks. Give all nodes the same kind of storage; `devts backup` and `devts restore` move the data";

/** Numbers that tests make smaller. */
export interface HostTimes {
  /** Time for which a replica accepts no other owner, in ms. */
  readonly lease: number;
  /** Number of partitions of a new table. */
  readonly partitions: number;
  /** Time without membership changes before partitions are rebalanced, in ms. */
  readonly calm: number;
  /** Time after which a host that is down loses its replicas, in ms. */
  readonly away: number;
  /** Time for which a closing node waits for running calls, in ms. */
  readonly handoff: number;
  /** Number of alarms in memory at which the later ones are left to the storage. */
  readonly maxAlarms: number;
  /** Is missing for the usual limits. */
  readonly callLimits?: CallLimits;
}

/** What every placement needs. */
export interface PlacementContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly exchange: Exchange;
  readonly table: SharedTable;
  readonly hosts: HostMonitor;
  /** The partitions that this node owns. */
  readonly owned: ReadonlyMap<number, OwnedPartition>;
  readonly times: HostTimes;
}

/** A restore of copies of the servers' files, as one host sees it: see `newest_copies.ts`. */
export interface Restore extends RestoreWait {
  /** `true` until this host has compared the partitions that the table gives it. */
  readonly isComparing: boolean;
  /** Ends the restore once all is compared. */
  run(): Promise<void>;
}

/** Decides where partitions are stored, and which hosts may own them. */
export interface Placement {
  /** The name of this host in the table. */
  readonly self: string;
  /** Time by which each further candidate delays its claim of a vacant partition, in ms. */
  readonly claimDelay: number;
  /** Maximum length of the rows that travel to a replica at once, in bytes. */
  readonly piece: number;
  /** `true` if all hosts share the only replica. Then nothing needs repairs, and a move copies nothing. */
  readonly isShared?: boolean;
  /** With a shared storage, `false` while {@linkcode maintain} has to change the table. */
  readonly isSettled?: boolean;
  /** Missing with disks, where a new table has no partitions until enough hosts have joined. */
  readonly firstClaim?: { isLeftToAnother(table: ObjectTable): boolean };
  /** Number of times that the storage has failed. */
  readonly storageErrors: number;
  /** `true` while a key is too large to get the replicas that it should have. */
  readonly isMoveRefused?: boolean;
  /** Missing unless the disks may be copies from different times. */
  readonly restore?: Restore | undefined;
  /** Reads the keys that are stored on this host, to fill a new replica. */
  readonly readOwn: PartitionContext["readOwn"];

  /** Adds this host to the table, and creates the table if there is none. */
  join(): Promise<void>;
  /** Returns false if this host must not use a table. */
  accepts(table: ObjectTable): boolean;
  /** Applies a new table. */
  follow(table: ObjectTable): void;

  /** Returns true if a host, or a replica that {@linkcode hostsOf} names, answers. */
  isAlive(host: string): boolean;
  /** Returns true if a host that does not answer may still run, and should keep its partitions. */
  runsApart(host: string): boolean;
  /** `true` if the previous process of this host has exited with code 0, without closing its node. */
  readonly followsCleanExit?: boolean;
  /** Returns true if this host cannot commit, so that others are right to take its partitions. */
  isCutOff?(): boolean;
  /** Returns the hosts that can own a partition, the preferred one first. Some may be down. */
  candidates(partition: number, entry: PartitionEntry): readonly string[];
  /** Returns the hosts that own a partition in place of its candidates, if some of these lack the class. */
  ownersFor?(candidates: readonly string[]): readonly string[];
  /** Returns the `copies` that a claim writes to the table: those of `entry`, unless they are lost. */
  replicasAfterClaim(
    partition: number,
    entry: PartitionEntry,
  ): readonly string[];
  /** Returns the replicas to which the owner of a partition commits. */
  hostsOf(entry: PartitionEntry): Hosts;
  /** Returns the replica on a host. */
  replicaOf(host: string): Replica;

  /** Says why the keys of a partition must be whole in memory, as a clause that names the way out; otherwise `null`. */
  whyNotPartial(partition: number): string | null;

  /** Reads the index of labels on the disk of this host. */
  searchLabels?(query: HostQuery): Promise<HostAnswer>;

  /** Says where all keys are, for a snapshot. Without it, they are in the database. */
  whereabouts?(): Whereabouts;

  /** Resolves to false if this host should claim nothing now. */
  beforeClaim(): Promise<boolean>;
  /** Returns true if an earlier run of this host may have owned a partition in this epoch. */
  hasUsed(partition: number, epoch: number): boolean;
  /** Records that this host uses an epoch that a handoff has given it. Resolves to false if it may not. */
  use(term: Term): Promise<boolean>;
  /** Returns false if the table could not record that this host releases a partition as it leaves. */
  mayRelease(): boolean;
  /** Returns true while other nodes that drain cannot finish without this host, which has drained for `time` ms. */
  isNeeded(time: number): boolean;

  /** Moves away the data that the stop of this host would make unavailable, until `isOver` returns true. */
  evacuate?(isOver: () => boolean): Promise<void>;

  /** Returns true if {@linkcode maintain} has work to do on a partition. */
  needsWork(own: OwnedPartition): boolean;
  /** Starts background work, such as repairs. `isCalm` is true if no member has come or gone lately. */
  maintain(table: ObjectTable, isCalm: boolean): Promise<void>;
  /** Closes the storage. */
  close(): Promise<void>;
}
