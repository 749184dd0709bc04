/** Checks and encodes the messages that this node publishes, and decodes those that it reads. */
import type { StandardSchema } from "@devts/node";
import {
  isSameBytes,
  MAX_TRACE,
  parsed,
  reasonOf,
  type Tracer,
} from "@devts/node/internal";
import { checkText } from "../../work/attempts/checks.ts";
import { decode, type Payloads } from "../../work/attempts/payloads.ts";
import { parseExactly } from "../../work/outbox/exact_json.ts";
import { refusalOf } from "../../work/attempts/errors.ts";
import { isSameData } from "../../work/same_data.ts";
import { parseStored, withMissing } from "../../work/stored_schema.ts";
import type { Encoded } from "../batch.ts";
import { INPUT_MARK, isInput } from "../input_mark.ts";
import { PARSED_BY, type ParsedOptions } from "../../work/parsed_by.ts";
import {
  type Content,
  contentOf,
  exactJsonOf,
  isFromSql,
  MARK,
  type Original,
  originalOf,
} from "../sql_messages.ts";

/** Room for the key, the id and the trace of a record, in bytes. */
const ROOM = 2_000 + 3 * MAX_TRACE;

/** The fields of a message other than its data, unchecked. */
export interface Fields extends ParsedOptions {
  readonly key?: unknown;
  readonly id?: unknown;
}

/** Returns a function that checks whether the data of a record is `undefined` or `null`, without decoding it. */
export function deletionTest(payloads: Payloads): (record: Encoded) => boolean {
  const none = payloads.encode(null, "null");
  return ({ data }) => data.length === 0 || isSameBytes(data, none);
}

/** The encoder of one topic. */
export class MessageEncoder {
  /** Maximum length of the data of a message, in bytes. */
  readonly max: number;
  readonly #payloads: Payloads;
  readonly #schema: StandardSchema | undefined;
  readonly #tracer: Tracer | null;
  readonly #isCompact: boolean;

  /** With `isCompact`, each message needs a key, and `null` or `undefined` is a deletion, which no schema sees. */
  constructor(
    payloads: Payloads,
    schema: StandardSchema | undefined,
    tracer: Tracer | null,
    isCompact = false,
  ) {
    this.max = payloads.max - ROOM;
    this.#payloads = payloads;
    this.#schema = schema;
    this.#tracer = tracer;
    this.#isCompact = isCompact;
  }

  /** `true` if this node has given the topic a schema. */
  get hasSchema(): boolean {
    return this.#schema !== undefined;
  }

  /**
   * Returns a message as a record, in the current trace. `what` starts the message of an error.
   *
   * @throws {TypeError} If it is malformed, or does not fit the schema.
   * @throws {RangeError} If it is too long.
   */
  record(what: string, data: unknown, fields: Fields): Encoded {
    const trace = this.#tracer?.inject() ?? "";
    const { key, id } = this.fields(what, fields);
    const isParsed = fields[PARSED_BY] === this.#schema;
    const value = isParsed ? data : this.#parse(what, data);
    const bytes = this.#encode(what, value);
    const mark = this.#isInput(bytes) ? INPUT_MARK : "";
    // The outbox table refuses a longer one.
    const fits = mark.length + trace.length <= MAX_TRACE;
    return { key, id, trace: fits ? mark + trace : mark, data: bytes };
  }

  /** Returns true if the schema accepts its encoded output unchanged. */
  #isInput(bytes: Uint8Array): boolean {
    if (!this.#schema) return true;
    try {
      const again = this.#parse("", this.#payloads.decode(bytes.slice()), true);
      return isSameBytes(this.#encode("", again), bytes);
    } catch {
      return false;
    }
  }

  /** Checks the key and the id of a message. */
  fields(what: string, { key = "", id }: Fields): Pick<Encoded, "key" | "id"> {
    checkText(`${what}its key`, key, 0);
    if (key === "" && this.#isCompact) {
      throw new TypeError(
        `${what}a message of a compacted topic needs a key, as in publish(data, { key })`,
      );
    }
    if (id === undefined) return { key, id: "" };
    checkText(`${what}its id`, id, 1);
    return { key, id };
  }

  /** Returns the data of a command as an original. */
  original(what: string, data: unknown): Original {
    return exactJsonOf(data) ?? this.#encode(what, data);
  }

  /** Checks and encodes an original. It throws as `record` does. */
  fromOriginal(given: Original): Content {
    if (typeof given !== "string") {
      this.#parse("", this.#payloads.decode(given));
      return { data: given, trace: MARK };
    }
    const output = this.#parse("", parseExactly(given));
    return contentOf(given, output, (one) => this.#encode("", one), this.max);
  }

  /** @throws {TypeError} If no reader could decode these bytes. */
  checkEncoded(bytes: Uint8Array): void {
    try {
      this.#payloads.decode(bytes);
    } catch (error) {
      throw new TypeError(
        `its data cannot be decoded: ${
          reasonOf(error)
        }. To publish JSON, call publish()`,
      );
    }
  }

  /** Returns the data of a record, as this node reads it. The application names its type. */
  decode<T>(record: Content): T {
    const payloads = this.#payloads;
    if (isFromSql(record)) {
      try {
        const original = originalOf(record, (bytes) => payloads.decode(bytes));
        return this.#parse("", original) as T;
      } catch {
        // Another schema has accepted it. So it arrives as if a node with that one had published it.
      }
    }
    const data = decode<T>(payloads, record.data);
    // The type of a compacted topic includes `undefined`.
    return data === null && this.#isCompact ? undefined as T : data;
  }

  /**
   * Returns the data of a record for the handler of a consumer: see `input_mark.ts`.
   *
   * @throws {PermanentError} If the schema refuses it.
   */
  forHandler<T>(record: Content): T {
    if (!this.#schema) return this.decode(record);
    const payloads = this.#payloads;
    const isSql = isFromSql(record);
    const data = isSql
      ? originalOf(record, (bytes) => payloads.decode(bytes))
      : this.decode(record);
    // The application names its type.
    if (!isSql && !isInput(record.trace)) {
      return this.#completed(record, data) as T;
    }
    try {
      return this.#parse("", data, !isSql) as T;
    } catch (error) {
      throw refusalOf(reasonOf(error));
    }
  }

  /** Returns data that a schema may have converted, with the defaults that it lacks. */
  #completed(record: Content, data: unknown): unknown {
    const outputs: unknown[] = [];
    try {
      outputs.push(this.#parse("", data, true));
      outputs.push(this.#parse("", outputs[0], true));
    } catch {
      // A schema may refuse its own output, such as the `Date` that it has made of a string.
      outputs.push(this.decode(record));
    }
    const [once, twice = once] = outputs
      .map((output) => withMissing(this.decode(record), output));
    if (isSameData(once, twice)) return once;
    throw refusalOf(
      "its schema adds a field that may depend on data which was converted before: add that field in the handler",
    );
  }

  #parse(what: string, data: unknown, isStored = false): unknown {
    if (this.#isCompact && (data ?? null) === null) return undefined;
    try {
      if (!this.#schema) return data;
      return isStored
        ? parseStored(this.#schema, data, true)
        : parsed(this.#schema, data);
    } catch (error) {
      throw new TypeError(`${what}its data is invalid: ${reasonOf(error)}`);
    }
  }

  #encode(what: string, value: unknown): Uint8Array {
    return this.#payloads.encode(value, `${what}its data`, this.max);
  }
}
