/**
 * Reads the keys of a feature from a snapshot of its storage, in the form in which `key_export.ts` reads them from
 * their owners. It loads no object, and holds about one piece of a key in memory.
 */
import type { Codec } from "@devts/protocol";
import { setBounded } from "../../common/bounded.ts";
import type { Snapshot } from "../../coordination/snapshot_service.ts";
import type { OutboxReader } from "../../database/outbox.ts";
import { compareText } from "../../storage/sorted_rows.ts";
import { type ColdLayout, isCold, isDerived, MARKER } from "../cold/rules.ts";
import { HEAD, lastErased, withoutErased } from "../log/layout.ts";
import { keysOnDisk, keysOnDisks } from "../replica/disk_snapshot.ts";
import type { Traits } from "../built_in/traits.ts";
import {
  DATA,
  type Head,
  type Row,
  type SnapshotKeys,
} from "../wire/replica.ts";
import type { KeyEntry, Rows } from "./entries.ts";
import type { ExportedPiece, Exports } from "./exports.ts";
import type { ReceivedTask, TaskResult } from "./messages.ts";
import { PENDING, PendingCut } from "./pending.ts";
import { groupsOf, type KeyPiece, piecesFor } from "./pieces.ts";
import { savedResults } from "./saved_results.ts";

/** The last character of Unicode. */
const HIGHEST = "\u{10FFFF}";

/** What the export of a feature needs. */
export interface SnapshotContext {
  readonly name: string;
  readonly codec: Codec;
  /** Empty for a class of the application. */
  readonly traits: Traits;
  readonly exports: Exports;
}

/** One partition in a snapshot. */
interface Source extends SnapshotContext {
  readonly keys: SnapshotKeys;
  /** `null` unless the storage is a database. */
  readonly outbox: OutboxReader | null;
  readonly partition: number;
}

/** The features of each snapshot of a disk that were read last. Each has its journal in memory. */
const opened = new WeakMap<Snapshot, Map<string, Promise<SnapshotKeys>>>();
/** Maximum number of such features. A tool reads up to eight at a time. */
const MAX_OPENED = 8;

/** Runs the task `export` on a snapshot. A result has the highest epoch of its whole keys, and 0 with a piece. */
export async function exportSnapshot(
  context: SnapshotContext,
  snapshot: Snapshot,
  partition: number,
  { name, after, count }: ReceivedTask,
): Promise<TaskResult> {
  const { exports, traits: { cold, pending } } = context;
  const id = `snapshot/${name}`;
  const main = pending && (pending.key ?? (partition === 0 ? PENDING : null));
  const next = exports.next(id, count);
  if (next) return resultOf(await next, main);
  exports.end(id);
  const source: Source = {
    ...context,
    partition,
    keys: await keysIn(snapshot, context.name),
    outbox: "outbox" in snapshot ? snapshot.outbox : null,
  };
  const begin = async (key: string): Promise<TaskResult> => {
    const first = await exports.begin(id, piecesOf(source, key));
    const result = resultOf(first, main);
    if (!result.piece) exports.end(id);
    return result;
  };
  // It may have items in the outbox, and no rows yet.
  if (main && after === null) return await begin(main);
  const entries: KeyEntry[] = [];
  let last: string | null = null;
  let epoch = 0;
  for (const one of await source.keys.keys(partition, after ?? "")) {
    const { key, head, rows } = one;
    if (key !== main) {
      const isWhole = rows !== null &&
        (!cold || cold.partialFrom !== undefined);
      if (!isWhole && last === null) return await begin(key);
      if (!isWhole) break;
      const all = saved(head, rows);
      const erased = lastErased(context.codec, all.get(HEAD));
      entries.push({
        key,
        alarm: head.alarm,
        rows: withoutErased(all, erased),
      });
    }
    last = key;
    epoch = Math.max(epoch, head.version[0]);
  }
  return { epoch, entries: entries.filter(hasData), after: last };
}

function keysIn(snapshot: Snapshot, name: string): Promise<SnapshotKeys> {
  if ("keys" in snapshot) return Promise.resolve(snapshot.keys(name));
  const all = opened.get(snapshot) ?? new Map<string, Promise<SnapshotKeys>>();
  const keys = all.get(name) ??
    ("table" in snapshot
      ? keysOnDisk(snapshot.table(name))
      : keysOnDisks(snapshot.tables, snapshot.hosts));
  setBounded(all, name, keys, MAX_OPENED);
  opened.set(snapshot, all);
  return keys;
}

