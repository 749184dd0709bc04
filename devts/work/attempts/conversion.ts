/**
 * Turns the result of a step or a job into data. Its handler has had its effect, so whatever has data is accepted:
 * an instance becomes its `toJSON()`, or else its fields and getters. What the data lacks is noted.
 */
import {
  asBytes,
  isBuffer,
  isPromise,
  isRecord,
  mapParts,
  MARK,
  MAX_DEPTH,
  propertiesOf,
  temporalClassOf,
} from "@devts/node/internal";
import { storeError } from "./stored_errors.ts";

/** Facts about a part of a result that its plain data does not carry. */
export interface Note {
  readonly isBuffer?: true;
  /** It has the field of a mark by chance. */
  readonly isNoMark?: true;
  /** Properties that codecs skip, such as the `count` of an array of postgres.js. */
  readonly hidden?: Readonly<Record<string, unknown>>;
  /** Names of the properties that are not stored. */
  readonly omitted?: readonly string[];
  /** It was a plain object. Programs read its omitted properties with a default, so that must not throw. */
  readonly isPlain?: boolean;
}

/** The parts of decoded results that were instances. They look plain if a run returns them, and so stores them again. */
export const FORMER_INSTANCES: WeakSet<object> = new WeakSet();

/** 0.5.0 stored a query result of `pg` without these fields, which its type does not declare. */
const UNDECLARED_BY_PG = ["RowCtor", "rowAsArray"];
/** The clients of OpenAI and Anthropic document this property, and hide it from JSON. */
const REQUEST_ID = "_request_id";
/** Maximum length of a hidden string. The match of a regular expression has its whole `input`. */
const MAX_HIDDEN = 1_000;
/** Stands for an object inside of itself. */
const CYCLE: Record<string, unknown> = {};
CYCLE.cycle = CYCLE;
/** Stands for a value that is not read, or whose getter has thrown. */
const UNREADABLE = Symbol("unreadable");

/** One conversion. It leaves what it cannot convert as it is, and the codec explains that. */
export class Conversion {
  /** The notes, by the parts of the data. */
  readonly notes = new Map<unknown, Note>();
  /** `true` if the data has an error, or `undefined` in an array. */
  hasMarks = false;
  /** `true` if a conversion without room would store less. */
  canShrink = false;
  readonly #isData: (value: unknown) => boolean;
  readonly #hasRoom: boolean;
  #readsGetters: boolean;
  /** Each object is visited once, as the paths through objects that refer to each other are countless. */
  readonly #seen = new Map<object, unknown>();
  /** For each class, `true` if the codec encodes its instances. A custom codec may know more than the default. */
  readonly #isKnown = new Map<unknown, boolean>();

  /**
   * `isData` returns true if the codec encodes a value as it is. Without room, it reads no getters, and keeps buffers
   * like those of other data, which is shorter than notes, but has exceptions.
   */
  constructor(isData: (value: unknown) => boolean, hasRoom: boolean) {
    this.#isData = isData;
    this.#readsGetters = this.#hasRoom = hasRoom;
  }

  /** Returns the data for a value. */
  of(value: unknown, depth = 0): unknown {
    if (typeof value !== "object" || !value || depth > MAX_DEPTH) return value;
    if (!this.#seen.has(value)) {
      this.#seen.set(value, CYCLE);
      this.#seen.set(value, this.#convert(value, depth + 1));
    }
    const data = this.#seen.get(value);
    return data === CYCLE ? this.#refused(data) : data;
  }

  #convert(value: object, depth: number): unknown {
    if (isBuffer(value) && this.#hasRoom) {
      this.canShrink = true;
      return this.#note(asBytes(value), { isBuffer: true });
    }
    if (ArrayBuffer.isView(value)) return value;
    if (Array.isArray(value)) {
      return this.#withHidden(value, this.#items(value, depth));
    }
    if (value.constructor === Map || value.constructor === Set) {
      const data = this.#items(value, depth);
      // Two keys with the same JSON would become one.
      const isWhole = propertiesOf(data).size === propertiesOf(value).size;
      return isWhole ? data : this.#refused(value);
    }
    // Stored results have values of `Temporal` as strings, and a replay must see the same type as the first run.
    const isKept = !isRecord(value) && !temporalClassOf(value);
    if (isKept && this.#isOfKnownClass(value)) return value;
    if (value instanceof Error) {
      this.hasMarks = true;
      return { [MARK]: storeError(value) };
    }
    // A query without `await` has not run, and its fields are those of its client.
    if (typeof read(value, "then") === "function") return this.#refused(value);
    const json = jsonOf(value);
    if (json !== value) return this.#withOmitted(value, this.of(json, depth));
    return isRecord(value)
      ? this.#withHidden(value, this.#fields(Object.entries(value), depth))
      : this.#instance(value, depth);
  }

