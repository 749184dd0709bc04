/**
 * A publisher and a subscriber for the package `resumable-stream`, in place of Redis.
 *
 * The package keeps the text of a stream on the node that produces it. If a client reconnects to
 * another node, that node asks the producer for the text by a message. Redis forwards the messages,
 * and has a counter for each stream: the node that sets it to 1 produces the stream.
 *
 * Without Redis,
 *
 * - each node holds its own subscriptions, and the counters of the streams that it produces. Other
 *   nodes ask for them. If a node fails, its streams disappear with it;
 * - a node creates a counter if no other node has it. If several nodes try at the same time, the one
 *   with the lowest id succeeds. During a partition, each side can create one;
 * - a replicated map has the marks of finished streams until they expire.
 *
 * @module
 */
import { type Behaviour, RequestError, type Scope } from "@devts/node";
import { map, type ReplicatedMap } from "@devts/node/state";
import { memoryStorage } from "@devts/node/storage";
import { pause } from "@devts/routing/clock";
import { Outbox } from "./outbox.ts";

/** The methods of a Redis client that `resumable-stream` calls to publish. */
export interface StreamPublisher {
  /** Does nothing: the node is connected. */
  connect(): Promise<void>;
  /** Sends a message to the subscriber of a channel. Does not wait until it arrives. */
  publish(channel: string, message: string): Promise<void>;
  /** Sets a value that expires after `EX` seconds. */
  set(key: string, value: string, options?: { EX?: number }): Promise<void>;
  /** Returns a value, or `null` if there is none. */
  get(key: string): Promise<string | null>;
  /**
   * Adds 1 to a number. Of the nodes that know each other, only one gets the result 1. Waits for
   * members that do not answer, until they have left. Meanwhile it asks again, so results
   * above 1 may skip numbers.
   */
  incr(key: string): Promise<number>;
}

/** The methods of a Redis client that `resumable-stream` calls to subscribe. */
export interface StreamSubscriber {
  /** Does nothing: the node is connected. */
  connect(): Promise<void>;
  /** Calls back for each message to a channel. */
  subscribe(
    channel: string,
    callback: (message: string) => void,
  ): Promise<void>;
  /** Ends a subscription. */
  unsubscribe(channel: string): Promise<void>;
}

/** Counters of {@linkcode devtsPubSub} since its start. */
export interface PubSubCounters {
  /** Number of clients that got only the beginning of a text: their node was away or too slow. */
  readonly abandoned: number;
  /** Number of finished streams that were forgotten before they expired, for lack of room. */
  readonly forgotten: number;
}

/** The result of {@linkcode devtsPubSub}. */
export interface StreamPubSub {
  /** The option `publisher` of `createResumableStreamContext`. */
  readonly publisher: StreamPublisher;
  /** The option `subscriber` of `createResumableStreamContext`. */
  readonly subscriber: StreamSubscriber;
  /** The counters. */
  readonly counters: PubSubCounters;
}

/**
 * Creates a publisher and a subscriber for `resumable-stream`, with which a client can continue a
 * stream at any node. Call it before the node joins the cluster, and once for each node.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { devtsPubSub } from "@devts/devts/adapters/resumable-stream";
 * import { createResumableStreamContext } from "resumable-stream/generic";
 *
 * await using node = createNode({ cluster: "chat" });
 * const streams = createResumableStreamContext({
 *   waitUntil: null,
 *   ...devtsPubSub(node), // was: publisher, subscriber
 * });
 * await node.start();
 * ```
 *
 * @param node The node of this server.
 * @throws {TypeError} If the node has such an adapter already.
 */
export function devtsPubSub(
  node: { use<T>(name: string, behaviour: Behaviour<T>): T },
): StreamPubSub {
  return node.use("resumable-stream", (scope) => {
    const streams = new PubSub(scope);
    const { counters } = streams;
    return { publisher: streams, subscriber: streams, counters };
  });
}

/** The counter of a stream that this node produces, or will produce if no other node does. */
interface Counter {
  value: number;
  /** Time of day at which it expires, in ms. */
  readonly expires: number;
  /** `true` if this node has the counter. A promise until all other nodes have answered. */
  isOwn: boolean | Promise<boolean>;
  /** `true` if a node with a lower id has asked for the counter meanwhile. */
  hasYielded: boolean;
}

/** The first answer of another node. */
interface Answer {
  readonly from: string;
  readonly value: string;
}

/** Time after which a question is repeated, in ms. */
const TIMEOUT = 5_000;
/** Pause after a question that has failed, in ms. */
const RETRY = 200;
/** Pause until the next look for a mark that another node has, in ms. */
const ARRIVAL = 20;
/** Maximum number of finished streams. Above it, the oldest one is forgotten. */
const MAX_FINISHED = 100_000;
/** Maximum number of channels to other nodes. Above it, further ones get no messages. */
const MAX_OUTBOXES = 10_000;

