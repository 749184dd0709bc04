/**
 * Waits until enough replicas have acknowledged a write. `acknowledger.ts` is the other side.
 *
 * 1. A writer that waits for replicas marks its delta.
 * 2. A replica sends `held` once it has merged all writes of that writer up to the last one
 *    of the delta. With a storage, it stores them first.
 * 3. The writer resolves a write once enough replicas hold it. It counts itself, too.
 * 4. Every 500 ms the writer sends `hold` to the replicas that have not acknowledged it.
 *
 * A replica that is still fetching the state sends `held` with `BEHIND`. Writes at the level
 * "members" do not wait for it until its next pull. That brings what they have written meanwhile,
 * before the replica counts as up to date. While its storage is still writing what it has fetched,
 * it sends `held` with `MERGED`: for these writes, its memory is enough.
 *
 * Each acknowledgement covers all earlier writes, so a lost one does no harm.
 */
import type { Clock } from "@devts/routing";
import { majorityOf } from "../../common/majority.ts";
import { checkList } from "../../common/options.ts";
import {
  BEHIND,
  MERGED,
  readHeld,
  writeHeld,
} from "../wire/acknowledgement.ts";
import type { Channel } from "./channel.ts";
import type { PeerProgress } from "./peer_progress.ts";
import type { Store } from "../store/store.ts";
import type { Call } from "../validation.ts";
import { SETTLED } from "./write_gate.ts";
import { WriteError } from "../errors.ts";
import type { Durability } from "../types.ts";

/** Interval between the questions to replicas that have not acknowledged a write, in ms. */
const ASK_INTERVAL = 500;
/** Time without an acknowledgement after which the first question follows, in ms. */
const FIRST_ASK = 100;
/** Maximum number of replicas that are counted. */
const MAX_HOLDERS = 8_192;
/** Maximum number of writes that wait at the same time. */
const MAX_WAITING = 65_536;
/** Stands for all present members, where a number of replicas is needed otherwise. */
const MEMBERS = 0;

/**
 * Writes with the same durability and timeout that leave in one delta. They share a promise: one
 * for each would cost more than the rest.
 */
interface WriteGroup {
  /** The first key. */
  readonly key: string;
  readonly isDelete: boolean;
  readonly durability: Durability;
  readonly timeout: number;
  readonly deadline: number;
  /** Number of writes. */
  count: number;
  /** Sequence number of the last write. */
  seq: number;
  readonly done: PromiseWithResolvers<void>;
}

/** Options of {@linkcode Quorum}. */
export interface QuorumOptions {
  /** The id of this node. */
  readonly id: string;
  /** Number of replicas, or their ids. */
  readonly replicas: number | readonly string[];
  readonly clock: Clock;
  /** The other members, by id. */
  readonly members: ReadonlyMap<string, unknown>;
  readonly channel: Channel;
  readonly store: Store;
  readonly progress: PeerProgress;
  readonly call: Call;
  /** Returns true for a guest, whose acknowledgement makes no write durable. */
  isGuest(id: string): boolean;
}

/** Lets writes wait until enough replicas hold them. */
export class WriteQuorum {
  /** Number of configured replicas; 0 if none are configured. */
  readonly size: number;
  readonly #options: QuorumOptions;
  /** The replicas that count, or `null` if all nodes do. */
  readonly #counted: ReadonlySet<string> | null;
  /** The sequence number up to which each replica holds the writes of this node. */
  readonly #held = new Map<string, number>();
  /** The same for the present run of each member. */
  readonly #heldByMembers = new Map<string, number>();
  /** The sequence number up to which members have the writes of this node in memory. */
  readonly #merged = new Map<string, number>();
  /** Waiting writes by the number of replicas that they need. */
  readonly #queues = new Map<number, Queue>();
  #count = 0;
  /** The group that further writes of the same delta join. */
  #open: WriteGroup | null = null;
  #cancel: (() => void) | null = null;
  #wakesAt = Infinity;
  #isClosed = false;
  /** Why no other node accepts writes of this one, or `null`. */
  #refusal: string | null = null;

