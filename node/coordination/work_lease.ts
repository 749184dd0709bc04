import { checkedSignal, type Lease } from "./locks.ts";

/**
 * The lease of a job or a leader. It also ends when its node drains, or when a signal of the
 * application aborts.
 */
export class WorkLease implements Lease {
  readonly signal: AbortSignal;
  readonly #lease: Lease;
  readonly #abort = new AbortController();
  /** The signals that end the lease, unless it has ended. */
  #sources: readonly AbortSignal[];
  readonly #listeners = new Set<unknown>();
  #hasNoticed = false;
  readonly #follow = (): void => {
    const source = this.#sources.find(({ aborted }) => aborted);
    if (!source) return;
    this.end();
    if (this.#listeners.size > 0 || this.signal.onabort) {
      this.#hasNoticed = true;
    }
    this.#abort.abort(source.reason);
  };

  /** `ends` may live longer: call `end` after the work. */
  constructor(lease: Lease, ends: readonly (AbortSignal | undefined)[]) {
    this.#lease = lease;
    this.signal = this.#observed(this.#abort.signal);
    this.#sources = [lease.signal, ...ends].filter((one) => one !== undefined);
    // Node.js keeps a signal of `AbortSignal.any` with listeners as long as its sources.
    for (const source of this.#sources) {
      source.addEventListener("abort", this.#follow);
    }
    this.#follow();
  }

  get token(): number {
    return this.#lease.token;
  }

  get isHeld(): boolean {
    return this.#lease.isHeld;
  }

  /**
   * `true` if the work has learned from `signal` that it must stop: it has read `aborted`, or has
   * listened. A job that returns without that has done all its work.
   */
  get hasNoticed(): boolean {
    return this.#hasNoticed;
  }

  /** Stops listening to the signals that end the lease. */
  end(): void {
    for (const source of this.#sources) {
      source.removeEventListener("abort", this.#follow);
    }
    this.#sources = [];
  }

  #observed(signal: AbortSignal): AbortSignal {
    const add = signal.addEventListener.bind(signal);
    const remove = signal.removeEventListener.bind(signal);
    checkedSignal(signal, this.#follow, () => {
      this.#hasNoticed = true;
    });
    return Object.defineProperties(signal, {
      addEventListener: {
        value: (...args: Parameters<typeof add>): void => {
          if (args[0] === "abort") this.#listeners.add(args[1]);
          add(...args);
        },
      },
      removeEventListener: {
        value: (...args: Parameters<typeof remove>): void => {
          this.#listeners.delete(args[1]);
          remove(...args);
        },
      },
    });
  }
}
