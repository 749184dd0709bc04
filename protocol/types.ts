/**
 * Converts values to bytes and back.
 *
 * @typeParam T Type of the values.
 */
export interface Codec<T = unknown> {
  /**
   * Name of the wire format, not of the implementation: compatible codecs have the same
   * name (`"msgpack"`). The handshake compares it.
   */
  readonly name: string;
  /**
   * Encodes a value.
   *
   * @returns Bytes that belong to the caller. The codec never reuses the buffer.
   * @throws {TypeError} If the value cannot be encoded; the message contains the path to
   * the reason.
   */
  encode(value: T): Uint8Array;
  /**
   * Decodes a value. Byte fields of the result may be views of `bytes`.
   *
   * @throws {SyntaxError} If the bytes are malformed or exceed the codec's limits.
   */
  decode(bytes: Uint8Array): T;
}

/**
 * Optional extension for codecs that encode into and decode from a part of a larger
 * buffer.
 */
export interface BufferCodec<T = unknown> extends Codec<T> {
  /**
   * Encodes into `target`, beginning at `offset`.
   *
   * @returns The end of the encoded value, or -1 if it does not fit. In that case the
   * content of `target` from `offset` on is undefined.
   * @throws {TypeError} Like {@linkcode Codec.encode}.
   */
  encodeInto(value: T, target: Uint8Array, offset: number): number;
  /**
   * Decodes the bytes of `source` from `start` to `end`.
   *
   * @throws {SyntaxError} Like {@linkcode Codec.decode}.
   */
  decodeAt(source: Uint8Array, start: number, end: number): T;
}

/**
 * Optional extension of {@linkcode BufferCodec} that counts decoded values which share
 * memory with their source. A caller can reuse the buffer if there are none.
 */
export interface ViewCount {
  /** Number of byte fields that were decoded as views of their source, since the start. */
  readonly views: number;
}

/** The part of a connection that a protocol needs for a handshake. */
export interface Channel {
  /** Queues a message. */
  send(message: Uint8Array): Promise<void>;
  /** Receives the next message, of at most `limit` bytes. Returns `null` at the end. */
  receive(options?: { readonly limit?: number }): Promise<Uint8Array | null>;
}

/** The introduction of a node in the handshake. */
export interface Introduction {
  /** Name of its cluster: 1 to 64 printable characters. It is not secret. */
  readonly cluster: string;
  /** Its id: 1 to 64 printable ASCII characters. */
  readonly id: string;
  /** Its incarnation: a safe integer from 0 on. */
  readonly incarnation: number;
  /** Name of its codec's wire format: 1 to 64 printable characters. */
  readonly format: string;
  /**
   * Addresses for others to dial: at most 8 URLs of 1 to 256 printable ASCII characters.
   */
  readonly addresses: readonly string[];
  /** Its metadata: at most 512 bytes. */
  readonly meta: Uint8Array;
  /** Maximum length of a message after the handshake, in bytes: 4 KiB to 1 GiB. */
  readonly maxMessage: number;
  /** Digest of its contract: 1 to 64 printable ASCII characters. Absent if it has none. */
  readonly contract?: string;
  /** Format of its router's packets: 1 to 64 printable characters. Absent if it has no name. */
  readonly router?: string;
  /** Format of its membership's messages, with the same rules. */
  readonly membership?: string;
  /** Its release of devts: 1 to 64 printable ASCII characters. Nodes refuse a peer without one. */
  readonly release?: string;
  /** `true` while it has not decided whether it may start. */
  readonly isStarting?: true;
  /** The IP address of the other node, as this one sees it. Only if the connection lacks `local`. */
  readonly seenAt?: string;
}

/** Reason for a refused connection. */
export type RefusalCode =
  /** The two nodes have no protocol version in common, or the release of one is too old. */
  | "version"
  /** The peer belongs to another cluster. */
  | "cluster"
  /** The peer's codec, router or membership has another wire format. */
  | "format"
  /** The node has dialled itself. */
  | "self"
  /** The two nodes have a link already, or the dial of the other side won. */
  | "duplicate"
  /** A later incarnation of the peer is known; `incarnation` contains it. */
  | "stale"
  /** A later incarnation of the peer is running: two programs use the same id. */
  | "conflict"
  /** Another node answered than the one that was dialled. */
  | "unexpected"
  /** The node has no room for another link, or is closing. */
  | "busy";

/** A refusal that one side sends to the other. */
export interface Refusal {
  /** The reason. */
  readonly code: RefusalCode;
  /** A sentence for the log that describes both sides. */
  readonly detail: string;
  /** With `stale`: the known incarnation. */
  readonly incarnation?: number;
}

/** Rights of a guest, which is a node that is not a full member. */
export interface Rights {
  /**
   * Names of the events that it may emit, send and request. Patterns are those of
   * `node.on()`: `order.*` matches one token after the dot, `order.>` one or more, and
   * `>` every name. `order*` matches all names with this prefix.
   */
  readonly emit: readonly string[];
  /** Names of the events that it may receive, in the same form. */
  readonly handle: readonly string[];
}

