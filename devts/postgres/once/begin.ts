/**
 * Runs a transaction of `once` with the pool or the ORM of an application. A library cannot be trusted to end one that
 * has failed: its `rollback` waits behind running statements, can time out, and can have further statements behind it.
 * So devts closes the gate, and drains the connection. Only then does the library learn of the failure, and roll back.
 */
import {
  type BackendContext,
  nextTurn,
  outsideSections,
  propertiesOf,
} from "@devts/node/internal";
import { codeOf } from "../failures.ts";
import type { Begun, Library } from "../libraries/library.ts";
import { withoutPool } from "./pool_guard.ts";
import { libraryOf } from "../transactions.ts";

/** Time for which a connection may be busy before its statement is cancelled, in ms. */
const PATIENCE = 200;
/** Number of such waits after which the backend is terminated. A stall of this process counts as one. */
const CANCELS = 5;
/** Time after a failure at which the caller stops waiting for the rollback, in ms. */
const ROLLBACK_TIME = 2_000;

/**
 * The transaction that a pool or an ORM passes to its callback.
 *
 * @internal
 */
export type TransactionOf<Database> =
  // pg
  Database extends {
    readonly totalCount: number;
    connect: { (): Promise<infer Client>; (callback: never): void };
  } ? Client
    // Prisma
    : Database extends { $connect: unknown; $transaction: unknown }
      ? Omit<Database, "$connect" | "$disconnect" | "$on" | "$use" | "$extends">
    // Sequelize
    : Database extends
      { getQueryInterface: unknown; transaction(): Promise<infer T> } ? T
    // Kysely
    : Database extends {
      executeQuery: unknown;
      transaction(): {
        execute(work: (transaction: infer T) => never): unknown;
      };
    } ? T
    // postgres.js and Bun.SQL
    : Database extends
      { begin(options: string, work: (transaction: infer T) => never): unknown }
      ? T
    // Drizzle, Knex and PGlite
    : Database extends
      { transaction(work: (transaction: infer T) => never): unknown } ? T
    : never;

/** The ways to interrupt a backend: end its statement, or its connection. */
export type Interruption = "cancel" | "terminate";

/** One transaction to run. */
export interface Plan<T> {
  readonly database: unknown;
  /** Rolls the transaction back, unless `work` has resolved. */
  readonly signal: AbortSignal;
  work(begun: Begun): Promise<T>;
  /** Interrupts the backend of this transaction from another connection. Resolves to false if it has none any more. */
  interrupt(how: Interruption): Promise<boolean>;
}

/** Returns the code of an error of a library: the SQLSTATE, if the database has sent it. */
export function stateOf(library: Library, error: unknown): string {
  return codeOf(library.unwrap?.(propertiesOf(error)) ?? error);
}

/** Runs work in a new transaction, and commits unless it throws or is aborted. */
export function inTransaction<T>(context: Context, plan: Plan<T>): Promise<T> {
  return new Run(context, plan).result();
}

type Context = Pick<BackendContext, "clock" | "signal">;

class Run<T> {
  readonly #context: Context;
  readonly #plan: Plan<T>;
  readonly #library: Library;
  /** Rejects if the caller should not wait for the library any more. */
  readonly #givenUp = Promise.withResolvers<never>();
  /** Fails the current phase: the wait for a connection, or the work. It has no effect on a commit. */
  #fail: (reason: unknown) => void = this.#givenUp.reject;
  #done: { readonly value: T } | null = null;
  #isOver = false;
  #cancelLimit: (() => void) | null = null;

  constructor(context: Context, plan: Plan<T>) {
    this.#context = context;
    this.#plan = plan;
    this.#library = libraryOf(plan.database);
  }

