/**
 * A branch of the function of `once` can outlive that function. Its statements would follow the commit or the rollback,
 * and then commit by themselves, or in the transaction of the connection's next user.
 */

/** Admits the statements of one function until the outcome of its transaction is decided. */
export class Gate {
  /** Number of statements that it has admitted. */
  admitted = 0;
  /** `true` if it admits nothing more, although the outcome is still open. */
  isFull = false;
  /** `null` until it closes. */
  outcome: "commit" | "rollback" | null = null;

  /** Returns true if a statement may be sent now. */
  admit(): boolean {
    if (this.outcome !== null || this.isFull) return false;
    this.admitted++;
    return true;
  }

  /** Sends a statement if it may be sent, and otherwise rejects. */
  pass(send: () => unknown): unknown {
    return this.admit() ? send() : Promise.reject(endedError());
  }

  close(outcome: "commit" | "rollback"): void {
    this.outcome ??= outcome;
  }
}

/** Returns the error of a statement that comes too late. */
export function endedError(): Error {
  return new Error(
    "Cannot use the transaction of once(): it has ended. Await each statement inside once()",
  );
}
