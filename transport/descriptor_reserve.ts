/**
 * Number of descriptors that stay free for dialling and for files after the process ran
 * out.
 */
const SIZE = 16;
/** Duration of the reserve in ms: later, more descriptors may be available. */
const TIME = 60_000;

/**
 * Limits the connections of a listener once the process has run out of file descriptors.
 * For a while, the listener then accepts 16 fewer than it held at that moment, so that a
 * flood of connections does not keep the node from dialling. The limit of the process
 * cannot be read without permissions, so it has to be hit first.
 */
export class DescriptorReserve {
  #held = 0;
  #most = Infinity;
  #until = 0;

  /** Returns true if one more connection would use the reserve. */
  isFull(now: number): boolean {
    return this.#held >= this.#most && now < this.#until;
  }

  /** Counts one more connection. Call the result when it has ended. */
  hold(): () => void {
    let isHeld = true;
    this.#held++;
    return () => {
      if (isHeld) this.#held--;
      isHeld = false;
    };
  }

  /** Handles a failed `accept`. Only a lack of descriptors starts the reserve. */
  failed(error: unknown, now: number): void {
    if (!isOutOfDescriptors(error)) return;
    this.#most = Math.max(1, this.#held - SIZE);
    this.#until = now + TIME;
  }
}

function isOutOfDescriptors(error: unknown): boolean {
  return error instanceof Error && "code" in error &&
    (error.code === "EMFILE" || error.code === "ENFILE");
}
