/**
 * Lets each of many busy sockets be read and written.
 *
 * Deno completes at most 128 operations of sockets in a turn of its event loop, and prefers those
 * that have just started. If more sockets than that are busy all the time, it never reads some of
 * them. So only some operations start in each turn, and the others wait in line.
 */

/**
 * Number of open sockets from which they take turns, and of reads and of writes that may start in
 * one turn of the event loop.
 */
const MAX_STARTS = 64;

/** Calls back after the event loop has looked for input. */
type NextTurn = (callback: () => void) => void;

/** The open sockets of a process. */
export class FairSockets {
  readonly #max: number;
  readonly #reads: Line;
  /** Writes have a line of their own, as most reads wait for data that may never come. */
  readonly #writes: Line;
  #open = 0;

  /** `max` takes the place of 64. */
  constructor(max: number, nextTurn: NextTurn) {
    this.#max = max;
    this.#reads = new Line(max, nextTurn);
    this.#writes = new Line(max, nextTurn);
  }

  /** Adds an open socket. Call the returned function once it is closed. */
  open(): () => void {
    this.#open++;
    let isOpen = true;
    return () => {
      if (isOpen) this.#open--;
      isOpen = false;
    };
  }

  /** Returns `null` if a read may start now, or else a promise that resolves when it may. */
  turnToRead(): Promise<void> | null {
    return this.#open <= this.#max ? null : this.#reads.enter();
  }

  /** The same for a write. */
  turnToWrite(): Promise<void> | null {
    return this.#open <= this.#max ? null : this.#writes.enter();
  }
}

/** Operations of one kind. */
class Line {
  readonly #max: number;
  readonly #nextTurn: NextTurn;
  /** Number of operations that have started in this turn. */
  #started = 0;
  #isPlanned = false;
  readonly #waiting: (() => void)[] = [];

  constructor(max: number, nextTurn: NextTurn) {
    this.#max = max;
    this.#nextTurn = nextTurn;
  }

  enter(): Promise<void> | null {
    if (!this.#isPlanned) this.#plan();
    if (this.#started < this.#max) {
      this.#started++;
      return null;
    }
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #plan(): void {
    this.#isPlanned = true;
    this.#nextTurn(() => {
      const starting = this.#waiting.splice(0, this.#max);
      this.#started = starting.length;
      this.#isPlanned = false;
      if (starting.length > 0) this.#plan();
      for (const start of starting) start();
    });
  }
}

/** The sockets of this process; `null` in Node.js and Bun, which serve all of them. */
export const fairSockets: FairSockets | null = typeof Deno === "undefined"
  ? null
  // After `setImmediate`, Deno may not have looked for input.
  : new FairSockets(MAX_STARTS, (callback) => void setTimeout(callback, 0));
