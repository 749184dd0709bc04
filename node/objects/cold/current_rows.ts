/**
 * Reads the rows of a key as they are now. The replica lacks the changes that are not committed, and those that are
 * made while it answers. So the owner keeps these, and applies them to each answer.
 */
import { compareText } from "../../storage/sorted_rows.ts";
import type { ColdStore } from "./store.ts";
import type { KeyReplication } from "../replication/key_replication.ts";
import { MovedError } from "../replication/quorum.ts";
import type { Version } from "../wire/object_versions.ts";
import {
  DATA,
  type NameRange,
  type Row,
  type RowChanges,
  type Selected,
  type Selection,
} from "../wire/replica.ts";
import { isInRange, MAX_SELECTED, NO_BYTES } from "../replica/selection.ts";
import { type ColdContext, PAGE_BYTES, select } from "./load.ts";
import { endOf } from "./rules.ts";

/** The object of a key, as its cold rows use it. */
export interface ColdObject {
  readonly key: string;
  readonly title: string;
  readonly store: ColdStore;
  readonly replicas: Pick<KeyReplication, "hasCommitted">;
  readonly signal: AbortSignal;
  /** Postpones its eviction. */
  keep(): void;
}

/** The rows whose names begin with a prefix. Its last character is ASCII. */
export interface ColdRange {
  readonly prefix: string;
  /** A name with the prefix. Reading continues after it, in its direction. */
  readonly after?: string | null | undefined;
  /** Maximum number of rows, up to 10,000. */
  readonly limit: number;
  /** Length of the values from which the page ends, in bytes. The default is 1 MiB. */
  readonly maxBytes?: number | undefined;
  readonly isReversed?: boolean | undefined;
  /** With `true`, all values are empty. */
  readonly isNamesOnly?: boolean | undefined;
}

/** The first rows of a range. It may be short or empty although more follow. */
export interface ColdPage {
  readonly rows: readonly (readonly [name: string, bytes: Uint8Array])[];
  /** The `after` of the next page; `null` if there is none. */
  readonly next: string | null;
}

/** The rows of a key in its replica, with the changes that this may lack. */
export class CurrentRows {
  readonly #object: ColdObject;
  readonly #context: ColdContext;
  /** The writes that may not be committed, the oldest first. The calls that wait for them bound their number. */
  readonly #writes: { version: Version; changes: RowChanges }[] = [];
  /** For each running read, the changes that its answer may lack. */
  readonly #reads = new Set<RowChanges[]>();

  constructor(object: ColdObject, context: ColdContext) {
    this.#object = object;
    this.#context = context;
  }

  /** Notes the changes that get a version. */
  written(version: Version, changes: RowChanges): void {
    this.#forgetCommitted();
    this.#writes.push({ version, changes });
    for (const missing of this.#reads) missing.push(changes);
  }

  /** Returns all changes that may not be committed. */
  uncommitted(): RowChanges {
    return new Map(this.#writes.flatMap(({ changes }) => [...changes]));
  }

  /** Calls `use` with the first of some rows, at least one, at a moment at which they are current. */
  byNames<T>(
    all: readonly string[],
    maxBytes: number,
    use: (rows: readonly Row[]) => T,
  ): Promise<T> {
    const names = all.slice(0, MAX_SELECTED).map((name) => DATA + name);
    return this.#read({ names, maxBytes }, ({ rows }, missing) => {
      const values = new Map(
        rows.map(([name, value]) => [name.slice(1), value]),
      );
      for (const changes of missing) {
        for (
          const name of (changes.size < values.size ? changes : values).keys()
        ) {
          const value = changes.get(name);
          if (value !== undefined && values.has(name)) values.set(name, value);
        }
      }
      return use([...values]);
    });
  }

  /** Calls `use` with the first rows of a range, at a moment at which they are current. */
  byRange<T>(
    { prefix, after, maxBytes = PAGE_BYTES, ...options }: ColdRange,
    use: (page: ColdPage) => T,
  ): Promise<T> {
    const range: NameRange = {
      ...options,
      from: DATA + prefix,
      to: endOf(DATA + prefix),
      after: typeof after === "string" ? DATA + after : undefined,
      limit: Math.max(1, Math.min(options.limit, MAX_SELECTED)),
    };
    return this.#read(
      { ...range, maxBytes },
      (selected, missing) => use(pageOf(range, selected, missing)),
    );
  }

  async #read<T>(
    selection: Selection,
    use: (selected: Selected, missing: readonly RowChanges[]) => T,
  ): Promise<T> {
    const { key, store, signal } = this.#object;
    this.#forgetCommitted();
    const missing = this.#writes.map(({ changes }) => changes);
    this.#reads.add(missing);
    try {
      const selected = await select(
        { ...this.#context, signal },
        key,
        selection,
      );
      if (signal.aborted || this.#context.quorum.isLost) throw new MovedError();
      this.#object.keep();
      return use(selected, [...missing, store.changes]);
    } finally {
      this.#reads.delete(missing);
    }
  }

  #forgetCommitted(): void {
    const writes = this.#writes;
    const { replicas } = this.#object;
    while (writes[0] && replicas.hasCommitted(writes[0].version)) {
      writes.shift();
    }
  }
}

/** Applies changes, the oldest first, to the part of a range that an answer covers. */
function pageOf(
  range: NameRange,
  { rows: stored, isComplete }: Selected,
  missing: readonly RowChanges[],
): ColdPage {
  const { limit, isReversed, isNamesOnly } = range;
  const compare = (a: string, b: string): number =>
    isReversed ? compareText(b, a) : compareText(a, b);
  const end = isComplete ? null : stored.at(-1)?.[0].slice(1) ?? null;
  const prefix = range.from.slice(1);
  const changed = new Map<string, Uint8Array | null>();
  for (const changes of missing) {
    for (const [name, value] of changes) {
      const isCovered = name.startsWith(prefix) &&
        (end === null || compare(name, end) <= 0) &&
        isInRange(DATA + name, range);
      if (isCovered) changed.set(name, value);
    }
  }
  const rows: [string, Uint8Array][] = [];
  for (const [storedName, value] of stored) {
    const name = storedName.slice(1);
    if (value && !changed.has(name)) rows.push([name, value]);
  }
  for (const [name, value] of changed) {
    if (value) rows.push([name, isNamesOnly ? NO_BYTES : value]);
  }
  if (changed.size > 0) rows.sort(([a], [b]) => compare(a, b));
  if (rows.length <= limit) return { rows, next: end };
  return { rows: rows.slice(0, limit), next: rows[limit - 1]?.[0] ?? end };
}
