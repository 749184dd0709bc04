/**
 * Decides when a node moves the rows of a feature out of the outbox: before a call that must see them, soon after
 * it has added some, and at each heartbeat that shows some if it is the owner.
 */
import type { Scope } from "@devts/node";
import {
  type DatabaseConnection,
  explainBacklog,
  followInTests,
  type NewOutboxRow,
  reasonOf,
  setBounded,
} from "@devts/node/internal";
import { ObjectError, TimeoutError } from "@devts/node/objects";
import type { InternalObjects } from "@devts/node/objects/internal";
import { StorageError } from "@devts/node/storage";
import { pause } from "@devts/routing/clock";
import type { Mover } from "./mover.ts";

/** Pauses between the looks for rows that this node has added, in ms. Then heartbeats find them. */
const LOOKS = [20, 40, 80, 100, 100, 100, 200, 200];
/** Pause before a statement that has failed is repeated, in ms. */
const RETRY = 200;
/** Maximum number of open transactions that a node follows, and for how long, in ms. */
const MAX_OPEN = 1_000;
const MAX_OPEN_TIME = 60_000;
/** Time after which a pass that still moves batches counts as long, in ms. */
const LONG_PASS = 3_000;

/** Resolves to true, after a pause, if a statement that has failed with an error should be repeated. */
export async function mayRepeat(
  error: unknown,
  clock: Scope["clock"],
  signal: AbortSignal,
): Promise<boolean> {
  if (!(error instanceof StorageError) || signal.aborted) return false;
  await pause(clock, RETRY, signal);
  return true;
}

/** The dependencies of an {@linkcode OutboxPump}. */
export interface OutboxPumpContext {
  readonly scope: Pick<
    Scope,
    "clock" | "logger" | "name" | "signal" | "draining" | "wallClock" | "hold"
  >;
  readonly connection: DatabaseConnection;
  readonly mover: Pick<Mover<unknown>, "move" | "moved">;
  /** Returns true if this node owns the object that takes the rows. */
  readonly isOwner: () => boolean;
  /** The objects that take the rows. */
  readonly objects: Pick<
    InternalObjects<never>,
    "servers" | "isFrozen" | "unlessFrozen"
  >;
  /** Time limit of `flush`, in ms. */
  readonly timeout: number;
}

interface Waiter {
  resolve(blockedAt: number | null): void;
  reject(error: unknown): void;
  /** Ends the wait once the pass is long. */
  readonly giveUp?: () => void;
}

/** The outbox of one feature, on one node. */
export class OutboxPump {
  readonly #context: OutboxPumpContext;
  /** The transactions in which this node has added rows, and which may not have ended, each with the time. */
  readonly #open = new Map<string, number>();
  /** The calls of `flush` that wait. Their callers bound their number. */
  readonly #waiters = new Set<Waiter>();
  #isRunning = false;
  /** `true` while a long pass moves rows. */
  #isLong = false;
  /** `true` if the last heartbeat or pass has shown rows that wait. */
  #hasRows = false;
  /** `true` if the feature had no room for a row in the last pass. */
  #isFull = false;
  #cancelLook: (() => void) | null = null;
  /** Why the last pass has failed, or "". */
  #failure = "";

