/**
 * A shop with `once`, durable calls, `step.call`, a log and compacted topics, for this version and the one before. Its
 * arguments are the URL of the database, `old` or `new`, and its role: an `owner` has keys and runs the steps, and a
 * `worker` runs the jobs and the consumer.
 */
import process from "node:process";
// @ts-types="@types/pg"
import pg from "pg";
import { createNode, exitOnSignal } from "@devts/devts";
import {
  type Effects,
  jobs,
  PermanentError,
  RetryLater,
} from "@devts/devts/jobs";
import { LogObject, type LogObjects, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { type Topic, topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { answerCommands } from "./feature_commands.ts";

const [url = "", version = "", role] = process.argv.slice(2);
const pool = new pg.Pool({ connectionString: url });
const storage = postgres(url, { callOnly: role === "worker" });
const node = createNode({ cluster: "shop", storage, logLevel: "warn" });

/** Inserts a fee once, and is repeated until the test has approved that. Resolves to the version that inserted it. */
async function charge(
  what: string,
  { once, publish }: Effects,
): Promise<string> {
  const by = await once(pool, async (tx) => {
    await tx.query("insert into fees values ($1, $2)", [what, version]);
    return version;
  });
  const approved = "select from fees where what = $1 and is_approved";
  if ((await pool.query(approved, [what])).rowCount === 0) {
    throw new RetryLater(2_000);
  }
  publish(accounts.get("bank"), "book", what);
  return by;
}

class Account extends LogObject<string> {
  pay(): void {
    this.publish(accounts.get("bank"), "book", `method ${this.key}`);
    this.publish(sales, this.key, { key: this.key });
  }
  book(entry: string): void {
    this.log.append(entry);
  }
  owner(): string {
    return version;
  }
}

const accounts: LogObjects<Account> = node.use("accounts", objects(Account));
const sales = node.use("sales", topic<string>());
const labels = node.use("labels", jobs<string, string>());
const parcels = node.use(
  "parcels",
  workflow((step, id: string) =>
    step.do("pack", (context) => id ? charge(`child ${id}`, context) : refuse())
  ),
);
const orders = node.use(
  "orders",
  workflow(async (step, id: string) => {
    await step.call("pay", accounts.get(id), "pay");
    const [own, job, child, ...refusals] = await Promise.all([
      step.do("fee", (context) => charge(`step ${id}`, context)),
      step.call("label", labels, id),
      step.call("ship", parcels, id),
      step.call("no label", labels, "").catch(({ message }: Error) => message),
      step.call("no parcel", parcels, "").catch(({ message }: Error) =>
        message
      ),
    ]);
    return { step: own, job, child, refusals };
  }),
);

function refuse(): never {
  throw new PermanentError("no address");
}

/** Returns a topic that only the workers of one version ask their owner to compact. */
function pricesOf(name: string): Topic<string> {
  const asks = role === "worker" && name === version;
  return node.use(
    `${name}-prices`,
    topic<string>(asks ? { compact: true, maxAge: 1_000 } : {}),
  );
}
const prices = { old: pricesOf("old"), new: pricesOf("new") };

if (role === "worker") {
  labels.work((id, context) => id ? charge(`job ${id}`, context) : refuse());
  sales.consume("fees", (id, context) => charge(`message ${id}`, context));
}
exitOnSignal(node);
await node.start({ listen: "tcp://127.0.0.1:0" });

await answerCommands({
  accounts,
  orders,
  oldPrices: prices.old,
  newPrices: prices.new,
  program: {
    hasShare: () =>
      [accounts, orders, parcels].every(({ counters }) =>
        counters.ownedPartitions > counters.partitions / 4
      ),
    async view(name: keyof typeof prices): Promise<unknown> {
      using view = await prices[name].view();
      return [...view.values()];
    },
  },
});
await Promise.all([node.close(), pool.end()]);
