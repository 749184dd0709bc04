/**
 * Lets the adapters store any JSON, as the middlewares' own stores do. Codecs refuse the key `__proto__`
 * and strings with half a surrogate pair, as `text.slice(0, 80)` leaves them. Those are stored quoted.
 */
import { isObject, type Json } from "./changes.ts";

const QUOTED = "\0json:";

/** Parses JSON into data that every codec carries. */
export function parseForStorage(json: string): Json {
  const mayNeedQuotes = /\\ud[89a-f]|__proto__|\\u0000json:/.test(json);
  return JSON.parse(json, mayNeedQuotes ? reviver(quote) : undefined);
}

/** Returns a copy of stored data as the application has saved it. */
export function restored<T>(data: Json): T {
  const json = JSON.stringify(data);
  const hasQuotes = json.includes("\\u0000json:");
  return JSON.parse(json, hasQuotes ? reviver(unquote) : undefined);
}

function quote(text: string): string {
  const isPlain = text.isWellFormed() && text !== "__proto__" &&
    !text.startsWith(QUOTED);
  return isPlain ? text : QUOTED + JSON.stringify(text);
}

function unquote(text: string): string {
  if (!text.startsWith(`${QUOTED}"`)) return text;
  try {
    return JSON.parse(text.slice(QUOTED.length));
  } catch {
    // It was stored without an adapter.
    return text;
  }
}

/** Returns a reviver that maps all strings and keys. */
function reviver(
  map: (text: string) => string,
): (key: string, value: unknown) => unknown {
  return (_, value) => {
    if (typeof value === "string") return map(value);
    if (!isObject(value)) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, inner]) => [map(key), inner]),
    );
  };
}
