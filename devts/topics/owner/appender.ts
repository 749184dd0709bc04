/** Decides which messages of a publisher the log takes. */
import {
  type Batch,
  type Encoded,
  encodeRecords,
  readRecords,
} from "../batch.ts";
import type { Appended, CallName, Part } from "../messages.ts";
import type { LastCalls } from "./last_calls.ts";
import type { Log } from "./log.ts";
import type { RecentIds } from "./recent_ids.ts";

/** Length from which a batch goes straight into a segment, in bytes. */
const LARGE = 131_072;
/** Number of large batches that take the way through the tail after one has met another publisher. */
const CONTENDED = 16;

/** The dependencies of an {@linkcode Appender}. */
export interface AppenderContext {
  readonly log: Log;
  readonly ids: RecentIds;
  readonly calls: LastCalls;
  readonly maxLength: number;
  readonly counters: { published: number; duplicates: number };
  wallClock(): number;
  /** Returns true if the topic has no room for these records. */
  isFull(records: readonly Encoded[]): boolean;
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

  /** Appends records that must not be refused, as others have committed them. */
  force(records: Uint8Array): void {
    this.#toTail(this.#decide([records, null], true), null);
  }

  /** Appends each part as a whole, in order, and once. Returns `null` if the publisher has to wait, and try again. */
  append(call: CallName, parts: readonly Part[]): readonly Appended[] | null {
    const { log, calls, wallClock } = this.#context;
    const known = calls.resultsOf(call);
    if (known || log.isBusy) return known ?? null;
    const results: Appended[] = [];
    for (const part of parts) {
      const decision = this.#decide(part, false);
      const { batch, duplicates, result } = decision;
      const isAll = batch && parts.length === 1 && duplicates === 0;
      this.#toTail(decision, isAll ? call : null);
      results.push(result);
      if (!isAll) continue;
      calls.appended(call, batch.first, batch.time);
      return results;
    }
    calls.store(call, results, wallClock());
    return results;
  }

  /** Returns the only part of a call if {@linkcode Appender.appendLarge} should take it. */
  largeOf(parts: readonly Part[]): Part | undefined {
    const [part] = parts;
    const large = Math.min(LARGE, this.#context.maxLength / 2);
    // Its turn may come after a seal, when the tail no longer proves its `expect`.
    if (part?.[1] && this.#context.log.isCompacted) return undefined;
    const isLarge = part && parts.length === 1 && part[0].length >= large;
    return isLarge && this.#contended-- <= 0 ? part : undefined;
  }

  /** Appends records straight to a segment. No other seal may run. */
  async appendLarge(
    call: CallName,
    part: Part,
  ): Promise<readonly Appended[] | null> {
    const { log, calls, wallClock } = this.#context;
    const isNew = (): boolean => !calls.resultsOf(call);
    const decision = isNew() && !log.isBusy && this.#decide(part, false);
    if (decision && decision.batch) {
      const append = await log.sealWith(decision.batch);
      if (isNew() && append(() => this.#note(decision))) {
        calls.store(call, [decision.result], wallClock());
      } else this.#contended = CONTENDED;
    }
    return this.append(call, [part]);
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
    if (isConflict || !isForced && isFull(records)) {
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

  #toTail(decision: Decision, call: CallName | null): void {
    if (decision.batch) this.#context.log.append(decision.batch, call);
    this.#note(decision);
  }

  #note({ batch, records, duplicates }: Decision): void {
    const { ids, counters } = this.#context;
    if (batch) ids.add(batch, records);
    counters.published += records.length;
    counters.duplicates += duplicates;
  }
}
