/** Finds the runs in a state. The lane of a run's alarm is its state, so each owner reads a range of its alarms. */
import type { Scope } from "@devts/node";
import type { Objects } from "@devts/node/objects";
import {
  alarmIn,
  LANE,
  NEVER,
  partitionOf,
} from "@devts/node/objects/internal";
import { LANES, OVERDUE, RUN } from "../rows.ts";
import type { Runner } from "../run/runner.ts";
import type { RunFilter, RunSummary } from "../types.ts";

/** Number of partitions that are asked at the same time, and of runs that are loaded. */
const AT_ONCE = 32;
/** Begins the keys by which calls reach the owner of a partition. They have no data. */
const INDEX = "index/";

/** A key with its alarm. */
export type Entry = readonly [key: string, alarm: number];

/** The alarms after `from`, up to `until`. */
export type Range = readonly [from: number, until: number];

/** Returns the range of the alarms of some runs. */
export function rangeOf(filter: RunFilter, now: number): Range {
  if (filter === "overdue") return [0, alarmIn(LANES.running, now - OVERDUE)];
  return [LANES[filter] * LANE, alarmIn(LANES[filter], NEVER)];
}

export class RunIndex {
  readonly #scope: Scope;
  readonly #runners: Objects<Runner>;
  /** A key in each partition. */
  #keys: readonly string[] = [];

  constructor(scope: Scope, runners: Objects<Runner>) {
    this.#scope = scope;
    this.#runners = runners;
  }

  /** Iterates over some runs. It loads each, as an index can be outdated. */
  async *list(filter: RunFilter): AsyncGenerator<RunSummary> {
    const now = this.#scope.wallClock();
    const matches = ({ state, due }: RunSummary): boolean =>
      filter === "overdue"
        ? state === "running" && due !== null && due <= now - OVERDUE
        : state === filter;
    for await (const entries of this.entries(rangeOf(filter, now))) {
      for (let at = 0; at < entries.length; at += AT_ONCE) {
        const runs = await Promise.all(
          entries.slice(at, at + AT_ONCE)
            .map(([key]) => this.#runners.get(key).summary()),
        );
        for (const run of runs) if (run && matches(run)) yield run;
      }
    }
  }

  /** Iterates over pages of the keys whose alarms are in a range. Each key appears once. */
  async *entries([from, until]: Range): AsyncGenerator<readonly Entry[]> {
    const keys = await this.#partitionKeys();
    const read = (partition: number, after: Entry): Promise<readonly Entry[]> =>
      this.#runners.get(keys[partition] ?? INDEX).index(
        partition,
        after,
        until,
      );
    for (let first = 0; first < keys.length; first += AT_ONCE) {
      const seen = new Set<string>();
      const isNew = ([key]: Entry): boolean =>
        key.startsWith(RUN) && seen.size < seen.add(key).size;
      let cursors = keys.slice(first, first + AT_ONCE)
        .map((_, at): readonly [number, Entry] => [first + at, ["", from]]);
      while (cursors.length > 0) {
        const pages = await Promise.all(cursors.map((at) => read(...at)));
        yield pages.flat().filter(isNew);
        cursors = cursors.flatMap(([partition], at) => {
          const last = pages[at]?.at(-1);
          return last ? [[partition, last] as const] : [];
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
