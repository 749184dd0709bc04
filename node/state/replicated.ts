import {
  type OptionNames,
  warnOfOptions,
  warnOfUnknown,
} from "../behaviours/option_names.ts";
import type { Scope } from "../behaviours/scope.ts";
import { atCall } from "../errors.ts";
import { type Call, STATE_OPTIONS } from "./validation.ts";
import { Replication } from "./replication/replication.ts";
import type { StateKind } from "./wire/state_messages.ts";
import type {
  ReplicatedState,
  StateCounters,
  StateOptions,
  SyncOptions,
} from "./types.ts";

/** Number of calls whose options are all checked. After that, one in `SAMPLED` is, as loops have to be fast. */
const CHECKED = 1_000;
const SAMPLED = 16;
const SYNC_OPTIONS: OptionNames<SyncOptions> = { timeout: true };

/** The base class of all kinds of replicated state. */
export class Replicated implements ReplicatedState {
  readonly #replication: Replication;
  readonly #scope: Pick<Scope, "close" | "logger">;
  /** Number of calls with options. */
  #calls = 0;

  /**
   * @param kind Nodes with another kind under the same name share nothing with this one.
   * @param call Names the call of the program, for error messages.
   * @param isVerified True if nodes that know the same writes must hold the same entries.
   * @param names The names of all options.
   */
  constructor(
    scope: Scope,
    options: StateOptions,
    kind: StateKind,
    call?: Call,
    isVerified?: boolean,
    names: OptionNames<StateOptions> = STATE_OPTIONS,
  ) {
    warnOfOptions(scope, options, names);
    this.#replication = new Replication(scope, options, kind, call, isVerified);
    this.#scope = scope;
  }

  /** The replicated entries, for subclasses. */
  get replication(): Replication {
    return this.#replication;
  }

  /** Logs a warning for options of a call that have no effect. */
  protected checkNames<T extends object>(
    options: T | undefined,
    names: OptionNames<T>,
  ): void {
    if (options === undefined) return;
    if (++this.#calls > CHECKED && this.#calls % SAMPLED !== 0) return;
    warnOfUnknown(this.#scope.logger, options, names);
  }

  get ready(): Promise<void> {
    return this.#replication.ready;
  }

  get counters(): StateCounters {
    return this.#replication.counters;
  }

  get isStale(): boolean {
    return this.#replication.isStale || this.#replication.isIsolated;
  }

  sync(options?: SyncOptions): Promise<void> {
    try {
      this.checkNames(options, SYNC_OPTIONS);
      return this.#replication.sync(options);
    } catch (error) {
      throw atCall(error, Replicated.prototype.sync);
    }
  }

  hash(): string {
    const { low, high } = this.#replication.store.entries.digest();
    return hex(high) + hex(low);
  }

  close(): Promise<void> {
    return this.#scope.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** @throws {TypeError} If a program in JavaScript passes a key first, or nothing. */
export function checkWatcher(
  callback: unknown,
  method: (...args: never[]) => unknown,
): void {
  if (typeof callback === "function") return;
  const text =
    "Cannot watch: pass a function first, and for one key of a map { key } after it";
  throw atCall(new TypeError(text), method);
}

function hex(number: number): string {
  return number.toString(16).padStart(8, "0");
}
