/**
 * Layout of a batch: events, requests and replies that travel in one payload.
 *
 * ```text
 * batch    kind u8 = 1 · flags u8 = 0 · entry…
 * entry    type u8 · name u8 · length u32 · [id u32] · [name bytes] · [extras] · data
 * type     0 event, 1 request, 2 reply, 3 error reply, 4 delivery, 5 delivery ack;
 *          + 0x80: no data; + 0x40: with extras; + 0x20: an event for this node alone
 * name     0…253: nth name of this batch; 254: a new one, as length u8 and bytes;
 *          255: none (replies and acks)
 * length   of the data, in bytes
 * id       of the request, in requests and replies; for deliveries see `delivery_messages.ts`
 * extras   length u16 and bytes: optional fields, see `extras.ts`
 * ```
 *
 * Numbers are big-endian. A batch can be read without state from earlier ones.
 */
import type { BufferCodec, Codec } from "@devts/protocol";
import { isBufferCodec } from "./bytes.ts";
import { isByNetwork } from "./group_choice.ts";
import { areExtras } from "./extras.ts";
import { StringCache } from "./string_cache.ts";
import { type Slab, SlabPool } from "./slab.ts";
import { PAYLOAD_EVENTS } from "./payload_kinds.ts";

/** Type of an entry: an event. */
export const EVENT = 0;
/** An event for one node alone. If that has no handler for it, the event is reported. */
export const DIRECT_EVENT = 0x20;
/** An event that expects a reply. */
export const REQUEST = 1;
/** The reply to a request. */
export const REPLY = 2;
/** The reason why a request has no reply. */
export const ERROR_REPLY = 3;
/** An event that must be acknowledged. */
export const DELIVERY = 4;
/** Acknowledges deliveries. */
export const DELIVERY_ACK = 5;

const NOTHING = new Uint8Array(0);
const NO_DATA = 0x80;
const EXTRAS = 0x40;
const ALONE = DIRECT_EVENT;
const TYPE = 0x1f;
const NEW_NAME = 254;
const NO_NAME = 255;
const BATCH_HEADER = 2;
const ENTRY_HEADER = 6;

/** Size from which a batch is closed, in bytes. */
export const BATCH_SIZE = 65536;
/** Maximum size of an entry without its extras and data, in bytes. */
const ENTRY_OVERHEAD = BATCH_HEADER + ENTRY_HEADER + 4 + 256;
/** Size of the first slab, in bytes. */
const FIRST_SLAB = 65536;
/** Maximum size of a slab, in bytes: enough for the longest events. */
const LARGEST_SLAB = 1048576;
/** Size up to which slabs grow under load, in bytes. Larger ones do not fit the processor's cache. */
const USUAL_SLAB = 262144;
/** Length from which a batch with a single entry counts as long, in bytes. */
const LONG_BATCH = 32_768;
// Minimum room in a slab to start a batch there, in bytes.
const SMALLEST_BATCH = 4096;

/** A finished batch. */
export interface Batch {
  /** The payload with the requested headroom in front. */
  readonly message: Uint8Array;
  /** The payload: a view of `message`. */
  readonly payload: Uint8Array;
  /** Number of entries. */
  readonly count: number;
  /** The slab that holds it, retained for the new owner, or `null` if it has its own memory. */
  readonly slab: Slab | null;
}

/** Options of {@linkcode BatchWriter}. */
export interface BatchWriterOptions {
  /** Provides the slabs. */
  readonly pool?: SlabPool;
  /** Size of the first slab, in bytes. */
  readonly firstSlab?: number;
  /** Maximum size of a slab, in bytes. */
  readonly largestSlab?: number;
  /** Returns the maximum length of a batch, in bytes. Called for each batch. */
  readonly longest?: () => number;
}

