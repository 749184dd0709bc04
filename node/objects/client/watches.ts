/**
 * Those who watch keys. The owner of a key sends its events to each node with watchers once. If a node
 * has missed an event, or there is another owner, its watchers begin again with the present state.
 *
 * The owner counts the events to each member, so that these also notice the loss of the last one: see `event_counts.ts`.
 */
import type { Codec } from "@devts/protocol";
import { pause } from "@devts/routing/clock";
import { outsideRequest } from "../../common/async_context.ts";
import { callBack } from "../../common/callbacks.ts";
import { callbackFailed } from "../../behaviours/scope_internals.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { reasonOf } from "../../errors.ts";
import { sharedTimers } from "../../common/shared_timers.ts";
import { quoted } from "../../common/options.ts";
import {
  bytesOf,
  type Encoded,
  encodedIn,
  Encoder,
} from "../wire/encoded_values.ts";
import {
  COUNT,
  COUNT_PAGES,
  EVENT,
  FOLLOW,
  PAGE,
  readName,
  SENT,
  SENT_PAGES,
  UNFOLLOW,
  UNWATCH,
  WATCH,
  writeName,
} from "../wire/object_messages.ts";
import {
  readEvent,
  readSent,
  readWatch,
  readWatched,
  type SentEvents,
  type WatchAnswer,
  writeEvent,
  writeSent,
  writeWatch,
  writeWatched,
} from "../wire/watch_messages.ts";
import { VALUE } from "../wire/call_messages.ts";
import type { NameOf } from "../api/counters.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import type { NodeChoice } from "../api/keyed_object.ts";
import type { ObjectEvent, Recipients } from "../owner/commits.ts";
import { CHECK, EventCounts, NOTHING } from "./event_counts.ts";
import type { OwnerMonitor } from "./owner_monitor.ts";
import type { Position, PositionHandler } from "./watch_source.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import { decodeExact } from "../../wire/exact_data.ts";
import { decodeResult } from "../owner/replies.ts";
import type { SharedTable } from "../placement/shared_table.ts";
import { nodeOf } from "../placement/table.ts";

/** Time in which an owner must answer, in ms. */
const TIMEOUT = 5_000;
/** Time limit of a request for a state after the previous one was slow, in ms. Late answers are discarded, so a slow owner needs it. */
const LONG_TIMEOUT = 20_000;
/** Pause before an owner is asked again, in ms. */
const RETRY = 100;
/** Pause before the next attempt if `onWatch` has thrown, or its result is too long, in ms. */
const RETRY_STATE = 2_000;
/** Maximum number of events that wait for the state of a key. */
const MAX_EARLY = 10_000;

/** The kinds of the messages about events, and about the pages of logs. */
const OF_EVENTS = {
  watch: WATCH,
  unwatch: UNWATCH,
  event: EVENT,
  count: COUNT,
  sent: SENT,
};
const OF_LOGS = {
  watch: FOLLOW,
  unwatch: UNFOLLOW,
  event: PAGE,
  count: COUNT_PAGES,
  sent: SENT_PAGES,
};

/** Receives the state and the events of a key. */
export interface WatchHandler<S, E> {
  /**
   * Is called with the result of `onWatch` before the first event, and again when events could be
   * missing: the owner has changed, or this node was cut off.
   */
  start(state: S): void;
  /** Is called with each event after that state. */
  event(event: E): void;
}

/** The dependencies of {@linkcode Watches}. */
export interface WatchesContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly exchange: Exchange;
  readonly table: SharedTable;
  readonly owned: ReadonlyMap<number, OwnedPartition>;
  readonly owners: OwnerMonitor;
  readonly nameOf: NameOf;
  /** `true` for the followers of logs. Their events are pages, and they get no state. */
  readonly isOfLogs?: boolean;
}

/** The events of another node that have arrived: all after the number `from`. */
interface ReceivedEvents {
  readonly session: number;
  readonly from: number;
  /** The last number. */
  count: number;
}

