/** Topics through the gateway: over plain HTTP, and with the client. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import * as fc from "fast-check";
import { z } from "zod";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { client } from "../client/mod.ts";
import { testClock } from "../testing/mod.ts";
import { topic, type TopicOptions } from "../topics/mod.ts";
import { type App, readUntil, startApp, startPair, until } from "./_app.ts";
import { MAX_BACKLOG } from "./watches/backlog.ts";
import { Refusal } from "./errors.ts";
import { gateway, type GatewayLimits } from "./mod.ts";
import { startOf } from "./watches/topic_follower.ts";

interface Order {
  readonly user: string;
  readonly item: string;
}

const LONG = { recheck: 600_000 };

/** Adds a topic to a server. The header `authorization` is the name of the user. */
function shopOf(
  { node }: App,
  limits: GatewayLimits = LONG,
  options: TopicOptions<Order> = {},
) {
  const orders = node.use("orders", topic<Order>(options));
  /** Number of times that the gateway has begun to read the topic. */
  const reads = { count: 0 };
  const counted: typeof orders = Object.create(orders, {
    read: { value: (options: object) => (reads.count++, orders.read(options)) },
    cursorAt: { value: orders.cursorAt.bind(orders) },
    publish: { value: orders.publish.bind(orders) },
  });
  const errors: unknown[] = [];
  const handler = gateway({
    authorize: ({ headers }) => {
      const [id, role = ""] = headers.get("authorization")?.split(" ") ?? [];
      return id ? { id, role } : null;
    },
    topics: {
      orders: {
        topic: counted,
        data: z.object({ user: z.string(), item: z.string() }),
        publish: (user, order) => order.user === user.id,
        read: (user, { data }) => {
          if (data.item === "poison" && user.role === "fragile") {
            throw new Error("secret");
          }
          return data.user === user.id || user.role === "admin";
        },
      },
      closed: { topic: orders },
    },
    limits,
    onError: (error) => void errors.push(error),
  });
  const send = (
    path: string,
    body?: unknown,
    headers: Record<string, string> = {},
  ): Promise<Response> =>
    handler(
      new Request(`http://app.test/api/topics${path}`, {
        headers: { authorization: "ada", ...headers },
        ...body !== undefined && { method: "POST", body: JSON.stringify(body) },
      }),
    );
  return { orders, handler, send, reads, errors };
}

type Shop = ReturnType<typeof shopOf>;

function clientOf(next: () => Shop, authorization = "ada", mode = "stream") {
  return client<Shop["handler"]>("http://app.test", {
    headers: { authorization },
    fetch: (url, init) =>
      next().handler(new Request(url.replace("stream", mode), init)),
  });
}

/** Reads until a text arrives. Resolves to the last id, and the items. */
async function read(
  { send }: Shop,
  query: string,
  wanted: string,
  id?: string,
): Promise<[id: string, items: string[]]> {
  const response = await send(
    `/orders/events${query}`,
    undefined,
    id ? { "last-event-id": id } : {},
  );
  const text = await readUntil(response, wanted);
  await response.body?.cancel();
  const all = (pattern: RegExp): string[] =>
    Array.from(text.matchAll(pattern), ([, part = ""]) => part);
  return [all(/^id: (.*)$/gm).at(-1) ?? "", all(/"item":"(.*?)"/g)];
}

async function codeOf(answer: Promise<Response>): Promise<string> {
  const response = await answer;
  return `${response.status} ${(await response.json()).error?.code}`;
}

async function take<T>(
  messages: AsyncIterable<T>,
  count: number,
): Promise<T[]> {
  const taken: T[] = [];
  for await (const message of messages) {
    if (taken.push(message) === count) break;
  }
  return taken;
}

