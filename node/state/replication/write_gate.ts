import { reasonOf } from "../../errors.ts";
import type { ClockGuard } from "./clock_guard.ts";
import { type Call, checkOptions, type WriteSupport } from "../validation.ts";
import { WriteError } from "../errors.ts";
import type { Durability, WriteOptions } from "../types.ts";

/** Maximum number of writes that wait for the storage at the same time. */
export const MAX_WAITING = 65_536;
/** The result of all writes that need not wait: a promise for each would cost more. */
export const SETTLED: Promise<void> = Promise.resolve();

/** Options of {@linkcode WriteGate}. */
export interface WriteGateOptions {
  readonly support: WriteSupport;
  readonly clocks: ClockGuard;
  readonly call: Call;
}

/** Decides whether a write is made, waits or is refused. */
export class WriteGate {
  /** `true` while the storage is being read: writes wait. */
  isLoading = false;
  /** Resolves once the storage has been read; rejects if it cannot be. */
  loaded: Promise<void> = SETTLED;
  /** `true` after the end of the state. */
  isClosed = false;
  /** Why the storage fails, or `null`. */
  storageError: unknown = null;
  readonly #options: WriteGateOptions;
  readonly #clocks: ClockGuard;
  /** Number of calls that wait in `onceReady`. */
  #waiting = 0;

  constructor(options: WriteGateOptions) {
    this.#options = options;
    this.#clocks = options.clocks;
  }

  /** Number of writes that can be neither made nor refused yet. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Returns true if a write can be neither made nor refused yet. */
  mustWait(): boolean {
    return this.isLoading || this.#clocks.refresh();
  }

  /** Calls a function once writes need not wait any more. */
  onceReady(work: () => Promise<void>): Promise<void> {
    if (!this.mustWait()) return work();
    if (this.#waiting >= MAX_WAITING) return this.refuseSurplus();
    this.#waiting++;
    const ready = this.isLoading
      ? this.loaded.catch(() => {})
      : this.#clocks.comparison;
    return allowUnawaited(
      Promise.resolve(ready).then(() => {
        this.#waiting--;
        return this.onceReady(work);
      }),
    );
  }

  /** Rejects a write because too many wait already. */
  refuseSurplus(): Promise<never> {
    const { name } = this.#options.support;
    const message =
      `Cannot write to "${name}": ${MAX_WAITING} writes wait for its storage`;
    return allowUnawaited(Promise.reject(new WriteError("storage", message)));
  }

  /**
   * Returns why a write is refused now, or `null`.
   *
   * @throws {RangeError} If the timeout is out of range.
   * @throws {TypeError} If the state does not support the durability.
   */
  refusal(
    key: string,
    isDelete: boolean,
    durability: Durability,
    options: WriteOptions | undefined,
  ): WriteError | null {
    const { call, support } = this.#options;
    if (this.#clocks.refusal !== null) {
      return this.#refuse("clock", key, isDelete, this.#clocks.refusal);
    }
    if (this.isClosed) {
      const why = `"${support.name}" has ended`;
      return this.#refuse("closed", key, isDelete, why);
    }
    if (this.storageError !== null) {
      const cause = this.storageError;
      return this.#refuse("storage", key, isDelete, reasonOf(cause), cause);
    }
    const isPlain = options?.timeout === undefined &&
      this.#supports(durability);
    if (!isPlain) {
      checkOptions(call(key, isDelete), durability, options, support);
    }
    return null;
  }

  #refuse(
    reason: WriteError["reason"],
    key: string,
    isDelete: boolean,
    why: string,
    cause?: unknown,
  ): WriteError {
    const message = `Cannot ${this.#options.call(key, isDelete)}: ${why}`;
    return new WriteError(reason, message, { cause });
  }

  /** Returns true if the state supports a durability. */
  #supports(durability: Durability): boolean {
    const { hasStorage, replicas } = this.#options.support;
    if (durability === "fsync") return hasStorage;
    if (durability === "memory" || durability === "members") return true;
    return (durability === "quorum" || durability === "all") && replicas > 0;
  }
}

/** Returns the promise. If it rejects and nothing awaits it, the process does not end. */
export function allowUnawaited<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}
