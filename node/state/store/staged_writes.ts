import { Writer } from "../../wire/bytes.ts";
import type { Write } from "./entries.ts";

/** A write that waits for the storage. */
export interface StagedWrite extends Readonly<Write> {
  /** Position of its encoded entry, in bytes since the first write that was ever staged. */
  readonly start: number;
  readonly end: number;
}

/** Writes of one transaction share a promise: one for each would cost more than the rest. */
interface Group {
  /** Sequence number of the last write. */
  last: number;
  readonly done: PromiseWithResolvers<void>;
}

/**
 * A queue of writes that wait for the storage, and of their encoded entries. The entries of
 * writes that need no storage wait here, too, if they have later sequence numbers: other
 * nodes get all writes in order.
 */
export class StagedWrites {
  /** Encoded entries. */
  readonly writer = new Writer(4_096);
  /** Number of bytes that have been removed from the front of `writer`. */
  #removed = 0;
  #writes: StagedWrite[] = [];
  /** Number of writes that are part of a transaction already. */
  #storing = 0;
  /** In the order of sequence numbers. */
  #groups: Group[] = [];
  /** `true` while the next write joins the last group. */
  #isGroupOpen = false;
  /** The last write of each key; built when it is first needed. */
  #byKey: Map<string, StagedWrite> | null = null;
  /** `true` once there has been a write that expires. */
  isExpiring = false;

  /** Number of writes. */
  get size(): number {
    return this.#writes.length;
  }

  /** Number of writes that are not part of a transaction yet. */
  get waiting(): number {
    return this.#writes.length - this.#storing;
  }

  /** Sequence number of the oldest write. */
  get firstSeq(): number | null {
    return this.#writes[0]?.seq ?? null;
  }

  /** Position of the next encoded entry. */
  get end(): number {
    return this.#removed + this.writer.at;
  }

  /** Returns the last write of a key. */
  get(key: string): StagedWrite | undefined {
    if (this.#writes.length === 0) return undefined;
    this.#byKey ??= new Map(this.#writes.map((write) => [write.key, write]));
    return this.#byKey.get(key);
  }

  /** Adds a write whose entry has been encoded. The promise settles with `settle`. */
  add(write: StagedWrite): Promise<void> {
    this.#writes.push(write);
    if (write.expires > 0) this.isExpiring = true;
    this.#byKey?.set(write.key, write);
    const group = this.#openGroup();
    group.last = write.seq;
    return group.done.promise;
  }

  /** Returns the writes for the next transaction. They stay in the queue until it ends. */
  take(): readonly StagedWrite[] {
    const taken = this.#writes.slice(this.#storing);
    this.#isGroupOpen = false;
    this.#storing = this.#writes.length;
    return taken;
  }

  /** Copies the encoded value of a write, with its length in front. */
  copyValue({ end, valueSize }: StagedWrite, into: Writer): void {
    const at = end - this.#removed;
    into.append(this.writer.bytes.subarray(at - valueSize - 4, at));
  }

  /**
   * Removes and returns the writes up to a sequence number.
   *
   * @param released Gets the encoded entries up to the next write that still waits.
   */
  commit(seq: number, released: Writer): readonly StagedWrite[] {
    const writes = this.#writes;
    let count = 0;
    while (count < writes.length && (writes[count]?.seq ?? 0) <= seq) count++;
    const committed = writes.splice(0, count);
    this.#storing -= count;
    this.#forgetKeys(committed);
    this.#release(writes[0]?.start ?? this.end, released);
    return committed;
  }

  /**
   * Removes and returns all writes.
   *
   * @param released Gets the encoded entries of the writes that needed no storage.
   */
  refuse(released: Writer): readonly StagedWrite[] {
    const refused = this.#writes;
    this.#writes = [];
    this.#storing = 0;
    this.#byKey = null;
    for (const { start, end } of refused) {
      this.#release(start, released);
      this.#removeBytes(end);
    }
    this.#release(this.end, released);
    return refused;
  }

  /** Resolves the promises of writes up to a sequence number, or rejects them. */
  settle(seq: number, error?: Error): void {
    for (let [first] = this.#groups; first; [first] = this.#groups) {
      if (first.last > seq) return;
      this.#groups.shift();
      if (error) first.done.reject(error);
      else first.done.resolve();
    }
    this.#isGroupOpen = false;
  }

  #openGroup(): Group {
    const last = this.#groups.at(-1);
    if (last && this.#isGroupOpen) return last;
    const group: Group = { last: 0, done: Promise.withResolvers() };
    // A program that does not await its writes must not end with an unhandled rejection.
    group.done.promise.catch(() => {});
    this.#groups.push(group);
    this.#isGroupOpen = true;
    return group;
  }

  #forgetKeys(committed: readonly StagedWrite[]): void {
    const byKey = this.#byKey;
    if (!byKey) return;
    if (this.#writes.length === 0) this.#byKey = null;
    for (const write of committed) {
      if (byKey.get(write.key) === write) byKey.delete(write.key);
    }
  }

  /** Moves the encoded entries before a position to another writer. */
  #release(end: number, released: Writer): void {
    released.append(this.writer.bytes.subarray(0, end - this.#removed));
    this.#removeBytes(end);
  }

  #removeBytes(end: number): void {
    const count = end - this.#removed;
    const { writer } = this;
    writer.bytes.copyWithin(0, count, writer.at);
    writer.at -= count;
    this.#removed = end;
  }
}
