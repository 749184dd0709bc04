/**
 * Decides when a reply or an event may leave its object. Nobody may see a change that a failover could erase, or data
 * that another owner has already replaced.
 *
 * Each change passes through these states:
 *
 * ```text
 *             undo_log.ts            flush(): it gets a version,            a majority
 *             keeps it               and goes to the replicas               has stored it
 *   undoable ───────────► unwritten ─────────────────────────────► written ───────────────► committed
 *      │ a refusal            │ failover                              │ failover
 *      ▼                      └───────────────► lost ◄────────────────┘
 *   undone
 * ```
 *
 * **A reply may leave once all changes before it are committed, and this node is known to have owned the key after the
 * call arrived.** There are three ways to know that:
 *
 * | the call                                  | its reply leaves                           | see             |
 * | ----------------------------------------- | ------------------------------------------ | --------------- |
 * | returns at once, and all is committed     | at once, as it has started under a lease   | `isCommitted`   |
 * | has written its result                    | at the commit, which only an owner can get | `whenCommitted` |
 * | has written nothing, but may have waited  | at the commit, and under a valid lease     | `whenCurrent`   |
 *
 * `calls/object_calls.ts` chooses the row. `store/undo_log.ts` explains when a method is parked or unseen.
 *
 * If a change is lost, the reply is `"moved"`, and the caller retries at the next owner. An event needs only the commit.
 * So does a call or an item that the object sends, which waits for `committed()`.
 */
import type { Clock } from "@devts/routing";
import type { NodeChoice } from "../api/keyed_object.ts";
import type { KeyReplication } from "../replication/key_replication.ts";
import { movedOr, OutageError, type Quorum } from "../replication/quorum.ts";
import type { Reply } from "../wire/call_messages.ts";
import { afterMethod } from "./store/pauses.ts";
import type { UndoLog } from "./store/undo_log.ts";

/** Interval at which calls that wait for a commit check whether it can still come, in ms. */
const MAJORITY_CHECK = 500;

/** The nodes that get an event, each with its number among the events of the key for that node. */
export type Recipients = readonly (readonly [node: string, n: number])[];
/** An event that waits for its commit. */
export type ObjectEvent = readonly [to: Recipients, data: Uint8Array];

/** The object, as its commits use it. */
export interface CommittedObject {
  readonly key: string;
  readonly isGone: boolean;
  readonly store: { readonly undo: UndoLog };
  readonly replicas: Pick<
    KeyReplication,
    "isCommitted" | "committed" | "whenCommitted"
  >;
  /** The commit for which the last call by the object still waits. */
  readonly outgoing: { readonly pending: Promise<void> | null };
  /** Sends all changes to the replicas, and calls {@linkcode Commits.written}. */
  write(): void;
}

/** The dependencies of {@linkcode Commits}. */
export interface CommitsContext {
  readonly clock: Clock;
  readonly quorum: Quorum;
  /** Numbers an event for the nodes that get it. Returns `null` if there are none. */
  numberEvent(key: string, isFor?: NodeChoice): Recipients | null;
  /** Sends events to the watchers of a key. */
  sendEvents(key: string, events: readonly ObjectEvent[]): void;
}

/** The changes of an object on their way to a commit, and all that waits for them. */
export class Commits {
  /** `true` while a call runs whose end will write the changes. */
  isInCall = false;
  readonly #object: CommittedObject;
  readonly #context: CommitsContext;
  #hasUnwritten = false;
  #hasLost = false;
  /** `true` if all writes that are not committed come from `tidy`. */
  #isTidying = false;
  #isFlushPlanned = false;
  #waitingReplies = 0;
  /** The events that wait for a commit; `null` if there are none. */
  #events: ObjectEvent[] | null = null;
  #emitted = 0;
  readonly #forgetChanges = (): void => this.written();

  constructor(object: CommittedObject, context: CommitsContext) {
    this.#object = object;
    this.#context = context;
  }

  /** `true` if all changes are committed. */
  get isCommitted(): boolean {
    return !this.#hasUnwritten && this.#object.replicas.isCommitted;
  }

