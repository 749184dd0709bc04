/** Compares the rate limit stores with the middlewares' own stores, option by option. */
import { assertEquals, fail } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { simulatedParts } from "@devts/node/testing";
import { VirtualNetwork } from "@devts/routing/testing";
import fastifyLimiter, {
  type RateLimitPluginOptions,
} from "@fastify/rate-limit";
// @ts-types="@types/express"
import express from "express";
import { type Options, rateLimit as expressLimiter } from "express-rate-limit";
import { slowDown } from "express-slow-down";
import fastify from "fastify";
import { Hono } from "hono";
import { rateLimiter } from "hono-rate-limiter";
import { type HitCounter, HITS } from "../rate_limit/counts.ts";
import { type RateLimit, rateLimit } from "../rate_limit/mod.ts";
import { type App, expressServer, fastifyServer, honoServer } from "./_http.ts";
import { fastifyRateLimitOptions, rateLimitStore } from "./rate_limit.ts";

const RULE = { limit: 3, window: 20_000 };
const WINDOW = { limit: RULE.limit, windowMs: RULE.window };
/** Paths to request, and seconds to wait. */
const SCRIPT =
  "ok bad 5 ok ok bad ok ok 9 ok bad 7 ok bad bad bad bad ok 15 ok reset ok ok ok ok 30 ok"
    .split(" ");

/** Starts an application. `use` returns a new limit, or is `null` for the middleware's own store. */
type Start = (use: (() => RateLimit) | null) => App | Promise<App>;

/** Runs the script in virtual time, and returns what the client sees. */
async function visit(
  start: Start,
  mode: "own" | "default" | "strict",
): Promise<string[]> {
  const network = new VirtualNetwork({ seed: 1 });
  const { clock } = network;
  const node = new Node(simulatedParts(network.machine("a")));
  let last: Promise<unknown> = Promise.resolve();
  /** Runs the virtual clock for one call after the other. */
  const run = <T>(call: () => Promise<T>): Promise<T> => {
    const result = last.then(call);
    last = result;
    return result;
  };
  let count = 0;
  const use = (): RateLimit => {
    const strict = mode === "strict" && { registers: memoryRegisters() };
    const limit = node.use(`${count++}`, rateLimit({ ...RULE, ...strict }));
    const { name, hit }: HitCounter = Reflect.get(limit, HITS) ?? fail();
    run(() => clock.settle(limit.ready));
    const driven: RateLimit & { [HITS]: HitCounter } = {
      ...limit,
      giveBack: (key) => run(() => clock.settle(limit.giveBack(key))),
      reset: (key) => run(() => clock.settle(limit.reset(key))),
      [HITS]: { name, hit: (...args) => run(() => clock.settle(hit(...args))) },
    };
    return driven;
  };
  const { now } = Date;
  let time = 1_800_000_000_000;
  Date.now = () => time;
  try {
    await using app = await start(mode === "own" ? null : use);
    const seen: string[] = [];
    for (const step of SCRIPT) {
      if (Number(step) > 0) {
        time += 1_000 * Number(step);
        await run(() => clock.pass(1_000 * Number(step)));
        continue;
      }
      const response = await app.request(`/${step}`);
      const headers = [...response.headers]
        .filter(([name]) => /ratelimit|retry/.test(name));
      seen.push(
        `${step} ${response.status} ${await response.text()} ${headers}`,
      );
    }
    return seen;
  } finally {
    Date.now = now;
    await run(() => clock.settle(node.close()));
  }
}

/** Adds a test that compares the stores with each of the options. */
function compare<O extends object>(
  name: string,
  variants: readonly O[],
  start: (options: O) => Start,
): void {
  // The middlewares' own stores leave an interval behind.
  const leaks = { sanitizeOps: false, sanitizeResources: false };
  Deno.test(`the store for ${name} behaves as its own`, leaks, async () => {
    for (const options of variants) {
      const own = await visit(start(options), "own");
      for (const mode of ["default", "strict"] as const) {
        const hint = `${mode}: ${JSON.stringify(options)}`;
        const ours = await visit(start(options), mode);
        // Fastify's own store ends a backoff early, unlike its headers and its store for Redis.
        const end = "exponentialBackoff" in options ? -1 : undefined;
        assertEquals(ours.slice(0, end), own.slice(0, end), hint);
      }
    }
  });
}

/** Fails the request during which a middleware logs. */
function logged(error: unknown): never {
  throw error;
}

const SKIPS = [
  {},
  { skipFailedRequests: true },
  { skipSuccessfulRequests: true },
  { skipFailedRequests: true, skipSuccessfulRequests: true },
  { limit: 2 },
  { limit: () => 2 },
  { standardHeaders: "draft-7" },
] as const;

compare<Partial<Options>>("express-rate-limit", [
  ...SKIPS,
  { standardHeaders: "draft-8" },
  {
    skipFailedRequests: true,
    requestWasSuccessful: ({ path }) => path === "/bad",
  },
  { skip: ({ path }) => path === "/bad" },
], (options) => (use) => {
  // Two limiters, with the same key: neither may report a double count.
  const limiters = [options, { limit: 3, skipFailedRequests: true }].map((
    options,
  ) =>
    expressLimiter({
      ...WINDOW,
      keyGenerator: () => "",
      logger: { warn: logged, error: logged },
      ...options,
      ...use && { store: rateLimitStore(use()) },
    })
  );
  const app = express().get("/reset", async (_, response) => {
    const { totalHits = 0 } = await limiters[0]?.getKey("") ?? {};
    for (const { resetKey } of limiters) await resetKey("");
    response.json(Math.min(totalHits, 4));
  });
  return expressServer(
    app.use(limiters).use(({ path }, response) => {
      response.status(path === "/ok" ? 200 : 400).end();
    }),
  );
});

compare(
  "express-slow-down",
  [SKIPS[0], SKIPS[1], SKIPS[2]],
  (options) => (use) => {
    const app = express().use(slowDown({
      windowMs: RULE.window,
      delayAfter: RULE.limit,
      delayMs: (used) => used,
      ...options,
      ...use && { store: rateLimitStore(use()) },
    }));
    return expressServer(app.use((request, response) => {
      response.status(request.path === "/ok" ? 200 : 400)
        .json(Reflect.get(request, "slowDown"));
    }));
  },
);

compare("hono-rate-limiter", SKIPS, (options) => (use) =>
  honoServer(
    new Hono().use(rateLimiter({
      ...WINDOW,
      keyGenerator: () => "ada",
      ...options,
      ...use && { store: rateLimitStore(use()) },
    })).get("/ok", (context) => context.text("")),
  ));

compare<RateLimitPluginOptions>("@fastify/rate-limit", [
  {},
  { max: 5, timeWindow: "10 seconds" },
  { max: ({ url }) => url === "/ok" ? 4 : 1 },
  { ban: 1 },
  { continueExceeding: true },
  { exponentialBackoff: true },
  { enableDraftSpec: true, keyGenerator: () => 7 },
], (options) => async (use) => {
  const app = fastify();
  const own = { max: RULE.limit, timeWindow: RULE.window };
  await app.register(fastifyLimiter, {
    ...use ? fastifyRateLimitOptions(use()) : own,
    ...options,
  });
  const extra = app.createRateLimit({ max: 2, timeWindow: 40_000 });
  app.get("/ok", async (request) => JSON.stringify(await extra(request)));
  const config = { rateLimit: { max: 2, timeWindow: 8_000 } };
  app.get("/bad", { config }, () => "");
  return fastifyServer(app);
});
