/** The template `ledger`: accounts with transfers and histories, and their totals in SQL. */
import { CLUSTER_FILE, SERVERS } from "./servers.ts";
import type { Template } from "./template.ts";

/** A ledger. Its `ledger.ts` is the one in `examples/`. */
export const LEDGER: Template = {
  about: "a ledger with transfers, histories, and totals in SQL",
  start: `In another terminal, pay in, transfer, read, pay out and erase:

\`\`\`sh
curl -X POST "http://127.0.0.1:8000/ada?cents=500&note=salary"
curl -X POST "http://127.0.0.1:8000/ada?cents=200&note=rent&to=bob"
curl http://127.0.0.1:8000/bob
curl -X POST "http://127.0.0.1:8000/bob?cents=-200&note=cash"
curl -X DELETE http://127.0.0.1:8000/bob
\`\`\`

With \`DATABASE_URL\`, http://127.0.0.1:8000 shows the totals in SQL.`,
  servers: SERVERS,
  importsPg: true,
  files: {
    "cluster.ts": CLUSTER_FILE,
    "ledger.ts": `/**
 * A ledger: accounts with a history, transfers, events, and totals in SQL. Each booking takes
 * effect exactly once in all of them, whenever a server crashes. The totals need \`pg\`.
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

/** Adds the ledger to a node. With the database of its storage, it also keeps \`totals\`. */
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

    /** Deletes the history and the totals. The topic drops its events after \`maxAge\`. */
    erase(): void {
      if (this.balance() > 0) throw new RangeError("the account has money");
      this.store.clear();
      this.publish(events, "erased", { key: this.key });
    }
  }

  await db?.query(\`
    select pg_advisory_xact_lock(1); -- servers may start at the same time
    create table if not exists totals (
      account text primary key, received bigint not null, spent bigint not null
    )\`);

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
              \`insert into totals as t values ($1, $2, $3) on conflict (account)
             do update set received = t.received + $2, spent = t.spent + $3\`,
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
`,
    "main.ts": `import { createServer } from "node:http";
import process from "node:process";
// @ts-types="@types/pg"
import pg from "pg";
import { node, start } from "./cluster.ts";
import { useLedger } from "./ledger.ts";

const url = process.env.DATABASE_URL;
const db = url ? new pg.Pool({ connectionString: url }) : undefined;
db?.on("error", console.warn);
const { accounts, settled } = await useLedger(node, db);

// Everybody may use every account. Check the logged-in user here.
async function answer(method: string, path: string): Promise<unknown> {
  const { pathname, searchParams: query } = new URL(path, "http://localhost");
  const key = pathname.slice(1);
  if (key === "") {
    const totals = await db?.query("select * from totals order by account");
    return totals?.rows ?? "The totals need DATABASE_URL";
  }
  const account = accounts.get(key);
  const [cents, note] = [Number(query.get("cents")), query.get("note") ?? ""];
  const to = query.get("to");
  if (method === "POST" && to) {
    await account.transfer(to, cents, note);
    await settled(key, to); // so that the client's next request sees it
  } else if (method === "POST" || method === "DELETE") {
    await (method === "POST" ? account.book(cents, note) : account.erase());
    await settled(key);
  }
  const entries = accounts.read(key, { follow: false });
  const history = await Array.fromAsync(entries, ({ data }) => data);
  return { balance: await account.balance(), history };
}

const port = Number(process.env.PORT ?? process.argv[2] ?? 8000);
await start();
createServer(async ({ method = "", url = "" }, response) => {
  const body = await answer(method, url).catch((error) => {
    response.statusCode = error.name === "RangeError" ? 400 : 500;
    if (error.name === "RangeError") return error.message;
    console.error(error);
    return "The request may or may not take effect";
  });
  response.setHeader("content-type", "application/json");
  response.end(JSON.stringify(body));
}).listen(port, process.env.HOST ?? "127.0.0.1");
console.log(\`Keeps accounts at http://127.0.0.1:\${port}\`);
`,
    "ledger_test.ts": `import assert from "node:assert/strict";
import { test } from "node:test";
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { useLedger } from "./ledger.ts";

test("a transfer moves money that the payer has", async () => {
  const storage = memoryStorage();
  const node = createNode({ cluster: "test", storage, logLevel: "none" });
  const { accounts, settled } = await useLedger(node);
  const ada = accounts.get("ada");
  await ada.book(500, "salary");
  await ada.transfer("bob", 200, "rent");
  await assert.rejects(ada.transfer("bob", 301, "car"), /not enough money/);
  await settled("ada");
  assert.equal(await ada.balance(), 300);
  assert.equal(await accounts.get("bob").balance(), 200);
  await node.close();
});
`,
  },
};
