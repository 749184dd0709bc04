/** Public types of the log of an object. */
import type { Sendable } from "../api/sendable.ts";

/**
 * The history of an object: entries at the positions 0, 1, 2 and so on. Its changes are committed and undone together
 * with those of the store. Methods cannot read the entries, so these need not be in memory.
 *
 * @example
 * ```ts ignore
 * import { DefinedLogObject } from "@devts/devts/define";
 *
 * class Chat extends DefinedLogObject<string> {
 *   say(line: string): void {
 *     this.log.append(line);
 *   }
 * }
 * const chats = define.objects("chats", Chat);
 * ```
 */
export interface Log<T> {
  /** Position of the oldest entry. */
  readonly start: number;
  /** Position of the next entry. */
  readonly end: number;
  /**
   * Adds an entry, and returns its position.
   *
   * @example
   * ```ts ignore
   * console.log(this.log.append("hello"), this.log.end); // prints 0 1
   * ```
   *
   * @throws {TypeError} If the entry is `undefined`, or cannot be encoded.
   * @throws {RangeError} If the entry is too long, or the object would take more than 1 GiB on several replicas.
   */
  append(data: Sendable<T, "value">): number;
  /**
   * Deletes the entries before a position. The others keep their positions, and `trim(log.end)` deletes all.
   *
   * @example
   * ```ts ignore
   * this.log.trim(this.log.end - 1_000); // keeps the last 1,000
   * ```
   *
   * @throws {TypeError} If the position is neither an integer nor `Infinity`.
   */
  trim(before: number): void;
}

/** An entry of a log, as a reader gets it. */
export interface LogEntry<T> {
  /** Its place in the log. */
  readonly position: number;
  /** The value that was appended. */
  readonly data: T;
  /** Resumes after this entry: see {@linkcode LogReadOptions.after}. */
  readonly cursor: string;
}

/** Options of {@linkcode LogObjects.read}. */
export interface LogReadOptions {
  /**
   * Where to begin: at the oldest entry, the next new one, or a position. It is resolved when the loop starts.
   *
   * @default {"start"}
   */
  readonly from?: "start" | "end" | number | undefined;
  /**
   * Continues at a cursor, in place of `from`. Unlike a position, it notices that a deletion or a restore has
   * replaced the entries before it.
   */
  readonly after?: string | undefined;
  /**
   * With `false`, the loop ends after all entries that were appended before it began.
   *
   * @default {true}
   */
  readonly follow?: boolean | undefined;
  /** Ends the loop: it rejects with the reason of the signal. */
  readonly signal?: AbortSignal | undefined;
}
