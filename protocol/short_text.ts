/**
 * A fast path for values that are only a text of at most 255 bytes. The general decoder
 * takes longer than the text itself.
 */

const FIXED = 0xa0;
const MOST_FIXED = 31;
const WITH_LENGTH = 0xd9;

/** Returns the position of the characters if the value is a short text, or else -1. */
export function shortTextAt(
  source: Uint8Array,
  start: number,
  end: number,
): number {
  const first = source[start] ?? 0;
  let at = start + 1;
  let length = first ^ FIXED;
  if (length > MOST_FIXED) {
    if (first !== WITH_LENGTH) return -1;
    length = source[at++] ?? 0;
  }
  return at + length === end && end <= source.length ? at : -1;
}
