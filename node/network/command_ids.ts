/** The ids of the nodes of the command line. They join for a moment, which is no news for a log. */

/** The cluster in the introduction of a command that asks a server for the name of its own. */
export const NO_CLUSTER = "(asks for the name)";

/** Returns the id of a command. `random` has 8 hexadecimal digits. */
export function commandId(random: string): string {
  return `cli-${random}`;
}

/** Returns true for the id of a command. */
export function isCommandId(id: string): boolean {
  return /^cli-[0-9a-f]{8}$/.test(id);
}
