/** Tells the objects which rows of a long queue a new owner loads, and how a restore derives its indexes. */
import type { ColdRules, KeyStore, Rows } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import type { QueueRules } from "../../options.ts";
import {
  ABORTED,
  type AbortedRow,
  isOpen,
  JOB,
  KEY_RATE,
  PACK,
  REPLACED,
  type ReplacedRow,
  WORKER,
  type WorkerRow,
} from "../../rows.ts";
import { type Entry, readEntry } from "../entry.ts";
import type { KeyRow } from "../key.ts";
import { maxInMemory, weightOf } from "../limits.ts";
import { packOf } from "../../ids.ts";
import { unpacked } from "../packs/format.ts";
import { INDEX, KEY, TOTALS, totalsOf } from "../index_rows.ts";
import { Indexes, type IndexesContext } from "./indexes.ts";

const NO_STATE: KeyRow = {
  retries: 0,
  blocked: [0, 0],
  front: null,
  wake: null,
};

/** Returns which rows of a queue are cold, and up to which size it fits into memory. */
export function coldRules(codec: Codec, rules: QueueRules): ColdRules {
  return {
    prefixes: [JOB, PACK, KEY_RATE, INDEX],
    exported: (rows) => unpacked(codec, rows),
    derived: [INDEX, TOTALS],
    maxWhole: rules.maxBytes,
    weightOf: (bytesOf) =>
      weightOf(
        "cancelled",
        totalsOf(bytesOf(TOTALS), codec)?.bytes.cancelled ?? 0,
      ),
    backlog: {
      max: maxInMemory(rules),
      of(bytesOf) {
        const totals = totalsOf(bytesOf(TOTALS), codec);
        if (!totals) return 0;
        const { ready, blocked, delayed, done, failed, cancelled } = totals;
        return Math.max(ready + blocked + delayed, done, failed, cancelled);
      },
    },
    // The jobs that run, and then their keys.
    needs: (rows) => [
      ...withPrefix(rows, WORKER).flatMap(([, bytes]) =>
        // Only a queue writes these rows.
        (codec.decode(bytes) as WorkerRow).flatMap((id) =>
          typeof id === "string" ? [JOB + id, packOf(id) ?? []].flat() : []
        )
      ),
      ...runningKeys(rows, codec).flatMap((key) => key ? rowsOfKey(key) : []),
    ],
    deriveNeeds: (rows) =>
      [
        ...jobsOf(rows, codec).filter(countsInKey).map(({ key }) => key),
        ...withPrefix(rows, KEY_RATE).map(([key]) => key),
      ].map((key) => KEY + key),
    // The first owner builds the index of tenants, as that needs the jobs in their order.
    derive: (store, rows) =>
      derive(store, rows, { codec, rules: { ...rules, fair: false } }),
  };
}

/** Returns the names of the rows that a key may have. */
export function rowsOfKey(key: string): string[] {
  return [KEY + key, KEY_RATE + key];
}

/** Returns the keys for which the attempts among some rows count. */
function runningKeys(rows: Rows, codec: Codec): string[] {
  return [
    ...jobsOf(rows, codec).map(({ key }) => key),
    // Only a queue writes these rows.
    ...withPrefix(rows, ABORTED).map(([, row]) =>
      (codec.decode(row) as AbortedRow)[1]
    ),
    ...withPrefix(rows, REPLACED).map(([, row]) =>
      (codec.decode(row) as ReplacedRow)[1]
    ),
  ];
}

/** Adds some restored jobs and rates to the indexes. */
function derive(store: KeyStore, rows: Rows, context: IndexesContext): void {
  if (!store.cold) return;
  const { codec } = context;
  const indexes = new Indexes(store, store.cold, context);
  let { last, lastWake } = indexes.totals;
  /** Changes the row of a key. It wakes at once, so that the queue gives it a front, and deletes its rate in time. */
  const update = (key: string, change: (row: KeyRow) => KeyRow): void => {
    const before = store.get<KeyRow>(KEY + key) ?? null;
    const wake = before?.wake ?? [0, ++lastWake];
    indexes.replaceKey(key, before, { ...change(before ?? NO_STATE), wake });
  };
  for (const entry of jobsOf(rows, codec)) {
    last = Math.max(last, entry.number);
    indexes.change(entry);
    if (countsInKey(entry)) update(entry.key, (row) => withJob(row, entry));
  }
  for (const [key] of withPrefix(rows, KEY_RATE)) update(key, (row) => row);
  indexes.flush({ last, lastWake, time: 0 });
}

function countsInKey(entry: Entry): boolean {
  const { key, isRetry, place } = entry;
  return key !== "" && isOpen(entry) && (isRetry || place === "blocked");
}

function withJob(row: KeyRow, { isRetry, place }: Entry): KeyRow {
  const [fresh, retries] = row.blocked;
  return {
    ...row,
    retries: row.retries + Number(isRetry),
    blocked: place === "blocked"
      ? [fresh + Number(!isRetry), retries + Number(isRetry)]
      : row.blocked,
  };
}

function jobsOf(rows: Rows, codec: Codec): Entry[] {
  return withPrefix(rows, JOB).map(([id, row]) => readEntry(codec, id, row));
}

/** Returns the rows with a prefix, named without it. */
function withPrefix(rows: Rows, prefix: string): [string, Uint8Array][] {
  return rows.entries().filter(([name]) => name.startsWith(prefix))
    .map(([name, bytes]): [string, Uint8Array] => [
      name.slice(prefix.length),
      bytes,
    ]).toArray();
}
