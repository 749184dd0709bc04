/** The owner's end of an outbox: it takes each row once. `README.md` has the protocol. */
import type { Store } from "@devts/node/objects";

/** Name of the row of an object with the numbers of the last batch that it has taken. */
export const RECEIPT = "outbox";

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
  watcher(store.get<readonly number[]>(RECEIPT) ?? []);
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
): Receipt {
  const last = store.get<readonly number[]>(RECEIPT) ?? [];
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
  store.set(RECEIPT, taken);
  for (const watcher of watchers.get(store) ?? []) watcher(taken);
  return { taken, isFull, isStale: false };
}
