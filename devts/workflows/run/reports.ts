/**
 * The protocol that lets a step outlive a change of its run's owner. The process that has begun it, its **executor**, finishes it
 * and reports to whoever owns the run by then. That owner repeats it only if the executor is lost.
 *
 * ```text
 *                  owner changes            report of its end
 *   runs on owner ──────────────► remote ──────────────────────► ended
 *                                    │  exit, lease, shutdown
 *                                    └─────────────────────────► interrupted
 * ```
 */
import type { EffectCommit, RepeatReason } from "@devts/node/internal";
import type { Published } from "../../work/attempts/published.ts";
import type { StepRow, StoredValue } from "../rows.ts";
import type { KeyedRow } from "../execution/patches.ts";

/** Interval between the reports of an executor, and the time limit of each, in ms. A short `lease` shortens both. */
export const REPORT_INTERVAL = 2_000;
export const REPORT_TIMEOUT = 10_000;

/** The method of a run that takes a report. */
export const REPORT = "devts: report";

/** The end of an attempt. */
export interface AttemptReport {
  readonly key: string;
  /** The row as the executor would have stored it. */
  readonly row: StepRow;
  /** The first step that the code of the executor has asked for after this one. */
  readonly next?: readonly [key: string, row: StepRow] | undefined;
  /** The patches that it has taken on the way. Without them, the owner would take `next` for a step of the old branch. */
  readonly patches?: readonly KeyedRow[] | undefined;
  /** The result of the run, if its function has returned after this step, with no work left. */
  readonly result?: StoredValue | undefined;
  /** Why the executor has aborted it without an outcome. */
  readonly abandoned?: RepeatReason | undefined;
  /** The transaction of its `once`. */
  readonly commit?: EffectCommit | undefined;
  /** What it has published. */
  readonly items?: Published | undefined;
}

/** Renews the lease of an executor. It may arrive twice. */
export interface Report {
  readonly process: string;
  /** The epoch in which it has owned the run. */
  readonly epoch: number;
  readonly ends: readonly AttemptReport[];
}

/** The order for the running steps of the executor. After `stop`, the owner waits for none. */
export type Answer = "continue" | "cancel" | "stop";
