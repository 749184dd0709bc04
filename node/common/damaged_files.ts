/** What a node and its files tell each other about damage. */
import type { StorageLogger } from "../storage/types.ts";

/**
 * Marks the identity of a table whose file may open although its log has lost commits. A symbol passes through a storage
 * that wraps ours, but stays out of the JSON by which a storage of the application may name its tables.
 */
export const ACCEPT_LOSS: unique symbol = Symbol.for(
  "devts.storage.acceptLoss",
);

/** A node, as its files see it. */
export interface FileUser {
  /** For the path of each damaged file, a sentence with the first finding and the remedy. */
  readonly damagedFiles: Map<string, string>;
}

/** The node of the logger of each feature. */
export const FILE_USERS: WeakMap<StorageLogger, FileUser> = new WeakMap();

/** Tells the node of a logger that a file is damaged, unless it knows that. */
export function reportDamage(
  logger: StorageLogger,
  path: string,
  damage: string,
): void {
  const known = FILE_USERS.get(logger)?.damagedFiles;
  if (known?.has(path)) return;
  const problem = `the file ${path} is damaged: ${damage}`;
  known?.set(path, problem);
  logger.warn(problem);
}
