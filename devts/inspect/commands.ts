/** Commands of the command line join a cluster for a moment. They are no servers, so the dashboard leaves them out. */

/** Returns true if an id is that of a command. */
export function isCommand(id: string): boolean {
  // The script of the page imports no package, so this repeats `isCommandId`.
  return /^cli-[0-9a-f]{8}$/.test(id);
}
