/**
 * Packs events into batches and decides when they leave. Full batches leave as soon as they take
 * 512 KiB together. Others leave
 *
 * - at the end of the current task, if nothing has left in this turn of the event loop, so that an
 *   idle node adds no latency. A small event after 50 µs without others does not count;
 * - otherwise once per turn, so that a busy node fills its batches.
 *
 * Events for different nodes do not close each other's batches, because several are open:
 *
 * - one for each node that gets events of its own, and one for this node;
 * - a shared one for events with many recipients. It goes to each node that needs one of its
 *   events, and nodes skip those that they do not handle. Events for a single node are never in
 *   it.
 *
 * If a node has a batch of its own, events of the shared one are copied into it, and the shared
 * batch goes to the others. This keeps the order of calls for each node.
 */
import type { Codec } from "@devts/protocol";
import type { Clock, NodeId } from "@devts/routing";
import { sharedTimers } from "../common/shared_timers.ts";
import { ServerLimitError } from "../errors.ts";
import { Fifo } from "../common/fifo.ts";
import { SlabPool } from "../wire/slab.ts";
import {
  type Batch,
  BATCH_SIZE,
  BatchWriter,
  type BatchWriterOptions,
  EVENT,
  overheadOf,
} from "../wire/batch.ts";
import type { RecipientSelector } from "../interest/recipients.ts";
import type { Requests } from "./requests.ts";
import { EVENT_COST, LONGEST_BUSY, SenderPause } from "./sender_pause.ts";
import { ALL_OTHERS, type Target, THIS_NODE } from "./target.ts";

const NOTHING = new Uint8Array(0);

// Maximum size of the header that a router puts in front of a payload, in bytes.
const ROUTER_OVERHEAD = 4_096;
// Maximum number of single-node batches into which events of the shared batch are copied.
const MAX_COPIES = 4;
// Average number of bytes for other nodes at which the shared batch is closed. To receive that
// much in vain costs a node about as much as another message.
const MAX_SKIPPED = 8_192;
// Maximum number of single-node batches.
const MAX_NODE_BATCHES = 64;
// Number of writers that an idle node keeps. Requests and replies would otherwise create new
// ones each time.
const KEPT_WRITERS = 2;
const NODE_SLABS = { firstSlab: 4_096, largestSlab: 262_144 };
// Idle time after which memory is released, in ms. It is longer than the pauses of senders that
// wait for a congested link.
const RELEASE_AFTER = 1_000;
// Time without events after which a single small event counts as a turn of its own, in ms. To wait
// for the next turn of the event loop takes longer than to send it.
const QUIET = 0.05;
// Length of full batches that are sent together, in bytes: connections then need fewer writes.
const SENT_TOGETHER = 524_288;
// Number of events between two looks at the clock.
const EVENTS_PER_LOOK = 32;
// Number of small events that may leave in that time without a turn, as if each were alone.
const MAX_QUIET = 8;

/** The open batch of one node. */
interface OpenBatch {
  readonly target: Target;
  readonly writer: BatchWriter;
}

/** A finished batch that has not been sent. */
interface ReadyBatch {
  readonly batch: Batch;
  readonly target: Target;
}

/** Options of a {@linkcode Batcher}. */
export interface BatcherOptions {
  readonly codec: Codec;
  readonly headroom: number;
  readonly maxMessage: number;
  /** The router, if its server has a maximum length of a payload. */
  readonly linking?: { readonly maxPayload?: number } | null;
  /** Number of queued bytes from which on senders wait for a link. */
  readonly highWaterMark: number;
  readonly clock: Clock;
  /**
   * Returns all other nodes if sending to some of them costs no more than sending to all,
   * otherwise `null`. If it returns them, a shared batch and those of single nodes can be open
   * at the same time.
   */
  nodes(): ReadonlySet<NodeId> | null;
  /** These read the time and the routes once in each turn of the event loop. */
  readonly requests?: Requests;
  readonly recipients?: RecipientSelector;
  /**
   * Sends a finished batch. It must not throw. Events that the program adds meanwhile leave
   * afterwards.
   */
  ship(batch: Batch, target: Target): void;
}