class PubSub implements StreamPublisher, StreamSubscriber {
  readonly counters = { abandoned: 0, forgotten: 0 };
  readonly #scope: Scope;
  /** Values that are no numbers: the marks of finished streams. */
  readonly #finished: ReplicatedMap<string>;
  readonly #outboxes = new Map<string, Outbox>();
  // Only the program of this node adds to these two maps, so they need no bound.
  readonly #counters = new Map<string, Counter>();
  readonly #callbacks = new Map<string, (message: string) => unknown>();

  constructor(scope: Scope) {
    this.#scope = scope;
    this.#finished = scope.use(
      "finished",
      map<string>({ storage: memoryStorage() }),
    );
    scope.on("get", (key) => this.#valueOf(String(key)));
    scope.on("incr", (key, { from }) => this.#countFor(from, String(key)));
    scope.on(
      "subscribes",
      (channel) => this.#callbacks.has(String(channel)) ? "yes" : null,
    );
    scope.on("publish", (message, { from }) => {
      if (!Array.isArray(message)) return;
      const [channel, ...texts] = message.map(String);
      const callback = this.#callbacks.get(channel ?? "");
      if (callback) { for (const text of texts) this.#call(callback, text); }
      else void scope.send(from, "unsubscribed", channel).catch(() => {});
    });
    scope.on(
      "unsubscribed",
      (channel) => this.#outboxes.get(String(channel))?.close(),
    );
  }

  connect(): Promise<void> {
    return Promise.resolve();
  }

  subscribe(
    channel: string,
    callback: (message: string) => unknown,
  ): Promise<void> {
    this.#callbacks.set(channel, callback);
    return Promise.resolve();
  }

  unsubscribe(channel: string): Promise<void> {
    this.#callbacks.delete(channel);
    return Promise.resolve();
  }

  publish(channel: string, message: string): Promise<void> {
    const callback = this.#callbacks.get(channel);
    if (callback) this.#call(callback, message);
    else this.#outboxTo(channel)?.push(message, this.#scope.clock.now());
    return Promise.resolve();
  }

  async get(key: string): Promise<string | null> {
    return this.#valueOf(key) ?? (await this.#ask("get", key))?.value ?? null;
  }

  async set(
    key: string,
    value: string,
    { EX: seconds = Infinity }: { EX?: number } = {},
  ): Promise<void> {
    const ttl = seconds * 1_000;
    if (/^\d+$/.test(value)) {
      if (!this.#counterOf(key)) await this.#beginAgain(key);
      this.#counters.set(key, {
        value: Number(value),
        expires: this.#scope.wallClock() + ttl,
        isOwn: true,
        hasYielded: false,
      });
      return;
    }
    try {
      this.#makeRoom();
      await this.#finished.set(key, value, ttl < Infinity ? { ttl } : {});
    } catch (error) {
      this.#report(error, `other nodes do not see the end of "${key}"`);
    }
    this.#counters.delete(key);
  }

  /** Removes the mark of a finished stream on all nodes, so that clients can resume a new one. */
  async #beginAgain(key: string): Promise<void> {
    const { clock, signal } = this.#scope;
    const late = clock.now() + TIMEOUT;
    try {
      while (!/^\d*$/.test(await this.get(key) ?? "")) {
        // A deletion before the mark has arrived here could lose against it.
        if (this.#finished.has(key)) {
          await this.#finished.delete(key, { durability: "members" });
        } else if (clock.now() < late) await pause(clock, ARRIVAL, signal);
        else throw new Error("its mark has not arrived from another node");
      }
    } catch (error) {
      this.#report(error, `some nodes do not see that "${key}" begins again`);
    }
  }

  async incr(key: string): Promise<number> {
    for (;;) {
      const text = this.#finished.get(key);
      if (text !== undefined) return countOf(text);
      const own = this.#counterOf(key);
      const count = own ? await this.#next(own) : await this.#begin(key);
      if (count !== null) return count;
    }
  }

