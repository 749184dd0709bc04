/** Finds the stored features that no node uses, once the cluster has settled. It also finishes interrupted deletions. */
import { pause } from "@devts/routing/clock";
import {
  describeUnused,
  type FeatureSize,
  MAX_UNUSED,
} from "../../behaviours/unused_features.ts";
import { quoted } from "../../common/options.ts";
import { Sleep } from "../../common/sleep.ts";
import { warnEvery } from "../../common/warnings.ts";
import { databasesOf } from "../../database/connection.ts";
import { reasonOf } from "../../errors.ts";
import type { Inventory } from "./inventory.ts";
import type { Listed } from "./messages.ts";

/** Time from the start, or from the exit of a member, to a check, in ms. */
const SETTLE = 12_000;
/** Maximum number of times that further exits postpone a check. */
const MAX_DELAYS = 5;
/** Interval of further checks, and of the warnings about one feature, in ms. */
const INTERVAL = 600_000;
const WARN_INTERVAL = 86_400_000;
/** Number of keys or jobs from which a size is estimated. */
const SAMPLE = 5_000;

/** The unused features in the storages of one server. */
export class UnusedMonitor {
  readonly #inventory: Inventory;
  readonly #sleep = new Sleep();
  /** Each is measured once, as its data does not change. */
  readonly #sizes = new Map<string, FeatureSize>();
  /** When a member last left, in ms. */
  #leftAt: number;

  constructor(inventory: Inventory) {
    const { scope } = this.#inventory = inventory;
    this.#leftAt = scope.clock.now();
    scope.onSystem("leave", () => {
      this.#leftAt = scope.clock.now();
      this.#sleep.wake();
    });
    this.#run();
  }

  /** The features that had data and no user at the last check, and still have no user. */
  get unused(): FeatureSize[] {
    return [...this.#sizes.values()].filter(({ name }) =>
      this.#inventory.usersOf(name).length === 0
    );
  }

  /** Lists the features, and forgets the sizes of those that are deleted or in use. */
  async list(): Promise<Listed[]> {
    const all = await this.#inventory.list();
    const unused = new Set(all.filter(isUnused).map(({ name }) => name));
    for (const name of this.#sizes.keys()) {
      if (!unused.has(name)) this.#sizes.delete(name);
    }
    return all;
  }

  async #run(): Promise<void> {
    const { scope } = this.#inventory;
    const { clock, signal, logger } = scope;
    while (!signal.aborted) {
      for (let delays = 0; delays < MAX_DELAYS; delays++) {
        const left = this.#leftAt + SETTLE - clock.now();
        if (left > 0) await pause(clock, left, signal);
      }
      if (scope.draining.aborted || signal.aborted) return;
      const leftAt = this.#leftAt;
      // The features report what is wrong with their storage.
      const isDone = await this.#check().catch((error) =>
        void logger.debug(
          `cannot look for unused features yet: ${reasonOf(error)}`,
        )
      );
      if (leftAt === this.#leftAt) {
        await this.#sleep.take(
          clock,
          isDone === false ? SETTLE : INTERVAL,
          signal,
        );
      }
    }
  }

  /** Resolves to false if the database is down, or has a server that has not joined. */
  async #check(): Promise<boolean> {
    const inventory = this.#inventory;
    const { scope } = inventory;
    const isApart = (id: string): boolean =>
      id !== scope.id && !scope.members.has(id);
    if (
      databasesOf(scope).some(({ isUp, roster }) =>
        !isUp || roster.running.keys().some(isApart)
      )
    ) return false;
    const all = await this.list();
    for (const one of all.filter(isUnused)) {
      if (this.#sizes.has(one.name) || this.#sizes.size >= MAX_UNUSED) continue;
      await this.#attempt("measure", one, async () => {
        const size = await inventory.measure(one, SAMPLE);
        if (size.keys > 0) this.#sizes.set(one.name, size);
      });
    }
    for (const size of this.unused) {
      warnEvery(scope, WARN_INTERVAL, size.name, describeUnused(size));
    }
    for (const one of all.filter(({ isDeleting }) => isDeleting)) {
      scope.logger.info(`continues the deletion of ${quoted(one.name)}`);
      await this.#attempt("delete", one, async () => {
        while (await inventory.purge(one) !== null) {
          scope.signal.throwIfAborted();
        }
      });
    }
    return true;
  }

  /** Logs a failure, so that the check goes on with the other features. */
  #attempt(
    verb: string,
    { name }: Listed,
    work: () => Promise<void>,
  ): Promise<void> {
    const { scope } = this.#inventory;
    return work().catch((error) => {
      scope.signal.throwIfAborted();
      const what = `cannot ${verb} the unused feature ${quoted(name)}`;
      warnEvery(
        scope,
        WARN_INTERVAL,
        what,
        `${what}: ${reasonOf(error)}. This server tries again later`,
      );
    });
  }
}

function isUnused({ users, isDeleting }: Listed): boolean {
  return users.length === 0 && !isDeleting;
}
