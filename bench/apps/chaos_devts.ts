/**
 * A server with a queue, for `chaos.ts`: `chaos_devts.ts ID FOLDER ADDRESS…`. It has the first
 * address, and `FOLDER` has its data and the log of its jobs. The node `adder` only adds jobs.
 *
 * @module
 */
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { sqlite } from "@devts/devts/storage/sqlite";
import { serve, silent } from "../harness/serve.ts";
import { doJob, numbersOf } from "./chaos_log.ts";

const [id = "", folder = "", ...addresses] = Deno.args;
const isAdder = id === "adder";
const node = createNode({ cluster: "test", id, logger: silent });
const queue = node.use(
  "queue",
  jobs<number, number>({
    voters: ["a", "b", "c"],
    ...isAdder ? {} : { storage: sqlite(`${folder}/${id}.db`) },
  }),
);
await node.listen(addresses[0] ?? "");
await node.join(...addresses.slice(1));

await serve({
  ready: async () => {
    await queue.ready;
    if (!isAdder) queue.work((n) => doJob(folder, id, n));
    return {};
  },
  add: async (args) => {
    await Promise.all(
      numbersOf(args).map((n) => queue.add(n, { id: `job ${n}` })),
    );
    return {};
  },
  left: async () => {
    const { waiting, running } = await queue.counts();
    return { left: waiting + running };
  },
});
await node.close();
