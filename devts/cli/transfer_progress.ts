/** Describes how far a backup or a restore has come. That of a long queue takes minutes, often without a terminal. */
import type { BackupProgress } from "../backup/mod.ts";
import { type ProgressLog, progressReporter } from "./output.ts";

/** Interval between two lines in a log, in ms. */
const INTERVAL = 30_000;

/** Returns a handler that updates the line of a terminal, or else writes a line twice a minute. */
export function transferProgress(
  verb: string,
  log?: ProgressLog,
): (progress: BackupProgress) => void {
  const progress = progressReporter(INTERVAL, log);
  return ({ phase, part, keys, bytes = 0, cleared }) => {
    const work = cleared !== undefined
      ? "Deleting the old data"
      : `${phase === "checking" ? "Checking" : verb}, ${keys} keys, ${
        Math.floor(bytes / 1e6)
      } MB`;
    progress(work, cleared ?? part);
  };
}
