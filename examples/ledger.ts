/**
 * A ledger: accounts with a history, transfers, events, and totals in SQL. Each booking takes
 * effect exactly once in all of them, whenever a server crashes. The totals need `pg`.
 *
 * @module
 */
import type { Node } from "@devts/devts";
import { LogObject, objects } from "@devts/devts/objects";
import { topic } from "@devts/devts/topics";
// @ts-types="@types/pg"
import type pg from "pg";

/** A line in the history of an account. Money that leaves it is negative. */
export interface Entry {
  readonly cents: number;
  readonly note: string;
}

/** Adds the ledger to a node. With the database of its storage, it also keeps `totals`. */
export async function useLedger(node: Node, db?: pg.Pool) {
  class Account extends LogObject<Entry> {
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
      this.store.transaction(() => {
        this.book(-cents, note);
        this.publish(accounts.get(to), "book", cents, note); // a durable call
      });
    }

    /** Deletes the history and the totals. The topic drops its events after `maxAge`. */
    erase(): void {
      if (this.balance() > 0) throw new RangeError("the account has money");
      this.store.clear();
      this.publish(events, "erased", { key: this.key });
    }
  }

  await db?.query(`
    select pg_advisory_xact_lock(1); -- servers may start at the same time
    create table if not exists totals (
      account text primary key, received bigint not null, spent bigint not null
    )`);

  const accounts = node.use("accounts", objects(Account));
  const events = node.use(
    "events",
    topic<Entry | "erased">({ maxAge: 7 * 86_400_000 }),
  );

  if (db) {
    events.consumeBatches(
      "totals",
      (_, { once }) =>
        once(db, async (tx, unseen) => {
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
      { attempts: Infinity },
    ); // an erasure must not overtake an entry
  }

  /** Waits until all that these accounts have booked has arrived. Name a payer before its payee. */
  async function settled(...keys: string[]): Promise<void> {
    const signal = AbortSignal.timeout(30_000);
    for (const key of keys) await accounts.delivered(key, { signal });
    if (db) await events.consumer("totals").caughtUp({ signal });
  }

  return { accounts, events, settled };
}