  /**
   * @throws {TypeError} If the replicas are text.
   * @throws {RangeError} If their number is out of range.
   */
  constructor(options: QuorumOptions) {
    const { replicas, channel } = options;
    this.#options = options;
    const isCount = typeof replicas === "number";
    if (!isCount) checkList("replicas", replicas, "a number or a list of ids");
    this.#counted = isCount ? null : new Set(replicas);
    this.size = isCount ? replicas : new Set(replicas).size;
    const isValid = Number.isInteger(this.size) && this.size >= 0 &&
      this.size <= 4_096;
    if (!isValid) {
      throw new RangeError(
        `Cannot count ${this.size} replicas: it is a number from 1 to 4096`,
      );
    }
    channel.on("held", (from, bytes) => this.#acknowledged(from, bytes));
  }

  /** Returns true if this node and some others include all replicas. */
  isComplete(others: Iterable<string>): boolean {
    const all = new Set(others).add(this.#options.id);
    const counted = this.#counted;
    return counted ? counted.isSubsetOf(all) : all.size >= this.size;
  }

  /** Ends the group of writes: those made from now on leave in another delta. */
  seal(): void {
    this.#open = null;
  }

  /** Counts this node for a new write, which no promise waits for yet. */
  holdOwn(seq: number): void {
    this.#record(this.#options.id, seq);
  }

  /** Handles that a replica holds the writes of this node up to a sequence number. */
  heldBy(id: string, seq: number): void {
    if (this.#record(id, seq) && this.#count > 0) this.#settle();
  }

  /**
   * Waits until enough replicas hold a write. Nobody has to handle the rejection.
   *
   * @returns Rejects with a {@linkcode WriteError} if that takes longer than `timeout`.
   */
  wait(
    seq: number,
    key: string,
    isDelete: boolean,
    durability: Durability,
    timeout: number,
  ): Promise<void> {
    return this.#join(seq, key, isDelete, durability, timeout);
  }

  /** Forgets a member that has left: writes no longer wait for it. */
  forget(id: string): void {
    this.#heldByMembers.delete(id);
    this.#merged.delete(id);
    this.membersChanged();
  }

  /** Lets writes go on without a member that is still fetching the state, until its next pull. */
  goOnWithout(id: string): void {
    const { members, progress } = this.#options;
    if (members.has(id)) progress.fallBehind(id);
    this.membersChanged();
  }

  /** Resolves the writes that waited for a member which no longer counts. */
  membersChanged(): void {
    if (this.#count > 0) this.#settle();
  }

  /**
   * Rejects all writes that need other nodes, because none accepts writes of this one. `null` ends
   * this.
   */
  refuse(why: string | null): void {
    this.#refusal = why;
    if (why !== null) this.#rejectAll();
  }

  /** Rejects all writes that wait, and those that the storage commits later. */
  close(): void {
    this.#isClosed = true;
    this.#rejectAll();
  }

  #rejectAll(): void {
    this.#open = null;
    this.#cancel?.();
    this.#cancel = null;
    this.#wakesAt = Infinity;
    for (const queue of this.#queues.values()) {
      for (const group of queue.take(() => true)) this.#reject(group);
    }
    this.#count = 0;
  }

  /** Returns true if a replica holds more than before. */
  #record(id: string, seq: number): boolean {
    const isNewOfMember = this.#raise(this.#heldByMembers, id, seq);
    const isReplica = this.#counted?.has(id) ??
      (id === this.#options.id || !this.#options.isGuest(id));
    if (!isReplica) return isNewOfMember;
    return this.#raise(this.#held, id, seq) || isNewOfMember;
  }

  #raise(held: Map<string, number>, id: string, seq: number): boolean {
    const before = held.get(id) ?? 0;
    const isFull = before === 0 && held.size >= MAX_HOLDERS;
    if (seq <= before || isFull) return false;
    held.set(id, seq);
    return true;
  }

  #join(
    seq: number,
    key: string,
    isDelete: boolean,
    durability: Durability,
    timeout: number,
  ): Promise<void> {
    const open = this.#open;
    const joins = open !== null && open.durability === durability &&
      open.timeout === timeout && seq > open.seq && this.#count < MAX_WAITING;
    if (joins) {
      open.seq = seq;
      open.count++;
      this.#count++;
      return open.done.promise;
    }
    const needed = this.#needed(durability);
    if (this.#isHeld(seq, needed)) return SETTLED;
    const done = Promise.withResolvers<void>();
    done.promise.catch(() => {});
    const deadline = this.#options.clock.now() + timeout;
    const count = 1;
    const group = {
      seq,
      key,
      isDelete,
      count,
      durability,
      timeout,
      deadline,
      done,
    };
    const isRefused = this.#refusal !== null || this.#isClosed;
    if (isRefused || this.#count >= MAX_WAITING) {
      this.#reject(group);
      return done.promise;
    }
    const queue = this.#queues.get(needed) ?? new Queue();
    this.#queues.set(needed, queue);
    queue.push(group);
    this.#open = group;
    this.#count++;
    this.#wakeIn(Math.min(timeout, FIRST_ASK));
    return done.promise;
  }

  /** Returns the number of replicas that must hold a write, or `MEMBERS`. */
  #needed(durability: Durability): number {
    if (durability === "members") return MEMBERS;
    return durability === "all" ? this.size : majorityOf(this.size);
  }

  #isHeld(seq: number, needed: number): boolean {
    if (needed !== MEMBERS) return this.#holders(seq) >= needed;
    if (this.#refusal !== null) return false;
    const own = this.#heldByMembers.get(this.#options.id) ?? 0;
    return own >= seq && this.#missing(seq).next().done === true;
  }

  /** Iterates over the members that use the state and do not hold a write. */
  *#missing(seq: number): Generator<string, undefined> {
    const { members, progress } = this.#options;
    for (const id of members.keys()) {
      const isHeld = (this.#heldByMembers.get(id) ?? 0) >= seq ||
        (this.#merged.get(id) ?? 0) >= seq;
      if (!isHeld && progress.isCurrent(id)) yield id;
    }
  }

  #holders(seq: number): number {
    let count = 0;
    for (const held of this.#held.values()) if (held >= seq) count++;
    return count;
  }

  #acknowledged(from: string, bytes: Uint8Array): void {
    const { self } = this.#options.store;
    const { replica, seq, flag, merged } = readHeld(bytes);
    if (flag === BEHIND) return this.goOnWithout(from);
    if (replica !== self.id || seq > self.contiguousSeq) return;
    const isMember = this.#options.members.has(from);
    if (flag === MERGED && merged <= self.contiguousSeq && isMember) {
      this.#merged.set(from, merged);
      this.membersChanged();
    }
    this.heldBy(from, seq);
  }

  /** Resolves the groups at the heads of the queues that enough replicas hold. */
  #settle(): void {
    for (const [needed, queue] of this.#queues) {
      for (
        let first = queue.first;
        first && this.#isHeld(first.seq, needed);
        first = queue.first
      ) {
        queue.shift();
        this.#remove(first);
        first.done.resolve();
      }
    }
  }

