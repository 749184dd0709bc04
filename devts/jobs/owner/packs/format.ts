/**
 * The stored form of a pack. `devts/postgres/migrations/006_packs.ts` reads it too.
 *
 * The row `packed/HALF` is an array of runs. A **run** has jobs with consecutive numbers, whose rows differ only in that
 * number and in their **payload**: the data of a waiting job, or the result of one that is done.
 */
import type { Rows } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import { HALF } from "../../ids.ts";
import { JOB, type JobRow, PACK } from "../../rows.ts";

/** Maximum number of jobs in a pack. */
export const MAX_PACKED = 100;

type StoredRun = readonly [
  template: Uint8Array,
  isDone: boolean,
  firstNumber: number,
  /** The second halves of the ids, joined. */
  halves: string,
  /** The position of each payload, and the end of the last one, as 16 bits each in big-endian order. */
  offsets: Uint8Array,
  payloads: Uint8Array,
];

/** The fields that the rows of a run share. */
export interface Template {
  readonly row: JobRow;
  /** Ends with the fields for the payload and the number, as `null` and 0. So SQL builds a row by replacing that end. */
  readonly bytes: Uint8Array;
}

/** A job in a pack. Its payload is a range of `bytes`, which takes less memory than a view. */
export interface PackedJob {
  readonly id: string;
  template: Template;
  number: number;
  bytes: Uint8Array;
  start: number;
  end: number;
}

export type Run = readonly [PackedJob, ...PackedJob[]];

export function isDone({ template }: PackedJob): boolean {
  return template.row.state === "done";
}

export function payloadOf({ bytes, start, end }: PackedJob): Uint8Array {
  return bytes.subarray(start, end);
}

/** Returns the template for rows like this one. */
export function templateOf(codec: Codec, job: JobRow): Template {
  const { number: _, data: _data, result: _result, ...shared } = job;
  const payloads = job.state === "done"
    ? { data: null, result: null }
    : { result: null, data: null };
  return readTemplate(
    codec,
    codec.encode({ ...shared, ...payloads, number: 0 }),
  );
}

/** Returns true if SQL can unpack what a codec writes. A codec of the application may sort fields, or wrap MessagePack. */
export function suitsPacks(codec: Codec): boolean {
  if (codec.name !== "msgpack") return false;
  const probe = codec.encode([{ result: null, data: null, number: 0 }]);
  const text = String.fromCharCode(...probe);
  return text.startsWith("\x91") &&
    text.endsWith("\xa6result\xc0\xa4data\xc0\xa6number\0");
}

function readTemplate(codec: Codec, bytes: Uint8Array): Template {
  // Only a queue writes these rows.
  return { row: codec.decode(bytes) as JobRow, bytes };
}

/** Returns true if a template has all fields of a new job, apart from its number and its data. */
export function fits({ row }: Template, job: JobRow): boolean {
  let name: keyof JobRow;
  for (name in job) {
    if (job[name] === row[name]) continue;
    if (name !== "number" && name !== "data") return false;
  }
  return true;
}

/** Returns the row that a job would have. */
export function rowOfPacked(job: PackedJob): JobRow {
  const row = { ...job.template.row };
  const payload = payloadOf(job);
  row.number = job.number;
  if (isDone(job)) row.result = payload;
  else row.data = payload;
  return row;
}

/** Returns the length of that row in MessagePack, in bytes. */
export function lengthOf({ template, number, start, end }: PackedJob): number {
  const forNumber = number < 0x100
    ? Number(number >= 0x80)
    : number < 0x10000
    ? 2
    : number < 2 ** 32
    ? 4
    : 8;
  const forPayload = (end - start < 0x100 ? 1 : 2) + end - start;
  return template.bytes.length + forNumber + forPayload;
}

/** Divides jobs into runs. */
export function runsOf(jobs: Iterable<PackedJob>): Run[] {
  const runs: [PackedJob, ...PackedJob[]][] = [];
  let last: PackedJob | undefined;
  for (const job of [...jobs].sort((a, b) => a.number - b.number)) {
    if (last?.template === job.template && last.number + 1 === job.number) {
      runs.at(-1)?.push(job);
    } else runs.push([job]);
    last = job;
  }
  return runs;
}

/** Returns the second halves of the ids of a run, joined. */
export function halvesOf(run: Run): string {
  return run.map(({ id }) => id.slice(HALF)).join("");
}

/** Returns the ids with a first half and these second ones. */
export function idsOf(first: string, halves: string): string[] {
  const ids: string[] = [];
  for (let at = 0; at < halves.length; at += HALF) {
    ids.push(first + halves.slice(at, at + HALF));
  }
  return ids;
}

/** Returns the row of a pack. Its jobs get copies of their payloads, as a view keeps its whole message in memory. */
export function encodePack(codec: Codec, runs: readonly Run[]): Uint8Array {
  return codec.encode(runs.map((run): StoredRun => {
    const [first] = run;
    const payloads = new Uint8Array(
      run.reduce((sum, { start, end }) => sum + end - start, 0),
    );
    const offsets = new Uint8Array(2 * run.length + 2);
    let [at, end] = [2, 0];
    for (const job of run) {
      const length = job.end - job.start;
      if (length > 0) payloads.set(payloadOf(job), end);
      job.bytes = payloads;
      job.start = end;
      job.end = end += length;
      offsets[at++] = end >> 8;
      offsets[at++] = end;
    }
    const { template, number } = first;
    return [
      template.bytes,
      isDone(first),
      number,
      halvesOf(run),
      offsets,
      payloads,
    ];
  }));
}

/** Returns the jobs in the row of a pack. */
export function decodePack(
  codec: Codec,
  name: string,
  row: Uint8Array,
): PackedJob[] {
  const jobs: PackedJob[] = [];
  // Only a queue writes these rows.
  for (const run of codec.decode(row) as StoredRun[]) {
    const [shared, , first, halves, offsets, bytes] = run;
    const template = readTemplate(codec, shared);
    const offsetOf = (at: number): number =>
      (offsets[2 * at] ?? 0) << 8 | (offsets[2 * at + 1] ?? 0);
    idsOf(name.slice(PACK.length), halves).forEach((id, at) => {
      const number = first + at;
      const start = offsetOf(at);
      jobs.push({ id, template, number, bytes, start, end: offsetOf(at + 1) });
    });
  }
  return jobs;
}

/** Yields some rows of a queue, with the rows of their jobs in place of the packs. */
export function* unpacked(
  codec: Codec,
  rows: Rows,
): Generator<readonly [string, Uint8Array]> {
  for (const row of rows) {
    if (!row[0].startsWith(PACK)) yield row;
    else {
      for (const job of decodePack(codec, ...row)) {
        yield [JOB + job.id, codec.encode(rowOfPacked(job))];
      }
    }
  }
}
