/**
 * A replicated map in which the last write of each key wins. It does no I/O: its callers
 * carry messages to and from other nodes.
 *
 * Its parts are `entries` with the data, `log` for the writes of this node, and `server`, which
 * answers other nodes. The store itself merges the writes of others.
 *
 * A node sends its writes as deltas (Almeida, Shoker and Baquero, "Delta State Replicated
 * Data Types", 2018). Each holds the writes of one replica between two sequence numbers, and
 * is merged only once all writes before it are.
 */
import type { Codec } from "@devts/protocol";
import { malformed, Reader, ValueCodec } from "../../wire/bytes.ts";
import {
  BUCKETS,
  type EntrySummary,
  readNumbers,
  SUMMARY_SIZE,
  writeAsked,
  writeBuckets,
} from "../wire/comparison_messages.ts";
import { differing, MAX_ASKED, summarize } from "./compare.ts";
import { EarlyDeltas } from "./early_deltas.ts";
import { emptyWrite, Entries, type Write } from "./entries.ts";
import type { ExpiryClock } from "./expiry_clock.ts";
import { HybridClock, MAX_DRIFT, WARN_DRIFT } from "../hlc.ts";
import { KnownWrites } from "./known_writes.ts";
import { OldWrites } from "./old_writes.ts";
import {
  ACK,
  type Head,
  PageEntries,
  PARTIAL,
  readHead,
  SCAN,
  type StateKind,
  writePull,
} from "../wire/state_messages.ts";
import {
  covers,
  parseReplicaId,
  type Replica,
  type Replicas,
} from "./replicas.ts";
import {
  headOf,
  TransferServer,
  type TransferServerOptions,
} from "./transfer_server.ts";
import { shown } from "../validation.ts";
import { WriteLog } from "./write_log.ts";

/** The result of `receive`. */
export type Received =
  /** The writes are merged. */
  | "merged"
  /** All writes were known before. */
  | "known"
  /** Older writes are missing. The delta waits for them. */
  | "gap";

/** The table in which a state is stored, as other parts use it. */
export interface StateStorage {
  /** `true` if it will take a while until all changes are stored. */
  readonly isBehind: boolean;
  /** Notes that entries have changed, so that they are stored. */
  touch(): void;
  /** Returns the sequence number up to which the writes of a replica are stored. */
  storedSeq(replica: Replica): number;
}

/** Options of a {@linkcode Store}. */
export interface StoreOptions extends TransferServerOptions {
  /** The id of the present run of this node. */
  readonly replica: string;
  readonly codec: Codec;
  /** @default {"map"} */
  readonly kind?: StateKind;
  /** Returns the time of day that most nodes agree on, to check timestamps of others. */
  readonly clusterTime: () => number;
  /** Random number, 0 ≤ x < 1, so that other nodes cannot choose keys that collide. */
  readonly secret: number;
  /**
   * Measures how long entries have left.
   *
   * @default {they expire by the time of day, also if the clocks of nodes differ}
   */
  readonly expiryClock?: ExpiryClock;
  /** Returns the size of the largest value that all other nodes accept, in bytes. */
  readonly maxOfOthers?: () => number;
}

/** Counters of received messages. */
export interface StoreCounters {
  /** Deltas that were merged. */
  deltas: number;
  /** Deltas that arrived before older ones. */
  gaps: number;
  /** Those of them that were dropped, because too many waited. */
  earlyDropped: number;
  /** Messages that were malformed, or had timestamps too far in the future. */
  refused: number;
  /** Messages with timestamps more than a second ahead. */
  ahead: number;
  /** Pages of transfers that were merged. */
  pages: number;
  /** Bytes of those pages. */
  pageBytes: number;
  /** Comparisons by hashes, which are needed if lists of changes do not reach back far enough. */
  comparisons: number;
}

/** The timestamp of another node is too far in the future. */
export class DriftError extends Error {
  constructor(time: number, now: number) {
    const seconds = Math.round((time - now) / 1000);
    super(
      `its timestamp is ${seconds} s ahead of the time here; at most ${
        MAX_DRIFT / 1000
      } s are accepted`,
    );
    this.name = "DriftError";
  }
}

/** A replicated map, without its connection to other nodes. */
export class Store {
  readonly entries: Entries;
  readonly replicas: Replicas;
  readonly clock: HybridClock;
  readonly log: WriteLog;
  readonly server: TransferServer;
  readonly counters: StoreCounters = {
    deltas: 0,
    gaps: 0,
    earlyDropped: 0,
    refused: 0,
    ahead: 0,
    pages: 0,
    pageBytes: 0,
    comparisons: 0,
  };
  /** Stores the entries; `null` if they are only in memory. */
  storage: StateStorage | null = null;
  readonly #options: StoreOptions;
  readonly #codec: ValueCodec;
  readonly #early = new EarlyDeltas();
  /** The entries of the message that is being merged. */
  readonly #received = new PageEntries();
  /** Reused, so that a merge allocates no objects. */
  readonly #write: Write;
  /** Entries that were not merged, while `takeBuckets` collects them. */
  #refused: EntrySummary[] | null = null;

