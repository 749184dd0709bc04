/**
 * All registers in one table, which has one version. A change names a version since which its
 * key must not have changed, so it can be made only once, however often it is sent.
 */
import { CoordinationError } from "./errors.ts";
import type { TableContents } from "./wire/register_table.ts";
import { isOfLocks, PREFIX } from "./keys.ts";
import {
  byteLengthOf,
  type ChangeResult,
  checkLengths,
  type Register,
} from "./registers.ts";

/** Maximum length of an encoded table, in bytes. */
export const MAX_TABLE = 262_144;
/** Room that is kept for locks and sessions, in bytes. */
const LOCK_ROOM = 32_768;
/** Further room that the names of jobs leave for values, in bytes: they stay for weeks, and cannot be deleted. */
const VALUE_ROOM = 32_768;
/** Number of deleted keys whose versions are kept one by one. */
export const DELETED_KEPT = 64;
/** Number of changes whose tags are kept, to recognize retries. */
const TAGS_KEPT = 1_024;
/** Length of an encoded key without its text and value, in bytes. */
const KEY_OVERHEAD = 14;
/** Length of the encoded versions and tags, in bytes. */
const TABLE_OVERHEAD = 22 + 6 * TAGS_KEPT;

/** A change of one key. */
export interface Change {
  readonly key: string;
  /** The version since which the key must not have changed. */
  readonly since: number;
  /** The new value; `null` deletes the key. */
  readonly value: Uint8Array | null;
  /** A random number below 2^48 that is the same in all retries. */
  readonly tag: number;
  /** `true` if it was sent before, and may have been made. */
  readonly isRetry: boolean;
}

/**
 * Creates a change that has not been sent yet. Copies the value, as the caller may reuse its buffer.
 *
 * @throws {CoordinationError} If the key or the value is too long.
 */
export function newChange(
  key: string,
  since: number,
  value: Uint8Array | null,
  tag: number,
): Change {
  checkLengths(key, value);
  return { key, since, value: value?.slice() ?? null, tag, isRetry: false };
}

/** Why a change has no result. */
export type NoResult = "unsure" | "full";

/** The registers. A refused change leaves them as they are. */
export class Table {
  /** Version of the last change of any key. Each change adds 1. */
  #version: number;
  /** No key that is in none of the two maps has changed since this version. */
  #forgotten: number;
  readonly #keys = new Map<string, { value: Uint8Array; version: number }>();
  /** Versions of deletions, the oldest first. */
  readonly #deleted = new Map<string, number>();
  /** Tags of the last changes, the oldest first. */
  readonly #tags: number[] = [];
  #size = TABLE_OVERHEAD;
  /** Length of the encoded locks and sessions. */
  #lockSize = 0;

  /** Creates an empty table. The versions of changes are above `version`. */
  constructor(version: number) {
    this.#version = version;
    this.#forgotten = version;
  }

  /** Creates a table with these contents. */
  static of(contents: TableContents): Table {
    const table = new Table(contents.version);
    table.#forgotten = contents.forgotten;
    table.#tags.push(...contents.tags);
    for (const [key, version] of contents.deleted) {
      table.#deleted.set(key, version);
      table.#grow(key, sizeOf(key, null));
    }
    for (const [key, { value, version }] of contents.keys) {
      table.#keys.set(key, { value, version });
      table.#grow(key, sizeOf(key, value));
    }
    return table;
  }

  /** The contents, until the next change. */
  get contents(): TableContents {
    return {
      version: this.#version,
      forgotten: this.#forgotten,
      tags: this.#tags,
      deleted: this.#deleted,
      keys: this.#keys,
    };
  }

  /** Maximum length of the encoded table, in bytes. */
  get size(): number {
    return this.#size;
  }

  /** Returns the value of a key. A key without a value has not changed since now. */
  get(key: string): Register {
    return this.#keys.get(key) ?? { value: null, version: this.#version };
  }