/** The nodes that watch a key of this node. */
interface Audience {
  readonly partition: number;
  /** The number of the last event for each node. It falls behind `last` with each event that the node does not get. */
  readonly nodes: Map<string, number>;
  last: number;
}

/** A watcher, and the last event that it has; `null` until it has the state. */
interface Watcher {
  readonly handler: PositionHandler;
  at: Position | null;
}

/** The state of a key, the last event before it, and the events that its owner had sent by then. */
interface WatchedState extends Position, SentEvents {
  readonly owner: string;
  readonly result: Encoded;
}

/** A key that this node watches. */
interface Watch {
  readonly watchers: Set<Watcher>;
  /** Those of them that wait for the state. */
  readonly waiting: Set<Watcher>;
  /** Events that have arrived while some watchers wait for the state. */
  early: (readonly [position: Position, data: unknown])[];
  isAsking: boolean;
  /** `true` from a failure of `onWatch`, which is logged once, to its next success. */
  isFailing: boolean;
}

/** The watchers of the keys of this node, and the keys that it watches. */
export class Watches {
  readonly #context: WatchesContext;
  readonly #kinds: typeof OF_EVENTS;
  readonly #codec: Codec;
  readonly #encoder: Encoder;
  readonly #audiences = new Map<string, Audience>();
  /** The highest number of an event of keys that nobody watches any more. Later events have higher ones. */
  #lastEvent = 0;
  /** The events to each member that has asked for some. */
  readonly #sent: EventCounts;
  readonly #watches = new Map<string, Watch>();
  /** The events of the owners of these keys. */
  readonly #received = new Map<string, ReceivedEvents>();
  /** `true` while the owners of the keys are asked for lost events. */
  #isChecking = false;

