/** An application with a table, a pool and a node, for the tests of `once`. */
import pg from "pg";
import { createNode, type Scope } from "@devts/devts";
import { connectionOf } from "@devts/node/internal";
import { eventually, Log } from "../../../node/tests/_support.ts";
import { jobs } from "../../jobs/mod.ts";
import { type Postgres, sql } from "../../postgres/_server.ts";
import { postgres } from "../../postgres/mod.ts";
import { topic } from "../../topics/mod.ts";
import { workflow } from "../../workflows/mod.ts";

/** The code under test. */
export const REAL = { jobs, topic, workflow, postgres };
export type Parts = typeof REAL;

/** Options with which no stall of the machine ends a lease. */
export const PATIENT = { lease: 500_000, timeout: 120_000, backoff: 1 };

/** A promise that a test resolves. */
function gate(): { passed: Promise<void>; open(): void } {
  const { promise, resolve } = Promise.withResolvers<void>();
  return { passed: promise, open: resolve };
}

export class Shop implements AsyncDisposable {
  readonly log = new Log();
  readonly node;
  readonly pool: pg.Pool;
  readonly backend;
  /** The server that has the data now. */
  server: Postgres;
  /** The pending timers of the node, with their delays. */
  readonly #timers = new Map<() => void, number>();
  readonly #pools: pg.Pool[] = [];
  readonly #clock: Scope["clock"];
  readonly #gates: { open(): void }[] = [];

  constructor(
    readonly parts: Parts,
    server: Postgres,
    url: string,
    readonly schema = "devts",
    /** Names its cluster and its table. */
    readonly name = `shop_${crypto.randomUUID().slice(0, 8)}`,
  ) {
    this.server = server;
    this.pool = new pg.Pool({ connectionString: url }).on("error", () => {});
    const storage = parts.postgres(url, { schema });
    this.node = createNode({ cluster: this.name, storage, logger: this.log });
    const { clock, backend } = this.node.use("probe", (scope: Scope) => ({
      clock: scope.clock,
      backend: connectionOf(scope, storage)!.backend,
    }));
    this.backend = backend;
    this.#clock = clock;
    const { after } = clock;
    Object.assign(clock, {
      after: (delay: number, callback: () => void) => {
        const cancel = (): void => (stop(), void this.#timers.delete(fire));
        const fire = (): void => (cancel(), callback());
        const stop = after(delay, fire);
        this.#timers.set(fire, delay);
        return cancel;
      },
    });
  }

  async start(): Promise<this> {
    await this.sql(`create table if not exists ${this.name} (item text)`);
    await this.node.start({ listen: "tcp://127.0.0.1:0" });
    return this;
  }

  /** Returns a further pool, which ends with the test. */
  poolWith(config: pg.PoolConfig): pg.Pool {
    const pool = new pg.Pool({ connectionString: this.server.url, ...config });
    this.#pools.push(pool);
    return pool;
  }

  /** Returns a gate that opens at the latest when the test ends. */
  gate(): ReturnType<typeof gate> {
    const one = gate();
    this.#gates.push(one);
    return one;
  }

  sql(text: string): Promise<Record<string, unknown>[]> {
    return sql(this.server.url, text);
  }

  /** The effect of all handlers. */
  async sell(
    client: pg.PoolClient | pg.Pool,
    ...items: string[]
  ): Promise<void> {
    await client.query(
      `insert into ${this.name} select unnest($1::text[])`,
      [items],
    );
  }

  /** Returns the committed effects. */
  async sold(): Promise<string> {
    const rows = await this.sql(`select item from ${this.name} order by 1`);
    return rows.map(({ item }) => item).join(" ");
  }

  /** Returns true if a statement waits for a lock. */
  async isBlocked(): Promise<boolean> {
    return (await this.sql("select from pg_locks where not granted")).length >
      0;
  }

  /** Fires the timers with these delays now. */
  hurry(...delays: number[]): void {
    for (const [fire, delay] of [...this.#timers]) {
      if (delays.includes(delay)) fire();
    }
  }

  /** Fires the timers with a delay now, and lets their callbacks see that much time as passed. */
  hurryAfter(delay: number): void {
    const { now } = this.#clock;
    Object.assign(this.#clock, { now: () => now() + delay });
    this.hurry(delay);
    Object.assign(this.#clock, { now });
  }

  /** Makes all receipts older, and resolves to the number that a sweep leaves. */
  async sweepAfter(hours: number): Promise<number> {
    await this.sql(`update ${this.schema}.effects set hour = hour - ${hours}`);
    const planned = (): (() => void)[] =>
      [...this.#timers].filter(([, delay]) => delay === 600_000)
        .map(([fire]) => fire);
    const before = planned();
    this.hurry(60_000, 600_000);
    await eventually(() => planned().some((one) => !before.includes(one)));
    return (await this.sql(`select from ${this.schema}.effects`)).length;
  }

  /** Lets the database look as if it had restarted. */
  async replaceInstance(): Promise<void> {
    await this.sql(
      `update ${this.schema}.instance set started = 'epoch'; update ${this.schema}.instance set xid = xmin::text`,
    );
  }

  /** Loses all transactions of `once`, as a failover can, and waits until the node uses the next instance. */
  async loseEffects(): Promise<void> {
    const { instance } = this.backend;
    const { number } = instance;
    await this.sql(
      `delete from ${this.name}; delete from ${this.schema}.effects`,
    );
    await this.replaceInstance();
    await eventually(async () => {
      await this.backend.outbox.backlogs().catch(() => {});
      return instance.number > number;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { open } of this.#gates) open();
    await this.node[Symbol.asyncDispose]();
    for (const pool of [this.pool, ...this.#pools]) await pool.end();
  }
}