/** Returns the result with a piece, or with its key if that has no other. */
function resultOf(
  { piece, serial }: ExportedPiece,
  main: string | null | undefined,
): TaskResult {
  const { key, alarm, rows, number, isLast, isPartial } = piece;
  const after = key === main ? "" : key;
  return number > 0 || !isLast || isPartial
    ? { epoch: 0, entries: [], after, piece, serial }
    : { epoch: 0, entries: [{ key, alarm, rows }].filter(hasData), after };
}

function hasData({ rows, alarm }: KeyEntry): boolean {
  return rows.size > 0 || alarm > 0;
}

/** Returns the rows of a backup for some stored rows of a key. */
function saved(
  head: Head,
  stored: readonly Row[],
): Map<string, Uint8Array> {
  const rows = new Map(savedResults(stored));
  for (const [name, value] of head.size > 0 ? stored : []) {
    if (name[0] === DATA && value) rows.set(name.slice(1), value);
  }
  return rows;
}

/** Yields the pieces of a key: its items in the outbox, and then its rows. */
async function* piecesOf(
  source: Source,
  key: string,
): AsyncGenerator<KeyPiece, void> {
  const { keys, partition, traits: { cold, pending } } = source;
  const head = await keys.head(partition, key);
  // Only then are its derived rows up to date: see `loadPartly`.
  const isPartial = cold !== undefined &&
    (cold.partialFrom === undefined
      ? await valueOf(source, key, MARKER) === head.version[0]
      : head.size >= cold.partialFrom);
  const piece = piecesFor(key, isPartial);
  let hasItems = false;
  for await (const rows of itemsOf(source, key)) {
    hasItems = true;
    yield piece({ rows });
  }
  const isSaved = ([name]: readonly [string, unknown]): boolean =>
    !cold || !isDerived(cold, name);
  /** The rows for the end. Of a partly loaded key, these are all that its owner has in memory. */
  const last = new Map<string, Uint8Array>();
  let waiting: (readonly [string, Uint8Array])[] = [];
  let erased = "";
  for await (const stored of pagesOf(source, key)) {
    const all = saved(head, stored);
    // The head of a log comes before its entries.
    erased ||= lastErased(source.codec, all.get(HEAD));
    const page = withoutErased(all, erased);
    if (hasItems && !isPartial) pending?.prepare?.(last, page);
    for (const row of page) {
      if (isPartial && !isCold(cold, row[0])) last.set(...row);
      else if (isSaved(row)) waiting.push(row);
    }
    for (const { rows, isLast } of groupsOf(waiting)) {
      if (isLast) waiting = [...rows];
      else yield piece({ rows });
    }
  }
  if (hasItems) pending?.prepare?.(last);
  const backlog = isPartial && cold.backlog?.of((name) => last.get(name)) || 0;
  for (const group of groupsOf([...waiting, ...last].filter(isSaved))) {
    yield piece({ ...group, backlog, alarm: head.alarm });
  }
}

/** Yields the stored rows of a key, and skips most of those that are derived and cold. */
async function* pagesOf(
  { keys, partition, traits: { cold } }: Source,
  key: string,
): AsyncGenerator<readonly Row[]> {
  for (let after = "";;) {
    const page = await keys.rows(partition, key, after);
    const last = page.at(-1)?.[0];
    if (last === undefined) return;
    yield page;
    after = cold ? behindIndex(cold, last) : last;
  }
}

function behindIndex({ prefixes, derived }: ColdLayout, name: string): string {
  const index = derived.find((prefix) =>
    prefixes.includes(prefix) && name.startsWith(DATA + prefix)
  );
  const end = DATA + index + HIGHEST;
  return index !== undefined && compareText(end, name) > 0 ? end : name;
}

/** Yields the items that wait for a key in the outbox. It may still have those of the last batch that the key has taken. */
async function* itemsOf(source: Source, key: string): AsyncGenerator<Rows> {
  const { outbox, codec, traits: { pending } } = source;
  if (!outbox || !pending || key !== (pending.key ?? PENDING)) return;
  const receipts = await Promise.all(
    (pending.receipts ?? []).map((name) => valueOf(source, key, name)),
  );
  const taken = receipts.filter(Array.isArray).flat().map((n) => PENDING + n);
  using cut = new PendingCut(pending, codec, null);
  for await (const page of cut.pages(outbox)) {
    const rows = new Map(page);
    for (const name of taken) rows.delete(name);
    if (rows.size > 0) yield rows;
  }
}

async function valueOf(
  { keys, partition, codec }: Source,
  key: string,
  name: string,
): Promise<unknown> {
  const bytes = await keys.row(partition, key, DATA + name);
  return bytes && codec.decode(bytes);
}
