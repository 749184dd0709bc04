/** Finds the keys that a file has in pieces, and checks that a cluster can hold them. */
import { quoted } from "@devts/node/internal";
import {
  type Feature,
  type KeyPiece,
  MAX_DATA,
  numberOfItem,
} from "@devts/node/objects/internal";
import { isItem } from "./outbox_items.ts";

const MIB = 2 ** 20;
/** Maximum length of a partly loaded key for servers of 0.4.0, which report no limit, in bytes. */
const MAX_FOR_OUTDATED = 256 * MIB;

/** The consecutive pieces of a key. */
export interface LargeKey {
  /** Position of the first one in the file. Earlier pieces of the key were abandoned. */
  readonly start: number;
  readonly isPartial: boolean;
  pieces: number;
  /** Number of rows, and their length in bytes, without later changes. */
  rows: number;
  size: number;
  backlog: number;
  /** Length of its items of the outbox in bytes, and the numbers of those that it had taken at its snapshot. */
  pending: number;
  readonly taken: Set<number>;
}

/** Returns true if the owner should keep a key out of memory, if it can. A short queue may have a long outbox. */
export function staysPartial({ isPartial, pending }: LargeKey): boolean {
  return isPartial || pending > 16 * MIB;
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
    for (const name of piece.changes.keys()) {
      if (isItem(name)) one.taken.add(numberOfItem(name));
    }
    this.#open.delete(key);
    (piece.isLast ? this.complete : this.#open).set(key, one);
  }

  /** @throws {Error} If a feature cannot hold one of the keys. */
  checkRoom({ name, limit, takesPieces }: Feature): void {
    for (
      const { isPartial, size, backlog } of this.complete.values()
    ) {
      const mayBeLong = isPartial && takesPieces && !limit;
      if (mayBeLong) continue;
      const why = limit?.why ??
        (isPartial
          ? "a server runs devts 0.4.0; upgrade all servers"
          : "no key may be larger");
      if (limit && backlog > limit.backlog) {
        throw new Error(
          `${
            quoted(name)
          } has ${backlog} jobs in one state, and its maxJobs in this cluster is ${limit.backlog}: ${why}`,
        );
      }
      const max = isPartial && !limit ? MAX_FOR_OUTDATED : MAX_DATA;
      if (size <= max) continue;
      throw new Error(
        `a key of ${quoted(name)} takes ${
          Math.ceil(size / MIB)
        } MiB, and this cluster holds ${max / MIB} MiB: ${why}`,
      );
    }
  }
}