/** Packs the events of a node into batches. */
export class Batcher {
  readonly #options: BatcherOptions;
  readonly #pool = new SlabPool();
  readonly #shared: BatchWriter;
  readonly #nodeBatches = new Map<NodeId, OpenBatch>();
  readonly #spare: BatchWriter[] = [];
  /** Open batch for this node. */
  readonly #own: BatchWriter;
  /** Maximum length of a batch, in bytes. */
  readonly #maxLength: number;
  /** Recipients of the shared batch. */
  readonly #recipients = new BatchRecipients();
  #busy = false;
  readonly #flush = (): void => this.flush();
  readonly #noteTurn = (): void => {
    this.#quiet = 0;
    this.#senders.turnedAt = this.#options.clock.now();
  };
  readonly #nextTurn = (): void => {
    this.#noteTurn();
    this.#turn();
  };
  /** Sends the open batches after a quiet time. */
  readonly #flushQuietly = (): void => {
    this.flush();
    if (this.#senders.cost < 2 * EVENT_COST) this.#turn();
    else this.#options.clock.soon(this.#nextTurn);
  };
  /** Time at which a batch was last scheduled, in ms. */
  #scheduledAt: number;
  /** Cancels the timer that releases memory. */
  #cancelRelease: (() => void) | null = null;
  /** `true` if events have left since the timer was started. */
  #used = false;
  /**
   * `true` while the codec runs. It may call getters of the value, which must not send events.
   */
  #encoding = false;
  #closed = false;
  /**
   * Finished batches in order. They are sent after the state of this object is consistent
   * again.
   */
  readonly #ready = new Fifo<ReadyBatch>();
  /** Number of bytes in `#ready`. */
  #readyBytes = 0;
  /** Number of bytes in `#ready` from which on they are sent at once. */
  readonly #sentTogether: number;
  /** `true` if `#ready` must be sent at once. */
  #isDue = false;
  /** `true` while a batch is being sent. */
  #isShipping = false;
  readonly #senders: SenderPause;
  /** The writer of the last event, or `null` if the event has its own batch. */
  #lastWriter: BatchWriter | null = null;
  /** Length of the last batch of a single event that no writer held, in bytes. */
  #singleLength = 0;
  /** Number of events until the next look at the clock; 0 or less while nothing is scheduled. */
  #unseen = 0;
  /** Number of single small events since the last turn became old. */
  #quiet = 0;
  #flushed: PromiseWithResolvers<void> | null = null;

  constructor(options: BatcherOptions) {
    this.#options = options;
    this.#maxLength = options.maxMessage - options.headroom - ROUTER_OVERHEAD;
    this.#scheduledAt = options.clock.now();
    this.#senders = new SenderPause(options.clock);
    this.#sentTogether = Math.min(SENT_TOGETHER, options.highWaterMark / 2);
    this.#shared = this.#newWriter({});
    this.#own = this.#newWriter(NODE_SLABS, () => this.#maxLength);
  }

  /**
   * Adds an entry for a single node, which may be this one.
   *
   * @throws {TypeError} If the value cannot be encoded.
   * @throws {RangeError} If it is too long for a message.
   */
  add(
    target: Target,
    type: number,
    name: Uint8Array | null,
    id: number,
    value: unknown,
    extras: Uint8Array | null = null,
  ): void {
    if (this.#encoding) throw encodingError();
    const writer = this.#writerFor(target);
    this.#encode(writer, target, target, type, name, id, value, extras);
    if (this.#isDue) this.#sendReady();
    if (--this.#unseen <= 0) this.#look();
  }

  /** Adds an entry like {@linkcode Batcher.add}, with encoded data. `null` means no data. */
  addBytes(
    target: Target,
    type: number,
    name: Uint8Array | null,
    id: number,
    bytes: Uint8Array | null,
    extras: Uint8Array | null = null,
  ): void {
    const writer = this.#writerFor(target);
    this.#append(writer, target, type, name, id, bytes, extras);
    if (this.#isDue) this.#sendReady();
    if (--this.#unseen <= 0) this.#look();
  }

  /**
   * Encodes a value for {@linkcode Batcher.addBytes}, or returns `null` for `undefined`.
   *
   * @throws {TypeError} If it cannot be encoded.
   * @throws {RangeError} If it is too long for a message with `extras` bytes of extras.
   */
  encode(value: unknown, extras: number): Uint8Array | null {
    if (this.#encoding) throw encodingError();
    if (value === undefined) return null;
    this.#encoding = true;
    try {
      const bytes = this.#options.codec.encode(value);
      this.#checkLength(bytes, extras);
      return bytes;
    } finally {
      this.#encoding = false;
    }
  }

  /**
   * Encodes the data of an event that no node gets, to find mistakes. The event counts for
   * {@linkcode Batcher.pause}, as a program may await many of them.
   *
   * @throws {TypeError} If it cannot be encoded.
   * @throws {RangeError} If it is too long for a message with `extras` bytes of extras.
   */
  discard(value: unknown, extras: number): void {
    const bytes = this.encode(value, extras);
    this.#senders.cost += EVENT_COST + (bytes?.length ?? 0);
    if (--this.#unseen <= 0) this.#look();
  }

  /**
   * Adds an event for several nodes. Nodes that do not handle its name may get it too.
   *
   * @throws {TypeError} If the value cannot be encoded.
   * @throws {RangeError} If it is too long for a message.
   */
  emit(
    target: Target,
    name: Uint8Array,
    value: unknown,
    extras: Uint8Array | null = null,
  ): void {
    if (this.#encoding) throw encodingError();
    if (this.#recipients.isOnly(target) && this.#nodeBatches.size === 0) {
      const writer = this.#shared;
      this.#encode(writer, target, target, EVENT, name, 0, value, extras);
    } else if (this.#mayCopyToNodes(target)) {
      this.#emitToNodes(target, name, value, extras);
    } else {
      this.#share(target);
      this.#emitShared(target, name, value, extras);
    }
    if (this.#isDue) this.#sendReady();
    if (--this.#unseen <= 0) this.#look();
  }

  /**
   * Resolves in a later turn of the event loop, or is `null` if little has left in this one.
   * Without it, a loop that awaits each call would block the event loop.
   */
  get pause(): Promise<void> | null {
    return this.#senders.promise;
  }

  /** Resolves once the open batches have left, or is `null` if none are open. */
  get flushed(): Promise<void> | null {
    if (!this.#isOpen) return null;
    this.#flushed ??= Promise.withResolvers<void>();
    return this.#flushed.promise;
  }

  /** Length of the batch that the last event is in, in bytes. A long event is in its own. */
  get lastLength(): number {
    return this.#lastWriter?.length ?? this.#singleLength;
  }

  /** Sends the open batches. */
  flush(): void {
    this.#finish();
    this.#sendReady();
  }

  /** Sends the open batches and stops. */
  close(): void {
    this.#finish();
    this.#sendAllReady();
    this.#closed = true;
    this.#cancelRelease?.();
    this.#senders.end();
  }

  /**
   * Returns the writer for one node. Closes the open batches first if the order requires it.
   */
  #writerFor(target: Target): BatchWriter {
    const node = target.to[0];
    if (node === undefined) return this.#own;
    const known = this.#nodeBatches.get(node);
    if (known) return known.writer;
    if (!this.#mayAdd(1, this.#copies(node) ? 1 : 0)) this.#finish();
    return this.#openNodeBatch(node, target).writer;
  }

  /** Returns true if events in the shared batch are also for this node. */
  #copies(node: NodeId): boolean {
    return this.#shared.count > 0 && this.#recipients.has(node);
  }

  /**
   * Returns true if `added` more nodes may get a batch of their own. Events of the shared one
   * would be copied into `copies` of them.
   */
  #mayAdd(added: number, copies: number): boolean {
    if (this.#nodeBatches.size + added > MAX_NODE_BATCHES) return false;
    if (this.#shared.count === 0) return true;
    if (this.#options.nodes() === null) return false;
    return copies === 0 || this.#shared.length <= BATCH_SIZE &&
        this.#nodeBatches.size + copies <= MAX_COPIES;
  }

  #openNodeBatch(node: NodeId, target: Target): OpenBatch {
    const writer = this.#spare.pop() ?? this.#newWriter(NODE_SLABS);
    if (this.#copies(node)) writer.copy(this.#shared);
    const part = { target, writer };
    this.#nodeBatches.set(node, part);
    return part;
  }

  #newWriter(
    slabs: BatchWriterOptions,
    longest = () => Math.min(this.#maxLength, this.#maxPayload),
  ): BatchWriter {
    const { codec, headroom } = this.#options;
    return new BatchWriter(codec, headroom, {
      ...slabs,
      pool: this.#pool,
      longest,
    });
  }

  /** Returns true if an event for some nodes is copied into a single-node batch for each. */
  #mayCopyToNodes(target: Target): boolean {
    const { to } = target;
    if (to === "all" || to.length > MAX_COPIES) return false;
    if (to.length > 1) {
      // If nothing else is open, a shared batch for exactly these nodes costs less.
      const isFirst = this.#shared.count === 0 && this.#nodeBatches.size === 0;
      if (isFirst || this.#recipients.isOnly(target)) return false;
      if (this.#options.nodes() === null) return false;
    }
    let added = 0;
    let copies = 0;
    for (const node of to) {
      if (this.#nodeBatches.has(node)) continue;
      added++;
      if (this.#copies(node)) copies++;
    }
    return this.#mayAdd(added, copies);
  }

  /** Encodes an event for the first node and copies it for the others. */
  #emitToNodes(
    target: Target,
    name: Uint8Array,
    value: unknown,
    extras: Uint8Array | null,
  ): void {
    let first: BatchWriter | null = null;
    for (const node of target.to) {
      const { writer, target: own } = this.#nodeBatches.get(node) ??
        this.#openNodeBatch(
          node,
          target.to.length === 1 ? target : { to: [node] },
        );
      if (first !== null) {
        this.#append(writer, own, EVENT, name, 0, first.lastData, extras);
        continue;
      }
      first = writer;
      if (!this.#encode(first, own, target, EVENT, name, 0, value, extras)) {
        return;
      }
    }
  }

  /** Adds recipients to the shared batch, and starts a new one if necessary. */
  #share(target: Target): void {
    if (!this.#mayShare(target)) this.#finish();
    if (this.#shared.count === 0) this.#recipients.start(target);
    else this.#recipients.add(target);
  }

  /** Returns true if the shared batch may be open beside those of single nodes. */
  #mayShare({ to }: Target): boolean {
    if (this.#nodeBatches.size === 0) return true;
    if (this.#options.nodes() === null) return false;
    if (to === "all" || this.#nodeBatches.size <= MAX_COPIES) {
      return this.#nodeBatches.size <= MAX_COPIES;
    }
    return to.filter((node) => this.#nodeBatches.has(node)).length <=
      MAX_COPIES;
  }

  #emitShared(
    target: Target,
    name: Uint8Array,
    value: unknown,
    extras: Uint8Array | null,
  ): void {
    const writer = this.#shared;
    const before = writer.length;
    const added = this.#encode(
      writer,
      target,
      target,
      EVENT,
      name,
      0,
      value,
      extras,
    );
    if (!added) return;
    if (this.#nodeBatches.size > 0) this.#copyToNodes(target, name, extras);
    if (!this.#recipients.hasSeveralTargets) return;
    const reach = this.#options.nodes()?.size ?? Infinity;
    this.#recipients.count(target, Math.max(0, writer.length - before), reach);
    if (this.#recipients.skipped > MAX_SKIPPED) this.#finish();
  }

  /**
   * Adds an entry for `target` to a writer whose batch goes to `own`. Returns false if the
   * entry was too long and has left in a batch of its own.
   */
  #encode(
    writer: BatchWriter,
    own: Target,
    target: Target,
    type: number,
    name: Uint8Array | null,
    id: number,
    value: unknown,
    extras: Uint8Array | null,
  ): boolean {
    this.#encoding = true;
    this.#lastWriter = writer;
    try {
      return writer.add(type, name, id, value, extras) ||
        this.#encodeInNext(writer, own, target, type, name, id, value, extras);
    } finally {
      this.#encoding = false;
    }
  }

  /** Continues `#encode` for an entry that does not fit. It is apart, so that the compiler inlines the rest. */
  #encodeInNext(
    writer: BatchWriter,
    own: Target,
    target: Target,
    type: number,
    name: Uint8Array | null,
    id: number,
    value: unknown,
    extras: Uint8Array | null,
  ): boolean {
    if (writer.count > 0) {
      this.#finishWriter(writer, own);
      if (writer === this.#shared) this.#recipients.start(target);
      if (writer.add(type, name, id, value, extras)) return true;
    }
    const bytes = this.#options.codec.encode(value);
    this.#checkLength(bytes, extras?.length ?? 0, writer === this.#own);
    this.#finish();
    const batch = writer.single(type, name, id, bytes, extras);
    this.#lastWriter = null;
    this.#singleLength = batch.payload.length;
    this.#queue(batch, target);
    return false;
  }

  #checkLength(bytes: Uint8Array, extras: number, isOwn = false): void {
    const overhead = overheadOf(extras);
    const max = this.#maxLength - overhead;
    const maxOfServer = isOwn ? Infinity : this.#maxPayload - overhead;
    if (bytes.length <= Math.min(max, maxOfServer)) return;
    if (maxOfServer < max) {
      throw new ServerLimitError(
        `its data takes ${bytes.length} bytes, and the server of the router accepts at most ` +
          `${maxOfServer} (for NATS, raise \`max_payload\`)`,
      );
    }
    throw new RangeError(
      `its data takes ${bytes.length} bytes, and at most ${max} fit in a message: use a stream for more`,
    );
  }

  #append(
    writer: BatchWriter,
    own: Target,
    type: number,
    name: Uint8Array | null,
    id: number,
    bytes: Uint8Array | null,
    extras: Uint8Array | null,
  ): void {
    if (writer.addBytes(type, name, id, bytes, extras)) return;
    this.#finishWriter(writer, own);
    if (writer.addBytes(type, name, id, bytes, extras)) return;
    const data = bytes ?? NOTHING;
    this.#queue(writer.single(type, name, id, data, extras), own);
  }

  /** Copies the last event of the shared batch into the single-node batches of its recipients. */
  #copyToNodes(
    { to }: Target,
    name: Uint8Array,
    extras: Uint8Array | null,
  ): void {
    const data = this.#shared.lastData;
    for (const [node, { target, writer }] of this.#nodeBatches) {
      if (to !== "all" && !to.includes(node)) continue;
      this.#append(writer, target, EVENT, name, 0, data, extras);
    }
  }

  #finishWriter(writer: BatchWriter, own: Target): void {
    if (writer === this.#shared) this.#finishShared();
    else if (writer.count > 0) this.#queue(writer.take(), own);
  }

  #queue(batch: Batch, target: Target): void {
    this.#senders.cost += batch.payload.length + EVENT_COST * batch.count;
    this.#ready.push({ batch, target });
    this.#readyBytes += batch.payload.length;
    if (this.#readyBytes >= this.#sentTogether) this.#isDue = true;
  }

  #finish(): void {
    if (this.#shared.count > 0) this.#finishShared();
    if (this.#nodeBatches.size > 0) this.#finishParts();
    if (this.#own.count > 0) this.#queue(this.#own.take(), THIS_NODE);
    this.#isDue = this.#ready.size > 0;
  }

  /** Sends the finished batches, unless a call further up the stack does so already. */
  #sendReady(): void {
    if (this.#isShipping) return;
    this.#isShipping = true;
    try {
      this.#sendAllReady();
    } finally {
      this.#isShipping = false;
    }
  }

  #sendAllReady(): void {
    const leaving = this.#ready;
    for (let next = leaving.shift(); next; next = leaving.shift()) {
      this.#options.ship(next.batch, next.target);
    }
    this.#readyBytes = 0;
    this.#isDue = false;
    if (this.#flushed === null || this.#isOpen) return;
    this.#flushed.resolve();
    this.#flushed = null;
  }

  /** Closes the shared batch. Nodes with a single-node batch have its events there. */
  #finishShared(): void {
    const batch = this.#shared.take();
    const isExact = this.#nodeBatches.size === 0 &&
      !this.#recipients.hasSeveralTargets;
    this.#queue(batch, isExact ? this.#recipients.first : this.#sharedTarget());
  }

  #sharedTarget(): Target {
    const { to } = this.#recipients;
    if (this.#nodeBatches.size === 0) return { to };
    const nodes = to === "all" ? [...this.#options.nodes() ?? []] : to;
    return { to: nodes.filter((id) => !this.#nodeBatches.has(id)) };
  }

  #finishParts(): void {
    for (const { target, writer } of this.#nodeBatches.values()) {
      this.#finishWriter(writer, target);
      this.#spare.push(writer);
    }
    this.#nodeBatches.clear();
  }

  /** Schedules a batch. Under load, pauses senders if the event loop has not turned for long. */
  #look(): void {
    if (!this.#busy) return this.#schedule();
    this.#unseen = EVENTS_PER_LOOK;
    // The program may compute between its events.
    const turnedAt = Math.max(this.#senders.turnedAt, this.#scheduledAt);
    const since = this.#options.clock.now() - turnedAt;
    if (since >= LONGEST_BUSY) this.#senders.demand();
  }

  #schedule(): void {
    if (this.#closed) return;
    this.#busy = true;
    this.#unseen = EVENTS_PER_LOOK;
    const { clock } = this.#options;
    const now = clock.now();
    const isQuiet = now - this.#scheduledAt > QUIET;
    this.#scheduledAt = now;
    if (isQuiet) {
      const busy = now - this.#senders.turnedAt;
      // A look at whether the loop turns costs one turn.
      if (busy < LONGEST_BUSY / 2) this.#quiet = 0;
      else if (++this.#quiet === MAX_QUIET / 2) clock.soon(this.#noteTurn);
      const isTurning = this.#quiet < MAX_QUIET || busy < LONGEST_BUSY;
      if (isTurning) return queueMicrotask(this.#flushQuietly);
      // The program may be in a loop in which only microtasks run.
      this.#senders.demand();
    }
    queueMicrotask(this.#flush);
    clock.soon(this.#nextTurn);
  }

  /** Maximum length of a payload for the server of the router, in bytes. */
  get #maxPayload(): number {
    return this.#options.linking?.maxPayload ?? Infinity;
  }

  get #isOpen(): boolean {
    return this.#shared.count > 0 || this.#nodeBatches.size > 0 ||
      this.#own.count > 0 || this.#ready.size > 0;
  }

  #turn(): void {
    this.#senders.turn();
    if (this.#closed) return;
    this.#options.requests?.turned();
    this.#options.recipients?.refreshLater();
    if (this.#isOpen) {
      this.flush();
      return this.#options.clock.soon(this.#nextTurn);
    }
    this.#busy = false;
    this.#unseen = 0;
    this.#shared.rewind();
    this.#own.rewind();
    for (const writer of this.#spare) writer.rewind();
    if (this.#isLarge()) this.#releaseLater();
  }

  /** Returns true if it holds memory that only load requires. */
  #isLarge(): boolean {
    return !this.#pool.isEmpty || this.#shared.isLarge || this.#own.isLarge ||
      this.#spare.length > KEPT_WRITERS ||
      this.#spare.some(({ isLarge }) => isLarge);
  }

  #releaseLater(isRepeated = false): void {
    const { clock } = this.#options;
    this.#used = this.#cancelRelease !== null;
    // Heartbeats alone keep this timer running, so it joins theirs.
    const timers = isRepeated ? sharedTimers(clock) : clock;
    this.#cancelRelease ??= timers.after(RELEASE_AFTER, () => {
      this.#cancelRelease = null;
      // The next idle turn starts the timer again.
      if (this.#busy) return;
      if (this.#used) this.#releaseLater(true);
      else this.#releaseMemory();
    });
  }

  #releaseMemory(): void {
    this.#shared.rest();
    this.#own.rest();
    this.#spare.length = Math.min(this.#spare.length, KEPT_WRITERS);
    for (const writer of this.#spare) writer.rest();
    this.#pool.clear();
  }
}

/** Recipients of a batch that events for different nodes share. */
class BatchRecipients {
  /** Average number of bytes that a recipient will skip. */
  skipped = 0;
  #first: Target = ALL_OTHERS;
  /** The recipients of several targets, or `null` if there is only `#first`. */
  #nodes: Set<NodeId> | null = null;
  #all = false;
  readonly #covered = new Set<Target>();

  /** Returns true if the recipients are exactly those of this target. */
  isOnly(target: Target): boolean {
    return this.#first === target && this.#nodes === null;
  }

  /** Returns true if they are the recipients of several targets. */
  get hasSeveralTargets(): boolean {
    return this.#nodes !== null;
  }

  /** Starts a batch with an event for a target. */
  start(target: Target): void {
    this.#first = target;
    if (this.#nodes === null) return;
    this.#nodes = null;
    this.#all = false;
    this.#covered.clear();
    this.skipped = 0;
  }

  /** Adds the recipients of a target. */
  add(target: Target): void {
    if (this.isOnly(target) || this.#covered.has(target)) return;
    if (this.#nodes === null) {
      this.#nodes = new Set();
      this.#cover(this.#first, this.#nodes);
    }
    this.#cover(target, this.#nodes);
  }

  /** Returns true if a node is a recipient. */
  has(id: NodeId): boolean {
    if (this.#nodes !== null) return this.#all || this.#nodes.has(id);
    const { to } = this.#first;
    return to === "all" || to.includes(id);
  }

  /** The only target, unless there are several. */
  get first(): Target {
    return this.#first;
  }

  /** All recipients. */
  get to(): readonly NodeId[] | "all" {
    if (this.#nodes === null) return this.#first.to;
    return this.#all ? "all" : [...this.#nodes];
  }

  /** Counts `bytes` for a target. `reach` is the number of all other nodes. */
  count({ to }: Target, bytes: number, reach: number): void {
    const count = this.#all ? reach : this.#nodes?.size ?? 0;
    const readers = to === "all" ? reach : to.length;
    if (readers < count) this.skipped += bytes * (1 - readers / count);
  }

  #cover(target: Target, nodes: Set<NodeId>): void {
    this.#covered.add(target);
    if (target.to === "all") this.#all = true;
    else for (const id of target.to) nodes.add(id);
  }
}

function encodingError(): TypeError {
  return new TypeError("a getter in its data sends an event");
}
