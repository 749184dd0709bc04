/** What the owner of a queue keeps of a job besides its row. */
import { maxUtf8Length } from "@devts/node/internal";
import type { Codec } from "@devts/protocol";
import { SUSPECT } from "../../work/attempts/losses.ts";
import { handlingOf, isCancelled, type JobRow } from "../rows.ts";
import type { JobStatus } from "../types.ts";
import type { PackedJob } from "./packs/format.ts";

/** The statuses of jobs that have finished. */
export type Finished = "done" | "failed" | "cancelled";

/**
 * The order that holds a job. A ready job is `blocked` while it waits behind others of its key. A job that starts
 * keeps its place, as that changes only the row of its worker.
 */
export type Place = "ready" | "blocked" | "delayed" | Finished;

/** The sizes of the open jobs and of the finished ones, in bytes. The limits of a queue in memory apply to these. */
export type JobBytes = Record<"open" | Finished, number>;

/** A job in the orders of a queue. Each change of the job makes a new entry. */
export class Entry {
  readonly id: string;
  readonly number: number;
  readonly priority: number;
  readonly key: string;
  readonly due: number;
  readonly added: number;
  readonly ended: number;
  /** The position at which the job was added. A job that failed before 0.5.0 has that of its end. */
  readonly first: number;
  /** Upper bound for the size of the row with its name, in bytes. */
  readonly size: number;
  /** `true` if the job has had an attempt. */
  readonly isRetry: boolean;
  /** `true` if it may be the job that crashes its workers. */
  readonly isSuspect: boolean;
  /** `true` if it has failed, and its parent has handled that. */
  readonly isHandled: boolean;
  /** Its group, or "". */
  readonly group: string;
  /** The tenant in whose turns an open job starts; `null` without `fair`, and until a rebuild has reached the job. */
  tenant: string | null = null;
  /** `gone` once the job has changed, or has left memory. Orders drop such entries lazily. */
  status: JobStatus | "gone";
  place: Place;
  /** The place according to its stored row. */
  storedPlace: Place;
  /** The size with which the stored indexes count the job, at `storedPlace`; 0 if they lack it. */
  indexedSize = 0;
  /** The row of a running job, so that its end needs no decoding. */
  row: JobRow | undefined;
  /** The pack that stores the job. It then has no row of its own, and shares an index row with its run. */
  pack: Pack | undefined;

  /** The row of the job takes `length` bytes. */
  constructor(
    id: string,
    job: JobRow,
    length: number,
    number: number = job.number,
  ) {
    const place = placeOf(job);
    this.id = id;
    this.number = number;
    this.first = job.first ?? number;
    this.priority = job.priority;
    this.key = job.key;
    this.due = job.due;
    this.added = job.added;
    this.ended = job.ended;
    this.size = sizeOfRow(id, length);
    this.isRetry = job.attempts > 0 || job.started !== undefined;
    // 0.5.0 stores no start at a loss, so such a job would not keep its place in its key.
    this.isSuspect = job.losses >= SUSPECT && job.started !== undefined;
    this.isHandled = handlingOf(job) === "handled";
    this.group = job.group ?? "";
    this.status = place === "blocked" ? "ready" : place;
    this.place = this.storedPlace = place;
  }
}

/** Jobs that share a row. */
export interface Pack {
  readonly name: string;
  readonly jobs: Map<string, PackedJob>;
  /** Its stored index rows. */
  indexRows: ReadonlyMap<string, Uint8Array>;
  /** Number of the changes of jobs since it was written. */
  changes: number;
  /** Number of times that it was written for only a few changes. */
  smallWrites: number;
}

/** Returns true if a job has neither started nor finished. */
export function isWaiting({ status }: Entry): boolean {
  return status === "ready" || status === "delayed";
}

/** Returns true if a job counts for `maxJobs`. A failed one does, as the queue must keep it for a retry. */
export function takesRoom({ place }: Entry): boolean {
  return place !== "done" && place !== "cancelled";
}

/** Returns the entry of a stored job. */
export function readEntry(codec: Codec, id: string, bytes: Uint8Array): Entry {
  return new Entry(id, decodeJob(codec, bytes), bytes.length);
}

/** Returns the row of a job. Its bytes are views of the given ones. */
export function decodeJob(codec: Codec, bytes: Uint8Array): JobRow {
  // Only a queue writes these rows.
  return codec.decode(bytes) as JobRow;
}

/** Returns the size of a job whose row takes `length` bytes: see {@linkcode Entry.size}. */
export function sizeOfRow(id: string, length: number): number {
  return length + maxUtf8Length(id);
}

function placeOf(job: JobRow): Place {
  const { state, due, promoted, blocked } = job;
  if (state !== "waiting") return isCancelled(job) ? "cancelled" : state;
  if (due > 0 && due !== promoted) return "delayed";
  return blocked ? "blocked" : "ready";
}

/** Returns the row of a job with the flags that record `place`. Without a place, it clears those flags. */
export function atPlace(job: JobRow, place?: Place): JobRow {
  const isPromoted = job.due > 0 && (place === "ready" || place === "blocked");
  const promoted = isPromoted ? job.due : undefined;
  const blocked = place === "blocked" || undefined;
  if (job.promoted === promoted && job.blocked === blocked) return job;
  return { ...job, promoted, blocked };
}
