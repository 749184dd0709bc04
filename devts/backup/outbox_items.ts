/** Withholds the items of an outbox from the keys of a file. `pending.ts` of the objects explains these rows. */
import {
  type KeyPiece,
  numberOfItem,
  PENDING,
  readItem,
  type Rows,
} from "@devts/node/objects/internal";

/** Returns true if a row of a piece is an item of the outbox. */
export function isItem(name: string): boolean {
  return name.startsWith(PENDING);
}

/** Returns the number of keys of the application that a block completes. */
export function countKeys(
  entries: readonly unknown[],
  piece: KeyPiece | undefined,
): number {
  return piece ? Number(piece.isLast && piece.key !== PENDING) : entries.length;
}

/** Returns a piece without its items. */
export function withoutItems(piece: KeyPiece): KeyPiece {
  const own = <V>(rows: ReadonlyMap<string, V>): Map<string, V> =>
    new Map(rows.entries().filter(([name]) => !isItem(name)));
  return { ...piece, rows: own(piece.rows), changes: own(piece.changes) };
}

/** Deletes the items from the rows of a key, and returns them in order. */
export function takeItems(rows: Map<string, Uint8Array>): Uint8Array[] {
  return [...rows].filter(([name]) => isItem(name) && rows.delete(name))
    .map(([, value]) => readItem(value).bytes);
}

/** Returns the items of a piece, without those that their key has taken. */
export function itemsOf({ rows }: KeyPiece, taken: ReadonlySet<number>): Rows {
  return new Map(
    rows.entries().filter(([name]) =>
      isItem(name) && !taken.has(numberOfItem(name))
    ),
  );
}