  /** Settles all groups that enough replicas hold, or whose time is over. */
  #sweep(): void {
    const now = this.#options.clock.now();
    for (const [needed, queue] of this.#queues) {
      const isOver = ({ seq, deadline }: WriteGroup): boolean =>
        now >= deadline || this.#isHeld(seq, needed);
      for (const group of queue.take(isOver)) {
        this.#remove(group);
        if (this.#isHeld(group.seq, needed)) group.done.resolve();
        else this.#reject(group);
      }
    }
  }

  #remove(group: WriteGroup): void {
    this.#count -= group.count;
    if (this.#open === group) this.#open = null;
  }

  #reject(
    { seq, key, isDelete, count, durability, timeout, done }: WriteGroup,
  ): void {
    const what = this.#options.call(key, isDelete) +
      (count === 1 ? "" : `, and ${count - 1} more,`);
    if (this.#refusal !== null) {
      const message =
        `Cannot ${what} at "${durability}": ${this.#refusal}; this node alone has made the change`;
      return done.reject(new WriteError("replicas", message));
    }
    const [them, are] = count === 1 ? ["it", "it is"] : ["them", "they are"];
    const holders = durability === "members"
      ? `the members ${[...this.#missing(seq)].join(", ")} do not hold`
      : `${this.#holders(seq)} of ${this.size} replicas hold`;
    const when = this.#isClosed
      ? "at the end of this node"
      : `after ${timeout} ms`;
    done.reject(
      new WriteError(
        "replicas",
        `Cannot ${what} at "${durability}": ${holders} ${them} ${when}; ${are} not undone, and may spread`,
      ),
    );
  }

  /** Checks the waiting writes after at most this time, and asks the replicas again. */
  #wakeIn(time: number): void {
    const { clock } = this.#options;
    const delay = Math.min(time, ASK_INTERVAL);
    const at = clock.now() + delay;
    if (at >= this.#wakesAt) return;
    this.#cancel?.();
    this.#wakesAt = at;
    this.#cancel = clock.after(delay, () => {
      this.#cancel = null;
      this.#wakesAt = Infinity;
      this.#sweep();
      if (this.#count === 0) return;
      this.#ask();
      this.#wakeIn(ASK_INTERVAL);
    });
  }

  /** Asks the replicas that have not acknowledged the last write. */
  #ask(): void {
    const { channel, members, store } = this.#options;
    const queues = [...this.#queues.values()];
    const last = Math.max(...queues.map((queue) => queue.last?.seq ?? 0));
    const question = writeHeld(store.self.id, last);
    const asksAll = this.#queues.get(MEMBERS)?.first !== undefined;
    for (const id of members.keys()) {
      if (this.#counted && !this.#counted.has(id) && !asksAll) continue;
      const held = this.#heldByMembers.get(id) ?? 0;
      if (held < last) channel.send(id, "hold", question);
    }
  }
}

/** A queue that removes its first element in constant time. */
class Queue {
  #all: WriteGroup[] = [];
  /** Index of the first element. */
  #head = 0;

  get first(): WriteGroup | undefined {
    return this.#all[this.#head];
  }

  get last(): WriteGroup | undefined {
    return this.#head < this.#all.length ? this.#all.at(-1) : undefined;
  }

  push(group: WriteGroup): void {
    this.#all.push(group);
  }

  shift(): void {
    this.#head++;
    // Each copy is at most as long as the part that was removed before it.
    if (this.#head * 2 < this.#all.length) return;
    this.#all = this.#all.slice(this.#head);
    this.#head = 0;
  }

  /** Removes and returns the elements that satisfy a condition. */
  take(isTaken: (group: WriteGroup) => boolean): WriteGroup[] {
    const taken: WriteGroup[] = [];
    this.#all = this.#all.slice(this.#head).filter((group) => {
      if (!isTaken(group)) return true;
      taken.push(group);
      return false;
    });
    this.#head = 0;
    return taken;
  }
}
