/**
 * Reads batches, calls the handlers and follows those that are asynchronous.
 *
 * A peer is paused while the maximum number of handlers run for it. Then its link is not read.
 */
import type { Codec, ViewCount } from "@devts/protocol";
import type { Clock, NodeId } from "@devts/routing";
import { isPromise, isThenable } from "../common/callbacks.ts";
import { type BatchVisitor, NO_REQUEST, readBatch } from "../wire/batch.ts";
import {
  EVERY_GROUP,
  type GroupFilter,
  NO_GROUPS,
  readGroupChoices,
} from "../wire/group_choice.ts";
import {
  DONE,
  FAILED,
  INVALID,
  readDelivery,
  UNHANDLED,
} from "../wire/delivery_messages.ts";
import { IdMap } from "../common/id_map.ts";
import { NotifyingPromise } from "../common/watched_promise.ts";
import { reasonOf } from "../errors.ts";
import { readErrorFields, writeErrorFields } from "../wire/error_fields.ts";
import {
  EXTRA_COPY,
  EXTRA_ERROR,
  extraAt,
  extraIn,
  NO_HEADERS,
  readHeaders,
} from "../wire/extras.ts";
import { DeferredAck } from "./feed.ts";
import {
  chooseHandlers,
  type Handlers,
  type Registration,
} from "./handlers.ts";
import type { DeliveryService } from "../deliveries/delivery_service.ts";
import type { EventReports } from "../event_reports.ts";
import type { LimitHits } from "../limits.ts";
import type { Replies } from "./replies.ts";
import type { Service } from "../service.ts";
import type {
  Deduplicator,
  ReceiveWindow,
} from "../deliveries/deduplicator.ts";
import {
  type ContractValidator,
  InvalidDataError,
  readerOf,
  readFormat,
  type Rule,
} from "../contracts/validator.ts";
import type { Handler, HandlerContext } from "../types.ts";

/** Time after which a handler is reported as stuck and no longer waited for, in ms. */
const STUCK_AFTER = 30_000;
/** Number of known peers above which those without running handlers are removed. */
const MAX_IDLE_PEERS = 4_096;

/** Options of a {@linkcode Dispatcher}. */
export interface DispatcherOptions {
  readonly id: NodeId;
  readonly codec: Codec & Partial<ViewCount>;
  readonly handlers: Handlers;
  /** Handlers that get copies of events. */
  readonly observers: Handlers;
  readonly reports: Pick<
    EventReports,
    "unhandled" | "handlerFailed" | "handlerStuck" | "invalid"
  >;
  readonly replies: Pick<
    Replies,
    "reply" | "refuse" | "replied" | "failed" | "invalid"
  >;
  readonly deliveries: Pick<DeliveryService, "take">;
  readonly deduplicator: Deduplicator;
  readonly validator: ContractValidator;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Maximum number of asynchronous handlers that run for one peer. */
  readonly running: number;
  /** Returns the number of replies that this node awaits from a peer: added to `running`. */
  waiting(from: NodeId): number;
  readonly limitHits: LimitHits;
}

/** The work that this node does for one peer. */
interface PeerLoad {
  readonly from: NodeId;
  running: number;
  /** `true` if the node is unreachable. The entry is removed when its last handler ends. */
  isUnreachable: boolean;
  room: PromiseWithResolvers<void> | null;
}

/** An asynchronous handler that has not ended. */
interface RunningHandler {
  readonly id: number;
  readonly peer: PeerLoad;
  readonly name: string;
  readonly since: number;
  /** `true` if it counts towards the maximum per peer. */
  readonly isCounted: boolean;
  /** Id of the request that it answers, or `NO_REQUEST`. */
  readonly request: number;
}

/** A call of `drain` in a handler. */
interface DrainCall {
  /** Value of `received` during the call, which identifies the event. */
  readonly event: number;
  /** The handler, once it has returned a promise. */
  caller: RunningHandler | null;
}

