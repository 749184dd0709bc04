/**
 * What a node and its files tell each other about damage and upgrades. Of its node, `Storage.open` gets only a logger, which also
 * passes through a storage of the application that wraps ours.
 */
import type { StorageLogger } from "../storage/types.ts";

/** A node, as its files see it. */
export interface FileUser {
  /** `true` if a file may open although its log has lost commits. */
  readonly acceptLoss: boolean;
  /** For the path of each damaged file, a sentence with the first finding and the remedy. */
  readonly damagedFiles: Map<string, string>;
  /** Resolves once a file may get a version that earlier releases refuse. Rejects if the node closes first. */
  beforeUpgrade(): Promise<void>;
  /** Resolves to true once other servers are known to have the data of the open and the stored tables. Only a node with voters has it. */
  canRefill?: (open: ReadonlySet<string>, stored: string[]) => Promise<boolean>;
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