  constructor(context: WatchesContext) {
    const { exchange, scope } = context;
    this.#context = context;
    const kinds = this.#kinds = context.isOfLogs ? OF_LOGS : OF_EVENTS;
    this.#codec = scope.codec;
    this.#encoder = new Encoder(scope.codec);
    // Another run of this node begins elsewhere.
    const session = Math.floor(scope.random() * 2 ** 47);
    this.#sent = new EventCounts(scope, exchange, kinds.sent, session);
    scope.onSystem("leave", ({ member: { id } }) => {
      for (const key of this.#audiences.keys()) this.#leave(key, id);
    });
    exchange.on(kinds.watch, async (reader, from) => {
      const { partition, epoch, table, key } = readWatch(reader);
      context.table.compare(from, table);
      const answer = await this.#join(partition, epoch, key, from);
      return (to) => writeWatched(to, answer);
    });
    exchange.on(kinds.unwatch, (reader, from) => {
      this.#leave(readName(reader), from);
      return null;
    });
    exchange.on(kinds.event, (reader, from) => {
      const event = readEvent(reader);
      this.#check(from, event, 1);
      this.#event(event.key, event.epoch, event.n, event.data, from);
      return null;
    });
    exchange.on(kinds.sent, (reader, from) => {
      const sent = readSent(reader);
      if (this.#watches.size > 0) this.#check(from, sent, 0);
      return () => {};
    });
    scope.draining.addEventListener("abort", () => this.#checkOwners());
    exchange.on(
      kinds.count,
      (_reader, from) => (to) => writeSent(to, this.#sent.to(from)),
    );
  }

  /** Number of keys of this node that are watched. */
  get watchedKeys(): number {
    return this.#audiences.size;
  }

  /** `true` while a watcher waits for its state, and so would miss an event. */
  get isStarting(): boolean {
    return this.#watches.values().some(({ waiting, isFailing }) =>
      waiting.size > 0 && !isFailing
    );
  }

  /** Calls back with the state of a key and its events. */
  watch(key: string, handler: PositionHandler): Disposable {
    const watcher: Watcher = { handler, at: null };
    const watch = this.#watches.getOrInsertComputed(key, () => ({
      watchers: new Set(),
      waiting: new Set(),
      early: [],
      isAsking: false,
      isFailing: false,
    }));
    watch.watchers.add(watcher);
    watch.waiting.add(watcher);
    this.#start(key, watch);
    this.#checkOwners();
    return {
      [Symbol.dispose]: (): void => {
        watch.waiting.delete(watcher);
        if (!watch.watchers.delete(watcher) || watch.watchers.size > 0) return;
        if (this.#watches.get(key) !== watch) return;
        this.#watches.delete(key);
        this.#unwatch(key);
      },
    };
  }

  /** Begins again with the keys whose owner has changed. */
  follow(): void {
    for (const [key, watch] of this.#watches) {
      const epoch = this.#context.table.entryOf(key)?.epoch;
      this.#restart(key, watch, ({ at }) => at?.epoch !== epoch);
    }
    this.#checkOwners();
  }

  /** Forgets the watchers of a partition that this node no longer owns. */
  forget(partition: number): void {
    for (const [key, audience] of this.#audiences) {
      if (audience.partition === partition) this.#audiences.delete(key);
    }
  }

  /** Returns true if a node watches a key of this node. */
  isWatched(key: string): boolean {
    return this.#audiences.has(key);
  }

  /** Numbers a new event of a key for each node that gets it, so that none sees a gap. Returns `null` if there are none. */
  numberEvent(key: string, isFor?: NodeChoice): Recipients | null {
    const audience = this.#audiences.get(key);
    if (!audience) return null;
    audience.last++;
    const to: [string, number][] = [];
    for (const [node, n] of audience.nodes) {
      if (isFor && !isFor(node)) continue;
      audience.nodes.set(node, n + 1);
      to.push([node, n + 1]);
    }
    return to.length > 0 ? to : null;
  }

  /** Sends events to the nodes that watch a key. */
  publish(key: string, epoch: number, events: readonly ObjectEvent[]): void {
    const { exchange, scope } = this.#context;
    for (const [recipients, data] of events) {
      for (const [node, n] of recipients) {
        if (!this.#audiences.get(key)?.nodes.has(node)) continue;
        if (node === scope.id) {
          this.#event(key, epoch, n, data, node);
          continue;
        }
        const sent = this.#sent.add(node);
        const event = { ...sent, key, epoch, n, data };
        exchange.tell(node, this.#kinds.event, (to) => writeEvent(to, event));
      }
    }
  }

  /** Forgets former owners, and asks for lost events while this node drains, as owners then report no count. */
  async #checkOwners(): Promise<void> {
    if (this.#isChecking) return;
    const { scope } = this.#context;
    const { clock, signal, draining, id } = scope;
    this.#isChecking = true;
    while (this.#watches.size > 0 && !signal.aborted) {
      await pause(sharedTimers(clock), CHECK, signal);
      const owners = new Set<string>();
      for (const key of this.#watches.keys()) {
        owners.add(nodeOf(this.#context.table.entryOf(key)?.owner ?? ""));
      }
      for (const node of this.#received.keys()) {
        if (!owners.has(node)) this.#received.delete(node);
      }
      owners.delete(id);
      if (!draining.aborted || owners.size === 0) break;
      for (const node of owners) this.#checkOwner(node);
    }
    this.#isChecking = false;
  }

  /** Asks a node how many events it has sent. */
  async #checkOwner(node: string): Promise<void> {
    const { exchange } = this.#context;
    try {
      const answer = await exchange.ask(
        node,
        this.#kinds.count,
        () => {},
        TIMEOUT,
      );
      if (answer) this.#check(node, readSent(answer), 0);
    } catch (error) {
      exchange.failed(error);
    }
  }

  /** Adds a node to those who watch a key. Resolves to the state. */
  async #join(
    partition: number,
    epoch: number,
    key: string,
    node: string,
  ): Promise<WatchAnswer> {
    const own = this.#context.owned.get(partition);
    let before = { ...this.#sent.to(node), n: 0 };
    if (own?.quorum.epoch !== epoch) return { ...before, reply: "moved" };
    const register = (): boolean => {
      const sent = this.#sent.to(node);
      // The node has left while the key was loaded.
      if (sent === NOTHING) return false;
      const audience = this.#audiences.getOrInsertComputed(key, () => ({
        partition,
        nodes: new Map(),
        last: this.#lastEvent,
      }));
      const n = audience.nodes.get(node) ?? audience.last;
      audience.nodes.set(node, n);
      before = { ...sent, n };
      return true;
    };
    if (this.#context.isOfLogs) {
      const reply = register() ? this.#encoder.encode(null, VALUE) : "moved";
      return { ...before, reply };
    }
    // Watchers of several requests share the call of `onWatch`.
    const reply = await outsideRequest(() => own.watch(key, register));
    return { ...before, reply };
  }

  #leave(key: string, node: string): void {
    const audience = this.#audiences.get(key);
    if (!audience?.nodes.delete(node) || audience.nodes.size > 0) return;
    this.#audiences.delete(key);
    // The key can change while nobody watches it, so its next state needs another position.
    this.#lastEvent = Math.max(this.#lastEvent, audience.last + 1);
  }

