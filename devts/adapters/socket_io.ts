/**
 * An adapter that connects several Socket.IO servers by nodes, in place of the Redis adapter.
 *
 * It extends the base class for cluster adapters of the package `socket.io-adapter`, which is an
 * argument, so that programs without Socket.IO do not depend on it. Each namespace has an event name
 * of its own, which carries the messages of the base class.
 *
 * @module
 */
import type { Behaviour, Outcome } from "@devts/node";

/** The class `ClusterAdapter` of the package `socket.io-adapter`. */
export interface ClusterAdapterClass<A extends object> {
  /** The methods that Socket.IO calls. */
  readonly prototype: A;
}

/** The methods of the base class that {@linkcode devtsAdapter} uses. */
interface Base {
  onMessage(message: object): void;
}

/**
 * Creates an adapter for Socket.IO, with which `io.emit`, rooms, `fetchSockets` and
 * `serverSideEmit` reach the clients and servers of all nodes. Call it before the node joins the
 * cluster, and once for each node.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { devtsAdapter } from "@devts/devts/adapters/socket.io";
 * import { Server } from "socket.io";
 * import { ClusterAdapter } from "socket.io-adapter";
 *
 * await using node = createNode({ cluster: "chat" });
 * const io = new Server();
 * io.adapter(devtsAdapter(node, ClusterAdapter)); // was: createAdapter(pubClient, subClient)
 * await node.start();
 * ```
 *
 * @param node The node of this server.
 * @param ClusterAdapter The class of this name from the package `socket.io-adapter`.
 * @returns The argument for `io.adapter()`.
 * @throws {TypeError} If the node has such an adapter already.
 */
export function devtsAdapter<A extends object>(
  node: { use<T>(name: string, behaviour: Behaviour<T>): T },
  ClusterAdapter: ClusterAdapterClass<A>,
): (namespace: { readonly name: string }) => A {
  const scope = node.use("socket.io", (scope) => scope);
  // The type has no public constructor, and some of the methods are protected.
  const Parent = ClusterAdapter as unknown as new (namespace: object) => Base;

  class DevtsAdapter extends Parent {
    readonly #name: string;
    readonly #handling: Disposable;

    constructor(namespace: { readonly name: string }) {
      super(namespace);
      this.#name = eventName(namespace.name);
      this.#handling = scope.on(this.#name, (data, { from }) => {
        if (typeof data !== "object" || data === null) return;
        // Responses go to this id. So the id of a server is that of its node.
        this.onMessage({ ...data, uid: from });
      });
    }

    /** Returns the number of servers that have this namespace. */
    async serverCount(): Promise<number> {
      // Receivers ignore this event: only their number matters.
      const sent = await this.#report(() => scope.emit(this.#name, null));
      return 1 + (sent?.nodes ?? 0);
    }

    /** Sends a message to the other servers. Clients of this server do not wait for them. */
    doPublish(message: object): Promise<string> {
      this.#report(() => scope.emit(this.#name, toData(message)));
      return Promise.resolve("");
    }

    /** Sends a response to the server that has sent a request. */
    async doPublishResponse(to: string, response: object): Promise<void> {
      await this.#report(() => scope.send(to, this.#name, toData(response)));
    }

    /** Stops receiving messages. */
    close(): void {
      this.#handling[Symbol.dispose]();
    }

    /** Sends an event, and reports errors, which the base class would ignore. */
    async #report(send: () => Promise<Outcome>): Promise<Outcome | null> {
      try {
        return await send();
      } catch (error) {
        if (!scope.signal.aborted) {
          const why = error instanceof Error ? error.message : String(error);
          scope.fault(error, `other servers miss a message: ${why}`);
        }
        return null;
      }
    }
  }

  return DevtsAdapter as unknown as (namespace: { readonly name: string }) => A;
}

/**
 * Returns the event name for a namespace. Clients can choose names of namespaces, so all characters
 * with a meaning in event names are escaped. Very long names may share an event name: the base class
 * ignores messages for other namespaces.
 */
function eventName(namespace: string): string {
  const escaped = namespace.replace(
    /[^\w/-]/g,
    (unit) => `%${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
  return escaped.slice(0, 200);
}

/** Converts a value as JSON does, but keeps binary data. */
function toData(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }
  if ("toJSON" in value && typeof value.toJSON === "function") {
    return toData(value.toJSON());
  }
  if (Array.isArray(value)) {
    return Array.from(value, (item) => isData(item) ? toData(item) : null);
  }
  return Object.fromEntries(
    // Codecs refuse that key, and any client can put it into its handshake.
    Object.entries(value).filter(([key, item]) =>
      key !== "__proto__" && isData(item)
    )
      .map(([key, item]) => [key, toData(item)]),
  );
}

/** Returns true if JSON has a representation of the value. */
function isData(value: unknown): boolean {
  return !["undefined", "function", "symbol"].includes(typeof value);
}
