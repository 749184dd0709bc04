/**
 * Finds values that the application has changed in place. Other nodes never get such a change, and anti-entropy
 * compares only versions. The values cannot be frozen, as an application may change one and then set it again.
 */
import type { Scope } from "../../behaviours/scope.ts";
import { isSameBytes } from "../../wire/buffers.ts";
import { shown } from "../validation.ts";

/** Maximum number of reads that are sampled between two checks, and the size of their values, in bytes. */
const MAX_READS = 64;
const MAX_BYTES = 65_536;

interface Sample {
  readonly key: string;
  /** The value as it was encoded at its first read. */
  readonly bytes: Uint8Array;
  /** `true` once it has seen a check. The application has until the next one to set it. */
  isOld: boolean;
}

/** Some of the values that the application has read lately. It warns once. */
export class ValueSamples {
  readonly #scope: Pick<Scope, "codec" | "logger">;
  readonly #latest: (key: string) => unknown;
  readonly #samples = new Map<object, Sample>();
  #readsLeft = MAX_READS;
  #bytesLeft = MAX_BYTES;
  #hasWarned = false;

  /** `latest` returns the value of a key, also if its write waits for the storage. */
  constructor(
    scope: Pick<Scope, "codec" | "logger">,
    latest: (key: string) => unknown,
  ) {
    this.#scope = scope;
    this.#latest = latest;
  }

  /** Notes that the application gets the value of a key, and returns that value. */
  read<V>(key: string, value: V): V {
    if (typeof value === "object" && value !== null && this.#readsLeft > 0) {
      this.#add(key, value);
    }
    return value;
  }

  /** Warns if a value from before the last check has changed, and was not set again. */
  check(): void {
    for (const [value, sample] of this.#samples) {
      const { key, bytes, isOld } = sample;
      sample.isOld = true;
      if (!isOld) continue;
      this.#samples.delete(value);
      if (this.#hasWarned || this.#latest(key) !== value) continue;
      const now = this.#encode(value);
      if (now && isSameBytes(now, bytes)) continue;
      this.#hasWarned = true;
      this.#scope.logger.warn(
        `the value of "${
          shown(key)
        }" was changed in place, which other nodes do not get. Set a new value instead, as in set(key, [...list, item])`,
      );
    }
    this.#readsLeft = this.#hasWarned ? 0 : MAX_READS;
    this.#bytesLeft = MAX_BYTES;
  }

  #add(key: string, value: object): void {
    this.#readsLeft--;
    const bytes = this.#samples.has(value) ? null : this.#encode(value);
    if (!bytes) return;
    this.#samples.set(value, {
      key,
      bytes: new Uint8Array(bytes),
      isOld: false,
    });
    if ((this.#bytesLeft -= bytes.length) <= 0) this.#readsLeft = 0;
  }

  /** Returns `null` if the codec refuses the value. */
  #encode(value: object): Uint8Array | null {
    try {
      return this.#scope.codec.encode(value);
    } catch {
      return null;
    }
  }
}
