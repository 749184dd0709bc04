/** Matches one token of a name. */
const ONE = "*";
/** Matches one or more tokens at the end of a name. */
const REST = ">";

/**
 * Prefix under which a node announces the names that it observes. No event has such a name.
 */
export const OBSERVED = "devts.observe.";

const encoder = new TextEncoder();

/** Maximum length of a name in UTF-8, in bytes. */
const MAX_NAME = 255;

/**
 * Encodes a name or a pattern.
 *
 * @throws {TypeError} If it is empty, too long, or not well-formed.
 */
export function encodeName(name: string): Uint8Array {
  if (typeof name === "function") {
    throw new TypeError(
      "Cannot use a function as the name of an event: pass the name first",
    );
  }
  if (typeof name !== "string" || name.length === 0 || !name.isWellFormed()) {
    throw new TypeError(
      `Cannot use ${
        JSON.stringify(name)
      } as the name of an event: it is a text of 1 to ${MAX_NAME} bytes in UTF-8`,
    );
  }
  const bytes = encoder.encode(name);
  if (bytes.length <= MAX_NAME) return bytes;
  throw new TypeError(
    `Cannot use "${
      name.slice(0, 40)
    }…" as the name of an event: it takes more than ${MAX_NAME} bytes`,
  );
}

/**
 * A pattern of names. Names consist of tokens between dots: `*` matches one token, and `>`
 * at the end matches one or more. These are the wildcards of NATS.
 */
export class Pattern {
  /** The pattern as written. */
  readonly text: string;
  readonly #tokens: readonly string[];

  private constructor(text: string, tokens: readonly string[]) {
    this.text = text;
    this.#tokens = tokens;
  }

  /**
   * Parses a pattern; returns null if the text is a plain name.
   *
   * @throws {TypeError} If `>` is not the last token.
   */
  static of(text: string): Pattern | null {
    // In JavaScript, it may be no text: `encodeName` says so.
    if (typeof text !== "string") return null;
    if (!text.includes(ONE) && !text.includes(REST)) return null;
    const tokens = text.split(".");
    const rest = tokens.indexOf(REST);
    if (rest >= 0 && rest < tokens.length - 1) {
      throw new TypeError(
        `Cannot handle "${text}": ">" stands for the rest of a name, so nothing can follow it`,
      );
    }
    return rest >= 0 || tokens.includes(ONE) ? new Pattern(text, tokens) : null;
  }

  /** Returns true if the pattern matches a name, given as its tokens. */
  matches(name: readonly string[]): boolean {
    const tokens = this.#tokens;
    for (let i = 0; i < tokens.length; i++) {
      if (i >= name.length) return false;
      if (tokens[i] === REST) return true;
      if (tokens[i] !== ONE && tokens[i] !== name[i]) return false;
    }
    return tokens.length === name.length;
  }
}

/** Returns the tokens of a name. */
export function tokensOf(name: string): readonly string[] {
  return name.split(".");
}
