/** The owner's end of an outbox: it takes each row once. `README.md` has the protocol. */
import type { Store } from "@devts/node/objects";

/** Name of the row of an object with the numbers of the last batch that it has taken. */
export const RECEIPT = "outbox";
/** The same for the rows that `once` has left: see `item_outbox.ts`. */
export const ITEM_RECEIPT = "outbox of once";
/** Both of them. */
export const RECEIPTS: readonly string[] = [RECEIPT, ITEM_RECEIPT];

/** Items from the rows of an outbox, each with the number of its row. */
export type Batch<T> = readonly (readonly [n: number, item: T])[];

/** The answer to a batch. */
export interface Receipt {
  /** The numbers of the last batch that the object has taken, from any pump. */
  readonly taken: readonly number[];
  /** `true` if it had no room for some of this batch. */
  readonly isFull: boolean;
  /** `true` if it took none of this batch, as another pump was first. */
  readonly isStale: boolean;
}

/** Where the rows of an outbox began at one instant. */
export interface Front {
  /** The first number of a receipt from before that instant; 0 if there was none. */
  readonly from: number;
  /** The first row from that number on that waited, or `null`. */
  readonly next: number | null;
}

/** Number of receipts that an object remembers. It takes fewer while the table is counted. */
const MAX_RECENT = 200;
/** The last receipts of an object since it was loaded, by its store. */
const recent = new WeakMap<object, (readonly number[])[]>();

/**
 * Returns how many rows the object has taken that were not deleted at an instant, or `null` if it cannot tell. Rows are
 * deleted in the order in which they are taken, so these are the first one that still waited, and all after it.
 */
export function movedSince(
  store: object,
  { from, next }: Front,
): number | null {
  const receipts = recent.get(store) ?? [];
  const start = receipts.findLastIndex(([first = 0]) => first === from);
  if (start < 0) return null;
  // The rows of that receipt were committed before the instant, and are deleted together.
  const taken = receipts.slice(next === from ? start : start + 1).flat();
  const at = taken.findIndex((n) => n < from || next !== null && n >= next);
  if (at < 0) return 0;
  return taken[at] === next ? taken.length - at : null;
}

type Watcher = (taken: readonly number[]) => void;

/** The backups that read the outbox of an object, by its store. */
const watchers = new WeakMap<object, Set<Watcher>>();

/** Reports the numbers of the last batch, whose rows may not be deleted yet, and of all further ones. Returns a function that ends this. */
export function watchReceipts(
  store: Pick<Store, "get">,
  watcher: Watcher,
): () => void {
  const all = watchers.get(store) ?? new Set();
  watchers.set(store, all.add(watcher));
  for (const row of RECEIPTS) watcher(store.get<readonly number[]>(row) ?? []);
  return () => void all.delete(watcher);
}

/**
 * Takes the items of a batch in order, until `accept` returns false. Takes none unless `before` is the first
 * number of the last receipt: the batch may have been read before the rows of that were deleted.
 */
export function receive<T>(
  store: Pick<Store, "get" | "set">,
  before: number | null,
  batch: Batch<T>,
  accept: (item: T) => boolean,
  row = RECEIPT,
): Receipt {
  const last = store.get<readonly number[]>(row) ?? [];
  const receipts = row === RECEIPT ? recent.getOrInsert(store, [last]) : [];
  if ((last[0] ?? null) !== before) {
    return { taken: last, isFull: false, isStale: true };
  }
  const taken: number[] = [];
  for (const [n, item] of batch) {
    if (!accept(item)) break;
    taken.push(n);
  }
  const isFull = taken.length < batch.length;
  if (taken.length === 0) return { taken: last, isFull, isStale: false };
  store.set(row, taken);
  if (receipts.push(taken) > MAX_RECENT) receipts.shift();
  for (const watcher of watchers.get(store) ?? []) watcher(taken);
  return { taken, isFull, isStale: false };
}
