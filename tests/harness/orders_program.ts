// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server with orders that await a method, a job and a run for each parcel, and with gifts whose child awaits a
 * printer that is out of order. Its arguments are the URL of the database,
 * the secret and its role: `old`, `patched` or `web`. It takes the commands of `command_process.ts`.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { createNode, exitOnSignal } from "@devts/devts";
import { backup, restore } from "@devts/devts/backup";
import { jobs, PermanentError } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import {
  type RunFilter,
  type Step,
  workflow,
  type WorkflowError,
} from "@devts/devts/workflows";

const [url = "", secret = "", role] = process.argv.slice(2);
const storage = postgres(url, { callOnly: role === "web" });
const node = createNode({ cluster: "shop", secret, storage });

/** The effects of one order. */
class Account extends KeyedObject {
  add(entry: string): void {
    this.store.append("entry/", entry);
  }
  entries(): string[] {
    return this.store.list("entry/");
  }
}

const accounts = node.use("accounts", objects(Account));
const checks = node.use("checks", jobs<string>());
const parcels = node.use(
  "parcels",
  workflow(async (step, order: string) => {
    await step.do("book", async ({ publish }) => {
      publish(accounts.get(order), "add", "book");
      await sleep(500 * Math.random());
      if (step.runId.endsWith("heavy b")) throw new PermanentError("too heavy");
    });
    try {
      await step.waitFor("delivered");
    } catch (error) {
      await step.shielded.call("recall", accounts.get(order), "add", "recall");
      throw error;
    }
  }),
);
const orders = node.use(
  "orders",
  workflow(async (step) => {
    const [order, account] = [step.runId, accounts.get(step.runId)];
    const vote = await step.waitFor(["approved", "rejected"]);
    if (vote?.name !== "approved") return 0;
    if (role === "patched" && step.patched("fraud")) {
      await step.call("check", checks, order);
    }
    await step.call("pay", account, "add", "pay");
    const ends = await Promise.allSettled(
      parcelsOf(order).map((id) => step.call(id, parcels, order, { id })),
    );
    const lost = ends.filter(({ status }) => status === "rejected").length;
    if (lost > 0) {
      await step.shielded.call("refund", account, "add", `refund ${lost}`);
    }
    return ends.length - lost;
  }),
);
const cards = node.use("cards", jobs<string>({ attempts: 1 }));
const wrappings = node.use(
  "wrappings",
  workflow((step, gift: string) =>
    undoneAtCancel(step, gift, "unwrap", step.call("print", cards, gift))
  ),
);
const gifts = node.use(
  "gifts",
  workflow(async (step) => {
    const gift = step.runId;
    await step.call("pay", accounts.get(gift), "add", "pay");
    await undoneAtCancel(
      step,
      gift,
      "refund",
      step.call("wrap", wrappings, gift),
    );
    await step.call("send", accounts.get(gift), "add", "send");
  }),
);
if (role !== "web") {
  cards.work(async (id, { publish }) => {
    const repairs = await accounts.get("printer").entries();
    if (repairs.length === 0) throw new Error("the printer is out of order");
    await sleep(100 * Math.random());
    publish(accounts.get(id), "add", "print");
  });
  checks.work((id, { publish }) => publish(accounts.get(id), "add", "check"));
}
exitOnSignal(node);
await node.start({ listen: "tcp://127.0.0.1:0" });

/** Awaits some work, and compensates only for a cancel, so that a failure waits for a retry. */
async function undoneAtCancel(
  step: Step,
  id: string,
  undo: string,
  work: Promise<unknown>,
): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (error instanceof Error && error.name === "AbortError") {
      await step.shielded.call(undo, accounts.get(id), "add", undo);
    }
    throw error;
  }
}

function parcelsOf(order: string): [string, string] {
  return [`${order} a`, `${order} b`];
}

function reasonOf(error: WorkflowError): string {
  return error.reason ?? String(error);
}

/** Returns a command that does something for each of its arguments. */
function each(act: (id: string) => unknown): (...ids: string[]) => unknown {
  return (...ids) => Promise.all(ids.map(act));
}

/** Resolves once the parcels of some orders wait for their delivery, or have ended. */
async function booked(...orders: string[]): Promise<void> {
  for (const id of orders.flatMap(parcelsOf)) {
    while (!(await parcels.get(id))?.steps[0]?.ended) await sleep(100);
  }
}

const COMMANDS: Readonly<Record<string, (...args: string[]) => unknown>> = {
  start: each((id) => orders.start(undefined, { id })),
  vote: each((id) =>
    orders.send(id, id.endsWith("rejected") ? "rejected" : "approved")
  ),
  booked,
  deliver: each(async (id) => {
    const [first, second] = parcelsOf(id);
    await parcels.send(first, "delivered");
    if (!id.endsWith("cancelled")) return parcels.send(second, "delivered");
    await parcels.result(first);
    await orders.cancel(id);
  }),
  end: each(async (id) => {
    const result = await orders.result(id).catch(reasonOf);
    return `${result}: ${(await accounts.get(id).entries()).toSorted()}`;
  }),
  give: each((id) => gifts.start(undefined, { id })),
  withdraw: each((id) => gifts.cancel(id)),
  async reprint() {
    await accounts.get("printer").add("repair");
    return await cards.retryAll();
  },
  given: (state, ...ids) =>
    Promise.all(ids.map(async (id) => {
      while ((await gifts.get(id))?.state !== state) await sleep(200);
      const entries = (): Promise<string[]> => accounts.get(id).entries();
      if (state !== "done") return (await entries()).join();
      // What the job publishes is independent of the run, so it can arrive last.
      while (!(await entries()).includes("print")) await sleep(200);
      const [first, ...later] = await entries();
      return [first, ...later.toSorted()].join();
    })),
  // The test names a state.
  parcels: async (state) =>
    (await Array.fromAsync(parcels.list(state as RunFilter))).length,
  backup: async (file) => (await backup(node, file)).warnings ?? [],
  restore: async (file) => (await restore(node, file)).warnings ?? [],
  owned: () => orders.counters.ownedPartitions,
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args } = JSON.parse(line);
  Promise.resolve(COMMANDS[verb]?.(...args)).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
