/** What a handler returns after a shutdown has aborted its signal. */
import { assertEquals } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { memoryStorage } from "@devts/node/storage";
import { jobs } from "../../jobs/mod.ts";
import { topic } from "../../topics/mod.ts";
import type { Context } from "./_world.ts";

type Handler = (data: unknown, context: Context) => unknown;
/** Adds one item, unless it exists. Resolves once it is done. */
type Serve = (node: Node, handler: Handler) => Promise<unknown>;

const OPTIONS = { doneOnReturn: true };

function consumer(method: "consume" | "consumeBatches"): Serve {
  return async (node, handler) => {
    const mails = node.use("mails", topic());
    await mails.publish("ada", { id: "one" });
    await mails[method]("send", handler, OPTIONS).ready;
    await mails.consumer("send").caughtUp();
  };
}

const FEATURES: Readonly<Record<string, Serve>> = {
  async job(node, handler) {
    const mails = node.use("mails", jobs<string, unknown>());
    mails.work(handler, OPTIONS);
    await mails.result(await mails.add("ada", { id: "one" }));
  },
  message: consumer("consume"),
  batch: consumer("consumeBatches"),
};

for (const [name, serve] of Object.entries(FEATURES)) {
  Deno.test(`with doneOnReturn, an aborted ${name} runs again only if it returns nothing`, async () => {
    for (const [result, expected] of [["sent", 0], [undefined, 1]]) {
      const storage = memoryStorage();
      const start = (): Node =>
        createNode({ cluster: "shop", id: "a", storage, logLevel: "none" });
      const running = Promise.withResolvers<void>();
      const first = start();
      const ended = Promise.allSettled([serve(first, (_, { signal }) => {
        running.resolve();
        return new Promise((done) => signal.onabort = () => done(result));
      })]);
      await running.promise;
      await first.close();
      await ended;
      let repeats = 0;
      await using second = start();
      await serve(second, () => void repeats++);
      assertEquals(repeats, expected);
    }
  });
}