  /** Resolves to a reply once the last write is committed. */
  whenCommitted(reply: Reply): Promise<Reply> {
    this.#waitingReplies++;
    const held = this.#object.outgoing.pending;
    return new Promise((resolve) =>
      this.#object.replicas.whenCommitted((isCommitted) => {
        this.#waitingReplies--;
        if (!isCommitted) resolve("moved");
        // What the caller does next must not overtake the calls of the method.
        else resolve(held?.then(() => reply, () => reply) ?? reply);
      })
    );
  }

  /** Returns a reply once the last write is committed, and no other node can be the owner. Flush first if it may show unwritten changes. */
  whenCurrent(reply: Reply): Reply | Promise<Reply> {
    const { quorum } = this.#context;
    if (this.#object.replicas.isCommitted && quorum.hasLease()) return reply;
    return this.#whenConfirmed(reply);
  }

  async #whenConfirmed(reply: Reply): Promise<Reply> {
    const { quorum } = this.#context;
    const stored = await this.whenCommitted(reply);
    for (;;) {
      try {
        if (!quorum.hasLease()) await quorum.confirm();
        return stored;
      } catch (error) {
        if (!(error instanceof OutageError)) return movedOr(error);
      }
    }
  }

  /** Sends an event once the changes before it are committed. */
  emit(data: Uint8Array, isFor?: NodeChoice): void {
    // Watchers would take the number of an undone event for a gap.
    this.#object.store.undo.whenKept(() => {
      const to = this.#context.numberEvent(this.#object.key, isFor);
      if (to === null || this.#object.isGone) return;
      this.#emitted++;
      if (this.#events) this.#events.push([to, data]);
      else this.#sendEvents(this.#events = [[to, data]]);
    });
  }

  async #sendEvents(events: ObjectEvent[]): Promise<void> {
    const { key, replicas, store } = this.#object;
    try {
      while (events.length > 0) {
        await afterMethod();
        const count = events.length;
        if (store.undo.isBusy) await this.#flushBetweenMethods();
        else this.flush();
        await replicas.committed();
        this.#context.sendEvents(key, events.splice(0, count));
      }
    } catch {
      // The next owner sends the state to all watchers.
    }
    this.#events = null;
  }

  /** Resolves once all changes so far are committed, or to false if they are lost. */
  async committed(): Promise<boolean> {
    const { replicas, store } = this.#object;
    await afterMethod();
    if (store.undo.isBusy) await this.#flushBetweenMethods();
    else this.flush();
    return await new Promise((resolve) => replicas.whenCommitted(resolve));
  }

  /** Waits for the commit and then for a valid lease. Resolves to false after a failover. */
  async confirmed(): Promise<boolean> {
    if (!await this.committed()) return false;
    // The reply is only a token: it comes back unless the partition has moved.
    return await this.whenCurrent("late") === "late";
  }

  /**
   * Waits for the commit, but resolves early if only this partition lacks a majority. No reply uses this. It holds back
   * calls that may or may not come from this object: see `calls/outgoing_calls.ts`.
   */
  committedUnlessCutOff(): Promise<void> {
    const { clock, quorum } = this.#context;
    return new Promise((resolve) => {
      let cancel = (): void => {};
      const check = (): void => {
        // A single replica is that of all partitions.
        if (quorum.copies.length > 1 && !quorum.hasMajority) resolve();
        else cancel = clock.after(MAJORITY_CHECK, check);
      };
      check();
      this.committed().then(() => {
        cancel();
        resolve();
      });
    });
  }

  /** `true` if there are changes without a version. */
  get hasUnwritten(): boolean {
    return this.#hasUnwritten;
  }

  /** `true` if there are changes that are not committed, or never will be. Those of `tidy` do not count. */
  get isWriting(): boolean {
    return this.#hasLost ||
      (this.#isTidying ? this.#hasUnwritten : !this.isCommitted);
  }

  /** Writes changes that may be lost, so that a drain does not spend its time on them while the storage is down. */
  tidy<T>(change: () => T): T {
    if (this.isWriting) return change();
    const result = change();
    this.flush();
    this.#isTidying = true;
    return result;
  }

  /** `true` if all changes are committed, and all events are sent. */
  get isDone(): boolean {
    const { undo } = this.#object.store;
    return !this.#events && !undo.isBusy && !undo.isUnseen && this.isCommitted;
  }

  /** Number of replies that wait for a commit. */
  get waitingReplies(): number {
    return this.#waitingReplies;
  }

  /** Number of events so far. */
  get emitted(): number {
    return this.#emitted;
  }

  /** Notes that the next version has a change. Returns false if that is lost, as the object has left this server. */
  change(): boolean {
    if (this.#object.isGone || this.#context.quorum.isLost) {
      this.#hasLost = true;
      return false;
    }
    const { undo } = this.#object.store;
    undo.keep();
    if (undo.isOpen && !this.#hasUnwritten) undo.add(this.#forgetChanges);
    this.#hasUnwritten = true;
    if (!this.isInCall) this.flushLater();
    return true;
  }

  /** Notes that no change is left to write. */
  written(): void {
    this.#isTidying = false;
    this.#hasUnwritten = false;
  }

  /** Gives a version to all changes so far, and sends them to the replicas. */
  flush(): void {
    this.#object.store.undo.keep();
    if (this.#hasUnwritten) this.#object.write();
  }

  /** Flushes once the running code has returned, or waits for something. */
  async flushLater(): Promise<void> {
    if (this.#isFlushPlanned) return;
    const { undo } = this.#object.store;
    this.#isFlushPlanned = true;
    await afterMethod();
    this.#isFlushPlanned = false;
    if (undo.isBusy) await undo.queue(() => this.#flushUnlessUndoable());
    else this.#flushUnlessUndoable();
  }

  /** Nobody waits for this flush, so it need not keep a method that may still be refused. */
  #flushUnlessUndoable(): void {
    const { undo } = this.#object.store;
    if (!undo.isUnseen && !undo.isParked) this.flush();
    else undo.onNextState(() => this.#flushUnlessUndoable());
  }

  #flushBetweenMethods(): Promise<void> {
    return this.#object.store.undo.queue(() => this.flush());
  }
}
