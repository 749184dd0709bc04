/**
 * The entries of a store: the last write to each key, and tombstones of deleted keys. Each
 * entry has a slot, the index of its fields in packed arrays.
 */
import type { ValueCodec, Writer } from "../../wire/bytes.ts";
import { grown } from "../wire/columns.ts";
import { Expiries } from "./expiries.ts";
import type { ExpiryClock } from "./expiry_clock.ts";
import { hashPair, hashText } from "../../common/hash.ts";
import type { KnownWrites } from "./known_writes.ts";
import { LiveValues } from "./live_values.ts";
import { SeqIndex } from "./seq_index.ts";
import type { Digest } from "../wire/comparison_messages.ts";
import { bucketOf, Merkle } from "./merkle.ts";
import { writeEntry } from "../wire/state_messages.ts";
import { type Replica, Replicas } from "./replicas.ts";
import { SlotTable } from "./slot_table.ts";

/** Number of slots at first. */
const FIRST_SIZE = 16;
/** Size of values that every node accepts, whatever its limits, in bytes. */
export const SMALL_VALUE = 32_768;
/** Flags of a slot. */
const TOMBSTONE = 1;
const DIRTY = 2;
/**
 * Time for which a deletion is remembered if the entry has expired, in ms. It is not needed for
 * long: an old copy of the entry has expired, too.
 */
export const EXPIRED_AGE = 60_000;

/** A write to merge. */
export interface Write {
  key: string;
  replica: Replica;
  /** Sequence number among the writes of the replica. */
  seq: number;
  time: number;
  counter: number;
  /** `true` if it deletes the key. */
  isDelete: boolean;
  value: unknown;
  /** Size of the encoded value, in bytes. */
  valueSize: number;
  /** Time of the {@linkcode ExpiryClock} at which the entry expires, or 0. */
  expires: number;
}

/** Returns a write to be filled in, and reused for others. */
export function emptyWrite(replica: Replica): Write {
  return {
    key: "",
    replica,
    seq: 0,
    time: 0,
    counter: 0,
    isDelete: false,
    value: undefined,
    valueSize: 0,
    expires: 0,
  };
}

/**
 * The result of a merge: the write replaced the entry, is older than it, or was merged before.
 */
export type Merged = "merged" | "older" | "same";

/** Callback for each change of an entry. */
export type Changed = (
  key: string,
  value: unknown,
  isDelete: boolean,
  isLocal: boolean,
) => void;

/** Callback for each entry that is set or removed. The size is that of its value, in bytes. */
export type Indexed = (
  key: string,
  isLive: boolean,
  slot: number,
  size: number,
) => void;

/** The entries and tombstones of a store, by key and by slot. */
export class Entries {
  readonly replicas: Replicas;
  /** Number of tombstones. */
  tombstones = 0;
  /** Number of slots, also of free ones, whose key is `undefined`. */
  slots = 0;
  /** Slots that changed since the storage last took them. */
  #dirty: number[] = [];
  /** Keys that were dropped since the storage last took them. */
  removed: string[] = [];
  /** Called for each key that gets or loses its value, also while a storage is read. */
  indexed: Indexed | null = null;
  /** Time for which deletions are remembered, in ms. */
  tombstoneAge = 900_000;
  /** Called for each change that the program can watch. */
  changed: Changed | null = null;
  /** `true` if changes must be stored. */
  tracksDirty = false;
  /** When entries expire; `null` until there is one that does. */
  expiries: Expiries | null = null;
  /** Converts these times for messages and the storage; `null`: they are times of day. */
  expiryClock: ExpiryClock | null = null;
  /** Called when the first entry that expires is merged. */
  expiring: (() => void) | null = null;
  /** Called when all writes of a replica up to a later one are merged, and after transfers. */
  advanced: (() => void) | null = null;
  readonly #table: SlotTable;
  readonly #keys: (string | undefined)[] = [];
  readonly #live: LiveValues;
  readonly #free: number[] = [];
  /** Slots of tombstones by their times. */
  readonly #tombstoneTimes = new SeqIndex();
  /** Sizes of values above `SMALL_VALUE`, by key, in bytes. */
  readonly #large = new Map<string, number>();
  #times: Float64Array = new Float64Array(FIRST_SIZE);
  #seqs: Float64Array = new Float64Array(FIRST_SIZE);
  #hashes: Uint32Array = new Uint32Array(FIRST_SIZE);
  #counters: Uint16Array = new Uint16Array(FIRST_SIZE);
  #origins: Uint16Array = new Uint16Array(FIRST_SIZE);
  #flags: Uint8Array = new Uint8Array(FIRST_SIZE);
  #merkle: Merkle | null = null;
  // The result of the last call of `#hash`, which so allocates no object.
  #low = 0;
  #high = 0;
  /** The hash of all entries; computed when first needed, then updated with each change. */
  #all: { low: number; high: number } | null = null;

