/** Reads the data that an operator types, at the command line or in the dashboard. */
import { reasonOf } from "@devts/node/internal";
import { readValue } from "./map_file.ts";
import { UsageError } from "./usage_error.ts";

/** Matches a text that begins as JSON does. */
const BEGINS_AS_JSON = /^\s*['‘’‚`´]?[{["]|^\s*[“”„«»][{[]/;
/** Matches a text that can only be meant as JSON, unlike a line of a log that begins with a bracket. */
const MEANT_AS_JSON =
  /^\s*(?:\[\s*)?\{\s*["']|^\s*\[\s*"|^\s*(?:\[\s*)?\{\s*[\w$]+\s*:.*[}\]]\s*$/s;
/** Matches each of the comments with which a text begins. */
const LEADING_COMMENTS = /\s*(?:(?:\/\/|#)[^\r\n]*|\/\*.*?\*\/)/gsy;
/** Matches a text that is one fence of Markdown, which may be cut off, or has lost its backticks. Captures its language and content. */
const FENCED =
  /^(?:(?:`{2,}|~{3,})[ \t]*([a-z]\w*)?|json(?=\s*[{[]))((?:(?!```|~~~).)*)[`~]*$/is;

/** Parses data as `textOf` writes it, with stand-ins for dates, bytes and the like. */
export function dataOf(text: string): unknown {
  return jsonOrString(text, BEGINS_AS_JSON, readValue);
}

/** Parses the data of an event, which is plain JSON, or a string that may begin with a bracket. */
export function eventDataOf(text: string): unknown {
  return jsonOrString(text, MEANT_AS_JSON, (value) => value);
}

/** Parses data as {@linkcode dataOf} does, for a form that asks for JSON, where a bare word is a mistake. */
export function jsonDataOf(text: string): unknown {
  if (isJson(text.trim())) return dataOf(text.trim());
  throw new UsageError(
    "the data is no valid JSON; a string needs straight double quotes, and JSON has no Markdown fence, comment, trailing comma, NaN or Infinity",
  );
}

/**
 * Parses JSON. Integers that a number may round become strings.
 *
 * @throws {UsageError} If a number would become `Infinity`.
 */
export function parseJson(text: string): unknown {
  const exact = (
    _key: string,
    value: unknown,
    { source = "" }: { readonly source?: string } = {},
  ): unknown => {
    if (/^-?\d+$/.test(source) && !Number.isSafeInteger(value)) return source;
    if (typeof value !== "number" || Number.isFinite(value)) return value;
    throw new UsageError(
      `Cannot read ${source}: it is too large for a number. If it is a string, put it in double quotes`,
    );
  };
  return JSON.parse(text, exact);
}

/** A mistake in a text that matches `json` must not turn the data into a string. */
function jsonOrString(
  given: string,
  json: RegExp,
  restore: (value: unknown) => unknown,
): unknown {
  // "$(cat FILE)" keeps a byte order mark, and garbles that of UTF-16.
  const text = given.replace(/^\uFEFF|^\s*[\u200B\u2060]+(?=\s*[{[`])/, "");
  if (text.startsWith("\uFFFD\uFFFD")) {
    throw new UsageError(
      "DATA is not UTF-8: pass - in its place, and redirect its file into the command",
    );
  }
  try {
    return restore(parseJson(text));
  } catch (error) {
    if (error instanceof UsageError) throw error;
    checkQuotes(text);
    checkComments(text);
    checkFence(text);
    if (!json.test(text)) return text;
    const [first = "", ...others] = text.trim().split(/[\r\n]+/);
    throw new UsageError(
      others.length > 0 && isJson(first)
        ? "DATA is no valid JSON: more lines follow its first value; run the command once for each value"
        : `DATA is no valid JSON: ${
          reasonOf(error)
        }; as an argument, put it in single quotes, such as '{"to":"ada"}', or '"{text}"' for a string`,
    );
  }
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** @throws {UsageError} If a text is JSON in a fence. Other code, and a fence within prose, may be meant as Markdown. */
function checkFence(text: string): void {
  const [, language = "", inner = ""] = FENCED.exec(text.trim()) ?? [];
  const content = inner.replace(/`{1,2}$/, "").trim();
  const isMeant = /^json/i.test(language) ||
    /^[{[]/.test(content) && isJson(content) ||
    language === "" && MEANT_AS_JSON.test(content);
  if (!isMeant) return;
  throw new UsageError(
    "DATA is no valid JSON: it is in a Markdown fence; remove the fence, or pass the text as a JSON string",
  );
}

/** @throws {UsageError} If a text is an object or array in JSON after some comments. */
function checkComments(text: string): void {
  let end = 0;
  for (const [comment] of text.matchAll(LEADING_COMMENTS)) {
    end += comment.length;
  }
  const rest = text.slice(end).trim();
  const isMeant = /^(?:\[\s*)?\{\s*"/.test(rest) && /[}\]]$/.test(rest) ||
    /^[{[]/.test(rest) && isJson(rest);
  if (end === 0 || !isMeant) return;
  throw new UsageError(
    "DATA is no valid JSON: it begins with a comment; remove that, or pass the text as a JSON string",
  );
}

/** @throws {UsageError} If a text is an object or array in JSON but for its quotes, as a chat or `cmd.exe` leaves them. */
function checkQuotes(text: string): void {
  const bare = text.trim().replace(/^['‘’‚`´"“”„«»](.*)['‘’‚`´"“”„«»]$/s, "$1");
  if (!/^[{[]/.test(bare) || !isJson(bare.replace(/[“”„«»]/g, '"'))) return;
  throw new UsageError(
    `DATA is no valid JSON: it has curly quotes, or quotes that the shell has kept; type them again, such as '{"to":"ada"}'`,
  );
}
