/** Stores plain jobs that were added together in one row, until something unusual happens to them. */
import type { KeyStore } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import { isPlain, MAX_PACKED_BYTES, packOf } from "../../ids.ts";
import type { NewJob, Result } from "../../messages.ts";
import { JOB, type JobRow, PACK } from "../../rows.ts";
import { Entry, type Pack } from "../entry.ts";
import type { Sizes } from "../sizes.ts";
import {
  decodePack,
  encodePack,
  fits,
  lengthOf,
  MAX_PACKED,
  type PackedJob,
  rowOfPacked,
  type Run,
  runsOf,
  type Template,
  templateOf,
} from "./format.ts";
import type { Assignment } from "../worker_table.ts";
import { type IndexedRun, indexRowOf, rowOfRun } from "./run_rows.ts";

/** Maximum number of runs in a pack. */
const MAX_RUNS = 8;
/** Maximum number of times that an owner writes a pack for only a few of its jobs. */
const MAX_SMALL_WRITES = 3;

/** Options of {@linkcode Packs}. */
export interface PacksContext {
  readonly codec: Codec;
  readonly sizes: Sizes;
  /** `true` if new jobs may be packed. */
  readonly mayPack?: boolean;
}

/** The table of the jobs, as the packs use it. */
interface Table {
  readonly entries: ReadonlyMap<string, Entry>;
  readonly loaded: Map<string, Entry>;
  readonly indexes: object | null;
}

/** The packs in memory. A job that is in an order has its pack here; the other jobs of that pack may be cold. */
export class Packs {
  readonly #all = new Map<string, Pack>();
  readonly #store: KeyStore;
  readonly #table: Table;
  readonly #context: PacksContext;
  /** The packs that differ from their rows. */
  readonly #changed = new Set<Pack>();
  /** The template of the last new job. */
  #added: Template | null = null;
  /** The templates of the job that has finished last in this step: with its result, and before that. */
  #done: { template: Template; before: Template } | null = null;

  constructor(store: KeyStore, table: Table, context: PacksContext) {
    this.#store = store;
    this.#table = table;
    this.#context = context;
  }

