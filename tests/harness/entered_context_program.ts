// deno-lint-ignore-file no-console -- its test reads the output

/** A job enters an async context. This prints the one that the next job has. */
import { AsyncLocalStorage } from "node:async_hooks";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { memoryStorage } from "@devts/devts/storage";
import { memory } from "@devts/devts/transport/memory";

const tenant = new AsyncLocalStorage<string>();
const node = createNode({
  cluster: "test",
  storage: memoryStorage(),
  transport: memory(),
  logLevel: "none",
});
const queue = node.use("queue", jobs<string, string>());
queue.work((name) => {
  if (name) tenant.enterWith(name);
  return tenant.getStore() ?? "none";
});
await node.start();
await queue.result(await queue.add("acme"));
console.log(await queue.result(await queue.add("")));
await node.close();
