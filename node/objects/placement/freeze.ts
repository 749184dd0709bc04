/**
 * A move between clusters must not lose a write, and a restore must not show half of its data. So the table can
 * freeze a feature: its owners take no calls, accept no watchers and fire no alarms. As it is part of the table,
 * a freeze outlasts failovers and restarts.
 *
 * Owners begin a new epoch when a freeze begins or ends. That evicts all objects, and fences their pending work.
 *
 * ```text
 *            backup --freeze, or restore
 *   serving ◄───────────────────────────► frozen ──► clearing ──► loading ──► loaded ──► serving
 *                     unfreeze
 * ```
 */

/** Why a feature is frozen. */
export interface Freeze {
  /** From `clearing` on, only a restore ends it. */
  readonly stage: "frozen" | "clearing" | "loading" | "loaded";
  /** Names the command that has frozen it, or from `clearing` on, the backup. */
  readonly id: string;
}

/** Returns true if two freezes are the same, or both are missing. */
export function isSameFreeze(
  a: Freeze | undefined,
  b: Freeze | undefined,
): boolean {
  return a?.stage === b?.stage && a?.id === b?.id;
}

/** Returns true if a restore has begun to change the data, and has not finished. */
export function isRestoring(freeze: Freeze | null): boolean {
  return freeze !== null && freeze.stage !== "frozen";
}

/** Says why calls wait, and what ends that. */
export function describeFreeze(freeze: Freeze): string {
  return isRestoring(freeze)
    ? "a restore has not finished; if it was interrupted, repeat `devts restore`"
    : "it is frozen for a move or a restore; to abandon a move, run `devts unfreeze`";
}