  #isOfKnownClass(value: object): boolean {
    const prototype: unknown = Object.getPrototypeOf(value);
    const isKnown = this.#isKnown.get(prototype) ?? this.#isData(value);
    this.#isKnown.set(prototype, isKnown);
    return isKnown;
  }

  #items(container: object, depth: number): unknown {
    return mapParts(container, (item) => {
      const data = this.of(item, depth);
      this.hasMarks ||= data === undefined;
      return data;
    });
  }

  #fields(
    fields: readonly (readonly [string, unknown])[],
    depth: number,
  ): Record<string, unknown> {
    const data: Record<string, unknown> = {};
    for (const [name, part] of fields) {
      // An assignment would change the prototype. The codec explains it.
      if (name === "__proto__") return this.#refused({ [name]: null });
      if (!isCode(part)) data[name] = this.of(part, depth);
    }
    return MARK in data ? this.#note(data, { isNoMark: true }) : data;
  }

  #instance(value: object, depth: number): unknown {
    // A response, a stream, a promise and the like have their content in the runtime.
    if (
      Object.prototype.toString.call(value) !== "[object Object]" ||
      isStream(value)
    ) return this.#refused(value);
    const isOfPg = "parseRow" in value;
    const data = this.#fields(
      Object.entries(value).filter(([name, part]) =>
        !isInternal(name, part) && !(isOfPg && UNDECLARED_BY_PG.includes(name))
      ),
      depth,
    );
    for (const name of this.#readsGetters ? inheritedNames(value) : []) {
      if (Object.hasOwn(value, name) || name.startsWith("_")) continue;
      const part = read(value, name);
      if (!this.#isData(part)) continue;
      data[name] = this.of(part, depth);
      this.canShrink = true;
    }
    const isOpaque = Object.keys(data).length === 0 &&
      /\.#[\w$]/.test(String(value.constructor));
    return isOpaque ? this.#refused(value) : this.#withOmitted(value, data);
  }

  /** Returns a part that the codec will refuse. No further getter runs: those of a stream would consume it. */
  #refused<T>(part: T): T {
    this.#readsGetters = false;
    return part;
  }

  /**
   * Notes the properties of an array or a plain object that its data lacks. The hidden objects of an array are
   * internals, and what a plain object hides may be a password, as in the options of a pool of `pg`.
   */
  #withHidden(value: object, data: unknown): unknown {
    const [hidden, omitted]: [[string, unknown][], string[]] = [[], []];
    for (const name of lackedNames(value, data)) {
      const part = Array.isArray(value) || name === REQUEST_ID
        ? read(value, name)
        : UNREADABLE;
      const isKept = (typeof part !== "object" || part === null ||
        Object.prototype.propertyIsEnumerable.call(value, name)) &&
        !(typeof part === "string" && part.length > MAX_HIDDEN) &&
        this.#isData(part);
      if (isKept) hidden.push([name, part]);
      else omitted.push(name);
    }
    if (hidden.length + omitted.length === 0) return data;
    const isPlain = !Array.isArray(value) && !FORMER_INSTANCES.has(value);
    return this.#note(data, {
      hidden: Object.fromEntries(hidden),
      omitted,
      ...isPlain && { isPlain },
    });
  }

  /** Notes the properties of an instance that its data lacks. */
  #withOmitted(value: object, data: unknown): unknown {
    if (!isRecord(data) || data === CYCLE) return data;
    const omitted = lackedNames(value, data);
    if (omitted.length === 0) return data;
    // Its `toJSON` may have returned a plain object.
    const wasPlain = this.notes.get(data)?.isPlain;
    return this.#note(data, { omitted, ...wasPlain && { isPlain: false } });
  }

  #note<T>(data: T, note: Note): T {
    this.notes.set(data, { ...this.notes.get(data), ...note });
    return data;
  }
}

/** Returns the result of `toJSON`, or the value itself. Codecs skip a hidden one of a plain object. */
function jsonOf(value: object): unknown {
  const { toJSON } = propertiesOf(value);
  const hasJson = typeof toJSON === "function" &&
    (!isRecord(value) || Object.keys(value).includes("toJSON"));
  return hasJson ? toJSON.call(value, "") : value;
}

function isCode(value: unknown): boolean {
  return typeof value === "function" || typeof value === "symbol";
}

/** Returns true for a stream of Node.js or of a library. Its fields have only its state. */
function isStream(value: object): boolean {
  return Symbol.asyncIterator in value || "pipe" in value && "on" in value;
}

/** Returns true for a field such as `_client`, in which an instance has its parsers, sockets or credentials. An `_id` is data. */
function isInternal(name: string, value: unknown): boolean {
  return name.startsWith("_") && name !== "_id" && typeof value === "object";
}

function read(value: object, name: string): unknown {
  try {
    const part = propertiesOf(value)[name];
    // Nobody awaits it, so its rejection would end the process.
    if (isPromise(part)) part.catch(() => {});
    return part;
  } catch {
    return UNREADABLE;
  }
}

/** Returns the names of the getters and values that an object has from its classes. */
function inheritedNames(value: object): string[] {
  const names: string[] = [];
  let prototype: object | null = Object.getPrototypeOf(value);
  while (
    prototype && !Array.isArray(prototype) &&
    !Object.hasOwn(prototype, "isPrototypeOf")
  ) {
    const members = Object.entries(Object.getOwnPropertyDescriptors(prototype));
    for (const [name, member] of members) {
      if (typeof member.value !== "function") names.push(name);
    }
    prototype = Object.getPrototypeOf(prototype);
  }
  return names;
}

/** Returns the names of the properties that a value has, and its data lacks. Any caller may look for `then` or `toJSON`. */
function lackedNames(value: object, data: unknown): string[] {
  const kept = propertiesOf(data);
  const isLacked = (name: string): boolean =>
    !(name in kept) && name !== "then" && name !== "toJSON";
  const own = Object.getOwnPropertyNames(value).filter(isLacked);
  const inherited = inheritedNames(value).filter(isLacked);
  return inherited.length > 0 ? [...new Set([...own, ...inherited])] : own;
}
