/**
 * One authenticated connection to one peer.
 *
 * There are two lanes: frames of the control lane leave before all frames of the data lane.
 * The data lane has these states:
 *
 * | state     | begins                                       | new frames               |
 * | --------- | -------------------------------------------- | ------------------------ |
 * | open      | when half of the high-water mark is left     | are queued               |
 * | congested | at the high-water mark                       | are queued; senders wait |
 * | dropping  | above `outbox`, or when slow (see below)     | are dropped              |
 * | ended     | after 10 s without progress                  | are refused              |
 *
 * A link is slow after 1 s without progress. With the policy `wait`, it then drops events only if
 * its queue is full. With `close`, it ends. When there is room again, it sends a `gap` with the
 * number of dropped events.
 */
import type {
  Connection,
  InPlaceConnection,
  ProgressConnection,
  ReceiveOptions,
} from "@devts/transport";
import type { FrameKind, Protocol, Proven } from "@devts/protocol";
import type { Clock, Lane, LinkState, Peer } from "@devts/routing";
import { nextTurn } from "../common/turns.ts";
import { Fifo } from "../common/fifo.ts";
import { isTimeout, isTooLong, isViolation, reasonOf } from "../errors.ts";
import { Frame } from "../wire/framer.ts";
import type { LimitHits, NodeLimits } from "../limits.ts";
import type { SlowLinkPolicy } from "../types.ts";

/** Time without progress after which a link is slow, in ms. */
const SLOW_AFTER = 1_000;
/**
 * Interval of the checks for progress, in ms. A late check was held up on this node, so it
 * counts as one interval.
 */
const CHECK_INTERVAL = 250;
/**
 * Interval at which a receiver of data reports progress to the sender, in ms. The kernel of
 * the sender learns of it only after a third of a large buffer is free. A busy receiver may
 * need more than a second for that.
 */
const PROGRESS_INTERVAL = 200;
/** Factor by which a peer that sends data itself has more time. */
const BUSY_FACTOR = 4;
/** Length from which a message counts as data for progress reports, in bytes. */
const DATA_FROM = 512;
/** Time without progress after which a link is closed, in ms. */
const CLOSE_AFTER = 10_000;
/** Number of bytes that a link may read before the event loop turns. */
const TURN = 1_048_576;
/** Time that a link may read data before the event loop turns, in ms. */
const TURN_TIME = 10;
/** Cost of reading a message in addition to its length, in bytes. */
const MESSAGE_COST = 512;
/** Time that closing gracefully may take, in ms. The whole node has 5 s. */
const FAREWELL_TIMEOUT = 2_000;
/** Time for which a link is still read after sending has failed, in ms. */
const READ_OUT = 250;

/** Limits of the data lane, in bytes. */
export interface QueueLimits {
  /** Queued bytes from which senders wait. */
  readonly highWaterMark: number;
  /** Maximum number of queued bytes. */
  readonly outbox: number;
}

/** Limits of a link. */
export type LinkLimits =
  & QueueLimits
  & Pick<
    Required<NodeLimits>,
    | "maxMessage"
    | "frameTime"
    | "minReceiveRate"
    | "outboxFrames"
    | "controlOutbox"
    | "outboxTotal"
  >;

/** Handles the messages and changes of a link. */
export interface LinkOwner {
  /**
   * Handles a message. A returned promise pauses reading until it settles. If the message is
   * lent, its bytes change with the next message, unless {@linkcode Link.keep} is called.
   *
   * @throws If the message is malformed. That ends the link.
   */
  received(
    link: Link,
    message: Uint8Array,
    lent: boolean,
  ): Promise<void> | undefined;
  /** Senders now have to wait for the link, or no longer. */
  congestion(link: Link): void;
  /** The link has stalled, or makes progress again. */
  slow(link: Link, slow: boolean): void;
  /** A message was too long for the transport, and was lost. */
  oversized(link: Link, error: RangeError): void;
  /** The link has ended. `error` is `null` if one of the nodes closed it. */
  ended(link: Link, reason: string, error: unknown): void;
}

