/**
 * Finds the statements that would end a transaction. The latch lets no `commit` succeed, but the database cannot refuse
 * a `rollback`. After either, the next statement would commit by itself, even one in the same text. So the gate must
 * know before it sends the text. A procedure or a `do` block cannot end a transaction that a client has begun.
 */

/** `"other"` is a `prepare transaction`, or an ending beside further statements. */
export type Ending = "commit" | "rollback" | "other";

const KEYWORD = /\b(?:commit|end|rollback|abort|prepare)\b/i;
const LETTER = String.raw`a-z_\x80-\uffff`;
const BLANK_LINE = String.raw`[ \t\f]*(?:--[^\n\r]*)?[\n\r]`;
/** The tokens of PostgreSQL that matter here. Of a block comment and a dollar-quoted string, it matches the start. */
const TOKEN = new RegExp(
  [
    String.raw`--[^\n\r]*|/\*|;`,
    // A string with escapes can continue on a later line.
    String.raw`e'[^'\\]*(?:(?:\\.|'(?:(?:${BLANK_LINE})+[ \t\f]*)?')[^'\\]*)*'`,
    `'[^']*'|"[^"]*"`,
    String.raw`\$(?:[${LETTER}][\d${LETTER}]*)?\$`,
    String.raw`[${LETTER}][\d$${LETTER}]*`,
  ].join("|"),
  "gis",
);

/** Returns how a text would end its transaction, or `null`. */
export function endingOf(text: string): Ending | null {
  if (!KEYWORD.test(text)) return null;
  if (/^commit$/i.test(text)) return "commit";
  const endings: (Ending | null)[] = [];
  let isInBody = false;
  for (const words of statementsIn(text)) {
    // The body of `create function … begin atomic` has semicolons, and an `end` of its own.
    if (isInBody && words[0] === "end") isInBody = false;
    else endings.push(endingBy(words));
    isInBody ||= words[0] === "create" &&
      words.some((word, at) =>
        word === "begin" && words[at + 1] === "atomic" &&
        words[at + 2] !== "end"
      );
  }
  const ending = endings.find(Boolean) ?? null;
  return ending && endings.length > 1 ? "other" : ending;
}

function endingBy([first, second, third]: readonly string[]): Ending | null {
  if (first === "commit" || first === "end") return "commit";
  if (first === "prepare") return second === "transaction" ? "other" : null;
  if (first !== "rollback" && first !== "abort") return null;
  return second === "to" || third === "to" ? null : "rollback";
}

/** Yields the words of each statement, in lower case unless they are in double quotes. */
export function* statementsIn(text: string): Generator<string[]> {
  const tokens = new RegExp(TOKEN);
  let words: string[] = [];
  for (let match; (match = tokens.exec(text));) {
    const [token] = match;
    if (token === ";") {
      if (words.length > 0) yield words;
      words = [];
    } else if (token === "/*") {
      tokens.lastIndex = endOfComment(text, tokens.lastIndex);
    } else if (token.startsWith("$")) {
      const end = text.indexOf(token, tokens.lastIndex);
      tokens.lastIndex = end < 0 ? text.length : end + token.length;
    } else if (token.startsWith('"')) words.push(token);
    else if (!/^(?:--|e?')/i.test(token)) words.push(token.toLowerCase());
  }
  if (words.length > 0) yield words;
}

/** Block comments nest. */
function endOfComment(text: string, from: number): number {
  const marks = /\/\*|\*\//g;
  marks.lastIndex = from;
  let depth = 1;
  for (let mark; (mark = marks.exec(text));) {
    depth += mark[0] === "/*" ? 1 : -1;
    if (depth === 0) return marks.lastIndex;
  }
  return text.length;
}
