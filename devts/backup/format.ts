/** Encodes and parses backup files, without I/O. `README.md` specifies the bytes. */
import {
  arrayOf,
  isString,
  isStrings,
  orMissing,
  propertiesOf,
  type ReceiptTally,
  shape,
} from "@devts/node/internal";
import { crc32 } from "node:zlib";
import {
  encodeEntries,
  isTally,
  type KeyEntry,
  type KeyPiece,
  MAX_ENTRIES,
  readEntries,
  readerOf,
  readPiece,
  writePiece,
} from "@devts/node/objects/internal";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

/** The first bytes of every backup. */
export const MAGIC: Uint8Array = encoder.encode("devts backup\n");
/** The format that is written. Format 1 is the same without pieces. */
const VERSION = 2;
/** The types of frames. */
const HEADER = 1;
const KEYS = 2;
const END = 3;
const PIECE = 4;
/** Length of the type and the length of a frame, and of a checksum, in bytes. */
const HEAD = 5;
const CHECKSUM = 4;
/** Minimum length of a read, in bytes. Two reads for each frame would cost more than parsing it. */
const READ_AHEAD = 262_144;

/** The metadata at the start of a backup. */
export interface Header {
  /** Unique id of this backup. */
  readonly id: string;
  readonly cluster: string;
  /** Time at which it began, in ms since 1970. */
  readonly created: number;
  /** For each of `features`, the time up to which its ids had expired. An outage keeps it before `created`, the default. */
  readonly expired?: readonly number[] | undefined;
  /** Name of the codec of the values. */
  readonly codec: string;
  readonly features: readonly string[];
  /** Those of the features that are coordinations. */
  readonly coordinations?: readonly string[] | undefined;
  /** The features that the operator has left out. It is missing if a server of 0.4.0 took part, which reports no coordination. */
  readonly skipped?: readonly string[] | undefined;
  /** A clause that says why the file is no snapshot. Files of 0.5.0 never have it. */
  readonly noSnapshot?: string | undefined;
}

/** The tallies of the features that have had receipts; `null` for one that changed during the backup. See `tables.ts`. */
export type Tallies = Readonly<Record<string, ReceiptTally | null>>;

/** The metadata at the end of a backup. */
export interface Trailer {
  /** The highest epoch of any feature. */
  readonly epoch: number;
  readonly tallies?: Tallies | undefined;
}

/** Keys of one feature, or a piece of a large one. */
export interface Block {
  readonly feature: string;
  readonly entries: readonly KeyEntry[];
  /** With it, there are no entries. */
  readonly piece?: KeyPiece | undefined;
}

/** A block that is not parsed yet. */
export interface Frame {
  readonly feature: string;
  /** Its encoded entries; `null` if it has a piece. */
  readonly encoded: Uint8Array | null;
  /** The position after it in the file. */
  readonly position: number;
  parse(): Block;
}

/** The bytes of a backup. */
export interface Source {
  readonly size: number;
  /** Resolves to fewer bytes only at the end. */
  read(position: number, length: number): Promise<Uint8Array>;
}

/** Returns the bytes of a backup piece by piece. They must be stored in the order of the calls. */
export class BackupEncoder {
  readonly #header: Header;
  #checksum = 0;

  constructor(header: Header) {
    this.#header = header;
  }

  start(): Uint8Array[] {
    const start = Uint8Array.of(...MAGIC, VERSION >> 8, VERSION & 0xff);
    this.#checksum = crc32(start);
    return [
      start,
      ...this.#frame(HEADER, encoder.encode(JSON.stringify(this.#header))),
    ];
  }