/**
 * The other end closed the connection without a goodbye: its process was killed, its page was closed,
 * or the connection was cut. Not every runtime and transport can tell these apart.
 */
export class UnannouncedEnd extends Error {}

/** Sends and receives frames over one connection. */
export class Link {
  /** The node at the other end. */
  readonly peer: Peer;
  /** Maximum length of a message that the peer accepts, in bytes. */
  readonly maxMessage: number;
  /** Time at which the link opened, on the clock of this node. */
  readonly since: number;
  readonly connection: Connection;
  /** Proofs that the peer has given: its key, the secret, its rights. */
  readonly proven: Proven;
  /**
   * `true` if this node ends the link, and not its peer. A silent peer may still be
   * working.
   */
  isGivenUp = false;
  /** `true` once a message has arrived. Before, the peer may not have finished its handshake. */
  isConfirmed = false;
  /** Number of frames of the data lane that were accepted. */
  accepted = 0;
  /** The frames of the data lane that had not left when the link ended. */
  unsent: readonly Frame[] = [];
  /** Digest of the contract that the peer announced, or `null`. */
  readonly contract: string | null;
  /** The IP address at which the peer sees this node, if it is a member and has said so. */
  readonly seenAt: string | undefined;
  readonly #owner: LinkOwner;
  readonly #protocol: Protocol;
  readonly #clock: Clock;
  readonly #limits: LinkLimits;
  readonly #limitHits: LimitHits;
  readonly #slowLink: SlowLinkPolicy;
  /** Bytes queued for all links. */
  readonly #queued: { bytes: number };
  readonly #receiving: ReceiveOptions;
  readonly #inPlace: InPlaceConnection | null;
  /** `true` if the next message may stay in the read buffer, as nobody kept the last one. */
  #borrows = true;
  readonly #control = new Fifo<Frame>();
  readonly #data = new Fifo<Frame>();
  readonly #done = Promise.withResolvers<void>();
  #controlBytes = 0;
  #dataBytes = 0;
  #pumping = false;
  /**
   * The promise that the connection returned last. While it has room, it returns the same one
   * each time, and frames can be passed on without waiting.
   */
  #passed: Promise<void> | null = null;
  /** Time without progress, in ms, as counted by the checks. */
  #idle = 0;
  /** `true` if the peer accepted data since the last check. */
  #hasProgress = false;
  /** `true` if the peer sent data since the last check. */
  #hasReceived = false;
  /** Time of the last progress report to the peer. */
  #reportedAt = -Infinity;
  #congested = false;
  #slow = false;
  #dropping = false;
  #dropped = 0;
  #ended = false;
  /** `true` once sending has failed. The link is still read then. */
  #isHalfClosed = false;
  #farewell: string | null = null;
  /** Why this node closes the link; `null` while it does not. */
  #closeReason: string | null = null;
  /** Number of the message that was arriving at the last check, and its time so far, in ms. */
  #arriving = -1;
  #arrivingFor = 0;
  #room: PromiseWithResolvers<void> | null = null;
  #cancelCheck: (() => void) | null = null;
  /** Answer to the running probe. */
  #answer: PromiseWithResolvers<boolean> | null = null;

