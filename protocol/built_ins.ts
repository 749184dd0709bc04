/**
 * Dates, values of `Temporal`, maps, sets, typed arrays and buffers as plain data, which all codecs and all released
 * versions carry: a record with a single key, such as `{ "__Date__": 0 }`. This version decodes it
 * as what it was.
 */

/** Values by the name of their class. Functions return `undefined` for other data. */
const READERS: ReadonlyMap<string, (data: unknown) => unknown> = new Map([
  ["Date", (data) => typeof data === "number" ? new Date(data) : undefined],
  ["Map", (data) => Array.isArray(data) ? mapOf(data) : undefined],
  ["Set", (data) => Array.isArray(data) ? new Set(data) : undefined],
  ["ArrayBuffer", (data) => bufferOf(data, 1)],
  ["DataView", arrayOf(DataView, 1)],
  ["Int8Array", arrayOf(Int8Array, 1)],
  ["Uint8ClampedArray", arrayOf(Uint8ClampedArray, 1)],
  ["Int16Array", arrayOf(Int16Array, 2)],
  ["Uint16Array", arrayOf(Uint16Array, 2)],
  ["Int32Array", arrayOf(Int32Array, 4)],
  ["Uint32Array", arrayOf(Uint32Array, 4)],
  ["Float32Array", arrayOf(Float32Array, 4)],
  ["Float64Array", arrayOf(Float64Array, 8)],
  ["BigInt64Array", arrayOf(BigInt64Array, 8)],
  ["BigUint64Array", arrayOf(BigUint64Array, 8)],
]);
const KEY = /^__([A-Z]\w*)__$/;
/** The classes of `Temporal`. A value of one is a string under a key such as `__TemporalInstant__`. */
export const TEMPORAL_CLASSES: readonly string[] = [
  "Duration",
  "Instant",
  "PlainDate",
  "PlainDateTime",
  "PlainMonthDay",
  "PlainTime",
  "PlainYearMonth",
  "ZonedDateTime",
];
/** Maximum depth. No codec accepts more, and an object that contains itself has no end. */
const MAX_DEPTH = 64;

/** The global `Temporal`, which some runtimes lack, and which a polyfill may add after this module has loaded. */
interface Globals {
  readonly Temporal?: Readonly<
    Record<string, { from(text: string, options: object): unknown }>
  >;
}

/** Returns the reader of a class. A runtime without `Temporal` has none for its values, and passes their records on. */
function readerOf(name = ""): ((data: unknown) => unknown) | undefined {
  const own = name.slice("Temporal".length);
  if (!name.startsWith("Temporal") || !TEMPORAL_CLASSES.includes(own)) {
    return READERS.get(name);
  }
  // The types of the runtime declare it even where it is missing.
  const Class = (globalThis as unknown as Globals).Temporal?.[own];
  return Class && ((data) => {
    if (typeof data !== "string") return undefined;
    // The text rounds an offset to minutes, so the zone knows better. If its rules have changed, the offset keeps the instant.
    for (const offset of ["reject", "use"]) {
      try {
        return Class.from(data, { offset });
      } catch {
        continue;
      }
    }
    return undefined;
  });
}

/** A value as a record with a single key. */
export interface StandIn {
  readonly key: string;
  readonly data: unknown;
}

/**
 * Returns the plain data for a built-in object, also of another realm; `null` for all other
 * objects.
 */
export function standInOf(value: object): StandIn | null {
  const name = Object.prototype.toString.call(value).slice(8, -1);
  if (name.startsWith("Temporal.")) return temporalStandIn(value, name);
  // Instances of subclasses would arrive as something else.
  if (!READERS.has(name) || value.constructor?.name !== name) return null;
  const key = `__${name}__`;
  try {
    if (name === "Date") {
      return { key, data: Date.prototype.getTime.call(value) };
    }
    if (name === "Map") {
      return { key, data: [...Map.prototype.entries.call(value)].flat(1) };
    }
    if (name === "Set") {
      return { key, data: [...Set.prototype.values.call(value)] };
    }
    return { key, data: bytesOf(value) };
  } catch {
    return null; // It only has the name of the class.
  }
}

