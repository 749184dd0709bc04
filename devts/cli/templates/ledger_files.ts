/** The files that the template `ledger` shares with the examples. A test compares them. */

/** The definitions and their `mount`, by their paths in a project and in `examples/apps/`. */
export const LEDGER_FILES: Readonly<Record<string, string>> = {
  "ledger.ts": `/**
 * A ledger: accounts with a history, transfers, events, and totals in SQL. Each booking takes
 * effect exactly once in all of them, whenever a server crashes. \`ledger/\` has the definitions.
 *
 * @module
 */
import type { Node } from "@devts/devts";
import { mount } from "@devts/devts/define";
import { accounts, events } from "./ledger/accounts.ts";
import { createTotals, type Database, totals } from "./ledger/totals.ts";

/** Mounts the ledger on a node. With the database of its storage, it also keeps \`totals\`. */
export async function useLedger(node: Node, db?: Database) {
  if (db) await createTotals(db);
  const app = db
    ? mount(node, { accounts, events, totals }, { env: { db } })
    : { ...mount(node, { accounts, events }), totals: null };

  /** Waits until all that these accounts have booked has arrived. Name a payer before its payee. */
  async function settled(...keys: string[]): Promise<void> {
    const signal = AbortSignal.timeout(30_000);
    for (const key of keys) await app.accounts.delivered(key, { signal });
    await app.totals?.caughtUp({ signal });
  }

  return { ...app, settled };
}
`,
  "ledger/accounts.ts":
    `/** Accounts with a balance and a history. A method that throws changes nothing. */
import { define, DefinedLogObject } from "@devts/devts/define";

/** A line in the history of an account. Money that leaves it is negative. */
export interface Entry {
  readonly cents: number;
  readonly note: string;
}

export class Account extends DefinedLogObject<Entry> {
  balance(): number {
    return this.store.get<number>("balance") ?? 0;
  }

  /** Pays money in or out. The balance, the history and the event commit together. */
  book(cents: number, note: string): void {
    const balance = this.balance() + cents;
    if (!Number.isSafeInteger(cents)) throw new RangeError("not whole cents");
    if (balance < 0) throw new RangeError("not enough money");
    this.store.set("balance", balance);
    this.log.append({ cents, note });
    this.publish(events, { cents, note }, { key: this.key });
  }

  transfer(to: string, cents: number, note: string): void {
    if (cents <= 0) throw new RangeError("not a positive amount");
    this.book(-cents, note);
    this.publish(accounts.at(to)).book(cents, note); // a durable call
  }

  /** Deletes the history and the totals. The topic drops its events after \`maxAge\`. */
  erase(): void {
    if (this.balance() > 0) throw new RangeError("the account has money");
    this.store.clear();
    this.publish(events, "erased", { key: this.key });
  }
}

export const accounts = define.objects("accounts", Account);

export const events = define.topic<Entry | "erased">("events", {
  maxAge: 7 * 86_400_000,
});
`,
  "ledger/totals.ts":
    `/** A SQL table with what each account has received and spent. */
import { define } from "@devts/devts/define";
import { events } from "./accounts.ts";

/** A pool of \`pg\`, a PGlite, or a transaction of either. */
export interface Database {
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
}

/** Counts each event once. After a crash, \`unseen\` leaves out those that are already counted. */
export const totals = define.withEnv<{ db: Database }>().batchConsumer(
  "totals",
  () => events,
  (_, { env, once }) =>
    once(env.db, async (tx: Database, unseen) => {
      for (const { key, data } of unseen) {
        if (data === "erased") {
          await tx.query("delete from totals where account = $1", [key]);
          continue;
        }
        await tx.query(
          \`insert into totals as t values ($1, $2, $3) on conflict (account)
           do update set received = t.received + $2, spent = t.spent + $3\`,
          [key, Math.max(data.cents, 0), Math.max(-data.cents, 0)],
        );
      }
    }),
);

export async function createTotals(db: Database): Promise<void> {
  await db.query(\`do $$ begin
    perform pg_advisory_xact_lock(1); -- servers may start at the same time
    create table if not exists totals (
      account text primary key, received bigint not null, spent bigint not null
    );
  end $$\`);
}

/** Returns the rows. Their sums are strings, as \`pg\` and PGlite parse a \`bigint\` differently. */
export async function readTotals(db: Database): Promise<unknown[]> {
  const { rows } = await db.query(
    "select account, received::text, spent::text from totals order by account",
  );
  return rows;
}
`,
};

/** The text of `examples/marketplace/db/pglite.ts`. */
export const PGLITE_FILE =
  `/** Opens PGlite, a PostgreSQL that runs inside this process, for development. */
import { mkdir, readdir, rename, rm } from "node:fs/promises";
import process from "node:process";
import { DatabaseSync } from "node:sqlite";
import { PGlite } from "@electric-sql/pglite";

/** Opens or creates the database in a folder. Rejects if another process has it open. */
export async function openPglite(folder: string): Promise<PGlite> {
  await mkdir(folder, { recursive: true });
  lock(folder);
  const [data, draft] = [\`\${folder}/pgdata\`, \`\${folder}/pgdata.new\`];
  if (!(await readdir(folder)).includes("pgdata")) {
    // This takes seconds, and an interrupted start must not leave half a database.
    await rm(draft, { recursive: true, force: true });
    await (await PGlite.create(draft)).close();
    await rename(draft, data);
  }
  return await PGlite.create(data);
}

/**
 * PGlite does not lock its folder, and two processes would overwrite each other's commits.
 * SQLite provides a file lock in all runtimes, which also ends if the process is killed.
 */
function lock(folder: string): void {
  const file = new DatabaseSync(\`\${folder}/lock\`);
  try {
    file.exec("begin exclusive");
  } catch (cause) {
    throw new Error(
      \`Cannot lock "\${folder}": only one process can use PGlite. Stop the other one, or set DATABASE_URL\`,
      { cause },
    );
  }
  // Without this reference, the garbage collector would release the lock.
  process.on("exit", () => file.close());
}
`;
