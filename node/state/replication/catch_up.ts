/**
 * Decides when this node fetches missing entries, and from which member. `AntiEntropy` does
 * the fetching. There is one transfer at a time.
 *
 * A member that joins may hold new entries, until a transfer from it succeeds. After a pause of
 * this node, all members may. A failed transfer is retried until it succeeds or the member
 * leaves.
 */
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { PauseDetector } from "../../common/pause_detector.ts";
import { reasonOf } from "../../errors.ts";
import type { WriteGate } from "./write_gate.ts";
import { SyncError } from "../errors.ts";

/** Delay before the first retry of a transfer, in ms. It doubles with each further one. */
const MIN_RETRY_DELAY = 100;
const MAX_RETRY_DELAY = 10_000;
/** Time between two failures of members that probably have the same cause, in ms. */
const SAME_CAUSE = 10_000;

/** The replication, as it catches up. */
export interface LateReplication {
  /**
   * Fetches the missing entries from a member.
   *
   * @returns `null`, or the reason if a retry may bring more.
   */
  takeOver(id: string): Promise<Error | null>;
}

/** Fetches the entries of all members, and repeats that until it succeeds. */
export class CatchUp {
  readonly #replication: LateReplication;
  readonly #scope: Scope;
  readonly #gate: WriteGate;
  readonly #pauses: PauseDetector;
  /** The members that may hold new entries, each with the latest attempt to fetch them. */
  readonly #unsynced = new Map<string, symbol>();
  /** `true` from a pause until a member has answered. */
  #isCutOff = false;
  /** Number of members that failed one soon after the other, and the time of the last one. */
  #failures = 0;
  #failedAt = -Infinity;
  #isIsolated = false;
  /** Transfers that have not begun, by member. */
  readonly #queue = new Map<string, PromiseWithResolvers<Error | null>>();
  #isRunning = false;
  /** Resolves after the transfer, or other work, that has begun. */
  #turn: Promise<void> = Promise.resolve();
  readonly #closed = new AbortController();

  constructor(replication: LateReplication, scope: Scope, gate: WriteGate) {
    this.#replication = replication;
    this.#scope = scope;
    this.#gate = gate;
    this.#pauses = new PauseDetector(scope.clock, scope.wallClock);
  }

  /** `true` while this node may lack writes that were made elsewhere. */
  get isStale(): boolean {
    this.#checkPause();
    return this.#isCutOff || this.#unsynced.size > 0;
  }

  /**
   * `true` if several members failed at once and none is left, until one has answered. This node
   * is probably cut off from the others, and lacks their writes. With two nodes, it is as likely
   * that the other one has ended.
   */
  get isIsolated(): boolean {
    return this.#isIsolated;
  }

  /** Fetches the entries of a member, until that succeeds. */
  async add(id: string): Promise<void> {
    const attempt = Symbol();
    this.#unsynced.set(id, attempt);
    await this.#retry(id, () => this.#unsynced.get(id) !== attempt);
  }

