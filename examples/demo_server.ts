/**
 * A server of the ticket shop. `demo.ts` starts three, and kills one.
 *
 * @module
 */
import process from "node:process";
import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { map } from "@devts/devts/state";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";

/** The events between the servers and `demo.ts`. */
export interface Events {
  started(pid: number): void;
  price(concert: string): number | undefined;
  order(customer: string): void;
  owner(): string;
  count(): { seats: number; runs: number };
}

const [id = "", folder = "", entry = ""] = Deno.args;

// An object lives on one server at a time, so no seat is sold twice.
class Concert extends KeyedObject {
  buy(): number {
    const seat = this.sold() + 1;
    this.publish(sales, seat); // an event, if and only if this commits
    this.store.set("sold", seat);
    return seat;
  }
  sold(): number {
    return this.store.get<number>("sold") ?? 0;
  }
  owner(): string {
    return node.id;
  }
}

// If its server dies, a run continues on another one. It buys no second seat, and adds no second mail.
const purchase = workflow(async (step, customer: string) => {
  const seat = await step.call("buy", concerts.get("friday"), "buy");
  await step.do(
    "mail",
    ({ publish }) => publish(mails, `${customer} has seat ${seat}`),
  );
});

const node = createNode<Events>({
  cluster: "demo",
  id,
  storage: sqlite(`${folder}/${id}.db`),
  voters: ["a", "b", "c"],
  logLevel: "error",
});
const prices = node.use("prices", map<number>());
const concerts = node.use("concerts", objects(Concert));
const sales = node.use("sales", topic<number>());
const mails = node.use("mails", jobs<string>());
const purchases = node.use("purchases", purchase);
inspect(node); // reports to the dashboard

// Its input ends with demo.ts, even if that is killed.
process.stdin.on("end", () => process.exit()).resume();
await node.start({ listen: "tcp://127.0.0.1:0", join: [entry] });

// Handlers run at least once. These are idempotent: a repetition writes the same file.
mails.work((text, { identity }) =>
  Deno.writeTextFile(`${folder}/mails/${identity}`, text)
);
sales.consume(
  "report",
  (seat, { identity }) =>
    Deno.writeTextFile(`${folder}/events/${identity}`, `seat ${seat} is sold`),
);

node.on("price", (concert) => prices.get(concert));
node.on("order", async (customer) => {
  await purchases.result(await purchases.start(customer, { id: customer }));
}, { group: "counters" });
node.on("owner", () => concerts.get("friday").owner());
node.on("count", async () => ({
  seats: await concerts.get("friday").sold(),
  runs: (await Array.fromAsync(purchases.list("done"))).length,
}));
await node.ready({ handles: "started" });
await node.emit("started", process.pid);
