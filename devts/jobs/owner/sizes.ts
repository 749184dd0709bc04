/** When a queue becomes long, and how much of it stays in memory. Simulations pass tiny sizes. */
import { readHeap } from "@devts/node/objects/internal";
import type { PackSizes } from "../ids.ts";
import { MAX_PACKED } from "./packs/format.ts";

/** The sizes of a queue. A weight estimates memory in bytes: see {@linkcode JOB_WEIGHT}. */
export interface Sizes {
  /** Number of open jobs from which a queue is long. */
  readonly longOpen: number;
  /** Time for which it must have that many, in ms. Indexes would only slow a burst down. The default is 0. */
  readonly burst?: number;
  /** Weight of all jobs and keys from which a queue is long. */
  readonly longWeight: number;
  /** Maximum weight of a queue that cannot become long. The default is none. */
  readonly maxWeight?: number;
  /** Weight below which it is short again. */
  readonly shortWeight: number;
  /** Maximum number of jobs in a read. */
  readonly page: number;
  /** Weight of the front of each order that stays in memory. A read takes up to half of that in bytes. */
  readonly window: number;
  /** Weight of the ready jobs that are read before workers ask for them, half at a time. The default is 0. */
  readonly ahead?: number;
  /** Weight that may come into memory between two evictions. */
  readonly spare: number;
  /** Number of jobs of a key in memory above which further ones are blocked from the start. */
  readonly crowd: number;
  /** Numbers of the jobs in a new pack. Without them, each job gets a row. */
  readonly pack?: PackSizes;
}

/** Memory of a job or a key besides its row, in bytes. */
export const JOB_WEIGHT = 1_000;

/** Weight of the waiting suspects that a long queue keeps in memory, so that other jobs can pass them, in windows. */
export const SUSPECT_WINDOWS = 16;

const MIB = 2 ** 20;
const HEAP = readHeap().limit;

/** The sizes for applications. */
export const SIZES: Sizes = {
  longOpen: 20_000,
  burst: 10_000,
  // About 100,000 small jobs. A busy queue with few open ones pays for no index until it must keep more than that.
  longWeight: Math.min(128 * MIB, HEAP / 8),
  maxWeight: 0.4 * HEAP,
  shortWeight: Math.min(6 * MIB, HEAP / 32),
  page: 1_000,
  window: 2 * MIB,
  // About 5,000 small jobs: more than three workers with a `concurrency` of 24 take during a read.
  ahead: 6 * MIB,
  spare: 4 * MIB,
  crowd: 64,
  pack: { least: 16, most: MAX_PACKED },
};
