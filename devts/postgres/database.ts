/** The statements of one node: their time limits and retries, and what the log says of an outage. */
import { ClosedError } from "@devts/node";
import {
  type Attached,
  type AttachRequest,
  type BackendContext,
  Instance,
  type Marked,
  type Outage,
  outsideRequest,
  propertiesOf,
  SharedLease,
  Sleep,
  type Stamp,
  unlessAborted,
} from "@devts/node/internal";
import { StorageError } from "@devts/node/storage";
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import type { Call } from "./call.ts";
import { despiteConflicts } from "./conflicts.ts";
import type { Driver, Subscribe } from "./driver.ts";
import {
  codeOf,
  type Failure,
  failureOf,
  messageOf,
  UNKNOWN_OPERATION,
} from "./failures.ts";
import { OTHER_INSTANCE } from "./migrations/002_instances.ts";
import { ATTACH } from "./migrations/007_releases.ts";
import { OldServersError, prepareSchema } from "./prepare.ts";
import {
  anything,
  boolean,
  integer,
  number,
  oneOf,
  resultOf,
  type Shape,
  tuple,
} from "./results.ts";
import { OLD_SERVER_TTL, VERSION } from "./schema.ts";
import { SharedStatements } from "./shared_statements.ts";
import { isUnavailable, type Shortcut, statementOf } from "./shortcuts.ts";

/** Time after which a statement is abandoned, in ms. It may still take effect. */
const TIMEOUT = 5_000;
/** Number of bytes for which a statement gets another ms. */
const BYTES_PER_MS = 1_000;
/** Longest time limit of a retry, as a multiple of the first one. */
const MAX_PATIENCE = 16;
/** Shortest and longest pause before a retry, and the pause while only an operator can help, in ms. */
const MIN_PAUSE = 20;
const MAX_PAUSE = 500;
const PERMANENT_PAUSE = 2_000;
/** Average time between the retries of all calls together in an outage, in ms. Each one opens a connection. */
const SPACING = 100;
/** Longest average pause of one call for that, in ms. The others may end, and then none wakes it. */
const MAX_SPACED = 5_000;
/** Time for which statements must fail before the log says so, in ms. */
const REPORT_AFTER = 500;

/** The operation that waits behind no other: a server whose heartbeats are late loses its keys. */
const HEARTBEAT = "beat_with_inbox";
/** The operations whose commits renew the shared lease. */
const MARKED: readonly string[] = ["write", "held", "many", HEARTBEAT];

const ATTACHED = tuple(
  integer,
  oneOf("first", "restart", "failover", "restore"),
  boolean,
  integer,
  number,
);

type Context = Pick<
  BackendContext,
  "clock" | "logger" | "random" | "wallClock"
>;

/** A statement that has no answer yet. */
interface Running {
  readonly abandon: AbortController;
  /** When its time limit begins, in ms. */
  since: number;
}

/** Returns a call whose arguments are the same in each attempt. */
export function call<T>(op: string, args: object, shape: Shape<T>): Call<T> {
  return { op, args: () => args, shape };
}

/** Returns the expression that calls a function of a schema. */
function callSql(schema: string): string {
  return `"${schema}".call($1::text, $2::text)`;
}

/** The database, as one node uses it. */
export class Database {
  readonly title: string;
  readonly instance: Instance;
  readonly lease: SharedLease;
  /** The features with registers. A loss voids their versions, even if it has left no row of them. */
  readonly features = new Set<string>();
  /** `true` once this node relies on the triggers that index labels. */
  usesLabels = false;
  readonly subscribe: Subscribe | undefined;
  readonly openSpare: Driver["openSpare"];
  readonly #driver: Driver;
  readonly #schema: string;
  readonly #context: Context;
  readonly #closed = new AbortController();
  readonly #shared: SharedStatements;
  /** The oldest is first. */
  readonly #running = new Set<Running>();
  /** The last failure of each call that is being retried. Reads may succeed while writes fail. */
  readonly #failing = new Map<object, Failure>();
  /** The calls that pause longer as many fail. They resume once any failing call succeeds. */
  readonly #spaced = new Set<Sleep>();
  /** Number of the instance on which this server cannot use shortcuts. */
  #withoutShortcuts: number | null = null;
  #since = 0;
  #isReported = false;
  #holds = 0;
  #isClosing = false;

