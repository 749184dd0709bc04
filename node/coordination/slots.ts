/**
 * Registers in a store with compare-and-set, such as a stream of JetStream. The hash of a key
 * selects one of the slots of the store. Each slot has a {@linkcode Table}.
 *
 * A node executes all calls that wait for a slot on its copy of the table. Then it replaces the
 * stored table, unless another node was faster. Only a replacement that was made proves that the
 * copy was the newest one, so reads replace the table, too. If the result of a replacement is lost,
 * the node reads the slot and tries again. The table recognizes changes that were made before.
 */
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import { hashText } from "../common/hash.ts";
import { Reader, Writer } from "../wire/bytes.ts";
import { readTable, writeTable } from "./wire/register_table.ts";
import { CoordinationError } from "./errors.ts";
import {
  type ChangeResult,
  checkLengths,
  type OwnRegisters,
  type Register,
  type RegistersContext,
} from "./registers.ts";
import {
  type Change,
  MAX_TABLE,
  newChange,
  type NoResult,
  Table,
} from "./table.ts";

/** Number of slots, the same on all nodes. */
const SLOTS = 1_024;
/** Time after which a call fails, in ms. */
const CALL_TIMEOUT = 6_000;
/** Interval between attempts to open the store, in ms. */
const OPEN_INTERVAL = 500;
/** Maximum pause after a failure, in ms. It doubles with each further one, up to 16 times that. */
const RETRY_PAUSE = 10;
/** Maximum number of calls that wait for a slot. */
const MAX_WAITING = 4_096;
/** Number of replacements in a row after which other nodes get a turn. */
const MAX_ROUNDS = 16;
/** Maximum number of tables that a node keeps in memory. */
const MAX_TABLES = 64;

/** The contents of a slot. */
export interface StoredSlot {
  /** Number of its last replacement, which rises; 0 before the first one. */
  readonly revision: number;
  /** The bytes; `null` before the first replacement. */
  readonly bytes: Uint8Array | null;
}

/**
 * A server has no room, and changed nothing. Another one may take over, so calls try again until their
 * time is over.
 */
export class ServerFullError extends CoordinationError {
  constructor(message: string, options: ErrorOptions) {
    super("full", message, options);
  }
}

/** A store with a number of slots. Its methods reject with a {@linkcode CoordinationError}. */
export interface SlotStore {
  /** Time of its creation, once it is open. Versions are above it. */
  readonly founded: number;
  /** `false` if there is no connection. */
  readonly isConnected: boolean;
  /** Connects to the store. Until it has, the other methods reject. */
  open(): Promise<void>;
  /** Returns a slot. The contents may be older than the call. */
  read(slot: number): Promise<StoredSlot>;
  /**
   * Replaces a slot if it still has this revision. Resolves to the next revision, or to `null` if it
   * has another one. Rejects with the reason `"unsure"` if it may have been replaced or may still be.
   */
  replace(
    slot: number,
    revision: number,
    bytes: Uint8Array,
  ): Promise<number | null>;
  /**
   * Asks for another server to lead the store, as the present one has lost changes: its disk may be
   * full. Never rejects.
   */
  replaceLeader?(): Promise<void>;
  /** Returns the slots that were ever replaced. */
  list(): Promise<readonly number[]>;
  /** Ends the connection, also if the store has never been open. */
  close(): Promise<void>;
}

/** A call that waits for its slot. */
interface WaitingCall {
  readonly key: string;
  /** The change; `null` for a read. */
  readonly change: Change | null;
  readonly until: number;
  /** `true` if its change may have been made. */
  isSent: boolean;
  resolve(result: ChangeResult): void;
  reject(error: CoordinationError): void;
}

/** Registers in the slots of a store, as one node sees them. */
export class SlotRegisters implements OwnRegisters {
  readonly ready: Promise<void>;
  readonly #store: SlotStore;
  readonly #context: RegistersContext;
  readonly #stop = new AbortController();
  readonly #opening: Promise<void>;
  readonly #slots = new Map<number, Slot>();
  /** Slots with a table in memory. The one that was used last is at the end. */
  readonly #recent = new Set<Slot>();
  #isClosed = false;
  /** The last problem that was reported. */
  #problem = "";

