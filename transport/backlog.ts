import type { Connection } from "./types.ts";

/**
 * Accepted connections that wait for the caller to iterate over the listener. Their number
 * is bounded: a connection without a reserved place is refused.
 */
export class Backlog implements AsyncIterable<Connection> {
  readonly #limit: number;
  readonly #waiting: Connection[] = [];
  readonly #takers: ((connection: Connection | undefined) => void)[] = [];
  #reserved = 0;
  #closed = false;

  /**
   * @param limit Maximum number of connections that wait or have a reserved place.
   */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /** `true` if a place is free. */
  get hasRoom(): boolean {
    return !this.#closed &&
      this.#reserved + this.#waiting.length < this.#limit;
  }

  /** Reserves a place for a connection that is opening. Returns false if none is free. */
  reserve(): boolean {
    if (!this.hasRoom) return false;
    this.#reserved++;
    return true;
  }

  /** Frees a reserved place whose connection did not open. */
  release(): void {
    this.#reserved--;
  }

  /**
   * Puts a connection in its reserved place. Returns false if the backlog has been
   * closed.
   */
  fill(connection: Connection): boolean {
    this.#reserved--;
    if (this.#closed) return false;
    const taker = this.#takers.shift();
    if (taker === undefined) this.#waiting.push(connection);
    else taker(connection);
    return true;
  }

  /** Ends all iterations. Returns the connections that nobody has accepted. */
  close(): Connection[] {
    this.#closed = true;
    for (const taker of this.#takers.splice(0)) taker(undefined);
    return this.#waiting.splice(0);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Connection> {
    for (;;) {
      const connection = await this.#next();
      if (connection === undefined) return;
      yield connection;
    }
  }

  #next(): Promise<Connection | undefined> {
    const connection = this.#waiting.shift();
    if (connection !== undefined || this.#closed) {
      return Promise.resolve(connection);
    }
    return new Promise((resolve) => this.#takers.push(resolve));
  }
}
