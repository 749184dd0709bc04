/** Withholds the items of an outbox from the keys of a file. `pending.ts` of the objects explains these rows. */
import {
  isItem,
  type KeyPiece,
  numberOfItem,
  PENDING,
  type Rows,
} from "@devts/node/objects/internal";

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

/** Returns the items of a piece, without those that their key has taken. */
export function itemsOf({ rows }: KeyPiece, taken: ReadonlySet<number>): Rows {
  return new Map(
    rows.entries().filter(([name]) =>
      isItem(name) && !taken.has(numberOfItem(name))
    ),
  );
}
