/** Writes the indexes of a long queue. A job, its index rows, its key and the totals change in one commit. */
import type { ColdRows, KeyStore } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import { JOB } from "../../rows.ts";
import { atPlace, decodeJob, type Entry } from "../entry.ts";
import type { Key, KeyRow } from "../key.ts";
import {
  indexRowsOf,
  KEY,
  nameAt,
  TOTALS,
  type Totals,
  WAKE,
} from "./index_rows.ts";

const EMPTY: Totals = {
  ready: 0,
  blocked: 0,
  delayed: 0,
  done: 0,
  failed: 0,
  cancelled: 0,
  keys: 0,
  wakes: 0,
  last: 0,
  lastWake: 0,
};

/** The stored indexes. Their rows stay out of memory: the entry of a job tells which ones it has. */
export class Indexes {
  readonly totals: Totals;
  readonly #store: KeyStore;
  readonly #cold: ColdRows;
  readonly #codec: Codec;
  /** Entries that may differ from their index rows. */
  #changed: Entry[] = [];
  /** Number of keys with a row that are not in memory. */
  #coldKeys: number;
  #isChanged: boolean;

  /** Continues with the stored indexes, or starts empty ones. */
  constructor(store: KeyStore, cold: ColdRows, codec: Codec) {
    const stored = store.get<Totals>(TOTALS);
    this.totals = { ...stored ?? EMPTY };
    this.#store = store;
    this.#cold = cold;
    this.#codec = codec;
    this.#coldKeys = this.totals.keys;
    this.#isChanged = !stored;
  }

  /** `false` if a key that is not in memory has no rows, so that nothing needs to be read. */
  get hasColdKeys(): boolean {
    return this.#coldKeys > 0;
  }

  /** Notes that an entry is new, has moved, or is gone. */
  change(entry: Entry): void {
    this.#changed.push(entry);
  }

  /** Returns the row of a key that comes into memory. */
  readKey(name: string): KeyRow | undefined {
    if (!this.hasColdKeys) return undefined;
    const row = this.#store.get<KeyRow>(KEY + name);
    if (row) this.#coldKeys--;
    return row;
  }

  /** Notes that a key leaves memory. */
  evictKey({ stored }: Key): void {
    if (stored) this.#coldKeys++;
  }

  /** Brings the rows of a key up to date. */
  saveKey(key: Key): void {
    const row = key.toRow();
    this.replaceKey(key.name, key.stored, row);
    key.stored = row;
  }

  /** Replaces the row of a key, and that of its wake. */
  replaceKey(name: string, before: KeyRow | null, row: KeyRow | null): void {
    if (before === row || JSON.stringify(before) === JSON.stringify(row)) {
      return;
    }
    const { totals } = this;
    const cold = this.#cold;
    this.#isChanged = true;
    if (before) cold.remove(KEY + name, this.#codec.encode(before).length);
    if (row) cold.put(KEY + name, this.#codec.encode(row));
    totals.keys += Number(row !== null) - Number(before !== null);
    if (before?.wake?.[1] === row?.wake?.[1]) return;
    const value = this.#codec.encode(name);
    if (before?.wake) cold.remove(nameAt(WAKE, ...before.wake), value.length);
    if (row?.wake) cold.put(nameAt(WAKE, ...row.wake), value);
    totals.wakes += Number(!!row?.wake) - Number(!!before?.wake);
  }

  /** Writes the index rows of all changes, and the totals with the highest numbers of a job and of a wake. */
  flush(last: number, lastWake: number): void {
    const changed = this.#changed;
    if (changed.length > 0) this.#changed = [];
    // The successor of an entry may have a row with the same name, so deletions come first.
    for (const entry of changed) {
      const { isIndexed, status, place, storedPlace } = entry;
      if (isIndexed && (status === "gone" || place !== storedPlace)) {
        this.#remove(entry);
      }
    }
    for (const entry of changed) {
      if (!entry.isIndexed && entry.status !== "gone") this.#add(entry);
    }
    if (!this.#isChanged) return;
    this.#isChanged = false;
    this.#store.set(TOTALS, Object.assign(this.totals, { last, lastWake }));
  }

  #add(entry: Entry): void {
    const { id, place } = entry;
    const bytes = place !== entry.storedPlace && this.#store.bytesOf(JOB + id);
    // A job that is read by its id must tell which index rows it has.
    if (bytes) {
      this.#store.set(JOB + id, atPlace(decodeJob(this.#codec, bytes), place));
    }
    const value = this.#codec.encode(id);
    for (const name of indexRowsOf(entry, place)) this.#cold.put(name, value);
    entry.storedPlace = place;
    entry.isIndexed = this.#isChanged = true;
    this.totals[place]++;
  }

  #remove(entry: Entry): void {
    const { length } = this.#codec.encode(entry.id);
    for (const name of indexRowsOf(entry, entry.storedPlace)) {
      this.#cold.remove(name, length);
    }
    entry.isIndexed = false;
    this.#isChanged = true;
    this.totals[entry.storedPlace]--;
  }
}
