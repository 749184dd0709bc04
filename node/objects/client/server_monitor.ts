/**
 * Tells a node with `callOnly` whether any server runs that can own the keys of a feature. Such a node outlives its
 * servers, as a web tier does while the workers are deployed, or scaled to zero.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import { sharedTimers } from "../../common/shared_timers.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { unlessAborted } from "../../common/unless_aborted.ts";
import type { DatabaseConnection } from "../../database/connection.ts";
import type { ExchangeEvents } from "../peers/exchange.ts";
import type { SharedTable, TableFollower } from "../placement/shared_table.ts";
import { nodeOf } from "../placement/table.ts";
import type { Lack } from "./outages.ts";

/** Why calls get no answer while no server runs. */
export const NO_OWNER =
  "no running server can own the key; start one that has this feature, without `callOnly`";

/** Interval of checks, in ms. */
const CHECK = 1_000;
/** Interval at which the table is read while there is no server, in ms. */
const READ = 10_000;
/** Time without a server after which the log says so, in ms. Tiers that start together stay below it. */
const WARN_AFTER = 10_000;

/** Follows the servers of one feature. */
export class ServerMonitor implements TableFollower {
  /** The outage of all servers; `null` while one is in the cluster, and until this node has looked for them. */
  lack: Lack | null = null;
  readonly #scope: Scope<ExchangeEvents>;
  readonly #table: SharedTable;
  readonly #database: DatabaseConnection;
  /** The calls of `orElse` that wait. The limit of calls bounds their number. */
  readonly #calls = new Set<AbortController>();
  #hasLooked = false;
  /** Time from which a check without a server reads the table, in ms. */
  #readAt = 0;

  constructor(
    scope: Scope<ExchangeEvents>,
    table: SharedTable,
    database: DatabaseConnection,
  ) {
    this.#scope = scope;
    this.#table = table;
    this.#database = database;
    scope.onSystem("join", () => {
      // A server tells only its members of a new table, and may have made one before it met this node.
      this.#readAt = 0;
      this.follow();
    });
    scope.onSystem("leave", () => this.follow());
    scope.defer(() => database.unserved.delete(scope.name));
  }

  /** Resolves once this node has met the servers that run, if there are any. */
  async start(): Promise<void> {
    await this.#database.open();
    await this.#database.discovery.settle();
    await this.#table.read();
    this.#hasLooked = true;
    this.follow();
    this.#keepLooking().catch((error) =>
      this.#scope.fault(error, "it cannot look for servers")
    );
  }

  follow(): void {
    const { members, clock, name, signal } = this.#scope;
    if (!this.#hasLooked || signal.aborted) return;
    const without = internalsOf(this.#scope).nodesWithout("m");
    const hosts = this.#hosts;
    if (hosts.some((node) => members.has(node) && !without.has(node))) {
      this.lack = null;
      this.#database.unserved.delete(name);
      return;
    }
    this.lack ??= { missing: hosts, since: clock.now() };
    this.#database.unserved.add(name);
    if (!this.#mayFallBack) return;
    for (const call of this.#calls) call.abort();
  }

  /**
   * Makes a call, or runs `fallback` if there is no server. If the last one leaves during the call, the signal aborts
   * and `fallback` runs too, although the call may have taken effect.
   */
  async orElse<T>(
    call: (signal: AbortSignal) => Promise<T>,
    fallback: () => Promise<T>,
  ): Promise<T> {
    if (this.#mayFallBack) return await fallback();
    const stop = new AbortController();
    this.#calls.add(stop);
    try {
      return await unlessAborted(call(stop.signal), stop.signal);
    } catch (error) {
      if (!stop.signal.aborted || error !== stop.signal.reason) throw error;
    } finally {
      this.#calls.delete(stop);
    }
    return await fallback();
  }

  /** A frozen feature accepts nothing: its data has moved to another cluster, or is being replaced. */
  get #mayFallBack(): boolean {
    return this.lack !== null && !this.#table.current?.freeze;
  }

  get #hosts(): string[] {
    return (this.#table.current?.hosts ?? []).map(nodeOf);
  }

  async #keepLooking(): Promise<void> {
    const { clock, signal, logger } = this.#scope;
    let reported: Lack | null = null;
    for (;;) {
      await pause(sharedTimers(clock), CHECK, signal);
      if (signal.aborted) return;
      this.follow();
      const { lack } = this;
      if (lack === null) continue;
      const now = clock.now();
      // The discovery reports a server that runs out of reach.
      const runs = this.#hosts.some((id) =>
        this.#database.roster.running.has(id)
      );
      if (!runs && lack !== reported && now - lack.since >= WARN_AFTER) {
        reported = lack;
        logger.warn(
          "no running server can own its keys; start one that has this feature, without `callOnly`",
        );
      }
      if (now < this.#readAt) continue;
      this.#readAt = now + READ;
      await this.#table.read();
    }
  }
}
