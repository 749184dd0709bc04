/**
 * A server with objects, a queue, a topic and a workflow, for this release and the previous one. Its argument is the
 * JSON of its {@linkcode Settings}. It answers the commands of `feature_commands.ts` also while it starts.
 */
import process from "node:process";
import { createNode, exitOnSignal, nodeReport } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { answerCommands } from "./feature_commands.ts";

export interface Settings {
  readonly id: string;
  readonly cluster: string;
  /** Is in each result. An `old` server never finishes work whose name is "slow". */
  readonly age: "old" | "new";
  /** The URL of the database, or the path of a file. */
  readonly place: string;
  readonly voters?: readonly string[];
  /** The URL of a NATS server, which then replaces the cluster port. */
  readonly nats?: string;
  readonly listen?: string;
  readonly join?: readonly string[];
  readonly postgres?: { readonly callOnly?: true; readonly relay?: true };
}

const { id, cluster, age, place, voters, listen, join = [], ...rest }:
  Settings = JSON.parse(process.argv[2] ?? "");
const log = (line: string): void => void process.stderr.write(`${line}\n`);
const node = createNode({
  cluster,
  id,
  insecure: true,
  logger: { debug() {}, info: log, warn: log, error: log },
  storage: place.startsWith("postgres")
    ? postgres(place, rest.postgres)
    : sqlite(place),
  ...voters && { voters },
  ...rest.nats && {
    router: (await import("@devts/devts/routing/nats")).natsRouter({
      cluster,
      servers: rest.nats,
    }),
  },
});

async function work(kind: string, name: string): Promise<string> {
  log(`starts the ${kind} ${name}`);
  if (age === "old" && name === "slow") await new Promise(() => {});
  return `${name} by ${age}`;
}

class Room extends KeyedObject {
  say(line: string): string[] {
    this.store.append("line/", line);
    return this.lines();
  }
  lines(): string[] {
    return this.store.list("line/");
  }
}

const options = { timeout: 120_000 };
const rooms = node.use("rooms", objects(Room, options));
const mails = node.use(
  "mails",
  jobs<string, string>({ ...options, lease: 5_000 }),
);
const sales = node.use("sales", topic<string>(options));
const orders = node.use(
  "orders",
  workflow(async (step, name: string) => {
    const first = await step.do("first", () => work("step", name));
    await step.waitFor("go");
    return [first, await step.do("second", () => age)];
  }, options),
);
mails.work((name) => work("job", name), { concurrency: 4 });
sales.consume("billing", async (name, { publish }) => {
  publish(rooms.get("billed"), "say", await work("message", name));
}, { from: "start" });
exitOnSignal(node, { timeout: 3_000 });
const started = node.start({ ...listen && { listen }, join });
started.catch(() => {});

await answerCommands({
  hall: rooms.get("hall"),
  billed: rooms.get("billed"),
  mails,
  sales,
  orders,
  program: { started: () => started, state: () => nodeReport(node).state },
});
await node.close();
