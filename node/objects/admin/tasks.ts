/** What the owner of a partition does for backups, restores and the command line. No code of the application runs. */
import type { Codec } from "@devts/protocol";
import { inParallel } from "../../common/in_parallel.ts";
import type { LiveObject } from "../owner/live_object.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import { type Freeze, isSameFreeze } from "../placement/freeze.ts";
import { partitionOf } from "../placement/table.ts";
import type { SharedTable } from "../placement/shared_table.ts";
import { MovedError } from "../replication/quorum.ts";
import type { KeyEntry, Rows } from "./entries.ts";
import type { ReceivedTask, Task, TaskResult } from "./messages.ts";
import type { PendingData, RestoreRules } from "../traits.ts";

/** Length of the data after which a result takes no further key or row, in bytes. */
const PAGE = 262_144;
/** Number of keys that a task loads at the same time. */
const AT_ONCE = 64;
const NO_BYTES = new Uint8Array(0);
const NO_ROWS: Rows = new Map();

/** What a task needs from its feature. */
export interface TaskContext {
  readonly own: OwnedPartition;
  readonly table: SharedTable;
  readonly codec: Codec;
  readonly rules: RestoreRules | undefined;
  readonly pending: PendingData | undefined;
  /** Returns what is shown in place of a secret key; `null` if the feature has no secrets. */
  readonly nameOf: ((key: string) => string) | null;
}

type Page = Omit<TaskResult, "epoch">;

/** Runs a task. Rejects with a `MovedError` or an `OutageError` if it should be retried. */
export async function runTask(
  context: TaskContext,
  task: ReceivedTask,
): Promise<TaskResult> {
  checkFreeze(context, task.freeze);
  const page = await TASKS[task.kind](context, task);
  // The list of the keys must be that of the frozen epoch, too.
  checkFreeze(context, task.freeze);
  return { ...page, epoch: context.own.quorum.epoch };
}

const TASKS: Record<
  Task["kind"],
  (context: TaskContext, task: ReceivedTask) => Promise<Page>
> = {
  async export({ own, pending }, { after }) {
    if (pending) {
      const add = await pending.read();
      const entry = await own.access(pending.key, entryOf);
      const rows = add(entry.rows);
      return {
        entries: rows.size > 0 ? [{ ...entry, rows }] : [],
        after: null,
      };
    }
    const keys = await nextKeys(own, after);
    const entries: KeyEntry[] = [];
    await inParallel(keys, AT_ONCE, async (key) => {
      const entry = await own.access(key, entryOf);
      if (entry.rows.size > 0 || entry.alarm > 0) entries.push(entry);
    });
    return { entries, after: keys.at(-1) ?? null };
  },

  async keys(context, { name, after }) {
    const keys = await context.own.keys(name, after ?? "");
    return {
      entries: keys.map((key) => shown(context, key)),
      after: keys.at(-1) ?? null,
    };
  },

  rows: (context, task) =>
    context.own.access(task.name, (object) => rowsPage(context, object, task)),

  async probe(context, { after }) {
    const { own, rules } = context;
    const keys = await own.keys("", after ?? "");
    for (const key of keys) {
      const isEmpty = rules &&
        await own.access(
          key,
          (object) => rules.isEmpty([...entryOf(object).rows.keys()]),
        );
      if (!isEmpty) return { entries: [shown(context, key)], after: null };
    }
    return { entries: [], after: keys.at(-1) ?? null };
  },

  async clear(context, { after, freeze }) {
    const keys = await nextKeys(context.own, after);
    const entries = keys.map((key) => ({ key, alarm: 0, rows: NO_ROWS }));
    await replaceAll(context, entries, {
      stage: "clearing",
      id: freeze?.id ?? "",
    });
    return { entries: [], after: keys.at(-1) ?? null };
  },

  async import(context, { entries, freeze }) {
    const count = context.table.current?.partitions.length ?? 0;
    if (
      entries.some(({ key }) =>
        partitionOf(key, count) !== context.own.quorum.partition
      )
    ) {
      throw new SyntaxError("Cannot restore a key into another partition");
    }
    await replaceAll(context, entries, {
      stage: "loading",
      id: freeze?.id ?? "",
    });
    return { entries: [], after: null };
  },
};

/** @throws {MovedError} If the task needs a freeze that this owner has not seen yet, or that has ended. */
function checkFreeze(
  { own, table }: TaskContext,
  freeze: Freeze | undefined,
): void {
  if (freeze === undefined) return;
  const isInForce = own.isFrozen && !own.quorum.isLost &&
    isSameFreeze(table.current?.freeze, freeze);
  if (!isInForce) throw new MovedError();
}

/** Returns as many of the next keys as fit into memory together, and at least one. */
async function nextKeys(
  own: OwnedPartition,
  after: string | null,
): Promise<string[]> {
  const keys: string[] = [];
  let room = PAGE;
  for (const [key, { size }] of await own.heads("", after ?? "")) {
    if ((room -= key.length + size) < 0 && keys.length > 0) break;
    keys.push(key);
  }
  return keys;
}

/** Returns the data of an object as of now. Stored values are never changed in place, so it shares them. */
function entryOf({ key, store, replicas }: LiveObject): KeyEntry {
  store.cold?.checkWhole("");
  const rows = new Map<string, Uint8Array>();
  for (const [name, value] of store.stored()) {
    if (value) rows.set(name.slice(1), value);
  }
  return { key, alarm: replicas.head.alarm, rows };
}

function shown({ nameOf }: TaskContext, key: string): KeyEntry {
  return { key: nameOf?.(key).toWellFormed() ?? key, alarm: 0, rows: NO_ROWS };
}

function rowsPage(
  context: TaskContext,
  { key, store, replicas }: LiveObject,
  { after, count }: ReceivedTask,
): Page {
  const rows = new Map<string, Uint8Array>();
  const names = store.names("", {
    after: after ?? undefined,
    first: count + 1,
  });
  let room = PAGE;
  for (const name of names.slice(0, count)) {
    const value = context.nameOf ? NO_BYTES : store.bytesOf(name) ?? NO_BYTES;
    if ((room -= name.length + value.length) < 0 && rows.size > 0) break;
    rows.set(name, value);
  }
  return {
    entries: [{ ...shown(context, key), alarm: replicas.head.alarm, rows }],
    after: rows.size < names.length ? names[rows.size - 1] ?? null : null,
  };
}

/** Replaces the data of keys, each in one commit. */
function replaceAll(
  context: TaskContext,
  entries: readonly KeyEntry[],
  freeze: Freeze,
): Promise<void> {
  return inParallel(
    entries,
    AT_ONCE,
    (entry) =>
      context.own.access(entry.key, (object) => {
        // A task that was given up may still run when the next stage has begun.
        checkFreeze(context, freeze);
        const { rows, alarm } = merged(context, object, entry);
        object.store.clearAll();
        for (const [name, value] of rows) object.store.setBytes(name, value);
        if (alarm > 0) object.restoreAlarm(alarm);
      }),
  );
}

function merged(
  { rules, codec }: TaskContext,
  object: LiveObject,
  entry: KeyEntry,
): KeyEntry {
  if (!rules) return entry;
  const rows = rules.merge(entryOf(object).rows, entry.rows, codec);
  // Such an object plans its own alarm when this one fires.
  return { key: entry.key, rows, alarm: rows.size > 0 ? 1 : 0 };
}
