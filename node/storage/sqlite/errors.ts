/** Errors of SQLite, as kinds of failure of a storage. */
import { propertiesOf } from "../../common/properties.ts";
import type { StorageFailure } from "../types.ts";

/** A failure as the worker sends it to the other thread. */
export interface Failure {
  readonly failure: StorageFailure;
  readonly message: string;
  /** The finding and the remedy, if the file is damaged. */
  readonly damage?: string;
  /** The key of a row with a wrong checksum. */
  readonly key?: string | undefined;
  /** See {@linkcode LostCommits}. */
  readonly stored?: string[] | null;
  /** Is set for an {@linkcode UpgradeNeeded}. */
  readonly upgrade?: { readonly hasLostCommits: boolean };
}

/** A failure with its kind, which an answer can carry to the other thread. */
export class Refusal extends Error {
  readonly failure: StorageFailure;

  constructor(failure: StorageFailure, message: string) {
    super(message);
    this.failure = failure;
  }
}

/** A file is of an earlier version, and was closed again without a commit. */
export class UpgradeNeeded extends Refusal {
  /** `true` if its log had lost commits. It no longer shows that. */
  readonly hasLostCommits: boolean;

  constructor(hasLostCommits: boolean) {
    super("version", "it is of an earlier version");
    this.hasLostCommits = hasLostCommits;
  }
}

/** A file has other bytes than were written to it. */
export class Damage extends Refusal {
  /** The finding and the remedy. */
  readonly advice: string;
  readonly key: string | undefined;

  /** `alone` is the remedy for a server without replicas. */
  constructor(
    finding: string,
    { alone = "restore a backup", key }: {
      alone?: string;
      key?: Uint8Array | string;
    } = {},
  ) {
    const advice =
      `${finding}. If other servers have replicas, stop this one, move its files away, and start it again. Otherwise ${alone}`;
    super("malformed", `it is damaged: ${advice}`);
    this.advice = advice;
    this.key = typeof key === "object" ? new TextDecoder().decode(key) : key;
  }
}

/** The write-ahead log of a file lacks commits, or the file itself is gone. Both are left as they are. */
export class LostCommits extends Damage {
  /** The names of the tables in the file; `null` if they cannot be read. */
  readonly stored: string[] | null;

  constructor(isOrphaned: boolean, stored: string[] | null) {
    const accept =
      "start once with `createNode({ acceptLoss: true })` to go on without that data. For that option, a storage that wraps sqlite() must pass on both arguments of open() unchanged";
    super(
      isOrphaned
        ? "it is missing or empty, but has a write-ahead log"
        : "its write-ahead log has lost commits",
      {
        alone: isOrphaned
          ? `put the file back. To start empty, delete its -wal too, or ${accept}`
          : `put the -wal back, restore a backup, or ${accept}`,
      },
    );
    this.stored = stored;
  }
}

/** Why a file that another server has cannot be used. */
export const IN_USE =
  "another process has it open; give each process its own file, as in sqlite(`${id}.db`)";

/** The kinds of failure by the primary result codes of SQLite. */
const FAILURES: Readonly<Record<number, StorageFailure>> = {
  5: "busy",
  11: "malformed",
  13: "full",
  26: "malformed",
};

/** Returns the kind and the message of any error. */
export function explain(error: unknown): Failure {
  if (error instanceof Damage) {
    const { failure, message, advice, key } = error;
    const stored = error instanceof LostCommits ? error.stored : null;
    return { failure, message, damage: advice, key, stored };
  }
  if (error instanceof UpgradeNeeded) {
    const { failure, message, hasLostCommits } = error;
    return { failure, message, upgrade: { hasLostCommits } };
  }
  if (error instanceof Refusal) {
    return { failure: error.failure, message: error.message };
  }
  const failure = failureOf(error);
  if (failure === "malformed") return explain(new Damage(messageOf(error)));
  return { failure, message: failure === "busy" ? IN_USE : messageOf(error) };
}

/** Returns the kind of an error of SQLite. Errors of `exec` only have a message. */
export function failureOf(error: unknown): StorageFailure {
  const code = error instanceof Error && "errcode" in error
    ? Number(error.errcode) & 0xff
    : 0;
  const known = FAILURES[code];
  if (known) return known;
  if (propertiesOf(error).code === "ENOSPC") return "full";
  const message = messageOf(error);
  if (/database is locked/.test(message)) return "busy";
  if (/disk is full/.test(message)) return "full";
  return /malformed|not a database/.test(message) ? "malformed" : "io";
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
