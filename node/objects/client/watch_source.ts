/** Lets the gateway resume a watch on any server: it offers numbered events, and requests to its peers. */
import type { Clock } from "@devts/routing";
import type { Scope } from "../../behaviours/scope.ts";
import { propertiesOf } from "../../common/properties.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import { RESUME } from "../wire/object_messages.ts";

/** The property of objects that holds their source. It is global, as bundlers may load two copies of devts. */
export const WATCH_SOURCE: unique symbol = Symbol.for("devts.watchSource");

/** The owner that an event is from, and its number. All nodes see the same positions of a key of the application. */
export interface Position {
  /** The epoch of the owner. */
  readonly epoch: number;
  /** The number of the event; for a state, that of the last event before it. */
  readonly n: number;
}

/** Receives the state and the events of a key with their positions. */
export interface PositionHandler {
  /** Receives the state: first, and again after a gap. */
  start(state: unknown, at: Position): void;
  /** Receives the next event. */
  event(event: unknown, at: Position): void;
  /** Receives each error of `onWatch`, which is called again until the watch ends. */
  failed?(error: unknown): void;
}

/** The watches of a class of objects on one node. */
export interface WatchSource {
  /** The id of the node. */
  readonly id: string;
  /** The clock of the node. */
  readonly clock: Clock;
  /** Aborts when the objects close. */
  readonly signal: AbortSignal;
  /** Watches a key. */
  watch(key: string, handler: PositionHandler): Disposable;
  /** Asks the same objects on another node. Resolves to an empty string if there is no answer. */
  ask(node: string, question: string, timeout: number): Promise<string>;
  /** Sets the function that answers other nodes. An answer that is too long for a message arrives empty. */
  answer(handler: (question: string) => Promise<string>): void;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Returns the source of the result of `node.use(name, objects(…))`, or `null` for any other value. */
export function watchSourceOf(objects: object): WatchSource | null {
  if (!Object.hasOwn(objects, WATCH_SOURCE)) return null;
  // Only `objects()` sets this property.
  return propertiesOf(objects)[WATCH_SOURCE] as WatchSource;
}

/** Creates the source of a class of objects. */
export function watchSource(
  { id, clock, signal }: Scope<ExchangeEvents>,
  exchange: Exchange,
  watches: Pick<WatchSource, "watch">,
): WatchSource {
  return {
    id,
    clock,
    signal,
    watch: (key, handler) => watches.watch(key, handler),
    async ask(node, question, timeout): Promise<string> {
      const bytes = encoder.encode(question);
      const answer = await exchange
        .ask(node, RESUME, (to) => to.append(bytes), timeout);
      return answer ? decoder.decode(answer.rest()) : "";
    },
    answer(handler): void {
      exchange.on(RESUME, async (reader) => {
        const text = await handler(decoder.decode(reader.rest()));
        const bytes = encoder.encode(text);
        return (to) => {
          if (bytes.length <= exchange.maxBody) to.append(bytes);
        };
      });
    },
  };
}
