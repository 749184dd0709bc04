/** Maximum number of characters in a text for the log of the other side. */
const TEXT_LENGTH = 200;
/** Maximum length of a character in UTF-8, in bytes. */
const BYTES_PER_CHARACTER = 4;

/**
 * Characters that are not allowed in names and log lines: control characters, invisible
 * formatting (which can reverse a line), line separators and unpaired surrogates.
 */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;
const EACH_UNPRINTABLE = new RegExp(UNPRINTABLE, "gu");
/** The character that a UTF-8 decoder inserts for malformed bytes. */
const REPLACEMENT = "\uFFFD";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Returns true if a text is safe to print and was decoded without errors. */
export function isPrintable(text: string): boolean {
  return !UNPRINTABLE.test(text) && !text.includes(REPLACEMENT);
}

/** Returns at most 200 characters, with unprintable ones replaced. */
export function clean(text: string): string {
  // A character has at most two code units, so the rest can be skipped.
  const characters = Array.from(text.slice(0, 2 * TEXT_LENGTH));
  return characters.slice(0, TEXT_LENGTH).join("")
    .replace(EACH_UNPRINTABLE, REPLACEMENT);
}

/** Cleans a text and encodes it. */
export function encodeText(text: string): Uint8Array {
  return encoder.encode(clean(text));
}

/** Decodes and cleans a text of another node, whatever its bytes are. */
export function decodeText(bytes: Uint8Array): string {
  const enough = bytes.subarray(0, BYTES_PER_CHARACTER * TEXT_LENGTH);
  return clean(decoder.decode(enough));
}
