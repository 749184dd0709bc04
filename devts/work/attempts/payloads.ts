/** Data and results as bytes, so that an owner knows their lengths, and stores them unread. */
import type { Scope } from "@devts/node";
import { decodeExact, encodeExact } from "@devts/node/internal";

/** Room for all that surrounds a payload in a message or a row, in bytes. */
const ROOM = 65_536;
const NO_BYTES = new Uint8Array();

/** Encodes and decodes payloads. */
export class Payloads {
  /** Maximum length of a payload, and of all in a message, in bytes. */
  readonly max: number;
  readonly #codec: Scope["codec"];
  readonly logger: Scope["logger"];

  constructor(
    { codec, logger, maxMessage }: Pick<
      Scope,
      "codec" | "logger" | "maxMessage"
    >,
  ) {
    this.#codec = codec;
    this.logger = logger;
    // A codec may make bytes longer, and a message has the arguments of a call as bytes.
    const share = ROOM / codec.encode(new Uint8Array(ROOM)).length;
    this.max = Math.floor(share ** 2 * maxMessage) - ROOM;
  }

  /**
   * Encodes a value; `undefined` takes no bytes. `what` names it for an error.
   *
   * @throws {TypeError} If it cannot be encoded.
   * @throws {RangeError} If it is too long.
   */
  encode(value: unknown, what: string, max = this.max): Uint8Array {
    if (value === undefined) return NO_BYTES;
    let bytes: Uint8Array;
    try {
      bytes = encodeExact(this.#codec, value, this.logger);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new TypeError(`${what} cannot be stored: ${why}`, { cause: error });
    }
    this.checkLength(bytes.length, what, max);
    return bytes;
  }

  /** Returns true if a value can be encoded, whatever its length. */
  isData(value: unknown): boolean {
    try {
      if (value !== undefined) encodeExact(this.#codec, value);
      return true;
    } catch {
      return false;
    }
  }

  /** @throws {RangeError} If a length in bytes is above the limit. */
  checkLength(length: number, what: string, max = this.max): void {
    if (length <= max) return;
    throw new RangeError(
      `${what} takes ${length} bytes, and the limit is ${max}: store it elsewhere, and pass its name`,
    );
  }

  decode(bytes: Uint8Array): unknown {
    return bytes.length > 0 ? decodeExact(this.#codec, bytes) : undefined;
  }
}

/** Decodes a payload. The application names its type, as for the events of a node without a contract. */
export function decode<T>(payloads: Payloads, bytes: Uint8Array | null): T {
  return (bytes && payloads.decode(bytes)) as T;
}
