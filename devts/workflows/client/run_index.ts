/** Finds the runs in a state. The lane of a run's alarm is its state, so each owner reads a range of its alarms. */
import type { Scope } from "@devts/node";
import { startAfter } from "@devts/node/internal";
import type { Objects } from "@devts/node/objects";
import { partitionOf } from "@devts/node/objects/internal";
import {
  type Count,
  type Health,
  healthOf,
  rangesAt,
} from "../admin/health.ts";
import { HANDLED, OVERDUE, type Range, rangeOf, RUN } from "../rows.ts";
import type { Listed } from "../run/listing.ts";
import type { Runner } from "../run/runner.ts";
import type { RunFilter, RunState, RunSummary } from "../types.ts";

/** Number of partitions that are asked at the same time, and of runs that are loaded. */
const AT_ONCE = 32;
/** Number of runs from which a count stops. */
const MAX_COUNT = 100_000;
/** Begins the keys by which calls reach the owner of a partition. They have no data. */
const INDEX = "index/";
/** Sorts after all rows of a run, so that a page has none. */
const LAST = "\uffff";

/** A key with its alarm. */
type Entry = readonly [key: string, alarm: number];

export class RunIndex {
  readonly #scope: Scope;
  readonly #runners: Objects<Runner>;
  /** A key in each partition. */
  #keys: readonly string[] = [];
  #counted: { readonly at: number; readonly health: Promise<Health> } | null =
    null;

  constructor(scope: Scope, runners: Objects<Runner>) {
    this.#scope = scope;
    this.#runners = runners;
  }

  /** Iterates over some runs. It reads the head of each, as an index can be outdated. */
  async *list(filter: RunFilter): AsyncGenerator<RunSummary> {
    const now = this.#scope.wallClock();
    const matches = ({ state, due }: RunSummary): boolean =>
      filter === "overdue"
        ? state === "running" && due !== null && due <= now - OVERDUE
        : state === filter;
    if (filter !== "failed") {
      return yield* this.#list(rangeOf(filter, now), matches);
    }
    // A run that is handled meanwhile is in both lanes.
    const seen = new Set<string>();
    const isNew = (run: RunSummary): boolean =>
      matches(run) && seen.size < seen.add(run.id).size;
    yield* this.#list(rangeOf(filter, now), isNew);
    yield* this.#list(rangeOf(HANDLED, now), isNew);
  }

  async *#list(
    range: Range,
    matches: (run: RunSummary) => boolean,
  ): AsyncGenerator<RunSummary> {
    for await (const entries of this.#entries(range, true)) {
      for (let at = 0; at < entries.length; at += AT_ONCE) {
        const runs = await Promise.all(
          entries.slice(at, at + AT_ONCE)
            .map(([key, , run]) =>
              run === undefined ? this.#runners.get(key).summary() : run
            ),
        );
        for (const run of runs) if (run && matches(run)) yield run;
      }
    }
  }

  /** Returns the keys of the runs in some states, without loading any. */
  async keysOf(states: readonly RunState[]): Promise<Set<string>> {
    const keys = new Set<string>();
    for (const state of states) {
      for await (const entries of this.#entries(rangeOf(state, 0))) {
        for (const [key] of entries) keys.add(key);
      }
    }
    return keys;
  }

  /** Returns the nonce of a run that is not done, or `null`. It loads no history. */
  async nonceOf(id: string): Promise<string | null> {
    const keys = await this.#partitionKeys();
    const partition = partitionOf(RUN + id, keys.length);
    const nonce = await this.#runners.get(keys[partition] ?? INDEX)
      .nonceOf(partition, id);
    if (nonce !== false) return nonce;
    const run = await this.#runners.get(RUN + id).rows(LAST);
    return run && run.summary.state !== "done" ? run.nonce : null;
  }

  /** Counts the runs that need attention, unless that was begun in the last `maxAge` ms. */
  count(maxAge: number): Promise<Health> {
    const { clock, wallClock } = this.#scope;
    if (this.#counted && clock.now() - this.#counted.at < maxAge) {
      return this.#counted.health;
    }
    const now = wallClock();
    const health = Promise.all(rangesAt(now).map((one) => this.#count(one)))
      .then((counts) => healthOf(counts, now));
    this.#counted = { at: clock.now(), health };
    return health;
  }

  async #count(range: Range): Promise<Count> {
    let [count, lowest] = [0, Infinity];
    for await (const entries of this.#entries(range)) {
      for (const [, alarm] of entries) lowest = Math.min(lowest, alarm);
      if ((count += entries.length) >= MAX_COUNT) break;
    }
    return [count, lowest];
  }

  /** Iterates over pages of the keys whose alarms are in a range. Each key appears once. */
  async *#entries(
    [from, until]: Range,
    hasSummaries = false,
  ): AsyncGenerator<readonly Listed[]> {
    const keys = await this.#partitionKeys();
    const read = (
      partition: number,
      after: Entry,
    ): Promise<readonly Listed[]> =>
      this.#runners.get(keys[partition] ?? INDEX).index(
        partition,
        after,
        until,
        hasSummaries,
      );
    for (let first = 0; first < keys.length; first += AT_ONCE) {
      const seen = new Set<string>();
      const isNew = ([key]: Listed): boolean =>
        key.startsWith(RUN) && seen.size < seen.add(key).size;
      let cursors = keys.slice(first, first + AT_ONCE)
        .map((
          _,
          at,
        ): readonly [number, Entry] => [first + at, startAfter(from)]);
      while (cursors.length > 0) {
        const pages = await Promise.all(cursors.map((at) => read(...at)));
        yield pages.flat().filter(isNew);
        cursors = cursors.flatMap(([partition], at) => {
          const last = pages[at]?.at(-1);
          return last ? [[partition, [last[0], last[1]]] as const] : [];
        });
      }
    }
  }

  async #partitionKeys(): Promise<readonly string[]> {
    const runners = this.#runners;
    if (this.#keys.length > 0) return this.#keys;
    // After a call, this node knows the table.
    await runners.get(INDEX).summary();
    const { partitions } = runners.counters;
    const keys = new Array<string>(partitions);
    let left = partitions;
    for (let n = 0; left > 0; n++) {
      const partition = partitionOf(INDEX + n, partitions);
      if (keys[partition] === undefined) left--;
      keys[partition] ??= INDEX + n;
    }
    return this.#keys = keys;
  }
}
