/** Reports the warnings of a successful backup or restore. */
import type { Logger } from "@devts/node";
import { hasHandlers } from "./tables.ts";
import type { BackupSummary } from "./types.ts";

/** Returns the warning for a file that is no snapshot, if there is a clause that says why. */
export function warningsOf(noSnapshot: string | undefined): string[] {
  return noSnapshot === undefined ? [] : [
    `The backup is no snapshot, as ${noSnapshot}. It has each key as of another moment, so its restore can lose or repeat work between features, and durable calls between objects. For a snapshot, back up with --freeze, which stops all calls until \`devts unfreeze\``,
  ];
}

/** Returns the warning of each restore of a feature with handlers. It is no flaw of the file, so the summary lacks it. */
export function notUndone({ created, features }: BackupSummary): string | null {
  if (!features.some(({ name }) => hasHandlers(name))) return null;
  const time = new Date(created).toISOString();
  return `what handlers have done after ${time} is not undone in other databases and systems, and they can get it again under new idempotency keys. Unless the old cluster has been frozen since then, restore or rebuild those tables, and compare the records of those systems with yours`;
}

/** Adds warnings to a summary, and logs all that it has. */
export function withWarnings(
  summary: BackupSummary,
  further: readonly string[],
  logger: Logger,
): BackupSummary {
  const { warnings: own = [], ...rest } = summary;
  const warnings = [...further, ...own];
  for (const warning of warnings) logger.warn(warning);
  return warnings.length > 0 ? { ...rest, warnings } : rest;
}
