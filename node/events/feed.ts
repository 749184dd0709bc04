/**
 * Events as an async iterable: a handler that queues them until the loop takes them.
 *
 * A slow loop does not pause the nodes that send: their requests and streams use the same link.
 * Instead, the queue has room for bursts, and drops events above its limits.
 */
import { Fifo } from "../common/fifo.ts";
import type {
  Handler,
  HandlerContext,
  OverflowPolicy,
  ReceivedEvent,
} from "../types.ts";
import { quoted } from "../common/options.ts";

/** Number of events that are queued without a `limit`, whatever their size. */
const MIN_EVENTS = 1_024;
/** Number of events that are queued without a `limit` while they take less than `MAX_BYTES`. */
const MAX_EVENTS = 65_536;
/** Size of the encoded data of queued events, in bytes. */
const MAX_BYTES = 67_108_864;

/** Events of a name as an async iterable: see {@linkcode Node.events}. */
export interface Feed<D>
  extends AsyncIterableIterator<ReceivedEvent<D>>, Disposable {
  /** Number of events dropped because the queue was full. */
  readonly dropped: number;
  /** Ends the feed and drops the queued events. Leaving the loop does the same. */
  return(): Promise<IteratorResult<ReceivedEvent<D>, undefined>>;
}

/** Options of an {@linkcode EventFeed}. */
export interface FeedOptions {
  readonly name: string;
  readonly limit: number | undefined;
  readonly overflow: OverflowPolicy | undefined;
  /** The feed ends when one of them aborts. */
  readonly signals: readonly AbortSignal[];
  /** Registers the feed's handler. */
  on(handler: Handler): Disposable;
  /** Returns the size of the encoded data of the current event, in bytes. */
  size(): number;
  /** Called for each event dropped because the queue was full. */
  dropped(): void;
  /** The feeds that have not ended. */
  readonly open: Set<EventFeed>;
}

/** Settles when a queued delivery has been handled. No handler runs in the meantime. */
export class DeferredAck extends Promise<void> {}

interface QueuedEvent {
  readonly received: ReceivedEvent<unknown>;
  /** Acknowledges a delivery; `null` for other events. */
  readonly ack: PromiseWithResolvers<void> | null;
  /** Size of its encoded data, in bytes. */
  readonly size: number;
}

/** A handler that queues events until {@linkcode EventFeed.next} takes them. */
export class EventFeed implements Feed<unknown> {
  dropped = 0;
  readonly #options: FeedOptions;
  readonly #limit: number | undefined;
  readonly #overflow: OverflowPolicy;
  readonly #handler: Disposable;
  readonly #queue = new Fifo<QueuedEvent>();
  /** Acknowledgements of the events that the loop is handling. */
  #taken: PromiseWithResolvers<void>[] = [];
  /** Calls of `next` that wait for an event. */
  #waiting: PromiseWithResolvers<
    IteratorResult<ReceivedEvent<unknown>, undefined>
  >[] = [];
  /** Size of the encoded data of queued events, in bytes. */
  #bytes = 0;
  #failure: Error | null = null;
  #ended = false;
  /** `true` if a `for await` loop reads this feed. */
  #hasLoop = false;
  /** `true` while the loop handles an event. */
  #isHandling = false;
  readonly #end = (): void => this[Symbol.dispose]();

