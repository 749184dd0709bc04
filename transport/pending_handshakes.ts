/** Minimum time for a handshake before a newer connection may replace it, in ms. */
const GRACE = 500;

/**
 * Accepted connections that have not finished their handshake, in a bounded number. When
 * it is full, the oldest one makes room, so that clients that stall cannot block others
 * for long.
 */
export class PendingHandshakes<T> {
  readonly #limit: number;
  readonly #close: (pending: T) => void;
  /** Start of each handshake in ms, oldest first. */
  readonly #since = new Map<T, number>();

  /**
   * @param limit Maximum number of handshakes at a time.
   * @param close Closes a connection that has to make room.
   */
  constructor(limit: number, close: (pending: T) => void) {
    this.#limit = limit;
    this.#close = close;
  }

  get size(): number {
    return this.#since.size;
  }

  get isFull(): boolean {
    return this.#since.size >= this.#limit;
  }

  /** Adds a connection that started its handshake at `now`, in ms. */
  add(pending: T, now: number): void {
    this.#since.set(pending, now);
  }

  /**
   * Removes a connection that has ended or finished. Returns false if it was not pending.
   */
  delete(pending: T): boolean {
    return this.#since.delete(pending);
  }

  /**
   * Closes the oldest connection. Returns false if there is none, or if it has time left.
   */
  closeOldest(now: number): boolean {
    for (const [pending, since] of this.#since) {
      if (now - since < GRACE) return false;
      this.#end(pending);
      return true;
    }
    return false;
  }

  closeAll(): void {
    for (const pending of this.#since.keys()) this.#end(pending);
  }

  #end(pending: T): void {
    this.#close(pending);
    this.#since.delete(pending);
  }
}