/**
 * Packs entries into batches.
 *
 * Batches are written one after the other into slabs of memory. So a small batch needs no
 * buffer of its own, and several leave in one write. The memory of a batch is reused after all
 * its owners have released the slab. The size of slabs doubles while they fill up, up to 256 KiB.
 * After a long event, the next slab has the maximum size, so that many long events are adjacent
 * and leave in one write.
 */
export class BatchWriter {
  readonly #headroom: number;
  readonly #codec: Codec;
  readonly #inPlace: BufferCodec | null;
  readonly #firstSlab: number;
  readonly #largestSlab: number;
  readonly #longestNow: () => number;
  readonly #pool: SlabPool;
  #memory: Slab | null = null;
  #slab: Uint8Array<ArrayBuffer> = NOTHING;
  /** Size of the next slab, in bytes. */
  #nextSlab: number;
  #start = 0;
  #end = 0;
  /** Maximum length of the open batch while it has a single entry. */
  #longest = Infinity;
  /** Offset at which the open batch is full. */
  #limit = 0;
  #count = 0;
  #names: Uint8Array[] = [];
  /** Offset of the data of the last entry, or -1. */
  #lastData = -1;

  constructor(
    codec: Codec,
    headroom: number,
    options: BatchWriterOptions = {},
  ) {
    const { firstSlab = FIRST_SLAB, largestSlab = LARGEST_SLAB } = options;
    this.#codec = codec;
    this.#headroom = headroom;
    this.#pool = options.pool ?? new SlabPool();
    this.#firstSlab = this.#nextSlab = firstSlab;
    this.#largestSlab = largestSlab;
    this.#longestNow = options.longest ?? (() => Infinity);
    this.#inPlace = isBufferCodec(codec) ? codec : null;
  }

  /** Length of the open batch, in bytes. */
  get length(): number {
    return this.#count === 0 ? 0 : this.#end - this.#start;
  }

  /** Number of entries in the open batch. */
  get count(): number {
    return this.#count;
  }

  /** The data of the last entry as a view, or `null`. */
  get lastData(): Uint8Array | null {
    return this.#lastData < 0
      ? null
      : this.#slab.subarray(this.#lastData, this.#end);
  }

  /** Copies the open batch of another writer. This one must be empty. */
  copy(other: BatchWriter): void {
    const batch = other.#slab.subarray(other.#start, other.#end);
    if (this.#slab.length - this.#start < batch.length + SMALLEST_BATCH) {
      this.#newSlab(batch.length);
    }
    this.#open();
    this.#slab.set(batch, this.#start);
    this.#end = this.#start + batch.length;
    this.#count = other.#count;
    this.#names = other.#names.slice();
  }

  /** Returns true if its slab has grown. */
  get isLarge(): boolean {
    return this.#slab.length > this.#firstSlab + this.#headroom;
  }

