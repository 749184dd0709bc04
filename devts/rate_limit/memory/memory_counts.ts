/**
 * Counts in memory, for servers without disks or fixed ids. Each key has an owner, which decides, and a
 * backup. They favour availability: each side of a network partition counts on its own.
 */
import { RequestError, type Scope } from "@devts/node";
import { newCounts } from "@devts/node/objects/internal";
import { ObjectError } from "@devts/node/objects";
import { pause } from "@devts/routing/clock";
import type { Counts, Evictions, Hit, Taken } from "../counts.ts";
import { shortened } from "../keys.ts";
import type { RateLimitCounters, RateLimitRule } from "../types.ts";
import { CALL, type Call, isCall, isTaken, MAX_KEY } from "./messages.ts";
import { Peers } from "./peers.ts";
import { PARTITIONS } from "./ring.ts";
import { CountTable } from "./table.ts";

/** Default time after which a call fails over to the next server, in ms. */
const TIMEOUT = 2_000;
/** Interval at which the peers are refreshed, in ms. */
const REFRESH = 1_000;
/** Number of refreshes between two sweeps of expired counts. */
const SWEEP_EVERY = 10;

/** Options of {@linkcode MemoryCounts}. */
export interface MemoryOptions extends RateLimitRule {
  readonly timeout?: number;
}

/** The counts of a limit without voters or a storage of its own. */
export class MemoryCounts implements Counts {
  readonly ready: Promise<void>;
  readonly #scope: Scope;
  readonly #timeout: number;
  readonly #evictions: Evictions;
  readonly #table: CountTable;
  readonly #peers: Peers;
  readonly #counts = newCounts();

  constructor(scope: Scope, options: MemoryOptions, evictions: Evictions) {
    this.#scope = scope;
    this.#timeout = options.timeout ?? TIMEOUT;
    this.#evictions = evictions;
    this.#table = new CountTable(scope, options, evictions);
    scope.on(CALL, (data) => {
      if (isCall(data)) return this.#route(data);
      this.#peers.malformed++;
      return null;
    });
    this.#peers = new Peers(scope, this.#table);
    this.ready = this.#peers.settled();
    this.#maintain();
  }

  get counters(): RateLimitCounters {
    return {
      ...this.#counts,
      partitions: PARTITIONS,
      ownedPartitions: this.#peers.ring.ownedBy(this.#scope.id),
      objects: this.#table.size,
      malformed: this.#peers.malformed,
      evicted: this.#evictions.count,
      refusedKeys: this.#evictions.refused,
    };
  }

  async take(key: string, count: number, hit?: Hit): Promise<Taken> {
    const result = await this.#call(key, {
      kind: "take",
      count,
      ...hit && { hit },
    });
    if (isTaken(result)) return result;
    this.#peers.malformed++;
    throw new TypeError(
      "Cannot take from a limit: its owner's reply is malformed",
    );
  }

  async giveBack(key: string, count: number): Promise<void> {
    await this.#call(key, { kind: "giveBack", count });
  }

  async reset(key: string): Promise<void> {
    await this.#call(key, { kind: "reset" });
  }

  #call(key: string, operation: Call["operation"]): Promise<unknown> {
    this.#counts.calls++;
    return this.#route({ key: shortened(key, MAX_KEY), operation, skip: [] });
  }

  /** Runs a call at the first server of its ranking that answers. Each forward is to a higher rank. */
  async #route({ key, operation, skip: skipped }: Call): Promise<unknown> {
    const scope = this.#scope;
    const peers = this.#peers;
    const skip = [...skipped];
    if (peers.isHolding) await peers.settled();
    while (!scope.signal.aborted) {
      if (peers.hasLeft) skip.push(scope.id);
      const owner = peers.ring.rank(key).find((id) => !skip.includes(id));
      if (owner === undefined || owner === scope.id) {
        return this.#apply(key, operation);
      }
      try {
        const call: Call = { key, operation, skip };
        return await scope.request(owner, CALL, call, {
          timeout: this.#timeout,
        });
      } catch (error) {
        const reason = error instanceof RequestError ? error.reason : null;
        if (reason === "limit" || reason === "forbidden") throw error;
        peers.remove(owner);
        skip.push(owner);
        // It may have taken effect. Counting twice is safe, and giving back twice is not.
        const mayHaveRun = reason === "timeout" || reason === "lost";
        if (mayHaveRun && operation.kind === "giveBack") return null;
        this.#counts.retries++;
      }
    }
    throw new ObjectError("closed", `Cannot use "${scope.name}": it is closed`);
  }

  #apply(key: string, operation: Call["operation"]): Taken | null {
    const result = this.#table.apply(key, operation);
    const isChange = operation.kind !== "take" ||
      operation.count > 0 && (result?.isAllowed || operation.hit);
    if (isChange) this.#peers.replicate(key);
    return result;
  }

  async #maintain(): Promise<void> {
    const { clock, signal } = this.#scope;
    for (let round = 1;; round++) {
      await pause(clock, REFRESH, signal);
      if (signal.aborted) return;
      this.#peers.refresh();
      if (round % SWEEP_EVERY === 0) this.#table.sweep();
    }
  }
}
