/**
 * Locks. A lock is a key that names the session of its holder. Its version is the token.
 *
 * A node that wants a lock reads the key. If a session holds it, the node watches that session
 * and ends it if its node is silent. Then it sets the key, naming the version that it has read.
 * If the result of a change is lost, the node deletes the key until it is certain that the lock
 * does not name its session.
 *
 * Registers that have lost commits may have forgotten a holder. So each node gives up its locks when it
 * learns of a loss, and takes none for `ttl`: by then, holders that have not learnt of it have given up, too.
 */
import { setBounded } from "../common/bounded.ts";
import { CoordinationError, type CoordinationFailure } from "./errors.ts";
import { forEachOf } from "./for_each_of.ts";
import { KeyedQueue } from "./keyed_queue.ts";
import { LOCK_PREFIXES, PREFIX } from "./keys.ts";
import type { ChangeResult, Register } from "./registers.ts";
import { type LeaseContext, Session, SessionWatch } from "./sessions.ts";

/** Something that only this node holds. */
export interface Lease {
  /**
   * Aborts when the lease is lost, before another node can have it. Pass it on to all work that
   * the lease protects. After a pause of the process, `aborted` is right at once, and listeners
   * are called a moment later.
   */
  readonly signal: AbortSignal;
  /**
   * A number that rises from holder to holder. Send it with each write, and let the receiver
   * refuse lower ones: a process that was stopped may continue with a write after `signal`.
   */
  readonly token: number;
  /** Returns true if the lease is still held. Check it before an action that cannot be undone. */
  readonly isHeld: boolean;
}

/** A lock that this node holds. `await using` releases it. */
export interface Lock extends Lease, AsyncDisposable {
  /**
   * Releases the lock. Never rejects; without voters, it is released when they are back.
   *
   * @example
   * ```ts ignore
   * import { createNode } from "@devts/devts";
   * import { coordination } from "@devts/devts/coordination";
   * import { memoryStorage } from "@devts/devts/storage";
   *
   * await using node = createNode({ cluster: "shop", storage: memoryStorage() });
   * const lock = await node.use("one", coordination()).lock("prices");
   * await lock.release();
   * ```
   */
  release(): Promise<void>;
}

/** Maximum interval between two attempts to get a lock that is held, in ms. */
const MAX_PAUSE = 1_000;
/** Maximum number of locks of other nodes whose hints and ends of sessions are remembered. */
const MAX_KNOWN = 4_096;
/** Maximum number of keys that a node has to delete because it missed a result. */
const MAX_UNCLEAR = 1_024;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A lock that may name a session of this node although the node does not hold it. */
interface Unclear {
  readonly session: string;
  /** Version from which on the key may have named the session. */
  readonly since: number;
}

/** Knows whether the registers may have lost commits. */
interface Losses {
  /** A time at which another node may have held a lock that they have forgotten, in ms. */
  readonly doubtAt: number;
}

/** The locks of a node. */
export class Locks {
  readonly #context: LeaseContext;
  readonly #watch: SessionWatch;
  readonly #onRelease: (key: string) => void;
  readonly #losses: Losses;
  /** Attempts and releases of one key run one after the other. */
  readonly #queue = new KeyedQueue();
  readonly #held = new Map<string, HeldLock>();
  readonly #unclear = new Map<string, Unclear>();
  /** Calls that wait for a lock, by key. */
  readonly #waiting = new Map<string, Set<() => void>>();
  readonly #hints = new Map<string, number>();
  /** When locks of other nodes may become free, by key: the end of the session of the holder. */
  readonly #ends = new Map<string, number>();
  /** The keys whose holders seemed to have failed at the last attempt. */
  readonly #overdue = new Map<string, true>();
  #session: Promise<Session> | null = null;
  /** The last session of this node. */
  #own: Session | null = null;
  #cancelRetry: (() => void) | null = null;
  #closed: CoordinationError | null = null;

  /** `onRelease` is called when a lock of this node is free. */
  constructor(
    context: LeaseContext,
    onRelease: (key: string) => void,
    losses: Losses = { doubtAt: -Infinity },
  ) {
    this.#losses = losses;
    this.#context = context;
    this.#watch = new SessionWatch(context);
    this.#onRelease = onRelease;
  }

  /** Takes a lock if it is free. Otherwise resolves to `null`. */
  attempt(key: string): Promise<Lock | null> {
    return this.#queue.run(key, () => this.#attempt(key));
  }

