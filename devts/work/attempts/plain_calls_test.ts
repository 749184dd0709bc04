import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { Log } from "../../../node/tests/_support.ts";

function start() {
  const logger = new Log();
  const node = createNode({ cluster: "t", storage: memoryStorage(), logger });
  return {
    node,
    source: node.use("source", jobs<number>({ backoff: 1 })),
    mails: node.use("mails", jobs<number>()),
    sales: node.use("sales", topic<number>()),
    runs: node.use("runs", workflow((_, n: number) => n)),
    warned: () =>
      logger.of("warn").flatMap((line) =>
        /a handler calls (.*) without an id/.exec(line)?.[1] ?? []
      ),
    [Symbol.asyncDispose]: () => node.close(),
  };
}

Deno.test("plain calls of jobs, consumers and steps log one warning for each target", async () => {
  await using shop = start();
  const { node, source, mails, sales, runs } = shop;
  source.work(async (n) => {
    await mails.counts();
    await sales.publish(n);
    await sales.publish(n);
  });
  await source.result(await source.add(1));
  await sales.consume("all", async (n) => void await runs.start(n)).ready;
  await sales.consumer("all").caughtUp();
  const flow = node.use(
    "flow",
    workflow((step) => step.do("mail", () => mails.addMany([{ data: 1 }]))),
  );
  await flow.result(await flow.start());
  assertEquals(shop.warned(), [
    'publish() of "sales"',
    'start() of "runs"',
    'addMany() of "mails"',
  ]);
});

Deno.test("after the first calls of a worker, a repeat still warns", async () => {
  await using shop = start();
  const { source, mails } = shop;
  source.work(async (n, { attempt }) => {
    if (n === 0) return;
    await mails.add(n);
    if (attempt === 1) throw new Error("once more");
  });
  const ids = await source.addMany(
    Array.from({ length: 100 }, () => ({ data: 0 })),
  );
  await Promise.all(ids.map((id) => source.result(id)));
  await source.result(await source.add(1));
  assertEquals(shop.warned(), ['add() of "mails"']);
});

Deno.test("idempotent calls, and those of other code while or after a handler runs, log nothing", async () => {
  await using shop = start();
  const { node, source, mails, sales, runs } = shop;
  class Mailer extends KeyedObject {
    async send(): Promise<void> {
      await mails.add(1);
    }
  }
  const mailer = node.use("mailers", objects(Mailer)).get("one");
  const prices = node.use("prices", topic<number>({ compact: true }));
  const running = Promise.withResolvers<void>();
  const ended = Promise.withResolvers<void>();
  const beside = running.promise.then(() => mails.add(1));
  let later: Promise<unknown> | undefined;
  await mailer.send();
  source.work(async (n, { identity: id, publish }) => {
    publish(mails, n);
    await mails.add(n, { id });
    await mails.addMany([{ data: n, id }]);
    await sales.publish(n, { id });
    await prices.publish(n, { key: "tea" });
    await runs.start(n, { id });
    await mailer.send();
    later = ended.promise.then(() => mails.add(n));
    running.resolve();
    await beside;
  });
  await source.result(await source.add(1));
  ended.resolve();
  await later;
  assertEquals(shop.warned(), []);
});