Deno.test("a schema that a topic and its route share runs once, and another one runs before it", async () => {
  await using app = await startApp();
  const schema = z.number().transform((euros) => 100 * euros);
  const payments = app.node.use("payments", topic({ schema }));
  const ruled: number[] = [];
  const publish = (_: unknown, data: number): boolean => ruled.push(data) > 0;
  const handler = gateway({
    authorize: () => "ada",
    topics: {
      same: { topic: payments, publish, data: schema },
      other: { topic: payments, publish, data: z.string().transform(Number) },
      none: { topic: payments, publish },
    },
  });
  for (const [name, data] of [["same", 5], ["other", "5"], ["none", 5]]) {
    const response = await handler(
      new Request(`http://app.test/api/topics/${name}`, {
        method: "POST",
        body: JSON.stringify({ data }),
      }),
    );
    assertEquals(response.status, 200, await response.text());
  }
  const stored = await Array.fromAsync(payments.read({ follow: false }));
  assertEquals(stored.map(({ data }) => data), [500, 500, 500]);
  assertEquals(ruled, [500, 5, 5]);
});

Deno.test("a topic takes only what its rule and its schemas allow, and a retry once", async () => {
  await using app = await startApp();
  const schema = z.object({ user: z.string(), item: z.string().max(5) });
  const { orders, send } = shopOf(app, LONG, { schema });
  const data = { user: "ada", item: "tea" };
  const positionOf = async (
    ...args: [object, Record<string, string>?]
  ): Promise<unknown> =>
    (await (await send("/orders", ...args)).json()).position;
  const once = { "idempotency-key": "1" };
  assertEquals(await positionOf({ data, key: "ada" }, once), 0);
  assertEquals(await positionOf({ data, key: "ada" }, once), 0);
  assertEquals(
    [await positionOf({ data, id: "a" }), await positionOf({ data, id: "a" })],
    [1, 1],
  );
  // The ids of users are apart.
  assertEquals(
    await positionOf(
      { data: { ...data, user: "bob" }, id: "a" },
      { authorization: "bob" },
    ),
    2,
  );
  for (
    const [code, path, body] of [
      ["403 forbidden", "/orders", { data: { ...data, user: "bob" } }],
      ["400 invalid", "/orders", { data: 1 }],
      ["400 invalid", "/orders", { data: { ...data, item: "biscuits" } }],
      ["400 invalid", "/orders", { data, key: 1 }],
      ["400 invalid", "/orders", { data, id: 1 }],
      ["400 invalid", "/orders", { data, expect: 0 }],
      ["404 not_found", "/closed", { data }],
      ["404 not_found", "/closed/events", undefined],
      ["404 not_found", "/toString", { data }],
      ["405 method_not_allowed", "/orders/events", { data }],
      ["400 invalid", "/orders/events?from=yesterday", undefined],
      ["400 invalid", "/orders/events?after=%0A", undefined],
    ] as const
  ) {
    assertEquals(
      await codeOf(send(path, body)),
      code,
      `${path} ${JSON.stringify(body)}`,
    );
  }
  const stored = await Array.fromAsync(orders.read({ follow: false }));
  assertEquals(stored.map(({ key }) => key), ["ada", "", ""]);
  assertThrows(
    () => gateway({ authorize: () => 1, topics: { a: { topic: {} } } }),
    TypeError,
    "node.use(name, topic())",
  );
});

Deno.test("a reader gets what its user may see, from any place, and resumes on another server", async () => {
  await using servers = await startPair();
  const [a, b] = [shopOf(servers[0]), shopOf(servers[1])];
  const publish = (user: string, item: string): Promise<number> =>
    a.orders.publish({ user, item });
  await publish("ada", "tea");
  await publish("bob", "secret");
  const [end] = await read(a, "", "resume");
  await publish("ada", "milk");
  assertEquals((await read(a, "?from=start", "milk"))[1], ["tea", "milk"]);
  assertEquals((await read(a, "?from=1", "milk"))[1], ["milk"]);
  assertEquals((await read(a, "?from=2020-01-01T00:00+01:00", "milk"))[1], [
    "tea",
    "milk",
  ]);
  assertEquals((await read(a, `?after=${end}`, "milk"))[1], ["milk"]);
  // An `EventSource` repeats its URL.
  const [id, items] = await read(b, "?from=start", "milk", end);
  assertEquals(items, ["milk"]);
  const live = read(b, "?from=start", "jam", id);
  await publish("bob", "secret");
  await publish("ada", "jam");
  assertEquals((await live)[1], ["jam"]);
});

