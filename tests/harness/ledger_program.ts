// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A bank. A run of a workflow debits an account, which publishes an event. Its consumer credits another account, and
 * tells the run. Its arguments are a path or a URL, and a schema. It takes the commands of `command_process.ts`.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode } from "@devts/devts";
import { coordination } from "@devts/devts/coordination";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { type RunFilter, workflow } from "@devts/devts/workflows";

const ACCOUNTS = Array.from({ length: 12 }, (_, n) => `account ${n}`);

interface Transfer {
  readonly id: string;
  readonly from: string;
  readonly to: string;
  readonly cents: number;
}

/** Its methods are not idempotent: only the results of their calls keep a retry from booking twice. */
class Account extends KeyedObject {
  debit(transfer: Transfer): void {
    this.store.append("out/", transfer.cents);
    this.publish(events, transfer, { key: this.key });
  }
  credit(cents: number): void {
    this.store.append("in/", cents);
  }
  entries(side: "in/" | "out/"): number[] {
    return this.store.list<number>(side);
  }
}

const [place = "", schema] = process.argv.slice(2);
const storage = schema ? postgres(place, { schema }) : sqlite(place);
const node = createNode({ cluster: "bank", storage, logLevel: "error" });
const accounts = node.use("accounts", objects(Account));
const numbers = node.use("numbers", coordination());
const events = node.use("events", topic<Transfer>({ lease: 3_000 }));
const transfers = node.use(
  "transfers",
  workflow(async (step, transfer: Transfer) => {
    const { id, from } = transfer;
    await step.do(
      "debit",
      () => accounts.get(from, { idempotencyKey: `out ${id}` }).debit(transfer),
    );
    await step.waitFor("credited");
  }),
);
events.consume("settle", async ({ id, to, cents }) => {
  await accounts.get(to, { idempotencyKey: `in ${id}` }).credit(cents);
  await transfers.send(id, "credited", null, { id });
}, { attempts: Infinity, concurrency: 8 });
await node.start({ listen: "tcp://127.0.0.1:0" });

const started: string[] = [];

async function load(): Promise<void> {
  for (;;) {
    const n = await numbers.add("transfer", 1) ?? 0;
    const [from = "", to = ""] = [n, 5 * n + 1].map((at) => ACCOUNTS[at % 12]);
    const id = String(n);
    await transfers.start({ id, from, to, cents: 1 + n % 97 }, { id });
    started.push(id);
    await sleep(20);
  }
}

async function entries(side: "in/" | "out/"): Promise<number[]> {
  const all = ACCOUNTS.map((key) => accounts.get(key).entries(side));
  return (await Promise.all(all)).flat();
}

function runs(filter: RunFilter): Promise<string[]> {
  return Array.fromAsync(transfers.list(filter), ({ id }) => id);
}

const COMMANDS: Readonly<Record<string, () => unknown>> = {
  address: () => node.addresses[0],
  load() {
    // A call fails if the other server is killed during it, or if the cluster is frozen.
    Promise.allSettled([load(), load()]);
  },
  started: () => started,
  async audit() {
    const [debits, credits] = [await entries("out/"), await entries("in/")];
    const done = (await runs("done")).length;
    const sum = (all: number[]): number => all.reduce((a, b) => a + b, 0);
    return {
      balance: sum(credits) - sum(debits),
      debits: debits.length,
      credits: credits.length,
      events: (await events.stats()).end,
      runs: done,
      open: (await runs("running")).length,
    };
  },
  done: () => runs("done"),
  last: async () => (await numbers.get<number>("transfer")).value,
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb } = JSON.parse(line);
  Promise.resolve(COMMANDS[verb]?.()).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
