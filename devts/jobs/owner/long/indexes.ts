/** Writes the indexes of a long queue. A job, its index rows, its key and the totals change in one commit. */
import type { ColdRows, KeyStore } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import type { QueueRules } from "../../options.ts";
import { JOB } from "../../rows.ts";
import {
  atPlace,
  decodeJob,
  type Entry,
  type JobBytes,
  type Place,
  sizeOfRow,
} from "../entry.ts";
import type { Key, KeyRow } from "../key.ts";
import {
  COMPLETE,
  handledOf,
  indexRowsOf,
  KEY,
  nameAt,
  OUTDATED,
  TENANT,
  TOTALS,
  type Totals,
  WAKE,
} from "../index_rows.ts";

/** Ends the `keyRules` of an owner with `fair`. Any other owner replaces them. */
const FAIR = ",fair";

const EMPTY: Omit<Totals, "keyRules"> = {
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
  time: 0,
  unreviewed: null,
  bytes: { open: 0, done: 0, failed: 0, cancelled: 0 },
};

/** Options of {@linkcode Indexes}. */
export interface IndexesContext {
  readonly codec: Codec;
  readonly rules: QueueRules;
}

/** The stored indexes. Their rows stay out of memory: the entry of a job tells which ones it has. */
export class Indexes {
  readonly totals: Totals;
  /** Number of handled jobs: see {@linkcode Totals.handled}. */
  handled: number;
  readonly #store: KeyStore;
  readonly #cold: ColdRows;
  readonly #codec: Codec;
  /** Entries that may differ from their index rows. */
  #changed: Entry[] = [];
  /** Number of keys with a row that are not in memory. */
  #coldKeys: number;
  #isChanged: boolean;

  /** Continues with the stored indexes, or starts empty ones. */
  constructor(
    store: KeyStore,
    cold: ColdRows,
    { codec, rules: { perKey, ratePerKey, fair } }: IndexesContext,
  ) {
    const stored = store.get<Totals>(TOTALS);
    const keyRules = [perKey, ratePerKey?.limit, ratePerKey?.window].join() +
      (fair ? FAIR : "");
    this.totals = { ...stored ?? EMPTY, keyRules };
    this.totals.bytes = { ...this.totals.bytes };
    this.totals.tenanted = tenantedAfter(stored, fair);
    this.handled = handledOf(this.totals);
    this.#store = store;
    this.#cold = cold;
    this.#codec = codec;
    this.#coldKeys = this.totals.keys;
    this.#isChanged = !stored;
    if (stored && stored.keyRules !== keyRules) this.reviewAfter(KEY);
  }

  /** Notes the name after which key rows await a review: `KEY` for all, and `null` for none. */
  reviewAfter(name: string | null): void {
    this.totals.unreviewed = name;
    this.#isChanged = true;
  }

  setTenanted(through: number | undefined): void {
    this.totals.tenanted = through;
    this.#isChanged = true;
  }

  /** Completes the rows of an indexed job that has just got its tenant. */
  addTenant(entry: Entry): void {
    const name = indexRowsOf(entry, entry.storedPlace).find((one) =>
      one.startsWith(TENANT)
    );
    if (name) this.#cold.put(name, this.#codec.encode(entry.id));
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

  /** Writes the index rows of all changes, and the totals. */
  flush(latest: Pick<Totals, "last" | "lastWake" | "time">): void {
    const changed = this.#changed;
    if (changed.length > 0) this.#changed = [];
    // The successor of an entry may have a row with the same name, so deletions come first.
    for (const entry of changed) {
      const { indexedSize, status, place, storedPlace } = entry;
      if (indexedSize > 0 && (status === "gone" || place !== storedPlace)) {
        this.#remove(entry);
      }
    }
    for (const entry of changed) {
      if (entry.indexedSize === 0 && entry.status !== "gone") this.#add(entry);
    }
    if (!this.#isChanged) return;
    this.#isChanged = false;
    this.totals.handled = this.handled > 0
      ? [this.handled, this.totals.failed, latest.last]
      : undefined;
    this.#store.set(TOTALS, Object.assign(this.totals, latest));
  }

  #add(entry: Entry): void {
    const { id, place } = entry;
    const bytes = place !== entry.storedPlace && this.#store.bytesOf(JOB + id);
    // The row records the place, so that a job that is read by its id can find its index rows.
    if (bytes) {
      this.#store.set(JOB + id, atPlace(decodeJob(this.#codec, bytes), place));
    }
    let value: Uint8Array | undefined;
    for (const name of indexRowsOf(entry, place)) {
      this.#cold.put(name, value ??= this.#codec.encode(id));
    }
    entry.storedPlace = place;
    // The place is a part of the row, so a job that is read again may have another size than its entry.
    const row = !entry.pack && this.#store.has(JOB + id) &&
      this.#store.bytesOf(JOB + id);
    entry.indexedSize = row ? sizeOfRow(id, row.length) : entry.size;
    this.#isChanged = true;
    this.totals.bytes[groupOf(place)] += entry.indexedSize;
    this.totals[place]++;
    if (entry.isHandled) this.handled++;
  }

  #remove(entry: Entry): void {
    let length: number | undefined;
    for (const name of indexRowsOf(entry, entry.storedPlace)) {
      this.#cold.remove(name, length ??= this.#codec.encode(entry.id).length);
    }
    this.totals.bytes[groupOf(entry.storedPlace)] -= entry.indexedSize;
    entry.indexedSize = 0;
    this.#isChanged = true;
    this.totals[entry.storedPlace]--;
    if (entry.isHandled && this.handled > 0) this.handled--;
  }
}

/** Returns the {@linkcode Totals.tenanted} with which a new owner begins. */
function tenantedAfter(
  stored: Totals | undefined,
  fair: boolean,
): number | undefined {
  if (!stored) return fair ? COMPLETE : undefined;
  if (fair && stored.keyRules.endsWith(FAIR)) return stored.tenanted;
  return fair || stored.tenanted !== undefined ? OUTDATED : undefined;
}

/** Returns the sum of sizes in which a job at a place counts. */
export function groupOf(place: Place): keyof JobBytes {
  return place === "ready" || place === "blocked" || place === "delayed"
    ? "open"
    : place;
}
