/**
 * What tells a message from all others: its origin, if it has passed through an outbox, and otherwise its position.
 * A restore reuses positions, so its time and its content then count, too.
 */
import { hash } from "node:crypto";
import type { Piece, Subject } from "@devts/node/internal";
import type { Task } from "./messages.ts";
import { originIn } from "./origin.ts";

/** Number of tags. */
const TAGS = 2 ** 32;
/** Begins a name that is a whole position. */
const AT = "@";
const EMPTY = new Uint8Array();

/** Returns the text that identifies a message in its topic. */
export function textOf({ position, time, record }: Task): string {
  return originIn(record.trace) ??
    `${position} ${time} ${hash("sha256", record.data)} ${record.key}`;
}

/** Returns a message as `once` knows it. Without an origin, its tag is its position, so the receipts of a batch share pages of an index. */
export function pieceOf(task: Task, round: number): Piece {
  const origin = originIn(task.record.trace);
  if (origin !== null) {
    return {
      name: AT + task.position.toString(36),
      tag: parseInt(origin.slice(-8), 16) >>> 0,
      hash: hashOf(`${round} ${origin}`, EMPTY),
    };
  }
  const high = Math.floor(task.position / TAGS);
  return {
    name: high === 0 ? "" : String(high),
    tag: task.position % TAGS,
    hash: hashOf(
      `${round} ${task.time} ${high} ${task.record.key}`,
      task.record.data,
    ),
  };
}

/** Returns 12 hexadecimal digits. They only tell messages with one tag apart, and SHA-256 would cost as much as the receipt. */
function hashOf(text: string, bytes: Uint8Array): string {
  let [a, b] = [0x6a09e667, text.length];
  for (let at = -text.length; at < bytes.length; at++) {
    const unit = at < 0 ? text.charCodeAt(at + text.length) : bytes[at] ?? 0;
    a = Math.imul(a ^ unit, 0x9e3779b1);
    b = Math.imul(b ^ a ^ b >>> 15, 0x85ebca6b);
    a ^= a >>> 13;
  }
  const hex = (bits: number): string =>
    (bits >>> 8).toString(16).padStart(6, "0");
  return hex(Math.imul(a, 0xc2b2ae35)) + hex(b);
}

/** Returns the position of the message of a receipt. */
export function positionOf({ name, tag }: Subject): number {
  if (name.startsWith(AT)) return parseInt(name.slice(AT.length), 36);
  return Number(name) * TAGS + tag;
}
