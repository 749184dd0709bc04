// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server with steps, jobs, messages and methods, which note each of their starts in a file. Its argument is the JSON
 * of its {@linkcode Settings}. It takes the commands of `command_process.ts`.
 */
import { appendFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode, exitOnSignal } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";

export interface Settings {
  readonly secret: string;
  readonly url: string;
  /** Path of the file with a line for each start of a handler, such as `job 7`. */
  readonly ledger: string;
  readonly callOnly: boolean;
}

/** Time limit of a drain, and of a call, in ms. */
const DRAIN = 60_000;
const CALL = 120_000;
/** Pause between two rounds of traffic, in ms. */
const PACE = 200;

const { secret, url, ledger, callOnly }: Settings = JSON.parse(
  process.argv[2] ?? "",
);
const storage = postgres(url, { callOnly });
const node = createNode({ cluster: "shop", secret, storage });

/** Has an effect, and takes up to 1 s. Every fifth one takes 5 s. */
function work(kind: string, n: number): Promise<void> {
  appendFileSync(ledger, `${kind} ${n}\n`);
  return sleep(n % 5 === 0 ? 5_000 : 1_000 * Math.random());
}

class Card extends KeyedObject {
  async charge(n: number): Promise<void> {
    await work("method", n);
    this.store.set("last", n);
  }
}

const options = { timeout: CALL };
const cards = node.use("cards", objects(Card, options));
const mails = node.use("mails", jobs<number>(options));
const events = node.use("events", topic<number>(options));
const orders = node.use(
  "orders",
  workflow(async (step, n: number) => {
    await step.do("charge", () => work("step", n));
    await step.do("ship", () => work("last step", n));
  }, options),
);
if (!callOnly) {
  mails.work((n) => work("job", n), { concurrency: 50 });
  events.consume("all", (n) => work("message", n), { concurrency: 50 });
}
exitOnSignal(node, { timeout: DRAIN });
await node.start({ listen: "tcp://127.0.0.1:0" });

const rounds: Promise<unknown>[] = [];
const errors: string[] = [];
let traffic: ReturnType<typeof setInterval> | undefined;

/** Adds one of each kind, and resolves once the method and the run have ended. */
function round(n: number): Promise<unknown> {
  return Promise.all([
    cards.get(`card ${n}`).charge(n),
    mails.add(n),
    events.publish(n, { key: `${n}` }),
    orders.start(n).then((id) => orders.result(id)),
  ]).catch((error) => errors.push(String(error)));
}

const COMMANDS: Readonly<Record<string, () => unknown>> = {
  ready: () => true,
  load() {
    traffic = setInterval(() => rounds.push(round(rounds.length)), PACE);
  },
  /** Ends the traffic, and waits until all work is done. */
  async finish() {
    clearInterval(traffic);
    await Promise.all(rounds);
    for (;;) {
      const { waiting, running } = await mails.counts();
      const [consumer] = (await events.stats()).consumers;
      if (waiting + running === 0 && consumer?.lag === 0) break;
      await sleep(PACE);
    }
    return { rounds: rounds.length, errors };
  },
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb } = JSON.parse(line);
  Promise.resolve(COMMANDS[verb]?.()).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