  /** Returns the value that this node knows for a key. */
  #valueOf(key: string): string | null {
    const text = this.#finished.get(key);
    return text ?? this.#counterOf(key)?.value.toString() ?? null;
  }

  #counterOf(key: string): Counter | undefined {
    const counter = this.#counters.get(key);
    if (!counter || counter.expires > this.#scope.wallClock()) return counter;
    this.#counters.delete(key);
    return undefined;
  }

  /** Counts another caller. Returns `null` if another node has the counter. */
  async #next(counter: Counter): Promise<number | null> {
    if (!await counter.isOwn) return null;
    const count = ++counter.value;
    // The first caller has to subscribe before the others publish to it.
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#scope.clock.soon(resolve);
    await promise;
    return count;
  }

  /** Begins to count, unless another node does. Returns `null` if the result is not clear yet. */
  async #begin(key: string): Promise<number | null> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const counter: Counter = {
      value: 1,
      expires: Infinity,
      isOwn: promise,
      hasYielded: false,
    };
    this.#counters.set(key, counter);
    let isOwn = false;
    try {
      const value = (await this.#ask("incr", key))?.value;
      if (value !== undefined) return countOf(value);
      this.#scope.signal.throwIfAborted();
      isOwn = !counter.hasYielded;
      return isOwn ? 1 : null;
    } finally {
      counter.isOwn = isOwn;
      if (!isOwn && this.#counters.get(key) === counter) {
        this.#counters.delete(key);
      }
      resolve(isOwn);
    }
  }

  /** Counts a caller of another node, if this node has the counter. */
  async #countFor(from: string, key: string): Promise<string | null> {
    const counter = this.#counterOf(key);
    if (!counter || this.#finished.has(key)) return this.#valueOf(key);
    if (typeof counter.isOwn !== "boolean" && from < this.#scope.id) {
      counter.hasYielded = true;
      return null;
    }
    return (await this.#next(counter))?.toString() ?? null;
  }

  /** Asks all other nodes. Resolves to the first value, or to `null` if none of them has one. */
  async #ask(question: string, key: string): Promise<Answer | null> {
    const { promise, resolve } = Promise.withResolvers<Answer | null>();
    const answers = [...this.#scope.members.keys()].map(async (from) => {
      const value = await this.#askOne(from, question, key);
      if (value !== null) resolve({ from, value });
    });
    Promise.all(answers).then(() => resolve(null));
    return await promise;
  }

  /**
   * Asks a node until it answers or is no longer a member. Never rejects: the library does not
   * handle all errors, so they would end the program.
   */
  async #askOne(
    id: string,
    question: string,
    key: string,
  ): Promise<string | null> {
    const { clock, members, signal } = this.#scope;
    while (members.has(id) && !signal.aborted) {
      try {
        const value = await this.#scope.request(id, question, key, {
          timeout: TIMEOUT,
        });
        return typeof value === "string" ? value : null;
      } catch (error) {
        // Such a node does not have this adapter, and so has no values.
        const hasNoValues = error instanceof RequestError &&
          ["unhandled", "forbidden"].includes(error.reason);
        if (hasNoValues) return null;
        await pause(clock, RETRY, signal);
      }
    }
    return null;
  }

  /** Returns the queue for a channel that has no subscriber on this node. */
  #outboxTo(channel: string): Outbox | undefined {
    const now = this.#scope.clock.now();
    const known = this.#outboxes.get(channel);
    if (known && !known.isReplaceable(now)) return known;
    if (this.#outboxes.size >= MAX_OUTBOXES) {
      for (const [key, outbox] of this.#outboxes) {
        if (outbox.isReplaceable(now)) this.#outboxes.delete(key);
      }
    }
    if (this.#outboxes.size >= MAX_OUTBOXES) {
      this.counters.abandoned++;
      return undefined;
    }
    let to: string | undefined;
    const find = async (): Promise<string | undefined> =>
      (await this.#ask("subscribes", channel))?.from;
    const outbox = new Outbox(async (texts) => {
      to ??= await find();
      while (to !== undefined) {
        const failed = to;
        try {
          await this.#scope.deliver("publish", [channel, ...texts], { to });
          return true;
        } catch (error) {
          // After a failure, another node may have begun the stream again.
          to = await find();
          if (to === failed) throw error;
        }
      }
      return false;
    }, () => this.counters.abandoned++);
    this.#outboxes.set(channel, outbox);
    return outbox;
  }

  #call(callback: (message: string) => unknown, message: string): void {
    Promise.try(callback, message)
      .catch((error) => this.#report(error, "a subscriber failed"));
  }

  /** Forgets the oldest finished stream if there are too many. */
  #makeRoom(): void {
    if (this.#finished.size < MAX_FINISHED) return;
    for (const oldest of this.#finished.keys()) {
      this.counters.forgotten++;
      return void this.#finished.delete(oldest).catch(() => {});
    }
  }

  /** Reports an error that the library would not handle. */
  #report(error: unknown, message: string): void {
    if (this.#scope.signal.aborted) return;
    const why = error instanceof Error ? error.message : String(error);
    this.#scope.fault(error, `${message}: ${why}`);
  }
}

/**
 * Returns the number that a value contains.
 *
 * @throws {Error} If it is no number, with the message of Redis, which the library looks for.
 */
function countOf(value: string): number {
  if (/^\d+$/.test(value)) return Number(value);
  throw new Error("ERR value is not an integer or out of range");
}
