/**
 * Limits how often a user may do something, on all servers together.
 *
 * @module
 */
import type { Behaviour } from "@devts/node";
import {
  type OptionNames,
  optionsError,
  warnOfOptions,
  warnWithLine,
} from "@devts/node/internal";
import { memoryRegisters } from "@devts/node/coordination";
import {
  type ObjectCounters,
  type Objects,
  objects,
  type ObjectsOptions,
  type Remote,
  TimeoutError,
} from "@devts/node/objects";
import { checkObjectsOptions, OBJECTS_OPTIONS } from "@devts/node/internal";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { type Count, countClass } from "./count.ts";
import { Outage } from "./outage.ts";
import type { RateLimitResult, RateLimitRule } from "./types.ts";

export type { RateLimitResult, RateLimitRule } from "./types.ts";

/** Options of {@linkcode rateLimit}. Pass the same ones on all nodes. */
export interface RateLimitOptions extends ObjectsOptions, RateLimitRule {
  /**
   * Storage for the copies on this node. In memory, the counts survive the loss of any one server, and
   * are gone when all end.
   *
   * @default {memoryStorage()}
   */
  readonly storage?: Storage;
  /**
   * Time limit of a call, in ms. While most servers are not in the cluster, it is 3 seconds at most. After
   * a call without an answer, it is 100 ms until there is one again.
   *
   * @default {30_000}
   */
  readonly timeout?: number;
  /**
   * Number that each server allows within the window on its own while it does not reach most of the
   * others. Without it, `take` rejects then.
   */
  readonly aloneLimit?: number;
}

const OPTIONS: OptionNames<RateLimitOptions> = {
  limit: true,
  window: true,
  aloneLimit: true,
  ...OBJECTS_OPTIONS,
};

/** The rate limit of all nodes that use the same name. */
export interface RateLimit {
  /** The counters of the objects behind it. */
  readonly counters: ObjectCounters;
  /** The rule. */
  readonly rule: RateLimitRule;
  /** Resolves once there are enough nodes to hold the counts. */
  readonly ready: Promise<void>;
  /**
   * Takes from the limit of a user, or of any other text. A refused call does not count.
   *
   * @param count The number to take; 0 only looks.
   * @throws {RangeError} If the count is no whole number from 0 to the limit.
   * @throws {TimeoutError} If most servers are down, and there is no `aloneLimit`.
   */
  take(key: string, count?: number): Promise<RateLimitResult>;
  /**
   * Gives back `count` calls, by default 1, such as for a request that failed. You need not await it.
   *
   * @throws {RangeError} If the count is no whole number from 0.
   */
  giveBack(key: string, count?: number): Promise<void>;
  /** Forgets what a user has taken. */
  reset(key: string): Promise<void>;
}

/**
 * Adds a rate limit to a node. It holds for all nodes together: also while servers come and go, and
 * while their clocks differ by up to a minute.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { memoryRegisters } from "@devts/devts/coordination";
 * import { rateLimit } from "@devts/devts/rate-limit";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "shop" });
 * const registers = memoryRegisters(); // on servers: voters
 * const logins = node.use(
 *   "logins",
 *   rateLimit({ limit: 5, window: 60_000, registers }),
 * );
 * const { isAllowed, remaining } = await logins.take("ada");
 * assertEquals([isAllowed, remaining], [true, 4]);
 * ```
 *
 * @throws {RangeError} If the limit or the window is out of its range.
 */
