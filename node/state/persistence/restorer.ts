/**
 * Reads the rows of a storage into a store, which is mostly empty. If the storage could not be
 * opened at the start, the store already has entries of other nodes, and both are merged. Then
 * an entry that only one side has was deleted if the other side knew its write.
 */
import type { Codec } from "@devts/protocol";
import { DAMAGED_KEYS } from "../../storage/damage.ts";
import type { StoredRow, StoredTable } from "../../storage/types.ts";
import {
  EXPIRY_SIZE,
  malformed,
  Reader,
  ValueCodec,
} from "../../wire/bytes.ts";
import { getU48 } from "../../wire/numbers.ts";
import { KeyMap } from "../store/key_map.ts";
import { KnownWrites } from "../store/known_writes.ts";
import type { Replica, RetiredRuns } from "../store/replicas.ts";
import {
  ABOUT,
  ENTRY,
  EXPIRES,
  EXPIRING_FORMAT,
  HASH_SIZE,
  HASHED_FORMAT,
  IS_DELETE,
  IS_HASHED,
  isIntact,
} from "./rows.ts";
import type { Store } from "../store/store.ts";
import { shown } from "../validation.ts";

const DAMAGED = "the row about all others is damaged";

/** A replica as the storage describes it. */
interface StoredReplica {
  readonly replica: Replica;
  /** Sequence number up to which all its writes are stored, or later ones. */
  readonly seq: number;
  /** Sequence number up to which its tombstones were collected. */
  readonly compactedSeq: number;
}

/** Reads one table. */
export class Restorer {
  /** Replicas by the numbers with which the rows refer to them. */
  readonly replicas = new Map<number, StoredReplica>();
  readonly #store: Store;
  readonly #codec: ValueCodec;
  /** The writes that the store had from other nodes; `null` if it was empty. */
  readonly #known: KnownWrites | null;
  readonly #retired = new KeyMap<RetiredRuns>();
  /** Slots of keys that are also in the storage. */
  readonly #stored = new Set<number>();
  readonly #isLate: boolean;

  /** `isLate`: the program has used the state without its storage, and watches changes. */
  constructor(store: Store, codec: Codec, isLate = false) {
    this.#store = store;
    this.#isLate = isLate;
    this.#codec = new ValueCodec(codec);
    const { replicas, slots } = store.entries;
    this.#known = slots === 0 ? null : new KnownWrites(
      Array.from(replicas, ({ id, contiguousSeq }) => [id, contiguousSeq]),
      replicas.retired,
    );
  }

  /**
   * Reads all rows.
   *
   * @throws {SyntaxError} If a row is malformed. The store is empty then.
   */
  async read(table: StoredTable, now: number): Promise<void> {
    const { entries } = this.#store;
    let isFirst = true;
    try {
      for await (const rows of table.read()) {
        // Other changes may happen between two pages, and must be stored.
        entries.tracksDirty = false;
        for (const row of rows) {
          if (isFirst) this.#readAbout(row);
          else this.#readEntry(row);
          isFirst = false;
        }
        entries.tracksDirty = true;
      }
    } catch (error) {
      entries.tracksDirty = false;
      this.#store.reset();
      // The error is the same whether the storage or this class finds the damage.
      const key = error instanceof Error ? DAMAGED_KEYS.get(error) : undefined;
      throw key === undefined ? error : damagedRow(key);
    } finally {
      entries.tracksDirty = true;
    }
    if (this.#known) this.#dropDeleted();
    for (const { replica, seq, compactedSeq } of this.replicas.values()) {
      replica.contiguousSeq = Math.max(replica.contiguousSeq, seq);
      replica.compactedSeq = Math.max(replica.compactedSeq, compactedSeq);
      replica.changedAt = now;
    }
    for (const [node, runs] of this.#retired) {
      entries.replicas.retire(node, runs);
    }
  }

  #readAbout({ key, value }: StoredRow): void {
    if (key !== ABOUT || !value) {
      throw malformed("the row about all others is missing");
    }
    const store = this.#store;
    const reader = new Reader(value);
    const format = reader.u8();
    if (format > EXPIRING_FORMAT) {
      throw malformed(
        `a newer version wrote it (format ${format}; this version reads up to ${EXPIRING_FORMAT})`,
      );
    }
    const isHashed = format >= HASHED_FORMAT;
    if (isHashed && !isIntact(value, key)) throw malformed(DAMAGED);
    store.clock.witness(reader.u48(), reader.u16());
    for (let left = reader.u16(); left > 0; left--) {
      const number = reader.u32();
      const replica = store.replicas.restore(reader.text());
      const seq = reader.u64();
      this.replicas.set(number, { replica, seq, compactedSeq: reader.u64() });
    }
    for (let left = reader.u16(); left > 0; left--) {
      const node = reader.text();
      const incarnation = reader.u64();
      // The first format has no sequence numbers here.
      const seq = format === 1 ? Number.MAX_SAFE_INTEGER : reader.u64();
      this.#retired.set(node, { incarnation, seq });
    }
    if (!isHashed && !reader.done) throw malformed(DAMAGED);
  }

  #readEntry({ key, value }: StoredRow): void {
    const { entries } = this.#store;
    if (!key.startsWith(ENTRY) || !value) {
      throw malformed("a row is not an entry");
    }
    const reader = new Reader(value);
    const replica = this.replicas.get(reader.u32())?.replica;
    if (!replica) throw malformed("an entry has an unknown replica");
    const seq = reader.u48();
    const time = reader.u48();
    const counter = reader.u16();
    const flags = reader.u8();
    const isDelete = (flags & IS_DELETE) !== 0;
    const length = isDelete ? 0 : reader.u32();
    const start = reader.at;
    const end = reader.skip(length);
    const name = key.slice(ENTRY.length);
    const isHashed = (flags & IS_HASHED) !== 0;
    const isWhole = end + (isHashed ? HASH_SIZE : 0) === value.length;
    if (!isWhole || isHashed && !isIntact(value, key)) {
      throw damagedRow(key);
    }
    const expires = (flags & EXPIRES) === 0 ? 0 : getU48(value, start);
    const from = expires > 0 ? start + EXPIRY_SIZE : start;
    const known = this.#known;
    if (known && entries.find(name) < 0 && known.includes(replica, seq)) {
      entries.removed.push(name);
      return;
    }
    const write = {
      key: name,
      replica,
      seq,
      time,
      counter,
      isDelete,
      value: isDelete ? undefined : this.#codec.decode(value, from, end),
      valueSize: length,
      expires: entries.fromTimeOfDay(expires),
    };
    const merged = entries.merge(write);
    if (known) this.#stored.add(entries.find(name));
    else if (!this.#isLate) return;
    if (merged === "merged") {
      entries.changed?.(name, write.value, isDelete, false);
    }
  }

  /** Drops entries of other nodes whose deletion the storage already had. */
  #dropDeleted(): void {
    const { entries } = this.#store;
    const stored = new KnownWrites(
      Array.from(this.replicas.values(), ({ replica, seq }) => [
        replica.id,
        seq,
      ]),
      this.#retired,
    );
    for (let slot = 0; slot < entries.slots; slot++) {
      if (!this.#stored.has(slot)) entries.dropDeleted(slot, stored);
    }
  }
}

function damagedRow(key: string): Error {
  const name = shown(key.slice(ENTRY.length));
  return malformed(key === ABOUT ? DAMAGED : `the row of "${name}" is damaged`);
}