  constructor(store: SlotStore, context: RegistersContext) {
    this.#store = store;
    this.#context = context;
    this.#opening = this.#open();
    this.ready = this.#opening.then(() => {
      if (this.#isClosed) throw closedError();
    });
    this.ready.catch(() => {});
  }

  async read(key: string): Promise<Register> {
    const { value, version } = await this.#call(key, null);
    return { value, version };
  }

  async change(
    key: string,
    since: number,
    value: Uint8Array | null,
  ): Promise<ChangeResult> {
    const tag = Math.floor(this.#context.random() * 2 ** 48);
    return await this.#call(key, newChange(key, since, value, tag));
  }

  async keys(prefix: string): Promise<readonly string[]> {
    const found: string[] = [];
    for (const slot of await this.#store.list()) {
      const { bytes } = await this.#store.read(slot);
      if (bytes !== null) found.push(...tableOf(bytes).keys(prefix));
    }
    return found;
  }

  mayDecide(): boolean {
    return this.#store.isConnected;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stop.abort();
    for (const slot of this.#slots.values()) slot.close();
    await this.#opening;
    await this.#store.close();
  }

  /** Tries to open the store until that succeeds. */
  async #open(): Promise<void> {
    while (!this.#isClosed) {
      try {
        return await this.#store.open();
      } catch (error) {
        this.#report(error);
      }
      await pause(this.#context.clock, OPEN_INTERVAL, this.#stop.signal);
    }
  }

  /** Logs a problem once, until another one follows or a call succeeds. */
  #report(error: unknown): void {
    const { message } = errorOf(error);
    if (this.#isClosed || message === this.#problem) return;
    this.#problem = message;
    this.#context.logger.warn(`cannot agree with others: ${message}`);
  }

  async #call(key: string, change: Change | null): Promise<ChangeResult> {
    if (this.#isClosed) throw closedError();
    checkLengths(key, null);
    const at = hashText(key) % SLOTS;
    const slot = this.#slots.getOrInsertComputed(
      at,
      () => new Slot(at, this.#store, this.#context),
    );
    this.#recent.delete(slot);
    this.#recent.add(slot);
    const [oldest] = this.#recent;
    if (oldest && this.#recent.size > MAX_TABLES) {
      this.#recent.delete(oldest);
      oldest.forget();
    }
    try {
      const result = await slot.call(key, change);
      this.#problem = "";
      return result;
    } catch (error) {
      // Locks and leaders try again without an error for the application.
      this.#report(error instanceof Error && error.cause || error);
      throw error;
    }
  }
}

/** A slot, with a copy of its table. */
class Slot {
  readonly #at: number;
  readonly #store: SlotStore;
  readonly #context: RegistersContext;
  readonly #stop = new AbortController();
  #waiting: WaitingCall[] = [];
  #isRunning = false;
  #isClosed = false;
  #keepsCopy = true;
  /** The table that this node stored last; `null` if another node may have replaced it. */
  #copy: { readonly revision: number; readonly table: Table } | null = null;
  /** The highest revision that this node knows of. */
  #newest = 0;

  constructor(at: number, store: SlotStore, context: RegistersContext) {
    this.#at = at;
    this.#store = store;
    this.#context = context;
  }

  call(key: string, change: Change | null): Promise<ChangeResult> {
    if (this.#waiting.length >= MAX_WAITING) {
      const message =
        `Cannot use "${key}": ${MAX_WAITING} other calls wait for its slot`;
      return Promise.reject(new CoordinationError("full", message));
    }
    const { promise, resolve, reject } = Promise.withResolvers<ChangeResult>();
    const until = this.#context.clock.now() + CALL_TIMEOUT;
    const call = { key, change, until, isSent: false, resolve, reject };
    this.#keepsCopy = true;
    this.#waiting.push(call);
    if (!this.#isRunning) this.#work();
    return promise;
  }

  /** Removes the table from memory until the next call. */
  forget(): void {
    this.#keepsCopy = false;
    this.#copy = null;
  }

  close(): void {
    this.#isClosed = true;
    this.#stop.abort();
    this.#expire(closedError());
  }

  async #work(): Promise<void> {
    const { clock, random } = this.#context;
    this.#isRunning = true;
    // Calls of the same turn of the event loop travel together.
    await Promise.resolve();
    let failures = 0;
    for (let rounds = 1; this.#waiting.length > 0; rounds++) {
      const start = clock.now();
      const error = await this.#round().then(() => null, errorOf);
      if (error === null) {
        failures = 0;
        if (rounds % MAX_ROUNDS > 0 || this.#waiting.length === 0) continue;
        // Another node needs two round trips, to read and to replace the table.
        await pause(
          this.#context.clock,
          2 * (clock.now() - start),
          this.#stop.signal,
        );
        continue;
      }
      if (error.reason !== "changed") {
        const longest = backoff(failures++, RETRY_PAUSE, 16 * RETRY_PAUSE);
        await pause(this.#context.clock, longest * random(), this.#stop.signal);
      }
      this.#expire(error);
    }
    this.#isRunning = false;
  }

  /** Executes the calls that wait. Rejects if they have to wait for another round. */
  async #round(): Promise<void> {
    const { revision, table } = this.#copy ?? await this.#read();
    // The calls change the table, and are executed again if it cannot be stored.
    this.#copy = null;
    const batch = this.#waiting.splice(0);
    const results = batch.map(({ key, change, isSent: isRetry }) =>
      change
        ? table.change({ ...change, isRetry })
        : { ...table.get(key), isMade: false }
    );
    const writer = new Writer(table.size);
    writeTable(writer, table.contents);
    const next = await this.#replace(revision, writer.view(), batch);
    this.#newest = next;
    if (this.#keepsCopy) this.#copy = { revision: next, table };
    for (const [i, call] of batch.entries()) settle(call, results[i]);
  }

  /** Stores the table after a batch of calls. If that fails, the calls wait again. */
  async #replace(
    revision: number,
    bytes: Uint8Array,
    batch: readonly WaitingCall[],
  ): Promise<number> {
    let failure = new CoordinationError("changed", "other nodes were faster");
    try {
      const next = await this.#store.replace(this.#at, revision, bytes);
      if (next !== null) return next;
    } catch (error) {
      failure = errorOf(error);
    }
    // A refusal may answer a second copy of a message whose first copy was accepted.
    if (failure.reason === "unsure" || failure.reason === "changed") {
      for (const call of batch) call.isSent = true;
    }
    this.#waiting.unshift(...batch);
    if (this.#isClosed) this.#expire(closedError());
    throw failure;
  }

  async #read(): Promise<{ readonly revision: number; readonly table: Table }> {
    const { revision, bytes } = await this.#store.read(this.#at);
    if (revision < this.#newest) {
      await this.#store.replaceLeader?.();
      throw new CoordinationError(
        "unreachable",
        "the store returns an older state than before. If this persists, it has lost changes: " +
          "stop all nodes that use it, and start them again",
      );
    }
    this.#newest = revision;
    const table = bytes ? tableOf(bytes) : new Table(this.#store.founded);
    return { revision, table };
  }

  /** Ends calls that have waited for too long, or all after an error that no retry removes. */
  #expire(error: CoordinationError): void {
    const isFinal = error.reason === "closed" ||
      error.reason === "full" && !(error instanceof ServerFullError);
    const now = this.#context.clock.now();
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const call of waiting) {
      if (!isFinal && now < call.until) this.#waiting.push(call);
      else call.reject(failureOf(call, error));
    }
  }
}

function settle(
  call: WaitingCall,
  result: ChangeResult | NoResult | undefined,
): void {
  if (typeof result === "object") return call.resolve(result);
  const message = result === "full"
    ? `Cannot set "${call.key}": the keys of its slot are limited to ${MAX_TABLE} bytes`
    : `Cannot tell whether "${call.key}" was changed: the result was lost`;
  // Nodes cannot make room in a slot: see `withRoom`.
  const cause = result === "full" ? new Error("The slot is full") : undefined;
  call.reject(new CoordinationError(result ?? "unsure", message, { cause }));
}

/** Returns the error of a call that `cause` has ended. */
function failureOf(
  { key, change, isSent }: WaitingCall,
  cause: CoordinationError,
): CoordinationError {
  const { message } = cause;
  if (change !== null && isSent) {
    return new CoordinationError(
      "unsure",
      `Cannot tell whether "${key}" was changed: ${message}`,
      { cause },
    );
  }
  const isTemporary = cause.reason === "unsure" || cause.reason === "changed";
  const reason = isTemporary ? "unreachable" : cause.reason;
  return new CoordinationError(reason, `Cannot use "${key}": ${message}`, {
    cause,
  });
}

function errorOf(error: unknown): CoordinationError {
  return error instanceof CoordinationError
    ? error
    : new CoordinationError("unsure", String(error), { cause: error });
}

function closedError(): CoordinationError {
  return new CoordinationError("closed", "the coordination is closed");
}

function tableOf(bytes: Uint8Array): Table {
  return Table.of(readTable(new Reader(bytes)));
}
