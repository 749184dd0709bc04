/** Turns the data of users into text for the dashboard: redacted, and cut if it is long. */
import { withoutBuffers } from "@devts/node/internal";
import { mapAsObject } from "../../workflows/admin/run_view.ts";

/** Maximum length of a value in a list, and on the page of its item, in characters. */
export const BRIEF = 2_000;
export const FULL = 20_000;
/** Stands for a value that could not be redacted. */
const HIDDEN = "(hidden)";

/** The origin of a value that {@linkcode Redact} gets. */
export interface RedactContext {
  /** The name of its feature, as in `node.use`. It is empty for a line of the log. */
  readonly feature: string;
  /** For the result or the error of a step, its name without a count such as `#2`. That of a `waitFor` names its message. */
  readonly step?: string;
}

/**
 * Returns what the dashboard shows in place of a value. Like a replacer of `JSON.stringify`, it is called for a whole
 * value, and then for each property and element of what it has returned. If it throws, the whole value is hidden.
 *
 * @param name The name of a property, a row or a label, or the index of an element. For other whole values, it is
 * `"data"`, `"input"`, `"result"`, `"progress"` or `"error"`.
 * @param value A copy of the value, as `JSON.parse` would return it.
 */
export type Redact = (
  name: string,
  value: unknown,
  context: RedactContext,
) => unknown;

/** The names and values of labels. */
export type ShownLabels = readonly (readonly [name: string, value: string])[];

/** Shows the values of one feature. */
export class Values {
  readonly #redact: Redact | undefined;
  readonly #context: RedactContext;

  constructor(context: RedactContext, redact: Redact | undefined) {
    this.#redact = redact;
    this.#context = context;
  }

  /** Returns a value as JSON of about `max` characters at most, or an empty string for `undefined`. */
  of(name: string, value: unknown, max = BRIEF): string {
    const replacer = (key: string, part: unknown): unknown =>
      jsonValue(key, this.#redact ? mapAsObject(part) : part);
    return this.ofJson(
      name,
      JSON.stringify(withoutBuffers(value), replacer) ?? "",
      max,
    );
  }

  /** Does the same for JSON. If a server has already cut that, it cannot be redacted, and is hidden instead. */
  ofJson(name: string, json: string, max = BRIEF): string {
    return cut(this.#redacted(name, json), max);
  }

  /** Returns the text of an error or a label, without quotes. */
  text(name: string, value: unknown): string {
    if (value === "") return "";
    const json = this.#redacted(name, JSON.stringify(value) ?? "");
    return json.startsWith('"') ? String(JSON.parse(json)) : json;
  }

  labels(labels: object = {}): ShownLabels {
    return Object.entries(labels).map((
      [name, value],
    ) => [name, this.text(name, value)]);
  }

  #redacted(name: string, json: string): string {
    const redact = this.#redact;
    if (!redact || json === "") return json;
    const named = (name: string, value: unknown): unknown =>
      inside(redact(name, value, this.#context));
    const inside = (value: unknown): unknown => {
      if (Array.isArray(value)) {
        return value.map((item: unknown, at) => named(String(at), item));
      }
      if (typeof value !== "object" || value === null) return value;
      return Object.fromEntries(
        Object.entries(value).map(([name, part]) => [name, named(name, part)]),
      );
    };
    try {
      return JSON.stringify(named(name, JSON.parse(json))) ?? HIDDEN;
    } catch {
      return HIDDEN;
    }
  }
}

function cut(text: string, max: number): string {
  if (text.length <= max) return text;
  return `${text.slice(0, max)}… (${text.length} characters)`;
}

/** Replaces the values that JSON lacks. */
export function jsonValue(_key: string, value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (value instanceof Map || value instanceof Set) return [...value];
  return value;
}
