/** The table `effects`: runs the transactions of `once`. `../work/attempts/README.md` has the protocol. */
import {
  type AreOpen,
  type BackendContext,
  type EffectAnswer,
  type EffectRequest,
  type EffectResult,
  type EffectStore,
  propertiesOf,
  type ReceiptPage,
} from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import { inTransaction } from "./begin.ts";
import { call, type Database } from "./database.ts";
import { arrayOf, idOf, packName } from "./receipt_ids.ts";
import {
  array,
  base64,
  bytes,
  integer,
  nullable,
  string,
  tuple,
} from "./results.ts";
import { Sweeper } from "./sweeper.ts";
import { LIBRARIES, type Transaction, transactionOf } from "./transactions.ts";

const RECEIPTS = array(tuple(string, nullable(bytes), nullable(bytes)));
const CLAIM = tuple(string, RECEIPTS);
const FOUND = nullable(RECEIPTS);
const TALLY = tuple(integer, integer);
const PAGE = tuple(TALLY, TALLY, nullable(string));
/** Interval at which a commit without an answer is looked up, in ms. */
const LOOKUP = 200;
/** Wait for a transaction after which the log warns, and the interval of that warning, in ms. */
const SLOW_BEGIN = 20_000;
const WARN_INTERVAL = 60_000;
/** Longest `idle_in_transaction_session_timeout`, in ms. */
const MAX_IDLE = 2 ** 31 - 1;

/** Says what to change if a rebuild could miss rows that handlers commit until it has paused them; otherwise "". */
const REBUILD_ADVICE = `select case
  when current_setting('transaction_isolation') not like 'read %'
    then 'begin the transaction with the isolation level "read committed"'
  else coalesce((select 'call seek() before the transaction changes ' || quote_ident(relname)
    from pg_locks join pg_class on pg_class.oid = relation
    where pid = pg_backend_pid() and mode = 'RowExclusiveLock' and relkind in ('r', 'p') and relname <> 'effect_rounds'
    limit 1), '') end as advice`;

/** Rolls a transaction back that the database has not admitted. */
class Refusal extends Error {
  readonly why: "elsewhere" | "fenced";

  constructor(why: Refusal["why"]) {
    super(why);
    this.why = why;
  }
}

/** The receipts of one node. */
export class PostgresEffects implements EffectStore {
  readonly counters = {
    receiptsWritten: 0,
    receiptsFound: 0,
    receiptsDeleted: 0,
  };
  readonly #database: Database;
  readonly #context: BackendContext;
  readonly #statement: string;
  readonly #sweeper: Sweeper;
  #warnAt = -Infinity;

  /** `keep` is the time for which receipts stay, in ms. */
  constructor(
    database: Database,
    schema: string,
    context: BackendContext,
    keep?: number,
  ) {
    this.#database = database;
    this.#context = context;
    this.#statement = `select "${schema}".effect($1::text) as result`;
    this.#sweeper = new Sweeper(database, context, this.counters, keep);
  }

  /** Is called once the database can be used. */
  opened(): void {
    this.#sweeper.start();
  }

  async run(request: EffectRequest): Promise<EffectAnswer> {
    for (let isRepeated = false;; isRepeated = true) {
      try {
        return await this.#transact(request);
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        if (error.why === "fenced") return "fenced";
      }
      if (isRepeated) {
        throw new Error(
          `Cannot run once(): its transaction is in another database than the storage, ${this.#database.title}. Pass a pool or an ORM that is connected to that one`,
        );
      }
      // The database may have restarted. Any call attaches to the new instance.
      await this.#database.once(call("find_effects", { ids: "{}" }, FOUND));
    }
  }

  async rebuild(
    given: unknown,
    source: string,
    seek: () => Promise<number>,
  ): Promise<void> {
    const transaction = transactionOf(given);
    if (!transaction || transaction.isAutocommit()) {
      throw new TypeError(
        `Cannot rebuild a consumer: pass an open transaction of ${LIBRARIES}, such as the argument of its callback`,
      );
    }
    const advice = textOf(await transaction.query(REBUILD_ADVICE));
    if (advice !== "") {
      throw new TypeError(
        `Cannot rebuild a consumer: ${advice}. Otherwise, the rows that handlers write meanwhile would stay, and count twice`,
      );
    }
    await this.#query(transaction, { op: "rebuild", source, round: 0 });
    const round = await seek();
    await this.#query(transaction, { op: "rebuild", source, round });
  }

