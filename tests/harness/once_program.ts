/** Owns a queue and a topic in the database of its argument, until its input ends. It runs on each release with topics. */
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";

/** Starts a server. */
export async function startShop(url: string): Promise<AsyncDisposable> {
  const storage = postgres(url);
  const node = createNode({ cluster: "shop", storage, logLevel: "none" });
  const queue = node.use("queue", jobs<string>({ timeout: 120_000 }));
  const sales = node.use("sales", topic<string>({ timeout: 120_000 }));
  await node.start({ listen: "tcp://127.0.0.1:0" });
  await Promise.all([queue.counts(), sales.stats()]);
  return node;
}

if (import.meta.main) {
  await using _server = await startShop(Deno.args[0] ?? "");
  await Deno.stdout.write(new TextEncoder().encode("ready\n"));
  await Deno.stdin.readable.pipeTo(new WritableStream());
}
