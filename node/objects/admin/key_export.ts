/**
 * Reads a key for a backup, piece by piece, while its calls go on.
 *
 * A key that is whole in memory is read at one moment: stored values are never changed in place, so the pieces share
 * them. A partly loaded key is scanned, and the changes behind the scan follow it in the next pieces, as in a fuzzy
 * checkpoint with its log. That gives the key as of the end of the scan, and memory holds only the changes since
 * the last piece.
 */
import type { Codec } from "@devts/protocol";
import { compareText } from "../../storage/sorted_rows.ts";
import type { ColdRows } from "../cold/cold_rows.ts";
import { endOf, isCold, isDerived, savedPrefixes } from "../cold/rules.ts";
import { HEAD, lastErased, withoutErased } from "../log/layout.ts";
import { ObjectOutbox } from "../outbox/object_outbox.ts";
import type { LiveObject } from "../owner/live_object.ts";
import { MovedError } from "../replication/quorum.ts";
import type { KeyEntry } from "./entries.ts";
import { PENDING, PendingCut } from "./pending.ts";
import {
  groupsOf,
  type KeyPiece,
  type NextPiece,
  NO_ROWS,
  PIECE,
  piecesFor,
  weightOf,
} from "./pieces.ts";
import { savedResults } from "./saved_results.ts";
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

/** Returns those rows as a backup has them. */
function exportedRows(
  object: LiveObject,
  isWanted: (name: string) => boolean,
): Map<string, Uint8Array> {
  const rows = rowsInMemory(object, isWanted);
  const exported = object.store.cold?.rules.exported?.(rows);
  return exported ? new Map(exported) : rows;
}

/** Returns the data of an object for a backup, as of now and without derived rows. It must be whole in memory. */
export function entryOf(object: LiveObject, codec: Codec): KeyEntry {
  const { key, store: { cold }, replicas } = object;
  cold?.checkWhole(cold.rules.prefixes[0] ?? "");
  ObjectOutbox.markSaved(object.store);
  const rows = exportedRows(
    object,
    (name) => !cold || !isDerived(cold.rules, name),
  );
  addResults(object, rows);
  return {
    key,
    alarm: replicas.head.alarm,
    rows: withoutErased(rows, erasedIn(object, codec)),
  };
}

function erasedIn({ store }: LiveObject, codec: Codec): string {
  return lastErased(codec, store.bytesOf(HEAD));
}

function addResults(object: LiveObject, rows: Map<string, Uint8Array>): void {
  for (const row of savedResults(object.storedResults())) {
    rows.set(...row);
  }
}

/** Yields the pieces of a key. Rejects with a `MovedError` if it has to be read again from its start. */
export async function* exportKey(
  context: TaskContext,
  key: string,
): AsyncGenerator<KeyPiece, void> {
  const { own, codec, traits: { pending } } = context;
  if (key === PENDING) return yield* exportPending(context);
  const object = await own.access(key, (object) => object);
  const { store, isPartial } = object;
  const piece = piecesFor(key, isPartial);
  const log = isPartial && store.cold ? new ChangeLog(store.cold) : null;
  const erased = (): string => erasedIn(object, codec);
  object.retained++;
  try {
    if (log) yield* scan(log, piece, erased);
    using cut = pending?.key === key
      ? new PendingCut(pending, codec, store)
      : null;
    for await (const rows of cut?.pages() ?? []) {
      yield* log?.overflow(piece) ?? [];
      yield piece({ rows });
    }
    const { rows, changes, taken, ...last } = await own.access(key, (now) => {
      if (now !== object || now.isPartial !== isPartial) throw new MovedError();
      return snapshotOf(now, log, cut, erased());
    });
    log?.check();
    for (const some of [changes, taken]) {
      for (const { rows } of groupsOf(some)) {
        if (rows.size > 0) yield piece({ changes: rows });
      }
    }
    for (const group of groupsOf(rows)) yield piece({ ...last, ...group });
  } finally {
    object.retained--;
    log?.stop();
  }
}

/** Yields the pending data of a class with many keys. They are read later, and ignore the items that they have. */
async function* exportPending(
  { codec, traits: { pending } }: TaskContext,
): AsyncGenerator<KeyPiece, void> {
  const piece = piecesFor(PENDING, false);
  using cut = pending && new PendingCut(pending, codec, null);
  for await (const rows of cut?.pages() ?? []) yield piece({ rows });
  yield piece({ isLast: true });
}

/** Yields the cold rows of a key, and the changes behind them. */
async function* scan(
  log: ChangeLog,
  piece: NextPiece,
  erased: () => string,
): AsyncGenerator<KeyPiece, void> {
  const { cold } = log;
  for (const prefix of savedPrefixes(cold.rules)) {
    const pages = cold.pages({ prefix, limit: PAGE_ROWS }, ({ rows, next }) => {
      log.scanned = next ?? endOf(prefix);
      const saved = rows.filter(([name]) => !isDerived(cold.rules, name));
      return withoutErased(new Map(saved), erased());
    });
    for await (const page of pages) {
      const exported = cold.rules.exported?.(page);
      const groups = exported
        ? groupsOf(exported)
        : [{ rows: page, isLast: true }];
      for (const { rows, isLast } of groups) {
        // Changes apply after rows, and none of these is older than the page.
        yield piece({ rows, changes: isLast ? log.take() : NO_ROWS });
      }
      yield* log.overflow(piece);
    }
  }
}

/** Takes the snapshot: returns the rows that were not scanned, the last changes of the others, and the taken items. */
function snapshotOf(
  object: LiveObject,
  log: ChangeLog | null,
  cut: PendingCut | null,
  erased: string,
): Pick<KeyPiece, "alarm" | "backlog" | "rows" | "changes"> & {
  readonly taken: Iterable<readonly [string, null]>;
} {
  const { store, replicas } = object;
  const rules = store.cold?.rules;
  ObjectOutbox.markSaved(store);
  const rows = exportedRows(
    object,
    (name) => !log || !isCold(log.cold.rules, name),
  );
  const taken = cut?.end(rows) ?? [];
  const backlog = log && rules?.backlog?.of((name) => rows.get(name)) || 0;
  for (const name of rows.keys()) {
    if (rules && isDerived(rules, name)) rows.delete(name);
  }
  addResults(object, rows);
  withoutErased(rows, erased);
  const changes = log?.stop() ?? NO_ROWS;
  return { rows, changes, taken, backlog, alarm: replicas.head.alarm };
}

/** The last values of the rows that have changed behind a scan, and that no piece has yet. */
class ChangeLog {
  readonly cold: ColdRows;
  /** The name up to which the scan has read all rows. */
  scanned = "";
  /** Memory of the changes, in bytes. */
  size = 0;
  #changes = new Map<string, Uint8Array | null>();
  readonly #unwatch: () => void;
  #hasOverflowed = false;

  constructor(cold: ColdRows) {
    const { rules } = this.cold = cold;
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

  /** Yields pieces with changes, while these fill one. */
  *overflow(piece: NextPiece): Generator<KeyPiece> {
    while (this.size >= PIECE) yield piece({ changes: this.take() });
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
