/**
 * The replicas of a partition, as its owner sees them. An owner opens when a majority has promised its
 * epoch, as in the first phase of Paxos. Later, it asks the others, too. Each acknowledgement comes with a
 * lease; while a majority of the leases lasts, no other node can own the partition.
 */
import type { Clock } from "@devts/routing";
import { majorityHas, majorityValue } from "../../common/majority.ts";
import { RESTORE_WAIT } from "../../coordination/paxos/restore.ts";
import { maxUtf8Length } from "../../wire/bytes.ts";
import { observer } from "../invariants/observer.ts";
import type { ChangeQueue } from "./change_queue.ts";
import {
  type Answer,
  type Change,
  isOk,
  type Refusal,
  type Replica,
  type SentChange,
  type Term,
} from "../wire/replica.ts";

/** Part of a lease that the owner uses, as the clocks of two machines may run at different rates. */
const USABLE = 0.8;
/** Part of a lease that is left when a reading owner asks for the next one. */
const RENEW = 0.4;
/** The same for its other partitions. Their questions travel together. */
const RENEW_TOO = 0.6;

/** Length of all that surrounds the key and the rows of a change, in bytes. */
const CHANGE_SIZE = 64;
/** Part of a lease from which a later end counts. */
const SLACK = 0.1;

/** Pause before a host that has not answered is asked again, in ms. */
const RETRY = 50;
/** Interval at which the owner looks for hosts that it can ask again, in ms. */
const POLL = 100;
/** Time after which the owner gives up if no majority has answered, in ms. */
const OUTAGE_TIMEOUT = 5_000;
/**
 * Number of unanswered questions that the owner has given up on, at which it stops asking their host. A database keeps
 * each question until it can answer, so a long outage would fill the memory.
 */
const MAX_ABANDONED = 4;
/** Time for which the owner usually waits for the last hosts, in ms. */
const GRACE = 20;

/** Returns true if a wait is over. It calls `recheck` after an event that concerns only this wait, such as an answer. */
type Condition = (recheck: () => void) => boolean;

/** The hosts that store a partition. */
export interface Hosts {
  readonly copies: readonly string[];
  /** The replicas that it is moving to, or `null`. */
  readonly next: readonly string[] | null;
}

/** What a {@linkcode Quorum} needs. */
export interface QuorumContext {
  /** A `LeaseClock`, except in tests. */
  readonly clock: Clock;
  /** Time for which a host agrees to nobody else, in ms. */
  readonly lease: number;
  /** This host. */
  readonly self: string;
  /** Number of the newest table that this node knows. */
  tableNumber(): number;
  isAlive(host: string): boolean;
  replicaOf(host: string): Replica;
  /** The changes that leave for the hosts. */
  readonly changes: ChangeQueue;
  /** Calls `renewLeases` for all partitions that this host owns. */
  renewAll(now: number): void;
  /** Is called when the ownership of a partition ends. */
  onLost?(): void;
  /** Missing unless the disks may be copies from different times. */
  readonly restore?: RestoreWait | undefined;
}

/** Says for which replicas a read waits after a restore. */
export interface RestoreWait {
  readonly isOver: boolean;
  /** Returns true if a read that has waited for `time` ms must still wait for a host. */
  awaits(host: string, time: number): boolean;
}

/** Is thrown inside this folder after a failover or a handoff. */
export class MovedError extends Error {
  override message = "another server owns the key now";
}

/** Is thrown inside this folder if no majority of the replicas answers for some seconds. */
export class OutageError extends Error {
  override message =
    "the storage of the key does not answer: its database, or a majority of its replicas";
}

/** @throws Errors that do not mean a failover. */
export function movedOr(error: unknown): "moved" {
  if (error instanceof MovedError) return "moved";
  throw error;
}

