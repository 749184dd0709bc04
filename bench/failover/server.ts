/** A server of `scenario.ts`. Its arguments are its setup, id, secret, database URL or file, lease, and an address to join. */
import { createNode } from "@devts/devts";
import { coordination } from "@devts/devts/coordination";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
// @ts-types="@types/pg"
import pg from "pg";
import { pause, serve, silent, until } from "../harness/serve.ts";

/** Keys of objects, and ids of runs. A hundred reach all three servers. */
const KEYS = Array.from({ length: 100 }, (_, i) => `key ${i}`);

/** Time after which work counts as stuck, in ms. */
const LIMIT = 90_000;

class Counter extends KeyedObject {
  increment(): void {
    this.store.set("count", (this.store.get<number>("count") ?? 0) + 1);
  }
}

/** The work that this server has begun and never finishes. Only the one that will fail has a set. */
let held: Set<string> | null = null;

async function handle(kind: string): Promise<void> {
  if (held === null) return;
  held.add(kind);
  await new Promise(() => {});
}

const [setup, id = "", secret = "", location = "", time, join] = Deno.args;
const relay = setup === "relay" || setup === "polling";
const lease = Number(time);
const database = setup === "polling"
  ? new pg.Pool({ connectionString: location }).on("error", () => {})
  : location;
const node = createNode({
  cluster: "bench",
  secret,
  logger: silent,
  ...(setup === "sqlite"
    ? { id, storage: sqlite(location), voters: ["0", "1", "2"] }
    : {
      storage: setup === "file"
        ? sqlite(location)
        : postgres(database, { relay }),
    }),
});
const counters = node.use("counters", objects(Counter));
const queue = node.use("queue", jobs<string>({ lease }));
const messages = node.use("messages", topic<string>({ lease }));
const locks = node.use("locks", coordination());
const runs = node.use(
  "runs",
  workflow((step) => step.do("step", () => handle("step")), { lease }),
);
const address = relay ? "" : await node.listen("tcp://127.0.0.1:0");
const started = node.start({ join });

await serve({
  address: () => ({ address }),
  async share() {
    await started;
    return { partitions: runs.counters.ownedPartitions };
  },
  /** Takes a job, a message, steps and a lock, and keeps them. */
  async hold() {
    const kinds = held = new Set();
    queue.work(handle);
    messages.consume("consumer", handle);
    await queue.add("job", { id: "job" });
    await messages.publish("message");
    await locks.lock("lock");
    await Promise.all(KEYS.map((id) => runs.start(undefined, { id })));
    if (!await until(() => kinds.size === 3, 30_000)) {
      throw new Error(`It holds only: ${[...kinds].join(", ")}`);
    }
    return {};
  },
  /** Returns the times in ms until this server has each thing that the other one held. */
  async recover(args) {
    const begun = args.number("isNew") ? 0 : performance.now();
    const left = Promise.withResolvers<unknown>();
    const consumed = Promise.withResolvers<unknown>();
    node.onSystem("leave", left.resolve);
    queue.work(handle);
    messages.consume("consumer", consumed.resolve);
    const waits: Record<string, () => Promise<unknown>> = {
      objects: () =>
        Promise.all(KEYS.map((key) => counters.get(key).increment())),
      steps: () => Promise.all(KEYS.map((id) => runs.result(id))),
      job: () => queue.result("job"),
      message: () => consumed.promise,
      lock: () => locks.lock("lock"),
      member: () => left.promise,
    };
    const times: Record<string, number> = {};
    const names = args.text("waits").split(",");
    const all = Promise.all(names.map(async (name) => {
      await waits[name]?.();
      times[name] = performance.now() - begun;
    }));
    await Promise.race([all, pause(LIMIT)]);
    return times;
  },
});
await node.close();
