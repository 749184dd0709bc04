/** An application with a feature of each kind. Contains no tests. */
import {
  internalObjects,
  labelRulesOf,
} from "../../node/objects/tests/_internals.ts";
import type { Node } from "@devts/node";
import { jobs } from "@devts/devts/jobs";
import { LogObject } from "@devts/devts/objects";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";

/** Is in all data, so that a test can search a storage for what is left. */
export const SECRET = "ada@example.com";

const LABELS = labelRulesOf({ labels: () => ({ owner: SECRET }) });

export class Account extends LogObject<string> {
  deposit(entries = 1): number {
    for (let n = 0; n < entries; n++) this.log.append(SECRET);
    this.store.set("entries", entries);
    this.setAlarm(Date.UTC(2100, 0));
    return this.log.end;
  }
  override onAlarm(): void {}
  fence(): number {
    return this.token;
  }
  /** Publishes to a queue, of which `publish` reads only the name. */
  mail(name: string): void {
    Reflect.apply(this.publish, this, [{ name }, SECRET]);
  }
}

/** Returns functions that add the features to a node. */
export function shopOf(node: Node) {
  const mails = () => node.use("mails", jobs<string, void>({ maxJobs: 2 }));
  return {
    mails,
    accounts: (name = "accounts") =>
      node.use(
        name,
        internalObjects(
          Account,
          {},
          { partitions: 4 },
          undefined,
          name === "accounts" ? LABELS : null,
        ),
      ),
    clicks: () => node.use("clicks", topic<string>()),
    orders: (queue: ReturnType<typeof mails>) =>
      node.use(
        "orders",
        workflow((step, to: string) => step.call("mail", queue, to)),
      ),
  };
}
