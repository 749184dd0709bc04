/** Errors of SQLite, as kinds of failure of a storage. */
import type { StorageFailure } from "./types.ts";

/** A failure as the worker sends it to the other thread. */
export interface Failure {
  readonly failure: StorageFailure;
  readonly message: string;
}

/** A failure with its kind, which an answer can carry to the other thread. */
export class Refusal extends Error {
  readonly failure: StorageFailure;

  constructor(failure: StorageFailure, message: string) {
    super(message);
    this.failure = failure;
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
  if (error instanceof Refusal) {
    return { failure: error.failure, message: error.message };
  }
  const failure = failureOf(error);
  return { failure, message: failure === "busy" ? IN_USE : messageOf(error) };
}

/** Returns the kind of an error of SQLite. Errors of `exec` only have a message. */
export function failureOf(error: unknown): StorageFailure {
  const code = error instanceof Error && "errcode" in error
    ? Number(error.errcode) & 0xff
    : 0;
  const known = FAILURES[code];
  if (known) return known;
  const message = messageOf(error);
  if (/database is locked/.test(message)) return "busy";
  if (/disk is full/.test(message)) return "full";
  return /malformed|not a database/.test(message) ? "malformed" : "io";
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
