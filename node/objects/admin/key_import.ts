/**
 * Writes a large key for a restore, piece by piece. Its feature is frozen, so nobody sees it half done.
 *
 * A key that was partly loaded stays so, if its storage allows that. Its cold rows leave memory as they arrive, and
 * a last pass adds the derived rows. Each commit includes how far the restore has come, so a retry, the next owner or a
 * repeated restore continues there, and counts no row twice.
 */
import type { ColdRows } from "../cold/cold_rows.ts";
import { isCold, isDerived, RESTORED, savedPrefixes } from "../cold/rules.ts";
import { MAX_DATA } from "../owner/store/key_store.ts";
import { DATA, type WholeKey } from "../wire/replica.ts";
import type { LiveObject } from "../owner/live_object.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import type { Freeze } from "../placement/freeze.ts";
import { MovedError } from "../replication/quorum.ts";
import { MAX_SELECTED } from "../replica/selection.ts";
import { RECEIVED } from "../built_in/reserved_rows.ts";
import type { KeyEntry, Rows } from "./entries.ts";
import { rowsInMemory } from "./key_export.ts";
import { numberOfItem, readItem } from "./pending.ts";
import type { KeyPiece } from "./pieces.ts";
import { isSavedResult, resultsIn } from "./saved_results.ts";
import { checkFreeze, type TaskContext } from "./task_context.ts";

/** Maximum number of rows whose derived ones share a commit. */
const PAGE_ROWS = 2_000;

/** The value of the row {@linkcode RESTORED}. */
interface Progress {
  /** Position of the prefix whose derived rows come next, and the last row that has them. */
  readonly prefix: number;
  readonly after: string | null;
  /** Number of the rows that have them. */
  readonly rows: number;
}

const START: Progress = { prefix: 0, after: null, rows: 0 };

/** What a key has got from a file: the row {@linkcode RECEIVED}. Only keys with cold rows or items need it. */
interface Received {
  /** Id of the file. */
  readonly id: string;
  /** Number of its pieces, and that of its last item of the outbox. */
  readonly pieces: number;
  readonly item: number;
}

/** For each partition that has got items of an outbox, the id of their file. */
const withPending = new WeakMap<OwnedPartition, string>();

/** For each key that is being cleared, the last name that was deleted. Deleted rows can slow a scan down. */
const clearedUpTo = new WeakMap<LiveObject, string>();

/** Stores a piece. Resolves once it is committed. */
export function importPiece(
  context: TaskContext,
  piece: KeyPiece,
  freeze: Freeze,
): Promise<void> {
  return change(context, piece.key, freeze, async (object, check) => {
    const { store } = object;
    const { cold } = store;
    const isFirst = piece.number === 0 && piece.isPartial;
    if (isFirst && cold?.whyNotLong === null) cold.begin();
    if (!cold) return apply(context, object, piece);
    await cold.load(
      [...piece.changes.keys()].filter((name) =>
        cold.isPartial && isCold(cold.rules, name)
      ),
      () => {
        check();
        const received = receivedBy(object, freeze);
        if (piece.number < received.pieces) return;
        if (piece.number > received.pieces) {
          throw new SyntaxError(
            `Cannot restore ${object.title}: a piece is missing`,
          );
        }
        apply(context, object, piece);
        store.set(RECEIVED, { ...received, pieces: piece.number + 1 });
      },
    );
  });
}

/** Lets the class add items of the outbox to a key. Resolves once that is committed. */
export function importPending(
  context: TaskContext,
  { key, rows }: KeyEntry,
  freeze: Freeze,
): Promise<void> {
  const { own, codec, traits: { pending, cold } } = context;
  if (!pending) {
    throw new SyntaxError("Cannot restore an outbox: the feature has none");
  }
  const all = Array.from(rows, ([name, value]) => ({
    n: numberOfItem(name),
    item: codec.decode(readItem(value).bytes),
  }));
  const add = (object: LiveObject): void => {
    checkFreeze(context, freeze);
    withPending.set(own, freeze.id);
    const received = receivedBy(object, freeze);
    const fresh = all.filter(({ n }) => n > received.item);
    const last = fresh.at(-1);
    if (!last) return;
    const alarm = pending.add(
      object.store,
      fresh.map(({ item }) => item),
      (items) => object.post(items),
    );
    if (alarm !== null) object.restoreAlarm(alarm);
    if (pending.key === undefined) return;
    object.store.set(RECEIVED, { ...received, item: last.n });
    // Such an object plans its own alarm when this one fires.
    object.restoreAlarm(1);
  };
  if (!cold) return own.access(key, add);
  const needed = all.flatMap(({ item }) => pending.needs?.(item) ?? []);
  return change(context, key, freeze, async (object, check) => {
    await object.store.cold?.load(object.isPartial ? needed : [], () => {
      check();
      add(object);
    });
  });
}

/** Returns true if a partition has got items of an outbox. They follow all keys, so a further key is a late copy. */
export function hasPending(
  { own }: TaskContext,
  { stage, id }: Freeze,
): boolean {
  return stage === "loading" && withPending.get(own) === id;
}

function receivedBy({ store }: LiveObject, { id }: Freeze): Received {
  const received = store.get<Received>(RECEIVED);
  // A file has the row of an earlier restore.
  return received?.id === id ? received : { id, pieces: 0, item: 0 };
}

