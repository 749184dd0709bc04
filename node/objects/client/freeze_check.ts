/** Lets a feature that writes to the database itself, and not through its owners, respect a freeze. */
import { TimeoutError } from "../api/errors.ts";
import type { SharedTable } from "../placement/shared_table.ts";

/**
 * Runs `write`, and resolves only if it was committed before any freeze of the feature. Then the backup
 * of a move has it.
 *
 * @throws {TimeoutError} If the feature is frozen, or may be.
 */
export async function unlessFrozen(
  table: Pick<SharedTable, "current" | "read" | "isMissing">,
  name: string,
  write: () => Promise<void>,
): Promise<void> {
  const frozen =
    `Cannot add to "${name}": it is frozen for a move or a restore`;
  if (table.current?.freeze) throw new TimeoutError(frozen);
  await write();
  // This node may not have been told of a freeze yet.
  let agreed = await table.read();
  if (!agreed && await table.isMissing()) return;
  // The first server may have just created the table.
  agreed ??= await table.read();
  if (agreed && !agreed.freeze) return;
  const why = agreed
    ? frozen
    : `Cannot add to "${name}": the database does not answer`;
  throw new TimeoutError(`${why}; the call may still take effect`);
}