  #unwatch(
    key: string,
    node = nodeOf(this.#context.table.entryOf(key)?.owner ?? ""),
  ): void {
    const { scope, exchange } = this.#context;
    if (node === scope.id) this.#leave(key, node);
    else exchange.tell(node, this.#kinds.unwatch, (to) => writeName(to, key));
  }

  /**
   * Begins again with all keys of a node if events of it are missing. `added` is 1 if one has just arrived.
   * Returns the events without a gap.
   */
  #check(
    node: string,
    { session, count }: SentEvents,
    added: number,
  ): ReceivedEvents {
    const known = this.#received.get(node);
    if (known?.session === session && count - added <= known.count) {
      // An answer may be handled after later events.
      known.count = Math.max(known.count, count);
      return known;
    }
    const received = { session, from: count - added, count };
    this.#received.set(node, received);
    for (const [key, watch] of this.#watches) {
      const owner = this.#context.table.entryOf(key)?.owner ?? "";
      if (nodeOf(owner) === node) this.#restart(key, watch, () => true);
    }
    return received;
  }

  #event(
    key: string,
    epoch: number,
    n: number,
    data: Uint8Array,
    from: string,
  ): void {
    const watch = this.#watches.get(key);
    if (!watch) return this.#unwatch(key, from);
    const position = { epoch, n };
    const event = decodeExact(this.#codec, data);
    outsideRequest(() => {
      for (const watcher of [...watch.watchers]) {
        this.#deliver(watch, watcher, position, event);
      }
    });
    if (watch.waiting.size === 0) return;
    watch.early.push([position, event]);
    if (watch.early.length > MAX_EARLY) watch.early.shift();
    this.#start(key, watch);
  }

  /** Gives a watcher the next event. If one is missing, the watcher needs the state again. */
  #deliver(
    watch: Watch,
    watcher: Watcher,
    position: Position,
    event: unknown,
  ): void {
    const { at } = watcher;
    const { epoch, n } = position;
    if (!at || epoch < at.epoch || epoch === at.epoch && n <= at.n) return;
    const isNext = epoch === at.epoch && n === at.n + 1;
    watcher.at = isNext ? position : null;
    if (isNext) this.#run(() => watcher.handler.event(event, position));
    else if (watch.watchers.has(watcher)) watch.waiting.add(watcher);
  }

  /** Lets some watchers begin again. */
  #restart(
    key: string,
    watch: Watch,
    isAffected: (watcher: Watcher) => boolean,
  ): void {
    let isAny = false;
    for (const watcher of watch.watchers) {
      if (!isAffected(watcher)) continue;
      watcher.at = null;
      watch.waiting.add(watcher);
      isAny = true;
    }
    if (isAny) this.#start(key, watch);
  }

  /** Asks the owner for the state of a key, as long as watchers wait for it. */
  async #start(key: string, watch: Watch): Promise<void> {
    if (watch.isAsking) return;
    watch.isAsking = true;
    const { clock, signal } = this.#context.scope;
    // Watchers of this moment share one question.
    await Promise.resolve();
    let timeout = TIMEOUT;
    while (this.#watches.get(key) === watch && !signal.aborted) {
      const waiting = [...watch.waiting];
      if (waiting.length === 0) break;
      const deadline = clock.now() + TIMEOUT;
      const answer = await this.#ask(key, timeout).catch(() => null);
      const state = answer && this.#isCurrent(key, answer) ? answer : null;
      if (state) {
        outsideRequest(() => this.#started(key, watch, waiting, state));
      }
      if (!state || watch.isFailing) {
        await pause(clock, state ? RETRY_STATE : RETRY, signal);
      }
      timeout = clock.now() > deadline ? LONG_TIMEOUT : TIMEOUT;
    }
    watch.isAsking = false;
    watch.early = [];
    // All watchers may have left while the owner loaded the key, and added this node.
    if (!this.#watches.has(key)) this.#unwatch(key);
  }

  /** Returns false if there is another owner, or if events after the state are lost. */
  #isCurrent(key: string, state: WatchedState): boolean {
    const { from } = this.#check(state.owner, state, 0);
    return from <= state.count &&
      state.epoch === this.#context.table.entryOf(key)?.epoch;
  }

  #started(
    key: string,
    watch: Watch,
    waiting: readonly Watcher[],
    { owner, epoch, n, result }: WatchedState,
  ): void {
    const wasFailing = watch.isFailing;
    for (const watcher of waiting) {
      if (!watch.watchers.has(watcher)) continue;
      let state: unknown;
      try {
        state = decodeResult(this.#encoder, result);
      } catch (error) {
        watch.isFailing = true;
        if (!wasFailing) {
          // The log of the owner has the line of the application.
          this.#context.scope.fault(
            error,
            `onWatch of ${
              quoted(this.#context.nameOf(key))
            } failed on node "${owner}": ${reasonOf(error)}`,
          );
        }
        for (const { handler } of waiting) {
          this.#run(() => handler.failed?.(error));
        }
        return;
      }
      watch.isFailing = false;
      watcher.at = { epoch, n };
      watch.waiting.delete(watcher);
      this.#run(() => watcher.handler.start(state, { epoch, n }));
      for (const [position, event] of [...watch.early]) {
        this.#deliver(watch, watcher, position, event);
      }
    }
  }

  async #ask(key: string, timeout: number): Promise<WatchedState | null> {
    const { table, owners, scope } = this.#context;
    const entry = table.entryOf(key);
    if (!entry || entry.owner === "") return null;
    const { epoch } = entry;
    const partition = table.partitionOf(key);
    const node = nodeOf(entry.owner);
    let answer: WatchAnswer;
    if (node === scope.id) {
      answer = await this.#join(partition, epoch, key, node);
    } else {
      const question = { partition, epoch, table: table.number, key };
      const reader = await owners.ask(
        partition,
        this.#kinds.watch,
        (to) => writeWatch(to, question),
        timeout,
      );
      if (reader === null) return null;
      answer = readWatched(reader);
    }
    const { reply, ...before } = answer;
    if (typeof reply === "string") return null;
    const result = node === scope.id ? reply : encodedIn(bytesOf(reply));
    return { ...before, owner: node, epoch, result };
  }

  #run(handle: () => unknown): void {
    const { scope } = this.#context;
    callBack(
      handle,
      [],
      (error) => callbackFailed(scope, "a watcher failed", error),
    );
  }
}
