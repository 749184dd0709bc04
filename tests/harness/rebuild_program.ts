/** The owner of a topic, or a worker that does not use `once`. As a program, it runs until its input ends. */
import pg from "pg";
import { createNode } from "@devts/devts";
import { postgres } from "@devts/devts/storage/postgres";
import { type Topic, topic } from "@devts/devts/topics";

/** Starts the "owner" or the "worker". */
export async function start(
  url: string,
  role: string,
): Promise<AsyncDisposable & { readonly sales: Topic<string> }> {
  const pool = new pg.Pool({ connectionString: url });
  const storage = postgres(url, { callOnly: role === "worker" });
  const node = createNode({ cluster: "shop", storage, logLevel: "none" });
  const sales = node.use("sales", topic<string>({ timeout: 120_000 }));
  await node.start({ listen: "tcp://127.0.0.1:0" });
  if (role === "worker") {
    sales.consume(
      "sell",
      (item) => pool.query("insert into sales values ($1)", [item]),
    );
  }
  return {
    sales,
    [Symbol.asyncDispose]: () => node.close().then(() => pool.end()),
  };
}

if (import.meta.main) {
  await using _server = await start(Deno.args[0] ?? "", Deno.args[1] ?? "");
  await Deno.stdin.readable.pipeTo(new WritableStream());
}
