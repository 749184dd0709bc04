/** Owners send events only to the nodes that need them. The nodes of the previous release must miss none. */
import { assert, assertEquals } from "@std/assert";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { ROOT } from "../../tools/members.ts";
import { checkoutOf, PREVIOUS } from "../harness/released.ts";

const root = await checkoutOf(PREVIOUS);

/** The owner runs until its stdin ends. Each round of the client stalls if an event is missing. */
const PROGRAM = `
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { postgres } from "@devts/devts/storage/postgres";
import { topic } from "@devts/devts/topics";
const [url, role] = Deno.args;
await using node = createNode({ cluster: "shop", storage: postgres(url, { callOnly: role === "client" }), logLevel: "none" });
const [doubles, orders] = [node.use("doubles", jobs()), node.use("orders", topic())];
await node.start({ listen: "tcp://127.0.0.1:0" });
if (role === "owner") await new Response(Deno.stdin.readable).text();
else {
  const [reader, seen] = [orders.read(), []];
  doubles.work((n) => new Promise((done) => setTimeout(done, 20, 2 * n)));
  for (const n of [1, 2, 3]) {
    const next = reader.next();
    await orders.publish(await doubles.result(await doubles.add(n)));
    seen.push((await next).value.data);
  }
  // This comes last, as the wakes of a consumer would also wake the reader.
  let handled;
  await orders.consume("billing", (n) => handled.resolve(n), { from: "end" }).ready;
  for (const n of [7, 8, 9]) {
    handled = Promise.withResolvers();
    await orders.publish(n);
    seen.push(await handled.promise);
  }
  console.log(JSON.stringify(seen));
}
`;

for (const old of ["client", "owner"]) {
  Deno.test({
    name:
      `jobs, results and messages reach a client if the ${old} runs ${PREVIOUS}`,
    ignore: root === null || !POSTGRES_BIN,
    async fn() {
      assert(root !== null);
      await using server = await Postgres.start();
      const start = (role: string): Deno.ChildProcess =>
        new Deno.Command(Deno.execPath(), {
          args: ["eval", PROGRAM, server.url, role],
          cwd: role === old ? root : ROOT,
          stdin: role === "owner" ? "piped" : "null",
          stdout: role === "owner" ? "null" : "piped",
        }).spawn();
      await using owner = start("owner");
      await using client = start("client");
      const text = await new Response(client.stdout).text();
      await owner.stdin.close();
      assertEquals(JSON.parse(text), [2, 4, 6, 7, 8, 9]);
    },
  });
}
