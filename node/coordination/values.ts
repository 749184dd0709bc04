import type { Codec } from "@devts/protocol";
import type { Counts } from "./counters.ts";
import { CoordinationError } from "./errors.ts";
import { KeyedQueue } from "./keyed_queue.ts";
import type { Register, Registers } from "./registers.ts";
import type { AddOptions, SetOptions, VersionedValue } from "./types.ts";

/** Values of the application, encoded by the codec of its node. */
export class Values {
  readonly #registers: Registers;
  readonly #codec: Codec;
  readonly #prefix: string;
  readonly #counters: Counts;
  /** Updates of one key run one after the other, so that only nodes compete. */
  readonly #queue = new KeyedQueue();

  /** `prefix` separates the keys from those of other values and locks. */
  constructor(
    registers: Registers,
    codec: Codec,
    prefix: string,
    counters: Counts,
  ) {
    this.#registers = registers;
    this.#codec = codec;
    this.#prefix = prefix;
    this.#counters = counters;
  }

  async get<T>(key: string): Promise<VersionedValue<T>> {
    const register = await this.#registers.read(this.#prefix + key);
    return { value: this.#decode<T>(register), version: register.version };
  }

  set(
    key: string,
    value: unknown,
    { since }: SetOptions = {},
  ): Promise<number> {
    return this.#queue.run(key, async () => {
      const bytes = value === undefined ? null : this.#codec.encode(value);
      let version = since ??
        (await this.#registers.read(this.#prefix + key)).version;
      for (;;) {
        const now = await this.#registers.change(
          this.#prefix + key,
          version,
          bytes,
        );
        if (now.isMade) return now.version;
        this.#counters.refusedChanges++;
        if (since !== undefined) {
          throw new CoordinationError(
            "changed",
            `Cannot set "${key}": it has changed since version ${since}`,
          );
        }
        version = now.version;
      }
    });
  }

  /** Replaces a value. If `change` returns `undefined`, leaves it as it is. */
  update<T, R extends T | undefined>(
    key: string,
    change: (value: T | undefined) => R,
  ): Promise<R> {
    return this.#queue.run(key, async () => {
      let now = await this.#registers.read(this.#prefix + key);
      for (;;) {
        const value = change(this.#decode<T>(now));
        if (value === undefined) return value;
        const bytes = this.#codec.encode(value);
        const result = await this.#registers.change(
          this.#prefix + key,
          now.version,
          bytes,
        );
        if (result.isMade) return value;
        this.#counters.refusedChanges++;
        now = result;
      }
    });
  }

  async add(
    key: string,
    by: number,
    { min = -Infinity, max = Infinity }: AddOptions = {},
  ): Promise<number | null> {
    if (typeof by !== "number") {
      throw new TypeError(`Cannot add "${by}" to "${key}": it is no number`);
    }
    const sum = await this.update<unknown, number | undefined>(key, (value) => {
      if (value !== undefined && typeof value !== "number") {
        throw new TypeError(`Cannot add to "${key}": its value is no number`);
      }
      const sum = (value ?? 0) + by;
      return sum >= min && sum <= max ? sum : undefined;
    });
    return sum ?? null;
  }

  #decode<T>({ value }: Register): T | undefined {
    // The caller names the type, as for the events of a node without a contract.
    return value === null ? undefined : this.#codec.decode(value) as T;
  }
}