Deno.test("an answer ends with the cursor after the messages that its user may not see", async () => {
  await using app = await startApp();
  const shop = shopOf(app);
  const seen = Promise.withResolvers<void>();
  await shop.orders.publishMany(
    ["bob", "bob"].map((user) => ({ data: { user, item: "secret" } })),
  );
  const api = gateway({
    authorize: () => "ada",
    topics: {
      orders: {
        topic: shop.orders,
        read: (_, { position }) => position === 1 ? void seen.resolve() : false,
      },
    },
    limits: LONG,
  });
  const response = await api(
    new Request("http://app.test/topics/orders/events?from=start"),
  );
  await seen.promise;
  await shop.orders.stats();
  await api.recheck();
  const text = await response.text();
  assert(
    !text.includes("secret") &&
      text.endsWith(`id: ${await shop.orders.cursorAt("end")}\n\n`),
    text,
  );
});

for (const mode of ["stream", "poll"]) {
  Deno.test(`the client reads each message once through renewals, errors and alternating servers: ${mode}`, async () => {
    await using servers = await startPair();
    // Their tails hold a few messages, so readers also fall behind them.
    const limits = { recheck: 100, buffer: 500 };
    const [a, b] = [shopOf(servers[0], limits), shopOf(servers[1], limits)];
    let requests = 0;
    const api = clientOf(
      () => {
        if (++requests % 5 === 0) throw new TypeError("no connection");
        return requests % 2 ? a : b;
      },
      "ada",
      mode,
    );
    const items: string[] = [];
    const abort = new AbortController();
    const loop = (async () => {
      for await (
        const { data } of api.orders.read({
          from: "start",
          signal: abort.signal,
        })
      ) items.push(data.item);
    })();
    const wanted: string[] = [];
    await until(async () => {
      const item = `${wanted.push(`${wanted.length}`) - 1}`;
      await b.orders.publishMany(
        ["bob", "ada"].map((user) => ({ data: { user, item } })),
      );
      return requests > 12;
    });
    await until(() => items.length >= wanted.length);
    assertEquals(items, wanted);
    abort.abort(new Error("enough"));
    await assertRejects(() => loop, Error, "enough");
  });
}

Deno.test("the client publishes with types, and a slow loop gets a backlog far beyond the buffer", async () => {
  await using app = await startApp();
  const shop = shopOf(app, { ...LONG, buffer: 100_000 });
  const { orders } = clientOf(() => shop);
  assertEquals(
    await orders.publish({ user: "ada", item: "0" }, { key: "ada" }),
    0,
  );
  await assertRejects(
    // @ts-expect-error -- the schema has an item
    () => orders.publish({ user: "ada" }),
    Error,
    "data.item is invalid",
  );
  const count = 25_001;
  for (let at = 1; at < count; at += 5_000) {
    await shop.orders.publishMany(
      Array.from(
        { length: 5_000 },
        (_, n) => ({ data: { user: "ada", item: `${at + n}` } }),
      ),
    );
  }
  const messages = orders.read({ from: 0 });
  const { value: first } = await messages.next();
  // The client stops reading until the loop continues.
  await until(() => shop.handler.counters.watches === 0);
  const rest = await take(messages, count - 1);
  assertEquals(
    rest.findIndex(({ position, data }, at) =>
      position !== at + 1 || data.item !== `${position}`
    ),
    -1,
  );
  assertEquals(
    (await take(orders.read({ after: first.cursor }), 1))[0]?.position,
    1,
  );
  assertEquals(shop.handler.counters.errors, { invalid: 1 });
  await until(() => shop.handler.counters.watches === 0);
});

Deno.test("long messages neither fill a slow client nor overflow the buffer of its other readers", async () => {
  await using app = await startApp();
  const shop = shopOf(app, { ...LONG, buffer: 100_000 });
  const { orders } = clientOf(() => shop);
  const data = { user: "ada", item: "x".repeat(500_000) };
  const count = 24;
  const loops = [orders.read({ from: 0 }), orders.read({ from: 0 })];
  const firsts = Promise.all(loops.map((loop) => loop.next()));
  await until(() => shop.handler.counters.watches === 2);
  for (let at = 0; at < count; at++) await shop.orders.publish(data);
  await firsts;
  await until(() => shop.handler.counters.watches === 0);
  for (const loop of loops) {
    assertEquals((await take(loop, count - 1)).at(-1)?.position, count - 1);
  }
  assertEquals(shop.handler.counters.errors, {});
  await until(() => shop.handler.counters.watches === 0);
});