  /** Adds a pack whose row has come into memory, and returns the number of its jobs. */
  load(name: string, bytes: Uint8Array): number {
    const jobs = decodePack(this.#context.codec, name, bytes);
    const pack = this.#add(name);
    for (const job of jobs) pack.jobs.set(job.id, job);
    if (this.#table.indexes) pack.indexRows = this.#indexRowsOf(runsOf(jobs));
    return jobs.length;
  }

  /** Returns true if the pack with this name is in memory, and contains the job `id`. */
  has(name: string, id: string): boolean {
    return this.#all.get(name)?.jobs.has(id) === true;
  }

  /** Returns a new entry for a job, if a pack in memory has it. */
  entry(id: string): Entry | undefined {
    const pack = this.#all.get(packOf(id) ?? "");
    const job = pack?.jobs.get(id);
    return job && entryOfPacked(job, pack);
  }

  /** Returns new entries for all jobs of the packs in memory. */
  entries(): Entry[] {
    return [...this.#all.values()].flatMap((pack) =>
      Array.from(pack.jobs.values(), (job) => entryOfPacked(job, pack))
    );
  }

  /** Returns new entries for the jobs that are still in a run. */
  entriesIn({ half, first, length }: IndexedRun): Entry[] {
    const pack = this.#all.get(PACK + half);
    return [...pack?.jobs.values() ?? []]
      .filter(({ number }) => number >= first && number < first + length)
      .map((job) => entryOfPacked(job, pack));
  }

  /** Creates the packs for `count` jobs that this step adds. Returns the pack of each job that gets one. */
  create(jobs: Iterable<NewJob>, count: number): Map<NewJob, Pack> | null {
    const { cold } = this.#store;
    const { sizes: { pack: sizes }, mayPack } = this.#context;
    if (!sizes || count < sizes.least || !cold) return null;
    if (cold.isWatched || !mayPack) return null;
    const packs = new Map<NewJob, Pack>();
    const runs = new Map<string | null, number>();
    let last: string | null = null;
    const groups = Map.groupBy(jobs, (job) => {
      const name = job.isFresh && isPlain(job) ? packOf(job.id) : null;
      if (name !== last) runs.set(name, (runs.get(name) ?? 0) + 1);
      return last = name;
    });
    for (const [name, group] of groups) {
      if (name === null || !cold.isKnown(name) || this.#all.has(name)) continue;
      if (group.length < sizes.least || group.length > MAX_PACKED) continue;
      // Other jobs lie between these, so `flush` would dissolve their pack at once.
      if ((runs.get(name) ?? 0) > MAX_RUNS) continue;
      const pack = this.#add(name);
      for (const job of group) packs.set(job, pack);
    }
    return packs;
  }

  /** Stores a new job in a pack of this step, and returns its entry. */
  insert(pack: Pack, id: string, row: JobRow): Entry {
    if (!this.#added || !fits(this.#added, row)) {
      this.#added = templateOf(this.#context.codec, row);
    }
    const bytes = row.data ?? new Uint8Array();
    const job = {
      id,
      template: this.#added,
      number: row.number,
      bytes,
      start: 0,
      end: bytes.length,
    };
    pack.jobs.set(id, job);
    this.#change(pack);
    return entryOfPacked(job, pack);
  }

  /** Stores the result of the first attempt of a job, and returns its new entry; `null` if the job needs a row. */
  finish(
    pack: Pack,
    { id, result, notes }: Result,
    { started, node }: Assignment,
    number: number,
    ended: number,
  ): Entry | null {
    const job = pack.jobs.get(id);
    if (!job || notes || result.length > MAX_PACKED_BYTES) return null;
    const before = job.template;
    const last = this.#done?.template.row;
    const isSame = last?.started === started && last.node === node &&
      last.ended === ended;
    if (this.#done?.before !== before || !isSame) {
      const row: JobRow = {
        ...before.row,
        state: "done",
        attempts: 1,
        started,
        node,
        ended,
      };
      this.#done = { before, template: templateOf(this.#context.codec, row) };
    }
    job.template = this.#done.template;
    job.number = number;
    job.bytes = result;
    job.start = 0;
    job.end = result.length;
    this.#change(pack);
    return entryOfPacked(job, pack);
  }

  /** Takes a job out of its pack. */
  remove(pack: Pack, id: string): void {
    pack.jobs.delete(id);
    this.#change(pack);
  }

  /** Writes the packs that have changed. This comes before the index rows of single jobs, which may reuse a name. */
  flush(): void {
    const { codec, sizes } = this.#context;
    // A run must never grow: its row would move past the end of a read.
    this.#done = null;
    for (const pack of this.#changed) {
      const runs = runsOf(pack.jobs.values());
      if (pack.changes < (sizes.pack?.least ?? Infinity)) pack.smallWrites++;
      pack.changes = 0;
      const isWasteful = runs.length > MAX_RUNS ||
        pack.smallWrites > MAX_SMALL_WRITES;
      if (isWasteful || runs.length === 0) this.dissolve(pack);
      else {
        this.#store.setBytes(pack.name, encodePack(codec, runs));
        this.#setIndexRows(pack, runs);
        this.#changed.delete(pack);
      }
    }
  }

  /** Gives a pack its index rows, unless it has them. */
  index(pack: Pack): void {
    if (pack.indexRows.size > 0) return;
    this.#setIndexRows(pack, runsOf(pack.jobs.values()));
  }

  /** Notes that all index rows are deleted. */
  forgetIndexes(): void {
    for (const pack of this.#all.values()) pack.indexRows = new Map();
  }

  /** Drops the packs from memory whose jobs are all cold. None may have changes. */
  evict(): void {
    if (this.#all.size === 0) return;
    const used = new Set<Pack | undefined>();
    for (const { pack } of this.#table.entries.values()) used.add(pack);
    for (const [name, pack] of this.#all) {
      if (!used.has(pack) && this.#store.cold?.evict(name)) {
        this.#all.delete(name);
      }
    }
  }

  #add(name: string): Pack {
    const pack: Pack = {
      name,
      jobs: new Map(),
      indexRows: new Map(),
      changes: 0,
      smallWrites: 0,
    };
    this.#all.set(name, pack);
    return pack;
  }

  #change(pack: Pack): void {
    if (pack.changes++ > 0) return;
    this.#changed.add(pack);
    // This begins a commit, which calls `flush` also if the method throws.
    const bytes = this.#store.bytesOf(pack.name);
    this.#store.setBytes(
      pack.name,
      bytes ?? encodePack(this.#context.codec, []),
    );
  }

  /** Gives each job of a pack its own rows, and deletes the pack. */
  dissolve(pack: Pack): void {
    const { codec } = this.#context;
    const { entries, loaded } = this.#table;
    const store = this.#store;
    this.#setIndexRows(pack, []);
    for (const [id, job] of pack.jobs) {
      const entry = entries.get(id);
      store.setBytes(JOB + id, codec.encode(rowOfPacked(job)));
      if (entry) entry.pack = undefined;
      else loaded.set(id, entryOfPacked(job, undefined));
      // The indexes add the rows of a job that they do not count yet.
      if (entry?.indexedSize !== 0) {
        store.cold?.put(indexRowOf(job), codec.encode(id));
      }
    }
    store.delete(pack.name);
    pack.jobs.clear();
    this.#all.delete(pack.name);
    this.#changed.delete(pack);
  }

  #indexRowsOf(runs: readonly Run[]): Map<string, Uint8Array> {
    return new Map(runs.map((run) => rowOfRun(this.#context.codec, run)));
  }

  /** Replaces the index rows of a pack. As a run only shrinks, a row with the same name and length is the same. */
  #setIndexRows(pack: Pack, runs: readonly Run[]): void {
    const { cold } = this.#store;
    if (!cold || !this.#table.indexes) return;
    const before = pack.indexRows;
    const rows = pack.indexRows = this.#indexRowsOf(runs);
    for (const [name, { length }] of before) {
      if (rows.get(name)?.length !== length) cold.remove(name, length);
    }
    for (const [name, bytes] of rows) {
      if (before.get(name)?.length !== bytes.length) cold.put(name, bytes);
    }
  }
}

function entryOfPacked(job: PackedJob, pack: Pack | undefined): Entry {
  const entry = new Entry(job.id, job.template.row, lengthOf(job), job.number);
  entry.pack = pack;
  return entry;
}