  /** Fetches the entries of all members, until that succeeds. */
  addAll(): void {
    for (const id of this.#scope.members.keys()) this.add(id);
  }

  /** Forgets a member that has left, or has failed. */
  forget(id: string, hasFailed: boolean): void {
    this.#unsynced.delete(id);
    if (!hasFailed) return;
    const { clock, members } = this.#scope;
    const now = clock.now();
    if (now - this.#failedAt > SAME_CAUSE) this.#failures = 0;
    this.#failedAt = now;
    this.#failures++;
    if (this.#failures > 1 && members.size === 0) this.#isIsolated = true;
  }

  /** Fetches the entries of a random member. Call it at intervals of a few seconds. */
  fetchSome(): void {
    this.#checkPause();
    const { members, random } = this.#scope;
    const ids = [...members.keys()];
    const id = ids[Math.floor(random() * ids.length)];
    if (id !== undefined) this.fetch(id);
  }

  /**
   * Fetches the missing entries from a member, after the transfers that are queued already.
   *
   * @returns `null`, or the reason if a retry may bring more.
   */
  fetch(id: string): Promise<Error | null> {
    let queued = this.#queue.get(id);
    if (!queued) {
      queued = Promise.withResolvers();
      this.#queue.set(id, queued);
      this.#run();
    }
    return queued.promise;
  }

  /** Runs a function while nothing is fetched. */
  alone<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#turn.then(work);
    this.#turn = done.then(() => {}, () => {});
    return done;
  }

  /**
   * Resolves once this node holds what all members held when it was called. Members that
   * leave meanwhile are left out if another one has answered.
   *
   * @param timeout Time in ms after which a transfer is no longer retried.
   * @throws {SyncError} If a member did not send everything.
   */
  async sync(timeout: number): Promise<void> {
    this.#checkPause();
    const { clock, members, name } = this.#scope;
    const end = clock.now() + timeout;
    const isOver = (): boolean => clock.now() >= end;
    const asked = new Set<string>();
    let failure = this.#isCutOff ? "no other node answers" : null;
    const ask = async (id: string): Promise<void> => {
      asked.add(id);
      const error = await this.#retry(id, isOver);
      if (!error) return;
      // It may come back.
      asked.delete(id);
      failure = `node "${id}" did not send everything: ${reasonOf(error)}`;
      if (!members.has(id)) return;
      throw new SyncError(`Cannot sync "${name}": ${failure}`);
    };
    // The second round is for members that this node met during the first.
    for (let round = 0;; round++) {
      const ids = [...members.keys()].filter((id) => !asked.has(id));
      await Promise.all(ids.map(ask));
      const isComplete = asked.size > 0 || failure === null;
      if (isComplete && round > 0) return;
      if (isComplete) continue;
      if (isOver() || this.#closed.signal.aborted) {
        throw new SyncError(`Cannot sync "${name}": ${failure}`);
      }
      await this.#sleep(MIN_RETRY_DELAY);
    }
  }

  /** Ends all transfers that have not begun. */
  close(): void {
    this.#closed.abort();
  }

  /** Notices a pause of this node before the program reads entries. */
  beforeRead(): void {
    if (this.#pauses.isDue && !this.#closed.signal.aborted) this.#checkPause();
  }

  /** Fetches the missing entries if this node was paused. */
  #checkPause(): void {
    if (this.#pauses.check() === 0) return;
    if (this.#scope.members.size > 0) this.#isCutOff = true;
    this.addAll();
    internalsOf(this.#scope).checkPause();
  }

  /** Repeats a transfer until it succeeds, the member has left, or `isOver`. */
  async #retry(id: string, isOver: () => boolean): Promise<Error | null> {
    const { members } = this.#scope;
    for (let failures = 0;; failures++) {
      const delay = backoff(failures, MIN_RETRY_DELAY, MAX_RETRY_DELAY);
      const attempt = this.#unsynced.get(id);
      const error = await this.fetch(id);
      if (error === null) this.#caughtUp(id, attempt);
      const isLast = this.#closed.signal.aborted || isOver() ||
        !members.has(id);
      if (error === null || isLast) return error;
      await this.#sleep(delay);
    }
  }

  /** Notes that a transfer succeeded, unless this node was paused since that began. */
  #caughtUp(id: string, attempt: symbol | undefined): void {
    if (this.#unsynced.get(id) !== attempt) return;
    this.#unsynced.delete(id);
    this.#isCutOff = false;
    this.#isIsolated = false;
  }

  async #run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    // Members that join in the same turn are sources, too.
    await this.#gate.loaded.catch(() => {});
    for (const [id, queued] of this.#queue) {
      if (this.#closed.signal.aborted) break;
      this.#queue.delete(id);
      queued.resolve(await this.alone(() => this.#replication.takeOver(id)));
    }
    const ended = new Error("it has ended");
    for (const queued of this.#queue.values()) queued.resolve(ended);
    this.#queue.clear();
    this.#isRunning = false;
  }

  #sleep(delay: number): Promise<void> {
    return pause(this.#scope.clock, delay, this.#closed.signal);
  }
}
