// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server that publishes, reads and consumes one topic, and sells seats from an object. It appends all that it sees
 * to a journal that all servers share, and takes the commands of `command_process.ts`.
 */
import { appendFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { faults } from "@devts/devts/plugins/faults";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";

const [run = "", journal = "", secret = "", place = "", id, ...seeds] = process
  .argv
  .slice(2);
const network = faults();
const node = createNode({
  cluster: "shop",
  secret,
  plugins: [network.plugin],
  ...id
    ? { id, storage: sqlite(place), voters: ["a", "b", "c"] }
    : { storage: postgres(place) },
});
const patient = { timeout: 300_000 };
const events = node.use(
  "events",
  topic<[name: string, pad: string]>({ lease: 3_000, ...patient }),
);

class Concert extends KeyedObject {
  buy(): string {
    const seat = (this.store.get<number>("sold") ?? 0) + 1;
    this.store.set("sold", seat);
    this.publish(events, [`seat/${seat}`, ""], { key: "seats" });
    return `seat/${seat}`;
  }
}
const concert = node.use("concerts", objects(Concert, patient)).get("tonight");

function note(...fields: readonly unknown[]): void {
  appendFileSync(journal, `${[run, ...fields].join(" ")}\n`);
}

let isLoaded = true;
let published = 0;

async function publish(): Promise<void> {
  const count = Math.random() < 0.03 ? 50 : 1 + Math.floor(4 * Math.random());
  const inputs = Array.from({ length: count }, () => ({
    key: `k${Math.floor(20 * Math.random())}`,
    data: [`${run}/${++published}`, "x".repeat(3_000)] as [string, string],
  }));
  const positions = await events.publishMany(inputs);
  inputs.forEach(({ data }, i) => note("published", positions[i], data[0]));
}

async function repeat(work: () => Promise<void>): Promise<void> {
  for (; isLoaded; await sleep(50)) await work();
}

async function follow(): Promise<void> {
  for await (const { position, data } of events.read()) {
    note("read", position, data[0]);
  }
}

events.consume("index", async ([name], { position, key }) => {
  note("began", position, name);
  if (Math.random() < 0.2) await sleep(5);
  if (Math.random() < 0.02) throw new Error("chance");
  note("handled", position, name, key);
}, { attempts: Infinity, backoff: 20, concurrency: 4 });
follow();

const address = await node.listen("tcp://127.0.0.1:0");
const load = Promise.all([
  node.start(seeds.length > 0 ? { join: seeds } : {}),
  repeat(publish),
  repeat(publish),
  repeat(async () => note("sold", -1, await concert.buy())),
]);

const COMMANDS: Readonly<Record<string, () => unknown>> = {
  address: () => address,
  isOwner: () => events.counters.ownedPartitions > 0,
  cut() {
    network.set({ refuse: 1, cut: 1 });
    network.cut();
  },
  heal: () => network.set({ refuse: 0, cut: 0 }),
  async unload() {
    isLoaded = false;
    await load;
  },
  async state() {
    const { end, consumers } = await events.stats();
    return [end, consumers[0]?.lag];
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