Deno.test("live readers share one read of the topic, and only tabs of equal users a connection", async () => {
  await using app = await startApp();
  const shop = shopOf(app);
  const users = Array.from({ length: 50 }, (_, n) => `user${n}`);
  const answers = await Promise.all(
    users.map((authorization) =>
      shop.send("/orders/events", undefined, { authorization })
    ),
  );
  await Promise.all(answers.map((answer) => readUntil(answer, "resume")));
  await shop.orders.publishMany(
    users.map((user) => ({ data: { user, item: "tea" } })),
  );
  for (const [at, answer] of answers.entries()) {
    assertEquals((await readUntil(answer, "tea")).match(/user\d+/g), [
      users[at],
    ]);
    await answer.body?.cancel();
  }
  assertEquals(shop.reads.count, 1);
  const tabsOf = async (authorization: string): Promise<string | undefined> => {
    const body = JSON.stringify([["topics/orders", "end"]]);
    const request = { method: "POST", body, headers: { authorization } };
    const answer = await shop.handler(
      new Request("http://app.test/watch?client=1&mode=check", request),
    );
    return /"user":"(.*?)"/.exec(await answer.text())?.[1];
  };
  assertEquals(await tabsOf("ada"), await tabsOf("ada"));
  assert(await tabsOf("ada") !== await tabsOf("ada admin"));
});

