import {
  checkFeatureOptions,
  type OptionNames,
  refuseUnknown,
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

const SYNC_OPTIONS: OptionNames<SyncOptions> = { timeout: true };

/** The base class of all kinds of replicated state. */
export class Replicated implements ReplicatedState {
  readonly #replication: Replication;
  readonly #scope: Pick<Scope, "close">;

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
    checkFeatureOptions(scope, options, names);
    this.#replication = new Replication(scope, options, kind, call, isVerified);
    this.#scope = scope;
  }

  /** The replicated entries, for subclasses. */
  get replication(): Replication {
    return this.#replication;
  }

  /** @throws {TypeError} If an option of a call does not exist. */
  protected checkNames<T extends object>(
    options: T | undefined,
    names: OptionNames<T>,
  ): void {
    refuseUnknown(options, names);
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
