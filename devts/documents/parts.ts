/** Splits updates that are too long for one message or row, and joins them again. */

/** Maximum length of a part, in bytes. */
export const PART = 256 * 1_024;

/** A part of an update. Long ones take several, which follow each other. */
export interface Part {
  readonly bytes: Uint8Array;
  /** Number of parts of the update before this one. */
  readonly index: number;
  /** `true` if the update continues in the next part. */
  readonly goesOn: boolean;
}

/** Splits an update into parts. */
export function partsOf(update: Uint8Array): Part[] {
  const parts: Part[] = [];
  for (let at = 0; at < update.length; at += PART) {
    const goesOn = at + PART < update.length;
    const bytes = update.subarray(at, at + PART);
    parts.push({ bytes, index: parts.length, goesOn });
  }
  return parts;
}

/** Returns the length of parts, in bytes. */
export function lengthOf(parts: readonly Part[]): number {
  return parts.reduce((sum, { bytes }) => sum + bytes.length, 0);
}

/** Joins the parts of complete updates. */
export function joinParts(parts: readonly Part[]): Uint8Array[] {
  const updates: Uint8Array[] = [];
  let begun: Uint8Array[] = [];
  for (const { bytes, index, goesOn } of parts) {
    // The owner may have compacted an update while it was read.
    if (index === 0) begun = [];
    begun.push(bytes);
    if (goesOn) continue;
    updates.push(begun.length === 1 ? bytes : concat(begun));
    begun = [];
  }
  return updates;
}

function concat(parts: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(
    parts.reduce((sum, { length }) => sum + length, 0),
  );
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}
