/** A backlog whose work takes turns, so that no more than its window is under way. */
import { Fifo } from "../../common/fifo.ts";
import { Backlog } from "./backlog.ts";

/** Time by which work must be late to count as stuck, and the interval of probes, in ms. */
const STUCK = 500;
const PROBE = 100;

/** The work for one destination. Each item has the amount 1, and takes a **slot** while it is under way. */
export class PacedBacklog extends Backlog {
  readonly #turns = new Fifo<() => void>();
  readonly #urgentTurns = new Fifo<() => void>();
  #slots = 0;
  #isWaking = false;
  /** The latest start of work that was answered, and the time of the last probe, in ms. */
  #answeredStart = -Infinity;
  #probedAt = -Infinity;

  /** `true` if new work may take a slot at once. */
  get isOpen(): boolean {
    return this.#slots < this.window && this.turns === 0;
  }

  /** `true` if nothing waits, or is under way. */
  get isEmpty(): boolean {
    return this.size + this.#slots + this.turns === 0;
  }

  /** `true` if half of the slots are taken. */
  get isCrowded(): boolean {
    return 2 * this.#slots >= this.window;
  }

  /** Number of turns that wait. */
  get turns(): number {
    return this.#turns.size + this.#urgentTurns.size;
  }

  takeSlot(): void {
    this.#slots++;
  }

  freeSlot(): void {
    this.#slots--;
    if (this.#isWaking || this.turns === 0) return;
    // All answers of a message come first, so the next calls leave together.
    this.#isWaking = true;
    queueMicrotask(this.#wake);
  }

  /** Notes an answer to work that has started at a time, in ms. */
  answered(start: number): void {
    if (start > this.#answeredStart) this.#answeredStart = start;
  }

  /**
   * Returns true if work that has started at a time should free its slot. If much later work was answered, it waits for
   * something of its own, such as the replicas of its key. If none was, a few **probes** find that out.
   */
  isStuck(start: number, now: number): boolean {
    if (start + STUCK < this.#answeredStart) return true;
    const isProbe = start + STUCK < now && this.#probedAt + PROBE <= now;
    if (isProbe) this.#probedAt = now;
    return isProbe;
  }

  /**
   * Calls back once a slot is free, after all that waited before. Call it only while the backlog is not open.
   *
   * @param isUrgent Lets it pass those that are not.
   */
  wait(turn: () => void, isUrgent = false): void {
    (isUrgent ? this.#urgentTurns : this.#turns).push(turn);
  }

  /**
   * Runs work in its turn. Ask for a `refusal` first.
   *
   * @param check Throws if the caller has gone by then. The work then does not start.
   */
  async run<T>(work: () => Promise<T>, check: () => void): Promise<T> {
    let isDone = false;
    this.add(1);
    this.admission.gate.hold(0);
    try {
      if (this.isOpen) this.takeSlot();
      else {
        await new Promise<void>((resolve) =>
          this.wait(() => resolve(this.takeSlot()))
        );
      }
      check();
      const result = await work();
      isDone = true;
      return result;
    } finally {
      this.admission.gate.free(0);
      this.remove(1, isDone);
      this.freeSlot();
    }
  }

  readonly #wake = (): void => {
    try {
      while (this.#slots < this.window && this.turns > 0) {
        (this.#urgentTurns.shift() ?? this.#turns.shift())?.();
      }
    } finally {
      this.#isWaking = false;
    }
  };
}
