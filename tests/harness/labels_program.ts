/** A server with orders, which also runs on 0.6.0. Its arguments are its id, its database or folder, and whether it has labels. */
import { createInterface } from "node:readline";
import process from "node:process";
import { createNode } from "@devts/devts";
import { backup, restore } from "@devts/devts/backup";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
import { internalObjects } from "@devts/node/objects/factories/internal";

class Order extends KeyedObject {
  put(state: string | null): void {
    if (state === null) this.store.clear();
    else this.store.set("state", state);
  }
}

const [id = "", place = "", hasLabels] = Deno.args;
const log = (line: string): void => void process.stderr.write(`${line}\n`);
const node = createNode({
  cluster: "shop",
  id,
  logger: { debug() {}, info: log, warn: log, error: log },
  ...place.startsWith("postgres")
    ? { storage: postgres(place) }
    : { storage: sqlite(`${place}/${id}.db`), voters: ["a", "b", "c"] },
});
const labelled = hasLabels === "true"
  ? node.use(
    "orders",
    objects(Order, {
      labels: (store) => ({ state: store.get<string>("state") }),
    }),
  )
  : null;
// The first server decides the number of partitions. Few make deploys quick.
const orders = labelled ??
  node.use("orders", internalObjects(Order, {}, { partitions: 12 }));

const commands: Record<string, (args: never) => unknown> = {
  start: (options: { listen: string; join: string[] }) =>
    node.start(options).then(() => orders.ready),
  put: (states: [string, string | null][]) =>
    Promise.all(states.map(([key, state]) => orders.get(key).put(state))),
  async find(state: string) {
    const page = await labelled?.find({ state }, { limit: 1_000 });
    return [
      page?.items.map(({ key }) => key).sort(),
      await labelled?.count({ state }),
    ];
  },
  keys: async () => (await Array.fromAsync(orders.keys())).sort(),
  relabelled: () => orders.counters.relabelled,
  backup: (path: string) => backup(node, path),
  restore: (path: string) => restore(node, path, { overwrite: true }),
};

for await (const line of createInterface({ input: process.stdin })) {
  const { verb, args }: { verb: string; args: never } = JSON.parse(line);
  const answer = await Promise.resolve(commands[verb]?.(args))
    .then((result) => ({ result }), (error) => ({ error: String(error) }));
  process.stdout.write(`${JSON.stringify(answer)}\n`);
}
