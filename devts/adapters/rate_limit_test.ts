import { assertEquals, assertRejects } from "@std/assert";
import { once } from "node:events";
import { createNode } from "@devts/devts";
import { memoryRegisters } from "@devts/node/coordination";
// @ts-types="@types/express"
import express from "express";
import { rateLimit as expressLimiter } from "express-rate-limit";
import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";
import { type RateLimit, rateLimit } from "../rate_limit/mod.ts";
import { rateLimitStore } from "./rate_limit.ts";

const RULE = { limit: 3, window: 60_000 };
const OPTIONS = { limit: RULE.limit, windowMs: RULE.window };

/** Runs a check with a limit of three requests. */
async function withLimit(
  check: (requests: RateLimit) => Promise<void>,
): Promise<void> {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  const registers = memoryRegisters();
  await check(node.use("requests", rateLimit({ ...RULE, registers })));
}

Deno.test("rateLimitStore() limits the requests of two Express servers together", () =>
  withLimit(async (requests) => {
    const servers = [1, 2].map(() => {
      const store = rateLimitStore(requests);
      const limiter = expressLimiter({
        ...OPTIONS,
        store,
        legacyHeaders: true,
      });
      return express().use(limiter).get("/", (_, response) => {
        response.send("hello");
      }).listen(0, "127.0.0.1");
    });
    try {
      await Promise.all(servers.map((server) => once(server, "listening")));
      const statuses: string[] = [];
      for (let i = 0; i < 5; i++) {
        const address = servers[i % 2]?.address();
        const port = typeof address === "object" ? address?.port : 0;
        const response = await fetch(`http://127.0.0.1:${port}/`);
        await response.body?.cancel();
        const left = response.headers.get("x-ratelimit-remaining");
        statuses.push(`${response.status} ${left}`);
      }
      assertEquals(statuses, ["200 2", "200 1", "200 0", "429 0", "429 0"]);
    } finally {
      for (const server of servers) {
        server.closeAllConnections();
        server.close();
      }
    }
  }));

Deno.test("rateLimitStore() limits the requests of Hono", () =>
  withLimit(async (requests) => {
    const app = new Hono();
    const store = rateLimitStore(requests);
    app.use(rateLimiter({ ...OPTIONS, store, keyGenerator: () => "ada" }));
    app.get("/", (context) => context.text("hello"));
    const statuses: number[] = [];
    for (let i = 0; i < 4; i++) statuses.push((await app.request("/")).status);
    assertEquals(statuses, [200, 200, 200, 429]);
  }));

Deno.test("rateLimitStore() counts with a limit that the application has wrapped", () =>
  withLimit(async ({ rule, ready, counters, take, giveBack, reset }) => {
    const store = rateLimitStore({
      rule,
      ready,
      counters,
      take,
      giveBack,
      reset,
    });
    for (const hits of [1, 2, 3, 4, 4]) {
      assertEquals((await store.increment("ada")).totalHits, hits);
    }
  }));

Deno.test("rateLimitStore() keeps its limit if that of the middleware is higher", () =>
  withLimit(async (requests) => {
    const app = new Hono();
    const store = rateLimitStore(requests);
    const options = { limit: 1_000, windowMs: 1_000 };
    app.use(rateLimiter({ ...options, store, keyGenerator: () => "ada" }));
    app.get("/", (context) => context.text("hello"));
    for (let i = 0; i < 3; i++) await app.request("/");
    assertEquals((await app.request("/")).status, 429);
  }));

Deno.test("rateLimitStore() only counts too many if a request cannot be given back", async () => {
  const node = createNode({ cluster: "test", logLevel: "none" });
  const registers = memoryRegisters();
  const requests = node.use("requests", rateLimit({ ...RULE, registers }));
  await node.close();
  await assertRejects(() => requests.giveBack("ada"));
  await rateLimitStore(requests).decrement("ada");
});

Deno.test("rateLimitStore() lets no response wait until a request is given back", () =>
  withLimit(async (requests) => {
    const giveBack = (): Promise<void> => new Promise(() => {});
    const store = rateLimitStore({
      rule: requests.rule,
      counters: requests.counters,
      ready: requests.ready,
      take: requests.take,
      reset: requests.reset,
      giveBack,
    });
    const app = new Hono();
    const options = { ...OPTIONS, store, skipFailedRequests: true };
    app.use(rateLimiter({ ...options, keyGenerator: () => "ada" }));
    assertEquals((await app.request("/missing")).status, 404);
  }));
