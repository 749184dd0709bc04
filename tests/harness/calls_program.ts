/** A bank that also runs on released versions. As a program, it repeats a call, finishes the waiting job, and exits. */
import { createNode, type Node } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";

/** Returns the features of a server. While `isBroken` returns true, deposits of 13 throw. */
export function bankOf(file: string, isBroken: () => boolean) {
  const storage = sqlite(file);
  const node: Node = createNode({ cluster: "bank", storage, logLevel: "none" });
  class Account extends KeyedObject {
    pay(to: string): void {
      this.publish(accounts.get(to), "deposit", 13);
    }
    deposit(amount: number): void {
      if (amount === 13 && isBroken()) throw new Error("unlucky");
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

if (import.meta.main) {
  const [file = "", idempotencyKey = "", label = ""] = Deno.args;
  const { node, accounts, payouts, events, labels } = bankOf(file, () => false);
  await node.start({ listen: "tcp://127.0.0.1:0" });
  await accounts.get("ada", { idempotencyKey }).deposit(1);
  await Promise.all([payouts.add("", { delay: 1e9 }), events.publish("")]);
  labels.work((text) => `${text} by the old server`);
  await labels.result(label);
  await node.close();
}
