/**
 * All streams of a node. Accepts them, shares the links among them, and detects silent ones.
 *
 * - **Fairness.** At most 2 MiB are on the way to one node without an acknowledgement (512 KiB
 *   through relays), for all streams together. So an event never waits behind more than that.
 *   Streams with the same node take turns after each chunk of 120 KiB.
 * - **Memory.** A peer can send 16 MiB that the program has not received, plus 16 KiB for each
 *   further stream. Messages that are longer than the window of their stream share the maximum
 *   length of one message. Those that a `receive` waits for share the same again.
 */
import type { CallSites } from "../common/call_sites.ts";
import {
  type OpenCall,
  openCall,
  type ReportText,
} from "../common/watched_promise.ts";
import type { Codec } from "@devts/protocol";
import type { Clock, LeaveReason, NodeId } from "@devts/routing";
import { setBounded } from "../common/bounded.ts";
import { Fifo } from "../common/fifo.ts";
import { reasonOf, StreamError, type StreamFailure } from "../errors.ts";
import { NO_HEADERS } from "../wire/extras.ts";
import type { LimitHits } from "../limits.ts";
import type { Service } from "../service.ts";
import { type Slab, SlabPool } from "../wire/slab.ts";
import {
  type Stream,
  StreamEnd,
  type StreamOwner,
  type StreamPeer,
} from "./stream.ts";
import {
  ACCEPT,
  acceptFrame,
  CREDIT,
  DATA,
  END,
  malformed,
  numbersFrame,
  OPEN,
  openFrame,
  PROBE,
  readCredit,
  readFrameHeader,
  readLimits,
  readName,
  readOffset,
  readReset,
  RESET,
  type ResetCode,
  resetFrame,
  YOURS,
} from "../wire/stream_frames.ts";
import type { HandlerContext } from "../types.ts";

/** Maximum number of unacknowledged bytes to a node with a link. */
const IN_FLIGHT = 2_097_152;
/** The same through relays, whose links are shared and slower. */
const IN_FLIGHT_RELAYED = 524_288;
/** Delay of acknowledgements while little data arrives, in ms. */
const ACKNOWLEDGE_AFTER = 20;
/** Interval between checks for silent streams, in ms. */
const CHECK_INTERVAL = 1_000;
/** Maximum number of all streams, as a multiple of the maximum per peer. */
const PEERS = 8;
/** Number of ended streams that are remembered to answer late frames. */
const MAX_PAST = 1_024;

/** Handles a stream that another node opens. */
export type StreamHandler = {
  bivariant(stream: Stream, context: HandlerContext): unknown;
}["bivariant"];

/** Counters of streams. */
export interface StreamCounts {
  /** Number of streams that this node opened. */
  streamsOpened: number;
  /** Number of streams of other nodes that it accepted. */
  streamsAccepted: number;
  /** Number of streams of other nodes that it refused. */
  streamsRefused: number;
  /** Number of streams that failed. */
  streamsFailed: number;
}

/** Options of {@linkcode Streams}. */
export interface StreamsOptions {
  readonly clock: Clock;
  readonly random: () => number;
  readonly codec: Codec;
  /** Size of the room in front of a payload, in bytes. */
  readonly headroom: number;
  /** Maximum number of streams that one node may open with another. */
  readonly streams: number;
  /** Maximum length of a received message, in bytes. */
  readonly longest: number;
  readonly counts: StreamCounts;
  readonly limitHits: LimitHits;
  /** Aborts when this node closes. */
  readonly signal: AbortSignal;
  /**
   * Sends a payload with room in front. Returns false if it is lost. `slab` is its memory,
   * which is released if the payload is no longer needed.
   */
  ship(
    to: NodeId,
    message: Uint8Array,
    slab: Slab | null,
    lane: "control" | "data",
  ): boolean;
  /** Returns true if a frame to this node would leave soon. */
  hasRoom(to: NodeId): boolean;
  /** Returns true if nodes are reached over their own links. */
  isDirect(): boolean;
  /** Called if a handler of a stream fails. */
  failed(name: string, from: NodeId, error: unknown): void;
  /** Keeps the promise from ending the process if it rejects and nobody awaits it. */
  markHandled<T>(promise: Promise<T>): Promise<T>;
  readonly callSites: CallSites;
  readonly reportText: ReportText;
  /** Rejects a call. Logs a warning if the program does not await it. */
  fail(call: OpenCall<void>, error: unknown): void;
}

