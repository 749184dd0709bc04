/** The ids of the last messages, by which a topic drops duplicates. */
import { quoted, Writer } from "@devts/node/internal";
import type { Grace } from "@devts/node/objects/internal";
import { type Batch, type Encoded, readerOf, recordsOf } from "../batch.ts";
import { type HeadStore, IDS, lowerBound, numberOf, padded } from "./rows.ts";

/** An id is known for this time in ms, or until this number of others have followed its batch. */
const WINDOW = { time: 600_000, count: 100_000 };

/** The ids of a batch. */
interface IdGroup {
  readonly first: number;
  readonly time: number;
  readonly ids: readonly string[];
}

/** The ids in the tail are stored with their messages. Those of each segment get a row. */
export class RecentIds {
  readonly #store: HeadStore;
  readonly #grace: Grace | undefined;
  readonly #positions = new Map<string, number>();
  /** The groups, the oldest first. Those before `#oldest` have expired. */
  #groups: IdGroup[] = [];
  #oldest = 0;
  /** Index of the first group that is in no row. */
  #unsealed = 0;
  /** Time of the last `expire`, in ms since 1970. */
  #now = 0;
  /** `null` once it has been called. */
  #warn: ((message: string) => void) | null;

  constructor(
    store: HeadStore,
    tail: readonly Batch[],
    grace: Grace | undefined,
    warn: (message: string) => void,
  ) {
    this.#warn = warn;
    this.#grace = grace;
    this.#store = store;
    for (const row of store.list<Uint8Array>(IDS)) {
      for (const reader = readerOf(row); !reader.done;) {
        const first = reader.u48();
        const time = reader.u48();
        const ids = Array.from({ length: reader.number() }, () => {
          const id = reader.text();
          this.#positions.set(id, first + reader.number());
          return id;
        });
        this.#groups.push({ first, time, ids });
      }
    }
    this.#unsealed = this.#groups.length;
    for (const batch of tail) this.add(batch, recordsOf(batch));
  }

  positionOf(id: string): number | undefined {
    const position = this.#positions.get(id);
    if (position !== undefined && this.#warn && this.#isOverdue(position)) {
      this.#warn(
        `drops the message ${
          quoted(id)
        } as a retry, although its id is over 10 minutes old, as ids do not age in an outage. If it is a new message, give it a new id`,
      );
      this.#warn = null;
    }
    return position;
  }

  #isOverdue(position: number): boolean {
    const next = lowerBound(this.#groups, ({ first }) => first > position);
    return (this.#groups[next - 1]?.time ?? Infinity) + WINDOW.time <=
      this.#now;
  }

  /** Remembers the ids of a batch. */
  add({ first, time }: Batch, records: readonly Encoded[]): void {
    const ids: string[] = [];
    records.forEach(({ id }, i) => {
      if (id === "") return;
      ids.push(id);
      this.#positions.set(id, first + i);
    });
    if (ids.length > 0) this.#groups.push({ first, time, ids });
  }

  /** Forgets the ids that have left the window. */
  expire(now: number): void {
    this.#now = now;
    const positions = this.#positions;
    for (let group; (group = this.#groups[this.#oldest]); this.#oldest++) {
      const due = group.time + WINDOW.time;
      const isKnown = (due > now || this.#grace?.left(due, now)) &&
        positions.size - group.ids.length < WINDOW.count;
      if (isKnown) break;
      // After a failover, a later group may have the same id.
      const next = this.#groups[this.#oldest + 1]?.first ?? Infinity;
      for (const id of group.ids) {
        if ((positions.get(id) ?? next) < next) positions.delete(id);
      }
    }
    if (this.#oldest <= this.#groups.length / 2) return;
    this.#groups = this.#groups.slice(this.#oldest);
    this.#unsealed = Math.max(0, this.#unsealed - this.#oldest);
    this.#oldest = 0;
  }

  /** Stores the ids before a position, as their messages leave the tail. Deletes the rows of expired ones. */
  seal(end: number): void {
    const writer = new Writer(0);
    let at = Math.max(this.#unsealed, this.#oldest);
    for (let group; (group = this.#groups[at]) && group.first < end; at++) {
      const { first, time, ids } = group;
      writer.u48(first);
      writer.u48(time);
      writer.number(ids.length);
      for (const id of ids) {
        writer.text(id);
        writer.number((this.#positions.get(id) ?? first) - first);
      }
    }
    this.#unsealed = at;
    if (writer.at > 0) this.#store.set(IDS + padded(end), writer.view());
    const oldest = this.#groups[this.#oldest]?.first ?? Infinity;
    for (const row of this.#store.names(IDS, {})) {
      if (numberOf(row) > oldest) break;
      this.#store.delete(row);
    }
  }
}