/** Proofs that a peer has given in the handshake. */
export interface Proven {
  /** Id of the secret that both nodes know. Absent if it has proven none. */
  readonly keyId?: string;
  /** Public key that it owns. Absent if it has proven none. */
  readonly key?: Uint8Array;
  /** Its rights as a guest. Absent for a member, which may do everything. */
  readonly rights?: Rights;
  /** End of the grant by which it is trusted, in ms since 1970. Absent if it needs none. */
  readonly until?: number;
}

/** Result of a handshake: the peer, or a refusal by one of the two sides. */
export type Introduced =
  | {
    readonly peer: Introduction;
    readonly version: number;
    /** Absent if the protocol proves nothing. */
    readonly proven?: Proven;
  }
  | { readonly refusal: Refusal; readonly by: "us" | "them" };

/** Options of {@linkcode Protocol.introduce}. */
export interface IntroduceOptions {
  /** End of the connection: the node that dialled, or the one that accepted. */
  readonly role: "dialer" | "acceptor";
  /** Returns what this node announces about itself. Called just before it is sent. */
  readonly self: () => Introduction;
  /** Id of the dialled node, if it is known. Ignored for an acceptor. */
  readonly expect?: string;
  /**
   * Number of earlier dials that the acceptor closed without an answer. A protocol with
   * several secrets uses another one each time, since the acceptor may know only one.
   *
   * @default {0}
   */
  readonly attempt?: number;
  /**
   * Kind of channel, with the same word at both ends: `"tcp"`, `"tls"`. Protocols with
   * proofs include it in them.
   *
   * @default {`""`}
   */
  readonly carrier?: string;
  /**
   * Decides about the peer. Called once, with its introduction, at the last point where
   * this side can refuse: the dialer before its third message, the acceptor before its
   * fourth. No data is exchanged before, and nothing is promised yet. It may wait, for
   * example for this node's own dial to the same peer.
   */
  readonly admit: (
    peer: Introduction,
    proven?: Proven,
  ) => Refusal | null | Promise<Refusal | null>;
}

/** Content of a frame after the handshake. */
export type FrameKind =
  /** A packet of the router, in the data lane. */
  | "data"
  /** A packet of the router, in the control lane. */
  | "control"
  /** The number of events that the sender has dropped for this link. */
  | "gap"
  /** The reason for which the sender closes the link. */
  | "goodbye"
  /**
   * Reports that the sender is reading data. No body; nodes that do not know it ignore
   * it.
   */
  | "progress"
  /** Asks whether the other end is alive. No body; nodes that do not know it ignore it. */
  | "echo"
  /** Answers an `echo`. No body. */
  | "echoed";

/**
 * The protocol between two nodes: the format of frames, and the handshake.
 *
 * A frame is one message of a connection: a header of {@linkcode headerSize} bytes,
 * followed by the body.
 */
export interface Protocol {
  /** Length of a frame header in bytes. */
  readonly headerSize: number;
  /** Writes a frame header at the start of `target`, before the body. */
  writeHeader(kind: FrameKind, target: Uint8Array): void;
  /**
   * Returns the kind of a frame, whose body follows the header. Returns `null` if this
   * version does not know the kind and may ignore it.
   *
   * @throws {ProtocolError} If the message is no frame, or if its kind must not be
   * ignored or is not allowed after the handshake.
   */
  readHeader(message: Uint8Array): FrameKind | null;
  /**
   * Performs the handshake with the node at the other end, and sends a refusal if this
   * side refuses. It has no timeout: the caller closes the channel if the other side
   * takes too long.
   *
   * @throws {ProtocolError} If the other side violates the protocol or the connection
   * ends early.
   * @throws {RangeError} If the introduction of this node or the expected id is out of
   * range.
   */
  introduce(channel: Channel, options: IntroduceOptions): Promise<Introduced>;
  /**
   * Encodes a whole `gap` frame; `dropped` is the number of lost events, a safe integer.
   */
  gap(dropped: number): Uint8Array;
  /**
   * Reads the number in a `gap` frame.
   *
   * @throws {ProtocolError} If it is malformed.
   */
  readGap(message: Uint8Array): number;
  /** Encodes a whole `goodbye` frame. Keeps at most 200 characters of the reason. */
  goodbye(reason: string): Uint8Array;
  /** Reads the reason in a `goodbye` frame. Never throws, and truncates a long one. */
  readGoodbye(message: Uint8Array): string;
}

/** Reports that the other side violated the protocol or sent malformed bytes. */
export class ProtocolError extends Error {
  /** Creates the error; `message` is a sentence. */
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "ProtocolError";
  }
}

/**
 * Reports that the other side has not authenticated. It gets no answer; this error is for
 * the local log.
 */
export class AuthenticationError extends ProtocolError {
  /** Creates the error; `message` describes the missing proof. */
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "AuthenticationError";
  }
}
