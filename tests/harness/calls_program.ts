/**
 * A bank that also runs on released versions. As a program with only a file, it leaves stuck calls and a waiting run, and
 * prints two ids. With those as further arguments, it repeats the call of the run, and finishes its job.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { createNode, type Node } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { type Workflow, workflow } from "@devts/devts/workflows";

/** Returns the features of a server. If it `isBroken`, deposits of 13 throw. */
export function bankOf(file: string, isBroken: boolean) {
  const storage = sqlite(file);
  const node: Node = createNode({ cluster: "bank", storage, logLevel: "none" });
  class Account extends KeyedObject {
    pay(to: string): void {
      this.publish(accounts.get(to), "deposit", 13);
    }
    deposit(amount: number): void {
      if (amount === 13 && isBroken) throw new Error("unlucky");
      this.store.append("entry/", amount);
    }
    entries(): number[] {
      return this.store.list("entry/");
    }
  }
  const accounts = node.use("accounts", objects(Account));
  const payouts = node.use("payouts", jobs<string>());
  const events = node.use("events", topic<string>());
  const labels = node.use("labels", jobs<string, string>());
  return { node, accounts, payouts, events, labels };
}

type Bank = ReturnType<typeof bankOf>;

/** Adds a workflow that calls an account and a job. `onPay` gets the idempotency key of the first. */
export function ordersOf(
  { node, accounts, labels }: Bank,
  onPay: (key: string) => void = () => {},
): Workflow<void, string> {
  return node.use(
    "orders",
    workflow(async (step) => {
      await step.do("pay", ({ id }) => {
        onPay(id);
        return accounts.get("ada", { idempotencyKey: id }).deposit(1);
      });
      return await step.call("label", labels, "tea");
    }),
  );
}

/** Resolves to the idempotency key of the run's call, and the id of its job. */
async function getStuck(bank: Bank): Promise<string[]> {
  const { node, accounts, payouts, events, labels } = bank;
  let key = "";
  const orders = ordersOf(bank, (id) => key = id);
  await node.start({ listen: "tcp://127.0.0.1:0" });
  payouts.work((to, { publish }) => publish(accounts.get(to), "deposit", 13));
  await events.consume("pay", (to, { publish }) => {
    if (to) publish(accounts.get(to), "deposit", 13);
  }).ready;
  await accounts.get("ada").pay("bob");
  await Promise.all([payouts.add("bob"), events.publish("bob")]);
  await orders.start(undefined, { id: "one" });
  for (;; await sleep(20)) {
    const label = (await orders.get("one"))?.steps[1]?.child?.id;
    const stuck = payouts.counters.stuckItems + events.counters.stuckItems;
    if (label && stuck === 2 && await labels.get(label)) return [key, label];
  }
}

async function goOn(
  { node, accounts, payouts, events, labels }: Bank,
  idempotencyKey: string,
  label: string,
): Promise<void> {
  await node.start({ listen: "tcp://127.0.0.1:0" });
  await accounts.get("ada", { idempotencyKey }).deposit(1);
  await Promise.all([payouts.add("", { delay: 1e9 }), events.publish("")]);
  labels.work((text) => `${text} by the old server`);
  await labels.result(label);
}

if (import.meta.main) {
  const [file = "", key, label = ""] = Deno.args;
  const bank = bankOf(file, key === undefined);
  if (key !== undefined) await goOn(bank, key, label);
  // deno-lint-ignore no-console -- the result
  else console.log(JSON.stringify(await getStuck(bank)));
  await bank.node.close();
}