  /**
   * Registers the handler.
   *
   * @throws {RangeError} If the limit is not a positive integer.
   */
  constructor(options: FeedOptions) {
    const { name, limit, overflow = "drop-oldest" } = options;
    if (limit !== undefined && !(Number.isInteger(limit) && limit >= 1)) {
      throw new RangeError(
        `Cannot queue ${
          quoted(limit)
        } events of "${name}": the limit must be a positive integer`,
      );
    }
    this.#options = options;
    this.#limit = limit;
    this.#overflow = overflow;
    this.#handler = options.on((data, context) => this.#handle(data, context));
    options.open.add(this);
    for (const signal of options.signals) {
      signal.addEventListener("abort", this.#end);
    }
    if (options.signals.some(({ aborted }) => aborted)) this.#end();
  }

  /** Returns true while a loop has events of a name with this prefix to handle. */
  busy(prefix: string): boolean {
    // A program may take a single event with `next`, and never return for others.
    return this.#hasLoop && (this.#isHandling || this.#queue.size > 0) &&
      this.#options.name.startsWith(prefix);
  }

  next(): Promise<IteratorResult<ReceivedEvent<unknown>, undefined>> {
    this.#acknowledge();
    this.#isHandling = false;
    const first = this.#shift();
    if (first) return Promise.resolve(this.#take(first));
    const failure = this.#failure;
    this.#failure = null;
    if (failure) return Promise.reject(failure);
    if (this.#ended) return Promise.resolve({ done: true, value: undefined });
    const waiting = Promise.withResolvers<
      IteratorResult<ReceivedEvent<unknown>, undefined>
    >();
    this.#waiting.push(waiting);
    return waiting.promise;
  }

  return(): Promise<IteratorResult<ReceivedEvent<unknown>, undefined>> {
    this[Symbol.dispose]();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    this.#hasLoop = true;
    return this;
  }

  [Symbol.dispose](): void {
    this.#acknowledge();
    this.#stop();
    this.#failure = null;
    while (this.#queue.size > 0) {
      this.#shift()?.ack?.reject(
        new Error("the loop over these events has ended"),
      );
    }
  }

  /** Removes the handler. Queued events can still be taken. */
  #stop(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#options.open.delete(this);
    this.#handler[Symbol.dispose]();
    for (const signal of this.#options.signals) {
      signal.removeEventListener("abort", this.#end);
    }
    for (const { resolve } of this.#waiting.splice(0)) {
      resolve({ done: true, value: undefined });
    }
  }

  #handle(data: unknown, context: HandlerContext): Promise<void> | void {
    // Another handler of the same event may have ended the feed.
    if (this.#ended) return;
    const { from, name, signal, headers, delivery } = context;
    const isDelivery = delivery !== undefined;
    const ack = isDelivery ? DeferredAck.withResolvers<void>() : null;
    const event = { data, from, name, signal, headers };
    const received = isDelivery ? { ...event, delivery } : event;
    const size = data === undefined ? 0 : this.#options.size();
    const queued = { received, ack, size };
    const waiting = this.#waiting.shift();
    if (waiting) waiting.resolve(this.#take(queued));
    else if (this.#isFull()) this.#drop(queued);
    else this.#push(queued);
    return ack?.promise;
  }

  #take(
    queued: QueuedEvent,
  ): IteratorResult<ReceivedEvent<unknown>, undefined> {
    this.#isHandling = true;
    if (queued.ack) this.#taken.push(queued.ack);
    return { done: false, value: queued.received };
  }

  /** Acknowledges the deliveries that the loop took before: it has handled them. */
  #acknowledge(): void {
    if (this.#taken.length === 0) return;
    for (const { resolve } of this.#taken) resolve();
    this.#taken = [];
  }

  #isFull(): boolean {
    const { size } = this.#queue;
    if (this.#limit !== undefined) return size >= this.#limit;
    return size >= MAX_EVENTS || size >= MIN_EVENTS && this.#bytes >= MAX_BYTES;
  }

  #push(queued: QueuedEvent): void {
    this.#bytes += queued.size;
    this.#queue.push(queued);
  }

  #shift(): QueuedEvent | undefined {
    const first = this.#queue.shift();
    if (first) this.#bytes -= first.size;
    return first;
  }

  #drop(queued: QueuedEvent): void {
    this.dropped++;
    this.#options.dropped();
    const isNewest = this.#overflow === "drop-newest" ||
      this.#overflow === "fail";
    const dropped = isNewest ? queued : this.#shift();
    dropped?.ack?.reject(new Error("it was dropped: the queue is full"));
    if (!isNewest) this.#push(queued);
    if (this.#overflow !== "fail") return;
    const { name } = this.#options;
    this.#failure = new RangeError(
      `The loop over the events "${name}" is too slow: ${this.#queue.size} are queued`,
    );
    this.#stop();
  }
}
