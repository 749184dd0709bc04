/** Counts that are objects. They never exceed the limit, and need a majority of their replicas. */
import type { Scope } from "@devts/node";
import { skippedTime } from "@devts/node/internal";
import { memoryRegisters } from "@devts/node/coordination";
import {
  ObjectError,
  type Objects,
  objects,
  type ObjectsOptions,
  type Remote,
  TimeoutError,
} from "@devts/node/objects";
import { memoryStorage, type Storage } from "@devts/node/storage";
import type { Counts, Evictions, Hit, Taken } from "../counts.ts";
import { Tallies } from "../tallies.ts";
import type { RateLimitCounters, RateLimitRule } from "../types.ts";
import { type Count, countClass, type CountContext } from "./count.ts";
import { Outage } from "./outage.ts";

/** Default time after which an unused count is evicted, in ms. It takes several times the memory of its rows. */
const IDLE = 5_000;

/** Options of {@linkcode StoredCounts}. */
export interface StoredOptions extends ObjectsOptions, RateLimitRule {
  readonly aloneLimit?: number;
}

/** The counts of a limit with `voters`, `registers`, `coordination` or `storage`. */
export class StoredCounts implements Counts {
  readonly ready: Promise<void>;
  readonly #scope: Scope;
  readonly #options: StoredOptions;
  readonly #evictions: Evictions;
  readonly #counts: Objects<Count>;
  readonly #outage = new Outage();
  /** The counts of this server alone, for outages. */
  #alone: Objects<Count> | null = null;
  readonly #now: () => number;

  /** @param fallback The storage to use if the options name none. */
  constructor(
    scope: Scope,
    options: StoredOptions,
    evictions: Evictions,
    fallback: Storage,
  ) {
    this.#scope = scope;
    this.#options = options;
    this.#evictions = evictions;
    const elapsed = (): number => scope.clock.now() + skippedTime();
    const start = scope.wallClock() - elapsed();
    this.#now = () => Math.floor(start + elapsed());
    const isVolatile = options.storage === undefined;
    const context = this.#contextOf(
      options.limit,
      isVolatile ? () => this.#counts : null,
    );
    this.#counts = scope.use(
      "counts",
      objects(countClass(context), {
        // A server that restarts has lost the counts in its memory.
        ...isVolatile && { acceptLoss: true },
        idle: IDLE,
        ...options,
        storage: options.storage ?? fallback,
      }),
    );
    this.ready = this.#counts.ready;
  }

  get counters(): RateLimitCounters {
    return {
      ...this.#counts.counters,
      evicted: this.#evictions.count,
      refusedKeys: this.#evictions.refused,
    };
  }

  take(key: string, count: number, hit?: Hit): Promise<Taken> {
    return this.#callAny(
      key,
      (one, limit = Infinity) =>
        hit
          ? one.take(count, { ...hit, limit: Math.min(hit.limit, limit) })
          : one.take(count),
    );
  }

  giveBack(key: string, count: number): Promise<void> {
    return this.#callAny(key, (one) => one.giveBack(count));
  }

  reset(key: string): Promise<void> {
    return this.#call(key, (one) => one.reset());
  }

  /** Calls the count of a key. During an outage, all callers but the first fail fast. */
  #call<R>(key: string, make: (one: Remote<Count>) => Promise<R>): Promise<R> {
    return this.#outage.call(
      (options) => make(this.#counts.get(key, options)),
      () => this.#counts.get(key).take(0),
    );
  }

  /** Does the same. During an outage or an overload, falls back to this server's own count if there is an `aloneLimit`. */
  async #callAny<R>(
    key: string,
    make: (one: Remote<Count>, aloneLimit?: number) => Promise<R>,
  ): Promise<R> {
    try {
      return await this.#call(key, make);
    } catch (error) {
      const { aloneLimit } = this.#options;
      const isOut = error instanceof TimeoutError ||
        error instanceof ObjectError && error.reason === "full";
      if (!isOut || !aloneLimit) throw error;
      return await make(this.#aloneCounts(aloneLimit).get(key), aloneLimit);
    }
  }

  #aloneCounts(limit: number): Objects<Count> {
    // No other server has objects of this name.
    return this.#alone ??= this.#scope.use(
      `alone ${this.#scope.id}`,
      objects(
        countClass(this.#contextOf(limit, () => this.#aloneCounts(limit))),
        {
          registers: memoryRegisters(),
          storage: memoryStorage(),
        },
      ),
    );
  }

  /** @param bounded Returns the objects if their storage is memory, which needs a bound. */
  #contextOf(
    limit: number,
    bounded: (() => Objects<Count>) | null,
  ): CountContext {
    const rule = { limit, window: this.#options.window };
    return {
      rule,
      now: this.#now,
      wallClock: this.#scope.wallClock,
      tallies: bounded && new Tallies(rule, this.#evictions, (key) => {
        // If this fails, the count still expires with its window.
        bounded().get(key).reset().catch(() => {});
      }),
    };
  }
}