  /** Returns the keys that begin with a prefix and have a value. */
  keys(prefix: string): string[] {
    return [...this.#keys.keys()].filter((key) => key.startsWith(prefix));
  }

  /** Makes a change, unless its key has changed. */
  change(change: Change): ChangeResult | NoResult {
    const { key, since, value, tag } = change;
    const last = this.#keys.get(key)?.version ?? this.#deleted.get(key) ??
      this.#forgotten;
    if (last > since) return this.#resultOf(change);
    // Another founding gave this version.
    if (since > this.#version) return { ...this.get(key), isMade: false };
    const growth = sizeOf(key, value) - this.#sizeOf(key);
    if (value !== null && !this.#hasRoom(key, growth)) return "full";
    this.#grow(key, growth);
    this.#version++;
    this.#tags.push(tag);
    if (this.#tags.length > TAGS_KEPT) this.#tags.shift();
    this.#keys.delete(key);
    this.#deleted.delete(key);
    if (value === null) this.#deleted.set(key, this.#version);
    else this.#keys.set(key, { value, version: this.#version });
    this.#forgetDeleted();
    return { isMade: true, value, version: this.#version };
  }

  /** Lets the versions of later changes be above this one. */
  raise(version: number): void {
    this.#version = Math.max(version, this.#version);
    this.#tags.length = 0;
  }

  /**
   * Raises the versions of all keys to this one or a higher one, after later changes were lost. A node
   * that has read one of those changes has to read again before it can write.
   */
  renew(version: number): void {
    this.raise(Math.max(version, this.#version + 1));
    this.#forgotten = this.#version;
    for (const key of this.#deleted.keys()) this.#grow(key, -sizeOf(key, null));
    this.#deleted.clear();
    for (const register of this.#keys.values()) {
      register.version = this.#version;
    }
  }

  /** Finds out whether a change was made before, now that its key has a newer version. */
  #resultOf(
    { key, since, value, tag, isRetry }: Change,
  ): ChangeResult | NoResult {
    // If it was made, one of the versions after `since` is its own.
    const oldest = this.#version - this.#tags.length + 1;
    const at = this.#tags.lastIndexOf(tag);
    if (at >= 0) return { isMade: true, value, version: oldest + at };
    if (isRetry && since + 1 < oldest) return "unsure";
    return { ...this.get(key), isMade: false };
  }

  /** Returns true if a key may grow. Any key may shrink, also in a table that is too long. */
  #hasRoom(key: string, growth: number): boolean {
    const kept = isOfLocks(key) ? 0 : Math.max(0, LOCK_ROOM - this.#lockSize);
    const isNewJob = key.startsWith(PREFIX.job) && !this.#keys.has(key);
    const most = isNewJob ? MAX_TABLE - VALUE_ROOM : MAX_TABLE;
    return growth <= 0 || this.#size + growth + kept <= most;
  }

  #grow(key: string, by: number): void {
    this.#size += by;
    if (isOfLocks(key)) this.#lockSize += by;
  }

  #sizeOf(key: string): number {
    const value = this.#keys.get(key)?.value ?? null;
    return value || this.#deleted.has(key) ? sizeOf(key, value) : 0;
  }

  #forgetDeleted(): void {
    if (this.#deleted.size <= DELETED_KEPT) return;
    const [oldest] = this.#deleted;
    if (oldest === undefined) return;
    const [key, version] = oldest;
    this.#deleted.delete(key);
    this.#grow(key, -sizeOf(key, null));
    this.#forgotten = version;
  }
}

function sizeOf(key: string, value: Uint8Array | null): number {
  return KEY_OVERHEAD + byteLengthOf(key) + (value?.length ?? 0);
}

/** Returns the error for a table without room for a key. */
export function fullError(key: string): CoordinationError {
  return new CoordinationError(
    "full",
    `Cannot set "${key}": there is no room, as all keys together may have ${MAX_TABLE} bytes. ${
      key.startsWith(PREFIX.job)
        ? "once() keeps each name for 30 days: reuse a name with a later `due`, or add jobs with ids to a queue"
        : "Delete values that are not needed"
    }`,
  );
}