/** Asks the hosts of a partition. */
export class Quorum {
  readonly partition: number;
  readonly epoch: number;
  copies: readonly string[];
  next: readonly string[] | null;
  /** All hosts in `copies` and `next`. */
  members: readonly string[];
  isOpen = false;
  isLost = false;
  /** `true` once anti-entropy has compared the replicas that answer. */
  isCompared = false;
  /** Time at which a repair or a comparison has last failed, as for an unreadable key. */
  repairFailedAt = -Infinity;
  /** Number of times that the owner had to ask before it could answer a read. */
  confirms = 0;
  /**
   * Hosts that could not store what they lacked, as if their disk were full, until they can. Each is sent only
   * the key that is its value, or none.
   */
  readonly failing: Map<string, string | null> = new Map();
  readonly #context: QuorumContext;
  /** `true` if the last owner has stopped, so that nobody has to wait. */
  readonly #isFree: boolean;
  readonly #sealed = new Set<string>();
  readonly #sealing = new Set<string>();
  readonly #leases = new Map<string, number>();
  /** The number of abandoned questions of each host that has any. */
  #abandoned: Map<string, number> | null = null;
  #leaseEnd = 0;
  /** When it may ask for leases again. */
  #renewsAt = 0;
  /**
   * Called after each change that concerns all waits: other hosts, a seal, a host that may be asked again, and the end.
   * An answer wakes only its own wait. Otherwise, the work of a backlog grows quadratically, and blocks the event loop
   * until the peers count this server as failed.
   */
  readonly #watchers = new Set<() => void>();
  #round: Promise<void> | null = null;
  #nextRound: Promise<void> | null = null;

  constructor(
    context: QuorumContext,
    partition: number,
    epoch: number,
    { copies, next }: Hosts,
    isFree: boolean,
  ) {
    this.#context = context;
    this.partition = partition;
    this.epoch = epoch;
    this.#isFree = isFree;
    this.copies = copies;
    this.next = next;
    this.members = union(copies, next);
  }

  /** How the owner names itself to the hosts. */
  get term(): Term {
    const { partition, epoch } = this;
    return { partition, epoch, table: this.#context.tableNumber() };
  }

  /** Changes the hosts. */
  configure({ copies, next }: Hosts): void {
    this.copies = copies;
    this.next = next;
    this.members = union(copies, next);
    for (const hosts of [this.#sealed, this.failing]) {
      for (const host of hosts.keys()) {
        if (!this.members.includes(host)) hosts.delete(host);
      }
    }
    this.#measure();
    this.seal();
    this.#changed();
  }

  /** Asks the hosts that have not promised the epoch yet. */
  seal(): void {
    for (const host of this.members) {
      const isAsked = this.#sealed.has(host) || this.#sealing.has(host);
      if (!isAsked && !this.isLost && this.#context.isAlive(host)) {
        this.#seal(host);
      }
    }
  }

  /** Ends the ownership. */
  lose(): void {
    if (this.isLost) return;
    this.isLost = true;
    this.#context.onLost?.();
    this.#changed();
  }

  /** Returns true if a majority of the replicas has something. During a move, that holds for both sets. */
  majority(has: (host: string) => boolean): boolean {
    return majorityHas(this.copies, has) &&
      (this.next === null || majorityHas(this.next, has));
  }

  /** Returns true if a majority answers and has promised the epoch, so that calls get replies. */
  get hasMajority(): boolean {
    return this.isOpen && this.majority((host) => this.isAlive(host));
  }

  /** `true` if there is a single replica, and it can return some rows of a key. */
  get canSelect(): boolean {
    const [host = "", ...others] = this.members;
    return others.length === 0 &&
      this.#context.replicaOf(host).select !== undefined;
  }

  /** `true` while the replicas may be copies from different times. */
  get isRestoring(): boolean {
    return !this.isCompared && this.#context.restore !== undefined;
  }

  /** Returns the error if the only replica has found a key damaged. */
  damageOf(key: string): Error | undefined {
    const [host = "", ...others] = this.members;
    if (others.length > 0) return undefined;
    return this.#context.replicaOf(host).damageOf?.(key);
  }

  /** Returns true if a host answers. */
  isAlive(host: string): boolean {
    return this.#context.isAlive(host);
  }

  /** Returns true if a host should be sent its missing writes of a key: it answers, and may be able to store that. */
  canRepair(host: string, key: string): boolean {
    const isTried = !this.failing.has(host) || this.failing.get(host) === key;
    return isTried && this.isAlive(host);
  }

  /** Returns a change as all hosts get it. `length` is that of its rows, in bytes. */
  prepare(change: Change, length: number): SentChange {
    const size = length + maxUtf8Length(change.key) + CHANGE_SIZE;
    return { ...change, size, term: this.term };
  }

  /** Sends a change to a host, and calls back with the answer. */
  write(
    host: string,
    change: SentChange,
    answered: (answer: Answer<true>) => void,
  ): void {
    if (this.isLost) return answered(null);
    this.#context.changes.add(host, change, (answer, asked) => {
      observer?.answered(this, host, change, answer);
      this.confirmed(host, answer, asked);
      answered(answer);
    });
  }

