/**
 * Stores for the packages `express-rate-limit`, `express-slow-down`, `hono-rate-limiter` and
 * `@fastify/rate-limit`, so that their limits hold for all servers together. They count as these packages'
 * own stores do: in a fixed window that starts with a client's first request, including refused requests.
 *
 * @module
 */
import { propertiesOf } from "@devts/node/internal";
import {
  type Hit,
  type HitCounter,
  HITS,
  MAX_WINDOW,
} from "../rate_limit/counts.ts";
import type { RateLimit } from "../rate_limit/mod.ts";

/** The number of requests of a client, and when it is 0 again. */
export interface ClientHits {
  /** Number of requests in the present window. */
  readonly totalHits: number;
  /** End of the window. */
  readonly resetTime: Date;
}

/** A store of `express-rate-limit` and `hono-rate-limiter`. */
export interface RateLimitStore {
  /** False: the store counts for all servers. */
  readonly localKeys: boolean;
  /** Tells the middleware that stores of different limits do not share their keys. */
  readonly prefix: string;
  /** Takes the options of the middleware. */
  init(options: object): void;
  /** Returns the requests of a client. */
  get(key: string): Promise<ClientHits>;
  /** Counts a request. */
  increment(key: string): Promise<ClientHits>;
  /** Stops counting a request. */
  decrement(key: string): Promise<void>;
  /** Forgets the requests of a client. */
  resetKey(key: string): Promise<void>;
}

/**
 * Returns a store for `express-rate-limit`, `express-slow-down` or `hono-rate-limiter`. The window is that
 * of `requests`. Of its limit and the middleware's, the lower one holds.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { rateLimitStore } from "@devts/devts/adapters/rate-limit";
 * import { rateLimit } from "@devts/devts/rate-limit";
 * import { rateLimit as limiter } from "express-rate-limit";
 *
 * await using node = createNode({ cluster: "shop" });
 * const rule = { limit: 100, window: 60_000 };
 * const requests = node.use("requests", rateLimit(rule));
 * const middleware = limiter({
 *   limit: rule.limit,
 *   windowMs: rule.window,
 *   store: rateLimitStore(requests),
 * });
 * console.log(typeof middleware); // for app.use()
 * ```
 */
export function rateLimitStore(requests: RateLimit): RateLimitStore {
  const counter = hitCounterOf(requests);
  const hit: Hit = { ...requests.rule, penalty: "none" };
  /** The lowest number of requests that the middleware is sure to refuse. */
  let refusedFrom = 0;
  const count = async (key: string, count: 0 | 1): Promise<ClientHits> => {
    // A `keyGenerator` in JavaScript may return anything, such as a missing header.
    const taken = await counter.hit(String(key), count, hit);
    return {
      totalHits: Math.max(taken.hits, taken.isAllowed ? 0 : refusedFrom),
      resetTime: new Date(Date.now() + taken.resetAfter),
    };
  };
  return {
    localKeys: false,
    prefix: `${counter.name}:`,
    init(options): void {
      const limit: unknown = Reflect.get(options, "limit") ?? -1;
      refusedFrom = Math.min(
        typeof limit === "number" ? Math.floor(limit) + 1 : Infinity,
        Number.MAX_SAFE_INTEGER,
      );
    },
    get: (key) => count(key, 0),
    increment: (key) => count(key, 1),
    // The response waits for this promise. To count a request too many is safe.
    decrement: (key) => {
      requests.giveBack(String(key)).catch(() => {});
      return Promise.resolve();
    },
    resetKey: (key) => requests.reset(String(key)),
  };
}

/** A method of a store of `@fastify/rate-limit`. `ttl` is the rest of the window, in ms. */
export type FastifyStoreMethod = (
  key: string,
  callback: (
    error: Error | null,
    result?: { current: number; ttl: number },
  ) => void,
  timeWindow: number,
  max: number,
) => void;

/** A store of `@fastify/rate-limit`. */
export interface FastifyRateLimitStore {
  /** Counts a request. */
  readonly incr: FastifyStoreMethod;
  /** Returns the count. */
  readonly read: FastifyStoreMethod;
  /** Stops counting a request. */
  readonly decr: FastifyStoreMethod;
  /** Returns the store of a route with a limit of its own. */
  child(options: object): FastifyRateLimitStore;
}

/** Options of `@fastify/rate-limit`. */
export interface FastifyRateLimitOptions {
  /** The limit of the rule. */
  readonly max: number;
  /** The window of the rule. */
  readonly timeWindow: number;
  /** The class of the store. */
  readonly store: new (options: object) => FastifyRateLimitStore;
}

/**
 * Returns the options for `@fastify/rate-limit`.
 * The rule of `requests` is the default. Routes with their own `max` or `timeWindow` are counted apart.
 *
 * @example
 * ```ts ignore
 * import { fastifyRateLimitOptions } from "@devts/devts/adapters/rate-limit";
 * import fastifyLimiter from "@fastify/rate-limit";
 * import fastify from "fastify";
 *
 * await fastify().register(fastifyLimiter, fastifyRateLimitOptions(requests));
 * ```
 */
export function fastifyRateLimitOptions(
  requests: RateLimit,
): FastifyRateLimitOptions {
  const counter = hitCounterOf(requests);
  class Store implements FastifyRateLimitStore {
    readonly #prefix: string;
    readonly #penalty: Hit["penalty"];

    constructor(options: object, prefix = "") {
      this.#prefix = prefix;
      this.#penalty = Reflect.get(options, "continueExceeding")
        ? "restart"
        : Reflect.get(options, "exponentialBackoff")
        ? "double"
        : "none";
    }

    readonly incr = this.#method(1);
    readonly read = this.#method(0);
    readonly decr: FastifyStoreMethod = (key, callback, ...rule) => {
      requests.giveBack(this.#prefix + key)
        .then(() => this.read(key, callback, ...rule), callback);
    };

    child(options: object): FastifyRateLimitStore {
      const { routeInfo, max, timeWindow }: Record<string, unknown> = {
        ...options,
      };
      const { method, url } = propertiesOf(routeInfo);
      // A limit of `createRateLimit` has no route. Its rule names it alike on all servers.
      const name = url === undefined ? [max, timeWindow] : [method, url];
      return new Store(options, `${JSON.stringify(name)} `);
    }

    #method(count: 0 | 1): FastifyStoreMethod {
      return (key, callback, timeWindow, max) => {
        const hit = {
          limit: Math.min(Math.floor(max), Number.MAX_SAFE_INTEGER),
          window: Math.min(timeWindow, MAX_WINDOW),
          penalty: this.#penalty,
        };
        counter.hit(this.#prefix + key, count, hit).then((taken) => {
          const current = Math.max(
            taken.hits,
            taken.isAllowed ? 0 : max + 1,
          );
          callback(null, { current, ttl: taken.resetAfter });
        }, callback);
      };
    }
  }
  const { limit, window } = requests.rule;
  return { max: limit, timeWindow: window, store: Store };
}

/** Returns the counter of a limit. One that an application has wrapped or mocked has only `take`. */
function hitCounterOf(
  requests: RateLimit & { readonly [HITS]?: HitCounter },
): HitCounter {
  return requests[HITS] ?? {
    name: crypto.randomUUID(),
    async hit(key, count) {
      const taken = await requests.take(key, count);
      const { isAllowed, limit, remaining } = taken;
      return { ...taken, hits: isAllowed ? limit - remaining : limit + 1 };
    },
  };
}
