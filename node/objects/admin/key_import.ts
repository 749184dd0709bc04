/**
 * Writes a large key for a restore, piece by piece. Its feature is frozen, so nobody sees it half done.
 *
 * A key that was partly loaded stays so, if its storage allows that. Its cold rows leave memory as they arrive, and
 * a second pass adds the derived rows. Each commit includes how far both have come, so a retry, the next owner or a
 * repeated restore continues there, and counts no row twice.
 */
import type { ColdRows } from "../cold/cold_rows.ts";
import { isCold, isDerived, RESTORED, savedPrefixes } from "../cold/rules.ts";
import { MAX_DATA } from "../owner/key_store.ts";
import type { LiveObject } from "../owner/live_object.ts";
import type { Freeze } from "../placement/freeze.ts";
import { MovedError } from "../replication/quorum.ts";
import { MAX_SELECTED } from "../replica/selection.ts";
import { rowsInMemory } from "./key_export.ts";
import type { KeyPiece } from "./pieces.ts";
import { checkFreeze, type TaskContext } from "./task_context.ts";

/** Maximum number of rows whose derived ones share a commit. */
const PAGE_ROWS = 2_000;

/** The value of the row {@linkcode RESTORED}. */
interface Progress {
  /** Number of the pieces that are stored. */
  readonly pieces: number;
  /** Position of the prefix whose derived rows come next, and the last row that has them. */
  readonly prefix: number;
  readonly after: string | null;
  /** Number of the rows that have them. */
  readonly rows: number;
}

const START: Progress = { pieces: 0, prefix: 0, after: null, rows: 0 };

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
    if (!cold?.isPartial) return apply(context, object, piece);
    await cold.load(
      [...piece.changes.keys()].filter((name) => isCold(cold.rules, name)),
      () => {
        check();
        const progress = store.get<Progress>(RESTORED) ?? START;
        if (piece.number < progress.pieces) return;
        if (piece.number > progress.pieces) {
          throw new SyntaxError(
            `Cannot restore ${object.title}: a piece is missing`,
          );
        }
        apply(context, object, piece);
        store.set(RESTORED, { ...progress, pieces: piece.number + 1 });
      },
    );
  });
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
    if (!cold?.isPartial || !rules) return null;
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
      rules.derive(store, rows);
      const progress: Progress = {
        pieces: before.pieces,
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

function apply(
  { codec, traits: { cold, restore } }: TaskContext,
  object: LiveObject,
  { key, rows, changes, isLast, alarm }: KeyPiece,
): void {
  const { store } = object;
  const rules = (restore?.key ?? key) === key ? restore : undefined;
  const isMerged = (name: string): boolean =>
    rules !== undefined && !(cold && isCold(cold, name));
  const merged = new Map<string, Uint8Array>();
  for (const [name, value] of [...rows, ...changes]) {
    if (cold && isDerived(cold, name)) continue;
    if (value === null) store.delete(name);
    else if (isMerged(name)) merged.set(name, value);
    else store.setBytes(name, value);
  }
  if (rules && merged.size > 0) {
    const present = rowsInMemory(object, isMerged);
    for (const [name, value] of rules.merge(present, merged, codec)) {
      store.setBytes(name, value);
    }
  }
  // An object with rules plans its own alarm when this one fires.
  if (isLast && (rules || alarm > 0)) object.restoreAlarm(rules ? 1 : alarm);
  if (!object.isPartial && store.size > MAX_DATA) {
    store.clearAll();
    throw new RangeError(
      `Cannot restore ${object.title}: it takes more than 1 GiB`,
    );
  }
}