Deno.test("a rule that throws holds its reader before the message, and hides the cause", async () => {
  await using app = await startApp();
  const shop = shopOf(app);
  await shop.orders.publishMany(
    ["tea", "poison", "jam"].map((item) => ({ data: { user: "ada", item } })),
  );
  const answer = await shop.send("/orders/events?from=start", undefined, {
    authorization: "ada fragile",
  });
  const text = await answer.text();
  assertMatch(
    text,
    /"tea".*\nid: .*\n\nevent: end\ndata: \{"status":500.*\nretry: \d+\n\n$/,
  );
  assert(!text.includes("secret") && String(shop.errors[0]).includes("secret"));
});

Deno.test("a client backs off from a reader that fails each time it resumes", async () => {
  await using app = await startApp();
  const shop = shopOf(app);
  await shop.orders.publish({ user: "ada", item: "poison" });
  const sentAt: number[] = [];
  const api = clientOf(() => {
    sentAt.push(performance.now());
    return shop;
  }, "ada fragile");
  const reader = api.orders.read({ from: "start" });
  const next = reader.next();
  await until(() => shop.errors.length >= 5);
  await reader.return?.();
  await next;
  const [fourth = 0, fifth = 0] = sentAt.slice(-2);
  assert(fifth - fourth > 750, `retried after ${fifth - fourth} ms`);
});

Deno.test("a reader learns that its messages were deleted, or are of another topic", async () => {
  using clock = testClock();
  await using app = await startApp();
  const shop = shopOf(app, LONG, { maxAge: 60_000 });
  const [id] = await read(shop, "?from=start", "resume");
  await using other = await startApp();
  const stranger = shopOf(other);
  await stranger.orders.publish({ user: "ada", item: "tea" });
  const foreign = await stranger.orders.cursorAt("end");
  await shop.orders.publish({ user: "ada", item: "tea" });
  assertEquals(
    await codeOf(
      shop.send("/orders/events", undefined, { "last-event-id": foreign }),
    ),
    "410 diverged",
  );
  await clock.advance(86_400_000);
  // A server whose tail lacks the cursor.
  const late = gateway({
    authorize: () => 1,
    topics: { orders: { topic: shop.orders, read: () => true } },
  });
  const api = client<typeof late>("http://app.test", {
    fetch: (url, init) => late(new Request(url, init)),
  });
  const error = await assertRejects(
    () => take(api.orders.read({ after: id }), 1),
    Error,
    "were deleted",
  );
  assertEquals(Reflect.get(error, "code"), "trimmed");
});

Deno.test("an EventSource learns that its place is gone, and then gives up", async () => {
  await using app = await startApp();
  const { send } = shopOf(app);
  const path = "/orders/events?after=7-a";
  const accept = "text/event-stream";
  const answer = await send(path, undefined, { accept });
  assertEquals(answer.status, 200);
  const [, id] = /^event: end\ndata: .*"diverged".*\nid: (.+)$/m.exec(
    await answer.text(),
  ) ?? [];
  assert(id);
  const next = send(path, undefined, { accept, "last-event-id": id });
  assertEquals(await codeOf(next), "400 invalid");
});

Deno.test("readers end when their node closes", async () => {
  const app = await startApp();
  const shop = shopOf(app);
  const answer = await shop.send("/orders/events");
  await readUntil(answer, "resume");
  await app.node.close();
  await readUntil(answer, "shutting down");
  assertEquals(await codeOf(shop.send("/orders/events")), "503 unavailable");
  assertEquals([shop.handler.counters.watches, shop.errors], [0, []]);
});

Deno.test("a gateway without topics can be mounted under a path with that word", async () => {
  await using app = await startApp();
  const request = {
    method: "POST",
    body: "[]",
    headers: { authorization: "ada" },
  };
  const answer = await app.handler(
    new Request(
      "http://app.test/topics/workflows/objects/rooms/a/echo",
      request,
    ),
  );
  assertEquals(await answer.json(), { result: [] });
});

testSeeds(
  "any text is a place in a topic or is refused, and every time with a zone is one",
  1,
  async (seed) => {
    const options = { seed, numRuns: 500 };
    const texts = fc.oneof(
      fc.string(),
      fc.stringMatching(/^[\d:T.Z+ -]{8,30}$/),
    );
    await fc.assert(
      fc.property(texts, (text) => {
        try {
          const start = startOf(text);
          assert(!(start instanceof Date) || start.getTime() >= 0);
        } catch (error) {
          assert(error instanceof Refusal);
        }
      }),
      options,
    );
    const dates = fc.date({
      min: new Date(0),
      max: new Date("9999-01-01"),
      noInvalidDate: true,
    });
    await fc.assert(
      fc.property(
        dates,
        fc.constantFrom("Z", "+00:00", " 00:00", "+0000"),
        (date, zone) => {
          assertEquals(startOf(date.toISOString().replace("Z", zone)), date);
        },
      ),
      options,
    );
    assertThrows(() => startOf("2031-01-31T09:00"), Refusal, "with its zone");
  },
);

Deno.test("readers that take nothing share a bounded backlog, and hold up the others only for a moment", async () => {
  await using app = await startApp();
  const shop = shopOf(app);
  const open = async (): Promise<Response> => {
    const answer = await shop.send("/orders/events");
    await readUntil(answer, "resume");
    return answer;
  };
  const item = "x".repeat(800_000);
  const fitting = Math.ceil(MAX_BACKLOG / item.length);
  const stalled: Response[] = [];
  while (stalled.length < fitting) stalled.push(await open());
  const healthy = await open();
  const other = await shop.send("/orders/events", undefined, {
    authorization: "bob",
  });
  await readUntil(other, "resume");
  await shop.orders.publishMany([
    { data: { user: "ada", item } },
    { data: { user: "bob", item: "tea" } },
  ]);
  await readUntil(other, "tea");
  assertEquals(shop.handler.counters.errors, {});
  await readUntil(healthy, '"}}\nid: ');
  assert(shop.handler.counters.errors.too_slow);
  assert((await stalled[0]?.body?.getReader().read())?.done);
  await Promise.all(
    [...stalled.slice(1), healthy, other].map(({ body }) => body?.cancel()),
  );
});

Deno.test("a long message arrives whole, wherever its parts end", async () => {
  await using app = await startApp();
  const shop = shopOf(app);
  const items = ["", "x"].map((start) => start + "😀".repeat(100_000));
  const messages = clientOf(() => shop).orders.read({ from: 0 });
  for (const item of items) {
    await shop.orders.publish({ user: "ada", item });
    assert((await messages.next()).value.data.item === item);
  }
  await messages.return?.();
});