/** A node with its streams. */
interface Peer extends StreamPeer {
  readonly own: Map<number, StreamEnd>;
  readonly theirs: Map<number, StreamEnd>;
  /**
   * Number of its streams that count towards the limit: until both the stream and its handler
   * have ended.
   */
  taken: number;
  /** Streams that can send, in order. */
  readonly ready: Fifo<StreamEnd>;
  isPumping: boolean;
}

/** The streams of a node. */
export class Streams implements StreamOwner, Service {
  readonly #options: StreamsOptions;
  readonly #handlers = new Map<string, StreamHandler>();
  readonly #peers = new Map<string, Peer>();
  /** Ended streams with the number of received bytes, or `null` if they failed. */
  readonly #past = new Map<string, number | null>();
  readonly #pool = new SlabPool();
  readonly #open = new Set<StreamEnd>();
  readonly #dirty = new Set<StreamEnd>();
  readonly #unacknowledged = new Set<StreamEnd>();
  #accepted = 0;
  #next: number;
  #isBusy = false;
  #cancelCheck: (() => void) | null = null;
  #cancelAcknowledge: (() => void) | null = null;
  #isClosed = false;
  /** Prefixes of names whose streams are refused. */
  readonly #refusing = new Set<string>();
  readonly #flush = (): void => {
    for (const stream of this.#dirty) {
      this.#dirty.delete(stream);
      stream.flush();
    }
  };
  readonly #turn = (): void => {
    if (this.#dirty.size === 0) {
      this.#isBusy = false;
      if (this.#open.size === 0) this.#pool.clear();
      return;
    }
    this.#flush();
    this.#options.clock.soon(this.#turn);
  };

  constructor(options: StreamsOptions) {
    this.#options = options;
    this.#next = Math.floor(options.random() * 2 ** 32);
  }

  // -- Methods for the node --

  /**
   * Registers the handler for streams of a name.
   *
   * @throws {TypeError} If the name has a handler.
   */
  handle(name: string, handler: StreamHandler): Disposable {
    if (this.#handlers.has(name)) {
      throw new TypeError(
        `Cannot handle streams "${name}": there is a handler already`,
      );
    }
    this.#handlers.set(name, handler);
    return {
      [Symbol.dispose]: (): void => {
        if (this.#handlers.get(name) === handler) this.#handlers.delete(name);
      },
    };
  }

  /** Opens a stream. `bytes` is the encoded name. */
  open(
    to: NodeId,
    name: string,
    bytes: Uint8Array,
    timeout: number,
    signal: AbortSignal | undefined,
  ): Promise<Stream> {
    const peer = this.#peerOf(to);
    const { streams, clock, longest, counts } = this.#options;
    if (peer.own.size >= streams || this.#open.size >= PEERS * streams) {
      this.#drop(peer);
      this.#options.limitHits.streams++;
      return this.markHandled(Promise.reject(
        new StreamError(
          "limit",
          `Cannot open a stream "${name}" with node "${to}": this node has ${this.#open.size} streams already, see limits.streams`,
        ),
      ));
    }
    const id = this.#freeId(peer);
    const stream = new StreamEnd(this, {
      name,
      id,
      isOwn: true,
      shared: peer,
      limits: null,
    });
    peer.own.set(id, stream);
    this.#add(stream);
    counts.streamsOpened++;
    const cancel = clock.after(
      timeout,
      () =>
        stream.fail("timeout", `it was not accepted within ${timeout} ms`, {
          resetCode: "aborted",
        }),
    );
    stream.opened.then(cancel, cancel);
    if (signal !== undefined) abortWith(signal, stream);
    const frame = openFrame(id, stream.limit, longest, bytes);
    if (!this.sendFrame(to, frame, "data")) {
      stream.fail("lost", "the link is stalled or closed");
    }
    return stream.opened;
  }

  /**
   * Handles a frame of a stream. If it is `lent`, its bytes change afterwards.
   *
   * @throws {SyntaxError} If it is malformed, or its sender breaks the protocol.
   */
  take(from: NodeId, frame: Uint8Array, lent: boolean): void {
    if (this.#isClosed) return;
    const { type, stream: id, isOwn } = readFrameHeader(frame);
    if (type === OPEN) return this.#accept(from, id, frame, isOwn);
    const peer = this.#peers.get(`p:${from}`);
    const stream = (isOwn ? peer?.own : peer?.theirs)?.get(id);
    if (stream === undefined) {
      return this.#handleUnknown(from, id, isOwn, type, frame);
    }
    stream.heardAt = stream.shared.heardAt = this.now();
    switch (type) {
      case DATA:
        return stream.data(readOffset(frame), frame, lent);
      case CREDIT: {
        const { received, limit } = readCredit(frame);
        return stream.credited(received, limit);
      }
      case ACCEPT: {
        const { limit, longest } = readLimits(frame);
        return stream.accepted(limit, longest);
      }
      case END:
        return stream.ended(readOffset(frame));
      case PROBE:
        return stream.probed(readOffset(frame));
      case RESET: {
        const { code, text } = readReset(frame);
        return stream.reset(code, text);
      }
    }
    // Later versions may add types. They are ignored.
  }

  /** Number of nodes with streams. */
  get size(): number {
    return this.#peers.size;
  }

  /** Refuses streams whose name has this prefix, until disposed. */
  refuse(prefix: string): Disposable {
    this.#refusing.add(prefix);
    return {
      [Symbol.dispose]: (): void => void this.#refusing.delete(prefix),
    };
  }

  /** Returns true if there is a stream whose name has this prefix. */
  busy(prefix: string): boolean {
    if (prefix === "") return this.size > 0;
    for (const { name } of this.#open) if (name.startsWith(prefix)) return true;
    return false;
  }

  /** Sends data that waited for room on a link. */
  pump(): void {
    for (const peer of this.#peers.values()) this.#pumpPeer(peer);
  }

  /** Fails all streams with a node. */
  unreachable(id: NodeId, why: string): void {
    const peer = this.#peers.get(`p:${id}`);
    if (peer === undefined) return;
    for (const stream of [...peer.own.values(), ...peer.theirs.values()]) {
      stream.fail("gone", why);
    }
  }

  /** Fails all streams with a node, as its next run does not know them. */
  left(id: NodeId, _incarnation: number, reason: LeaveReason): void {
    this.unreachable(id, `the node is gone: ${reason}`);
  }

  /** Fails all streams. */
  close(): void {
    for (const stream of [...this.#open]) {
      stream.fail("closed", "this node was closed", {
        resetCode: "closed",
        text: "",
      });
    }
    this.#isClosed = true;
    this.#cancelCheck?.();
    this.#cancelAcknowledge?.();
    this.#handlers.clear();
    this.#past.clear();
  }

  // -- Methods for streams --

  get codec(): Codec {
    return this.#options.codec;
  }

  get headroom(): number {
    return this.#options.headroom;
  }

  get longest(): number {
    return this.#options.longest;
  }

  get inFlight(): number {
    return this.#options.isDirect() ? IN_FLIGHT : IN_FLIGHT_RELAYED;
  }

  now(): number {
    return this.#options.clock.now();
  }

  memory(size: number): Slab {
    return this.#pool.take(size);
  }

  sendChunk(to: NodeId, message: Uint8Array, slab: Slab): boolean {
    return this.#options.ship(to, message, slab, "data");
  }

  sendFrame(
    to: NodeId,
    frame: Uint8Array,
    lane: "control" | "data",
  ): boolean {
    const { headroom } = this.#options;
    const message = new Uint8Array(headroom + frame.length);
    message.set(frame, headroom);
    return this.#options.ship(to, message, null, lane);
  }

  ready(stream: StreamEnd): void {
    const peer = this.#peers.get(`p:${stream.peer}`);
    if (peer === undefined) return;
    this.#queue(peer, stream);
    this.#pumpPeer(peer);
  }

  soon(stream: StreamEnd): void {
    this.#dirty.add(stream);
    if (this.#isBusy) return;
    this.#isBusy = true;
    queueMicrotask(this.#flush);
    this.#options.clock.soon(this.#turn);
  }

  acknowledge(stream: StreamEnd): void {
    this.#unacknowledged.add(stream);
    this.#cancelAcknowledge ??= this.#options.clock.after(
      ACKNOWLEDGE_AFTER,
      () => {
        this.#cancelAcknowledge = null;
        for (const each of this.#unacknowledged) each.acknowledge();
        this.#unacknowledged.clear();
      },
    );
  }

  tooLong(): void {
    this.#options.limitHits.streamMessage++;
  }

  ended(stream: StreamEnd, failure: StreamFailure | null): void {
    const { counts } = this.#options;
    if (failure !== null) counts.streamsFailed++;
    this.#open.delete(stream);
    this.#dirty.delete(stream);
    this.#unacknowledged.delete(stream);
    this.#addPast(stream, failure === null ? stream.received : null);
    const peer = this.#peers.get(`p:${stream.peer}`);
    if (peer === undefined) return;
    (stream.isOwn ? peer.own : peer.theirs).delete(stream.id);
    this.#pumpPeer(peer);
    this.#drop(peer);
  }

  markHandled<T>(promise: Promise<T>): Promise<T> {
    return this.#options.markHandled(promise);
  }

  openCall(name: string): OpenCall<void> {
    const { callSites, reportText } = this.#options;
    const call = openCall<void>(callSites.lineOf(name));
    call.promise.reportText = reportText;
    return call;
  }

  fail(call: OpenCall<void>, error: unknown): void {
    this.#options.fail(call, error);
  }

  // -- Accepting --

  #accept(
    from: NodeId,
    id: number,
    frame: Uint8Array,
    isOwn: boolean,
  ): void {
    if (isOwn) throw malformed();
    const limits = readLimits(frame);
    const name = readName(frame);
    const peer = this.#peerOf(from);
    if (peer.theirs.has(id)) throw malformed();
    const handler = this.#handlers.get(name);
    const refusal = this.#refusal(name, peer, handler);
    if (handler === undefined || refusal !== null) {
      this.#options.counts.streamsRefused++;
      if (refusal === "limit") this.#options.limitHits.streams++;
      this.#drop(peer);
      return this.#reset(from, id, false, refusal ?? "unhandled");
    }
    const stream = new StreamEnd(this, {
      name,
      id,
      isOwn: false,
      shared: peer,
      limits,
    });
    peer.theirs.set(id, stream);
    peer.taken++;
    this.#accepted++;
    this.#options.counts.streamsAccepted++;
    this.#add(stream);
    const accept = acceptFrame(id, stream.limit, this.#options.longest);
    this.sendFrame(from, accept, "control");
    this.#run(handler, stream, peer);
  }

  #refusal(
    name: string,
    { taken }: Peer,
    handler: StreamHandler | undefined,
  ): ResetCode | null {
    if (handler === undefined) return "unhandled";
    for (const prefix of this.#refusing) {
      if (name.startsWith(prefix)) return "unhandled";
    }
    const { streams } = this.#options;
    return taken >= streams || this.#accepted >= PEERS * streams
      ? "limit"
      : null;
  }

  async #run(
    handler: StreamHandler,
    stream: StreamEnd,
    peer: Peer,
  ): Promise<void> {
    try {
      const { signal } = this.#options;
      const { peer: from, name } = stream;
      await handler(stream, { from, name, signal, headers: NO_HEADERS });
    } catch (error) {
      this.#options.failed(stream.name, stream.peer, error);
      stream.abort(error);
    }
    await stream.closed.catch(() => {});
    peer.taken--;
    this.#accepted--;
    this.#drop(peer);
  }

  // -- Ended and unknown streams --

  #handleUnknown(
    from: NodeId,
    id: number,
    isOwn: boolean,
    type: number,
    frame: Uint8Array,
  ): void {
    if (type === RESET || type === CREDIT) return;
    const past = this.#past.get(keyOf(from, id, isOwn));
    if (past === undefined) return this.#reset(from, id, isOwn, "unknown");
    if (type !== PROBE) return;
    if (past === null || readOffset(frame) > past) {
      return this.#reset(from, id, isOwn, "unknown");
    }
    const credit = numbersFrame(
      isOwn ? CREDIT : CREDIT | YOURS,
      id,
      past,
      past,
    );
    this.sendFrame(from, credit, "control");
  }

  /** Resets a stream that a guest may not open here. */
  forbid(from: NodeId, id: number, why: string): void {
    this.sendFrame(
      from,
      resetFrame(RESET | YOURS, id, "aborted", why),
      "control",
    );
  }

  /** Resets a stream that this node may not open, and that was therefore not sent. */
  forbade(from: NodeId, id: number, why: string): void {
    this.take(from, resetFrame(RESET | YOURS, id, "aborted", why), false);
  }

  #reset(from: NodeId, id: number, isOwn: boolean, code: ResetCode): void {
    const type = isOwn ? RESET : RESET | YOURS;
    this.sendFrame(from, resetFrame(type, id, code, ""), "control");
  }

  #addPast({ peer, id, isOwn }: StreamEnd, received: number | null): void {
    setBounded(this.#past, keyOf(peer, id, isOwn), received, MAX_PAST);
  }

  // -- The table --

  #add(stream: StreamEnd): void {
    this.#open.add(stream);
    this.#cancelCheck ??= this.#checkLater();
  }

  #checkLater(): () => void {
    const due = this.now() + CHECK_INTERVAL;
    return this.#options.clock.after(CHECK_INTERVAL, () => {
      this.#cancelCheck = null;
      const now = this.now();
      // If this process was blocked, it has yet to read the frames that have arrived.
      const isLate = now - due >= CHECK_INTERVAL;
      if (!isLate) {
        for (const stream of [...this.#open]) stream.checkAlive(now);
      }
      if (this.#open.size > 0) this.#cancelCheck ??= this.#checkLater();
    });
  }

  #peerOf(id: NodeId): Peer {
    const known = this.#peers.get(`p:${id}`);
    if (known !== undefined) return known;
    const peer: Peer = {
      id,
      heardAt: this.now(),
      inFlight: 0,
      credit: 0,
      awaited: { size: 0, waiting: new Set() },
      unawaited: { size: 0, waiting: new Set() },
      kept: 0,
      own: new Map(),
      theirs: new Map(),
      taken: 0,
      ready: new Fifo(),
      isPumping: false,
    };
    this.#peers.set(`p:${id}`, peer);
    return peer;
  }

  /** Removes a node without streams. */
  #drop({ id, own, taken }: Peer): void {
    if (own.size + taken === 0) {
      this.#peers.delete(`p:${id}`);
    }
  }

  #freeId({ own }: Peer): number {
    while (own.has(this.#next)) this.#next = (this.#next + 1) >>> 0;
    const id = this.#next;
    this.#next = (id + 1) >>> 0;
    return id;
  }

  // -- Sending in turn --

  #queue(peer: Peer, stream: StreamEnd): void {
    if (stream.isReady || !stream.canSend) return;
    stream.isReady = true;
    peer.ready.push(stream);
  }

  #pumpPeer(peer: Peer): void {
    const { ready } = peer;
    if (peer.isPumping || ready.size === 0) return;
    peer.isPumping = true;
    const max = this.inFlight;
    while (peer.inFlight < max && this.#options.hasRoom(peer.id)) {
      const stream = ready.shift();
      if (stream === undefined) break;
      stream.isReady = false;
      if (!stream.canSend) continue;
      stream.sendNext();
      this.#queue(peer, stream);
    }
    peer.isPumping = false;
  }
}

function keyOf(peer: NodeId, id: number, isOwn: boolean): string {
  return `${peer} ${isOwn ? "own" : "theirs"} ${id}`;
}

/** Aborts a stream when the signal aborts. Its calls reject with the reason of the signal. */
function abortWith(signal: AbortSignal, stream: StreamEnd): void {
  const abort = (): void =>
    stream.fail("aborted", "its signal aborted", {
      error: signal.reason ?? undefined,
      resetCode: "aborted",
      text: reasonOf(signal.reason),
    });
  signal.addEventListener("abort", abort);
  const release = (): void => signal.removeEventListener("abort", abort);
  stream.closed.then(release, release);
}
