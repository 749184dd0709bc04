/** Finds the runs in a state. The lane of a run's alarm is its state, so each owner reads a range of its alarms. */
import type { Scope } from "@devts/node";
import {
  type DatabaseBackend,
  decodeExact,
  inParallel,
  reasonOf,
  startAfter,
} from "@devts/node/internal";
import type { Objects } from "@devts/node/objects";
import {
  DATA,
  OUTBOX_ALARMS,
  partitionOf,
  type Peek,
  type Peeked,
} from "@devts/node/objects/internal";
import {
  type Count,
  type Health,
  healthOf,
  rangesAt,
} from "../admin/health.ts";
import {
  FEATURE,
  HANDLED,
  HEAD,
  isSelected,
  type Range,
  rangeOf,
  RUN,
} from "../rows.ts";
import { type Listed, type Lookup, summaryIn } from "../run/listing.ts";
import type { Runner } from "../run/runner.ts";
import type { RunFilter, RunSummary } from "../types.ts";

/** Number of partitions that are asked at the same time, and of runs that are loaded. */
const AT_ONCE = 32;
/** Number of heads that `list` reads with one statement. */
const PAGE = 200;
/** Number of runs from which a count stops. */
const MAX_COUNT = 100_000;
/** Begins the keys by which calls reach the owner of a partition. They have no data. */
const INDEX = "index/";
/** Sorts after all rows of a run, so that a page has none. */
const LAST = "\uffff";

/** Reads the head of a run, unless the stored alarm is that of its outbox. */
export const HEADS: Peek = { row: DATA + HEAD, unless: DATA + OUTBOX_ALARMS };

/** A key with its alarm. */
type Entry = readonly [key: string, alarm: number];

export class RunIndex {
  readonly #scope: Scope;
  readonly #runners: Objects<Runner>;
  readonly #backend: DatabaseBackend | undefined;
  /** A key in each partition. */
  #keys: readonly string[] = [];
  #counted: { readonly at: number; readonly health: Promise<Health> } | null =
    null;

  constructor(
    scope: Scope,
    runners: Objects<Runner>,
    backend: DatabaseBackend | undefined,
  ) {
    this.#backend = backend;
    this.#scope = scope;
    this.#runners = runners;
  }

  get hasDatabase(): boolean {
    return this.#backend?.peek !== undefined;
  }

  /** Iterates over some runs. It reads the head of each, as an index can be outdated. */
  async *list(filter: RunFilter): AsyncGenerator<RunSummary> {
    const now = this.#scope.wallClock();
    const matches = (run: RunSummary): boolean => isSelected(run, filter, now);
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
    const { hasDatabase } = this;
    const size = hasDatabase ? PAGE : AT_ONCE;
    for await (const entries of this.#entries(range, !hasDatabase)) {
      for (let at = 0; at < entries.length; at += size) {
        const runs = await this.summaries(
          entries.slice(at, at + size),
          !hasDatabase,
        );
        for (const run of runs) if (run && matches(run)) yield run;
      }
    }
  }

  /**
   * Returns the summary for each entry, or `null` if its run is gone. It calls a run only if its stored head is
   * unavailable. `isPeeked` is true if the stored heads were already read into the entries.
   */
  async summaries(
    entries: readonly Listed[],
    isPeeked = false,
  ): Promise<(RunSummary | null)[]> {
    const keys = entries.map(([key]) => key);
    const peeked = isPeeked || keys.length === 0
      ? entries
      : await this.peek({ keys }) ?? await this.#peekOnOwners(entries);
    const runs = new Map(peeked.map(([key, , run]) => [key, run]));
    const unknown = keys.filter((key) => runs.get(key) === undefined);
    await inParallel(unknown, AT_ONCE, async (key) => {
      runs.set(key, await this.#runners.get(key).summary());
    });
    return keys.map((key) => runs.get(key) ?? null);
  }

  /** Reads entries with one statement. Resolves to `null` without a database, or if that fails: owners wait out an outage. */
  async peek(
    which: Parameters<Required<DatabaseBackend>["peek"]>[1],
  ): Promise<Listed[] | null> {
    const { name, logger } = this.#scope;
    const found = await this.#backend?.peek?.(
      `${name}/${FEATURE}`,
      which,
      HEADS,
    )
      .catch((error) =>
        void logger.debug(
          `a list of runs asks their owners: ${reasonOf(error)}`,
        )
      );
    return found ? this.decode(found) : null;
  }

  /** Returns the entries for rows that were read with {@linkcode HEADS}. */
  decode(found: readonly Peeked[]): Listed[] {
    const { codec } = this.#scope;
    return found.map(([key, alarm, head]) =>
      head
        ? [key, alarm, summaryIn(key, alarm, decodeExact(codec, head))]
        : [key, alarm]
    );
  }

  async #peekOnOwners(entries: readonly Listed[]): Promise<Listed[]> {
    const count = await this.partitions();
    const groups = Map.groupBy(entries, ([key]) => partitionOf(key, count));
    const all: Listed[] = [];
    await inParallel([...groups], AT_ONCE, async ([partition, left]) => {
      while (left.length > 0) {
        const page = await this.read(partition, startAfter(0), 0, {
          entries: left.slice(0, AT_ONCE),
        });
        all.push(...page);
        left.splice(0, page.length);
      }
    });
    return all;
  }

  /** Returns the number of partitions. */
  async partitions(): Promise<number> {
    return (await this.#partitionKeys()).length;
  }

  /** Asks the owner of a partition for its next entries, or for a lookup. */
  async read(
    partition: number,
    after: Entry,
    until: number,
    ...lookup: [Lookup?]
  ): Promise<readonly Listed[]> {
    const keys = await this.#partitionKeys();
    return await this.#runners.get(keys[partition] ?? INDEX).index(
      partition,
      after,
      until,
      false,
      ...lookup,
    );
  }

  /** Returns the next entries of a partition: all up to `until`, or at least `count`. */
  async readAll(
    partition: number,
    after: Entry,
    until: number,
    count = Infinity,
  ): Promise<Listed[]> {
    const all: Listed[] = [];
    while (all.length < count) {
      const [key, alarm] = all.at(-1) ?? after;
      const page = await this.read(partition, [key, alarm], until);
      if (page.length === 0) break;
      all.push(...page);
    }
    return all;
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
