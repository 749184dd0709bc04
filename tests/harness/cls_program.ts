// deno-lint-ignore-file no-console -- its test reads the output

/** Prints the transactions of `cls-hooked` that a job and a step see. */
import { createNamespace } from "cls-hooked";
import { createNode } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { memoryStorage } from "@devts/devts/storage";
import { memory } from "@devts/devts/transport/memory";

const namespace = createNamespace("app");

async function transaction(): Promise<string> {
  await Promise.resolve();
  return namespace.get("transaction") ?? "none";
}

await using node = createNode({
  cluster: "test",
  storage: memoryStorage(),
  transport: memory(),
  logLevel: "none",
});
const { reports, orders } = mount(node, {
  reports: define.jobs("reports", transaction),
  orders: define.workflow("orders", (step) => step.do("read", transaction)),
});
await namespace.runPromise(async () => {
  namespace.set("transaction", "ada");
  await node.start();
  const job = await reports.result(await reports.add());
  console.log(`${job},${await orders.result(await orders.start())}`);
});
