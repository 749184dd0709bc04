import { parseReplicaId } from "../store/replicas.ts";
import type { Replication } from "../replication/replication.ts";
import {
  type Counted,
  CounterValue,
  countOf,
  entryOf,
  isIn,
  isLedger,
  ledgerOf,
  MAX_COUNT,
  recordsOf,
  type RunCount,
} from "./counter_value.ts";

/** The entries of one counter, by the names of its runs and ledgers. */
export interface CounterRows {
  readonly live: ReadonlyMap<string, unknown>;
  /** Returns the value that an entry has once all writes of this node are made. */
  latest(name: string): unknown;
  change(name: string, value: unknown, isDelete: boolean): void;
}

/** Maximum number of runs in a ledger: each change writes all of it. */
const LEDGER_SIZE = 256;

/**
 * Merges the entries of ended runs, so that a counter has about one entry for each node. The
 * file of {@linkcode CounterValue} describes the entries. A merged entry is deleted once all
 * nodes have the entry that replaces it.
 */
export class CounterCompaction {
  readonly #replication: Replication;
  #rows: CounterRows;
  /** Sequence number of the last write that replaces entries. */
  #replacedAt = 0;

  constructor(replication: Replication) {
    this.#replication = replication;
    this.#rows = {
      live: replication.store.entries.live,
      latest: (name) => replication.latest(name),
      change: (name, value, isDelete) =>
        replication.change(name, value, isDelete),
    };
  }

  /** Merges the entries of runs that have ended, and deletes those merged before. */
  run(): void {
    this.runAll([this.#rows]);
  }

  /** Does the same for several counters in one state. */
  runAll(counters: Iterable<CounterRows>): void {
    const isEverywhere = this.#replication.isEverywhere(this.#replacedAt);
    for (const rows of counters) {
      this.#rows = rows;
      const value = new CounterValue(rows.live);
      if (isEverywhere) this.#deleteReplaced();
      this.#addEarlierRuns(value);
      if (this.#replication.isFirst) this.#copyDeparted(value);
    }
  }

  get #live(): ReadonlyMap<string, unknown> {
    return this.#rows.live;
  }

  /** Adds the counts of earlier runs of this node to that of the present one. */
  #addEarlierRuns(value: CounterValue): void {
    const { self } = this.#replication.store;
    const own = ownCount(this.#rows, self.id, () => value);
    const before = Math.max(own.base, value.baseOf(self.node));
    let { up, down } = own;
    let base = before;
    for (const { run, count } of earlierRuns(value, self)) {
      if (run.incarnation <= base) continue;
      if (!this.#replication.store.replicas.isRetiredId(count.id)) {
        break;
      }
      if (up + count.up > MAX_COUNT || down + count.down > MAX_COUNT) break;
      up += count.up;
      down += count.down;
      base = run.incarnation;
    }
    if (base > before) this.#write(self.id, entryOf({ up, down, base }));
  }

  /** Copies the counts of nodes that have left to ledgers. */
  #copyDeparted(value: CounterValue): void {
    const { store } = this.#replication;
    const ledgers = this.#ownLedgers();
    const kept = new Map<string, RunCount>();
    for (const records of ledgers.values()) {
      for (const record of records) kept.set(`r:${record.id}`, record);
    }
    const added = [...this.#departed()].filter((record) => {
      const known = kept.get(`r:${record.id}`);
      return !known || !isIn(record, known);
    });
    const isNeeded = ({ id }: Counted): boolean => value.isCounted(id);
    const replaced = new Set(added.map(({ id }) => id));
    let rest = added.filter(isNeeded);
    for (let n = 0; n < ledgers.size || rest.length > 0; n++) {
      const before = ledgers.get(n) ?? [];
      const after = before.filter((one) =>
        isNeeded(one) && !replaced.has(one.id)
      );
      const room = LEDGER_SIZE - after.length;
      after.push(...rest.slice(0, room));
      rest = rest.slice(room);
      const isSame = before.length === after.length &&
        before.every((one, i) => one === after[i]);
      if (isSame) continue;
      this.#write(ledgerKey(store.self.id, n), ledgerOf(after));
    }
  }

  /** Iterates over the counts of ended runs whose nodes have left. */
  *#departed(): Generator<Counted> {
    for (const [key, value] of this.#live) {
      if (isLedger(value)) {
        if (this.#isAbandoned(key)) yield* recordsOf(value);
      } else if (this.#isDeparted(key)) yield { id: key, ...countOf(value) };
    }
  }

  #isDeparted(id: string): boolean {
    const run = parseReplicaId(id);
    return run !== null && !this.#replication.isHere(run.node) &&
      this.#replication.store.replicas.isRetiredId(id);
  }

  /** Returns true if the run that wrote a ledger has ended. */
  #isAbandoned(key: string): boolean {
    return this.#replication.store.replicas.isRetiredId(
      key.slice(0, key.lastIndexOf("#")),
    );
  }

  /** Returns the ledgers of the present run by their numbers. */
  #ownLedgers(): Map<number, Counted[]> {
    const { id } = this.#replication.store.self;
    const ledgers = new Map<number, Counted[]>();
    for (let n = 0;; n++) {
      const value = this.#rows.latest(ledgerKey(id, n));
      if (!isLedger(value)) return ledgers;
      ledgers.set(n, [...recordsOf(value)]);
    }
  }

  /** Deletes entries whose counts are also in a later entry. */
  #deleteReplaced(): void {
    const { self } = this.#replication.store;
    const { base } = countOf(this.#live.get(self.id));
    const kept = new Map<string, RunCount>();
    for (const records of this.#ownLedgers().values()) {
      for (const record of records) kept.set(`r:${record.id}`, record);
    }
    const isKept = ({ id, ...count }: Counted): boolean => {
      const run = parseReplicaId(id);
      if (run?.node === self.node && run.incarnation <= base) return true;
      const known = kept.get(`r:${id}`);
      return known !== undefined && isIn(count, known);
    };
    for (const [key, value] of [...this.#live]) {
      const isLast = isLedger(value)
        ? this.#isAbandoned(key) && [...recordsOf(value)].every(isKept)
        : isKept({ id: key, ...countOf(value) }) &&
          this.#replication.store.replicas.isRetiredId(key);
      if (isLast) this.#rows.change(key, undefined, true);
    }
  }

  #write(key: string, value: unknown): void {
    this.#rows.change(key, value, false);
    this.#replacedAt = this.#replication.store.log.lastSeq;
  }
}

/**
 * Returns the count of the present run. If other nodes retired it behind a partition, they may
 * have deleted its entry: then the count is in a ledger.
 */
export function ownCount(
  rows: Pick<CounterRows, "latest">,
  id: string,
  value: () => CounterValue,
): RunCount {
  const latest = rows.latest(id);
  return latest === undefined ? value().of(id) : countOf(latest);
}

function ledgerKey(id: string, n: number): string {
  return `${id}#${n}`;
}

/** Returns the runs of a node before one of them, the oldest first. */
function earlierRuns(
  value: CounterValue,
  { node, incarnation }: { node: string; incarnation: number },
): { run: { incarnation: number }; count: Counted }[] {
  const earlier = [];
  for (const count of value.runs()) {
    const run = parseReplicaId(count.id);
    const isEarlier = run?.node === node && run.incarnation < incarnation;
    if (isEarlier) earlier.push({ run, count });
  }
  return earlier.sort((a, b) => a.run.incarnation - b.run.incarnation);
}