function temporalStandIn(value: object, tag: string): StandIn | null {
  const name = tag.replace(".", "");
  const isExact = `Temporal.${value.constructor?.name}` === tag;
  if (!isExact || !readerOf(name)) return null;
  return { key: `__${name}__`, data: String(value) };
}

/** Returns the value for a record with a single key, or `undefined` if it is a plain one. */
export function valueOfStandIn(key: string, data: unknown): unknown {
  return readerOf(KEY.exec(key)?.[1])?.(data);
}

/** Returns true if a record with a single field would not arrive as a record. */
export function hasReservedKey(record: Record<string, unknown>): boolean {
  return Object.keys(record).some((key) =>
    record[key] !== undefined && readerOf(KEY.exec(key)?.[1])
  );
}

/** Returns true for an object without a class, also of another realm. */
export function isRecord(value: object): value is Record<string, unknown> {
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null ||
    Object.getPrototypeOf(prototype) === null &&
      Object.hasOwn(prototype, "isPrototypeOf");
}

/** Returns the bytes of a `Uint8Array` of another realm, or `null`. */
export function foreignBytes(value: object): Uint8Array | null {
  const isBytes = ArrayBuffer.isView(value) &&
    Object.prototype.toString.call(value) === "[object Uint8Array]";
  return isBytes ? bytesOf(value) : null;
}

/**
 * Replaces built-in objects by plain data, and leaves out fields that are `undefined`. Returns all
 * else as it is.
 *
 * @throws {RangeError} If the value is nested too deeply.
 */
export function toPlain(value: unknown, depth = 0): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (depth > MAX_DEPTH) throw new RangeError("It is nested too deeply");
  if (value instanceof Uint8Array) return value;
  if (Array.isArray(value)) return toPlainArray(value, depth);
  if (isRecord(value)) {
    const fields = Object.entries(value).filter(([, one]) => one !== undefined);
    if (fields.length === 1 && hasReservedKey(value)) {
      throw new TypeError(
        `Cannot encode value: an object whose only field is "${
          fields[0]?.[0]
        }" would arrive as another value; add a field, or rename it`,
      );
    }
    const plain: Record<string, unknown> = Object.create(null);
    for (const [key, one] of fields) plain[key] = toPlain(one, depth + 1);
    return plain;
  }
  const standIn = standInOf(value);
  if (standIn === null) return foreignBytes(value) ?? value;
  return { [standIn.key]: toPlain(standIn.data, depth + 1) };
}

/** Copies an array only if one of its values changes, as it may be long. */
function toPlainArray(values: readonly unknown[], depth: number): unknown {
  let copy: unknown[] | null = null;
  for (let i = 0; i < values.length; i++) {
    const plain = toPlain(values[i], depth + 1);
    if (plain === values[i]) continue;
    copy ??= values.slice();
    copy[i] = plain;
  }
  return copy ?? values;
}

/** Replaces the stand-ins in decoded data by their values. */
export function fromPlain(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) return value;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) value[i] = fromPlain(value[i]);
    return value;
  }
  if (!isRecord(value)) return value;
  const keys = Object.keys(value);
  for (const key of keys) value[key] = fromPlain(value[key]);
  const [key = ""] = keys;
  if (keys.length !== 1) return value;
  return valueOfStandIn(key, value[key]) ?? value;
}

function mapOf(list: readonly unknown[]): Map<unknown, unknown> | undefined {
  if (list.length % 2 !== 0) return undefined;
  const map = new Map<unknown, unknown>();
  for (let i = 0; i < list.length; i += 2) map.set(list[i], list[i + 1]);
  return map;
}

function bytesOf(value: object): Uint8Array {
  return ArrayBuffer.isView(value)
    ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    : new Uint8Array(ArrayBuffer.prototype.slice.call(value, 0));
}

/** Returns a copy of bytes, as views need their alignment. */
function bufferOf(data: unknown, unit: number): ArrayBuffer | undefined {
  const isWhole = data instanceof Uint8Array && data.length % unit === 0;
  return isWhole ? new Uint8Array(data).buffer : undefined;
}

function arrayOf(
  make: new (buffer: ArrayBuffer) => unknown,
  unit: number,
): (data: unknown) => unknown {
  return (data) => {
    const buffer = bufferOf(data, unit);
    return buffer === undefined ? undefined : new make(buffer);
  };
}
