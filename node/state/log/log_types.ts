/** Types of what a log returns. */

/** An entry of a log. */
export interface LogEntry<T> {
  /** Its id, which is greater for a later entry, and equal on all nodes. */
  readonly id: string;
  /** The appended value. */
  readonly value: T;
}

/** Iterates over the entries of a log, and waits for further ones. */
export interface LogReader<T> extends AsyncIterableIterator<LogEntry<T>> {
  /** The position after the last entry that it has returned. */
  readonly cursor: string;
}
