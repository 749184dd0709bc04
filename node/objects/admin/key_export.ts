/**
 * Reads a key for a backup, piece by piece, while its calls go on.
 *
 * A key that is whole in memory is read at one moment: stored values are never changed in place, so the pieces share
 * them. A partly loaded key is scanned, and the changes behind the scan follow it in the next pieces, as in a fuzzy
 * checkpoint with its log. That gives the key as of the end of the scan, and memory holds only the changes since
 * the last piece.
 */
import { compareText } from "../../storage/sorted_rows.ts";
import type { ColdRows } from "../cold/cold_rows.ts";
import { endOf, isCold, isDerived, savedPrefixes } from "../cold/rules.ts";
import type { LiveObject } from "../owner/live_object.ts";
import { MovedError } from "../replication/quorum.ts";
import type { KeyEntry } from "./entries.ts";
import {
  applyPiece,
  groupsOf,
  type KeyPiece,
  NO_ROWS,
  PIECE,
  piecesOf,
  weightOf,
} from "./pieces.ts";
import type { TaskContext } from "./task_context.ts";
import type { RowChanges } from "../wire/replica.ts";

/** Maximum memory of the changes that wait for the next piece, in bytes. Above it, the key is read again. */
const MAX_CHANGES = 16 * PIECE;
/** Maximum number of rows in a page of the scan. */
const PAGE_ROWS = 4_000;

/** Returns the rows of an object that are in memory and pass a test, as of now. */
export function rowsInMemory(
  { store }: LiveObject,
  isWanted: (name: string) => boolean = () => true,
): Map<string, Uint8Array> {
  const rows = new Map<string, Uint8Array>();
  for (const name of store.inMemory()) {
    const value = isWanted(name) && store.bytesOf(name);
    if (value) rows.set(name, value);
  }
  return rows;
}

/** Returns the data of an object as of now, without derived rows. It must be whole in memory. */
export function entryOf(object: LiveObject): KeyEntry {
  const { key, store: { cold }, replicas } = object;
  cold?.checkWhole("");
  const rows = rowsInMemory(
    object,
    (name) => !cold || !isDerived(cold.rules, name),
  );
  return { key, alarm: replicas.head.alarm, rows };
}

/** Yields the pieces of a key. Rejects with a `MovedError` if it has to be read again from its start. */
export async function* exportKey(
  context: TaskContext,
  key: string,
): AsyncGenerator<KeyPiece, void> {
  const { own, traits: { pending } } = context;
  for (;;) {
    const object = await own.access(key, (object) => object);
    const { cold } = object.store;
    if (cold?.isPartial) return yield* exportPartial(context, object, cold);
    const add = pending?.key === key ? await pending.read(() => {}) : null;
    const entry = await own.access(
      key,
      (now) => now.isPartial ? null : entryOf(now),
    );
    if (!entry) continue;
    return yield* piecesOf({ ...entry, rows: add?.(entry.rows) ?? entry.rows });
  }
}

async function* exportPartial(
  context: TaskContext,
  object: LiveObject,
  cold: ColdRows,
): AsyncGenerator<KeyPiece, void> {
  const { key } = object;
  let number = 0;
  const same = { key, isLast: false, isPartial: true, alarm: 0, backlog: 0 };
  const piece = (parts: Partial<KeyPiece>): KeyPiece => ({
    ...same,
    rows: NO_ROWS,
    changes: NO_ROWS,
    number: number++,
    ...parts,
  });
  const log = new ChangeLog(cold);
  object.retained++;
  try {
    for (const prefix of savedPrefixes(cold.rules)) {
      let after: string | null = null;
      do {
        while (log.size >= PIECE) yield piece({ changes: log.take() });
        const changes = log.take();
        const rows = await cold.select(
          { prefix, after, limit: PAGE_ROWS },
          ({ rows, next }) => {
            after = next;
            log.scanned = next ?? endOf(prefix);
            return new Map(
              rows.filter(([name]) => !isDerived(cold.rules, name)),
            );
          },
        );
        yield piece({ rows, changes });
      } while (after !== null);
    }
    const { hot, changes, ...last } = await finish(context, object, cold, log);
    for (const { rows } of groupsOf(changes)) yield piece({ changes: rows });
    for (const group of groupsOf(hot)) yield piece({ ...last, ...group });
  } finally {
    object.retained--;
    log.stop();
  }
}

/** Takes the snapshot: returns the rows that were not scanned, and the last changes of the others, once committed. */
async function finish(
  { own, traits: { pending } }: TaskContext,
  object: LiveObject,
  cold: ColdRows,
  log: ChangeLog,
): Promise<
  Pick<KeyPiece, "alarm" | "backlog" | "changes"> & {
    readonly hot: KeyEntry["rows"];
  }
> {
  const { key, replicas } = object;
  const { rules } = cold;
  const needed = new Set<string>();
  const add = pending?.key === key
    ? await pending.read((name) => needed.add(name))
    : null;
  const known = await cold.read([...needed]);
  const [changes, alarm] = await own.access(key, (now) => {
    if (now !== object) throw new MovedError();
    const changes = log.stop();
    applyPiece(known, {
      rows: rowsInMemory(object, (name) => !isCold(rules, name)),
      changes,
    });
    return [changes, replicas.head.alarm] as const;
  });
  log.check();
  const hot = new Map<string, Uint8Array>();
  for (const [name, value] of add?.(known) ?? known) {
    if (isDerived(rules, name)) continue;
    if (!isCold(rules, name)) hot.set(name, value);
    else if (value !== known.get(name)) changes.set(name, value);
  }
  return {
    hot,
    changes,
    alarm,
    backlog: rules.backlog?.of((name) => known.get(name)) ?? 0,
  };
}

/** The last values of the rows that have changed behind a scan, and that no piece has yet. */
class ChangeLog {
  /** The name up to which the scan has read all rows. */
  scanned = "";
  /** Memory of the changes, in bytes. */
  size = 0;
  #changes = new Map<string, Uint8Array | null>();
  readonly #unwatch: () => void;
  #hasOverflowed = false;

  constructor(cold: ColdRows) {
    const { rules } = cold;
    this.#unwatch = cold.watch((changes) => {
      for (const [name, value] of changes) {
        const isSaved = !isDerived(rules, name) && isCold(rules, name);
        if (isSaved && compareText(name, this.scanned) <= 0) {
          this.#add(name, value);
        }
      }
      if (this.size <= MAX_CHANGES) return;
      this.#hasOverflowed = true;
      this.stop();
    });
  }

  /** Removes and returns as many changes as fill a piece. */
  take(): RowChanges {
    this.check();
    const [{ rows } = { rows: NO_ROWS }] = groupsOf(this.#changes);
    for (const [name, value] of rows) {
      this.#changes.delete(name);
      this.size -= weightOf(name, value);
    }
    return rows;
  }

  /** Records no further changes, and returns all that are left. */
  stop(): Map<string, Uint8Array | null> {
    const changes = this.#changes;
    this.#unwatch();
    this.#changes = new Map();
    this.size = 0;
    return changes;
  }

  /** @throws {MovedError} If changes were dropped. */
  check(): void {
    if (this.#hasOverflowed) throw new MovedError();
  }

  #add(name: string, value: Uint8Array | null): void {
    const before = this.#changes.get(name);
    if (before !== undefined) this.size -= weightOf(name, before);
    this.#changes.set(name, value);
    this.size += weightOf(name, value);
  }
}
