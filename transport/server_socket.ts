/** The server end of a WebSocket (RFC 6455) over a TCP socket. */
import { byteStream, closeQuietly, writeAll } from "./socket_stream.ts";
import type { SocketConn } from "./socket_types.ts";
import type { ByteStream } from "./framing.ts";
import type { IncomingMessage } from "./types.ts";

// Opcodes and flags of frames (RFC 6455 §5.2).
const CONTINUATION = 0;
const TEXT = 1;
const BINARY = 2;
const CLOSE = 8;
const PING = 9;
const PONG = 10;
const FINAL = 0x80;
const MASKED = 0x80;
const MAX_CONTROL = 125;

/** Close codes: protocol error, message too big, no code received, connection broken. */
const VIOLATED = 1002;
const TOO_LONG = 1009;
const NO_CODE = 1005;
const BROKEN = 1006;

const READ = 64 * 1024;
/** Minimum length for unmasking four bytes at a time, which needs some preparation. */
const WORTH_WORDS = 512;
/** Time for the other end to answer a close frame, in ms. */
const CLOSE_TIMEOUT = 2_000;
/** Maximum number of queued frames. Above it, pings get no answer. */
const MAX_WAITING = 1_000;
/** Length of a mask and maximum length of a frame header, in bytes. */
const MASK = 4;
const MAX_HEAD = 14;

const EMPTY = new Uint8Array(0);

/** A frame header. */
interface Head {
  readonly isFinal: boolean;
  readonly opcode: number;
  readonly length: number;
  readonly mask: Uint8Array;
}

/**
 * The server end of a WebSocket after the upgrade, with the events and methods that a
 * connection uses. The runtime's own `WebSocket` assembles a fragmented message of any
 * length before it reports it, even after closing. This one stores at most the longest
 * allowed message, and reports the progress of each.
 */
export class ServerSocket {
  onmessage: ((event: { readonly data: unknown }) => void) | null = null;
  onclose:
    | ((event: { readonly code: number; readonly wasClean: boolean }) => void)
    | null = null;
  onerror: ((event: Event) => void) | null = null;
  /** Called with the announced length of a message that exceeds the limit. */
  ontoolong: ((length: number) => void) | null = null;
  readyState: number = WebSocket.OPEN;
  bufferedAmount = 0;
  /** Resolves once the TCP socket is released. Never rejects. */
  readonly released: Promise<void>;
  readonly #conn: SocketConn;
  readonly #stream: ByteStream;
  readonly #ended = Promise.withResolvers<void>();
  readonly #limit: number;
  readonly #outgoing: Uint8Array[] = [];
  #writing = false;
  /** Called once the queue is empty. */
  #flushed: (() => void) | undefined;
  /** First bytes of a frame header that has not arrived completely. */
  #headBytes = EMPTY;
  /** The frame that is arriving: its header, its payload so far, and the length of that. */
  #head: Head | null = null;
  #payload: Uint8Array<ArrayBuffer>[] = [];
  #arrived = 0;
  /** Earlier frames of the same message, and their total length. */
  #opcode = CONTINUATION;
  #parts: Uint8Array<ArrayBuffer>[] = [];
  #length = 0;
  /** Number of messages that have arrived. */
  #taken = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isOver = false;

  /**
   * @param limit Maximum length of a message in bytes.
   */
  constructor(conn: SocketConn, limit: number) {
    this.#conn = conn;
    this.#stream = byteStream(conn, this.#ended.resolve);
    this.#limit = limit;
    this.released = this.#ended.promise;
  }

  /** Progress of the message that is arriving. */
  get arriving(): IncomingMessage | null {
    const bytes = this.#headBytes.length + this.#arrived + this.#length;
    const hasBegun = bytes > 0 || this.#head !== null;
    return hasBegun ? { message: this.#taken, bytes } : null;
  }

  /** Starts to read, beginning with the bytes that arrived after the upgrade request. */
  start(rest: Uint8Array): void {
    this.#read(rest);
  }

  send(message: Uint8Array): void {
    if (this.readyState === WebSocket.OPEN) this.#write(BINARY, message);
  }

  close(code: number): void {
    if (this.readyState !== WebSocket.OPEN) return;
    this.#sendClose(Uint8Array.of(code >> 8, code & 0xff));
    this.#timer = setTimeout(() => this.#end(BROKEN), CLOSE_TIMEOUT);
  }

  // -- Reading --

  async #read(rest: Uint8Array): Promise<void> {
    const buffer = new Uint8Array(READ);
    let bytes: Uint8Array | null = rest;
    try {
      while (bytes !== null && !this.#isOver) {
        this.#take(bytes);
        const count = this.#isOver ? null : await this.#stream.read(buffer);
        bytes = count === null ? null : buffer.subarray(0, count);
      }
    } catch {
      // Broken, or closed by this end.
    }
    this.#end(BROKEN);
  }

