import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import { type RateLimit, rateLimit, rateLimitHeaders } from "./mod.ts";

const options = { cluster: "test", id: "one", logLevel: "none" } as const;

async function withLimit(
  limit: number,
  window: number,
  check: (rate: RateLimit) => Promise<void>,
): Promise<void> {
  await using node = createNode(options);
  const registers = memoryRegisters();
  await check(node.use("rate", rateLimit({ limit, window, registers })));
}

Deno.test("rateLimit() allows the limit, and no more", () =>
  withLimit(100, 60_000, async (rate) => {
    const results = await Promise.all(
      Array.from({ length: 150 }, () => rate.take("ada")),
    );
    assertEquals(results.filter(({ isAllowed }) => isAllowed).length, 100);
    assertEquals((await rate.take("bob", 30)).remaining, 70);
    assertEquals((await rate.take("bob", 71)).isAllowed, false);
    assertEquals((await rate.take("bob", 70)).remaining, 0);
    await rate.giveBack("bob");
    assertEquals((await rate.take("bob", 0)).remaining, 1);
    await rate.reset("bob");
    assertEquals((await rate.take("bob", 0)).remaining, 100);
  }));

Deno.test("rateLimit() allows more once the window is over", () =>
  withLimit(3, 200, async (rate) => {
    const calls: (readonly [begin: number, end: number])[] = [];
    while (calls.length < 9) {
      const begin = performance.now();
      const { isAllowed, retryAfter } = await rate.take("ada");
      if (isAllowed) calls.push([begin, performance.now()]);
      else await new Promise((resolve) => setTimeout(resolve, retryAfter));
    }
    const spans = calls.slice(3).map(([, end], i) =>
      end - (calls[i]?.[0] ?? 0)
    );
    assertEquals(spans.filter((span) => span < 199), []);
  }));

Deno.test("rateLimit() still knows what was taken after a failover", async () => {
  const registers = memoryRegisters();
  const storage = memoryStorage();
  let allowed = 0;
  for (let run = 0; run < 4; run++) {
    await using node = createNode(options);
    const rate = node.use(
      "rate",
      rateLimit({ limit: 40, window: 60_000, registers, storage }),
    );
    for (let i = 0; i < 15; i++) {
      allowed += Number((await rate.take("ada")).isAllowed);
    }
  }
  assertEquals(allowed <= 40 && allowed >= 36, true, `${allowed} of 40`);
});

Deno.test("rateLimit() keeps counting through a rolling restart", async () => {
  const voters = ["a", "b", "c"];
  const nodes = new Map<string, Node>();
  const rates = new Map<string, RateLimit>();
  const start = async (id: string): Promise<void> => {
    const node = createNode({ cluster: "test", id, logLevel: "none" });
    const entries = [...nodes.values()].flatMap(({ addresses }) => addresses);
    await node.listen("tcp://127.0.0.1:0");
    if (entries.length > 0) await node.join(...entries);
    nodes.set(id, node);
    const rule = { limit: 100, window: 3_600_000 };
    rates.set(id, node.use("rate", rateLimit({ ...rule, voters })));
  };
  try {
    for (const id of voters) await start(id);
    await Promise.all([...rates.values()].map(({ ready }) => ready));
    let allowed = 0;
    for (const id of voters) {
      for (const rate of rates.values()) {
        for (let i = 0; i < 20; i++) {
          allowed += Number((await rate.take("ada")).isAllowed);
        }
      }
      const node = nodes.get(id);
      nodes.delete(id);
      rates.delete(id);
      await node?.drain();
      await start(id);
      await rates.get(id)?.ready;
    }
    assertEquals(allowed <= 100 && allowed > 80, true, `${allowed} of 100`);
  } finally {
    await Promise.all([...nodes.values()].map((node) => node.close()));
  }
});

Deno.test("rateLimit() refuses wrong numbers", async () => {
  for (const limit of [0, 1.5, NaN]) {
    assertThrows(() => rateLimit({ limit, window: 1 }), RangeError, "limit");
  }
  assertThrows(() => rateLimit({ limit: 1, window: 0 }), RangeError, "window");
  await withLimit(3, 1_000, async (rate) => {
    for (const count of [-1, 0.5, 4]) {
      await assertRejects(
        () => rate.take("ada", count),
        RangeError,
        "Cannot take",
      );
    }
  });
});

Deno.test("rateLimit() needs an await only where an application may read the result", async () => {
  const { promise, resolve } = Promise.withResolvers<string>();
  const warn = (line: string): void => {
    if (line.includes("always true")) resolve(line);
  };
  const logger = { debug() {}, info() {}, warn, error() {} };
  await using node = createNode({ cluster: "test", id: "one", logger });
  const registers = memoryRegisters();
  const usage = node.use(
    "usage",
    rateLimit({ limit: 100, window: 60_000, registers }),
  );
  usage.take("ada", 30); // only counts
  const [, line] = /:(\d+):\d+\)?$/m.exec(new Error().stack ?? "") ?? [];
  usage.take("ada");
  const warning = await promise;
  assertStringIncludes(warning, `rate_limit_test.ts:${Number(line) + 1}:`);
});

Deno.test("rateLimitHeaders() returns whole seconds", () => {
  const result = { limit: 5, remaining: 0, resetAfter: 900, retryAfter: 1_100 };
  assertEquals(rateLimitHeaders({ ...result, isAllowed: false }), {
    "RateLimit-Limit": "5",
    "RateLimit-Remaining": "0",
    "RateLimit-Reset": "1",
    "Retry-After": "2",
  });
});

Deno.test("rateLimit() holds its users back for one window at most after a restart", async () => {
  const registers = memoryRegisters();
  const storage = memoryStorage();
  const rule = { limit: 2, window: 5_000 };
  const isAllowed = [];
  for (let run = 0; run < 2; run++) {
    await using node = createNode({ cluster: "t", id: "a", logLevel: "none" });
    const limits = node.use(
      "limits",
      rateLimit({ ...rule, registers, storage }),
    );
    for (let i = 0; i < 2; i++) {
      const result = await limits.take("ada");
      isAllowed.push(result.isAllowed);
      assert(result.retryAfter <= rule.window);
    }
  }
  assertEquals(isAllowed, [true, true, false, false]);
});

Deno.test("giveBack() refuses a count that would lock a user out", async () => {
  await using node = createNode({ cluster: "t", logLevel: "none" });
  const options = { limit: 2, window: 60_000, registers: memoryRegisters() };
  const limits = node.use("limits", rateLimit(options));
  await limits.take("ada");
  for (const count of [NaN, Infinity, -1, 0.5]) {
    await assertRejects(() => limits.giveBack("ada", count), RangeError);
  }
  assertEquals((await limits.take("ada")).isAllowed, true);
});

Deno.test("rateLimit() needs neither the storage nor the voters of its node", async () => {
  const storage = { open: () => Promise.reject(new Error("must stay closed")) };
  await using node = createNode({
    ...options,
    storage,
    voters: ["one", "b", "c"],
  });
  const logins = node.use("logins", rateLimit({ limit: 1, window: 60_000 }));
  await logins.ready;
  const results = [await logins.take("ada"), await logins.take("ada")];
  assertEquals(results.map(({ isAllowed }) => isAllowed), [true, false]);
});
