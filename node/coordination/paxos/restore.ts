/**
 * Numbers for voters that continue after a loss. Commits after their backups are on no disk, so
 * only the time of day can lift new ballots, versions and configurations above the lost ones. Each number
 * also stays above all that the disks still know.
 */

/** Time for which restored voters wait for the others, whose backups may be newer, in ms. */
export const RESTORE_WAIT = 30_000;

/** Returns a ballot or version above those that were used before a time of day. */
export function versionAt(time: number): number {
  return Math.min(Math.floor(1_000 * time), 2 ** 52);
}

/**
 * Returns the number of the configuration that follows `n` after a loss. With `n + 1`, backups from before and
 * after the loss could hold different configurations with the same number.
 */
export function configurationAfter(n: number, time: number): number {
  // The number has 32 bits, and needs room to rise.
  return Math.max(n + 1, Math.min(Math.floor(time / 1_000), 0xff00_0000));
}