  constructor(
    owner: LinkOwner,
    options: {
      readonly peer: Peer;
      readonly connection: Connection;
      readonly maxMessage: number;
      readonly proven?: Proven;
      readonly contract?: string | null;
      readonly seenAt?: string | undefined;
      readonly protocol: Protocol;
      readonly clock: Clock;
      readonly limits: LinkLimits;
      readonly limitHits: LimitHits;
      readonly slowLink: SlowLinkPolicy;
      readonly queued: { bytes: number };
    },
  ) {
    this.peer = options.peer;
    this.connection = options.connection;
    this.proven = options.proven ?? {};
    this.contract = options.contract ?? null;
    this.seenAt = options.seenAt;
    this.#inPlace = isInPlace(options.connection) ? options.connection : null;
    this.maxMessage = options.maxMessage;
    this.since = options.clock.now();
    this.#owner = owner;
    this.#protocol = options.protocol;
    this.#clock = options.clock;
    this.#limits = options.limits;
    this.#limitHits = options.limitHits;
    this.#slowLink = options.slowLink;
    this.#queued = options.queued;
    this.#receiving = { limit: options.limits.maxMessage };
  }

  /** Resolves when the link has ended. */
  get done(): Promise<void> {
    return this.#done.promise;
  }

  /** `true` if senders should wait: the queue is long, but the link makes progress. */
  get congested(): boolean {
    return this.#congested && !this.#dropping;
  }

  /** `true` if events for the peer are being dropped. */
  get dropping(): boolean {
    return this.#dropping;
  }

  /** `true` if the link accepts frames. */
  get open(): boolean {
    return !this.#ended && this.#closeReason === null && !this.#isHalfClosed;
  }

  /** State of the link for explanations. */
  get state(): LinkState {
    if (!this.open) return "closing";
    if (this.#dropping) return "dropping";
    if (this.#slow) return "slow";
    return this.#congested ? "congested" : "open";
  }

  /** Number of bytes that the connection has not accepted yet. */
  get queued(): number {
    return this.#controlBytes + this.#dataBytes;
  }

  /** Starts to read. The owner calls this once it has stored the link. */
  start(): void {
    this.#read();
  }

  /** Queues a frame. Returns false if it was dropped, and counts its events as lost. */
  send(frame: Frame, lane: Lane, events: number): boolean {
    if (!this.open) return false;
    if (lane === "control") return this.#sendControl(frame);
    if (this.#dropping || this.#isFull(frame.length)) return this.#drop(events);
    frame.slab?.retain();
    this.accepted++;
    this.#queueData(frame);
    this.#pump();
    return true;
  }

  /**
   * Sets whether a handler may have kept views of the last message. If so, the read buffer is
   * not overwritten. The next message is then copied, as that costs less than a new buffer.
   */
  keep(hasViews: boolean): void {
    if (hasViews) this.#inPlace?.keep();
    this.#borrows = !hasViews;
  }

  /** Resolves when senders no longer have to wait. */
  room(): Promise<void> {
    this.#room ??= Promise.withResolvers<void>();
    return this.#room.promise;
  }

  /** The peer has reported progress. */
  progressed(): void {
    this.#hasProgress = true;
  }

  /** Sends a probe. Resolves to `true` if the peer answers within a time in ms. */
  probe(timeout: number): Promise<boolean> {
    if (!this.open) return Promise.resolve(false);
    if (this.#answer !== null) return this.#answer.promise;
    const answer = Promise.withResolvers<boolean>();
    this.#answer = answer;
    this.#awaitAnswer(answer.promise, timeout);
    this.#sendEmpty("echo");
    return answer.promise;
  }

  /** If the timer is late, this node was busy and may not have read the answer. It waits again. */
  #awaitAnswer(answer: Promise<boolean>, timeout: number): void {
    const dueAt = this.#clock.now() + timeout;
    const cancel = this.#clock.after(timeout, () => {
      const isLate = this.#clock.now() - dueAt > timeout / 2;
      if (isLate) this.#awaitAnswer(answer, timeout);
      else this.#endProbe(false);
    });
    answer.then(cancel);
  }

  /** Answers a probe of the peer. */
  answerProbe(): void {
    this.#sendEmpty("echoed");
  }

  /** The peer has answered a probe. */
  probeAnswered(): void {
    this.#endProbe(true);
  }

  /** The peer has said why it will close the link. */
  farewell(reason: string): void {
    this.#farewell = reason;
  }

  /** Sends all queued frames and a goodbye, then ends. Resolves when the link has ended. */
  close(reason: string): Promise<void> {
    if (this.#ended || this.#closeReason !== null) return this.done;
    this.isGivenUp = true;
    this.#closeReason = reason;
    if (this.#isHalfClosed) {
      this.end(this.#farewell ?? reason);
      return this.done;
    }
    if (this.#dropped > 0) this.#queueGap(this.#dropped);
    this.#dropped = 0;
    this.#queueData(Frame.of(this.#protocol.goodbye(reason)));
    const cancel = this.#clock.after(
      FAREWELL_TIMEOUT,
      () =>
        this.end(
          `${reason}; the other end did not accept the queued messages in time`,
        ),
    );
    this.done.then(cancel);
    this.#pump();
    return this.done;
  }

  /** Ends the link at once. Queued frames are lost. */
  end(reason: string, error: unknown = null): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#cancelCheck?.();
    this.#endProbe(false);
    this.#control.clear();
    this.unsent = this.#data.takeAll();
    this.#queued.bytes -= this.#dataBytes;
    this.#controlBytes = 0;
    this.#dataBytes = 0;
    this.#congested = false;
    this.#updateState();
    // `close` must not reject, but the connection may be a plugin.
    this.connection.close(error instanceof Error ? error : new Error(reason))
      .catch(() => {});
    this.#done.resolve();
    this.#owner.ended(this, reason, error);
  }

  /** Returns true if there is no room for a frame. An empty queue accepts any frame. */
  #isFull(length: number): boolean {
    const bytes = this.#dataBytes;
    if (bytes === 0) return false;
    const { highWaterMark, outbox, outboxFrames, outboxTotal } = this.#limits;
    if (bytes + length > outbox) this.#limitHits.outbox++;
    else if (this.#data.size >= outboxFrames) this.#limitHits.outboxFrames++;
    else if (bytes < highWaterMark) return false;
    else if (this.#queued.bytes + length > outboxTotal) {
      this.#limitHits.outboxTotal++;
    } else return false;
    return true;
  }

  #drop(events: number): false {
    this.#dropped += events;
    if (this.#slowLink === "close") {
      this.#giveUp("its queue is full");
      return false;
    }
    this.#dropping = true;
    this.#updateState();
    return false;
  }

  /** Ends the link because of the peer. */
  #giveUp(reason: string): void {
    this.isGivenUp = true;
    this.end(reason, new Error(reason));
  }

