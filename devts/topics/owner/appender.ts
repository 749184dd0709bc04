/** Decides which messages of a publisher the log takes. */
import {
  type Batch,
  type Encoded,
  encodeRecords,
  readRecords,
} from "../batch.ts";
import type { Appended, Part } from "../messages.ts";
import type { Log } from "./log.ts";
import type { RecentIds } from "./recent_ids.ts";
import { type HeadStore, PUBLISHER } from "./rows.ts";

/** Maximum number of publishers whose last large batch is remembered. */
const MAX_PUBLISHERS = 1_000;
/** Number of large batches that take the way through the tail after one has met another publisher. */
const CONTENDED = 16;

/** The dependencies of an {@linkcode Appender}. */
export interface AppenderContext {
  readonly store: HeadStore;
  readonly log: Log;
  readonly ids: RecentIds;
  readonly counters: { published: number; duplicates: number };
  wallClock(): number;
  isFull(): boolean;
}

interface PublisherRow {
  readonly call: number;
  readonly time: number;
  readonly result: Appended;
}

/** What becomes of some records, unless the log changes first. */
interface Decision {
  readonly result: Appended;
  /** The records that are no duplicates, and their batch; `null` if nothing is appended. */
  readonly records: readonly Encoded[];
  readonly batch: Batch | null;
  readonly duplicates: number;
}

/** Appends messages. */
export class Appender {
  readonly #context: AppenderContext;
  #contended = 0;

  constructor(context: AppenderContext) {
    this.#context = context;
  }

  /** Appends all records or none. With `isForced`, it ignores `maxBytes`. */
  append(part: Part, isForced = false): Appended {
    return this.#toTail(this.#decide(part, isForced));
  }

  /**
   * Does the same, but writes straight into a segment if it can. It stores its result under the name of the
   * publisher and the number of its call, as objects do that only for a method without `await`. It must not run
   * beside another seal.
   *
   * @returns `null` if the publisher has to try again.
   */
  async appendLarge(
    publisher: string,
    call: number,
    part: Part,
  ): Promise<Appended | null> {
    const { store, log, wallClock } = this.#context;
    const row = PUBLISHER + publisher;
    const last = store.get<PublisherRow>(row);
    if (last && last.call >= call) return last.result;
    if (log.isBusy) return null;
    const decision = this.#decide(part, false);
    let { result } = decision;
    if (!decision.batch || this.#contended-- > 0) this.#toTail(decision);
    else {
      const append = await log.sealWith(decision.batch);
      if (!append(() => this.#note(decision))) {
        this.#contended = CONTENDED;
        result = this.append(part);
      }
    }
    if (!last) this.#makeRoom();
    const stored: PublisherRow = { call, time: wallClock(), result };
    store.set(row, stored);
    return result;
  }

  #decide([body, expect]: Part, isForced: boolean): Decision {
    const { log, ids, isFull, wallClock } = this.#context;
    const now = wallClock();
    const all = readRecords(body);
    let records = all;
    let result: Appended = log.end;
    if (all.some(({ id }) => id !== "")) {
      ids.expire(now);
      records = [];
      const positions = this.#positionsOf(all, records);
      if (records.length < all.length) result = positions;
    }
    const duplicates = all.length - records.length;
    // A repeated publish is no conflict with itself, and needs no room.
    if (records.length === 0) {
      return { result, records, batch: null, duplicates };
    }
    const isConflict = expect !== null &&
      log.mayHaveChanged(expect, new Set(records.map(({ key }) => key)));
    if (isConflict || !isForced && isFull()) {
      const result = isConflict ? "conflict" : "full";
      return { result, records: [], batch: null, duplicates: 0 };
    }
    const bytes = duplicates > 0 ? encodeRecords(records) : body;
    const batch = log.next(bytes, records.length, now);
    return { result, records, batch, duplicates };
  }

  /** Returns the position of each record, and adds those that are no duplicates to `fresh`. */
  #positionsOf(all: readonly Encoded[], fresh: Encoded[]): number[] {
    const { log: { end }, ids } = this.#context;
    const own = new Map<string, number>();
    return all.map((record) => {
      const known = ids.positionOf(record.id) ?? own.get(record.id);
      if (known !== undefined) return known;
      const position = end + fresh.push(record) - 1;
      if (record.id !== "") own.set(record.id, position);
      return position;
    });
  }

  #toTail(decision: Decision): Appended {
    if (decision.batch) this.#context.log.append(decision.batch);
    this.#note(decision);
    return decision.result;
  }

  #note({ batch, records, duplicates }: Decision): void {
    const { ids, counters } = this.#context;
    if (batch) ids.add(batch, records);
    counters.published += records.length;
    counters.duplicates += duplicates;
  }

  /** Forgets the publisher that has been silent for longest, if there are too many. */
  #makeRoom(): void {
    const { store } = this.#context;
    const rows = store.entries<PublisherRow>(PUBLISHER);
    if (rows.length < MAX_PUBLISHERS) return;
    const [oldest] = rows.reduce((a, b) => b[1].time < a[1].time ? b : a);
    store.delete(oldest);
  }
}