/** An event name as one batch uses it, with its handlers. */
interface ResolvedName {
  readonly name: string;
  readonly context: HandlerContext;
  /** The handlers as of `version`. */
  registration: Registration | null;
  version: number;
  /** The contract's rule for the name, or `null`. */
  readonly rule: Rule | null;
  /** The handlers that get each event, or `null` if a group chooses one of them. */
  allHandlers: readonly Handler[] | null;
}

/** Stands for data that was refused. */
const REFUSED = Symbol("refused");
const NOBODY: readonly Handler[] = [];
const NO_BYTES = new Uint8Array(0);
/** Why events are refused although a handler is registered. */
const LEAVING = "it is leaving the cluster";

/** The context of a delivery. It formats the id only if a handler reads it. */
class DeliveryContext implements HandlerContext {
  readonly from: NodeId;
  readonly name: string;
  readonly signal: AbortSignal;
  readonly headers: ReadonlyMap<string, string>;
  readonly #run: number;
  readonly #number: number;

  constructor(
    { from, name, signal, headers }: HandlerContext,
    run: number,
    number: number,
  ) {
    this.from = from;
    this.name = name;
    this.signal = signal;
    this.headers = headers;
    this.#run = run;
    this.#number = number;
  }

  get delivery(): string {
    return `${this.from}/${this.#run.toString(36)}/${this.#number}`;
  }
}

/** A delivery of which at least one handler has not ended. */
interface RunningDelivery {
  readonly window: ReceiveWindow;
  readonly sequence: number;
  open: number;
  /** The error of the first handler that failed, or `null`. */
  failure: { readonly thrown: unknown } | null;
}

