/**
 * The index rows of packed jobs. A run has one row in `x/turn/` or `x/done/`, at the position of its last job. Its value
 * is an array of the first half of the ids, and the second ones. No other job lies within a run.
 */
import type { ColdPage, ColdRange } from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import { HALF } from "../../ids.ts";
import { listOf, nameAt, positionOf, TURN } from "../index_rows.ts";
import {
  halvesOf,
  idsOf,
  isDone,
  MAX_PACKED,
  type PackedJob,
  type Run,
} from "./format.ts";

const DONE = listOf("done");

/** A run, as its index row has it. */
export interface IndexedRun {
  /** The first half of its ids, and their second ones. */
  readonly half: string;
  readonly halves: string;
  /** The number of its first job. */
  readonly first: number;
  readonly length: number;
}

/** A row of an index: its name, and the id or the key that it holds. That of a run has its last id. */
export type IndexRow = readonly [name: string, value: string, run?: IndexedRun];

/** The first rows of a range of an index. */
export interface IndexPage {
  readonly rows: readonly IndexRow[];
  /** The name after which the next page begins; `null` if there is none. */
  readonly next: string | null;
}

/** Returns the name of the index row that a packed job would have. */
export function indexRowOf(job: PackedJob): string {
  return nameAt(isDone(job) ? DONE : TURN, 0, job.number);
}

/** Returns the index row of a run. */
export function rowOfRun(codec: Codec, run: Run): [string, Uint8Array] {
  const last = run.at(-1) ?? run[0];
  const value = [last.id.slice(0, HALF), halvesOf(run)];
  return [indexRowOf(last), codec.encode(value)];
}

/** Reads the pages of an index. Their limits count jobs. */
export class IndexPages {
  readonly #codec: Codec;
  /** For the two indexes with runs, the number of jobs for each row in the last page. */
  readonly #densities = new Map<string, number>();

  constructor(codec: Codec) {
    this.#codec = codec;
  }

  /** Returns the stored rows to select for a range. */
  storedRange(range: ColdRange): ColdRange {
    const { prefix, after, isReversed } = range;
    const index = indexOf(prefix);
    if (index === undefined) return range;
    const limit = Math.ceil(range.limit / (this.#densities.get(index) ?? 1));
    if (!isReversed || !after) return { ...range, limit };
    // The cursor may lie within a run, whose row is then behind it.
    const behind = nameAt(index, 0, positionOf(after)[1] + MAX_PACKED);
    return { ...range, after: behind, limit: limit + MAX_PACKED };
  }

  /** Returns the page of a range by those rows, with a row for each run. So it may exceed the range at both ends. */
  withRuns({ prefix, limit }: ColdRange, stored: ColdPage): IndexPage {
    const rows: IndexRow[] = [];
    let { next } = stored;
    let jobs = 0;
    for (const [name, bytes] of stored.rows) {
      if (jobs >= limit) {
        next = rows.at(-1)?.[0] ?? next;
        break;
      }
      const row = this.#read(name, bytes);
      rows.push(row);
      jobs += row[2]?.length ?? 1;
    }
    const index = indexOf(prefix);
    if (index) this.#densities.set(index, jobs / rows.length || 1);
    return { rows, next };
  }

  /** Returns that page as if each job had its own row. */
  withJobs(range: ColdRange, stored: ColdPage): IndexPage {
    const { prefix, after, limit, isReversed } = range;
    const page = this.withRuns({ prefix, limit: limit + MAX_PACKED }, stored);
    const index = indexOf(prefix);
    if (!index) return page;
    const follows = (name: string, other: string): boolean =>
      isReversed ? name < other : name > other;
    const rows = page.rows.flatMap((row): IndexRow[] => {
      const [, , run] = row;
      if (!run) return [row];
      const all = idsOf(run.half, run.halves).map((
        id,
        at,
      ): IndexRow => [nameAt(index, 0, run.first + at), id]);
      return isReversed ? all.reverse() : all;
    }).filter(([name]) => !after || follows(name, after));
    const isCut = rows.splice(limit).length > 0;
    const [last = null] = rows.at(-1) ?? [];
    const isAtLast = isCut || last && page.next && follows(last, page.next);
    return { rows, next: isAtLast ? last : page.next };
  }

  #read(name: string, bytes: Uint8Array): IndexRow {
    const value = bytes.length === 0 ? "" : this.#codec.decode(bytes);
    if (!Array.isArray(value)) return [name, String(value)];
    const [half, halves] = [String(value[0]), String(value[1])];
    const length = halves.length / HALF;
    const first = positionOf(name)[1] + 1 - length;
    return [name, half + halves.slice(-HALF), { half, halves, first, length }];
  }
}

function indexOf(prefix: string): string | undefined {
  return [TURN, DONE].find((index) => prefix.startsWith(index));
}
