/**
 * A typed client of a gateway, for browsers and all runtimes.
 *
 * @module
 */
import { connect } from "./connect.ts";
import type {
  Client,
  ClientOptions,
  Snapshot,
  Store,
  Watchable,
} from "./types.ts";

export type * from "./types.ts";

/**
 * Returns a client of the gateway at a URL. Its calls are retried and take effect once.
 * With `exact`, it gets each `Date` as a `Date`, and a result of `undefined` as that.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { client } from "@devts/devts/client";
 * import { define, DefinedObject, mount } from "@devts/devts/define";
 * import { gateway } from "@devts/devts/gateway";
 * import { memoryStorage } from "@devts/devts/storage";
 *
 * class Room extends DefinedObject<unknown, string> {
 *   override onWatch(): string[] {
 *     return this.store.list<string>("line/");
 *   }
 * }
 * await using node = createNode({ cluster: "chat", storage: memoryStorage() });
 * const app = mount(node, { rooms: define.objects("rooms", Room) });
 * const api = gateway({
 *   authorize: () => ({ id: "ada" }),
 *   objects: { rooms: { objects: app.rooms, watch: (_user, key) => key === "lobby" } },
 * });
 *
 * // In the page, which imports only the type of `api`:
 * const chat = client<typeof api>("http://localhost/api", { exact: true });
 * ```
 *
 * @typeParam G The type of the result of `gateway()`.
 */
export function client<G extends { readonly definition?: unknown }>(
  url: string | URL,
  options: ClientOptions & { readonly exact: true },
): Client<NonNullable<G["definition"]>, true>;
/**
 * Returns a client of the gateway at a URL. Its calls are retried and take effect once. Its watches share
 * one connection, also with the user's other tabs, and reconnect.
 *
 * @typeParam G The type of the result of `gateway()`.
 */
export function client<G extends { readonly definition?: unknown }>(
  url: string | URL,
  options?: ClientOptions,
): Client<NonNullable<G["definition"]>>;
export function client(url: string | URL, options: ClientOptions = {}): object {
  return connect(url, options);
}

/**
 * Keeps the state of an object up to date while it has subscribers, for `useSyncExternalStore` and the like.
 *
 * @example
 * ```ts ignore
 * import { store } from "@devts/devts/client";
 *
 * const { subscribe, getSnapshot } = store(chat.rooms("lobby"), (lines, line) => [...lines, line]);
 * ```
 *
 * @param reduce Returns a new state with an event applied.
 */
export function store<S, E>(
  object: Watchable<S, E>,
  reduce: (state: S, event: E) => S,
): Store<S> {
  const listeners = new Set<{ readonly call: () => void }>();
  let snapshot: Snapshot<S> = { state: undefined, status: "connecting" };
  let state: S;
  let stop: (() => void) | undefined;
  const update = (changes: Partial<Snapshot<S>>): void => {
    snapshot = { ...snapshot, ...changes };
    for (const { call } of listeners) call();
  };
  return {
    getSnapshot: () => snapshot,
    subscribe(call): () => void {
      const listener = { call };
      listeners.add(listener);
      if (listeners.size === 1) {
        stop = object.watch({
          start: (first) => update({ state: state = first }),
          event: (event) => update({ state: state = reduce(state, event) }),
          status: (status) => update({ status }),
        });
      }
      return () => {
        if (listeners.delete(listener) && listeners.size === 0) stop?.();
      };
    },
  };
}