  constructor(options: StoreOptions) {
    this.#options = options;
    const codec = new ValueCodec(options.codec);
    this.#codec = codec;
    const entries = new Entries(options.secret, options.replica);
    entries.expiryClock = options.expiryClock ?? null;
    this.entries = entries;
    this.replicas = entries.replicas;
    this.clock = new HybridClock(options.wallClock);
    const { clock } = this;
    const { maxValue, maxOfOthers, wallClock } = options;
    this.log = new WriteLog({
      entries,
      clock,
      codec,
      wallClock,
      maxValue,
      maxOfOthers,
    });
    this.server = new TransferServer(entries, codec, options);
    this.#write = emptyWrite(entries.replicas.self);
  }

  /** Returns the sequence number up to which this node holds a replica: on disk if it can. */
  heldOf(replica: Replica): number {
    return this.storage?.storedSeq(replica) ?? replica.contiguousSeq;
  }

  /** The present run of this node. */
  get self(): Replica {
    return this.replicas.self;
  }

  /** Drops everything that was read of a storage that turned out to be damaged. */
  reset(): void {
    const { entries } = this;
    for (let slot = 0; slot < entries.slots; slot++) entries.drop(slot);
    this.replicas.clearRetired();
    for (const replica of this.replicas) {
      replica.contiguousSeq = 0;
      replica.compactedSeq = 0;
    }
  }

  // -- Deltas of others --

  /**
   * Merges a delta that `WriteLog.takeDelta` of another node returned.
   *
   * @param from The id of that node. It may only send its own writes.
   * @returns The result, the replica and the last sequence number of its writes. `ack` is true
   * if that replica waits for an acknowledgement.
   * @throws {SyntaxError} If it is malformed; then nothing of it is merged.
   * @throws {DriftError} If it has a timestamp too far in the future; nothing is merged, either.
   */
  receive(
    bytes: Uint8Array,
    from?: string,
  ): { received: Received; replica: Replica; to: number; ack: boolean } {
    const reader = new Reader(bytes);
    const head = readHead(reader);
    const [span] = head.spans;
    if (!span || head.spans.length > 1) {
      throw malformed("a delta must be of one replica");
    }
    if (from !== undefined && parseReplicaId(span.id)?.node !== from) {
      throw malformed(`it has writes of "${shown(span.id)}" as its own`);
    }
    const { replicas } = this;
    const replica = replicas.intern(span.id);
    const ack = (head.flags & ACK) !== 0;
    const { to } = span;
    const isKnown = replica === replicas.self || to <= replica.contiguousSeq ||
      replicas.isOutdated(replica);
    if (isKnown) return { received: "known", replica, to, ack };
    const ahead = this.aheadOf(head);
    if (span.from > replica.contiguousSeq) {
      this.counters.gaps++;
      const isKept = this.#early.add(replica, span, bytes, ahead);
      if (!isKept) this.counters.earlyDropped++;
      return { received: "gap", replica, to, ack };
    }
    this.#merge(bytes, reader, head, ahead);
    this.counters.deltas++;
    this.#advance(replica, to);
    return { received: "merged", replica, to, ack };
  }