  /** Asks a host. With `grants`, its agreement comes with a lease. */
  async ask<T>(
    host: string,
    question: (replica: Replica, term: Term) => Promise<Answer<T>>,
    grants = false,
  ): Promise<Answer<T>> {
    const { clock } = this.#context;
    if (this.isLost) return null;
    const asked = clock.now();
    const answer = await question(this.#context.replicaOf(host), this.term);
    if (!isOk(answer)) this.#refused(host, answer);
    else if (grants) this.#grant(host, asked);
    return answer;
  }

  /**
   * Resolves once a majority has promised the epoch. As all that waits for them, it rejects with a
   * {@linkcode MovedError} after a failover, and with an {@linkcode OutageError} if they do
   * not answer.
   */
  async opened(): Promise<void> {
    if (!this.isOpen) await this.#until(() => this.isOpen);
  }

  /**
   * Resolves to true if the only replica has no keys once it has fenced all earlier owners, and to false in doubt. It
   * waits without a timer, as thousands of partitions may open at once.
   */
  async hasNoKeys(): Promise<boolean> {
    const replica = this.members.length === 1 &&
      this.#context.replicaOf(this.members[0] ?? "");
    if (!replica || !replica.isEmpty) return false;
    while (!this.isOpen && !this.isLost) await this.#nextChange();
    return !this.isLost && await replica.isEmpty(this.term);
  }

  /** Returns true if this owner holds a valid lease, so that no other node can own the partition. */
  hasLease(now: number = this.#context.clock.now()): boolean {
    if (now >= this.#leaseEnd) this.#shareLease();
    return now < this.#leaseEnd && !this.isLost;
  }

  /** Renews all leases if this one ends soon, as a call relies on it. Idle nodes let them expire. */
  keepLease(now: number = this.#context.clock.now()): void {
    const left = this.#leaseEnd - now;
    if (left <= 0) return;
    const isDue = left < RENEW * this.#context.lease && now >= this.#renewsAt;
    if (isDue && !this.#shareLease()) this.#context.renewAll(now);
  }

  /** Returns the hosts to ask for a new lease: none unless the present one ends soon. */
  startRenewal(now: number): readonly string[] {
    const { lease, self } = this.#context;
    const isDue = this.#leaseEnd - now < RENEW_TOO * lease &&
      now >= this.#renewsAt;
    if (!isDue || !this.isOpen || this.isLost) return [];
    this.#renewsAt = now + RETRY;
    return this.members.filter((host) => host !== self && this.isAlive(host));
  }

  /** Handles an answer that comes with a lease if it agrees. `asked` is a time before the question. */
  confirmed(host: string, answer: Answer<true>, asked: number): void {
    if (isOk(answer)) this.#grant(host, asked);
    else this.#refused(host, answer);
  }

  /** Resolves once it is certain that this node was the owner at some moment after the call. */
  confirm(): Promise<void> {
    return this.#nextRound ??= (async () => {
      await this.#round?.catch(() => {});
      const round = this.#round = this.#confirmRound();
      this.#nextRound = null;
      try {
        await round;
      } finally {
        if (this.#round === round) this.#round = null;
      }
    })();
  }

  /**
   * Asks all hosts until a majority has answered, and waits up to `grace` ms for the others. There is no answer if the
   * only replica finds `key` damaged. During a restore, it waits for all replicas until they are compared.
   */
  async gather<T>(
    question: (replica: Replica, term: Term) => Promise<Answer<T>>,
    grace = GRACE,
    key?: string,
  ): Promise<ReadonlyMap<string, T>> {
    const { clock } = this.#context;
    const restore = this.isCompared ? undefined : this.#context.restore;
    const isRestoring = restore?.isOver === false;
    const begun = isRestoring ? clock.now() : 0;
    const answers = new Map<string, T>();
    const has = (host: string): boolean => answers.has(host);
    let isOver = false;
    let cancel: (() => void) | null = null;
    const isDone: Condition = (recheck) => {
      if (key !== undefined && this.damageOf(key)) return true;
      if (!majorityHas(this.copies, has)) return false;
      const awaitsCopy = isRestoring &&
        this.copies.some((host) =>
          !has(host) && restore.awaits(host, clock.now() - begun)
        );
      if (awaitsCopy) return false;
      const isWaiting = this.members.some((host) =>
        !has(host) && this.isAlive(host)
      );
      if (!isWaiting) return true;
      cancel ??= clock.after(grace, () => {
        isOver = true;
        recheck();
      });
      return isOver;
    };
    const add = (host: string, answer: T): void =>
      void answers.set(host, answer);
    const timeout = OUTAGE_TIMEOUT + (isRestoring ? RESTORE_WAIT : 0);
    // No event says when a restore stops waiting for a host.
    await this.#askAll(question, add, { isDone, timeout, polls: isRestoring })
      .finally(() => cancel?.());
    return answers;
  }

  /** Notes the lease that comes with an agreement. `asked` is a time before the question. */
  #grant(host: string, asked: number): void {
    const { lease } = this.#context;
    const until = asked + USABLE * lease;
    // A slightly shorter lease is right, too, and costs nothing.
    if (until - (this.#leases.get(host) ?? 0) <= SLACK * lease) return;
    this.#leases.set(host, until);
    this.#measure();
  }

  /** Takes the lease that came with the last commit of any feature. Returns true if it needs no renewal yet. */
  #shareLease(): boolean {
    const [host] = this.members;
    if (!host || !this.isOpen) return false;
    const { clock, lease } = this.#context;
    const now = clock.now();
    const age = this.#context.replicaOf(host).ageOfLease?.(this.term);
    if (age !== undefined) this.#grant(host, now - age);
    return this.#leaseEnd - now >= RENEW * lease;
  }

  #refused(host: string, answer: Refusal | null): void {
    if (answer === "unsealed") {
      this.#sealed.delete(host);
      this.seal();
    } else if (typeof answer === "object" && answer) this.lose();
  }

  async #confirmRound(): Promise<void> {
    this.confirms++;
    // The other leases are renewed in the same message. This one needs answers to questions after the call.
    const now = this.#context.clock.now();
    this.#renewsAt = now + RETRY;
    if (this.members.some((host) => this.#mayAsk(host))) {
      this.#context.renewAll(now);
    }
    const agreed = new Set<string>();
    await this.#askAll(
      (replica, term) => replica.confirm(term),
      (host) => agreed.add(host),
      {
        grants: true,
        isDone: () => this.majority((host) => agreed.has(host)),
      },
    );
  }

