/** What the orders of `_bank_program.ts` must leave in its books, and the audit that compares the two. */
import { isDeepStrictEqual } from "node:util";
import type { Entry } from "../../examples/tests/_ledger.ts";

export const ACCOUNTS = Array.from({ length: 12 }, (_, n) => `account ${n}`);
/** The first entry of each account. It covers all transfers. */
export const OPENING: Entry = { cents: 1e9, note: "opening" };

/** Money on its way. Its note, such as `fee 17`, has the number of its order. Only the audit compares notes. */
export interface Transfer extends Entry {
  readonly from: string;
  readonly to: string;
}

/**
 * A client orders a `transfer` by a call, or a `payout` by a job. For each transfer, a consumer takes a `fee`, and
 * adds the job of a `bonus`.
 */
export type Kind = "transfer" | "payout" | "fee" | "bonus";

/** Returns what a client asks for with an order. */
export function kindOf(order: number): Kind {
  return order % 3 === 0 ? "payout" : "transfer";
}

/** Returns a transfer of an order. Accounts pay each other in cycles, and also themselves. */
export function transferOf(kind: Kind, order: number): Transfer {
  const at = (n: number): string => ACCOUNTS[n % ACCOUNTS.length] ?? "";
  return {
    from: at(order + kind.length),
    to: at(Math.floor(order / 5)),
    cents: 1 + order % 97,
    note: `${kind} ${order}`,
  };
}

/** All that the bank has stored. */
export interface Books {
  readonly accounts: readonly {
    readonly key: string;
    readonly balance: number;
    readonly log: readonly Entry[];
    readonly events: readonly unknown[];
  }[];
  /** The notes that the handlers of jobs and messages have sent to the journal. */
  readonly journal: readonly string[];
  /** The calls of the ring that did not follow the one before. */
  readonly missteps: readonly string[];
  /** The tables, or `null` on SQLite. */
  readonly sql: {
    readonly totals: Readonly<Record<string, readonly number[]>>;
    readonly payouts: readonly string[];
  } | null;
}

/**
 * Returns what is wrong. An order that was acknowledged, or has left an entry, must have each of its effects once.
 *
 * @param undone The orders that a restore may have undone. The table of payouts keeps their rows.
 */
export function faultsOf(
  { accounts, journal, missteps, sql }: Books,
  acknowledged: Iterable<number>,
  undone: ReadonlySet<number>,
): string[] {
  const orderOf = (note: string): number => Number(note.split(" ")[1]);
  const orders = new Set(acknowledged);
  for (const { note } of accounts.flatMap(({ log }) => log)) {
    if (note !== OPENING.note) orders.add(orderOf(note));
  }
  const transfers = [...orders].flatMap((order) => {
    const kinds: Kind[] = kindOf(order) === "payout"
      ? ["payout"]
      : ["transfer", "fee", "bonus"];
    return kinds.map((kind) => transferOf(kind, order));
  });
  const notes = transfers.map(({ note }) => note);
  const line = (key: string, { cents, note }: Entry): string =>
    `${note} (${cents} at ${key})`;

  const faults = missteps.map((one) => `ring: ${one}`);
  const money = sum(accounts.map(({ balance }) => balance - OPENING.cents));
  if (money !== 0) faults.push(`money: the total is off by ${money}`);
  for (const { key, balance, log, events } of accounts) {
    const amounts = log.map(({ cents }) => cents);
    if (balance !== sum(amounts)) faults.push(`balance: ${key} is not its log`);
    if (!isDeepStrictEqual(events, log)) {
      faults.push(`topic: ${key} has ${events.length} of ${log.length} events`);
    }
    const totals = [1, -1].map((sign) =>
      sum(amounts.map((cents) => Math.max(sign * cents, 0)))
    );
    if (sql && !isDeepStrictEqual(sql.totals[key], totals)) {
      faults.push(`totals: ${key} has ${sql.totals[key]}, not ${totals}`);
    }
  }
  return faults.concat(
    differences(
      "log",
      accounts.flatMap(({ key, log }) => log.map((one) => line(key, one))),
      transfers.flatMap(({ from, to, cents, note }) => [
        line(from, { cents: -cents, note }),
        line(to, { cents, note }),
      ]).concat(ACCOUNTS.map((key) => line(key, OPENING))),
    ),
    differences("journal", journal, notes.filter((n) => !/^transfer/.test(n))),
    sql === null ? [] : differences(
      "payouts",
      sql.payouts.filter((note) =>
        orders.has(orderOf(note)) || !undone.has(orderOf(note))
      ),
      notes.filter((note) => /^payout/.test(note)),
    ),
  );
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}

function differences(
  book: string,
  found: readonly string[],
  expected: readonly string[],
): string[] {
  const surplus = new Map(expected.map((line) => [line, -1]));
  for (const line of found) surplus.set(line, (surplus.get(line) ?? 0) + 1);
  return [...surplus].filter(([, count]) => count !== 0).map(([line, count]) =>
    `${book}: ${count < 0 ? "lacks" : "has an extra"} ${line}`
  );
}
