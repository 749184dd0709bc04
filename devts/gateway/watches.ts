/**
 * The watches of a connection. A server keeps nothing else about a client, so any server can take the next
 * connection, which starts with the present states.
 *
 * ```text
 * event: start   data: STATE     with several watches: [INDEX, STATE]
 * event: event   data: EVENT                           [INDEX, EVENT]
 * event: end     data: PROBLEM                         [INDEX, PROBLEM]
 * ```
 */
import { type Caller, callerOf, demand, type Quotas } from "./access.ts";
import type { Definition, ListedObjects } from "./definition.ts";
import { type Problems, Refusal } from "./errors.ts";
import { EventFeed, FEED_HEADERS } from "./event_feed.ts";
import type { Answer, Incoming } from "./http.ts";
import { checkKey } from "./input.ts";

/** Interval of heartbeats, in ms. `Bun.serve` closes connections that are idle for 10 s. */
const HEARTBEAT = 5_000;

/** What all requests of a gateway share. */
export interface Shared {
  readonly definition: Definition;
  readonly quotas: Quotas;
  readonly problems: Problems;
  readonly connections: Set<Connection>;
}

interface Watch {
  readonly index: number;
  readonly route: ListedObjects;
  readonly key: string;
  readonly handle: Disposable;
  /** Length of its last state, for which the buffer has extra room. */
  stateLength: number;
}

/** The last event and its JSON: all watchers of a key get the same value, one after the other. */
let last: readonly [event: unknown, json: string] = [null, "null"];

/** A stream of events with one or more watches. */
export class Connection {
  readonly #shared: Shared;
  readonly #incoming: Incoming;
  readonly #caller: Caller;
  readonly #isIndexed: boolean;
  readonly #watches = new Set<Watch>();
  readonly #feed = new EventFeed(() => this.#close());
  #timers: readonly ReturnType<typeof setInterval>[] = [];
  #room: number;
  /** Number of checks of the rights that have not finished. */
  #checks = 0;

  /** `isIndexed` is true if events say which watch they belong to. */
  constructor(
    shared: Shared,
    incoming: Incoming,
    caller: Caller,
    isIndexed: boolean,
  ) {
    this.#shared = shared;
    this.#incoming = incoming;
    this.#caller = caller;
    this.#isIndexed = isIndexed;
    this.#room = shared.definition.limits.buffer;
  }

  /** Adds a watch. @throws {Refusal} If it is not listed, not allowed, or one too many. */
  async add(index: number, name: string, key: string): Promise<void> {
    const { definition, quotas } = this.#shared;
    const route = definition.objects.get(name);
    if (!route?.watch) throw new Refusal(404, "There is no such watch");
    checkKey(key);
    await demand("watch this key", route.watch, this.#caller.user, key);
    if (this.#feed.hasEnded) return;
    quotas.takeWatch(this.#caller);
    try {
      const handle = route.objects.watch(key, {
        start: (state) => this.#send(watch, "start", state),
        event: (event) => this.#send(watch, "event", event),
      });
      const watch: Watch = { index, route, key, handle, stateLength: 0 };
      this.#watches.add(watch);
    } catch (error) {
      quotas.releaseWatch(this.#caller);
      throw error;
    }
  }

  /** Tells the client why a watch has ended, or was not added. */
  refuse(index: number, error: unknown): void {
    this.#add("end", index, JSON.stringify(this.#shared.problems.of(error)));
  }

  /** Returns the answer with the events. */
  open(): Answer {
    const { connections, definition: { limits } } = this.#shared;
    if (this.#watches.size === 0) this.#feed.end();
    else {
      connections.add(this);
      this.#timers = [
        setInterval(() => this.#feed.heartbeat(), HEARTBEAT),
        setInterval(() => this.#recheckInTime(), limits.recheck),
      ];
    }
    return { status: 200, headers: FEED_HEADERS, body: this.#feed };
  }

  /** Ends the watches whose user has lost the right. */
  async recheck(): Promise<void> {
    const { definition } = this.#shared;
    const incoming = this.#incoming;
    this.#checks++;
    try {
      const { user } = callerOf(
        definition,
        await definition.authorize(incoming.request(), incoming.context),
      );
      for (const watch of this.#watches) {
        await demand("watch this key", watch.route.watch, user, watch.key)
          .catch((error) => this.#end(watch, error));
      }
    } catch (error) {
      this.#endAll(error);
    }
    this.#checks--;
  }

  /** A check that hangs must not keep a watch open. */
  #recheckInTime(): void {
    if (this.#checks === 0) return void this.recheck();
    this.#endAll(new Refusal(503, "Your rights cannot be checked now: retry"));
  }

  #send(watch: Watch, event: "start" | "event", value: unknown): void {
    if (!this.#watches.has(watch)) return;
    if (this.#feed.length > this.#room) return this.#overflow();
    try {
      if (last[0] !== value) last = [value, JSON.stringify(value) ?? "null"];
    } catch (error) {
      return this.#end(watch, error);
    }
    const [, json] = last;
    if (event === "start") {
      this.#room += json.length - watch.stateLength;
      watch.stateLength = json.length;
    }
    this.#add(event, watch.index, json);
  }

  #add(event: string, index: number, json: string): void {
    this.#feed.add(event, this.#isIndexed ? `[${index},${json}]` : json);
  }

  #overflow(): void {
    this.#feed.clear();
    const message = "You read the events too slowly: connect again";
    this.#endAll(new Refusal(429, message, "too_slow"));
    this.#feed.onOverflow?.();
  }

  #endAll(error: unknown): void {
    for (const watch of this.#watches) this.#end(watch, error);
  }

  #end(watch: Watch, error: unknown): void {
    if (!this.#watches.has(watch)) return;
    this.#remove(watch);
    this.refuse(watch.index, error);
    if (this.#watches.size === 0) this.#feed.end();
  }

  #remove(watch: Watch): void {
    this.#watches.delete(watch);
    watch.handle[Symbol.dispose]();
    this.#shared.quotas.releaseWatch(this.#caller);
  }

  #close(): void {
    for (const watch of this.#watches) this.#remove(watch);
    for (const timer of this.#timers) clearInterval(timer);
    this.#shared.connections.delete(this);
  }
}
