/**
 * A connection of pg that a pool has lent. No ORM announces the start or the end of its transaction, so this reads
 * them from the statements. Until `once` runs on the connection, all statements pass.
 */
import {
  inThisContext,
  isPromise,
  type Properties,
  propertiesOf,
} from "@devts/node/internal";
import { endingOf } from "./endings.ts";
import { endedError, Gate } from "./gate.ts";
import {
  at,
  type Body,
  has,
  invoke,
  type Pool,
  queryOf,
  standIn,
} from "./library.ts";
import { type Lent, type Loan, wrap } from "./loan.ts";
import { hasIdledOut } from "./pg_pool.ts";

const BEGIN = /^\s*(?:begin|start transaction)\b/i;
const PLAIN_BEGIN = /^(?:begin|start transaction);?$/i;

const standIns = new WeakSet<object>();

/** Returns true for the stand-in of a held connection. */
export function isHeld(client: object): boolean {
  return standIns.has(client);
}

/** Makes a method of a library's own pool accept a stand-in in place of its connection. */
export function releaseBy(
  pool: Properties,
  name: string,
  mustClose: boolean,
): void {
  wrap(pool, name, (_, args, method) => {
    const client = propertiesOf(args[0]);
    if (!isHeld(client)) return method(...args);
    invoke(client, "release", mustClose);
    return true;
  });
}

/** The connection is closed unless the database confirms the end of its transaction. */
export class HeldConnection implements Lent {
  readonly pool: Pool;
  /** The stand-in that the application or its ORM uses. */
  readonly client: Properties;
  readonly #gate = new Gate();
  /** The `query` of the stand-in, without a wrapper of the application. */
  readonly #ownQuery = (...args: unknown[]): unknown => this.#query(args);
  readonly #loan: Loan;
  readonly #client: Properties;
  readonly #giveBack: (mustClose: boolean) => unknown;
  /** An application may have replaced `query`, for example to turn `begin` and `commit` into savepoints in tests. */
  readonly #isPlain: boolean;
  #state: "idle" | "open" | "ended" | "released" = "idle";
  #body: "expected" | "running" | "over" = "expected";
  #hasCommitted = false;
  #mustClose = false;
  #releasing: Promise<void> | null = null;
  /** `true` while a `begin` waits for the next statement, which saves a round trip. */
  #isDeferred = false;
  /** The statement that travels with the commit, for the same reason. */
  #beforeCommit = "";
  /** After the commit: returns true if the running code is a hook of the ORM, or a wrapper. */
  #isHook: (() => boolean) | null = null;