export function rateLimit(options: RateLimitOptions): Behaviour<RateLimit> {
  try {
    checkRule(options);
    checkObjectsOptions(options, "a rate limit");
  } catch (error) {
    throw optionsError(error, rateLimit, options, OPTIONS);
  }
  const { limit, window, storage = memoryStorage() } = options;
  const { aloneLimit = limit } = options;
  const rule = { limit, window };
  return (scope) => {
    warnOfOptions(scope, options, OPTIONS);
    if (window < 1_000) {
      warnWithLine(
        scope.logger,
        `the window of this limit is ${window} ms: a minute is 60_000`,
      );
    }
    // Does not step when the clock of the machine is set.
    const start = scope.wallClock() - scope.clock.now();
    const now = (): number => Math.floor(start + scope.clock.now());
    const counts = scope.use(
      "counts",
      objects(countClass(rule, now), {
        // Servers that start again have lost the counts in their memory.
        acceptLoss: options.storage === undefined,
        ...options,
        storage,
      }),
    );
    const outage = new Outage();
    let own: Objects<Count> | null = null;
    /** Returns the counts of this server alone. No other one has their name. */
    const alone = (): Objects<Count> =>
      own ??= scope.use(
        `alone ${scope.id}`,
        objects(countClass({ limit: aloneLimit, window }, now), {
          registers: memoryRegisters(),
          storage: memoryStorage(),
        }),
      );
    /** Calls the count of a user. If it has no owner, all callers but the first soon get an error. */
    const call = <R>(
      key: string,
      make: (count: Remote<Count>) => Promise<R>,
    ): Promise<R> =>
      outage.call(
        (options) => make(counts.get(key, options)),
        () => counts.get(key).take(0),
      );
    /** Calls the count of this server alone if the program allows that, and the other one has no owner. */
    const callAny = async <R>(
      key: string,
      make: (count: Remote<Count>) => Promise<R>,
    ): Promise<R> => {
      try {
        return await call(key, make);
      } catch (error) {
        const isAlone = error instanceof TimeoutError &&
          options.aloneLimit !== undefined;
        if (isAlone) return await make(alone().get(key));
        throw error;
      }
    };
    const take = async (
      key: string,
      count: number,
    ): Promise<RateLimitResult> => {
      if (!Number.isSafeInteger(count) || count < 0 || count > limit) {
        throw new RangeError(
          `Cannot take ${
            JSON.stringify(count)
          } from the limit of "${key}": it must be a whole number from 0 to ${limit}`,
        );
      }
      return await callAny(key, (one) => one.take(count));
    };
    const giveBack = async (key: string, count: number): Promise<void> => {
      if (!Number.isSafeInteger(count) || count < 0) {
        throw new RangeError(
          `Cannot give ${count} back to the limit of "${key}": it must be a whole number from 0`,
        );
      }
      await callAny(key, (one) => one.giveBack(count));
    };
    return {
      rule,
      get counters() {
        return counts.counters;
      },
      ready: counts.ready,
      take: (key, count) => {
        const result = scope.forProgram(take(key, count ?? 1));
        // With a count, a program may only count, and not limit.
        return count === undefined ? scope.needsAwait(result) : result;
      },
      giveBack: (key, count = 1) => scope.forProgram(giveBack(key, count)),
      reset: (key) => scope.forProgram(call(key, (one) => one.reset())),
    };
  };
}

/** @throws {RangeError} If a number is out of its range. */
function checkRule(
  { limit, window, aloneLimit = limit }: RateLimitOptions,
): void {
  const given: unknown = limit;
  if (given === undefined) {
    throw new RangeError("Cannot limit a rate: the option `limit` is missing");
  }
  if (!Number.isSafeInteger(limit) || limit < 1) {
    throw new RangeError(
      `Cannot limit a rate to ${
        JSON.stringify(limit)
      }: the limit must be a whole number from 1`,
    );
  }
  if (
    !(Number.isInteger(aloneLimit) && aloneLimit > 0 && aloneLimit <= limit)
  ) {
    throw new RangeError(
      `Cannot limit a rate: aloneLimit must be a whole number from 1 to ${limit}, not ${aloneLimit}`,
    );
  }
  if (!(typeof window === "number" && window >= 1 && window < 2 ** 31)) {
    throw new RangeError(
      `Cannot limit a rate: the window must be a number of ms, such as 60_000 for a minute, not ${
        JSON.stringify(window)
      }`,
    );
  }
}

/**
 * Returns the fields of an HTTP response that report a limit to the client: `RateLimit-Limit`,
 * `RateLimit-Remaining`, `RateLimit-Reset` and, if it has to wait, `Retry-After`.
 */
export function rateLimitHeaders(
  { isAllowed, limit, remaining, resetAfter, retryAfter }: RateLimitResult,
): Record<string, string> {
  const seconds = (ms: number): string => String(Math.ceil(ms / 1_000));
  return {
    "RateLimit-Limit": String(limit),
    "RateLimit-Remaining": String(remaining),
    "RateLimit-Reset": seconds(resetAfter),
    ...isAllowed ? {} : { "Retry-After": seconds(retryAfter) },
  };
}
