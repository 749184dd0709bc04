/** A server that uses `workflow()`. It prints its address, and drains at the end of its input. */
import { createNode } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import { workflow } from "@devts/devts/workflows";

const storage = sqlite(Deno.args[0] ?? "");
const node = createNode({
  cluster: "shop",
  id: "a",
  storage,
  logLevel: "error",
});
node.use(
  "orders",
  workflow(async (step) => {
    try {
      for (;;) {
        const paid = await Promise.race([
          step.waitFor("paid"),
          step.waitFor("late").then(() => null),
        ]);
        if (paid) return paid.data;
        await step.waitFor("reminded");
      }
    } catch {
      await step.shielded.waitFor("refunded");
      return await step.do("go on", () => "went on");
    }
  }),
);
const address = await node.listen("tcp://127.0.0.1:0");
await node.start();
await Deno.stdout.write(new TextEncoder().encode(address));
await new Response(Deno.stdin.readable).text();
await node.drain();