  /** Notes that all writes up to a sequence number are merged, and merges deltas that waited. */
  #advance(replica: Replica, to: number): void {
    if (to <= replica.contiguousSeq) return;
    replica.contiguousSeq = to;
    replica.changedAt = this.#options.now();
    this.entries.advanced?.();
    for (;;) {
      const early = this.#early.take(replica);
      if (!early) return;
      if (early.to <= replica.contiguousSeq) continue;
      try {
        const reader = new Reader(early.bytes);
        this.#merge(early.bytes, reader, readHead(reader), early.ahead);
        replica.contiguousSeq = early.to;
      } catch {
        // A transfer will bring these writes.
        this.counters.refused++;
      }
    }
  }

  // -- Merging --

  /**
   * Merges the entries of a message: all of them, or none if one is malformed or too far in
   * the future. Returns how many changed something.
   *
   * @param ahead Time by which this node was ahead of the sender when the message arrived, in ms.
   */
  #merge(
    bytes: Uint8Array,
    reader: Reader,
    head: Head,
    ahead: number,
    repairs = false,
    unseen?: Set<string>,
  ): number {
    const received = this.#received;
    try {
      received.read(bytes, reader, head, this.#codec);
      const { replicas } = this;
      const origins = head.spans.map(({ id }) => replicas.intern(id));
      this.#check(received, origins);
      for (let i = 0; unseen?.size && i < received.count; i++) {
        unseen.delete(received.keys[i] ?? "");
      }
      return this.#mergeAll(received, origins, ahead, repairs);
    } finally {
      received.clear();
    }
  }

  /** Rejects impossible writes, and moves the clock past the latest timestamp. */
  #check(received: PageEntries, origins: readonly Replica[]): void {
    const { spans, seqs, times, counters } = received;
    const now = this.#options.clusterTime();
    let latest = 0;
    let counter = 0;
    for (let i = 0; i < received.count; i++) {
      const time = times[i] ?? 0;
      const count = counters[i] ?? 0;
      if (time > latest || time === latest && count > counter) {
        latest = time;
        counter = count;
      }
      const isOwn = origins[spans[i] ?? 0] === this.self;
      if (isOwn && (seqs[i] ?? 0) > this.log.lastSeq) {
        throw malformed("it has writes of this node that it never made");
      }
    }
    if (latest > now + MAX_DRIFT) throw new DriftError(latest, now);
    if (latest > now + WARN_DRIFT) this.counters.ahead++;
    if (received.count > 0) this.clock.witness(latest, counter);
  }

  #mergeAll(
    received: PageEntries,
    origins: readonly Replica[],
    ahead: number,
    repairs: boolean,
  ): number {
    const { entries, replicas } = this;
    const write = this.#write;
    // If a write was merged before and its key is not here, the key was deleted since, and
    // its tombstone collected.
    const known = origins.map((replica) => {
      if (repairs) return 0;
      return replicas.isOutdated(replica) ? Infinity : replica.contiguousSeq;
    });
    let changes = 0;
    for (let i = 0; i < received.count; i++) {
      const span = received.spans[i] ?? 0;
      const replica = origins[span];
      const seq = received.seqs[i] ?? 0;
      const key = received.keys[i] ?? "";
      if (!replica) continue;
      const isDelete = received.deletes[i] === 1;
      const value = received.values[i];
      write.key = key;
      write.replica = replica;
      write.seq = seq;
      write.time = received.times[i] ?? 0;
      write.counter = received.counters[i] ?? 0;
      write.isDelete = isDelete;
      write.value = value;
      write.valueSize = received.sizes[i] ?? 0;
      write.expires = entries.fromTimeOfDay(received.expires[i] ?? 0, ahead);
      const wasDeleted = seq <= (known[span] ?? 0) && entries.find(key) < 0;
      if (wasDeleted || entries.merge(write) !== "merged") {
        this.#refused?.push(entries.summaryOf(write));
        continue;
      }
      entries.changed?.(key, value, isDelete, false);
      changes++;
    }
    write.value = undefined;
    return changes;
  }

  // -- Transfers from others --

  /**
   * Asks for the entries that changed since a version vector. With `isNew`, the other node
   * may answer that fetching everything costs less.
   */
  askPull(
    known: ReadonlyMap<string, number>,
    isNew: boolean,
    isBehind = false,
  ): Uint8Array {
    const spans = [...known].map(([id, to]) => ({ id, from: 0, to }));
    const head = this.#head();
    const flags = head.flags | (isNew ? SCAN : 0) | (isBehind ? PARTIAL : 0);
    const { maxValue, kind = "map" } = this.#options;
    return writePull({ ...head, flags, spans }, maxValue, kind);
  }

  /** Asks for all entries. */
  askAll(): Uint8Array {
    return this.askPull(new Map(), false);
  }

  /** Returns the writes of this node that a stream must confirm. */
  oldWrites(): OldWrites {
    return new OldWrites(this.entries, this.#options.clusterTime());
  }

  /**
   * Merges a page of a transfer; returns how many entries changed.
   *
   * @param repairs If true, it also merges writes that were here before. They are missing
   * although nobody deleted them.
   * @param ahead Time by which this node is ahead of the sender, in ms.
   * @param unseen A set from which it removes the keys of the page.
   * @throws {SyntaxError} If it is malformed; then nothing of it is merged.
   * @throws {DriftError} If it has a timestamp too far in the future; nothing is merged, either.
   */
  takePage(
    bytes: Uint8Array,
    reader: Reader,
    head: Head,
    repairs = false,
    ahead: number = this.aheadOf(head),
    unseen?: Set<string>,
  ): number {
    const changes = this.#merge(bytes, reader, head, ahead, repairs, unseen);
    this.counters.pages++;
    this.counters.pageBytes += bytes.length;
    return changes;
  }

  /**
   * Notes that a transfer is complete: everything that the other node knew is merged.
   *
   * @param known The version vector of the other node.
   * @param compacted The sequence numbers up to which it had collected tombstones. This node
   * has not seen them, so it cannot send them to others.
   */
  complete(
    known: ReadonlyMap<string, number>,
    retired: Head["retired"],
    compacted?: ReadonlyMap<string, number>,
  ): void {
    const { replicas } = this;
    for (const [id, to] of known) {
      const replica = replicas.intern(id);
      if (replica === this.self || to <= replica.contiguousSeq) continue;
      const compactedSeq = Math.min(to, compacted?.get(id) ?? 0);
      replica.compactedSeq = Math.max(replica.compactedSeq, compactedSeq);
      this.#advance(replica, to);
    }
    const own = this.self;
    const written = { incarnation: own.incarnation, seq: own.contiguousSeq };
    for (const [node, runs] of retired) {
      // Nodes behind a partition may have retired the present run. It still writes.
      const isPresent = node === own.node && !covers(written, runs, runs.seq);
      if (!isPresent) replicas.retire(node, runs);
    }
    replicas.forgetEmpty();
    this.entries.advanced?.();
  }

  /** Makes the next transfer send the writes of a node again. */
  unlearn(node: string): void {
    for (const replica of this.replicas) {
      if (replica.node !== node || replica === this.self) continue;
      replica.contiguousSeq = 0;
      replica.maxSeq = 0;
    }
  }

  /** Returns the time by which this node is ahead of the sender of a new message, in ms. */
  aheadOf({ wallClock }: Head): number {
    return this.#options.expiryClock?.aheadOf(wallClock) ?? 0;
  }

  /** Returns the head of a question. */
  #head(): Head {
    return headOf(this.replicas, this.#options.wallClock());
  }

  // -- Comparisons with others --

  /** Asks for the hashes below at most 1,024 nodes of a level of the Merkle tree. */
  askHashes(level: number, indices: readonly number[]): Uint8Array {
    return writeAsked({ head: this.#head(), level, indices });
  }

  /** Returns which nodes of the next level differ, by an answer to `askHashes`. */
  differing(
    reader: Reader,
    level: number,
    indices: readonly number[],
  ): number[] {
    this.counters.comparisons++;
    return differing(this.entries, reader, { level, indices });
  }

  /** Number of buckets for one `askBuckets`: the entries here may take half a message. */
  get bucketsAtOnce(): number {
    const room = this.#options.maxValue / 2 / SUMMARY_SIZE;
    const each = Math.max(1, this.entries.slots / BUCKETS);
    return Math.max(1, Math.min(MAX_ASKED, Math.floor(room / each)));
  }

  /**
   * Asks for the entries that differ in at most 1,024 buckets, except for those that
   * `takeBuckets` refused before.
   */
  askBuckets(
    buckets: readonly number[],
    refused: readonly EntrySummary[],
  ): { question: Uint8Array; slots: readonly number[] } {
    const { slots, summaries } = summarize(this.entries, buckets);
    const question = writeBuckets(
      this.#head(),
      buckets,
      [...summaries, ...refused],
      this.#options.maxValue,
    );
    return { question, slots: [...slots, ...refused.map(() => -1)] };
  }

  /**
   * Merges an answer to `askBuckets`, and drops the entries that the other node has seen
   * deleted.
   *
   * @param repairs If true, it drops nothing, and also merges writes that were here before.
   * @returns The number of changed entries, and the summaries of refused ones.
   * @throws {SyntaxError} If it is malformed; then nothing of it is merged.
   * @throws {DriftError} If it has a timestamp too far in the future; nothing is merged, either.
   */
  takeBuckets(
    bytes: Uint8Array,
    reader: Reader,
    head: Head,
    slots: readonly number[],
    repairs: boolean,
  ): { changes: number; refused: readonly EntrySummary[] } {
    const absent = readNumbers(reader, slots.length + 1)
      .map((index) => slots[index] ?? -1);
    const seqs = absent.map((slot) => this.entries.seqAt(slot));
    const refused: EntrySummary[] = [];
    this.#refused = refused;
    let changes = 0;
    try {
      changes = this.takePage(bytes, reader, head, repairs);
    } finally {
      this.#refused = null;
    }
    if (repairs) return { changes, refused };
    const known = KnownWrites.of(head);
    for (const [i, slot] of absent.entries()) {
      // The page may have replaced the entry.
      if (this.entries.seqAt(slot) !== seqs[i]) continue;
      if (this.entries.dropDeleted(slot, known)) changes++;
    }
    return { changes, refused };
  }
}
