/** What tells a message from all others. A restore reuses positions, so its time and its content count, too. */
import { hash } from "node:crypto";
import type { Piece, Subject } from "@devts/node/internal";
import { digestOf } from "../work/attempts/receipts.ts";
import type { Task } from "./messages.ts";

/** Number of tags. */
const TAGS = 2 ** 32;

/** Returns the text that identifies a message in its topic. */
export function textOf({ position, time, record }: Task): string {
  return `${position} ${time} ${hash("sha256", record.data)} ${record.key}`;
}

/** Returns a message as `once` knows it. Its tag is its position, so the receipts of a batch share pages of an index. */
export function pieceOf(task: Task, round: number): Piece {
  const high = Math.floor(task.position / TAGS);
  return {
    name: high === 0 ? "" : String(high),
    tag: task.position % TAGS,
    hash: digestOf(`${round} ${textOf(task)}`),
  };
}

/** Returns the position of the message of a receipt. */
export function positionOf({ name, tag }: Subject): number {
  return Number(name) * TAGS + tag;
}