  constructor(context: OutboxPumpContext) {
    const { scope, connection, isOwner, objects } = context;
    this.#context = context;
    connection.roster.follow({
      heard: (names) => {
        this.#hasRows = names.includes(scope.name);
        if (this.#hasRows && isOwner()) this.#run();
      },
    }, scope.signal);
    scope.signal.addEventListener("abort", () => this.#cancelLook?.());
    followInTests(scope, { catchUp: () => this.flush() });
    explainBacklog(scope, () => {
      if (objects.isFrozen) return "frozen";
      if (connection.isCallOnly) return "unserved";
      // Only the owner keeps making passes.
      if (!isOwner()) return "slow";
      if (this.#failure !== "") return "failing";
      return this.#isFull ? "full" : "slow";
    });
  }

  /** `true` if this node knows of rows that may be committed. It takes no statement, and misses those of others for a second. */
  get expectsRows(): boolean {
    return this.#hasRows || this.#open.size > 0;
  }

  /** Inserts rows in a transaction of the application. They reach the feature if that commits. */
  async add(
    transaction: unknown,
    rows: readonly NewOutboxRow[],
  ): Promise<void> {
    const { scope: { name }, connection } = this.#context;
    await connection.open();
    this.#expect(await connection.backend.outbox.add(name, transaction, rows));
  }

  /**
   * Hands items to their owner with `call`. While no server runs, inserts their rows instead, and resolves to `null`.
   * It also does so if the last server leaves during the call, so the feature must take no item twice.
   */
  callOrInsert<T>(
    call: (signal?: AbortSignal) => Promise<T>,
    rowsOf: () => readonly NewOutboxRow[],
  ): Promise<T | null> {
    const { servers } = this.#context.objects;
    if (!servers) return call();
    return servers.orElse<T | null>(call, async () => {
      await this.insert(rowsOf());
      return null;
    });
  }

  /**
   * Inserts rows in a transaction of their own, behind those that are committed by now.
   *
   * @throws {TimeoutError} If the feature is frozen, or may be. The message says if the rows may still take effect.
   */
  async insert(rows: readonly NewOutboxRow[]): Promise<void> {
    const { scope, connection: { backend }, objects } = this.#context;
    if (rows.length === 0) return;
    await scope.hold(objects.unlessFrozen(scope.name, async () => {
      this.#expect(await backend.outbox.insert(scope.name, rows));
    }));
  }

  /** Looks for the rows of a transaction until it has ended. */
  #expect(transaction: string): void {
    const now = this.#context.scope.clock.now();
    setBounded(this.#open, transaction, now, MAX_OPEN);
    if (!this.#cancelLook) this.#look(0);
  }

  /**
   * Moves all rows that are committed by now. Resolves to `null`, or if the feature is full, to the number of
   * the first row that still waits. Calls share their statements: one, if the outbox is empty.
   *
   * @throws {ObjectError} If the database or the owner does not answer in time.
   */
  flush(): Promise<number | null> {
    const { promise, resolve, reject } = Promise.withResolvers<number | null>();
    return this.#wait(promise, { resolve, reject });
  }

  /** Moves the committed rows as `flush` does, but resolves to `"moving"` as soon as the backlog turns out to take long. The move continues. */
  flushUnlessLong(): Promise<number | null | "moving"> {
    if (this.#isLong) return Promise.resolve("moving");
    const { promise, resolve, reject } = Promise.withResolvers<
      number | null | "moving"
    >();
    const giveUp = (): void => resolve("moving");
    return this.#wait(promise, { resolve, reject, giveUp });
  }

  async #wait<T>(answer: Promise<T>, waiter: Waiter): Promise<T> {
    const { scope: { clock }, timeout } = this.#context;
    const cancel = clock.after(timeout, () => waiter.reject(this.#timedOut()));
    this.#waiters.add(waiter);
    this.#run();
    try {
      return await answer;
    } finally {
      cancel();
      this.#waiters.delete(waiter);
    }
  }

  #timedOut(): TimeoutError {
    const { scope: { name }, connection } = this.#context;
    const delay = this.#isLong
      ? "this call must follow a large backlog, whose rows are being moved; repeat it later, or raise `timeout`"
      : "the database or the owner does not answer";
    const cause = connection.explain("") ?? (this.#failure || delay);
    return new TimeoutError(`Cannot read the outbox of "${name}": ${cause}`);
  }

  #look(step: number): void {
    const { clock, signal } = this.#context.scope;
    const time = LOOKS[step];
    this.#cancelLook = time === undefined || signal.aborted
      ? null
      : clock.after(time, async () => {
        if (this.expectsRows) await this.#run();
        this.#look(this.#open.size > 0 ? step + 1 : LOOKS.length);
      });
  }

  /** Makes a pass, and further ones while calls wait. A pass serves only the calls that came before it. */
  async #run(): Promise<void> {
    const { scope, mover, connection } = this.#context;
    if (this.#isRunning || !this.#isWanted()) return;
    this.#isRunning = true;
    // Calls of the same moment share the first pass.
    await Promise.resolve();
    const { moved } = mover;
    do {
      const waiters = [...this.#waiters];
      const { failures } = connection.roster;
      try {
        const blockedAt = await this.#pass();
        this.#failure = "";
        // A pass that was cut short is no answer, but nobody waited for it either.
        for (const waiter of waiters) this.#release(waiter).resolve(blockedAt);
      } catch (error) {
        await this.#failed(
          error,
          waiters,
          failures < connection.roster.failures,
        );
      }
    } while (this.#waiters.size > 0);
    this.#isRunning = false;
    // A full feature that makes room need not wait for the next heartbeat.
    const isDraining = this.#hasRows && mover.moved > moved;
    if (isDraining && !scope.signal.aborted) {
      this.#cancelLook?.();
      this.#look(0);
    }
  }

  #isWanted(): boolean {
    return this.#waiters.size > 0 || !this.#context.scope.draining.aborted;
  }

  #release(waiter: Waiter): Waiter {
    this.#waiters.delete(waiter);
    return waiter;
  }

  async #pass(): Promise<number | null> {
    const { scope: { name, clock, signal }, connection } = this.#context;
    signal.throwIfAborted();
    await connection.open();
    const asked = [...this.#open];
    const { last, open } = await connection.backend.outbox.look(
      name,
      asked.map(([id]) => id),
    );
    const blockedAt = last === null ? null : await this.#move(last);
    this.#hasRows = blockedAt !== null;
    this.#isFull = this.#hasRows && this.#isWanted();
    const isOpen = new Set(open);
    for (const [id, time] of asked) {
      const isOld = clock.now() - time > MAX_OPEN_TIME;
      if (isOld || !isOpen.has(id)) this.#open.delete(id);
    }
    return blockedAt;
  }

  async #move(through: number): Promise<number | null> {
    const { scope: { clock }, mover } = this.#context;
    // The time counts from the first batch, as a wait for the owner says nothing of the backlog.
    let start: number | undefined;
    try {
      return await mover.move(through, () => this.#isWanted(), () => {
        start ??= clock.now();
        if (clock.now() - start < LONG_PASS) return;
        this.#isLong = true;
        for (const waiter of this.#waiters) waiter.giveUp?.();
      });
    } finally {
      this.#isLong = false;
    }
  }

  /** Rejects the calls of a pass, unless the database may answer the next one. */
  async #failed(
    error: unknown,
    waiters: readonly Waiter[],
    hadOutage: boolean,
  ): Promise<void> {
    const { scope, connection } = this.#context;
    const reason = reasonOf(error);
    // The connection reports outages and failovers.
    const isKnown = reason === this.#failure || !connection.isUp || hadOutage ||
      error instanceof StorageError && error.reason === "busy" ||
      scope.draining.aborted || scope.signal.aborted || waiters.length > 0;
    if (!isKnown) scope.logger.warn(`rows wait in the outbox: ${reason}`);
    this.#failure = reason;
    const final = scope.signal.aborted
      ? new ObjectError(
        "closed",
        `Cannot read the outbox of "${scope.name}": it is closed`,
      )
      : connection.outage?.isPermanent
      ? this.#timedOut()
      : error;
    if (await mayRepeat(final, scope.clock, scope.signal)) return;
    for (const waiter of waiters) this.#release(waiter).reject(final);
  }
}
