/**
 * Each client has a full copy, so one that was offline would bring a deleted document back. A **tombstone** lists the
 * Yjs client ids that wrote that document, and servers refuse their content. New clients can reuse the name.
 *
 * It is a row of another key, which has a hash of the name. So the name is erased too, and listing needs no reads.
 * Two names with one hash only share their random ids.
 */
import { hashText } from "@devts/node/internal";

/** Begins the keys of tombstones. */
export const TOMBSTONES = "devts.deleted/";
/** Maximum number of ids in a tombstone. Above it, those of the oldest deletion go. An old copy needs only one match. */
export const MAX_WRITERS = 10_000;

/** Returns the key with the tombstone of a name. */
export function tombstoneOf(name: string): string {
  return TOMBSTONES + hashText(name);
}
