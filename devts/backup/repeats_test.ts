/** Work that ran during a backup is a repeat after the restore, as it is after a crash. */
import { assertEquals } from "@std/assert";
import { Disk } from "../../node/objects/tests/_small.ts";
import { tinyJobs } from "../jobs/tests/_database_cluster.ts";
import { topic } from "../topics/mod.ts";
import { workflow } from "../workflows/mod.ts";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";

type Handler = (
  name: string,
  context: { readonly isRepeated?: boolean },
) => Promise<void>;

/** Starts a server whose jobs, messages and steps call `handle`. `add` adds one of each, and further jobs that wait. */
async function start(
  handle: Handler,
): Promise<{ cluster: Cluster; add(backlog: number): Promise<unknown> }> {
  const cluster = new Cluster(["solo"], { partitions: 1 });
  cluster.mails = () => tinyJobs({ perKey: 1 });
  cluster.disks.set("solo", new Disk({ selects: true }));
  await cluster.start("solo");
  const { node, mails } = cluster.server;
  const news = node.use("news", topic<string>());
  const orders = node.use(
    "orders",
    workflow((step) => step.do("charge", (context) => handle("step", context))),
  );
  mails.work(handle);
  await cluster.settle(
    Promise.all([news.consume("all", handle).ready, orders.ready]),
  );
  function add(backlog: number): Promise<unknown> {
    const names = ["job", ...new Array<string>(backlog).fill("later")];
    return Promise.all([
      mails.addMany(names.map((data) => ({ data, key: "ada" }))),
      news.publish("message"),
      orders.start(),
    ]);
  }
  return { cluster, add };
}

for (const [queue, backlog] of [["short", 1], ["long", 60]] as const) {
  Deno.test(`after a restore, a running job of a ${queue} queue, a message and a step have isRepeated`, async () => {
    const file = new MemoryFile();
    const source = await start(() => new Promise(() => {}));
    await source.cluster.settle(source.add(backlog));
    await source.cluster.pass(12_000);
    await source.cluster.backup(file);
    const repeated: string[] = [];
    const { cluster } = await start((name, { isRepeated }) => {
      if (isRepeated) repeated.push(name);
      return Promise.resolve();
    });
    await cluster.restore(file);
    await cluster.pass(10_000);
    assertEquals(repeated.sort(), ["job", "message", "step"]);
    const { done } = await cluster.settle(cluster.server.mails.counts());
    assertEquals(done, backlog + 1);
  });
}
