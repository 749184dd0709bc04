/** A commit that waits for the one before. */
interface WaitingCommit<T> extends PromiseWithResolvers<void> {
  readonly commit: T;
}

/** Makes one commit at a time. Those that wait meanwhile are made together. */
export class CommitQueue<T> {
  readonly #store: (commits: readonly T[]) => Promise<unknown>;
  #waiting: WaitingCommit<T>[] = [];
  #current: WaitingCommit<T>[] = [];
  #running: Promise<void> | null = null;

  constructor(store: (commits: readonly T[]) => Promise<unknown>) {
    this.#store = store;
  }

  /** Resolves once a commit is made. */
  add(commit: T): Promise<void> {
    const waiting = { commit, ...Promise.withResolvers<void>() };
    this.#waiting.push(waiting);
    this.#running ??= this.#run();
    return waiting.promise;
  }

  /** Resolves once all commits are made, or have failed. */
  async settled(): Promise<void> {
    await this.#running;
  }

  /** Rejects some of the commits that are being made or that wait. The others go on. */
  fail(matches: (commit: T) => boolean, error: unknown): void {
    for (const { commit, reject } of [...this.#current, ...this.#waiting]) {
      if (matches(commit)) reject(error);
    }
    this.#waiting = this.#waiting.filter(({ commit }) => !matches(commit));
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) {
      const waiting = this.#current = this.#waiting;
      this.#waiting = [];
      try {
        await this.#store(waiting.map(({ commit }) => commit));
        for (const { resolve } of waiting) resolve();
      } catch (error) {
        // Later commits may rely on this one, so they fail, too.
        for (const { reject } of [...waiting, ...this.#waiting.splice(0)]) {
          reject(error);
        }
      }
    }
    this.#current = [];
    this.#running = null;
  }
}
