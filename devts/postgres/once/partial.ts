/**
 * If the function of `once` commits by itself, its receipts commit too. If it then fails, its work is **partial**, and a
 * retry would skip the rest. So those receipts get empty notes, which no result has, and fail each later attempt.
 */
import { PartialWork } from "@devts/node/internal";
import { call, type Database } from "../database.ts";
import { string } from "../results.ts";
import { type EffectSql, RECEIPTS, type Receipts } from "./effect_sql.ts";

/** Resolves to the result of `pg_xact_status`, or to `"unknown"`. */
export async function statusOf(
  database: Database,
  { instance, id }: { readonly instance: number; readonly id: string },
): Promise<string> {
  try {
    const status = await database.read(
      `select to_json(pg_xact_status('${id}'))::text`,
      string,
    );
    if (status !== "committed") return status;
    // A failover can reuse the id, and any call notices one.
    await database.once(call("find_effects", { ids: "{}" }, RECEIPTS));
    return database.instance.number === instance ? status : "unknown";
  } catch {
    // The attempt reports its own failure, and the storage the outage.
    return "unknown";
  }
}

/** @throws {PartialWork} If one of the receipts is marked. */
export function checkWhole(sql: EffectSql, receipts: Receipts): void {
  const marked = receipts.find(([, , notes]) => notes?.length === 0);
  if (marked) throw partialError(sql, marked[0]);
}

/** Returns the error for the work with a marked receipt. */
export function partialError(
  { table }: EffectSql,
  id: string,
  options?: ErrorOptions,
): PartialWork {
  return new PartialWork(
    `Cannot finish once(): its function has sent a COMMIT of its own and then failed, so only a part of its work may be stored. Use a savepoint there. Complete that work by hand, and before a retry, run: update ${table} set notes = null where id = '${id}'`,
    options,
  );
}

/** Returns the error for a function that went on after its own rollback. */
export function outsideError(cause: unknown): PartialWork {
  return new PartialWork(
    "Cannot finish once(): its work has ended the transaction with a ROLLBACK, so any later statements have committed by themselves. Use a savepoint there, and undo those statements before a retry",
    { cause },
  );
}
