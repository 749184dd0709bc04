/** The types of a workload of `bench:apps`. */
import type { Group, Running } from "./setups.ts";

/** The figure by which setups are compared. Only for a rate, more is better. */
export type Figure = "CPU" | "latency" | "rate" | "statements";

/** The figures of a turn. */
export interface Turn {
  /** Time for all operations, in ms. */
  readonly time?: number;
  /** Time of one operation, in ms. */
  readonly latency?: number;
  /** Statements that the database gets for one operation. */
  readonly statements?: number;
  /** CPU time of the servers and of the database, in ms. A turn returns it if it starts its own processes, or measures only a part of its time. */
  readonly cpu?: readonly number[];
  readonly note?: string;
}

/** Runs `count` operations. */
export type Run = (count: number, isWarmUp?: boolean) => Promise<Turn>;

export interface Work {
  readonly name: string;
  readonly title: string;
  readonly figure: Figure;
  readonly groups: readonly Group[];
  /** Operations for each second of a turn. Default: the rate that a setup reaches in its warm-up. */
  readonly pace?: number;
  /** Number of operations in each turn and each part of the warm-up, however long they take. */
  readonly size?: number;
  /** Number of turns, if the plan has fewer. A trial with turns under 1 s reduces it. */
  readonly minTurns?: number;
  readonly maxTurns?: number;
  /** Number of operations until the code is optimized. */
  readonly warmUp: number;
  /** Time into which a slow setup fits its warm-up, in ms. It does not apply with `size`. */
  readonly warmUpTime?: number;
  /** `true` if it waits until the work that follows a start is over, such as spreading the keys. */
  readonly settles?: boolean;
  /** `true` if all setups run at the same time, as they mostly wait. */
  readonly isQuiet?: boolean;
  /** `true` if only the CPU time that its turns return counts. Its warm-up is busy, so the setups always take turns there. */
  readonly isSteady?: boolean;
  /** Opens the feature, and starts its clients. They end with the stack, which may also check the results. */
  prepare(
    running: Running,
    stack: AsyncDisposableStack,
    setup: string,
  ): Promise<Run>;
}

/** The groups that write to a disk on this machine. */
export const DURABLE: readonly Group[] = ["postgres", "three", "one"];
