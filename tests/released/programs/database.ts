/**
 * A real PostgreSQL in virtual time. The statements of all connections run one after the other, and time stands still
 * meanwhile, also in the database. So the speed of the machine changes no result.
 *
 * No statement may wait for another one of the program. So its pool has one connection, and conflicts
 * come from rivals outside of the program.
 */
import { VirtualClock } from "@devts/devts/routing/testing";
import type { Storage } from "@devts/devts/storage";
import { postgres } from "@devts/devts/storage/postgres";
import pg from "pg";

/** Creates the tables of programs, and replaces the sources of time and ids. Sequences ignore transactions. */
const SETUP = `
create table books (account text, item text);
create table contested (id uuid primary key);
create sequence virtual_time;
create sequence virtual_ids;
alter function now rename to real_now;
alter function clock_timestamp rename to real_clock_timestamp;
alter function gen_random_uuid rename to real_gen_random_uuid;
create function pg_catalog.now() returns timestamptz stable language plpgsql
  as 'begin return (select to_timestamp(last_value / 1000.0) from public.virtual_time); end';
create function pg_catalog.clock_timestamp() returns timestamptz language sql as 'select now()';
create function pg_catalog.gen_random_uuid() returns uuid language sql
  as $$select md5(nextval('public.virtual_ids')::text)::uuid$$`;

/** A virtual clock that finishes all I/O before it runs its next callback. */
class IoClock extends VirtualClock {
  readonly #queue: (() => Promise<void>)[] = [];

  /** Runs some I/O after all that was queued before. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#queue.push(() => work().then(resolve, reject));
    });
  }

  override async pass(ms: number): Promise<void> {
    let isOver = false;
    this.after(ms, () => isOver = true);
    await this.passUntil(() => isOver, Infinity);
  }

  override async passUntil(
    condition: () => boolean,
    limit = 60_000,
  ): Promise<number> {
    const start = this.now();
    for (;;) {
      await super.passUntil(
        () => this.#queue.length > 0 || condition(),
        start + limit - this.now(),
      );
      const next = this.#queue.shift();
      if (!next) return this.now() - start;
      await next();
    }
  }
}

/** The connections of one server. Disposing closes them, as its exit would. */
export class Database implements AsyncDisposable {
  readonly clock: IoClock = new IoClock();
  readonly storage: Storage;
  /** The names that programs use. */
  readonly names: Readonly<Record<string, unknown>>;
  readonly #url: string;
  readonly #start: number;
  readonly #clients: pg.Client[] = [];
  /** A connection whose statements do not wait for a turn. */
  readonly #direct: pg.Client;
  #time = 0;
  #deadlocks = 0;

  /** `start` is the date at which the clock shows 0, in ms. */
  static async open(url: string, start: number): Promise<Database> {
    const database = new Database(url, start);
    const direct = database.#direct;
    await direct.connect();
    const { rowCount } = await direct.query(
      "select where to_regclass('books') is null",
    );
    if (rowCount) await direct.query(SETUP);
    return database;
  }

  private constructor(url: string, start: number) {
    this.#url = url;
    this.#start = start;
    this.#direct = this.#own(new pg.Client(url));
    this.storage = postgres(this.#pool());
    const db = this.#pool();
    this.names = {
      db,
      book: (tx: pg.ClientBase, account: string, item: unknown) =>
        tx.query("insert into books values ($1, $2)", [account, item]),
      async booked(): Promise<string[]> {
        const { rows } = await db.query<{ row: string }>(
          "select account || ' ' || item as row from books order by 1",
        );
        return rows.map(({ row }) => row);
      },
      async transact(
        end: string,
        work: (tx: pg.ClientBase) => unknown,
      ): Promise<void> {
        const tx = await db.connect();
        try {
          await tx.query("begin");
          await work(tx);
        } finally {
          await tx.query(end);
          tx.release();
        }
      },
      deadlock: (tx: pg.ClientBase) => this.#deadlock(tx),
      collide: (tx: pg.ClientBase) => this.#collide(tx),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.end()));
  }

  #own(client: pg.Client): pg.Client {
    this.#clients.push(client);
    return client;
  }

  /** Returns a pool whose connection takes turns with the others. */
  #pool(): pg.Pool {
    const own = this.#own.bind(this);
    class Client extends pg.Client {
      constructor(config?: pg.ClientConfig) {
        super(config);
        own(this);
      }
    }
    const inTurn = this.#inTurn.bind(this);
    for (const name of ["connect", "query"] as const) {
      // Each has many overloads, with a callback or a promise.
      Reflect.set(
        Client.prototype,
        name,
        function (this: Client, ...args: unknown[]): unknown {
          const callback = typeof args.at(-1) === "function" && args.pop();
          const result = inTurn(() =>
            Reflect.apply(pg.Client.prototype[name], this, args)
          );
          if (typeof callback !== "function") return result;
          result.then(
            (value) => callback(null, value),
            (error) => callback(error),
          );
        },
      );
    }
    return new pg.Pool({
      connectionString: this.#url,
      max: 1,
      idleTimeoutMillis: 0,
      Client,
    });
  }

  #inTurn(work: () => Promise<unknown>): Promise<unknown> {
    return this.clock.inTurn(async () => {
      const time = this.#start + Math.floor(this.clock.now());
      if (time !== this.#time) {
        this.#time = time;
        await this.#direct.query(`select setval('virtual_time', ${time})`);
      }
      return await work();
    });
  }

  /** Takes two locks that a rival takes in the other order. The transaction notices that first, and so loses. */
  async #deadlock(tx: pg.ClientBase): Promise<void> {
    const id = ++this.#deadlocks;
    const lock = (n: number): string =>
      `select pg_advisory_xact_lock(${id}, ${n})`;
    await tx.query(`set local deadlock_timeout = 1; ${lock(1)}`);
    await this.clock.inTurn(async () => {
      const rival = this.#own(new pg.Client(this.#url));
      await rival.connect();
      let isOver = false;
      rival.query(
        `set deadlock_timeout = '1h'; set lock_timeout = 0; ${lock(2)}; ${
          lock(1)
        }`,
        () => {
          isOver = true;
          rival.end();
        },
      );
      const waiting =
        `select from pg_locks join pg_database d on d.oid = database
        where datname = current_database() and classid = ${id} and not granted`;
      while (!isOver && !(await this.#direct.query(waiting)).rowCount);
    });
    await tx.query(lock(2));
  }

  /** Inserts a row that a rival has just committed. Above `read committed`, that is a serialization failure. */
  async #collide(tx: pg.ClientBase): Promise<void> {
    const { rows } = await this.clock.inTurn(() =>
      this.#direct.query<{ id: string }>(
        "insert into contested values (real_gen_random_uuid()) returning id",
      )
    );
    await tx.query("insert into contested values ($1) on conflict do nothing", [
      rows[0]?.id,
    ]);
  }
}
