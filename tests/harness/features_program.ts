// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A node with objects, a queue, a topic and a workflow on PostgreSQL, for this version and the one before. Its
 * arguments are the URL of the database, a name, and its role: an `owner` has all keys and runs the steps, and a
 * `worker` runs the jobs and the consumer. Each result has the name of the node that made it. It takes the commands
 * of `command_process.ts`.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { createNode, exitOnSignal } from "@devts/devts";
import { jobs, PermanentError, RetryLater } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";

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

/** Calls a method such as `mails.add`. An iterable result becomes an array. */
async function call(verb: string, args: readonly unknown[]): Promise<unknown> {
  const [feature = "", method = ""] = verb.split(".");
  const target = FEATURES[feature] ?? {};
  const result: unknown = await Reflect.get(target, method).apply(target, args);
  return isIterable(result) ? await Array.fromAsync(result) : result;
}

function isIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === "object" && value !== null &&
    Symbol.asyncIterator in value;
}

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args } = JSON.parse(line);
  call(verb, args).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
