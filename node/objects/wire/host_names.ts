/** The names of hosts. A host is a node with the contents of its disk: `NODE#DISK`. */

/** Returns the id of the node of a host. */
export function nodeOf(host: string): string {
  return host.slice(0, host.lastIndexOf("#"));
}

/** Returns the number of the disk of a host. */
export function diskOf(host: string): number {
  return Number.parseInt(host.slice(host.lastIndexOf("#") + 1), 36);
}

/** Returns the host of a node with a disk. */
export function hostOf(node: string, disk: number): string {
  return `${node}#${disk.toString(36)}`;
}