  #sendControl(frame: Frame): boolean {
    if (this.#controlBytes + frame.length > this.#limits.controlOutbox) {
      this.#limitHits.controlOutbox++;
      return false;
    }
    this.#control.push(frame);
    this.#controlBytes += frame.length;
    this.#pump();
    return true;
  }

  #queueGap(dropped: number): void {
    this.#queueData(Frame.of(this.#protocol.gap(dropped)));
  }

  #queueData(frame: Frame): void {
    this.#data.push(frame);
    this.#dataBytes += frame.length;
    this.#queued.bytes += frame.length;
    if (!this.#congested && this.#dataBytes >= this.#limits.highWaterMark) {
      this.#congested = true;
      this.#limitHits.highWaterMark++;
      this.#updateState();
    }
  }

  /** Passes queued frames to the connection, one after the other. */
  async #pump(): Promise<void> {
    if (this.#pumping || this.#isHalfClosed) return;
    this.#pumping = true;
    this.#hasProgress = true;
    try {
      for (;;) {
        const control = this.#control.shift();
        const frame = control ?? this.#data.shift();
        if (frame === undefined) break;
        const room = this.#pass(frame);
        if (room !== this.#passed) {
          await this.#untilRoom(room);
          if (this.#ended) return;
          this.#passed = room;
        }
        this.#sent(frame.length, control !== undefined);
      }
      if (this.#closeReason !== null) await this.#finish(this.#closeReason);
    } catch (error) {
      this.#sendingFailed(error);
    } finally {
      this.#pumping = false;
    }
  }

  /** Passes a frame to the connection. Returns the promise of the connection. */
  #pass(frame: Frame): Promise<void> {
    const inPlace = this.#inPlace;
    const framed = inPlace && frame.framed(inPlace.framing);
    try {
      return framed
        ? inPlace.sendFrame(framed, frame.slab?.release)
        : this.connection.send(frame.message);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** If a message is too long for the transport, it is lost, but the link stays open. */
  async #untilRoom(room: Promise<void>): Promise<void> {
    try {
      await room;
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      this.#owner.oversized(this, error);
    }
  }

  async #finish(reason: string): Promise<void> {
    await this.connection.close();
    this.end(this.#farewell ?? `this node closed the link: ${reason}`);
  }

  /** Keeps reading for a moment: there may be unread messages, such as a goodbye. */
  #sendingFailed(error: unknown): void {
    if (this.#ended) return;
    if (this.#closeReason !== null) {
      // The goodbye of the peer may have arrived, but is read in this turn.
      return this.#clock.soon(() => this.#endAfterFailure(error));
    }
    this.#isHalfClosed = true;
    const cancel = this.#clock.after(
      READ_OUT,
      () => this.#endAfterFailure(error),
    );
    this.done.then(cancel);
  }

  /** Ends the link after a failure. A failure after the goodbye of the peer is no error. */
  #endAfterFailure(error: unknown): void {
    const isExpected = this.#farewell !== null && !isViolation(error);
    if (!isExpected) this.isGivenUp = isTimeout(error);
    this.end(this.#farewell ?? reasonOf(error), isExpected ? null : error);
  }

  #sent(bytes: number, control: boolean): void {
    this.#hasProgress = true;
    if (control) this.#controlBytes -= bytes;
    else {
      this.#dataBytes -= bytes;
      this.#queued.bytes -= bytes;
    }
    if (this.#slow) {
      this.#slow = false;
      this.#owner.slow(this, false);
    }
    // Low enough that a sender can fill a batch before it has to wait again.
    if (this.#dataBytes > this.#limits.highWaterMark / 2) return;
    if (this.#dropping) this.#resume();
    if (!this.#congested) return;
    this.#congested = false;
    this.#updateState();
  }

  /** Stops dropping events, and sends the number of dropped ones in their place. */
  #resume(): void {
    this.#dropping = false;
    const dropped = this.#dropped;
    this.#dropped = 0;
    if (dropped > 0 && this.#closeReason === null) this.#queueGap(dropped);
    this.#updateState();
  }

  #updateState(): void {
    if (!this.congested && this.#room) {
      this.#room.resolve();
      this.#room = null;
    }
    if (!this.#ended && (this.#congested || this.#dropping)) this.#watch();
    this.#owner.congestion(this);
  }

  /** Starts to check for progress. */
  #watch(): void {
    if (this.#cancelCheck || this.#ended) return;
    this.#idle = 0;
    this.#scheduleCheck();
  }

  #scheduleCheck(): void {
    this.#hasProgress = this.#hasReceived = false;
    this.#cancelCheck = this.#clock.after(CHECK_INTERVAL, () => {
      this.#cancelCheck = null;
      if (this.#congested || this.#dropping) this.#checkProgress();
    });
  }

  #checkProgress(): void {
    // The progress reports of a busy peer wait behind its data.
    const passed = CHECK_INTERVAL / (this.#hasReceived ? BUSY_FACTOR : 1);
    this.#idle = this.#hasProgress ? 0 : this.#idle + passed;
    if (this.#idle >= CLOSE_AFTER) {
      return this.#giveUp(`it has been stalled for ${CLOSE_AFTER / 1000} s`);
    }
    this.#scheduleCheck();
    if (this.#idle < SLOW_AFTER || this.#slow) return;
    this.#slow = true;
    this.#owner.slow(this, true);
    if (this.#slowLink === "wait") return;
    if (this.#slowLink === "close") {
      return this.#giveUp(`it has been stalled for ${SLOW_AFTER / 1000} s`);
    }
    this.#dropping = true;
    this.#updateState();
  }

  /**
   * Ends the link if a message takes too long to arrive. The owner calls this once per
   * interval. A late call was held up on this node, so it counts as one interval.
   */
  checkArrival(interval: number): void {
    const arriving = isArriving(this.connection) && this.connection.arriving;
    if (!arriving || arriving.message !== this.#arriving) {
      this.#arriving = arriving ? arriving.message : -1;
      this.#arrivingFor = 0;
      return;
    }
    this.#arrivingFor += interval;
    const { frameTime, minReceiveRate } = this.#limits;
    if (this.#arrivingFor >= frameTime) {
      this.#limitHits.frameTime++;
      return this.#giveUp(
        `a message took longer than ${frameTime / 1000} s to arrive`,
      );
    }
    const due = minReceiveRate * this.#arrivingFor / 1000;
    if (this.#arrivingFor < frameTime / 2 || arriving.bytes >= due) return;
    this.#limitHits.minReceiveRate++;
    this.#giveUp(
      `a message arrived at less than ${minReceiveRate} bytes per second`,
    );
  }

  /** Reports progress to a peer that sends data. */
  #acknowledgeData(now: number): void {
    this.#hasReceived = true;
    if (now - this.#reportedAt < PROGRESS_INTERVAL || !this.open) return;
    this.#reportedAt = now;
    this.#sendEmpty("progress");
  }

  /** Sends a frame without a body in the control lane. */
  #sendEmpty(kind: FrameKind): void {
    if (!this.open) return;
    const message = new Uint8Array(this.#protocol.headerSize);
    this.#protocol.writeHeader(kind, message);
    this.#sendControl(Frame.of(message));
  }

  #endProbe(hasAnswer: boolean): void {
    this.#answer?.resolve(hasAnswer);
    this.#answer = null;
  }

  async #read(): Promise<void> {
    const inPlace = this.#inPlace;
    let taken = 0;
    // End of the turn. Set once data arrives, as small messages are not worth a look at the clock.
    let until = Infinity;
    try {
      while (!this.#ended) {
        const lent = inPlace !== null && this.#borrows;
        const message =
          await (lent
            ? inPlace.borrow(this.#receiving)
            : this.connection.receive(this.#receiving));
        if (message === null) {
          // The link ends after its queued frames.
          if (this.#closeReason !== null) {
            return;
          }
          return this.#endAfterFailure(
            new UnannouncedEnd("the connection ended without a goodbye"),
          );
        }
        if (this.#ended) {
          return;
        }
        this.isConfirmed = true;
        const isData = message.length >= DATA_FROM;
        if (isData && until === Infinity) {
          until = this.#clock.now() + TURN_TIME;
        }
        const pause = this.#owner.received(this, message, lent);
        if (pause) {
          await pause;
        }
        let isOver = false;
        if (isData) {
          const now = this.#clock.now();
          isOver = now >= until;
          this.#acknowledgeData(now);
        }
        taken += message.length + MESSAGE_COST;
        if (taken < TURN && !isOver) {
          continue;
        }
        taken = 0;
        until = Infinity;
        // Without this, the event loop would not turn as long as there are messages.
        await nextTurn(this.#clock);
      }
    } catch (error) {
      if (isTooLong(error)) this.#limitHits.maxMessage++;
      this.#endAfterFailure(error);
    }
  }
}

function isArriving(
  connection: Connection,
): connection is Connection & ProgressConnection {
  return "arriving" in connection;
}

function isInPlace(connection: Connection): connection is InPlaceConnection {
  return "framing" in connection && "sendFrame" in connection &&
    "borrow" in connection && "keep" in connection;
}
