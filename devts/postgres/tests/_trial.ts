/** An application whose jobs call `once` with one library. This also runs in Node.js and Bun. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { createNode } from "@devts/devts";
import {
  jobs,
  type Once,
  type OnceOptions,
  RetryLater,
} from "@devts/devts/jobs";
import { postgres, type PostgresClient } from "@devts/devts/storage/postgres";
import { memory } from "@devts/devts/transport/memory";
import { DatabaseAddress } from "../_proxy.ts";
import type { Connect, Connected, Settings, Tx } from "./_libraries.ts";

/** The library and the database of a trial. */
export interface Setup {
  readonly name: string;
  readonly connect: Connect;
  /** The URL of the database, and that of a pooler in front of it, if there is one. */
  readonly url: string;
  readonly poolerUrl?: string | undefined;
  /** A PGlite, which takes the place of both. */
  readonly lite?: Admin & PostgresClient;
  /** The storage, if it has a planted fault. */
  readonly postgres?: typeof postgres;
}

interface Admin {
  query(text: string): Promise<{ rows: Record<string, unknown>[] }>;
}

/** Publishes an empty job with an id. */
type Mark = (id: string) => void;

/** A call of `once`, in a job with one attempt. */
export interface Call {
  readonly result: Promise<unknown>;
  /** Cancels the job, and resolves once its signal has aborted. */
  abort(): Promise<void>;
}

/** Waits for a condition, for at least `time` ms. It counts its own pauses, so a stall of the machine takes none of that. */
export async function until(
  condition: () => unknown,
  time = 60_000,
): Promise<void> {
  for (let left = time; !await condition(); left -= 20) {
    assert(left > 0, `It does not hold after ${time} ms: ${condition}`);
    await sleep(20);
  }
}

export class Trial {
  readonly setup: Setup;
  readonly warnings: string[] = [];
  readonly errors: string[] = [];
  readonly node;
  /** Ends the functions that hang. */
  readonly closing = Promise.withResolvers<void>();
  /** Number of jobs that have not called `once` yet. */
  unstarted = 0;
  /** The address through which the library connects. */
  readonly address: DatabaseAddress;
  readonly #admin: Admin;
  readonly #queue;
  readonly #handlers:
    ((once: Once, signal: AbortSignal, mark: Mark) => Promise<unknown>)[] = [];
  #library: Connected;

  private constructor(
    setup: Setup,
    address: DatabaseAddress,
    library: Connected,
  ) {
    const { url, poolerUrl, lite } = this.setup = setup;
    const warn = (line: string): void => void this.warnings.push(line);
    this.address = address;
    this.#admin = lite ?? new pg.Pool({ connectionString: url });
    this.#library = library;
    this.node = createNode({
      cluster: crypto.randomUUID(),
      storage: (setup.postgres ?? postgres)(lite ?? poolerUrl ?? url),
      transport: memory(),
      logger: {
        debug() {},
        info() {},
        warn,
        error: (line) => void this.errors.push(line),
      },
    });
    this.#queue = this.node.use(
      "calls",
      jobs<number>({ attempts: 1, lease: 500_000 }),
    );
    this.#queue.work(async (index, { once, signal, publish }) => {
      const mark: Mark = (id) => void publish(this.#queue, -1, { id });
      await this.#handlers[index]?.(once, signal, mark).catch(() => {});
    }, { concurrency: 100 });
  }

  static async start(setup: Setup): Promise<Trial> {
    const url = setup.poolerUrl ?? setup.url;
    const address = await DatabaseAddress.of({
      url,
      port: Number(new URL(url).port),
    });
    const library = await setup.connect(
      { connectionString: address.url, max: 3 },
      Boolean(setup.poolerUrl),
    );
    const trial = new Trial(setup, address, library);
    await trial.sql(`do $$ begin
      if to_regrole('tenant') is not null then return; end if;
      create role tenant;
      create table sales (item text primary key);
      grant all on sales to tenant;
      create function at_commit() returns trigger language plpgsql as $f$ begin
        if new.item = 'tenant' and current_user <> 'tenant' then raise 'the role has changed'; end if;
        if new.item = 'conflict' then raise serialization_failure; end if;
        return null;
      end $f$;
      create constraint trigger at_commit after insert on sales initially deferred for each row execute function at_commit();
    end $$`);
    await trial.node.start();
    return trial;
  }

  get library(): Connected {
    return this.#library;
  }

  /** Replaces the pool, and empties the table. */
  async reset(settings: Partial<Settings> = {}): Promise<void> {
    await this.#library.close();
    this.#library = await this.setup.connect({
      connectionString: this.address.url,
      max: 3,
      ...settings,
    }, Boolean(this.setup.poolerUrl));
    await this.sql("delete from sales");
  }

  async sql(text: string): Promise<Record<string, unknown>[]> {
    return (await this.#admin.query(text)).rows;
  }

  /** Returns the committed items, once each statement of the application has ended. */
  async sold(): Promise<string> {
    // This follows the statements that the library has queued. It fails if a scenario has just cut its connection.
    await this.library.onPool("select 1").then(null, () => {});
    await until(async () => await this.open() === 0, 2_000);
    const rows = await this.sql("select item from sales order by 1");
    return rows.map(({ item }) => item).join(" ");
  }

  /** Returns the number of backends that run a statement of a test, or wait in a transaction. */
  async open(
    condition =
      "state like 'idle in%' or state = 'active' and query ~ 'sales|pg_sleep|[.]effect'",
  ): Promise<number> {
    return (await this.sql(
      `select pid from pg_stat_activity where pid <> pg_backend_pid() and (${condition})`,
    )).length;
  }

  /** Resolves to true if the job of a {@linkcode Mark} has arrived. */
  async hasMark(id: string): Promise<boolean> {
    return await this.#queue.get(id) !== null;
  }

  /** Resolves once some backends sleep. */
  sleeping(count = 1): Promise<void> {
    return until(async () =>
      await this.open("wait_event = 'PgSleep'") >= count
    );
  }

  call(
    work: (tx: Tx) => unknown,
    { runTimeout, ...options }: OnceOptions & { runTimeout?: number } = {},
  ): Call {
    return this.job(
      (once) => this.library.transact(once, work, options),
      runTimeout,
    );
  }

  /** Runs a handler that calls `once` with any database. After a conflict, the result is that of its next run. */
  job(handler: (once: Once, mark: Mark) => unknown, runTimeout?: number): Call {
    const { promise: result, resolve } = Promise.withResolvers<unknown>();
    let signal: AbortSignal | undefined;
    const count = this.#handlers.push(async (once, given, mark) => {
      if (!signal) this.unstarted--;
      signal = given;
      const run = Promise.try(handler, once, mark);
      if (await run.then(() => null, (error) => error) instanceof RetryLater) {
        return;
      }
      resolve(run);
      await result;
    });
    this.unstarted++;
    const id = this.#queue.add(count - 1, runTimeout ? { runTimeout } : {});
    return {
      result,
      abort: async () => {
        await until(() => signal);
        await this.#queue.cancel(await id);
        await until(() => signal?.aborted);
      },
    };
  }

  async close(): Promise<void> {
    // A planted fault can leave transactions behind.
    await this.sql(`select pg_terminate_backend(pid) from pg_stat_activity
      where pid <> pg_backend_pid() and (state like 'idle in%' or wait_event = 'PgSleep')`);
    this.closing.resolve();
    await this.node.close();
    await this.#library.close();
    await this.address[Symbol.asyncDispose]();
    if (this.#admin instanceof pg.Pool) await this.#admin.end();
  }
}