  block({ feature, entries, piece }: Block): Uint8Array[] {
    const position = this.#header.features.indexOf(feature);
    return this.#frame(
      piece ? PIECE : KEYS,
      encodeEntries(entries, (writer) => {
        writer.u32(position);
        if (piece) writePiece(writer, piece);
      }),
    );
  }

  end(trailer: Trailer): Uint8Array[] {
    return this.#frame(END, encoder.encode(JSON.stringify(trailer)));
  }

  #frame(type: number, payload: Uint8Array): Uint8Array[] {
    const head = Uint8Array.of(type, ...u32(payload.length));
    return [head, payload].flatMap((
      bytes,
    ) => [bytes, u32(this.#checksum = crc32(bytes, this.#checksum))]);
  }
}

/** Parses a backup from its start. All methods reject with a `SyntaxError` that names the fault. */
export class BackupParser {
  /** Number of bytes that were read. */
  position = 0;
  readonly #source: Source;
  #checksum = 0;
  /** The bytes from the position on that are already read. */
  #ahead: Uint8Array = new Uint8Array(0);
  #features: readonly string[] = [];
  #trailer: Trailer | null = null;

  constructor(source: Source) {
    this.#source = source;
  }

  /** Reads the start. */
  async header(): Promise<Header> {
    const start = await this.#source.read(0, MAGIC.length + 2);
    if (start.length === 0) throw new SyntaxError("the file is empty");
    if (start[0] === 0x1f && start[1] === 0x8b) {
      throw new SyntaxError("the file is compressed: run gunzip first");
    }
    if (start.some((byte, at) => at < MAGIC.length && byte !== MAGIC[at])) {
      throw new SyntaxError("the file is not a result of `devts backup`");
    }
    const version = viewOf(await this.#take(MAGIC.length + 2)).getUint16(
      MAGIC.length,
    );
    if (version < 1 || version > VERSION) {
      throw new SyntaxError(
        `the file has format ${version}, and this version of devts reads up to format ${VERSION}: upgrade it`,
      );
    }
    this.#checksum = crc32(start);
    const { type, payload } = await this.#frame();
    const header = type === HEADER ? jsonOf(payload) : null;
    if (!isHeader(header)) throw this.#damaged();
    this.#features = header.features;
    return header;
  }

  /** Iterates over the keys, up to the end of the file. */
  async *blocks(): AsyncGenerator<Block> {
    for await (const frame of this.frames()) yield frame.parse();
  }

  /** Does the same as {@linkcode blocks}, and checks only the checksums. */
  async *frames(): AsyncGenerator<Frame> {
    for (;;) {
      const { type, payload } = await this.#frame();
      if (type === END) return this.#end(jsonOf(payload));
      const reader = readerOf(payload, "the keys");
      const hasKeys = type === KEYS || type === PIECE;
      const feature = hasKeys ? this.#features[reader.u32()] : undefined;
      if (feature === undefined) throw this.#damaged();
      yield {
        feature,
        encoded: type === KEYS ? payload.subarray(reader.at) : null,
        position: this.position,
        parse: () =>
          type === KEYS
            ? { feature, entries: readEntries(reader) }
            : { feature, entries: [], piece: readPiece(reader) },
      };
    }
  }

  /** The end, once {@linkcode blocks} has reached it. */
  get trailer(): Trailer {
    if (!this.#trailer) {
      throw new TypeError("Cannot read the end of a backup before its keys");
    }
    return this.#trailer;
  }

  #end(trailer: Record<string, unknown> | null): void {
    const epoch = trailer?.epoch;
    // Epochs have 48 bits, and must be able to rise.
    const isEpoch = typeof epoch === "number" && Number.isInteger(epoch) &&
      epoch >= 0 && epoch < 2 ** 47;
    if (!isEpoch || this.position !== this.#source.size) throw this.#damaged();
    const tallies = trailer?.tallies;
    if (tallies !== undefined && !areTallies(tallies)) throw this.#damaged();
    this.#trailer = { epoch, ...tallies && { tallies } };
  }

  async #frame(): Promise<
    { readonly type: number; readonly payload: Uint8Array }
  > {
    // The length has a checksum of its own, so that a damaged one allocates nothing.
    const head = viewOf(await this.#checked(HEAD));
    const length = head.getUint32(1);
    if (length > MAX_ENTRIES - CHECKSUM) throw this.#damaged();
    return { type: head.getUint8(0), payload: await this.#checked(length) };
  }

  async #checked(length: number): Promise<Uint8Array> {
    const bytes = await this.#take(length + CHECKSUM);
    const data = bytes.subarray(0, length);
    this.#checksum = crc32(data, this.#checksum);
    if (viewOf(bytes).getUint32(length) !== this.#checksum) {
      throw this.#damaged();
    }
    return data;
  }

  async #take(length: number): Promise<Uint8Array> {
    const source = this.#source;
    const left = source.size - this.position;
    if (this.#ahead.length < length && length <= left) {
      this.#ahead = await source.read(
        this.position,
        Math.min(left, Math.max(length, READ_AHEAD)),
      );
    }
    const bytes = this.#ahead.subarray(0, length);
    this.#ahead = this.#ahead.subarray(length);
    if (bytes.length !== length) {
      throw new SyntaxError(`the file is truncated after ${source.size} bytes`);
    }
    this.position += length;
    return bytes;
  }

  #damaged(): SyntaxError {
    return new SyntaxError(`the file is damaged before byte ${this.position}`);
  }
}

function u32(value: number): Uint8Array {
  return Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value);
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}

function jsonOf(bytes: Uint8Array): Record<string, unknown> | null {
  try {
    return propertiesOf(JSON.parse(decoder.decode(bytes)));
  } catch {
    return null;
  }
}

const isHeader = shape<Header>({
  id: (id) => isString(id) && /^[\w-]{1,64}$/.test(id),
  cluster: isString,
  created: isTime,
  expired: orMissing(arrayOf(isTime)),
  codec: isString,
  features: (names) => isStrings(names) && new Set(names).size === names.length,
  coordinations: orMissing(isStrings),
  skipped: orMissing(isStrings),
  noSnapshot: orMissing(isString),
});

function isTime(value: unknown): boolean {
  return typeof value === "number" && Math.abs(value) < 2 ** 48;
}

function areTallies(value: unknown): value is Tallies {
  return typeof value === "object" && value !== null &&
    Object.values(value).every((one) => one === null || isTally(one));
}