  async count(feature: number, from: string | null): Promise<ReceiptPage> {
    const [kept, swept, after] = await this.#database.once(
      call("count_effects", { feature, after: from }, PAGE),
    );
    return { kept, swept, after };
  }

  sweep(source: string, areOpen: AreOpen, signal: AbortSignal): void {
    this.#sweeper.add(source, areOpen, signal);
  }

  async #transact(request: EffectRequest): Promise<EffectAnswer> {
    const { source, feature, pieces, round, isolation } = request;
    const all = pieces.map((piece) => idOf(source, piece));
    // A topic has a message twice if only its publisher was restored.
    const names = new Map(all.map((id, at) => [id, pieces[at]?.name ?? ""]));
    const ids = [...names.keys()];
    const instance = this.#database.instance.number;
    /** The id of the transaction, once its commit may have been sent. */
    let committing = "";
    let fresh: readonly string[] = [];
    let result: EffectResult;
    const endWait = this.#context.clock.after(SLOW_BEGIN, this.#warnOfPool);
    try {
      result = await inTransaction(request.database, async (given, own) => {
        endWait();
        if (isolation) {
          await own.query(`set transaction isolation level ${isolation}`);
        }
        const claim = JSON.parse(
          await this.#query(own, {
            op: "claim",
            instance,
            source,
            feature,
            round,
            keep: this.#sweeper.keep,
            idle: Math.min(Math.ceil(request.idleTimeout), MAX_IDLE),
            ids: arrayOf(ids),
            subjects: arrayOf([...names.values()].map(packName)),
          }),
        );
        if (claim === "elsewhere" || claim === "fenced") {
          throw new Refusal(claim);
        }
        const [transaction, known] = CLAIM(claim);
        const seen = new Set(known.map(([id]) => id));
        fresh = ids.filter((id) => !seen.has(id));
        if (fresh.length === 0) return resultIn(known);
        const left = new Set(fresh);
        const made = await request.work(
          given,
          all.map((id) => left.delete(id)),
        );
        await this.#store(own, transaction, fresh, made);
        request.committing();
        committing = transaction;
        return made;
      });
    } catch (error) {
      endWait();
      if (committing === "") throw error;
      const found = await this.#lookUp(ids, instance, committing);
      if (found.length < ids.length) throw error;
      this.counters.receiptsWritten += fresh.length;
      // Its instance may have ended. If so, the owner lets the handler run again.
      return { result: resultIn(found), commit: { instance, receipts: ids } };
    }
    this.counters.receiptsWritten += fresh.length;
    this.counters.receiptsFound += ids.length - fresh.length;
    // Those that it has found were committed before its own.
    const receipts = fresh.length > 0 ? fresh.slice(0, 1) : ids;
    return { result, commit: { instance, receipts } };
  }

  readonly #warnOfPool = (): void => {
    const { clock, logger, signal } = this.#context;
    if (signal.aborted || clock.now() < this.#warnAt) return;
    this.#warnAt = clock.now() + WARN_INTERVAL;
    logger.warn(
      `once() has waited ${
        SLOW_BEGIN / 1_000
      } s for the application's pool to begin a transaction. If the database answers, all connections of that pool are in use: enlarge it, or find the code that does not release them`,
    );
  };

  /** Stores a result. This fails if the work has caught an error of SQL, after which `commit` rolls back without one. */
  async #store(
    own: Transaction,
    transaction: string,
    ids: readonly string[],
    { bytes, notes }: EffectResult,
  ): Promise<void> {
    if (bytes.length === 0 && own.isIntact?.()) return;
    let current: string;
    try {
      current = bytes.length === 0
        ? textOf(
          await own.query(
            "select pg_current_xact_id_if_assigned()::text as id",
          ),
        )
        : await this.#query(own, {
          op: "store",
          transaction,
          ids: arrayOf(ids),
          result: base64(bytes),
          notes: notes && base64(notes),
        });
    } catch (cause) {
      throw new Error(
        "Cannot commit once(): its transaction has failed or ended. If its work catches errors of SQL, use a savepoint; if it waits for other systems, do that outside of once()",
        { cause },
      );
    }
    if (current === transaction) return;
    throw new TypeError(
      "Cannot commit once(): its work has ended the transaction. Leave commit and rollback to once()",
    );
  }

  /** Waits for the end of a transaction whose commit has no answer, and returns the receipts that exist then. */
  async #lookUp(
    ids: readonly string[],
    instance: number,
    transaction: string,
  ): Promise<ReturnType<typeof RECEIPTS>> {
    const { clock, signal } = this.#context;
    const args = { ids: arrayOf(ids), instance, transaction };
    for (;;) {
      signal.throwIfAborted();
      const found = await this.#database.once(call("find_effects", args, FOUND))
        .catch(() => null);
      if (found) return found;
      await pause(clock, LOOKUP, signal);
    }
  }

  async #query(transaction: Transaction, args: object): Promise<string> {
    return textOf(
      await transaction.query(this.#statement, JSON.stringify(args)),
    );
  }
}

/** Returns the first column of the first row. A library may have renamed it. */
function textOf([row]: readonly unknown[]): string {
  return String(Object.values(propertiesOf(row))[0]);
}

function resultIn([receipt]: ReturnType<typeof RECEIPTS>): EffectResult {
  const [, bytes, notes] = receipt ?? [];
  return { bytes: bytes ?? new Uint8Array(), notes: notes ?? undefined };
}