/** Adds the next derived rows of a key. Resolves to the number of rows that have them, or to `null` once all do. */
export function deriveRows(
  context: TaskContext,
  key: string,
  freeze: Freeze,
): Promise<number | null> {
  return change(context, key, freeze, async ({ store }, check) => {
    const { cold } = store;
    const rules = context.traits.cold;
    if (!cold?.isPartial || !rules?.derive) return null;
    const bytes = store.bytesOf(RESTORED);
    const before = store.get<Progress>(RESTORED) ?? START;
    const prefix = savedPrefixes(rules)[before.prefix];
    if (prefix === undefined) return null;
    const range = { prefix, after: before.after, limit: PAGE_ROWS };
    const page = await cold.select(range, (page) => page);
    const rows = new Map(page.rows);
    return await cold.load([...rules.deriveNeeds?.(rows) ?? []], () => {
      check();
      // A task that was given up may have been faster.
      if (store.bytesOf(RESTORED) !== bytes) return before.rows;
      rules.derive?.(store, rows);
      const progress: Progress = {
        prefix: before.prefix + Number(page.next === null),
        after: page.next,
        rows: before.rows + rows.size,
      };
      store.set(RESTORED, progress);
      return progress.rows;
    });
  });
}

/** Deletes the next cold rows of a key. Resolves to true once none are left, and the key is whole. */
export function clearColdRows(
  context: TaskContext,
  key: string,
  freeze: Freeze,
): Promise<boolean> {
  return change(context, key, freeze, async (object, check) => {
    const { cold } = object.store;
    if (!cold?.isPartial) return true;
    const after = clearedUpTo.get(object);
    const range = { prefix: "", after, limit: MAX_SELECTED, isNamesOnly: true };
    return await cold.select(range, ({ rows, next }) => {
      check();
      // Their lengths do not matter: the size is measured at the end.
      for (const [name] of rows) {
        if (isCold(cold.rules, name)) cold.remove(name, 0);
      }
      if (next === null) cold.becomeWhole();
      else clearedUpTo.set(object, next);
      return next === null;
    });
  });
}

/** Lets `work` change a key, and resolves once that is committed. It calls `check` after each `await`. */
async function change<T>(
  context: TaskContext,
  key: string,
  freeze: Freeze,
  work: (object: LiveObject, check: () => void) => Promise<T>,
): Promise<T> {
  const { own } = context;
  const object = await own.access(key, (object) => object);
  // A task that was given up may still run when the next stage has begun.
  const check = (): void => {
    checkFreeze(context, freeze);
    if (object.signal.aborted) throw new MovedError();
  };
  object.retained++;
  try {
    check();
    const result = await work(object, check);
    evictAll(object, object.store.cold);
    await own.access(key, check);
    return result;
  } finally {
    object.retained--;
    // The next step follows at once.
    object.keep();
  }
}

function evictAll({ store }: LiveObject, cold: ColdRows | null): void {
  if (!cold?.isPartial) return;
  for (const name of store.inMemory()) cold.evict(name);
}

/** Returns the data to store for some rows of a file. If the class has rules for the key, they merge those that are not cold with the present ones. */
export function mergeRows(
  { codec, traits: { cold, restore, restoreRow } }: TaskContext,
  object: LiveObject,
  restored: Rows,
): { readonly rows: Rows; readonly isMerged: boolean } {
  const rules = (restore?.key ?? object.key) === object.key
    ? restore
    : undefined;
  const isMerged = (name: string): boolean =>
    rules !== undefined && !(cold && isCold(cold, name));
  const rows = new Map<string, Uint8Array>();
  const merged = new Map<string, Uint8Array>();
  for (const [name, value] of restored) {
    if (isSavedResult(name)) continue;
    // A backup through an owner of 0.4.0 has the derived rows.
    if (cold && isDerived(cold, name)) continue;
    (isMerged(name) ? merged : rows).set(
      name,
      restoreRow?.(name, value, codec) ?? value,
    );
  }
  const result = rules?.merge(rowsInMemory(object, isMerged), merged, codec);
  for (const [name, value] of result ?? []) rows.set(name, value);
  return { rows, isMerged: rules !== undefined };
}

/** Returns the data to store for a key of a file; `null` if the key must be loaded, as it has results or rules for restores. */
export function wholeKeyOf(
  { codec, traits: { cold, restore, restoreRow } }: TaskContext,
  { key, alarm, rows }: KeyEntry,
): WholeKey | null {
  if (restore && (restore.key ?? key) === key) return null;
  if (cold && cold.derived.length > 0) return null;
  const stored: [string, Uint8Array][] = [];
  let size = 0;
  for (const [name, value] of rows) {
    if (isSavedResult(name)) return null;
    const bytes = restoreRow?.(name, value, codec) ?? value;
    stored.push([DATA + name, bytes]);
    size += DATA.length + name.length + bytes.length;
  }
  return { key, size, alarm, rows: stored };
}

function apply(
  context: TaskContext,
  object: LiveObject,
  piece: KeyPiece,
): void {
  const { store } = object;
  const { rows, isMerged } = mergeRows(context, object, piece.rows);
  for (const [name, value] of [...rows, ...piece.changes]) {
    if (value) store.setBytes(name, value);
    else store.delete(name);
  }
  object.restoreResults(resultsIn(piece.rows));
  // An object with rules plans its own alarm when this one fires.
  const alarm = isMerged ? 1 : piece.alarm;
  if (piece.isLast && alarm > 0) object.restoreAlarm(alarm);
  if (!object.isPartial && store.size > MAX_DATA) {
    store.clearAll();
    throw new RangeError(
      `Cannot restore ${object.title}: it takes more than 1 GiB`,
    );
  }
}
