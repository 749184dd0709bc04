/** The table `outbox`: what applications add in transactions of their own. */
import {
  type BackendContext,
  type Backlog,
  type NewOutboxRow,
  type Outbox,
  type OutboxReader,
  type OutboxRow,
  type OutboxStep,
  propertiesOf,
  type RowCount,
  warnOnce,
} from "@devts/node/internal";
import { StorageError } from "@devts/node/storage";
import type { Database } from "./database.ts";
import {
  anything,
  array,
  base64,
  bytes,
  escape,
  escaped,
  integer,
  nullable,
  number,
  oneOf,
  type Shape,
  string,
  tuple,
} from "./results.ts";
import { LIBRARIES, transactionOf } from "./transactions.ts";

const TEXT = nullable(string);
const ROWS = array(
  tuple(integer, string, TEXT, nullable(bytes), anything, number),
);
const LOOK = tuple(nullable(integer), array(string));
const COUNT = tuple(integer, nullable(integer));
const BACKLOGS = array(
  tuple(
    string,
    string,
    integer,
    number,
    integer,
    oneOf("queue", "topic", "workflow"),
    string,
  ),
);
/** Time for which an owner answers without the database, in ms. */
const LEASE = 1_000;
/** Selects the first page of all rows. */
const ALL = { after: 0, through: Number.MAX_SAFE_INTEGER, limit: 500 };
const ADVICE =
  "Pass the object on which the transaction runs, such as the argument of its callback";

/** Names a database of a running server. It reads no table, so neither rights nor an old snapshot matter. */
export const IDENTITY =
  "concat((extract(epoch from pg_postmaster_start_time()) * 1e6)::bigint, ' ', current_database())";

/** Returns the reads of the outbox in a snapshot. `call` adds the cluster to their arguments. */
export function outboxReader(
  call: <T>(op: string, args: object, shape: Shape<T>) => Promise<T>,
): OutboxReader {
  return {
    look: (queue, transactions) =>
      call("look_outbox", { queue, transactions }, lookOf),
    read: async (queue, range) =>
      rowsOf(await call("read_outbox", { queue, ...ALL, ...range }, ROWS)),
  };
}

/** The outbox of one cluster. */
export class PostgresOutbox implements Outbox {
  readonly #database: Database;
  readonly #schema: string;
  readonly #context: BackendContext;
  /** The last known {@linkcode IDENTITY} of the database. */
  #identity = "";

  constructor(database: Database, schema: string, context: BackendContext) {
    this.#database = database;
    this.#schema = schema;
    this.#context = context;
  }

  /** Learns which database this is. During a transaction of the application, no connection may be free for that. */
  async identify(): Promise<void> {
    const text = `select to_json(${IDENTITY})::text as result`;
    this.#identity = await this.#database.read(text, string);
  }

  async add(
    queue: string,
    given: unknown,
    rows: readonly NewOutboxRow[],
  ): Promise<string> {
    const { cluster, logger } = this.#context;
    const transaction = transactionOf(given);
    if (!transaction) {
      throw new TypeError(
        `Cannot add to "${queue}": the transaction must be one of ${LIBRARIES}, or have a method query(text, values). ${
          given === undefined
            ? "It is undefined: to add without one, leave the option out"
            : ADVICE
        }`,
      );
    }
    const answer = await transaction.query(
      `select "${this.#schema}".add_encoded($1::text) as result, ${IDENTITY} as identity`,
      JSON.stringify({
        cluster,
        queue,
        rows: rows.map(storedRow),
      }),
    );
    // A wrapper of the application may return no rows. Then the transaction counts as ended.
    const [result, identity] = Object.values(propertiesOf(answer[0]));
    if (typeof identity === "string") {
      await this.#checkIdentity(queue, identity);
    }
    if (transaction.isAutocommit()) {
      warnOnce(
        { logger },
        "autocommit",
        `what was added to "${queue}" was committed at once, and no rollback removes it: its \`transaction\` is a pool, or a connection without an open transaction. ${ADVICE}`,
      );
    }
    return typeof result === "string" && /^\d{1,19}$/.test(result)
      ? result
      : "0";
  }