  /**
   * @param secret A random number, 0 ≤ x < 1, on which it depends which keys collide.
   * @param self The id of the present run of this node.
   */
  constructor(secret: number, self: string) {
    this.#table = new SlotTable(secret);
    this.#live = new LiveValues(this.#table, this.#keys);
    this.replicas = new Replicas(self);
  }

  /** The values by key. */
  get live(): LiveValues {
    return this.#live;
  }

  /** Returns the slot of a key or of its tombstone, or -1. */
  find(key: string): number {
    return this.#table.find(this.#table.hash(key), key, this.#keys);
  }

  /** Returns the key at a slot; `undefined` if the slot is free. */
  keyAt(slot: number): string | undefined {
    return this.#keys[slot];
  }

  /** Returns the value at a slot. */
  valueAt(slot: number): unknown {
    return this.#live.at(slot);
  }

  /** Returns true if the value of a key takes more than some bytes, `SMALL_VALUE` or more. */
  isLarger(key: string, than: number): boolean {
    return (this.#large.get(key) ?? 0) > than;
  }

  /** Returns the size of the value of a key in bytes, or 0 if it is small. */
  sizeOf(key: string): number {
    return this.#large.get(key) ?? 0;
  }

  /** Returns the time of the write at a slot. */
  timeAt(slot: number): number {
    return this.#times[slot] ?? 0;
  }

  /** Returns the counter in the timestamp of the write at a slot. */
  counterAt(slot: number): number {
    return this.#counters[slot] ?? 0;
  }

  /** Returns the sequence number of the write at a slot. */
  seqAt(slot: number): number {
    return this.#seqs[slot] ?? 0;
  }

  /** Returns the version of a key or its deletion: a text that is greater for a later write. */
  version(key: string): string | undefined {
    const slot = this.find(key);
    if (slot < 0) return undefined;
    const time = this.timeAt(slot).toString(16).padStart(12, "0");
    const counter = this.counterAt(slot).toString(16).padStart(4, "0");
    const replica = this.replicas.at(this.originAt(slot))?.id ?? "";
    return `${time}${counter}@${replica}`;
  }

  /** Returns the index of the replica that wrote the entry at a slot. */
  originAt(slot: number): number {
    return this.#origins[slot] ?? 0;
  }

  /** Returns the hash of the key at a slot. */
  hashAt(slot: number): number {
    return this.#hashes[slot] ?? 0;
  }

  /** Returns true if the entry at a slot is a tombstone. */
  isTombstone(slot: number): boolean {
    return ((this.#flags[slot] ?? 0) & TOMBSTONE) !== 0;
  }

  /**
   * Merges a write. The later write to a key wins, by time, counter and id of the replica. The
   * order of merges does not matter, nor do repeated ones.
   */
  merge(write: Readonly<Write>): Merged {
    const { key, replica, seq, isDelete } = write;
    const hash = this.#table.hash(key);
    let slot = this.#table.find(hash, key, this.#keys);
    if (slot < 0) slot = this.#allocate(key, hash);
    else {
      const order = this.#compare(write, slot);
      if (order <= 0) return order === 0 ? "same" : "older";
      this.#vacate(slot);
    }
    const mayExpire = write.expires > 0 || this.expiries !== null;
    const agesFrom = mayExpire ? this.#expire(slot, write) : write.time;
    this.#times[slot] = write.time;
    this.#counters[slot] = write.counter;
    this.#seqs[slot] = seq;
    this.#origins[slot] = replica.index;
    replica.log.add(seq, slot);
    if (seq > replica.maxSeq) replica.maxSeq = seq;
    let flags = (this.#flags[slot] ?? 0) & DIRTY;
    if (isDelete) {
      flags |= TOMBSTONE;
      this.tombstones++;
      this.#tombstoneTimes.add(agesFrom, slot);
      this.#live.delete(key, slot);
    } else this.#live.set(key, slot, write.value);
    if (write.valueSize > SMALL_VALUE) this.#large.set(key, write.valueSize);
    else if (this.#large.size > 0) this.#large.delete(key);
    this.#flags[slot] = flags;
    if (!isDelete) this.#toggle(slot, replica);
    if (this.tracksDirty) this.markDirty(slot);
    this.indexed?.(key, !isDelete, slot, write.valueSize);
    return "merged";
  }

  /**
   * Makes the write at a slot one of another replica, at the same time. Returns false if the
   * present one wins by the id of its replica.
   */
  reassign(slot: number, replica: Replica, seq: number): boolean {
    const key = this.#keys[slot];
    if (key === undefined) return false;
    const merged = this.merge({
      key,
      replica,
      seq,
      time: this.timeAt(slot),
      counter: this.counterAt(slot),
      isDelete: this.isTombstone(slot),
      value: this.valueAt(slot),
      valueSize: this.sizeOf(key),
      expires: this.expiries?.at(slot) ?? 0,
    });
    return merged === "merged";
  }

  /** Returns true if a later write to the same key has been merged. */
  isSuperseded(write: Readonly<Write>): boolean {
    const slot = this.find(write.key);
    return slot >= 0 && this.#compare(write, slot) < 0;
  }

  /** Number of changed slots that are not taken for storage yet. */
  get dirty(): number {
    return this.#dirty.length;
  }

  /** Marks a slot to be stored. */
  markDirty(slot: number): void {
    const flags = this.#flags[slot] ?? 0;
    if ((flags & DIRTY) !== 0) return;
    this.#flags[slot] = flags | DIRTY;
    this.#dirty.push(slot);
  }

  /** Returns the slots that changed first, for the storage. Some may be free by now. */
  takeDirty(most: number): number[] {
    const dirty = this.#dirty.splice(0, most);
    for (const slot of dirty) {
      this.#flags[slot] = (this.#flags[slot] ?? 0) & ~DIRTY;
    }
    return dirty;
  }

  /**
   * Removes old tombstones. Nodes that have not seen these deletions must compare hashes from now
   * on.
   *
   * @param most Maximum number of tombstones for this call.
   * @returns The number of tombstones for which the time has come: `most` if there may be more.
   */
  collectTombstones(now: number, most = Infinity): number {
    const log = this.#tombstoneTimes;
    const end = Math.min(most, log.after(now - this.tombstoneAge));
    for (let i = 0; i < end; i++) {
      const slot = log.slot(i);
      if (!this.#isTombstoneOf(log.number(i), slot)) {
        log.stale--;
        continue;
      }
      const key = this.#keys[slot];
      const replica = this.replicas.at(this.originAt(slot));
      if (key === undefined || !replica) continue;
      replica.compactedSeq = Math.max(replica.compactedSeq, this.seqAt(slot));
      this.#flags[slot] = (this.#flags[slot] ?? 0) & ~TOMBSTONE;
      this.tombstones--;
      this.#release(slot, key);
      this.#markStale(replica);
    }
    log.shift(end);
    return end;
  }

  /** Marks a key to be stored or, if it has no entry, to be removed from the storage. */
  markKeyDirty(key: string): void {
    const slot = this.find(key);
    if (slot < 0) this.removed.push(key);
    else this.markDirty(slot);
  }

  /**
   * Drops an entry that another node does not have, if that node knew its write: the key was
   * deleted there since. Returns true if it did.
   */
  dropDeleted(slot: number, known: KnownWrites): boolean {
    const key = this.#keys[slot];
    const replica = this.replicas.at(this.originAt(slot));
    // Tombstones are collected in their time.
    if (key === undefined || !replica || this.isTombstone(slot)) return false;
    if (!known.includes(replica, this.seqAt(slot))) return false;
    this.drop(slot);
    this.changed?.(key, undefined, true, false);
    return true;
  }

  /**
   * Writes the entry at a slot into a message.
   *
   * @param expires The time of day at which the receiver lets it expire, or 0.
   */
  encode(
    slot: number,
    span: number,
    codec: ValueCodec,
    into: Writer,
    expires: number = this.expiryAt(slot),
  ): void {
    const key = this.#keys[slot];
    if (key === undefined) return;
    writeEntry(
      into,
      codec,
      span,
      this.seqAt(slot),
      this.timeAt(slot),
      this.counterAt(slot),
      key,
      this.isTombstone(slot),
      this.valueAt(slot),
      expires,
    );
  }

  /** Returns the time of day at which the entry at a slot expires, or 0. */
  expiryAt(slot: number): number {
    return this.toTimeOfDay(this.expiries?.at(slot) ?? 0);
  }

  /** Converts the time at which an entry expires for a message or the storage. */
  toTimeOfDay(expires: number): number {
    return this.expiryClock?.toTimeOfDay(expires) ?? expires;
  }

  /** Converts such a time of a message or of the storage. */
  fromTimeOfDay(expires: number, ahead = 0): number {
    return this.expiryClock?.fromTimeOfDay(expires, ahead) ?? expires;
  }

  /** Removes an entry without a tombstone. */
  drop(slot: number): void {
    const key = this.#keys[slot];
    if (key === undefined) return;
    this.#vacate(slot);
    this.#live.delete(key, slot);
    this.#release(slot, key);
    this.indexed?.(key, false, slot, 0);
  }

  /** Returns the hash of all values, which is equal on nodes with the same contents. */
  digest(): Digest {
    this.#all ??= this.#hashAll();
    return { ...this.#all };
  }

  #hashAll(): { low: number; high: number } {
    const all = { low: 0, high: 0 };
    for (let slot = 0; slot < this.slots; slot++) {
      if (this.#keys[slot] === undefined || this.isTombstone(slot)) continue;
      const { low, high } = this.versionAt(slot);
      all.low = (all.low ^ low) >>> 0;
      all.high = (all.high ^ high) >>> 0;
    }
    return all;
  }

  /** Returns the Merkle tree, which is built at the first call and then updated. */
  merkle(): Merkle {
    this.#merkle ??= this.#buildMerkle();
    return this.#merkle;
  }

  /** Returns the hash of the version at a slot. */
  versionAt(slot: number): Digest {
    const replica = this.replicas.at(this.originAt(slot));
    if (replica) this.#hashVersion(slot, replica);
    return { low: this.#low, high: this.#high };
  }

  /** Returns the hashes of the key and of the version of a write. */
  summaryOf(
    { key, replica, time, counter }: Readonly<Write>,
  ): Digest & { readonly keyHash: number } {
    const keyHash = hashText(key);
    this.#hash(keyHash, time, counter, replica);
    return { keyHash, low: this.#low, high: this.#high };
  }

  /** Returns the slots in some buckets, tombstones included. */
  slotsOf(buckets: ReadonlySet<number>): number[] {
    const slots: number[] = [];
    for (let slot = 0; slot < this.slots; slot++) {
      if (this.#keys[slot] === undefined) continue;
      if (buckets.has(bucketOf(this.hashAt(slot)))) slots.push(slot);
    }
    return slots;
  }

  /** Returns true if a slot still has the write of a replica with a sequence number. */
  isLast(replica: Replica, seq: number, slot: number): boolean {
    return this.#seqs[slot] === seq && this.#origins[slot] === replica.index &&
      this.#keys[slot] !== undefined;
  }

  #compare(write: Readonly<Write>, slot: number): number {
    const byTime = write.time - this.timeAt(slot) ||
      write.counter - this.counterAt(slot);
    if (byTime !== 0) return byTime;
    const other = this.replicas.at(this.originAt(slot));
    if (!other || other === write.replica) return 0;
    return write.replica.id < other.id ? -1 : 1;
  }

  /** Removes the write at a slot, but not the key. */
  #vacate(slot: number): void {
    const replica = this.replicas.at(this.originAt(slot));
    if (!replica) return;
    if (this.isTombstone(slot)) {
      this.tombstones--;
      this.#flags[slot] = (this.#flags[slot] ?? 0) & ~TOMBSTONE;
      this.#tombstoneTimes.stale++;
      if (this.#tombstoneTimes.wasteful) {
        this.#tombstoneTimes.sweep((time, one) =>
          this.#isTombstoneOf(time, one)
        );
      }
    } else this.#toggle(slot, replica);
    this.#seqs[slot] = -1;
    this.#markStale(replica);
  }

  /** Counts an entry in the log of a replica as stale. */
  #markStale(replica: Replica): void {
    replica.log.stale++;
    if (!replica.log.wasteful) return;
    replica.log.sweep((seq, slot) => this.isLast(replica, seq, slot));
  }

  #isTombstoneOf(agesFrom: number, slot: number): boolean {
    const known = this.expiries?.agesFrom(slot) || this.timeAt(slot);
    return this.isTombstone(slot) && known === agesFrom;
  }

  /**
   * Sets when the entry at a slot expires by the write that replaces it. If that is a deletion,
   * returns the time from which the age of its tombstone counts.
   */
  #expire(slot: number, write: Readonly<Write>): number {
    const { time, counter, isDelete } = write;
    if (!this.expiries) {
      this.expiries = new Expiries();
      this.#live.direct = null;
      this.expiring?.();
    }
    const before = this.expiries.at(slot);
    this.expiries.set(slot, isDelete ? 0 : write.expires);
    const hasExpired = isDelete && before > 0 && time === this.timeAt(slot) &&
      counter === this.counterAt(slot) + 1;
    if (!hasExpired) return time;
    const agesFrom = Math.max(1, before - this.tombstoneAge + EXPIRED_AGE);
    this.expiries.setAgesFrom(slot, agesFrom);
    return agesFrom;
  }

  /** Adds the version at a slot to the hashes, or removes it. */
  #toggle(slot: number, replica: Replica): void {
    const all = this.#all;
    if (!all && !this.#merkle) return;
    this.#hashVersion(slot, replica);
    if (all) {
      all.low = (all.low ^ this.#low) >>> 0;
      all.high = (all.high ^ this.#high) >>> 0;
    }
    this.#merkle?.toggleHashes(this.hashAt(slot), this.#low, this.#high);
  }

  #hashVersion(slot: number, replica: Replica): void {
    this.#hash(
      this.hashAt(slot),
      this.timeAt(slot),
      this.counterAt(slot),
      replica,
    );
  }

  #hash(
    keyHash: number,
    time: number,
    counter: number,
    replica: Replica,
  ): void {
    const when = hashPair(time / 2 ** 32 | 0, time | 0);
    const who = hashPair(replica.hash, counter);
    this.#low = hashPair(hashPair(keyHash, when), who);
    this.#high = hashPair(hashPair(who, keyHash), when);
  }

  #buildMerkle(): Merkle {
    const merkle = new Merkle();
    for (let slot = 0; slot < this.slots; slot++) {
      if (this.#keys[slot] === undefined || this.isTombstone(slot)) continue;
      merkle.toggle(this.hashAt(slot), this.versionAt(slot));
    }
    return merkle;
  }

  #allocate(key: string, hash: number): number {
    const slot = this.#free.pop() ?? this.slots++;
    if (slot >= this.#times.length) this.#grow();
    this.#keys[slot] = key;
    this.#hashes[slot] = hashText(key);
    this.#flags[slot] = (this.#flags[slot] ?? 0) & DIRTY;
    this.#table.add(hash, slot);
    return slot;
  }

  #release(slot: number, key: string): void {
    if (this.tracksDirty) this.removed.push(key);
    if (this.#large.size > 0) this.#large.delete(key);
    this.#table.remove(this.#table.hash(key), slot);
    this.#keys[slot] = undefined;
    this.#seqs[slot] = -1;
    this.expiries?.set(slot, 0);
    this.#flags[slot] = (this.#flags[slot] ?? 0) & DIRTY;
    this.#free.push(slot);
  }

  #grow(): void {
    const length = Math.ceil(this.#times.length * 3 / 2);
    this.#times = grown(this.#times, new Float64Array(length));
    this.#seqs = grown(this.#seqs, new Float64Array(length));
    this.#hashes = grown(this.#hashes, new Uint32Array(length));
    this.#counters = grown(this.#counters, new Uint16Array(length));
    this.#origins = grown(this.#origins, new Uint16Array(length));
    this.#flags = grown(this.#flags, new Uint8Array(length));
  }
}
