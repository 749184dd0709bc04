/** A SQL table with what each account has received and spent. */
import { define } from "@devts/devts/define";
import { events } from "./accounts.ts";

/** A pool of `pg`, a PGlite, or a transaction of either. */
export interface Database {
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
}

/** Counts each event once. After a crash, `unseen` leaves out those that are already counted. */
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
          `insert into totals as t values ($1, $2, $3) on conflict (account)
           do update set received = t.received + $2, spent = t.spent + $3`,
          [key, Math.max(data.cents, 0), Math.max(-data.cents, 0)],
        );
      }
    }),
);

export async function createTotals(db: Database): Promise<void> {
  await db.query(`do $$ begin
    perform pg_advisory_xact_lock(1); -- servers may start at the same time
    create table if not exists totals (
      account text primary key, received bigint not null, spent bigint not null
    );
  end $$`);
}

/** Returns the rows. Their sums are strings, as `pg` and PGlite parse a `bigint` differently. */
export async function readTotals(db: Database): Promise<unknown[]> {
  const { rows } = await db.query(
    "select account, received::text, spent::text from totals order by account",
  );
  return rows;
}
