/** Work that a behaviour does without an event, such as that of a leader. `drain` waits for it. */
export class BackgroundWork {
  readonly #running = new Set<Promise<unknown>>();

  get isRunning(): boolean {
    return this.#running.size > 0;
  }

  /** Lets `drain` wait for a promise, which this method returns. */
  hold<T>(work: Promise<T>): Promise<T> {
    this.#running.add(work);
    const end = (): void => void this.#running.delete(work);
    work.then(end, end);
    return work;
  }

  /** Resolves when all work has ended that runs now. */
  async ended(): Promise<void> {
    await Promise.allSettled([...this.#running]);
  }
}
