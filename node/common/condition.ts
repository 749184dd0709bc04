/** Lets tasks wait for a change of state without polling. Whoever changes the state calls `notify`. */
export class Condition {
  readonly #signal: AbortSignal;
  #next: PromiseWithResolvers<void> | null = null;

  /** All waits end when `signal` aborts. */
  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener("abort", () => this.notify(), { once: true });
  }

  /** Wakes all tasks that wait. */
  notify(): void {
    this.#next?.resolve();
    this.#next = null;
  }

  /** Resolves at the next `notify`. */
  next(): Promise<void> {
    if (this.#signal.aborted) return Promise.resolve();
    return (this.#next ??= Promise.withResolvers()).promise;
  }

  /** Resolves once `isMet` returns true. */
  async until(isMet: () => boolean): Promise<void> {
    while (!this.#signal.aborted && !isMet()) await this.next();
  }
}
