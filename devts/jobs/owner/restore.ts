/**
 * How a backup is restored into the queue of a running application. That has stored its schedules at its start,
 * these may have added jobs, and workers may be processing them.
 */
import type { Codec } from "@devts/protocol";
import {
  MAX_DATA,
  type RestoreRules,
  type Rows,
} from "@devts/node/objects/internal";
import { propertiesOf } from "@devts/node/internal";
import { RECEIPTS } from "../../work/outbox/receipt.ts";
import {
  ABORTED,
  JOB,
  PACK,
  PAUSED,
  REPLACED,
  RESTORED,
  SCHEDULE,
  WORKER,
  type WorkerName,
} from "../rows.ts";
import { type Entry, readEntry } from "./entry.ts";
import { weightOf } from "./limits.ts";
import { parseWorker } from "./worker_table.ts";

/** Matches the row of a job that a schedule has added. */
const SCHEDULED = /^job\/(.*)@\d{4}-\d\d-\d\dT[\d:.]+Z$/s;

/** The rules for the rows of a queue. */
export const RESTORE_RULES: RestoreRules = { isEmpty, merge };

/** A queue counts as empty if only its schedules have added jobs. */
function isEmpty(names: readonly string[]): boolean {
  const all = new Set(names);
  return names.every((name) => {
    if (name.startsWith(PACK)) return false;
    const schedule = SCHEDULED.exec(name)?.[1];
    return !name.startsWith(JOB) ||
      schedule !== undefined && all.has(SCHEDULE + schedule);
  });
}

function merge(present: Rows, restored: Rows, codec: Codec): Rows {
  const rows = new Map<string, Uint8Array>();
  for (const [name, value] of restored) {
    if (name.startsWith(ABORTED) || name.startsWith(REPLACED)) continue;
    // The outbox of the backup is that of another database.
    if (RECEIPTS.includes(name)) continue;
    rows.set(name.startsWith(WORKER) ? restoredWorker(name) : name, value);
  }
  for (const [name, value] of present) {
    if (name === PAUSED || RECEIPTS.includes(name)) rows.set(name, value);
    else if (name.startsWith(SCHEDULE)) {
      rows.set(name, continued(value, restored.get(name), codec));
    }
  }
  return rows;
}

/** Renames the row of a worker, which is gone or has other jobs by now. The owner then takes its jobs back, as repeats. */
function restoredWorker(row: string): string {
  const [node, process, number] = parseWorker(row.slice(WORKER.length));
  if (process === RESTORED) return row;
  const name: WorkerName = [`${node} ${process}`, RESTORED, number];
  return WORKER + JSON.stringify(name);
}

/** Returns the application's schedule. If its times are those of the backup, it continues where that stopped. */
function continued(
  present: Uint8Array,
  restored: Uint8Array | undefined,
  codec: Codec,
): Uint8Array {
  if (!restored) return present;
  const [own, old] = [present, restored].map((bytes) =>
    propertiesOf(codec.decode(bytes))
  );
  const isSame = own?.cron === old?.cron && own?.timeZone === old?.timeZone;
  return isSame
    ? codec.encode({ ...own, next: old?.next, last: old?.last })
    : present;
}

/** Measures the jobs in a file as the limits of a queue in memory do. */
export class QueueTally {
  readonly #codec: Codec;
  readonly #counts = { done: 0, cancelled: 0 };
  readonly #weights = { done: 0, cancelled: 0 };
  #total = 0;

  constructor(codec: Codec) {
    this.#codec = codec;
  }

  /** The number of done or of cancelled jobs, whichever is larger. A queue deletes those above `maxJobs`, but never others. */
  get backlog(): number {
    return Math.max(...Object.values(this.#counts));
  }

  /** The same for their weight, in bytes. A queue deletes those above its `maxBytes`. */
  get size(): number {
    return Math.max(...Object.values(this.#weights));
  }

  /** Counts the jobs among some rows. */
  add(rows: ReadonlyMap<string, Uint8Array | null>): void {
    for (const [name, bytes] of rows) {
      // No more would fit into memory in any case.
      if (this.#total > MAX_DATA) return;
      const job = bytes && name.startsWith(JOB) && this.#read(name, bytes);
      if (!job) continue;
      const { place, size } = job;
      this.#total += bytes.length;
      if (place === "done" || place === "cancelled") {
        this.#counts[place]++;
        this.#weights[place] += weightOf(place, size);
      }
    }
  }

  #read(name: string, bytes: Uint8Array): Entry | null {
    try {
      return readEntry(this.#codec, name.slice(JOB.length), bytes);
    } catch {
      // The file has another codec, or this is an object of the application.
      return null;
    }
  }
}
