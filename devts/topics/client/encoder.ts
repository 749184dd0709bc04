/** Checks and encodes the messages that this node publishes. */
import type { StandardSchema } from "@devts/node";
import { MAX_TRACE, parsed, reasonOf, type Tracer } from "@devts/node/internal";
import { checkText } from "../../work/attempts/checks.ts";
import type { Payloads } from "../../work/attempts/payloads.ts";
import type { Encoded } from "../batch.ts";

/** Room for the key, the id and the trace of a record, in bytes. */
const ROOM = 2_000 + 3 * MAX_TRACE;

/** The fields of a message besides its data, unchecked. */
export interface Fields {
  readonly key?: unknown;
  readonly id?: unknown;
}

/** The encoder of one topic. */
export class MessageEncoder {
  /** Maximum length of the data of a message, in bytes. */
  readonly max: number;
  readonly #payloads: Payloads;
  readonly #schema: StandardSchema | undefined;
  readonly #tracer: Tracer | null;

  constructor(
    payloads: Payloads,
    schema: StandardSchema | undefined,
    tracer: Tracer | null,
  ) {
    this.max = payloads.max - ROOM;
    this.#payloads = payloads;
    this.#schema = schema;
    this.#tracer = tracer;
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
    return { key, id, trace, data: this.data(what, data) };
  }

  /** Checks the key and the id of a message. */
  fields(what: string, { key = "", id }: Fields): Pick<Encoded, "key" | "id"> {
    checkText(`${what}its key`, key, 0);
    if (id === undefined) return { key, id: "" };
    checkText(`${what}its id`, id, 1);
    return { key, id };
  }

  /** Checks and encodes the data of a message. */
  data(what: string, data: unknown): Uint8Array {
    let value = data;
    try {
      if (this.#schema) value = parsed(this.#schema, data);
    } catch (error) {
      throw new TypeError(`${what}its data is invalid: ${reasonOf(error)}`);
    }
    return this.#payloads.encode(value, `${what}its data`, this.max);
  }
}
