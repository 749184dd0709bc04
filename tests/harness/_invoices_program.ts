// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server whose jobs, messages and steps each write an invoice with `once`, and publish an item of each kind inside
 * it. Its argument is the URL of the database. It takes the commands of `command_process.ts`.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode } from "@devts/devts";
import { type Effects, jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
// @ts-types="@types/pg"
import pg from "pg";

const url = process.argv[2] ?? "";
const PATIENT = { lease: 3_000, attempts: Infinity, backoff: 50 };
/** `true` while each handler hangs after its commit. */
let isTrapping = false;
const trapped: string[] = [];

class Journal extends KeyedObject {
  add(id: string): void {
    this.store.append("id/", id);
  }
  ids(): string[] {
    return this.store.list("id/");
  }
}

const db = new pg.Pool({ connectionString: url }).on("error", () => {});
const node = createNode({
  cluster: "shop",
  logLevel: "error",
  storage: postgres(url),
});
const journals = node.use("journals", objects(Journal));
// It has no workers, so its jobs stay.
const mails = node.use("mails", jobs<string>());
const news = node.use("news", topic<string>());
const visits = node.use(
  "visits",
  workflow<string, void>(async (step, id) => {
    await step.waitFor("paid");
    await step.do(
      "note",
      ({ publish }) => publish(journals.get("visits"), "add", id),
    );
  }, PATIENT),
);

async function bill(id: string, { once, publish }: Effects): Promise<void> {
  await once(db, async (tx) => {
    await tx.query("insert into invoices values ($1)", [id]);
    publish(mails, id);
    publish(news, id);
    publish(journals.get("calls"), "add", id);
    publish(visits, id, { id });
    publish(visits, null, { id, message: "paid" });
  });
  if (isTrapping) await new Promise(() => trapped.push(id));
  // Cancels and kills should often fall between the commit and the end.
  await sleep(100 * Math.random());
  if (!id.startsWith("step")) publish(journals.get("after"), "add", id);
}

const bills = node.use("bills", jobs<string>(PATIENT));
const orders = node.use("orders", topic<string>({ lease: PATIENT.lease }));
const checkouts = node.use(
  "checkouts",
  workflow<string, void>(
    (step, id) => step.do("bill", (context) => bill(id, context)),
    PATIENT,
  ),
);
bills.work(bill);
orders.consume("bill", bill);
const consumer = orders.consumer("bill");
await node.start({ listen: "tcp://127.0.0.1:0" });

const COMMANDS: Readonly<Record<string, (...args: string[]) => unknown>> = {
  ready: () => true,
  async submit(id) {
    if (id.startsWith("job")) await bills.add(id, { id });
    else if (id.startsWith("step")) await checkouts.start(id, { id });
    else await orders.publish(id, { id });
  },
  async stop(id, how) {
    if (id.startsWith("message")) await consumer.seek("end");
    else if (how === "replace" && id.startsWith("job")) {
      await bills.add(`${id} again`, { id, replace: true });
    } else {
      const feature = id.startsWith("job") ? bills : checkouts;
      await feature[how === "remove" ? "remove" : "cancel"](id);
    }
  },
  trap: () => isTrapping = true,
  trapped: () => trapped,
  /** Retries what is shown as unfinished, and resolves to its number. */
  repair: async () => await bills.retryAll() + await consumer.retry(),
  async isIdle() {
    const { waiting, running } = await bills.counts();
    const { consumers } = await orders.stats();
    const open = await Array.fromAsync(checkouts.list("running"));
    return waiting + running + open.length === 0 && consumers[0]?.lag === 0;
  },
  async items() {
    const dataOf = ({ data }: { readonly data: unknown }): unknown => data;
    return {
      mails: await Array.fromAsync(mails.list("waiting"), dataOf),
      news: await Array.fromAsync(news.read({ follow: false }), dataOf),
      calls: await journals.get("calls").ids(),
      visits: await journals.get("visits").ids(),
      after: await journals.get("after").ids(),
    };
  },
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args } = JSON.parse(line);
  Promise.resolve(COMMANDS[verb]?.(...args)).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
process.exit();