  /** Asks all hosts, and those without an answer again, until a condition holds. */
  async #askAll<T>(
    question: (replica: Replica, term: Term) => Promise<Answer<T>>,
    onAnswer: (host: string, answer: T) => void,
    { isDone, grants = false, polls = false, timeout }: {
      readonly isDone: Condition;
      readonly grants?: boolean;
      /** `true` if the condition can change without an event. */
      readonly polls?: boolean;
      readonly timeout?: number;
    },
  ): Promise<void> {
    /** When hosts are asked again that have not answered. */
    const again = new Map<string, number>();
    const { clock } = this.#context;
    const unanswered = new Set<string>();
    const isUnasked = (host: string): boolean =>
      again.get(host) !== Infinity && this.#mayAsk(host);
    let isAbandoned = false;
    const ask: Condition = (recheck) => {
      const now = clock.now();
      for (const host of this.members) {
        if ((again.get(host) ?? 0) > now || !this.isAlive(host)) continue;
        if (!this.#mayAsk(host)) continue;
        again.set(host, Infinity);
        unanswered.add(host);
        this.ask(host, question, grants).then((answer) => {
          unanswered.delete(host);
          if (isAbandoned) this.#countAbandoned(host, -1);
          if (isOk(answer)) onAnswer(host, answer.ok);
          else again.set(host, clock.now() + RETRY);
          recheck();
        });
      }
      return isDone(recheck);
    };
    try {
      const needsPolls = (): boolean => polls || this.members.some(isUnasked);
      await this.#until(ask, needsPolls, timeout);
    } catch (error) {
      isAbandoned = true;
      for (const host of unanswered) this.#countAbandoned(host, 1);
      throw error;
    }
  }

  #mayAsk(host: string): boolean {
    return (this.#abandoned?.get(host) ?? 0) < MAX_ABANDONED;
  }

  #countAbandoned(host: string, change: number): void {
    const counts = this.#abandoned ??= new Map<string, number>();
    const count = (counts.get(host) ?? 0) + change;
    if (count > 0) counts.set(host, count);
    else counts.delete(host);
    // The host may be asked again.
    if (change < 0 && count === MAX_ABANDONED - 1) this.#changed();
  }

  async #seal(host: string): Promise<void> {
    this.#sealing.add(host);
    const answer = await this.ask(
      host,
      (replica, term) => replica.seal(term, this.#isFree),
    );
    this.#sealing.delete(host);
    if (!isOk(answer) || !this.members.includes(host)) return;
    this.#sealed.add(host);
    if (!this.isOpen && this.majority((host) => this.#sealed.has(host))) {
      this.isOpen = true;
    }
    this.#changed();
  }

  /** Computes until when a majority of the leases lasts. */
  #measure(): void {
    const { self } = this.#context;
    const ends = (hosts: readonly string[]): number =>
      majorityValue(
        hosts.map((host) =>
          host === self ? Infinity : this.#leases.get(host) ?? 0
        ),
      );
    this.#leaseEnd = Math.min(
      ends(this.copies),
      this.next === null ? Infinity : ends(this.next),
    );
  }

  /**
   * Resolves once a condition holds. It is checked after each change, and at intervals only while `needsPolls`
   * returns true: thousands of partitions may wait for a slow database.
   */
  #until(
    condition: Condition,
    needsPolls?: () => boolean,
    timeout = OUTAGE_TIMEOUT,
  ): Promise<void> {
    const { clock } = this.#context;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const end = clock.now() + timeout;
    let cancel = (): void => {};
    let dueAt = Infinity;
    const recheck = (): void => {
      if (this.#watchers.has(check)) check();
    };
    const check = (isLate = false): void => {
      const isDone = !this.isLost && condition(recheck);
      if (!isDone && !this.isLost && !isLate) return plan();
      this.#watchers.delete(check);
      cancel();
      if (isDone) resolve();
      else reject(this.isLost ? new MovedError() : new OutageError());
    };
    const plan = (): void => {
      const now = clock.now();
      const at = needsPolls?.() ? Math.min(now + POLL, end) : end;
      if (at >= dueAt) return;
      dueAt = at;
      cancel();
      cancel = clock.after(Math.max(0, at - now), () => {
        dueAt = Infinity;
        check(at === end || clock.now() >= end);
      });
    };
    this.#watchers.add(check);
    check();
    return promise;
  }

  #nextChange(): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#watchers.delete(wake);
        resolve();
      };
      this.#watchers.add(wake);
    });
  }

  #changed(): void {
    for (const check of [...this.#watchers]) check();
  }
}

function union(
  copies: readonly string[],
  next: readonly string[] | null,
): readonly string[] {
  return next === null ? copies : [...new Set([...copies, ...next])];
}

/** Returns `null` for a failover or an outage, and throws other errors. */
export function nullIfUnavailable(error: unknown): null {
  if (error instanceof MovedError || error instanceof OutageError) return null;
  throw error;
}