  #take(bytes: Uint8Array): void {
    let rest = bytes;
    while (rest.length > 0 && !this.#isOver) {
      rest = this.#head === null
        ? this.#takeHead(rest)
        : this.#takePayload(this.#head, rest);
    }
  }

  /** Reads the rest of a frame header. Returns the bytes behind it. */
  #takeHead(bytes: Uint8Array): Uint8Array {
    const start = this.#headBytes.length;
    const more = bytes.subarray(0, MAX_HEAD - start);
    const known = start === 0 ? more : joined([this.#headBytes, more]);
    const size = headSize(known);
    if (known.length < size) {
      this.#headBytes = known.slice();
      return EMPTY;
    }
    const head = headOf(known.subarray(0, size));
    this.#headBytes = EMPTY;
    const isMessage = head !== null && head.opcode < CLOSE;
    const total = this.#length + (head?.length ?? 0);
    if (head === null || !this.#isInPlace(head)) this.#fail(VIOLATED);
    else if (isMessage && total > this.#limit) {
      this.ontoolong?.(total);
      this.#fail(TOO_LONG);
    } else {
      this.#head = head;
      if (head.length === 0) this.#finishFrame(head);
    }
    return bytes.subarray(size - start);
  }

  /** Returns true if the protocol allows this frame at this point. */
  #isInPlace({ opcode, isFinal, length }: Head): boolean {
    if (opcode >= CLOSE) return isFinal && length <= MAX_CONTROL;
    return (opcode === CONTINUATION) === (this.#opcode !== CONTINUATION);
  }

  #takePayload(head: Head, bytes: Uint8Array): Uint8Array {
    const part = new Uint8Array(
      bytes.subarray(0, head.length - this.#arrived),
    );
    unmask(part, head.mask, this.#arrived);
    this.#payload.push(part);
    this.#arrived += part.length;
    if (this.#arrived === head.length) this.#finishFrame(head);
    return bytes.subarray(part.length);
  }

  #finishFrame(head: Head): void {
    const parts = this.#payload;
    this.#head = null;
    this.#payload = [];
    this.#arrived = 0;
    if (head.opcode >= CLOSE) {
      return this.#takeControl(head.opcode, joined(parts));
    }
    if (head.opcode !== CONTINUATION) this.#opcode = head.opcode;
    this.#parts.push(...parts);
    this.#length += head.length;
    if (!head.isFinal) return;
    const [only] = this.#parts;
    const message = only && this.#parts.length === 1
      ? only
      : joined(this.#parts);
    const isText = this.#opcode === TEXT;
    this.#opcode = CONTINUATION;
    this.#parts = [];
    this.#length = 0;
    this.#taken++;
    this.onmessage?.({ data: isText ? "" : message.buffer });
  }

  #takeControl(opcode: number, payload: Uint8Array): void {
    if (opcode === PING) this.#pong(payload);
    if (opcode !== CLOSE) return;
    const [high, low] = payload;
    const code = high === undefined || low === undefined
      ? NO_CODE
      : high << 8 | low;
    if (this.readyState === WebSocket.OPEN) this.#sendClose(payload);
    this.#end(code);
  }

  /** Answers a ping. A client that pings and does not read gets no further answers. */
  #pong(payload: Uint8Array): void {
    const isOpen = this.readyState === WebSocket.OPEN;
    if (isOpen && this.#outgoing.length < MAX_WAITING) {
      this.#write(PONG, payload);
    }
  }

  // -- Writing --

  #sendClose(payload: Uint8Array): void {
    this.#write(CLOSE, payload);
    this.readyState = WebSocket.CLOSING;
  }

  #write(opcode: number, payload: Uint8Array): void {
    const frame = frameOf(opcode, payload);
    this.#outgoing.push(frame);
    this.bufferedAmount += frame.length;
    this.#flush();
  }

  /** Returns the next bytes to write. Small frames are joined. */
  #nextWrite(): Uint8Array | null {
    let count = 0;
    let length = 0;
    for (const frame of this.#outgoing) {
      if (count > 0 && length + frame.length > READ) break;
      count++;
      length += frame.length;
    }
    const frames = this.#outgoing.splice(0, count);
    const [only] = frames;
    if (!only) return null;
    return frames.length === 1 ? only : joined(frames);
  }

  async #flush(): Promise<void> {
    if (this.#writing) return;
    this.#writing = true;
    await null; // frames that are sent in the same turn leave together
    try {
      for (let bytes; (bytes = this.#nextWrite()) !== null;) {
        await writeAll(this.#stream, bytes);
        this.bufferedAmount -= bytes.length;
      }
    } catch {
      this.#end(BROKEN);
    }
    this.#writing = false;
    this.#flushed?.();
  }

  // -- Ending --

  #fail(code: number): void {
    if (this.readyState === WebSocket.OPEN) {
      this.#sendClose(Uint8Array.of(code >> 8, code & 0xff));
    }
    this.#end(code, false);
  }

  /** Ends the socket. Queued frames are still sent, unless the connection broke. */
  #end(code: number, wasClean = code !== BROKEN): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.readyState = WebSocket.CLOSED;
    clearTimeout(this.#timer);
    this.#release(code === BROKEN);
    this.onclose?.({ code, wasClean });
  }

  async #release(isBroken: boolean): Promise<void> {
    try {
      if (isBroken) return await this.#stream.close(new Error("Broken"));
      const late = setTimeout(() => closeQuietly(this.#conn), CLOSE_TIMEOUT);
      if (this.#writing) {
        await new Promise<void>((resolve) => this.#flushed = resolve);
      }
      await this.#stream.close();
      clearTimeout(late);
    } catch {
      // Already closed.
      this.#ended.resolve();
    }
  }
}

/** Returns the length of a frame header, as far as its first two bytes determine it. */
function headSize(bytes: Uint8Array): number {
  if (bytes.length < 2) return 2;
  const second = bytes[1] ?? 0;
  const short = second & 0x7f;
  const size = short < 126 ? 2 : short === 126 ? 4 : 10;
  return (second & MASKED) === 0 ? size : size + MASK;
}

/** Parses a complete frame header. Returns `null` if it breaks a rule. */
function headOf(bytes: Uint8Array): Head | null {
  const [first = 0, second = 0] = bytes;
  const opcode = first & 0x0f;
  const isKnown = opcode <= BINARY || opcode >= CLOSE && opcode <= PONG;
  // No extension was negotiated, and clients must mask their frames.
  if ((first & 0x70) !== 0 || !isKnown || (second & MASKED) === 0) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const short = second & 0x7f;
  const length = short < 126
    ? short
    : short === 126
    ? view.getUint16(2)
    : Number(view.getBigUint64(2));
  return {
    isFinal: (first & FINAL) !== 0,
    opcode,
    length,
    mask: bytes.slice(bytes.length - MASK),
  };
}

/** Encodes a frame. Servers do not mask. */
function frameOf(opcode: number, payload: Uint8Array): Uint8Array {
  const { length } = payload;
  const size = length < 126 ? 2 : length < 0x10000 ? 4 : 10;
  const frame = new Uint8Array(size + length);
  const view = new DataView(frame.buffer);
  frame[0] = FINAL | opcode;
  frame[1] = size === 2 ? length : size === 4 ? 126 : 127;
  if (size === 4) view.setUint16(2, length);
  if (size === 10) view.setBigUint64(2, BigInt(length));
  frame.set(payload, size);
  return frame;
}

/** Unmasks a part of a payload that begins at offset `start`. */
function unmask(
  part: Uint8Array<ArrayBuffer>,
  mask: Uint8Array,
  start: number,
): void {
  let done = 0;
  if (part.length >= WORTH_WORDS) {
    const turned = Uint8Array.from(mask, (_, i) => mask[(start + i) & 3] ?? 0);
    const [word = 0] = new Uint32Array(turned.buffer);
    const words = new Uint32Array(part.buffer, 0, part.length >> 2);
    for (let i = 0; i < words.length; i++) words[i] = (words[i] ?? 0) ^ word;
    done = 4 * words.length;
  }
  for (let i = done; i < part.length; i++) {
    part[i] = (part[i] ?? 0) ^ (mask[(start + i) & 3] ?? 0);
  }
}

function joined(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}
