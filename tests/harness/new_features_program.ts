// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server with SQLite, whose new version awaits calls of new features before it is ready. Its argument is the JSON of
 * its {@linkcode Settings}. It takes the commands of `command_process.ts`.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { createNode, exitOnSignal } from "@devts/devts";
import { coordination } from "@devts/devts/coordination";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";

export interface Settings {
  readonly id: string;
  readonly path: string;
  /** The addresses of the voters, by id. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly isNew: boolean;
}

class Count extends KeyedObject {
  add(): number {
    const sum = (this.store.get<number>("sum") ?? 0) + 1;
    this.store.set("sum", sum);
    return sum;
  }
}

const { id, path, addresses, isNew }: Settings = JSON.parse(
  process.argv[2] ?? "",
);
const voters = Object.keys(addresses);
const node = createNode({ cluster: "shop", id, voters, storage: sqlite(path) });
node.use("visits", objects(Count));

/** Returns a function that writes to each feature, and resolves to the distinct numbers of writes that they have. */
function useFeatures(): () => Promise<unknown> {
  const counts = node.use("counts", objects(Count));
  const one = node.use("one", coordination());
  const prices = node.use("prices", topic<number>({ compact: true }));
  const mails = node.use("mails", jobs<number, number>());
  const orders = node.use(
    "orders",
    workflow((step, n: number) => step.do("echo", () => n)),
  );
  mails.work((n) => n);
  return async () => {
    const view = await prices.view();
    const n = await one.add("writes", 1) ?? 0;
    const isFirst = await one.once("migrate", () => {});
    await mails.schedule(`${n}`, "0 2 1 1 *", { data: n });
    await prices.publish(n, { key: `${n}` });
    await view.sync();
    const sums = await Promise.all([
      isFirst ? 1 : n,
      view.size,
      mails.schedules().then(({ length }) => length),
      mails.result(await mails.add(n)),
      orders.result(await orders.start(n)),
      ...Array.from({ length: 40 }, (_, key) => counts.get(`${key}`).add()),
    ]);
    return [...new Set(sums)];
  };
}

const write = isNew ? useFeatures() : null;
exitOnSignal(node, { timeout: 60_000 });
await node.start({
  listen: addresses[id] ?? "",
  join: Object.values(addresses),
});

for await (const line of createInterface(process.stdin)) {
  const { id, verb } = JSON.parse(line);
  Promise.resolve(verb === "write" ? write?.() : null).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