/** Calls the handlers of received events. */
export class Dispatcher implements BatchVisitor<ResolvedName>, Service {
  /** Number of events, requests and replies received. */
  received = 0;
  /** Size of the encoded data of the current event, in bytes. */
  dataSize = 0;
  readonly #options: DispatcherOptions;
  readonly #handlers: Handlers;
  readonly #decodeAt: (
    source: Uint8Array,
    start: number,
    end: number,
  ) => unknown;
  readonly #peers = new Map<NodeId, PeerLoad>();
  /** Number of peers at which idle ones are next removed. */
  #maxPeers = MAX_IDLE_PEERS;
  /** Number of paused peers. */
  #paused = 0;
  readonly #running = new IdMap<RunningHandler>();
  /** The latest call of `drain` in a handler whose promise is not known yet. */
  #drainCall: DrainCall | null = null;
  /** Handlers that await `drain`. */
  readonly #draining = new WeakSet<RunningHandler>();
  /** Nodes with a request whose handler was reported as stuck. */
  readonly #stuck = new Set<NodeId>();
  /** Prefixes of the names that are refused: see {@linkcode Dispatcher.refuse}. */
  readonly #refusing = new Set<string>();
  #cancelWatch: (() => void) | null = null;
  /** Number of byte fields, decoded as views of their batch, that no handler uses any more. */
  #returnedViews = 0;
  /** Number of values that a codec of the contract has decoded, maybe as views of their batch. */
  #foreignValues = 0;
  // The batch that is being read.
  #payload: Uint8Array = new Uint8Array(0);
  #peer: PeerLoad;
  /** Offset of the extras of the next entry, or -1. */
  #extras = -1;
  #extrasEnd = -1;

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#handlers = options.handlers;
    this.#decodeAt = readerOf(options.codec);
    this.#peer = this.#peerOf("");
    this.#peers.clear();
  }

  /**
   * Handles a batch of events. Returns their number.
   *
   * @throws {SyntaxError} If it is malformed. The entries before the fault have been handled.
   */
  take(from: NodeId, payload: Uint8Array): number {
    const payloadBefore = this.#payload;
    const peerBefore = this.#peer;
    const extrasBefore = this.#extras;
    const extrasEndBefore = this.#extrasEnd;
    this.#payload = payload;
    this.#peer = this.#peerOf(from);
    // A malformed batch may have ended after extras, which must not apply to this one.
    this.#extras = -1;
    try {
      return readBatch(payload, this);
    } finally {
      this.#payload = payloadBefore;
      this.#peer = peerBefore;
      this.#extras = extrasBefore;
      this.#extrasEnd = extrasEndBefore;
    }
  }

  /** Number of views that the codec has created; `NaN` if it does not count them. */
  get #views(): number {
    return this.#options.codec.views ?? NaN;
  }

  /**
   * Number of views of batches that handlers may have kept so far; `NaN`, which equals no number, if
   * the codec does not count them.
   */
  get keptViews(): number {
    return this.#views - this.#returnedViews + this.#foreignValues;
  }

  /** Number of peers it keeps an entry for. */
  get size(): number {
    return this.#peers.size;
  }

  /**
   * Returns a promise while the peer must be paused. Handlers may wait for a reply of this
   * peer, which arrives behind its events. They do not count, or nobody would read the reply.
   */
  room(from: NodeId): Promise<void> | undefined {
    const peer = this.#peers.get(from);
    if (!peer || !this.#isFull(peer)) return undefined;
    if (!peer.room) {
      this.#options.limitHits.running++;
      this.#paused++;
      peer.room = Promise.withResolvers<void>();
    }
    return peer.room.promise;
  }

  /** Notes that this node awaits a reply of a peer, which may have to be read again for it. */
  asked(from: NodeId): void {
    if (this.#paused === 0) return;
    const peer = this.#peers.get(from);
    if (peer) this.#resume(peer);
  }

  #isFull({ from, running }: PeerLoad): boolean {
    const { running: max, waiting } = this.#options;
    return running >= max && running - waiting(from) >= max;
  }

  #resume(peer: PeerLoad): void {
    if (!peer.room || this.#isFull(peer)) return;
    peer.room.resolve();
    peer.room = null;
    this.#paused--;
  }

  /**
   * Returns true if an asynchronous handler runs for a name with this prefix. Handlers for
   * other nodes only count if they began by the given time.
   */
  busy(prefix: string, begunBy = Infinity): boolean {
    return this.unfinishedNames(prefix, begunBy).next().done !== true;
  }

  /** Visits the names of the handlers that `busy` counts. */
  *unfinishedNames(prefix: string, begunBy = Infinity): Generator<string> {
    for (const running of this.#running.values()) {
      const { name, since, peer: { from } } = running;
      const isCounted = since <= begunBy || from === this.#options.id;
      if (!isCounted || this.#draining.has(running)) continue;
      if (name.startsWith(prefix)) yield name;
    }
  }

  /**
   * Returns the result of `drain` for the program. `busy` does not count a handler that called
   * `drain` before its first `await` and awaits the result: each would wait for the other.
   */
  forCaller<T>(drained: Promise<T>): Promise<T> {
    if (this.#payload.length === 0) return drained;
    const call: DrainCall = { event: this.received, caller: null };
    this.#drainCall = call;
    const result = new NotifyingPromise<T>((resolve) => resolve(drained));
    result.onThen = () => {
      if (call.caller) this.#draining.add(call.caller);
    };
    return result;
  }

  /**
   * Refuses events of other nodes until disposed: those of the behaviour with this prefix, or
   * those of the program if the prefix is empty. Behaviours can then still exchange events, as
   * they may have to store data before the node closes.
   */
  refuse(prefix: string): Disposable {
    this.#refusing.add(prefix);
    return {
      [Symbol.dispose]: (): void => void this.#refusing.delete(prefix),
    };
  }

  #isRefused(name: string, from: NodeId): boolean {
    if (this.#refusing.size === 0 || from === this.#options.id) return false;
    for (const prefix of this.#refusing) {
      if (prefix === "" ? !name.includes("/") : name.startsWith(prefix)) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns the requests of a node whose handlers run, or `null` if some are unknown because a
   * handler is stuck.
   */
  unfinished(from: NodeId): readonly number[] | null {
    if (this.#stuck.has(from)) return null;
    const requests: number[] = [];
    for (const { peer, request } of this.#running.values()) {
      if (peer.from === from && request !== NO_REQUEST) {
        requests.push(request);
      }
    }
    return requests;
  }

  /** Removes the entry of a node once no handler runs for it. */
  unreachable(id: NodeId): void {
    this.#stuck.delete(id);
    const peer = this.#peers.get(id);
    if (!peer) return;
    peer.isUnreachable = true;
    this.#removeIdle(peer);
  }

  /** Number of handlers whose promises are pending. */
  get runningHandlers(): number {
    return this.#running.size;
  }

  /** Stops waiting for handlers. */
  close(): void {
    this.#cancelWatch?.();
    this.#running.clear();
    this.#stuck.clear();
    for (const peer of this.#peers.values()) peer.room?.resolve();
    this.#peers.clear();
    this.#paused = 0;
  }

  resolve(name: string): ResolvedName {
    const { validator, signal } = this.#options;
    const { from } = this.#peer;
    const registration = this.#registrationOf(name, from);
    return {
      name,
      context: {
        from,
        name,
        signal,
        headers: NO_HEADERS,
      },
      registration,
      version: this.#handlers.version,
      rule: validator.rule(name),
      allHandlers: allHandlersOf(registration),
    };
  }

  #registrationOf(name: string, from: NodeId): Registration | null {
    return this.#isRefused(name, from) ? null : this.#handlers.get(name);
  }

  extras(start: number, end: number): void {
    this.#extras = start;
    this.#extrasEnd = end;
  }

  event(
    resolved: ResolvedName,
    request: number,
    alone: boolean,
    start: number,
    end: number,
  ): void {
    if (resolved.version !== this.#handlers.version) {
      this.#updateHandlers(resolved);
    }
    const { allHandlers } = resolved;
    const extras = this.#extras;
    if (allHandlers !== null && extras < 0) {
      return this.#call(resolved, allHandlers, request, start, end, extras);
    }
    if (this.#isCopy()) return this.#observe(resolved, start, end, extras);
    const chosen = this.#chooseHandlers(resolved.registration, request, alone);
    this.#extras = -1;
    if (chosen.length > 0) {
      this.#call(resolved, chosen, request, start, end, extras);
    } else if (alone) {
      this.#unhandled(resolved.name, request, start, end, extras);
    }
  }

  #isCopy(): boolean {
    const extras = this.#extras;
    return extras >= 0 &&
      extraAt(this.#payload, extras, this.#extrasEnd, EXTRA_COPY) >= 0;
  }

  #observe(
    resolved: ResolvedName,
    start: number,
    end: number,
    extras: number,
  ): void {
    this.#extras = -1;
    const registration = this.#options.observers.get(resolved.name);
    if (registration === null) return;
    const observed = { ...resolved, registration };
    this.#call(observed, registration.all, NO_REQUEST, start, end, extras);
  }

  delivery(
    resolved: ResolvedName,
    low: number,
    start: number,
    end: number,
  ): void {
    const { deduplicator } = this.#options;
    const extras = this.#extras;
    const extrasEnd = extras < 0 ? extras : this.#extrasEnd;
    const id = readDelivery(this.#payload, extras, extrasEnd, low);
    const forGroups = this.#forGroups();
    this.#extras = -1;
    this.received++;
    const { from } = this.#peer;
    const window = deduplicator.accept(from, id);
    if (window === null) return;
    if (resolved.version !== this.#handlers.version) {
      this.#updateHandlers(resolved);
    }
    const { registration } = resolved;
    const chosen = registration === null
      ? NOBODY
      : chooseHandlers(registration, forGroups);
    if (chosen.length === 0) {
      this.#options.reports.unhandled(
        resolved.name,
        from,
        () => this.#readUnhandled(start, end, extras),
      );
      const why = this.#isRefused(resolved.name, from) ? LEAVING : "";
      return deduplicator.settle(window, UNHANDLED, id.sequence, why);
    }
    const { name } = resolved;
    const context = this.#contextOf(resolved.context, extras);
    const deliveryContext = new DeliveryContext(context, id.run, id.number);
    const handling = { window, sequence: id.sequence, open: 1, failure: null };
    const data = this.#readDeliveryData(resolved, handling, start, end, extras);
    if (data === REFUSED) return;
    this.dataSize = end - start;
    for (const handler of chosen) {
      const result = callHandler(handler, data, deliveryContext);
      if (isPromise(result)) {
        this.#followDelivery(result, name, handling);
      }
    }
    this.#handlerEnded(handling);
  }

  ack(id: number, start: number, end: number): void {
    this.received++;
    this.#extras = -1;
    const bytes = start < 0 ? NO_BYTES : this.#payload.subarray(start, end);
    this.#options.deliveries.take(this.#peer.from, id, bytes);
  }

  #readDeliveryData(
    resolved: ResolvedName,
    { window, sequence }: RunningDelivery,
    start: number,
    end: number,
    extras: number,
  ): unknown {
    try {
      return this.#checked(resolved, start, end, extras);
    } catch (error) {
      this.#options.deduplicator.settle(
        window,
        INVALID,
        sequence,
        reasonOf(error),
      );
      if (!(error instanceof InvalidDataError)) throw error;
      const { name, context } = resolved;
      this.#options.reports.invalid(name, context.from, error.message);
      return REFUSED;
    }
  }

  /** Returns the data of an unhandled event, or `undefined` if it cannot be read. */
  #readUnhandled(start: number, end: number, extras: number): unknown {
    const format = this.#formatIn(extras);
    const { validator } = this.#options;
    try {
      return validator.read(null, "data", format, this.#payload, start, end);
    } catch (error) {
      if (error instanceof InvalidDataError) return undefined;
      throw error;
    }
  }

  /** Acknowledges a delivery after its last handler. */
  #followDelivery(
    result: Promise<unknown>,
    name: string,
    handling: RunningDelivery,
  ): void {
    handling.open++;
    const running = this.#addRunning(
      name,
      !(result instanceof DeferredAck),
      NO_REQUEST,
    );
    result.then(
      () => {
        this.#removeRunning(running);
        this.#handlerEnded(handling);
      },
      (error) => {
        this.#removeRunning(running);
        this.#options.reports.handlerFailed(name, running.peer.from, error);
        handling.failure ??= { thrown: error };
        this.#handlerEnded(handling);
      },
    );
  }

  #handlerEnded(handling: RunningDelivery): void {
    if (--handling.open > 0) return;
    const { window, sequence, failure } = handling;
    const { deduplicator } = this.#options;
    if (failure === null) deduplicator.settle(window, DONE, sequence);
    else {
      const { thrown } = failure;
      const fields = writeErrorFields(thrown);
      deduplicator.settle(window, FAILED, sequence, reasonOf(thrown), fields);
    }
  }

  /** Updates the handlers: an earlier event of the batch may have added or removed some. */
  #updateHandlers(resolved: ResolvedName): void {
    resolved.version = this.#handlers.version;
    const { name, context: { from } } = resolved;
    resolved.registration = this.#registrationOf(name, from);
    resolved.allHandlers = allHandlersOf(resolved.registration);
  }

  /**
   * Returns the handlers of an event if some are in groups. An event for this node alone goes
   * to all of them. A request goes to one handler of each group, unless it names groups.
   */
  #chooseHandlers(
    registration: Registration | null,
    request: number,
    alone: boolean,
  ): readonly Handler[] {
    if (registration === null) return NOBODY;
    if (alone && request === NO_REQUEST) return registration.all;
    const unstated = alone ? EVERY_GROUP : NO_GROUPS;
    return chooseHandlers(registration, this.#forGroups(unstated));
  }

  #forGroups(unstated = NO_GROUPS): GroupFilter {
    if (this.#extras < 0) return unstated;
    const { id } = this.#options;
    return readGroupChoices(
      this.#payload,
      this.#extras,
      this.#extrasEnd,
      id,
      unstated,
    );
  }

  #call(
    resolved: ResolvedName,
    handlers: readonly Handler[],
    request: number,
    start: number,
    end: number,
    extras: number,
  ): void {
    this.received++;
    this.dataSize = end - start;
    const { name } = resolved;
    let { context } = resolved;
    let data: unknown;
    const reusesBytes = resolved.registration?.reusesBytes === true;
    const views = reusesBytes ? this.#views : 0;
    if (resolved.rule === null && extras < 0) {
      data = start < 0 ? undefined : this.#decodeAt(this.#payload, start, end);
    } else {
      data = this.#readData(resolved, request, start, end, extras);
      if (data === REFUSED) return;
      context = this.#contextOf(context, extras);
    }
    if (reusesBytes) this.#returnedViews += this.#views - views;
    for (let i = 0; i < handlers.length; i++) {
      const handler = handlers[i];
      if (!handler) continue;
      const result = callHandler(handler, data, context);
      const answered = i === 0 ? request : NO_REQUEST;
      if (isPromise(result)) this.#follow(result, name, answered);
      else if (answered !== NO_REQUEST) {
        this.#options.replies.reply(context.from, answered, result, name);
      }
    }
  }

  /** Returns the context with the headers of the event, if it has any. */
  #contextOf(context: HandlerContext, extras: number): HandlerContext {
    if (extras < 0) return context;
    const headers = readHeaders(this.#payload, extras, this.#extrasEnd);
    return headers === NO_HEADERS ? context : { ...context, headers };
  }

  /** Returns the data of an event or a request, or reports it as invalid. */
  #readData(
    resolved: ResolvedName,
    request: number,
    start: number,
    end: number,
    extras: number,
  ): unknown {
    try {
      return this.#checked(resolved, start, end, extras);
    } catch (error) {
      if (!(error instanceof InvalidDataError)) throw error;
      const { name, context } = resolved;
      const { reports, replies } = this.#options;
      reports.invalid(name, context.from, error.message);
      if (request !== NO_REQUEST) {
        replies.refuse(context.from, request, "invalid", error.message);
      }
      return REFUSED;
    }
  }

  /** Returns the data after checking it against the contract. */
  #checked(
    { name, context, rule }: ResolvedName,
    start: number,
    end: number,
    extras: number,
  ): unknown {
    const { validator } = this.#options;
    const refusal = rule && validator.refusal(context.from, name);
    if (refusal !== null) throw new InvalidDataError(refusal);
    const format = this.#formatIn(extras);
    return validator.read(rule, "data", format, this.#payload, start, end);
  }

  /** Returns the format of the data, or `null` for the node's own. */
  #formatIn(extras: number): string | null {
    if (extras < 0) return null;
    const format = readFormat(this.#payload, extras, this.#extrasEnd);
    if (format !== null) this.#foreignValues++;
    return format;
  }

  reply(id: number, failed: boolean, start: number, end: number): void {
    this.received++;
    const extras = this.#extras;
    this.#extras = -1;
    const { from } = this.#peer;
    if (failed) {
      const bytes = start < 0 ? NO_BYTES : this.#payload.subarray(start, end);
      const fields = extras < 0
        ? null
        : extraIn(this.#payload, extras, this.#extrasEnd, EXTRA_ERROR);
      return this.#options.replies.failed(
        from,
        id,
        bytes,
        readErrorFields(fields),
      );
    }
    if (extras >= 0) return this.#readReply(id, start, end, extras);
    const value = start < 0
      ? undefined
      : this.#decodeAt(this.#payload, start, end);
    this.#options.replies.replied(from, id, value);
  }

  /** Reads a reply that may have another format than the node's own. */
  #readReply(id: number, start: number, end: number, extras: number): void {
    const { from } = this.#peer;
    const { validator } = this.#options;
    const format = this.#formatIn(extras);
    let value: unknown;
    try {
      value = validator.read(null, "reply", format, this.#payload, start, end);
    } catch (error) {
      if (!(error instanceof InvalidDataError)) throw error;
      return this.#options.replies.invalid(from, id, error.message);
    }
    this.#options.replies.replied(from, id, value);
  }

  #unhandled(
    name: string,
    request: number,
    start: number,
    end: number,
    extras: number,
  ): void {
    this.received++;
    const { from } = this.#peer;
    this.#options.reports.unhandled(
      name,
      from,
      () => this.#readUnhandled(start, end, extras),
    );
    if (request !== NO_REQUEST) {
      const why = this.#isRefused(name, from) ? LEAVING : "";
      this.#options.replies.refuse(from, request, "unhandled", why);
    }
  }

  #removeIdle(peer: PeerLoad): void {
    const { from } = peer;
    if (!peer.isUnreachable || peer.running > 0) return;
    if (this.#peers.get(from) === peer) this.#peers.delete(from);
  }

  #peerOf(from: NodeId): PeerLoad {
    let peer = this.#peers.get(from);
    if (peer) peer.isUnreachable = false;
    else {
      if (this.#peers.size >= this.#maxPeers) this.#removeAllIdle();
      peer = {
        from,
        running: 0,
        isUnreachable: false,
        room: null,
      };
      this.#peers.set(from, peer);
    }
    return peer;
  }

  /** Removes idle peers: relays may deliver events of nodes that have left, or are unknown. */
  #removeAllIdle(): void {
    for (const [from, peer] of this.#peers) {
      if (peer.running === 0 && peer !== this.#peer) {
        this.#peers.delete(from);
      }
    }
    this.#maxPeers = Math.max(MAX_IDLE_PEERS, 2 * this.#peers.size);
  }

  #addRunning(
    name: string,
    isCounted: boolean,
    request: number,
  ): RunningHandler {
    const peer = this.#peer;
    const since = this.#options.clock.now();
    const id = this.#running.nextId();
    const running = { id, peer, name, since, isCounted, request };
    this.#running.set(id, running);
    if (this.#drainCall !== null) {
      if (this.#drainCall.event === this.received) {
        this.#drainCall.caller = running;
      }
      this.#drainCall = null;
    }
    if (isCounted) peer.running++;
    this.#watch();
    return running;
  }

  #follow(result: Promise<unknown>, name: string, request: number): void {
    const running = this.#addRunning(name, true, request);
    const { from } = running.peer;
    result.then(
      (value) => {
        this.#removeRunning(running);
        if (request !== NO_REQUEST) {
          this.#options.replies.reply(from, request, value, name);
        }
      },
      (error) => {
        this.#removeRunning(running);
        this.#options.reports.handlerFailed(name, from, error);
        if (request !== NO_REQUEST) {
          const text = reasonOf(error);
          this.#options.replies.refuse(from, request, "handler", text, error);
        }
      },
    );
  }

  #removeRunning(running: RunningHandler): void {
    const { id, peer, isCounted } = running;
    if (!this.#running.delete(id)) return;
    if (!isCounted) return;
    peer.running--;
    this.#removeIdle(peer);
    this.#resume(peer);
  }

  #watch(): void {
    this.#cancelWatch ??= this.#options.clock.after(STUCK_AFTER, () => {
      this.#cancelWatch = null;
      this.#reportStuck();
    });
  }

  /** Reports stuck handlers, which must not pause their peer permanently. */
  #reportStuck(): void {
    const limit = this.#options.clock.now() - STUCK_AFTER;
    for (const running of this.#running.values()) {
      if (running.since > limit) break;
      if (running.request !== NO_REQUEST) this.#stuck.add(running.peer.from);
      this.#removeRunning(running);
      this.#options.reports.handlerStuck(running.name, running.peer.from);
    }
    if (this.#running.size > 0) this.#watch();
  }
}

function allHandlersOf(
  registration: Registration | null,
): readonly Handler[] | null {
  return registration?.groups === null ? registration.handlers : null;
}

/** Calls a handler. Returns a promise if the handler returns a thenable or throws. */
function callHandler(
  handler: Handler,
  data: unknown,
  context: HandlerContext,
): unknown {
  try {
    const result = handler(data, context);
    if (!isThenable(result)) return result;
    return isPromise(result)
      ? result
      : new Promise((resolve) => resolve(result));
  } catch (error) {
    return Promise.reject(error);
  }
}