  constructor(
    loan: Loan,
    pool: Pool,
    client: Properties,
    giveBack: (mustClose: boolean) => unknown,
  ) {
    this.pool = pool;
    this.#loan = loan;
    this.#client = client;
    this.#giveBack = giveBack;
    this.#isPlain = !overridesQuery(client);
    this.client = standIn(client, {
      query: this.#ownQuery,
      release: (error: unknown): void => {
        this.#mustClose ||= Boolean(error);
        if (this.#body !== "running") this.release();
      },
    });
    standIns.add(this.client);
  }

  async run(given: unknown, body: Body): Promise<void> {
    const query = queryOf((text, values) => this.#sendOwn(text, values));
    this.#body = "running";
    try {
      await body({
        pool: this.pool,
        given,
        gate: this.#gate,
        query,
        hasCommitted: () => this.#hasCommitted,
        sendWithCommit: (text) => {
          const isIntact = this.#isPlain && this.#status === "T" &&
            this.#client.readyForQuery === true;
          if (isIntact) this.#beforeCommit = `${text}; `;
          return isIntact;
        },
        // An empty statement causes no error, even in a transaction that has failed.
        probe: () => query(";"),
        hasIdledOut: () => hasIdledOut(this.#client),
        destroy: () => this.#leave(),
      });
    } catch (error) {
      this.#gate.close("rollback");
      throw error;
    } finally {
      this.#body = "over";
    }
  }

  /** Rolls back unless the transaction has ended, and gives the connection back. */
  release(): Promise<void> {
    this.#gate.close("rollback");
    return this.#releasing ??= this.#state === "open" && !this.#mustClose
      ? this.#end("rollback").catch(() => {}).then(() => this.#leave())
      : Promise.resolve(this.#leave());
  }

  /** "I" outside of a transaction, "T" in one, and "E" in a failed one, as of the last answer. */
  get #status(): unknown {
    return invoke(this.#client, "getTransactionStatus");
  }

  async #end(ending: "commit" | "rollback"): Promise<unknown> {
    if (this.#state !== "open") throw endedError();
    const { isWrapper } = this.#gate;
    this.#gate.isWrapper = null;
    const text = ending === "commit" ? this.#beforeCommit + ending : ending;
    const answer = this.#isDeferred
      ? noRows()
      : await invoke(this.#client, "query", text);
    const result: unknown = Array.isArray(answer) ? answer.at(-1) : answer;
    if (this.#state === "open") this.#state = "ended";
    this.#hasCommitted ||= ending === "commit" &&
      propertiesOf(result).command !== "ROLLBACK";
    if (this.#hasCommitted) this.#isHook = isWrapper;
    return result;
  }

  #leave(): void {
    if (this.#state === "released") return;
    const isOpen = this.#state === "idle"
      ? this.#status === "T" || this.#status === "E"
      : this.#state === "open";
    // A wrapper ends with the stand-in, but the application may have marked the connection as wrapped.
    const isWrapped = this.client.query !== this.#ownQuery;
    this.#state = "released";
    this.#gate.close("rollback");
    this.#loan.open.delete(this);
    this.#giveBack(this.#mustClose || isOpen || isWrapped);
  }

  /** Sends a statement of devts. */
  async #sendOwn(text: string, values: string[]): Promise<unknown> {
    if (this.#state !== "open") throw endedError();
    if (!this.#isDeferred || values.length > 0) {
      return await this.#send([text, values]);
    }
    this.#isDeferred = false;
    return await this.#send([`begin; ${text}`]);
  }

  #send(args: unknown[]): unknown {
    // If this fails, so does the statement behind it.
    if (this.#isDeferred) invoke(this.#client, "query", "begin", () => {});
    this.#isDeferred = false;
    return invoke(this.#client, "query", ...args);
  }

  /** Sends a statement of the application or its ORM. */
  #query(args: unknown[]): unknown {
    if (this.#state !== "released" && this.#isHook?.()) {
      this.#state = "idle";
      return this.#send(args);
    }
    const gate = this.#gate;
    const config = propertiesOf(args[0]);
    const text = String(config.text ?? at(config, "cursor").text ?? args[0]);
    if (this.#body === "expected" && !gate.outcome) {
      return this.#prepare(text, args);
    }
    // The text of a prepared statement can be missing, and settings can change its meaning.
    const isOutside = this.#body === "running" && !this.#isDeferred &&
      this.#status === "I";
    const ending = isOutside ? "other" : gate.examine(text);
    if (gate.admit(ending)) return this.#sendAdmitted(args);
    // A cursor or a stream has no promise that could reject.
    if (has(config, "submit")) throw gate.refusal();
    // The real one follows when the connection is drained.
    if (ending === "rollback" && this.#body === "running") {
      return reply(args, Promise.resolve(noRows()));
    }
    const mayEnd = ending === "rollback" || ending && ending === gate.outcome;
    return reply(args, mayEnd ? this.#end(ending) : gate.refuse());
  }

  /** Sends a statement before the transaction of `once`, or of another one that a wrapper runs. */
  #prepare(text: string, args: unknown[]): unknown {
    if (this.#state === "idle" && BEGIN.test(text)) {
      this.#state = "open";
      this.#loan.open.add(this);
      this.#isDeferred = this.#isPlain && PLAIN_BEGIN.test(text) &&
        this.#status === "I";
      if (this.#isDeferred) return reply(args, Promise.resolve(noRows()));
    }
    if (endingOf(text)) {
      this.#state = "idle";
      this.#loan.open.delete(this);
    }
    return this.#send(args);
  }

  #sendAdmitted(args: unknown[]): unknown {
    const gate = this.#gate;
    const callback = args.at(-1);
    const config = propertiesOf(args[0]);
    if (has(config, "submit")) {
      // An open cursor makes a rollback close the connection. Its `close` would then wait forever.
      wrap(
        propertiesOf(config.cursor ?? config),
        "close",
        (_, own, close) =>
          this.#state === "released"
            ? reply(own, Promise.resolve())
            : close(...own),
      );
    }
    if (typeof callback !== "function") {
      const result = this.#send(args);
      return isPromise(result) ? gate.handledAfterRollback(result) : result;
    }
    // The driver would call it outside of the function of `once`.
    const bound = inThisContext(callback);
    // Knex and Sequelize get their errors this way.
    return this.#send(
      args.with(-1, function (this: unknown, ...answer: unknown[]): unknown {
        gate.noteFailure(answer[0]);
        return bound.apply(this, answer);
      }),
    );
  }
}

function noRows(): object {
  return { rows: [], fields: [], rowCount: 0 };
}

/** Answers a call of `query` in the form that it expects. */
function reply(args: unknown[], answer: Promise<unknown>): unknown {
  const callback = args.at(-1);
  if (typeof callback !== "function") return answer;
  answer.then((result) => callback(null, result), (error) => callback(error));
}

/** Returns true if a client or its subclass has another `query` than the class of pg, which also declares `escapeLiteral`. */
function overridesQuery(client: object | null): boolean {
  if (!client || Object.hasOwn(client, "escapeLiteral")) return false;
  return Object.hasOwn(client, "query") ||
    overridesQuery(Object.getPrototypeOf(client));
}
