/**
 * The application whose data is in `testdata/logs_1`. While 0.6.0 wrote that, deposits to the account "closed" and the
 * step "fragile" threw, and each handler that calls `fee` hung after its commit. Here they all succeed.
 */
import { Buffer } from "node:buffer";
// @ts-types="@types/pg"
import type pg from "pg";
import { createNode } from "@devts/devts";
import { jobs, type Once } from "@devts/devts/jobs";
import { LogObject, objects } from "@devts/devts/objects";
import type { Storage } from "@devts/devts/storage";
import { topic } from "@devts/devts/topics";
import { type Step, workflow } from "@devts/devts/workflows";
import { propertiesOf } from "@devts/node/internal";
import { CENTURY, RICH } from "./_stored.ts";

/** Data that releases before 0.6.0 did not keep as it is. */
export const EXACT = { file: Buffer.from("tea"), gaps: [1, undefined, 3] };
const KEPT = { attempts: 1, keep: CENTURY, keepFailed: CENTURY };

class Account extends LogObject<unknown> {
  book(entry: unknown): number {
    return this.log.append(entry);
  }
  deposit(cents: number): number {
    this.store.append("deposit/", cents);
    return this.deposits().length;
  }
  deposits(): number[] {
    return this.store.list("deposit/");
  }
  withdrawAll(): number[] {
    const all = this.deposits();
    this.store.clear();
    return all;
  }
  kept(): unknown {
    return this.store.get("exact");
  }
}

/** A running server of the application. */
export type Server = Awaited<ReturnType<typeof start>>;

/** Starts a server. With a pool, its handlers use `once`. */
export async function start(storage: Storage, pool?: pg.Pool) {
  const node = createNode({ cluster: "compat", logLevel: "none", storage });
  /** The steps and the SQL that this server has run, instead of reading their stored results. */
  const executed: string[] = [];
  const noting = (what: string) => (): unknown => void executed.push(what);
  const fee = async (what: string, once: Once): Promise<unknown> =>
    pool && await once(pool, async (tx) => {
      executed.push(`sql/${what}`);
      await tx.query("insert into fees (what) values ($1)", [what]);
    });

  async function parcel(step: Step, name: string): Promise<string> {
    try {
      if (name === "failed") await step.do("fragile", noting("failed/fragile"));
      return `${name}: ${(await step.waitFor("delivered"))?.data}`;
    } catch (error) {
      if (name === "cancelled") {
        await step.shielded.call(
          "refund",
          accounts.get("refunds"),
          "deposit",
          1,
        );
      }
      throw error;
    }
  }
  async function order(step: Step, name: string): Promise<unknown> {
    const paid = await step.call(
      "pay",
      accounts.get(`order ${name}`),
      "deposit",
      5,
    );
    const [label, parcel] = await Promise.all([
      step.call("label", labels, name),
      step.call("ship", parcels, name, { id: name, timeout: CENTURY / 2 }),
    ]);
    return { paid, label, parcel };
  }
  async function signup(step: Step, name: string): Promise<boolean> {
    const isNew = step.patched("verify");
    if (isNew) await step.do("verify", noting(`${name}/verify`));
    await step.waitFor("go");
    return isNew;
  }
  async function review(step: Step): Promise<unknown> {
    const first = await Promise.race([
      step.waitFor("ok"),
      step.sleep("day", 1).then(() => "no answer"),
    ]);
    step.progress({ percent: 50, at: RICH.at });
    const vote = await step.waitFor(["yes", "no"]);
    return [first, vote?.name, (await step.waitFor("ok"))?.data];
  }
  async function values(step: Step): Promise<unknown> {
    const result = await step.do("unusual", noting("values/unusual"));
    const error = await step.do("declined", noting("values/declined")).catch(
      fieldsOf,
    );
    await step.do("gift", noting("values/gift"));
    await step.waitFor("go");
    return { result: plain(result), error };
  }
  function bill(step: Step): Promise<unknown> {
    return step.do("bill", async ({ id, once }) => [
      await accounts.get("billed", { idempotencyKey: id }).deposit(9),
      await fee("step", once),
    ]);
  }

  const accounts = node.use("accounts", objects(Account));
  const labels = node.use("labels", jobs<string, string>(KEPT));
  const parcels = node.use("parcels", workflow(parcel, KEPT));
  const server = {
    ...{ node, pool, executed, fee, accounts, labels, parcels },
    orders: node.use("orders", workflow(order, KEPT)),
    signups: node.use("signups", workflow(signup, KEPT)),
    reviews: node.use("reviews", workflow(review, KEPT)),
    values: node.use("values", workflow(values, KEPT)),
    bills: node.use("bills", workflow(bill, KEPT)),
    prices: node.use(
      "prices",
      topic<number>({ compact: true, maxAge: CENTURY / 2 }),
    ),
    sales: node.use("sales", topic<unknown>({ maxAge: Infinity })),
    fees: node.use("fees", jobs<unknown, unknown>(KEPT)),
    tasks: node.use("tasks", jobs<string, unknown>(KEPT)),
    reminders: node.use("reminders", jobs<number, number>(KEPT)),
    [Symbol.asyncDispose]: () => node.close(),
  };
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return server;
}

/** Returns what the stored copy of an error has. */
export function fieldsOf(error: unknown): unknown {
  const { name, message, code, status, declineCode, cause } = propertiesOf(
    error,
  );
  const inner = propertiesOf(cause);
  return {
    ...{ name, message, code, status, declineCode },
    isError: error instanceof Error,
    cause: [inner.name, inner.message],
  };
}

/** Returns all that the stored copy of a converted result has, as plain data. */
export function plain(stored: unknown): unknown {
  const { url, money, rows, error, file, gaps } = propertiesOf(stored);
  let client: unknown;
  try {
    client = propertiesOf(money)._client;
  } catch {
    client = "throws";
  }
  return {
    ...{ url, client, file, gaps },
    money: { ...propertiesOf(money) },
    rows: Array.isArray(rows) && [...rows],
    count: propertiesOf(rows).count,
    error: fieldsOf(error),
  };
}
