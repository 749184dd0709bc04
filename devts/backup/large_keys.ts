/** Finds the keys that a file has in pieces. */
import {
  isItem,
  type KeyPiece,
  numberOfItem,
} from "@devts/node/objects/internal";

/** Length of the items of an outbox from which a restore keeps their key out of memory, in bytes. */
const LONG_OUTBOX = 16 * 2 ** 20;

/** The consecutive pieces of a key. */
export interface LargeKey {
  /** Position of the first one in the file. Earlier pieces of the key were abandoned. */
  readonly start: number;
  readonly isPartial: boolean;
  pieces: number;
  /** Number of rows, and their length with that of all changes, in bytes. */
  rows: number;
  size: number;
  backlog: number;
  /** Length of its items of the outbox in bytes, and the numbers of those that it had taken at its snapshot. */
  pending: number;
  readonly taken: Set<number>;
}

/** Returns true if the owner should keep a key out of memory, if it can. A short queue may have a long outbox. */
export function staysPartial({ isPartial, pending }: LargeKey): boolean {
  return isPartial || pending > LONG_OUTBOX;
}

/** The large keys of one feature in a file. Each takes at least 1 MiB there, or is a queue. */
export class LargeKeys {
  /** The keys whose last piece is in the file. */
  readonly complete = new Map<string, LargeKey>();
  readonly #open = new Map<string, LargeKey>();

  /** @throws {SyntaxError} If a piece does not follow from the earlier ones. */
  add(piece: KeyPiece, position: number): void {
    const { key, number, isPartial } = piece;
    const one = number === 0
      ? {
        start: position,
        isPartial,
        pieces: 0,
        rows: 0,
        size: 0,
        backlog: 0,
        pending: 0,
        taken: new Set<number>(),
      }
      : this.#open.get(key);
    if (
      one?.pieces !== number || one.isPartial !== isPartial ||
      this.complete.has(key)
    ) {
      throw new SyntaxError(`the file is damaged before byte ${position}`);
    }
    one.pieces++;
    one.rows += piece.rows.size;
    one.backlog = piece.backlog;
    for (const [name, { length }] of piece.rows) {
      one.size += 1 + name.length + length;
      if (isItem(name)) one.pending += length;
    }
    for (const [name, value] of piece.changes) {
      if (value) one.size += 1 + name.length + value.length;
      if (isItem(name)) one.taken.add(numberOfItem(name));
    }
    this.#open.delete(key);
    (piece.isLast ? this.complete : this.#open).set(key, one);
  }
}