  constructor(driver: Driver, schema: string, context: Context) {
    this.title = driver.title;
    this.subscribe = driver.subscribe;
    this.openSpare = driver.openSpare?.bind(driver);
    this.#driver = driver;
    this.#schema = schema;
    this.#context = context;
    this.instance = new Instance(context, {
      title: this.title,
      attach: (request) => this.#attach(request),
      isRefusal: (error) =>
        [OTHER_INSTANCE, UNKNOWN_OPERATION].includes(codeOf(error)),
    });
    this.lease = new SharedLease(context);
    this.#shared = new SharedStatements({
      instance: this.instance,
      clock: context.clock,
      send: (call) => this.#callAlone(call, 0, 1),
    });
  }

  /** Why statements fail; `null` if none does. */
  get outage(): Outage | null {
    if (this.#failing.size === 0) return null;
    const all = [...this.#failing.values()];
    const { reason, kind } = all.find(({ kind }) => kind === "permanent") ??
      all[0]!;
    return { reason, since: this.#since, isPermanent: kind === "permanent" };
  }

  /** Resolves once the schema is there. If it is, this needs no right to create anything. */
  async open(signal: AbortSignal): Promise<void> {
    const key = {};
    let hadOutage = false;
    const afterOutage = async (): Promise<void> => {
      if (hadOutage) await pause(this.#context.clock, OLD_SERVER_TTL, signal);
      hadOutage = false;
      signal.throwIfAborted();
    };
    try {
      for (let attempt = 0;; attempt++) {
        signal.throwIfAborted();
        try {
          return await prepareSchema(this.#schema, {
            title: this.title,
            call: (op, args, shape) => this.#send({ op, shape }, args),
            read: (text) => this.#query(text, [], TIMEOUT),
            migrate: (text) => this.#query(text, [], MAX_PATIENCE * TIMEOUT),
            afterOutage,
            warn: (line) => void this.#context.logger.warn(line),
          });
        } catch (cause) {
          signal.throwIfAborted();
          if (cause instanceof StorageError) throw cause;
          const failure = failureOf(cause);
          if (failure.kind !== "passing") {
            throw new StorageError(
              "io",
              `Cannot use ${this.title}: ${failure.reason}`,
              { cause },
            );
          }
          hadOutage = !(cause instanceof OldServersError);
          this.#failed(key, failure);
          await this.#pause(attempt, failure, signal);
        }
      }
    } finally {
      this.#ended(key, !signal.aborted);
    }
  }

  /** Makes a call once. Rejects with an error that says what to do. */
  once<T>(call: Call<T>): Promise<T> {
    return this.#explained(() => this.#call(call, 0));
  }

  /** Runs a statement that needs no schema and returns JSON. Rejects like `once`. */
  read<T>(text: string, shape: Shape<T>): Promise<T> {
    return this.#explained(async () =>
      shape(resultOf(await this.#query(text, [], TIMEOUT)))
    );
  }

  /** Makes one of a series of calls, whose failure counts as an outage until the next one succeeds. */
  async probe<T>(series: object, call: Call<T>): Promise<T | null> {
    try {
      const result = await this.#call(call, 0);
      this.#ended(series, true);
      return result;
    } catch (error) {
      this.#failed(series, failureOf(error));
      return null;
    }
  }

  /**
   * Repeats an idempotent call until it is answered. Resolves to `"ended"` if the signal aborts first, and to
   * `"refused"` if the statement can never succeed.
   */
  async retry<T extends object>(
    call: Call<T>,
    signal: AbortSignal,
    onError: () => void,
  ): Promise<T | "ended" | "refused"> {
    try {
      let timeouts = 0;
      for (let attempt = 0; !signal.aborted; attempt++) {
        try {
          return await this.#call(
            call,
            attempt,
            backoff(timeouts, 1, MAX_PATIENCE),
          );
        } catch (error) {
          if (signal.aborted) break;
          onError();
          if (error instanceof AbandonedError) timeouts++;
          const failure = failureOf(error);
          if (failure.kind === "statement") {
            this.#context.logger.error(
              `${this.title} refuses a ${call.op}: ${failure.reason}`,
            );
            return "refused";
          }
          this.#failed(call, failure);
          await this.#pause(attempt, failure, signal);
        }
      }
      return "ended";
    } finally {
      this.#ended(call, !signal.aborted);
    }
  }

  /** Replaces all connections. */
  reconnect(): void {
    this.#driver.reconnect?.();
  }

  /** Puts off the effect of `close` until the result is called. */
  hold(): () => Promise<void> {
    this.#holds++;
    return async () => {
      this.#holds--;
      if (this.#isClosing) await this.close();
    };
  }

  /** Abandons all statements, and closes the connections. */
  async close(): Promise<void> {
    this.#isClosing = true;
    if (this.#holds > 0) return;
    this.#closed.abort();
    for (const { abandon } of this.#running) {
      abandon.abort(new Error("the node is closed"));
    }
    await this.#driver.close();
  }

  async #explained<T>(statement: () => Promise<T>): Promise<T> {
    try {
      return await statement();
    } catch (cause) {
      if (this.#closed.signal.aborted) {
        throw new ClosedError(`Cannot use ${this.title}: the node is closed`);
      }
      throw new StorageError(
        "io",
        `${this.title} fails: ${failureOf(cause).reason}`,
        { cause },
      );
    }
  }

  async #attach(request: AttachRequest): Promise<Attached> {
    // Some may still lead to the last instance.
    if (request.known > 0) this.reconnect();
    const [number, cause, isNew, lost, lossAge] = await this.#send(
      { op: ATTACH, shape: ATTACHED },
      { ...request, features: [...this.features] },
    );
    // A logical replica lacks the triggers, and no write may reach it before them.
    if (this.usesLabels) {
      const stamp = { instance: number, run: request.run };
      await this.#send({ op: "use_labels", shape: anything }, { stamp });
    }
    return { number, cause, isNew, lost, lossAge };
  }

  #call<T>(call: Call<T>, attempt: number, patience = 1): Promise<T> {
    // A call that fails again and again must not take others with it.
    return call.order !== undefined && attempt === 0
      ? this.#shared.send(call, call.order)
      : this.#callAlone(call, attempt, patience);
  }

  #callAlone<T>(call: Call<T>, attempt: number, patience: number): Promise<T> {
    if (call.isUnstamped) return this.#send(call, call.args(attempt), patience);
    const send = <U>(shape: Shape<U>, marked?: true): Promise<U> =>
      this.instance.send(call.lane, async (stamp) => {
        // Only `call` raises the turn of a retry, and adds the row of a receipt.
        const shortcut = attempt === 0 && stamp.receipt?.last !== 0 &&
          stamp.instance !== this.#withoutShortcuts && call.shortcut?.();
        const answer = shortcut &&
          await this.#sendShortcut(call.op, shortcut, stamp);
        if (answer) return shape(answer);
        const args = { ...call.args(attempt), stamp, marked };
        return await this.#send({ ...call, shape }, args, patience);
      });
    return call.lane !== undefined && MARKED.includes(call.op)
      ? this.lease.renew(() => send(withMark(call.shape), true))
      : send(call.shape);
  }

  /** Resolves to the answer that `call` would give; `null` if the operation has to be sent there. */
  async #sendShortcut(
    op: string,
    shortcut: Shortcut,
    stamp: Stamp,
  ): Promise<unknown> {
    const [text, values] = statementOf(this.#schema, op, shortcut, stamp);
    const size = values.reduce((sum, { length }) => sum + length, 0);
    try {
      const time = TIMEOUT + size / BYTES_PER_MS;
      const answer = resultOf(await this.#commit(text, values, time));
      const { result } = shortcut;
      return answer && result ? { mark: answer, result } : answer;
    } catch (error) {
      if (!isUnavailable(error)) throw error;
      this.#withoutShortcuts = stamp.instance;
      this.#context.logger.info(
        `${this.title} refuses the faster form of writes (${
          messageOf(error)
        }), so this server uses the general one. To change that, run the SQL of \`devts schema --role ROLE\`, and restart the server`,
      );
      return null;
    }
  }

  async #send<T>(
    { op, shape, size = 0 }: Omit<Call<T>, "args">,
    args: object,
    patience = 1,
  ): Promise<T> {
    const text = JSON.stringify({ ...args, schema: VERSION });
    const time = patience * (TIMEOUT + (text.length + size) / BYTES_PER_MS);
    const sql = callSql(this.#schema);
    const rows = await this.#commit(sql, [op, text], time, op === HEARTBEAT);
    return shape(resultOf(rows));
  }

  /** Selects an expression that may write. */
  #commit(
    expression: string,
    values: string[],
    time: number,
    isUrgent = false,
  ): Promise<readonly unknown[]> {
    const driver = this.#driver;
    return this.#limited(
      time,
      (signal) =>
        driver.commit?.(expression, values, signal) ??
          driver.query(
            `select ${expression} as result`,
            values,
            signal,
            isUrgent,
          ),
    );
  }

  #query(
    text: string,
    values: string[],
    time: number,
  ): Promise<readonly unknown[]> {
    return this.#limited(
      time,
      (signal) => this.#driver.query(text, values, signal),
    );
  }

  async #limited(
    time: number,
    send: (signal: AbortSignal) => Promise<readonly unknown[]>,
  ): Promise<readonly unknown[]> {
    if (this.#closed.signal.aborted) throw new Error("the node is closed");
    const abandon = new AbortController();
    const { signal } = abandon;
    const { clock } = this.#context;
    const running = { abandon, since: -Infinity };
    const expire = (): void => {
      const left = running.since + time - clock.now();
      if (left > 0) return void (cancel = clock.after(left, expire));
      // If one connection is silent, most likely all are.
      this.reconnect();
      abandon.abort(new AbandonedError(`no answer in ${Math.round(time)} ms`));
    };
    let cancel = clock.after(time, expire);
    this.#running.add(running);
    try {
      const rows = despiteConflicts(
        // A tracer would add the statements of all background work to the request that has started the node.
        () => outsideRequest(() => send(signal)),
        this.#context,
        signal,
      );
      const answer = await unlessAborted(rows, signal);
      this.#answered(running);
      return answer;
    } finally {
      cancel();
      this.#running.delete(running);
    }
  }

  /**
   * Later statements may have waited for the connection of this one, so their time limits begin now. To replace the
   * connections of a slow database would only make that queue longer.
   */
  #answered(statement: Running): void {
    let isLater = false;
    for (const other of this.#running) {
      if (isLater) other.since = this.#context.clock.now();
      isLater ||= other === statement;
    }
  }

  async #pause(
    attempt: number,
    { kind }: Failure,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, random } = this.#context;
    const time = kind === "permanent"
      ? PERMANENT_PAUSE
      : backoff(attempt, MIN_PAUSE, MAX_PAUSE);
    const least = pause(clock, time * (0.5 + random()), signal);
    const spaced = Math.min(this.#failing.size * SPACING, MAX_SPACED);
    if (time >= MAX_PAUSE && spaced > time) {
      const sleep = new Sleep();
      this.#spaced.add(sleep);
      await sleep.take(clock, 2 * spaced * random(), signal);
      this.#spaced.delete(sleep);
    }
    await least;
  }

  #failed(key: object, failure: Failure): void {
    const { clock, logger } = this.#context;
    if (this.#closed.signal.aborted) return;
    if (this.#failing.size === 0) this.#since = clock.now();
    this.#failing.set(key, failure);
    const isLasting = clock.now() - this.#since >= REPORT_AFTER ||
      failure.kind === "permanent";
    if (this.#isReported || !isLasting) return;
    this.#isReported = true;
    logger.error(
      `cannot use ${this.title}: ${failure.reason}. Work resumes by itself`,
    );
  }

  #ended(key: object, isAnswered: boolean): void {
    if (!this.#failing.delete(key)) return;
    if (isAnswered) this.#spaced.forEach((sleep) => sleep.wake());
    if (this.#failing.size > 0) return;
    if (this.#isReported && isAnswered) {
      const seconds = ((this.#context.clock.now() - this.#since) / 1_000)
        .toFixed(1);
      this.#context.logger.info(
        `${this.title} answers again after ${seconds} s`,
      );
    }
    this.#isReported = false;
  }
}

function withMark<T>(shape: Shape<T>): Shape<Marked<T>> {
  return (value) => {
    const { mark, result } = propertiesOf(value);
    return [typeof mark === "string" ? mark : null, shape(result)];
  };
}

/** A statement has got no answer in time. */
class AbandonedError extends Error {}
