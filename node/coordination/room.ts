/**
 * Makes room in full registers. So what nobody needs never stands in the way of a lock or a value.
 */
import type { Clock } from "@devts/routing";
import { CoordinationError } from "./errors.ts";
import { isOfLocks, PREFIX } from "./keys.ts";
import { checkLengths, type Registers } from "./registers.ts";
import { DELETED_KEPT } from "./table.ts";

/** Time after an attempt without success until the next one, in ms. */
const RETRY_AFTER = 1_000;

/** Deletes keys that are not needed. Resolves to their number. */
export type Deletion = () => Promise<number>;

/** Makes room for all calls that wait for it at the same time. */
export class Room {
  readonly #clock: Clock;
  readonly #registers: Registers;
  readonly #delete: Deletion;
  #making: Promise<boolean> | null = null;
  #retryAt = -Infinity;

  constructor(clock: Clock, registers: Registers, deletion: Deletion) {
    this.#clock = clock;
    this.#registers = registers;
    this.#delete = deletion;
  }

  /** Makes room for a key. Resolves to true if a further call may make more. */
  make(key: string): Promise<boolean> {
    // Values that fill the registers must not keep the nodes busy, or stand in the way of locks.
    const isTooEarly = this.#clock.now() < this.#retryAt;
    if (isTooEarly && !isOfLocks(key)) return Promise.resolve(false);
    return this.#making ??= this.#make().finally(() => {
      this.#making = null;
    });
  }

  async #make(): Promise<boolean> {
    const deleted = await this.#delete();
    if (deleted === 0) this.#retryAt = this.#clock.now() + RETRY_AFTER;
    await this.#forgetDeleted();
    return deleted > 0;
  }

  /** The table keeps the last deleted keys, which may be long. Deletes short ones after them. */
  async #forgetDeleted(): Promise<void> {
    const { version } = await this.#registers.read(PREFIX.nothing);
    await Promise.all(Array.from(
      { length: DELETED_KEPT },
      (_, i) => this.#registers.change(PREFIX.nothing + i, version, null),
    ));
  }
}

/** Returns registers that call `makeRoom` when they are full, and then try again. */
export function withRoom(
  registers: Registers,
  makeRoom: Room["make"],
): Registers {
  return {
    get ready() {
      return registers.ready;
    },
    read: (key) => registers.read(key),
    ...registers.keys && {
      keys: (prefix) => registers.keys?.(prefix) ?? Promise.resolve([]),
    },
    async change(key, version, value) {
      // No room helps a value that is too long.
      checkLengths(key, value);
      for (let mayHelp = true;;) {
        try {
          return await registers.change(key, version, value);
        } catch (error) {
          // An error with a cause is of another system, in which nodes cannot make room.
          const isFull = error instanceof CoordinationError &&
            error.reason === "full" && error.cause === undefined;
          if (!isFull || !mayHelp) throw error;
          mayHelp = await makeRoom(key).catch(() => false);
        }
      }
    },
  };
}
