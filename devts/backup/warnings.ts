/** Reports the warnings of a successful backup or restore. */
import type { Logger } from "@devts/node";
import type { BackupSummary } from "./types.ts";

/** Returns the warning for a file that is no snapshot, if there is a clause that says why. */
export function warningsOf(noSnapshot: string | undefined): string[] {
  return noSnapshot === undefined ? [] : [
    `The backup is no snapshot, as ${noSnapshot}. It has each key as of another moment, so its restore can lose or repeat work between features, and durable calls between objects. For a snapshot, back up with --freeze, which stops all calls until \`devts unfreeze\``,
  ];
}

/** The warnings for a cluster whose handlers write with `once`. Its tables and its data belong to one moment. */
export const TABLES_WARNINGS = {
  backup:
    "Handlers write tables of this database with once(), and the file has neither those tables nor the receipts. A restore or a move with this file can double writes to them: back up the whole database instead, as with pg_dump",
  restore:
    "Handlers have written tables of this database with once(), and those have not gone back to the backup. Work that runs again can double writes there: rebuild your read models, and check other tables",
} as const;

/** Logs warnings, and returns a summary with them. */
export function withWarnings(
  summary: BackupSummary,
  warnings: readonly string[],
  logger: Logger,
): BackupSummary {
  for (const warning of warnings) logger.warn(warning);
  return warnings.length > 0 ? { ...summary, warnings } : summary;
}
