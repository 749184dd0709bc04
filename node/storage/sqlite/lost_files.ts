/** Returns the end of the new names of files that have lost commits. It differs from those of an earlier loss. */
export function lostSuffix(): string {
  return `-lost-${Date.now()}`;
}
