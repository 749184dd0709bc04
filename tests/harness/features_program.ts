/**
 * A node with objects, a queue, a topic and a workflow on PostgreSQL, for this version and the one before. Its
 * arguments are the URL of the database, a name, and its role: an `owner` has all keys and runs the steps, and a
 * `worker` runs the jobs and the consumer. Each result has the name of the node that made it. It takes the commands
 * of `command_process.ts`.
 */
import process from "node:process";
import { createNode, exitOnSignal } from "@devts/devts";
import { jobs, PermanentError, RetryLater } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { answerCommands } from "./feature_commands.ts";

const [url = "", name = "", role] = process.argv.slice(2);
const storage = postgres(url, { callOnly: role === "worker" });
const node = createNode({ cluster: "shop", storage, logLevel: "warn" });
const ratePerKey = { limit: 100, window: 1_000 };
const mails = node.use(
  "mails",
  jobs<string, string>({ backoff: 10, ratePerKey }),
);
const orders = node.use("orders", topic<string>());
const flows = node.use(
  "flows",
  workflow(async (step, _input: string) => {
    const first = await step.do("first", () => name);
    await step.waitFor("go");
    return [first, await step.do("second", () => name)];
  }),
);

class Concert extends KeyedObject {
  buy(id: string): void {
    this.publish(mails, "plain", { id });
    this.publish(orders, id);
  }
}
const concerts = node.use("concerts", objects(Concert));

const consumed: string[] = [];
if (role === "worker") {
  const failed = new Set<string>();
  const isFirst = (id: string): boolean => !failed.has(id) && !!failed.add(id);
  mails.work((kind, { id, attempt }) => {
    if (kind === "flaky" && isFirst(id)) throw new Error("again");
    if (kind === "busy" && isFirst(id)) throw new RetryLater(10);
    if (kind === "broken" && isFirst(id)) throw new PermanentError("broken");
    return `${name} ${attempt}`;
  });
  orders.consume("billing", (text, { position }) => {
    if (text === "flaky" && isFirst(`at ${position}`)) throw new Error("again");
    consumed.push(text);
  }, { backoff: 10 });
}
exitOnSignal(node);
await node.start({ listen: "tcp://127.0.0.1:0" });

const FEATURES: Readonly<Record<string, object>> = {
  mails,
  orders,
  flows,
  concert: concerts.get("opera"),
  program: { consumed: () => consumed },
};
await answerCommands(FEATURES);
await node.close();
