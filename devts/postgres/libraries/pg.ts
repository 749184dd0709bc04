/** The adapter of pg. Those of Drizzle, Knex and Sequelize use its connections, too. */
import { isPromise, type Properties, propertiesOf } from "@devts/node/internal";
import { endedError, Gate } from "./gate.ts";
import {
  at,
  type Begun,
  has,
  invoke,
  type Library,
  type Pool,
  queryBy,
  queryOf,
  standIn,
} from "./library.ts";
import { dropBrokenConnections, hasIdledOut } from "./pg_pool.ts";

export const PG: Library = {
  owns: (value) => isPgPool(value) || has(value, "query", "escapeLiteral"),
  transactionOf: (value) => ({
    query: queryBy(value, "query"),
    isAutocommit: () =>
      isPgPool(value) || invoke(value, "getTransactionStatus") === "I",
  }),
  poolOf: (key) => isPgPool(key) ? { key, size: at(key, "options").max } : null,
  poolMethod: (owner) => ({ owner, name: "connect" }),
  async transact(pool, body) {
    const held = await borrow(pool);
    try {
      await held.query("begin");
      await body(held.begun(held.client));
      await held.end("commit");
    } finally {
      await held.release();
    }
  },
};

/** Returns true for a pool of pg. */
export function isPgPool(value: Properties): boolean {
  return typeof value.totalCount === "number";
}

/**
 * Prepares the option `pool` of `once`, so that the end of a connection does not end the process.
 *
 * @throws {TypeError} If it is no pool of pg.
 */
export function adoptPool(value: unknown): Pool {
  const pool = PG.poolOf(propertiesOf(value));
  if (!pool) {
    throw new TypeError(
      "Cannot run once(): the option pool must be the pool of pg that its database uses",
    );
  }
  dropBrokenConnections(propertiesOf(value));
  return pool;
}

/** Takes a connection from a pool of pg. */
export async function borrow(pool: Properties): Promise<HeldConnection> {
  dropBrokenConnections(pool);
  return new HeldConnection(propertiesOf(await invoke(pool, "connect")));
}

/** Returns true if a client or its subclass has another `query` than the class of pg, which also declares `escapeLiteral`. */
function overridesQuery(client: object | null): boolean {
  if (!client || Object.hasOwn(client, "escapeLiteral")) return false;
  return Object.hasOwn(client, "query") ||
    overridesQuery(Object.getPrototypeOf(client));
}

/** A connection of pg during one transaction. It is closed unless the database confirms the end of that transaction. */
export class HeldConnection {
  /** The stand-in that the application or its ORM uses. */
  readonly client: Properties;
  /** The `query` of the stand-in, without a wrapper of the application. */
  readonly query = (...args: unknown[]): unknown => this.#query(args);
  readonly #gate = new Gate();
  readonly #client: Properties;
  readonly #giveBack: (mustClose: boolean) => unknown;
  #state: "open" | "ended" | "released" = "open";
  /** A `begin` that is the first statement waits for the next one, which saves a round trip. */
  #begin: "expected" | "deferred" | "past" = "expected";
  #hasSentOutside: boolean | undefined;

  constructor(
    client: Properties,
    giveBack = (mustClose: boolean): unknown =>
      invoke(client, "release", mustClose),
  ) {
    this.#client = client;
    this.#giveBack = giveBack;
    this.client = standIn(client, {
      query: this.query,
      release: () => {},
    });
  }

