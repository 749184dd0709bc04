/** Topics whose route names the keys that a user may read. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { client } from "../client/mod.ts";
import { type Topic, topic } from "../topics/mod.ts";
import { readUntil, startApp, until } from "./_app.ts";
import { gateway, type TopicRoute } from "./mod.ts";

type Rules = Omit<TopicRoute<Topic<string>, string>, "topic">;

async function startShop(rules: Rules) {
  const app = await startApp();
  const orders = app.node.use("orders", topic<string>());
  const errors: unknown[] = [];
  const handler = gateway({
    authorize: () => "ada",
    topics: { orders: { topic: orders, ...rules } },
    limits: { recheck: 600_000 },
    onError: (error) => void errors.push(error),
  });
  const open = (query = ""): Promise<Response> =>
    handler(new Request(`http://app.test/topics/orders/events${query}`));
  /** Publishes `KEY:NAME` with that key. */
  const publish = (...all: string[]): Promise<unknown> =>
    orders.publishMany(all.map((data) => ({ data, key: data.split(":")[0] })));
  return { ...app, orders, handler, errors, open, publish };
}

function dataIn(text: string): string[] {
  return Array.from(text.matchAll(/"data":"(.*?)"/g), ([, data = ""]) => data);
}

Deno.test("readKeys allows old and new messages with its keys, and read narrows them", async () => {
  const asked: string[] = [];
  await using shop = await startShop({
    readKeys: (user) => Promise.resolve([user, ""]),
    read: (_, { data }) => asked.push(data) > 0 && !data.endsWith("draft"),
  });
  await shop.publish("bob:1", "ada:2", "ada:draft", ":3");
  const answer = await shop.open("?from=start");
  assertEquals(dataIn(await readUntil(answer, '":3"')), ["ada:2", ":3"]);
  await shop.publish("bob:4", "ada:draft", "a:5", ":6", "ada:7");
  assertEquals(dataIn(await readUntil(answer, "ada:7")), [":6", "ada:7"]);
  assert(asked.every((data) => /^(?:ada)?:/.test(data)), asked.join());
  await answer.body?.cancel();
});

Deno.test("a reader with keys gets the cursor after the messages of others, also when its node closes", async () => {
  const shop = await startShop({ readKeys: (user) => [user] });
  const answer = await shop.open();
  await readUntil(answer, "resume");
  await shop.publish("ada:1", "bob:2");
  await readUntil(answer, "ada:1");
  const end = await shop.orders.cursorAt("end");
  await shop.node.close();
  const text = await readUntil(answer, "shutting down");
  assertStringIncludes(text, `id: ${end}\n`);
  assertEquals([dataIn(text), shop.handler.counters.watches], [[], 0]);
});

Deno.test("a recheck asks for the keys again", async () => {
  let keys = ["red"];
  let requests = 0;
  await using shop = await startShop({ readKeys: () => (requests++, keys) });
  const messages = client<typeof shop.handler>("http://app.test", {
    fetch: (url, init) => shop.handler(new Request(url, init)),
  }).orders.read({ from: "start" });
  await shop.publish("blue:1", "red:2");
  assertEquals((await messages.next()).value.data, "red:2");
  keys = ["blue"];
  await shop.handler.recheck();
  await shop.publish("red:3", "blue:4");
  assertEquals((await messages.next()).value.data, "blue:4");
  assertEquals(requests, 2);
  await messages.return?.();
  await until(() => shop.handler.counters.watches === 0);
});

Deno.test("readKeys that returns no array of strings allows nothing", async () => {
  let keys: unknown;
  // @ts-expect-error -- JavaScript can return anything
  await using shop = await startShop({ readKeys: () => keys });
  await shop.publish("a:1");
  const tooMany = Array.from({ length: 1_001 }, () => "a");
  for (keys of ["ada", [1], [undefined], null, undefined, true, tooMany]) {
    const answer = await shop.open("?from=start");
    assertEquals((await answer.json()).error.status, 500);
    assertStringIncludes(String(shop.errors.pop()), "must return an array");
  }
  assertEquals(shop.handler.counters.watches, 0);
});
