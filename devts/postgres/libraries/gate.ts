/**
 * A branch of the function of `once` can outlive that function. Its statements would follow the commit or the rollback,
 * and then commit by themselves, or in the transaction of the connection's next user.
 */
import { propertiesOf } from "@devts/node/internal";

/** The errors of statements that have failed behind a closed gate. */
const gates = new WeakMap<object, Gate>();

/** Returns the gate of such an error, or of an error of an ORM that has it as its cause. */
export function gateOf(thrown: unknown): Gate | undefined {
  if (!(thrown instanceof Error)) return undefined;
  // Sequelize names the cause `original`.
  const { cause, original } = propertiesOf(thrown);
  return gates.get(thrown) ?? gates.get(propertiesOf(cause ?? original));
}

/** Admits the statements of one function until the outcome of its transaction is decided. */
export class Gate {
  /** Number of statements that it has admitted. */
  admitted = 0;
  /** `true` if it admits nothing more, although the outcome is still open. */
  isFull = false;
  /** `true` if it has refused a statement for that reason. */
  hasOverflowed = false;
  /** `null` until it closes. */
  outcome: "commit" | "rollback" | null = null;
  /** Is called at the rollback, and for each refusal, which can also follow a commit. */
  onAbandoned: (() => void) | null = null;
  /** Between the function's success and the commit: returns true if the running code is a wrapper of the transaction. */
  isWrapper: (() => boolean) | null = null;
  /** Is called before Prisma runs an operation of the function in another transaction. It throws to refuse that. */
  beforeOutside: (() => void) | null = null;
  /** Is called when the function begins another transaction of postgres.js 4, which devts cannot refuse. */
  onBegin: (() => void) | null = null;
  /** Is called when the function starts a statement of Knex after it has returned. */
  onLate: (() => void) | null = null;
  #onRollback: Set<() => void> | null = null;

  /** `true` if it admits no statement of the function any more. */
  get isClosed(): boolean {
    return this.outcome !== null || this.isFull;
  }

  /** Returns true if a statement may be sent now. */
  admit(): boolean {
    this.hasOverflowed ||= this.isFull;
    if (this.isClosed && !this.isWrapper?.()) return false;
    this.admitted++;
    return true;
  }

  /** Sends a statement if it may be sent, and otherwise rejects. */
  pass(send: () => unknown): unknown {
    return this.admit() ? send() : this.refuse();
  }

  close(outcome: "commit" | "rollback"): void {
    this.isWrapper = null;
    if (this.outcome !== null) return;
    this.outcome = outcome;
    if (outcome === "commit") return;
    this.onAbandoned?.();
    this.#onRollback?.forEach((call) => call());
  }

  /** Returns the result of a statement that was not admitted. */
  refuse(): Promise<never> {
    return this.handledAfterRollback(Promise.reject(this.refusal()));
  }

  /** Returns the error for such a statement. */
  refusal(): Error {
    const error = endedError();
    this.onAbandoned?.();
    this.noteFailure(error);
    return error;
  }

  /** Notes the error of a statement, for {@linkcode gateOf}. */
  noteFailure(error: unknown): void {
    if (this.outcome !== null && error instanceof Error) gates.set(error, this);
  }

  /** Keeps a statement from ending the process if the rollback fails it before the function awaits it. */
  handledAfterRollback<T>(statement: Promise<T>): Promise<T> {
    const result: Promise<T> = statement.catch((error) => {
      this.noteFailure(error);
      if (this.outcome === "rollback") result.catch(() => {});
      throw error;
    });
    return result;
  }

  /** Calls back once the outcome is a rollback. Returns a function that removes the callback. */
  onRollback(callback: () => void): () => void {
    if (this.outcome === "rollback") callback();
    else (this.#onRollback ??= new Set()).add(callback);
    return () => this.#onRollback?.delete(callback);
  }

  /** Reads a cursor, and closes it before the rollback. An open one blocks its connection, and cannot be cancelled. */
  async *read(
    cursor: unknown,
    closed = (): void => {},
  ): AsyncGenerator<unknown> {
    // A generator puts off its `return` until the current read has ended.
    const rows = (async function* () {
      // Any other value throws here, as it would in the function.
      yield* cursor as AsyncIterable<unknown>;
    })();
    const forget = this.onRollback(() => rows.return().then(closed, closed));
    try {
      yield* rows;
    } finally {
      forget();
    }
    if (this.outcome === "rollback") throw this.refusal();
  }
}

/** Returns the error of a statement that comes too late. */
export function endedError(): Error {
  return new Error(
    "Cannot use the transaction of once(): it has ended. Await each statement inside once()",
  );
}
