/** Describes how far a backup or a restore has come. That of a long queue takes minutes, often without a terminal. */
import type { BackupProgress } from "../backup/mod.ts";
import { showProgress } from "./output.ts";

/** Interval between two lines in a log, in ms. */
const INTERVAL = 30_000;

/** Where and when the lines go. */
export interface ProgressLog {
  readonly isTerminal: boolean;
  now(): number;
  write(line: string): void;
}

/** Returns a handler that updates the line of a terminal, or else writes a line twice a minute. */
export function transferProgress(
  verb: string,
  log: ProgressLog,
): (progress: BackupProgress) => void {
  let writtenAt = log.now();
  return ({ phase, part, keys, bytes = 0, cleared }) => {
    const work = cleared !== undefined
      ? "Deleting the old data"
      : `${phase === "checking" ? "Checking" : verb}, ${keys} keys, ${
        Math.floor(bytes / 1e6)
      } MB`;
    const done = Math.min(cleared ?? part, 0.99);
    if (log.isTerminal) return showProgress(work, done);
    if (log.now() - writtenAt < INTERVAL) return;
    writtenAt = log.now();
    log.write(`${work}: ${Math.floor(done * 100)} %`);
  };
}
