/** What tells a job from all others, also from those with its id: its **origin**, a number that it gets when it is added. */
import type { Piece, Subject } from "@devts/node/internal";
import { digestOf, tagOf, uuidOf } from "../work/attempts/receipts.ts";
import type { JobRow } from "./rows.ts";

/** The origin of a job whose id devts has chosen, and so never uses again. */
export const UNIQUE_ID = 0;

/** Returns a function that numbers the jobs with ids of the application. It starts at a hash of the random name of a process. */
export function originsOf(process: string): () => number {
  let last = parseInt(digestOf(process), 16);
  return () => ++last;
}

/** Returns what identifies a job that was published with the origin of an item. `id` is that of the application, or "". */
export function identityFrom(
  item: string,
  id: string,
): { readonly id: string; readonly origin: number } {
  return id === ""
    ? { id: uuidOf(item), origin: UNIQUE_ID }
    : { id, origin: parseInt(item.slice(0, 12), 16) };
}

/** Returns the origin of a stored job. For those that 0.5.0 has added, it is the time of that. */
export function originOf({ origin, added }: JobRow): number {
  return origin ?? added;
}

/** Returns a job as `once` knows it. */
export function pieceOf(id: string, origin: number): Piece {
  const text = `${origin} ${id}`;
  return { name: id, tag: tagOf(text), hash: digestOf(text) };
}

/** Does the same for a stored job. */
export function pieceOfJob(id: string, job: JobRow): Piece {
  return pieceOf(job.formerId ?? id, originOf(job));
}

/** Returns the id under which an unfinished job is shown if it has lost its own. Ids have up to 200 characters. */
export function unfinishedId({ name, tag }: Subject): string {
  return `${name.slice(0, 190).toWellFormed()}~${tag.toString(16)}`;
}

/** Returns the ids that the job of a receipt can have. */
export function idsOf(subject: Subject): string[] {
  return [subject.name, unfinishedId(subject)];
}
