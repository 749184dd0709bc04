/** Public types of backups. */

/** The progress of a backup or a restore. */
export interface BackupProgress {
  /** A backup only has `copying`. A restore checks the file and the cluster first. */
  readonly phase: "checking" | "copying";
  /** Part of the phase that is done, from 0 to 1. */
  readonly part: number;
  /** Number of keys so far in this phase. */
  readonly keys: number;
  /** Number of bytes of the file that were written or read in this phase. It also rises within a large key. */
  readonly bytes?: number;
  /** While a restore deletes the old data: the part of its partitions that is done, from 0 to 1. `part` is 0 meanwhile. */
  readonly cleared?: number;
}

/** A summary of a backup file. */
export interface BackupSummary {
  /** Name of the cluster that it was read from. */
  readonly cluster: string;
  /** Time at which the backup began, in ms since 1970. */
  readonly created: number;
  /** Length of the file, in bytes. */
  readonly bytes: number;
  /** The features with their numbers of keys. A queue is one key. */
  readonly features: readonly {
    readonly name: string;
    readonly keys: number;
  }[];
  /** Warnings about data that a backup may lack or that a restore has left unchanged, and about a file that is no snapshot. Absent if there are none. */
  readonly warnings?: readonly string[];
}

/** Options of both {@linkcode backup} and {@linkcode restore}. */
export interface TransferOptions {
  /** Is called after each step. */
  readonly onProgress?: (progress: BackupProgress) => void;
  /** Stops the work. The promise rejects with the reason of the signal. */
  readonly signal?: AbortSignal;
}

/** Options of {@linkcode backup}. */
export interface BackupOptions extends TransferOptions {
  /**
   * Stops all calls, jobs and alarms first, so that the file has every acknowledged write. The cluster stays
   * frozen, also across restarts, until {@linkcode unfreeze}.
   *
   * @default {false}
   */
  readonly freeze?: boolean;
  /** Features to leave out, such as one that the application no longer has. */
  readonly skip?: readonly string[];
}

/** Options of {@linkcode restore}. */
export interface RestoreOptions extends TransferOptions {
  /**
   * Deletes the data that the cluster has in the features of the file, instead of refusing.
   *
   * @default {false}
   */
  readonly overwrite?: boolean;
  /**
   * Restores although the tables that handlers write with `once` are ahead of the file or behind it, instead of
   * refusing. You must then repair those tables.
   *
   * @default {false}
   */
  readonly ignoreTables?: boolean;
  /** Features of the file to leave out, such as one that the application no longer has. */
  readonly skip?: readonly string[];
}