  /**
   * As `attempt`, but waits while the holder seems to have failed, until its session is renewed or ended. Otherwise a
   * process that asks only once would never get that lock.
   */
  async tryAcquire(key: string): Promise<Lock | null> {
    for (;;) {
      const since = this.hints(key);
      const { lock, isOverdue } = await this.#queue.run(key, async () => {
        this.#overdue.delete(key);
        const lock = await this.#attempt(key);
        return { lock, isOverdue: this.#overdue.delete(key) };
      });
      if (lock || !isOverdue) return lock;
      await this.changed(key, since);
    }
  }

  /** Waits for a lock and takes it. */
  async acquire(key: string, signal?: AbortSignal): Promise<Lock> {
    for (;;) {
      signal?.throwIfAborted();
      const since = this.hints(key);
      const lock = await this.attempt(key).catch(nullIfTemporary);
      if (lock !== null && !signal?.aborted) return lock;
      await (lock ? lock.release() : this.changed(key, since, signal));
    }
  }

  /** Returns the number of hints that a lock may be free. */
  hints(key: string): number {
    return this.#hints.get(key) ?? 0;
  }

  /**
   * Resolves when another attempt to get a lock may succeed, or `signal` aborts. `since` is the
   * number of hints before the last attempt. Rejects once the locks are closed, so no retry outlives them.
   */
  async changed(
    key: string,
    since: number,
    signal?: AbortSignal,
  ): Promise<void> {
    if (signal?.aborted) return;
    if (this.#closed) throw this.#closed;
    const { clock, random, ttl } = this.#context;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    const pause = Math.min(MAX_PAUSE, ttl / 10) * (0.5 + random() / 2);
    const end = (this.#ends.get(key) ?? Infinity) - clock.now();
    const time = end > 0 ? Math.min(pause, end) : pause;
    // An attempt that fails at once may give the hint itself, so even that waits for the event loop.
    const cancel = clock.after(this.hints(key) === since ? time : 0, wake);
    const waiting = this.#waiting.getOrInsertComputed(key, () => new Set());
    waiting.add(wake);
    signal?.addEventListener("abort", wake);
    await promise;
    cancel();
    signal?.removeEventListener("abort", wake);
    waiting.delete(wake);
    if (waiting.size === 0) this.#waiting.delete(key);
  }

  /** Wakes calls that wait for a lock, as it may be free. */
  wake(key: string): void {
    setBounded(this.#hints, key, this.hints(key) + 1, MAX_KNOWN);
    for (const wake of this.#waiting.get(key) ?? []) wake();
  }

  /**
   * Deletes sessions of nodes that have failed, and locks that name no session. Resolves to the
   * number of deleted keys. If the registers do not know the age of a session, it has to be seen
   * unchanged by two calls, with more than its `ttl` between them.
   */
  async clean(): Promise<number> {
    const { registers } = this.#context;
    let deleted = 0;
    const sessions = await registers.keys?.(PREFIX.session) ?? [];
    await forEachOf(sessions, async (key) => {
      if (await this.#watch.end(key) === 0) deleted++;
    });
    for (const prefix of LOCK_PREFIXES) {
      const locks = await registers.keys?.(prefix) ?? [];
      await forEachOf(locks, async (key) => {
        const { value, version } = await registers.read(key);
        if (value === null) return;
        const session = await registers.read(decoder.decode(value));
        if (session.value !== null) return;
        if ((await registers.change(key, version, null)).isMade) deleted++;
      });
    }
    return deleted;
  }

  /** Gives up all locks of this node. */
  loseAll(why: string): void {
    this.#own?.lose(why);
  }

  /** Rejects calls from now on, also those that wait. The locks of this node are kept. */
  refuse(reason: CoordinationError): void {
    this.#closed ??= reason;
    this.wakeAll();
  }

  /** Wakes all calls that wait for a lock. */
  wakeAll(): void {
    for (const key of this.#waiting.keys()) this.wake(key);
  }

  /** Ends the session, and releases all locks unless `canRelease` is false. */
  async close(reason: CoordinationError, canRelease = true): Promise<void> {
    this.refuse(reason);
    this.#cancelRetry?.();
    const session = await this.#session?.catch(() => null);
    if (!session) return;
    session.stop(reason);
    if (!canRelease) return;
    const { registers } = this.#context;
    const releases = [...this.#held].map(([key, { token }]) =>
      registers.change(key, token, null).then(() => this.#onRelease(key))
    );
    await Promise.allSettled([...releases, session.delete()]);
  }

  async #attempt(key: string): Promise<Lock | null> {
    if (this.#closed) throw this.#closed;
    if (this.#held.get(key)?.isHeld) return null;
    const unclear = this.#unclear.get(key);
    if (unclear) await this.#clear(key, unclear);
    else if (this.#unclear.size >= MAX_UNCLEAR) {
      throw new CoordinationError(
        "full",
        `Cannot lock "${key}": ${MAX_UNCLEAR} other locks wait to be released`,
      );
    }
    let held = await this.#context.registers.read(key);
    while (held.value === null || await this.#isFree(key, held)) {
      const { clock, ttl } = this.#context;
      if (clock.now() < this.#losses.doubtAt + ttl) return null;
      const session = await this.#open();
      const result = await this.#set(key, held.version, session);
      if (result.isMade) return await this.#take(key, result.version, session);
      this.#context.counters.refusedChanges++;
      held = result;
    }
    return null;
  }

  /** Returns the session of this node. Opens one if there is none. */
  async #open(): Promise<Session> {
    for (;;) {
      if (this.#closed) throw this.#closed;
      const opening = this.#session ??= Session.open(this.#context);
      const session = await opening.catch((error) => error);
      if (session instanceof Session && session.isAlive) {
        this.#own = session;
        return session;
      }
      if (this.#session === opening) this.#session = null;
      if (!(session instanceof Session)) throw session;
    }
  }

  /** Resolves to true if the session that a lock names has ended. */
  async #isFree(key: string, { value }: Register): Promise<boolean> {
    const session = decoder.decode(value ?? undefined);
    // Only this node sets it to its session, and it does not hold the lock.
    if (session === this.#own?.key) return true;
    const left = await this.#watch.end(session);
    const end = this.#context.clock.now() + left;
    if (left > 0) setBounded(this.#ends, key, end, MAX_KNOWN);
    if (this.#watch.isOverdue(session, this.#context.wallClock())) {
      setBounded(this.#overdue, key, true, MAX_KNOWN);
    }
    return left === 0;
  }

  async #set(
    key: string,
    version: number,
    session: Session,
  ): Promise<ChangeResult> {
    const value = encoder.encode(session.key);
    try {
      return await this.#context.registers.change(key, version, value);
    } catch (error) {
      const isRefused = error instanceof CoordinationError &&
        error.reason !== "unsure";
      if (!isRefused) {
        this.#clearLater(key, { session: session.key, since: version });
      }
      throw error;
    }
  }

  /** Makes the lock, unless its session was lost meanwhile. */
  async #take(
    key: string,
    token: number,
    session: Session,
  ): Promise<Lock | null> {
    const lock: HeldLock = new HeldLock(
      session,
      token,
      (): Promise<void> =>
        this.#queue.run(key, () => this.#release(key, lock, session)),
    );
    this.#held.set(key, lock);
    if (lock.isHeld && !this.#closed) return lock;
    await this.#release(key, lock, session);
    return null;
  }

  async #release(
    key: string,
    lock: HeldLock,
    { key: session }: Session,
  ): Promise<void> {
    if (this.#held.get(key) === lock) this.#held.delete(key);
    const unclear = { session, since: lock.token };
    await this.#clear(key, unclear)
      .catch(() => this.#clearLater(key, unclear));
  }

  /** Deletes a key until it is certain that it does not name the session. */
  async #clear(key: string, { session, since }: Unclear): Promise<void> {
    for (let version = since;;) {
      const result = await this.#context.registers.change(key, version, null);
      const holder = result.value && decoder.decode(result.value);
      if (result.isMade) this.#onRelease(key);
      if (result.isMade || holder !== session) break;
      version = result.version;
    }
    this.#unclear.delete(key);
    this.wake(key);
  }

  #clearLater(key: string, unclear: Unclear): void {
    if (this.#closed) return;
    this.#unclear.set(key, unclear);
    this.#cancelRetry ??= this.#context.clock.after(MAX_PAUSE, () => {
      this.#cancelRetry = null;
      for (const [key, unclear] of this.#unclear) {
        this.#queue.run(key, async () => {
          if (this.#unclear.get(key) === unclear) {
            await this.#clear(key, unclear);
          }
        }).catch(() => this.#clearLater(key, unclear));
      }
    });
  }
}

/** Returns true for errors after which another attempt may succeed, and for those of a reason. */
export function isTemporary(
  error: unknown,
  reason?: CoordinationFailure,
): boolean {
  return error instanceof CoordinationError &&
    ["unreachable", "unsure", "lost", reason].includes(error.reason);
}

/** Returns `null` for errors after which waiting goes on. Throws others. */
export function nullIfTemporary(error: unknown): null {
  if (isTemporary(error)) return null;
  throw error;
}

/**
 * Makes a signal call `check` whenever the application reads whether it has aborted. After a pause of
 * the process, its timers are late, so the signal would abort too late by itself. `noticed` is called
 * whenever the application reads that it has aborted.
 */
export function checkedSignal(
  signal: AbortSignal,
  check: () => unknown,
  noticed: () => void = () => {},
): AbortSignal {
  const isAborted = (): boolean => {
    check();
    if (!Reflect.get(AbortSignal.prototype, "aborted", signal)) return false;
    noticed();
    return true;
  };
  return Object.defineProperties(signal, {
    aborted: { get: isAborted },
    throwIfAborted: {
      value: () => {
        if (isAborted()) throw signal.reason;
      },
    },
  });
}

class HeldLock implements Lock {
  readonly token: number;
  readonly #session: Session;
  readonly #abort = new AbortController();
  readonly #release: () => Promise<void>;
  readonly #forget: () => void;
  #released: Promise<void> | null = null;

  constructor(session: Session, token: number, release: () => Promise<void>) {
    this.token = token;
    this.#session = session;
    this.#release = release;
    this.#forget = session.onLost((reason) => this.#abort.abort(reason));
    checkedSignal(this.#abort.signal, () => session.isAlive);
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get isHeld(): boolean {
    return this.#released === null && this.#session.isAlive;
  }

  release(): Promise<void> {
    this.#forget();
    return this.#released ??= this.#release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}
