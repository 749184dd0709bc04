/** Records calls of registers, and checks that they are linearizable. */
import { findContradiction, type TimedCall } from "../../sim/linearizable.ts";
import type { ChangeResult, Register, Registers } from "../registers.ts";

/** A call of registers. Each written value is unique. */
export interface RegisterCall extends TimedCall {
  /** The key that was read or changed. */
  readonly key: string;
  /** The change; `null` for a read. */
  readonly change: {
    readonly since: number;
    readonly value: string | null;
  } | null;
  /** Result of the call; `null` if it is unknown whether the change was made. */
  readonly result: {
    readonly isMade: boolean;
    readonly value: string | null;
    readonly version: number;
  } | null;
}

/** The value of a key, and the version of its last change. */
interface KeyState {
  readonly value: string | null;
  readonly version: number;
  /** False if `version` may be too low: nobody knows the result of the last change. */
  readonly isExact: boolean;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Records the calls of clients. */
export class RegisterHistory {
  readonly #calls = new Set<RegisterCall>();
  readonly #now: () => number;

  /** `now` returns a number that never falls. */
  constructor(now: () => number) {
    this.#now = now;
  }

  /** All calls that were made or may have been made. */
  get calls(): readonly RegisterCall[] {
    return [...this.#calls];
  }

  /** Reads a key. Resolves to `null` if the call fails. */
  async read(registers: Registers, key: string): Promise<Register | null> {
    const invoked = this.#now();
    try {
      const register = await registers.read(key);
      this.#add(key, null, invoked, { ...register, isMade: false });
      return register;
    } catch {
      return null;
    }
  }

  /** Changes a key. Resolves to `null` if the call fails. */
  async change(
    registers: Registers,
    key: string,
    since: number,
    value: string | null,
  ): Promise<ChangeResult | null> {
    const invoked = this.#now();
    const change = { since, value };
    // A call without an end, such as one of a machine that crashes, may have been made.
    const open = { key, change, result: null, invoked, returned: null };
    this.#calls.add(open);
    const bytes = value === null ? null : encoder.encode(value);
    try {
      const result = await registers.change(key, since, bytes);
      this.#calls.delete(open);
      this.#add(key, change, invoked, result);
      return result;
    } catch (error) {
      // Tests load the class of the error a second time.
      const isUnsure = error instanceof Error && "reason" in error &&
        error.reason === "unsure";
      if (!isUnsure) this.#calls.delete(open);
      return null;
    }
  }

  /** Returns the first call that no order explains, or `null`. */
  contradiction(): RegisterCall | null {
    const keys = Map.groupBy(this.#calls, ({ key }) => key);
    for (const calls of keys.values()) {
      const wrong = findContradiction(calls, modelOf(calls));
      if (wrong !== null) return wrong;
    }
    return null;
  }

  #add(
    key: string,
    change: RegisterCall["change"],
    invoked: number,
    { isMade, value, version }: ChangeResult,
  ): void {
    const text = value === null ? null : decoder.decode(value);
    const result = { isMade, value: text, version };
    this.#calls.add({ key, change, result, invoked, returned: this.#now() });
  }
}

/** Returns the model of one key, for all its calls. */
function modelOf(calls: readonly RegisterCall[]) {
  // A change without a result has the version under which others read its value.
  const versions = new Map<string, number>();
  for (const { result } of calls) {
    if (result && result.value !== null) {
      versions.set(result.value, result.version);
    }
  }
  /** Versions of successful changes, each with the one before. They come in this order. */
  const before = new Map<number, number>();
  let last = 0;
  const made = calls.flatMap(({ result }) =>
    result?.isMade ? [result.version] : []
  );
  for (const version of made.sort((a, b) => a - b)) {
    before.set(version, last);
    last = version;
  }
  return {
    initial: { value: null, version: 0, isExact: false },
    apply(state: KeyState, { change, result }: RegisterCall): KeyState | null {
      if (change === null || result && !result.isMade) {
        if (result === null || result.value !== state.value) return null;
        // A refused change names a version from before the last one.
        const isRefused = change === null || !state.isExact ||
          change.since < state.version;
        const fits = state.value === null || !state.isExact
          ? result.version >= state.version
          : result.version === state.version;
        return isRefused && fits ? state : null;
      }
      if (change.since < state.version) return null;
      const { value } = change;
      if (result) {
        const { version } = result;
        const isNext = state.version >= (before.get(version) ?? 0);
        return isNext && version > state.version && version > change.since
          ? { value, version, isExact: true }
          : null;
      }
      const version = value === null ? undefined : versions.get(value);
      return version === undefined
        ? { value, version: change.since, isExact: false }
        : { value, version, isExact: true };
    },
    idOf: ({ value, version, isExact }: KeyState) =>
      `${version} ${isExact} ${value}`,
  };
}
