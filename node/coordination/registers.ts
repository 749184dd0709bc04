/**
 * The interface between `coordination()` and the systems that decide: voters, NATS, or memory in
 * tests.
 */
import type { Clock } from "@devts/routing";
import type { Logger } from "../types.ts";
import { quoted } from "../common/options.ts";
import { CoordinationError } from "./errors.ts";

/** The value of a key at one moment. */
export interface Register {
  /** The value; `null` if there is none. */
  readonly value: Uint8Array | null;
  /** A version since which the key has not changed. A key without a value has one, too. */
  readonly version: number;
  /**
   * Time for which the key has certainly not changed, in ms, if the registers know it. Then a lock of
   * a failed node is free for the first node that asks.
   */
  readonly age?: number;
}

/** The result of a change: the value that the key has now. */
export interface ChangeResult extends Register {
  /** `true` if this call made the change; `false` if the key had changed before. */
  readonly isMade: boolean;
}

/**
 * Values on which all nodes agree. Locks, leaders and jobs are built on them. Each call takes
 * effect at one moment between its start and its return, in one order for all nodes.
 *
 * Check an implementation with `testRegisters` of `@devts/node/coordination/testing`.
 */
export interface Registers {
  /** Resolves once calls are answered. */
  readonly ready: Promise<void>;
  /**
   * Returns the newest value of a key.
   *
   * @returns Rejects with a {@linkcode CoordinationError}.
   */
  read(key: string): Promise<Register>;
  /**
   * Sets a key, or deletes it with `null`, unless it has changed since `version`. Versions of
   * changes rise, also over deletions.
   *
   * @returns Rejects with a {@linkcode CoordinationError}. Its reason is `"unsure"` if the
   * change may have been made or may still be made, and another one if it never will be.
   */
  change(
    key: string,
    version: number,
    value: Uint8Array | null,
  ): Promise<ChangeResult>;
  /**
   * Returns the keys that begin with a prefix and have a value. The list may lack recent changes.
   * Nodes use it to delete sessions and locks of nodes that have failed. Without this method, those
   * stay.
   *
   * @returns Rejects with a {@linkcode CoordinationError}.
   */
  keys?(prefix: string): Promise<readonly string[]>;
}

/** Registers that belong to one node. */
export interface OwnRegisters extends Registers {
  /** Resolves with the reason if this node has stopped deciding, because others do so apart from it. */
  readonly conflict?: Promise<string>;
  /** `true` while this node is a voter that has lost its disk, and has no vote yet. */
  readonly hasLostDisk?: boolean;
  /** The voters that this node uses, if it was started with none of them; otherwise empty. */
  readonly others?: readonly string[];
  /** Returns false if calls would fail now. Then a node that closes does not release its locks. */
  mayDecide?(): boolean;
  /** Ends all calls and connections. Further calls do nothing. */
  close(): Promise<void>;
}

/** The parts of a node that its registers use. */
export interface RegistersContext {
  /** The id of the node. */
  readonly id: string;
  /** The source of time and timers. */
  readonly clock: Clock;
  /** Returns the time of day in ms since 1970. */
  readonly wallClock: () => number;
  /** Returns a random number: 0 ≤ x < 1. */
  readonly random: () => number;
  /** Receives problems that somebody may have to solve. */
  readonly logger: Logger;
}

/** Opens registers for a node, which closes them. */
export type RegistersFactory = (context: RegistersContext) => OwnRegisters;

/** Maximum length of a key, in bytes of UTF-8. */
const MAX_KEY = 1_024;
/** Maximum length of a value, in bytes. */
const MAX_VALUE = 16_384;

const encoder = new TextEncoder();

/** Returns the length of a string in UTF-8. */
export function byteLengthOf(text: string): number {
  for (let i = 0; i < text.length; i++) {
    if (text.charCodeAt(i) >= 0x80) return encoder.encode(text).length;
  }
  return text.length;
}

/** @throws {CoordinationError} If a key or a value is too long. */
export function checkLengths(key: string, value: Uint8Array | null): void {
  // Each character has at least one byte, so a very long string is not encoded.
  if (key.length > MAX_KEY || byteLengthOf(key) > MAX_KEY) {
    throw new CoordinationError(
      "full",
      `Cannot use the key ${quoted(key)}: it has more than ${MAX_KEY} bytes`,
    );
  }
  if (value === null || value.length <= MAX_VALUE) return;
  throw new CoordinationError(
    "full",
    `Cannot set "${key}": its value has ${value.length} bytes, and the limit is ${MAX_VALUE}`,
  );
}