  /** @throws {Error} If a transaction runs in another database, whose outbox nobody would read. */
  async #checkIdentity(queue: string, identity: string): Promise<void> {
    // The server may have restarted.
    if (identity !== this.#identity) await this.identify();
    if (identity === this.#identity) return;
    const name = identity.slice(identity.indexOf(" ") + 1);
    throw new Error(
      `Cannot add to "${queue}": the transaction runs in another database ("${name}") than its storage, ${this.#database.title}, so no server would take it. Roll back, and pass a transaction of that storage, or none`,
    );
  }

  insert(queue: string, rows: readonly NewOutboxRow[]): Promise<string> {
    return this.#call(
      "insert_outbox",
      { queue, rows: rows.map(storedRow) },
      string,
    );
  }

  look(
    queue: string,
    transactions: readonly string[],
  ): ReturnType<Outbox["look"]> {
    const { cluster } = this.#context;
    return this.#database.once({
      op: "look_outbox",
      order: "",
      args: () => ({ cluster, queue, transactions }),
      shortcut: () =>
        transactions.length > 0 ? null : { values: [cluster, queue] },
      shape: lookOf,
    });
  }

  async take(
    queue: string,
    { askedAt, ...step }: OutboxStep,
  ): Promise<OutboxRow[]> {
    const { instance, title } = this.#database;
    // A node notices only the loss of its own commits, and an owner answers from memory for one more lease.
    const check = (): void => {
      const doubtAt = Math.max(instance.lossAt, instance.replacedAt);
      if (step.taken.length === 0 || askedAt >= doubtAt + LEASE) return;
      throw new StorageError(
        "busy",
        `${title} has just restarted or failed over`,
      );
    };
    const refused = step.refused.map(({ n, error }) => ({
      n,
      error: escape(error),
    }));
    try {
      return await this.#rows(
        "take_outbox",
        queue,
        { ...step, refused },
        check,
      );
    } catch (error) {
      check();
      throw error;
    }
  }

  read(
    queue: string,
    range: Pick<OutboxStep, "after" | "through">,
  ): Promise<readonly OutboxRow[]> {
    return this.#rows("read_outbox", queue, { ...ALL, ...range });
  }

  find(queue: string, id: string): Promise<OutboxRow[]> {
    return this.#rows("read_outbox", queue, { ...ALL, id: escape(id) });
  }

  async count(queue: string, from: number): Promise<RowCount> {
    const args = { queue, from };
    const [waiting, next] = await this.#call("count_waiting", args, COUNT);
    return { waiting, next };
  }

  async backlogs(): Promise<Backlog[]> {
    const all = await this.#call("list_backlogs", {}, BACKLOGS);
    return all.map((
      [cluster, name, waiting, oldestWait, refused, kind, own],
    ) => ({
      kind,
      cluster,
      name,
      waiting,
      oldestWait,
      refused,
      ...own !== name && { publisher: own },
    }));
  }

  async #rows(
    op: string,
    queue: string,
    args: object,
    check?: () => void,
  ): Promise<OutboxRow[]> {
    return rowsOf(await this.#call(op, { queue, ...args }, ROWS, check));
  }

  /** `check` runs once the instance is known that gets the statement, and throws to prevent it. */
  #call<T>(
    op: string,
    args: object,
    shape: Shape<T>,
    check?: () => void,
  ): Promise<T> {
    const { cluster } = this.#context;
    return this.#database.once({
      op,
      args() {
        check?.();
        return { cluster, ...args };
      },
      shape,
    });
  }
}

function lookOf(result: unknown): Awaited<ReturnType<Outbox["look"]>> {
  const [last, open] = LOOK(result);
  return { last, open };
}

function rowsOf(rows: ReturnType<typeof ROWS>): OutboxRow[] {
  return rows.map(([n, id, json, bytes, options, age]) => ({
    n,
    id: bytes ? escaped(id) : id,
    data: bytes ? { bytes } : { json: json ?? "null" },
    options: propertiesOf(options),
    age,
    ...bytes && json !== null && { isFromOnce: true },
    ...!isObject(options) && { fault: "its options are no object" },
  }));
}

function isObject(value: unknown): boolean {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function storedRow({ id, options, bytes }: NewOutboxRow): object {
  return { id: escape(id), options, bytes: base64(bytes) };
}
