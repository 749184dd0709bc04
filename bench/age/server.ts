// deno-lint-ignore-file no-console -- answers the benchmark

/** A server of the benchmark of large data: `server.ts PLACE`, with the URL of PostgreSQL or the path of a file. */
import process from "node:process";
import { createInterface } from "node:readline";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { workflow } from "@devts/devts/workflows";
import { inParallel } from "@devts/node/internal";
import { ORIGINALS } from "./copies.ts";

/** Number of concurrent calls. */
const CALLERS = 256;
/** Number of accounts that a probe reads, so that it reaches most partitions. */
const PROBED = 500;

class Account extends KeyedObject {
  open(n: number): void {
    this.store.set("owner", {
      name: `Customer ${n}`,
      mail: `${n}@example.com`,
    });
    this.store.set("balance", n % ORIGINALS);
  }
  balance(): number | undefined {
    return this.store.get("balance");
  }
}

const [place = ""] = process.argv.slice(2);
const { error } = console;
const node = createNode({
  cluster: "shop",
  storage: place.startsWith("postgres:") ? postgres(place) : sqlite(place),
  logger: { debug() {}, info() {}, warn: error, error },
});
const accounts = node.use("accounts", objects(Account));
const orders = node.use(
  "orders",
  workflow(async (step, n: number) => {
    await step.do("reserve", () => n);
    await step.do("charge", () => `payment-${n}`);
    if (staysOpen(n)) await step.waitFor("delivered");
  }),
);
await node.start({ listen: "tcp://127.0.0.1:0" });

function staysOpen(n: number): boolean {
  return n % 3 === 0;
}

function forRange(
  from: number,
  to: number,
  work: (n: number) => Promise<unknown>,
): Promise<void> {
  return inParallel(
    Array.from({ length: to - from }, (_, n) => from + n),
    CALLERS,
    async (n) => void await work(n),
  );
}

async function countOf(
  items: AsyncIterable<unknown>,
  max = Infinity,
): Promise<number> {
  let count = 0;
  for await (const _ of items) if (++count >= max) break;
  return count;
}

const COMMANDS: Record<string, (...args: number[]) => unknown> = {
  address: () => node.addresses[0],
  partitions: () => accounts.counters.ownedPartitions,
  addObjects: (from, to) =>
    forRange(from, to, (n) => accounts.get(`account-${n}`).open(n)),
  addRuns: (from, to) =>
    forRange(from, to, async (n) => {
      const id = await orders.start(n, { id: `order-${n}` });
      if (!staysOpen(n)) await orders.result(id);
    }),
  probe: (count) =>
    forRange(0, PROBED, async (at) => {
      const n = Math.floor(at * count / PROBED);
      if (await accounts.get(`account-${n}`).balance() !== n % ORIGINALS) {
        throw new Error(`account ${n} is wrong`);
      }
      if (at < 50 && !await orders.get(`order-${at}`)) {
        throw new Error(`order ${at} is missing`);
      }
    }),
  firstRuns: (count) => countOf(orders.list("done"), count),
  runs: async () =>
    await countOf(orders.list("done")) + await countOf(orders.list("running")),
  keys: () => countOf(accounts.keys()),
  drain: () => node.drain(),
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args }: { id: number; verb: string; args: number[] } = JSON
    .parse(line);
  Promise.resolve(COMMANDS[verb]?.(...args)).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
