import type { Codec } from "@devts/protocol";
import type { StoredRow } from "../../storage/types.ts";
import { ValueCodec, Writer } from "../../wire/bytes.ts";
import { writeRetired } from "../wire/state_messages.ts";
import type { Replica } from "../store/replicas.ts";
import {
  ABOUT,
  addHash,
  ENTRY,
  EXPIRES,
  EXPIRING_FORMAT,
  FORMAT,
  IS_DELETE,
  IS_HASHED,
} from "./rows.ts";
import type { StagedWrite } from "../store/staged_writes.ts";
import type { Store } from "../store/store.ts";

/** Maximum size of a row without its key and value, in bytes. */
const ROW_OVERHEAD = 64;

/** Encodes the entries of a store as rows, which a `Restorer` reads. */
export class RowWriter {
  readonly #store: Store;
  readonly #codec: ValueCodec;
  /** The numbers by which rows refer to replicas. */
  readonly #numbers = new WeakMap<Replica, number>();
  #lastNumber = 0;
  readonly #writer = new Writer(65_536);

  constructor(store: Store, codec: Codec) {
    this.#store = store;
    this.#codec = new ValueCodec(codec);
  }

  /** Sets the number that stored rows have for a replica. */
  setNumber(replica: Replica, number: number): void {
    this.#numbers.set(replica, number);
    this.#lastNumber = Math.max(this.#lastNumber, number);
  }

  /**
   * Returns the rows of a transaction. Their values are valid until the next call.
   *
   * @param removed Keys of entries that were dropped.
   * @param dirty Slots of changed entries.
   * @param staged Writes that wait for the storage.
   * @param seqOf Returns up to which sequence number the writes of a replica are stored then.
   */
  rows(
    removed: readonly string[],
    dirty: readonly number[],
    staged: readonly StagedWrite[],
    seqOf: (replica: Replica) => number,
  ): StoredRow[] {
    const { entries, log } = this.#store;
    const rows: StoredRow[] = [];
    this.#writer.at = 0;
    for (const key of removed) {
      // The key may have been written again since.
      if (entries.find(key) >= 0 || log.staged.get(key)) continue;
      rows.push({ key: ENTRY + key, value: null });
    }
    for (const slot of dirty) {
      const row = this.#entryRow(slot);
      if (row) rows.push(row);
    }
    for (const write of staged) {
      if (!entries.isSuperseded(write)) rows.push(this.#stagedRow(write));
    }
    rows.push({ key: ABOUT, value: this.#about(seqOf) });
    return rows;
  }

  /** Returns the row of an entry, unless a staged write replaces it. */
  #entryRow(slot: number): StoredRow | null {
    const { entries, log } = this.#store;
    const key = entries.keyAt(slot);
    const replica = entries.replicas.at(entries.originAt(slot));
    if (key === undefined || !replica) return null;
    const later = log.staged.get(key);
    if (later && !entries.isSuperseded(later)) return null;
    const isDelete = entries.isTombstone(slot);
    const writer = this.#writer;
    writer.room(ROW_OVERHEAD);
    const start = writer.at;
    writer.u32(this.#numberOf(replica));
    writer.u48(entries.seqAt(slot));
    writer.u48(entries.timeAt(slot));
    writer.u16(entries.counterAt(slot));
    const expires = entries.expiryAt(slot);
    writer.u8(flagsOf(isDelete, expires));
    if (!isDelete) writer.value(this.#codec, entries.valueAt(slot), expires);
    return this.#finishRow(start, key);
  }

  #stagedRow(write: StagedWrite): StoredRow {
    const writer = this.#writer;
    writer.room(ROW_OVERHEAD);
    const start = writer.at;
    writer.u32(this.#numberOf(write.replica));
    writer.u48(write.seq);
    writer.u48(write.time);
    writer.u16(write.counter);
    writer.u8(flagsOf(write.isDelete, write.expires));
    if (!write.isDelete) this.#store.log.staged.copyValue(write, writer);
    return this.#finishRow(start, write.key);
  }

  #finishRow(start: number, name: string): StoredRow {
    const key = ENTRY + name;
    addHash(this.#writer, start, key);
    const { bytes, at } = this.#writer;
    // The view stays valid if the writer moves to a longer buffer.
    return { key, value: bytes.subarray(start, at) };
  }

  /** Returns the value of the row with the clock and the replicas. */
  #about(seqOf: (replica: Replica) => number): Uint8Array {
    const { clock, entries, log, replicas } = this.#store;
    const writer = new Writer(256);
    const isExpiring = entries.expiries !== null || log.staged.isExpiring;
    writer.u8(isExpiring ? EXPIRING_FORMAT : FORMAT);
    writer.u48(clock.time);
    writer.u16(clock.counter);
    writer.u16(replicas.size);
    for (const replica of replicas) {
      writer.u32(this.#numberOf(replica));
      writer.text(replica.id);
      writer.u64(seqOf(replica));
      writer.u64(replica.compactedSeq);
    }
    writeRetired(writer, replicas.retiredList);
    addHash(writer, 0, ABOUT);
    return writer.view();
  }

  #numberOf(replica: Replica): number {
    const known = this.#numbers.get(replica);
    if (known !== undefined) return known;
    this.setNumber(replica, this.#lastNumber + 1);
    return this.#lastNumber;
  }
}

function flagsOf(isDelete: boolean, expires: number): number {
  if (isDelete) return IS_HASHED | IS_DELETE;
  return expires > 0 ? IS_HASHED | EXPIRES : IS_HASHED;
}