  async result(): Promise<T> {
    const { database, signal } = this.#plan;
    signal.throwIfAborted();
    const abort = (): void => this.#fail(signal.reason);
    signal.addEventListener("abort", abort);
    try {
      await Promise.race([
        this.#givenUp.promise,
        this.#library.transact(
          propertiesOf(database),
          (one) => this.#body(one),
        ),
      ]);
      if (this.#done) return this.#done.value;
      // Knex resolves after a `rollback()` of the work.
      throw new Error("Cannot commit once(): its work has rolled back");
    } catch (error) {
      // If the connection was cut, its backend may still run a statement.
      this.#fail(error);
      throw error;
    } finally {
      this.#isOver = true;
      this.#cancelLimit?.();
      signal.removeEventListener("abort", abort);
    }
  }

  async #body(begun: Begun): Promise<void> {
    const { database, signal, work } = this.#plan;
    // A wrapper of the application may repeat its callback.
    this.#cancelLimit?.();
    signal.throwIfAborted();
    if (this.#isOver) throw new Error("Cannot run once(): it has failed");
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    this.#fail = (reason) => {
      begun.gate.close("rollback");
      if (begun.gate.outcome === "rollback") reject(reason);
    };
    const method = this.#library.poolMethod?.(propertiesOf(database));
    withoutPool(method, () => work(begun)).then(resolve, reject);
    try {
      this.#done = { value: await promise };
      begun.gate.close("commit");
    } catch (error) {
      begun.gate.close("rollback");
      this.#limitRollback(begun, error);
      const isDrained = await outsideSections(() => this.#drain(begun));
      // The rollback will fail, and some libraries would report that instead.
      if (!isDrained) this.#givenUp.reject(error);
      throw error;
    }
  }

  #limitRollback(begun: Begun, error: unknown): void {
    if (this.#isOver) return;
    this.#cancelLimit = this.#context.clock.after(ROLLBACK_TIME, () => {
      begun.destroy?.();
      this.#givenUp.reject(error);
    });
  }

  /**
   * Resolves to true once the database has answered all statements, and to false if it never will. No `rollback` has
   * been sent meanwhile, so a pooler cannot lend the backend to another client while it is being interrupted.
   */
  async #drain(begun: Begun): Promise<boolean> {
    const { clock, signal } = this.#context;
    // A driver fails its statements before it notes that their connection is closed.
    await nextTurn(clock);
    let answer = this.#ask(begun);
    /** Resolves to whether the transaction still had a backend, or to `null` if the database does not say. */
    let interrupted: Promise<boolean | null> | undefined;
    for (let round = 1;; round++) {
      const isAnswered = await this.#briefly(answer);
      if (isAnswered) {
        // An interruption that comes even later finds no token, and does nothing.
        if (interrupted) await this.#briefly(interrupted, CANCELS * PATIENCE);
        return true;
      }
      const isLate = round >= CANCELS;
      // This also frees a connection for the interruption, if the pool or the pooler has no other one.
      if (isLate) begun.destroy?.();
      interrupted ??= this.#plan.interrupt(isLate ? "terminate" : "cancel")
        .catch(() => null);
      const wasAlive = await this.#briefly(interrupted);
      if (wasAlive === undefined) round++;
      else interrupted = undefined;
      if (wasAlive === false && isAnswered === false) return false;
      if (
        isLate && (wasAlive === false || wasAlive === null || signal.aborted)
      ) {
        return false;
      }
      if (isAnswered === undefined) continue;
      // The driver has given the question up, as after its `query_timeout`.
      await this.#briefly(
        new Promise(() => {}),
        round > 2 * CANCELS ? ROLLBACK_TIME : PATIENCE,
      );
      answer = this.#ask(begun);
    }
  }

  /** Resolves to true if the database answers a further statement, if only to say that the transaction has failed. */
  #ask(begun: Begun): Promise<boolean> {
    return (begun.drain?.() ?? begun.query("select 1")).then(
      () => true,
      (error) => ["25P02", "P0001"].includes(stateOf(this.#library, error)),
    );
  }

  /** Resolves as a promise does, or to `undefined` after some ms. */
  #briefly<V>(promise: Promise<V>, time = PATIENCE): Promise<V | void> {
    const timeout = Promise.withResolvers<void>();
    const cancel = this.#context.clock.after(time, timeout.resolve);
    return Promise.race([promise, timeout.promise]).finally(cancel);
  }
}
