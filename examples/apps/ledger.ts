/**
 * A ledger: accounts with a history, transfers, events, and totals in SQL. Each booking takes
 * effect exactly once in all of them, whenever a server crashes. `ledger/` has the definitions.
 *
 * @module
 */
import type { Node } from "@devts/devts";
import { mount } from "@devts/devts/define";
import { accounts, events } from "./ledger/accounts.ts";
import { createTotals, type Database, totals } from "./ledger/totals.ts";

/** Mounts the ledger on a node. With the database of its storage, it also keeps `totals`. */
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