  /** Returns the transaction whose function gets `given`. */
  begun(given: unknown): Begun {
    const query = queryOf((text, values) => this.#sendOwn(text, values));
    // Until now, only `begin` was outside.
    this.#hasSentOutside = has(this.#client, "getTransactionStatus")
      ? false
      : undefined;
    return {
      given,
      gate: this.#gate,
      query,
      prefersLiterals: true,
      hidesBegin: this.#begin === "deferred" && overridesQuery(this.#client),
      // An empty statement causes no error, even in a transaction that has failed.
      probe: () => query(";"),
      isIntact: () => this.#isReadyWith("T"),
      hasIdledOut: () => hasIdledOut(this.#client),
      hasSentOutside: () => this.#hasSentOutside,
      destroy: () => this.#leave(),
    };
  }

  /** Commits or rolls back. */
  async end(statement: string): Promise<unknown> {
    if (this.#state !== "open") throw endedError();
    this.#gate.isWrapper = null;
    const result = await invoke(this.#client, "query", statement);
    if (this.#state === "open") this.#state = "ended";
    return result;
  }

  /** Rolls back unless the transaction has ended, and gives the connection back. */
  async release(): Promise<void> {
    this.#gate.close("rollback");
    if (this.#state === "open") await this.end("rollback").catch(() => {});
    this.#leave();
  }

  /** Gives up the connection without a statement, as the ORM has released it. */
  forget(): void {
    this.#gate.close("rollback");
    this.#state = "released";
  }

  #leave(): void {
    if (this.#state === "released") return;
    // A wrapper ends with the stand-in, but the application may have marked the connection as wrapped.
    const mustClose = this.#state === "open" ||
      this.client.query !== this.query;
    this.forget();
    this.#giveBack(mustClose);
  }

  /** Sends a statement of devts. */
  async #sendOwn(text: string, values: string[]): Promise<unknown> {
    if (this.#state !== "open") throw endedError();
    if (this.#begin !== "deferred" || values.length > 0) {
      return await this.#send([text, values]);
    }
    this.#begin = "past";
    return propertiesOf(await this.#send([`begin; ${text}`]))[1];
  }

  #send(args: unknown[]): unknown {
    if (this.#begin === "deferred") {
      // If this fails, so does the statement behind it.
      invoke(this.#client, "query", "begin", () => {});
    }
    this.#begin = "past";
    return invoke(this.#client, "query", ...args);
  }

  /** An application may have replaced `query`, and look for `begin`: for example, to turn it into a savepoint in tests. */
  #mayDefer([statement]: unknown[]): boolean {
    return this.#begin === "expected" &&
      (propertiesOf(statement).text ?? statement) === "begin" &&
      !Object.hasOwn(this.#client, "query") &&
      this.#isReadyWith("I");
  }

  /** Returns true if no statement is under way, and the connection is in a transaction ("T") or in none ("I"). */
  #isReadyWith(status: "I" | "T"): boolean {
    return this.#client.readyForQuery === true &&
      invoke(this.#client, "getTransactionStatus") === status;
  }

  /** Sends a statement of the application or its ORM. */
  #query(args: unknown[]): unknown {
    const gate = this.#gate;
    if (this.#mayDefer(args)) {
      this.#begin = "deferred";
      return Promise.resolve({ rows: [] });
    }
    const callback = args.at(-1);
    const config = propertiesOf(args[0]);
    // An ORM ends its transaction through this stand-in, too.
    const ending = gate.isClosed &&
      /^(commit|rollback);?$/i.exec(String(config.text ?? args[0]))
        ?.[1]?.toLowerCase();
    if (!(ending && gate.outcome) && gate.admit()) {
      if (this.#isReadyWith("I")) this.#hasSentOutside = true;
      if (typeof callback === "function") {
        // Knex and Sequelize get their errors this way.
        args[args.length - 1] = function (
          this: unknown,
          ...answer: unknown[]
        ): unknown {
          gate.noteFailure(answer[0]);
          return callback.apply(this, answer);
        };
      }
      const result = this.#send(args);
      return isPromise(result) ? gate.handledAfterRollback(result) : result;
    }
    // A cursor or a stream has no promise that could reject.
    if (has(config, "submit")) throw gate.refusal();
    const answer = ending === "rollback" || ending === gate.outcome
      ? this.end(ending)
      : gate.refuse();
    if (typeof callback !== "function") return answer;
    answer.then((result) => callback(null, result), (error) => callback(error));
  }
}
