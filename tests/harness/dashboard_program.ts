/** A server with 30 failed jobs, dead letters and runs, which also runs on the previous release. A line of input makes it answer with its address. */
import { createInterface } from "node:readline";
import process from "node:process";
import { createNode } from "@devts/devts";
import { jobs, PermanentError } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";

const PERSON = new Map([["email", "ada@example.com"]]);

class Order extends KeyedObject {
  place(): void {
    this.store.set("stage", "placed");
  }
}

function fail(): never {
  throw new PermanentError("no mailbox");
}

const node = createNode({
  cluster: "shop",
  logLevel: "none",
  storage: memoryStorage(),
});
const orders = node.use("orders", objects(Order));
const mails = node.use("mails", jobs<number>());
const sales = node.use("sales", topic<number>());
const checkout = node.use(
  "checkout",
  workflow((step, _: unknown) => step.do("mail", fail), {
    labels: () => ({ shop: "tea" }),
  }),
);
mails.work(fail);
sales.consume("audit", fail);
await node.start({ listen: "tcp://127.0.0.1:0" });
await orders.get("o1").place();
await Promise.all(Array.from({ length: 30 }, async (_, n) => {
  await sales.publish(n);
  await Promise.allSettled([
    mails.add(n, { id: `o${n}` }).then((id) => mails.result(id)),
    checkout.start(PERSON, { id: `o${n}` }).then((id) => checkout.result(id)),
  ]);
}));

for await (const _ of createInterface({ input: process.stdin })) {
  process.stdout.write(`${JSON.stringify({ result: node.addresses[0] })}\n`);
}
