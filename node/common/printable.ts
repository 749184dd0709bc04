/** Makes the text of users and peers safe for logs and terminals. */

/** Control characters except tab and line feed, line separators, and marks that reorder a line. */
const UNSAFE = /[^\P{Cc}\t\n]|[\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/**
 * Returns a string that cannot control a terminal or forge a line of a log. Control characters become
 * escapes as in JSON, and lines after the first one are indented as those of a stack trace are.
 */
export function printable(text: string): string {
  return text.replace(UNSAFE, escaped).replace(/\n {0,4}/g, "\n    ");
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