  /**
   * Reuses the slab from its start if all batches in it have been released. The writer must be
   * empty. Requests and replies that alternate then need no new memory.
   */
  rewind(): void {
    if (this.#memory?.isShared === false) this.#start = this.#headroom;
  }

  /** Releases a large slab after load. The writer must be empty. */
  rest(): void {
    this.#nextSlab = this.#firstSlab;
    if (!this.isLarge) return;
    this.#memory?.release();
    this.#memory = null;
    this.#slab = NOTHING;
    this.#start = 0;
  }

  /**
   * Adds an entry. The codec encodes the value; `undefined` means no data. `extras` come from
   * `writeExtras`.
   *
   * @returns `false` if it does not fit. Then take the batch and try again. If the batch was
   * empty, use {@linkcode BatchWriter.single}.
   * @throws {TypeError} If the codec cannot encode the value.
   */
  add(
    type: number,
    name: Uint8Array | null,
    id: number,
    value: unknown,
    extras: Uint8Array | null = null,
  ): boolean {
    if (value === undefined) {
      return this.addBytes(type, name, id, null, extras);
    }
    const codec = this.#inPlace;
    if (codec === null) {
      const bytes = this.#codec.encode(value);
      return this.addBytes(type, name, id, bytes, extras);
    }
    if (type === EVENT && extras === null && this.#names[0] === name) {
      return this.#addAgain(codec, value);
    }
    return this.#addInPlace(codec, type, name, id, value, extras) ||
      (this.#useNextSlab() &&
        this.#addInPlace(codec, type, name, id, value, extras));
  }

  /**
   * Adds an entry like {@linkcode BatchWriter.add}, with encoded data. `null` means no data.
   */
  addBytes(
    type: number,
    name: Uint8Array | null,
    id: number,
    bytes: Uint8Array | null,
    extras: Uint8Array | null = null,
  ): boolean {
    return this.#tryBytes(type, name, id, bytes, extras) ||
      (this.#useNextSlab() && this.#tryBytes(type, name, id, bytes, extras));
  }

  /** Returns a batch with a single entry of any size. */
  single(
    type: number,
    name: Uint8Array | null,
    id: number,
    bytes: Uint8Array,
    extras: Uint8Array | null = null,
  ): Batch {
    const headroom = this.#headroom;
    const message = new Uint8Array(
      headroom + overheadOf(extras?.length) + bytes.length,
    );
    const start = writeBatchHeader(message, headroom);
    const at = writeEntry(
      message,
      start,
      type,
      name,
      name ? NEW_NAME : NO_NAME,
      id,
      extras,
    );
    message.set(bytes, at);
    writeLength(message, start, bytes.length);
    const end = at + bytes.length;
    return {
      message: message.subarray(0, end),
      payload: message.subarray(headroom, end),
      count: 1,
      slab: null,
    };
  }

  /** Returns the open batch. The next entry starts another one. */
  take(): Batch {
    const start = this.#start - this.#headroom;
    if (this.#count === 1 && this.#end - start >= LONG_BATCH) {
      this.#nextSlab = this.#largestSlab;
    }
    const batch = {
      message: this.#slab.subarray(start, this.#end),
      payload: this.#slab.subarray(this.#start, this.#end),
      count: this.#count,
      slab: this.#memory,
    };
    this.#memory?.retain();
    this.#start = this.#end + this.#headroom;
    this.#count = 0;
    if (this.#names.length > 0) this.#names = [];
    return batch;
  }

  /** A shortcut for the most frequent entries: events without extras, with the first name of the batch. */
  #addAgain(codec: BufferCodec, value: unknown): boolean {
    const slab = this.#slab;
    const entry = this.#end;
    if (this.#limit - entry < ENTRY_OVERHEAD) return false;
    const at = entry + ENTRY_HEADER;
    const end = codec.encodeInto(value, slab, at);
    if (end < 0 || end > this.#limit) return false;
    slab[entry] = EVENT;
    slab[entry + 1] = 0;
    writeLength(slab, entry, end - at);
    this.#lastData = at;
    this.#end = end;
    this.#count++;
    return true;
  }

  #addInPlace(
    codec: BufferCodec,
    type: number,
    name: Uint8Array | null,
    id: number,
    value: unknown,
    extras: Uint8Array | null,
  ): boolean {
    const at = this.#begin(type, name, id, extras);
    if (at < 0) return false;
    const end = codec.encodeInto(value, this.#slab, at);
    if (end < 0 || end > this.#maxEnd(at, extras)) return false;
    this.#lastData = at;
    return this.#commit(at, end, name);
  }

  #tryBytes(
    type: number,
    name: Uint8Array | null,
    id: number,
    bytes: Uint8Array | null,
    extras: Uint8Array | null,
  ): boolean {
    const flags = bytes === null ? type | NO_DATA : type;
    const at = this.#begin(flags, name, id, extras);
    if (at < 0) return false;
    this.#lastData = -1;
    if (bytes === null) return this.#commit(at, at, name);
    const end = at + bytes.length;
    if (end > this.#maxEnd(at, extras)) return false;
    this.#slab.set(bytes, at);
    this.#lastData = at;
    return this.#commit(at, end, name);
  }

  /**
   * Returns the offset at which an entry must end whose data begins at `at`. A single entry may be
   * longer than a batch. Its maximum does not depend on its name, nor on the room in the slab.
   */
  #maxEnd(at: number, extras: Uint8Array | null): number {
    if (this.#count > 0) return this.#limit;
    const longest = this.#longest - overheadOf(extras?.length);
    return Math.min(this.#slab.length, at + longest);
  }

  #open(): void {
    if (this.#slab.length - this.#start < SMALLEST_BATCH) this.#newSlab();
    this.#end = writeBatchHeader(this.#slab, this.#start);
    this.#longest = this.#longestNow();
    const max = Math.min(BATCH_SIZE, this.#longest);
    this.#limit = Math.min(this.#slab.length, this.#start + max);
  }

  /** Takes the next slab, with room for at least `needed` bytes. */
  #newSlab(needed = 0): void {
    const size = Math.min(
      this.#largestSlab,
      Math.max(this.#nextSlab, 2 * needed + SMALLEST_BATCH),
    );
    this.#memory?.release();
    this.#memory = this.#pool.take(this.#headroom + size);
    this.#slab = this.#memory.bytes;
    this.#start = this.#headroom;
    this.#nextSlab = Math.min(this.#largestSlab, USUAL_SLAB, 2 * size);
  }

  /** Takes a new slab if an entry does not fit in the rest of this one. */
  #useNextSlab(): boolean {
    if (this.#count > 0 || this.#isLargest()) return false;
    this.#newSlab(this.#slab.length);
    return true;
  }

  /** Returns true if the batch starts at the beginning of a slab of maximum size. */
  #isLargest(): boolean {
    return this.#start === this.#headroom &&
      this.#slab.length >= this.#largestSlab;
  }

  /** Writes an entry up to its data and returns that offset, or -1 if there is no room. */
  #begin(
    type: number,
    name: Uint8Array | null,
    id: number,
    extras: Uint8Array | null,
  ): number {
    if (this.#count === 0) this.#open();
    const at = this.#end;
    if (this.#limit - at < overheadOf(extras?.length)) return -1;
    const ref = name === null ? NO_NAME : this.#refOf(name);
    return writeEntry(this.#slab, at, type, name, ref, id, extras);
  }

  #refOf(name: Uint8Array): number {
    if (this.#names[0] === name) return 0;
    const known = this.#names.indexOf(name);
    return known < 0 ? NEW_NAME : known;
  }

  #commit(dataStart: number, end: number, name: Uint8Array | null): true {
    const slab = this.#slab;
    const start = this.#end;
    writeLength(slab, start, end - dataStart);
    if (
      slab[start + 1] === NEW_NAME && name !== null &&
      this.#names.length < NEW_NAME
    ) {
      this.#names.push(name);
    }
    this.#end = end;
    this.#count++;
    return true;
  }
}

function writeBatchHeader(target: Uint8Array, at: number): number {
  target[at] = PAYLOAD_EVENTS;
  target[at + 1] = 0;
  return at + BATCH_HEADER;
}

function writeEntry(
  target: Uint8Array,
  at: number,
  type: number,
  name: Uint8Array | null,
  ref: number,
  id: number,
  extras: Uint8Array | null,
): number {
  target[at] = extras === null ? type : type | EXTRAS;
  target[at + 1] = ref;
  let next = at + ENTRY_HEADER;
  if ((type & TYPE) !== EVENT) {
    target[next] = id >>> 24;
    target[next + 1] = id >>> 16;
    target[next + 2] = id >>> 8;
    target[next + 3] = id;
    next += 4;
  }
  if (ref === NEW_NAME && name !== null) {
    target[next] = name.length;
    target.set(name, next + 1);
    next += 1 + name.length;
  }
  if (extras === null) return next;
  target[next] = extras.length >>> 8;
  target[next + 1] = extras.length;
  target.set(extras, next + 2);
  return next + 2 + extras.length;
}

/** Returns the maximum size of an entry without its data. `extras` is the length of its extras, or 0. */
export function overheadOf(extras = 0): number {
  return ENTRY_OVERHEAD + (extras === 0 ? 0 : 2 + extras);
}

function writeLength(target: Uint8Array, entry: number, length: number): void {
  target[entry + 2] = length >>> 24;
  target[entry + 3] = length >>> 16;
  target[entry + 4] = length >>> 8;
  target[entry + 5] = length;
}

/** Receives the entries of a batch. */
export interface BatchVisitor<Name> {
  /** Returns the visitor's own object for a name. Called once per name and batch. */
  resolve(name: string): Name;
  /**
   * Receives the offsets of the extras of the next entry. They are well-formed, as `extraIn`
   * requires.
   */
  extras(start: number, end: number): void;
  /**
   * Receives an event or a request. `alone` is `true` if it is for this node alone, as requests
   * are. `start` and `end` are the offsets of the data; without data, `start` is -1.
   */
  event(
    name: Name,
    request: number,
    alone: boolean,
    start: number,
    end: number,
  ): void;
  /** Receives a reply, or the reason why there is none. */
  reply(id: number, failed: boolean, start: number, end: number): void;
  /** Receives a delivery, after its extras. */
  delivery(name: Name, id: number, start: number, end: number): void;
  /** Receives acknowledgements of deliveries. */
  ack(id: number, start: number, end: number): void;
}

/** Stands for the request id of an event that expects no reply. */
export const NO_REQUEST = -1;

/**
 * Reads a batch and passes each entry to the visitor. Returns the number of entries.
 *
 * @throws {SyntaxError} If it is malformed. The entries before the fault have been visited.
 */
export function readBatch<Name>(
  payload: Uint8Array,
  visitor: BatchVisitor<Name>,
): number {
  if (payload.length < BATCH_HEADER || payload[1] !== 0) {
    throw malformed("header");
  }
  const names: Name[] = [];
  let at = BATCH_HEADER;
  let count = 0;
  while (at < payload.length) {
    count++;
    if (payload.length - at < ENTRY_HEADER) throw malformed("entry");
    const flags = byteAt(payload, at);
    const type = flags & TYPE;
    const ref = byteAt(payload, at + 1);
    const length = uint32At(payload, at + 2);
    at += ENTRY_HEADER;
    if (flags === EVENT && ref < names.length) {
      // A shortcut for the most frequent entries.
      const name = names[ref];
      const end = at + length;
      if (name === undefined) throw malformed("name");
      if (end > payload.length) throw malformed("length");
      visitor.event(name, NO_REQUEST, false, at, end);
      at = end;
      continue;
    }
    let id = NO_REQUEST;
    if (type !== EVENT) {
      if (type > DELIVERY_ACK || (flags & ALONE) !== 0) throw malformed("type");
      if (payload.length - at < 4) throw malformed("id");
      id = uint32At(payload, at);
      at += 4;
    }
    let name: Name | undefined;
    if (ref === NEW_NAME) {
      const size = at < payload.length ? byteAt(payload, at) : 0;
      at++;
      if (size === 0 || payload.length - at < size) throw malformed("name");
      name = visitor.resolve(texts.read(payload, at, at + size));
      if (names.length < NEW_NAME) names.push(name);
      at += size;
    } else if (ref !== NO_NAME) {
      if (ref >= names.length) throw malformed("name");
      name = names[ref];
    }
    if ((flags & EXTRAS) !== 0) {
      const first = at + 2;
      if (first > payload.length) throw malformed("extras");
      at = first + uint16At(payload, at);
      if (at > payload.length || !areExtras(payload, first, at)) {
        throw malformed("extras");
      }
      visitor.extras(first, at);
    }
    const hasData = (flags & NO_DATA) === 0;
    const end = at + length;
    if (end > payload.length || (!hasData && length > 0)) {
      throw malformed("length");
    }
    const start = hasData ? at : -1;
    if (type === EVENT || type === REQUEST) {
      if (name === undefined) throw malformed("name");
      const alone = type === REQUEST || (flags & ALONE) !== 0;
      visitor.event(name, id, alone, start, end);
    } else if (type === DELIVERY) {
      if (name === undefined) throw malformed("name");
      visitor.delivery(name, id, start, end);
    } else {
      if (ref !== NO_NAME) throw malformed("name");
      if (type === DELIVERY_ACK) visitor.ack(id, start, end);
      else visitor.reply(id, type === ERROR_REPLY, start, end);
    }
    at = end;
  }
  return count;
}

/**
 * Returns the ids of the requests at the beginning of a batch, which may be cut off anywhere.
 */
export function requestsIn(head: Uint8Array): number[] {
  return idsIn(head, REQUEST);
}

/** Returns the ids of the requests whose replies are at the beginning of a batch. */
export function repliesIn(head: Uint8Array): number[] {
  return idsIn(head, REPLY);
}

/**
 * Returns the ids of the deliveries at the beginning of a batch, which may be cut off anywhere.
 */
export function deliveriesIn(head: Uint8Array): number[] {
  return idsIn(head, DELIVERY);
}

/** Returns true if a batch has a single event, whose recipient the network has chosen. */
export function isChosenByNetwork(payload: Uint8Array): boolean {
  if ((byteAt(payload, BATCH_HEADER) & EXTRAS) === 0) return false;
  let isChosen = false;
  const nothing = (): void => {};
  readBatch(payload, {
    resolve: (name) => name,
    extras: (start, end) => isChosen ||= isByNetwork(payload, start, end),
    event: nothing,
    reply: nothing,
    delivery: nothing,
    ack: nothing,
  });
  return isChosen;
}

/** Maximum number of names that are reported for a lost batch. */
const MAX_LOST_NAMES = 16;

/** Returns the event names at the beginning of a batch, once each and at most 16. */
export function namesIn(head: Uint8Array): string[] {
  const names: string[] = [];
  const note = (name: string): string => {
    if (names.length < MAX_LOST_NAMES) names.push(name);
    return name;
  };
  const nothing = (): void => {};
  try {
    readBatch(head, {
      resolve: note,
      extras: nothing,
      event: nothing,
      reply: nothing,
      delivery: nothing,
      ack: nothing,
    });
  } catch {
    // The batch is cut off here.
  }
  return names;
}

function idsIn(head: Uint8Array, wanted: number): number[] {
  const ids: number[] = [];
  let at = BATCH_HEADER;
  while (at + ENTRY_HEADER + 4 <= head.length) {
    const flags = byteAt(head, at);
    const type = flags & TYPE;
    const isNamed = byteAt(head, at + 1) === NEW_NAME;
    const length = uint32At(head, at + 2);
    at += ENTRY_HEADER;
    if (type === wanted) ids.push(uint32At(head, at));
    if (type !== EVENT) at += 4;
    if (isNamed) at += 1 + byteAt(head, at);
    if ((flags & EXTRAS) !== 0) at += 2 + uint16At(head, at);
    at += length;
  }
  return ids;
}

function malformed(part: string): SyntaxError {
  return new SyntaxError(
    `Cannot read a batch of events: its ${part} is malformed`,
  );
}

function byteAt(source: Uint8Array, at: number): number {
  return source[at] ?? 0;
}

function uint16At(source: Uint8Array, at: number): number {
  return byteAt(source, at) << 8 | byteAt(source, at + 1);
}

function uint32At(source: Uint8Array, at: number): number {
  return (byteAt(source, at) << 24 | byteAt(source, at + 1) << 16 |
    byteAt(source, at + 2) << 8 | byteAt(source, at + 3)) >>> 0;
}

/** Recently decoded event names. */
const texts = new StringCache(() => malformed("name"));
