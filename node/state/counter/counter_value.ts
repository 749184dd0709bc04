/**
 * The value of a replicated counter, from its entries. There are three kinds:
 *
 * - Each run of a node writes one entry under its own id: `[up, down]`.
 * - When earlier runs of the node have ended, the present one adds their counts to its entry:
 *   `[up, down, base]`. Runs up to the incarnation `base` no longer count on their own. Only
 *   the present run writes this entry, so each count is added once.
 * - If a node has left, another one copies its counts to a ledger, which is smaller than an
 *   entry for each run: `{ departed: [id, up, down, base, …] }`. The node may still be running
 *   behind a partition, and several nodes may have copied it. So if there are several counts
 *   of one run, the highest is used.
 */
import { KeyMap } from "../store/key_map.ts";
import { parseReplicaId } from "../store/replicas.ts";

/** Maximum of a count. */
export const MAX_COUNT: number = Number.MAX_SAFE_INTEGER;
/** Number of fields for each run in a ledger: id, up, down, base. */
const FIELDS = 4;
/** Value of `base` for a count without earlier runs. */
const NO_BASE = -1;

/** The count of one run of a node. */
export interface RunCount {
  /** Sum of all additions. */
  readonly up: number;
  /** Sum of all subtractions. */
  readonly down: number;
  /** Incarnation up to which it includes the counts of earlier runs. */
  readonly base: number;
}

/** The count of a run with the id of that run. */
export interface Counted extends RunCount {
  readonly id: string;
}

/** The count of a run without an entry. */
export const ZERO: RunCount = { up: 0, down: 0, base: NO_BASE };

/** The counts in the entries of a counter, and their sum. */
export class CounterValue {
  readonly #counts = new KeyMap<RunCount>();
  readonly #bases = new KeyMap<number>();

  constructor(live: Iterable<readonly [string, unknown]>) {
    for (const [key, value] of live) this.#read(key, value);
  }

  /** Iterates over the counts of all runs, also of those that a later count includes. */
  *runs(): Generator<Counted> {
    for (const [id, count] of this.#counts) yield { ...count, id };
  }

  /** Number of runs. */
  get size(): number {
    return this.#counts.size;
  }

  /** Returns the count of a run. */
  of(id: string): RunCount {
    return this.#counts.get(id) ?? ZERO;
  }

  /** Returns the incarnation up to which a later run includes the counts of a node. */
  baseOf(node: string): number {
    return this.#bases.get(node) ?? NO_BASE;
  }

  /** The value of the counter. */
  get total(): number {
    let sum = 0;
    for (const [id, { up, down }] of this.#counts) {
      if (this.isCounted(id)) sum += up - down;
    }
    return sum;
  }

  /** Returns true if no later run includes the count of a run. */
  isCounted(id: string): boolean {
    const run = parseReplicaId(id);
    return run !== null && run.incarnation > this.baseOf(run.node);
  }

  #read(key: string, value: unknown): void {
    if (Array.isArray(value)) return this.#add(key, countOf(value));
    for (const { id, ...count } of recordsOf(value)) this.#add(id, count);
  }

  #add(id: string, count: RunCount): void {
    const run = parseReplicaId(id);
    if (!run) return;
    const known = this.of(id);
    this.#counts.set(id, {
      up: Math.max(known.up, count.up),
      down: Math.max(known.down, count.down),
      base: Math.max(known.base, count.base),
    });
    const { node, incarnation } = run;
    // Malformed: a run cannot include itself or later ones.
    if (count.base >= incarnation) return;
    this.#bases.set(node, Math.max(this.baseOf(node), count.base));
  }
}

/**
 * The value of a counter, kept up to date. To compute it again after each change would take
 * milliseconds once a thousand nodes have left.
 */
export class CounterSum {
  /** The value of the counter. */
  total: number;
  /** The counts of the runs whose own entry alone decides how much they add. */
  readonly #runs = new KeyMap<RunCount>();

  constructor(
    live: ReadonlyMap<string, unknown>,
    value: CounterValue = new CounterValue(live),
  ) {
    this.total = value.total;
    for (const [id, entry] of live) {
      const count = countOf(entry);
      if (value.isCounted(id) && isIn(value.of(id), count)) {
        this.#runs.set(id, count);
      }
    }
  }

  /** Handles a changed entry. Returns false if that takes a new sum. */
  update(key: string, entry: unknown): boolean {
    const before = this.#runs.get(key);
    const count = countOf(entry);
    const isHigher = before?.base === count.base && isIn(before, count);
    if (!isHigher) return false;
    this.#runs.set(key, count);
    this.total += count.up - before.up - (count.down - before.down);
    return true;
  }
}

/**
 * Adds to a count. `where` follows the number in the message of the error.
 *
 * @throws {RangeError} If the count would be too high.
 */
export function countedOn(
  { up, down, base }: RunCount,
  by: number,
  where = "",
): RunCount {
  const next = by < 0
    ? { up, down: down - by, base }
    : { up: up + by, down, base };
  if (next.up <= MAX_COUNT && next.down <= MAX_COUNT) return next;
  throw new RangeError(
    `Cannot add ${by}${where}: this node would have counted more than 2^53 - 1`,
  );
}

/** Returns true if a count of a run is not newer than another one of the same run. */
export function isIn(one: RunCount, other: RunCount): boolean {
  return one.up <= other.up && one.down <= other.down && one.base <= other.base;
}

/** Reads the entry of a run. Other nodes may have written anything: then the count is zero. */
export function countOf(value: unknown): RunCount {
  if (!Array.isArray(value)) return ZERO;
  return {
    up: numberOf(value[0]),
    down: numberOf(value[1]),
    base: value.length > 2 ? numberOf(value[2]) : NO_BASE,
  };
}

/** Returns the entry for the count of a run. */
export function entryOf({ up, down, base }: RunCount): number[] {
  return base === NO_BASE ? [up, down] : [up, down, base];
}

/** Returns true if an entry is a ledger. */
export function isLedger(value: unknown): value is { departed: unknown[] } {
  return typeof value === "object" && value !== null && "departed" in value &&
    Array.isArray(value.departed);
}

/** Iterates over the counts in a ledger. Any other entry has none. */
export function* recordsOf(value: unknown): Generator<Counted> {
  if (!isLedger(value)) return;
  const { departed } = value;
  for (let i = 0; i + FIELDS <= departed.length; i += FIELDS) {
    const base = departed[i + 3];
    yield {
      id: String(departed[i]),
      up: numberOf(departed[i + 1]),
      down: numberOf(departed[i + 2]),
      base: base === NO_BASE ? NO_BASE : numberOf(base),
    };
  }
}

/** Returns a ledger with these counts. */
export function ledgerOf(records: readonly Counted[]): unknown {
  return {
    departed: records.flatMap(({ id, up, down, base }) => [id, up, down, base]),
  };
}

function numberOf(value: unknown): number {
  return typeof value === "number" && value >= 0 && value <= MAX_COUNT
    ? value
    : 0;
}
