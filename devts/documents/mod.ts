/**
 * Documents of {@link https://yjs.dev | Yjs} that several people edit at the same time. Tiptap,
 * CodeMirror and other editors connect with the client of `y-websocket`.
 *
 * Add the packages `yjs` and `y-protocols` to your program.
 *
 * @module
 */
import type { Behaviour, Scope } from "@devts/node";
import { optionsError, warnOfOptions } from "@devts/node/internal";
import {
  type ObjectCounters,
  type Objects,
  objects,
  type ObjectsOptions,
} from "@devts/node/objects";
import {
  checkObjectsOptions,
  isKey,
  OBJECTS_OPTIONS,
} from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import { requireBytes } from "../codec.ts";
import { Document } from "./document.ts";
import { type ClientSocket, Replica } from "./replica.ts";

export type { ClientSocket } from "./replica.ts";

/** Time for which a server keeps a document after its last client has left, in ms. */
const KEEP = 10_000;
/** Status of a WebSocket that closes because of a rule of the server (RFC 6455). */
const REFUSED = 1008;

/** The documents of all servers. */
export interface Documents {
  /** The counters of the objects behind it. */
  readonly counters: ObjectCounters;
  /** Resolves once there are enough servers to store documents. */
  readonly ready: Promise<void>;
  /**
   * Serves the WebSocket of a client that edits a document, at any server. First check whether the
   * user may do that. You can await the check: a client that is still connected then sends its earlier
   * edits again.
   *
   * @param name Name of the document, with 1 to 1,024 characters. A client with another one is disconnected.
   */
  connect(name: string, socket: ClientSocket): void;
  /** Iterates over the names of all documents. */
  names(options?: { readonly prefix?: string }): AsyncIterable<string>;
}

/**
 * Adds documents of Yjs to a node. Each is stored by three servers, and clients of all servers edit it
 * together. A change that was sent to a server that fails is sent again to the next one.
 *
 * @example A server for the client of `y-websocket`
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { memoryRegisters } from "@devts/devts/coordination";
 * import { documents } from "@devts/devts/documents";
 * import { memoryStorage } from "@devts/devts/storage";
 *
 * await using node = createNode({ cluster: "texts" });
 * const registers = memoryRegisters(); // on servers: voters and sqlite()
 * const storage = memoryStorage();
 * const texts = node.use("texts", documents({ registers, storage }));
 * await using server = Deno.serve({ port: 0 }, (request) => {
 *   const { socket, response } = Deno.upgradeWebSocket(request);
 *   texts.connect(new URL(request.url).pathname, socket);
 *   return response;
 * });
 * ```
 */
export function documents(options: ObjectsOptions): Behaviour<Documents> {
  try {
    checkObjectsOptions(options, "documents");
  } catch (error) {
    throw optionsError(error, documents, options, OBJECTS_OPTIONS);
  }
  return (scope) => {
    requireBytes(scope, "documents()");
    warnOfOptions(scope, options, OBJECTS_OPTIONS);
    return new NodeDocuments(scope, options);
  };
}

class NodeDocuments implements Documents {
  readonly #scope: Scope;
  readonly #documents: Objects<Document>;
  readonly #replicas = new Map<string, Replica>();
  #hasWarned = false;

  constructor(scope: Scope, options: ObjectsOptions) {
    this.#scope = scope;
    this.#documents = scope.use("all", objects(Document, options));
    scope.defer(() => {
      for (const replica of this.#replicas.values()) replica[Symbol.dispose]();
    });
  }

  get counters(): ObjectCounters {
    return this.#documents.counters;
  }

  get ready(): Promise<void> {
    return this.#documents.ready;
  }

  connect(name: string, socket: ClientSocket): void {
    if (typeof socket?.send !== "function") {
      const error = new TypeError(
        `Cannot connect a client to the document "${name}": pass the WebSocket itself, such as that of the event \`connection\` of \`ws\``,
      );
      Error.captureStackTrace?.(error, NodeDocuments.prototype.connect);
      throw error;
    }
    // A client that has left while its rights were checked would keep the document in memory.
    if (socket.readyState > 1) return;
    // The name comes from the client, whose mistakes must not end the server.
    if (!isKey(name)) {
      const reason = "The name needs 1 to 1024 characters";
      const refuse = (): void => socket.close(REFUSED, reason);
      if (socket.readyState === 1) refuse();
      else socket.addEventListener("open", refuse);
      return this.#warnUnnamed(name);
    }
    const used = this.#replicas.get(name) ?? this.#open(name);
    used.add(socket, async () => {
      const { clock, signal } = this.#scope;
      await pause(clock, KEEP, signal);
      if (used.size === 0) this.#forget(name, used);
    });
  }

  names(options?: { readonly prefix?: string }): AsyncIterable<string> {
    return this.#documents.keys(options);
  }

  #warnUnnamed(name: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#scope.logger.warn(
      `a client was refused, as the name of its document has ${
        name?.length ?? 0
      } characters: it must be 1 to 1024; pass connect() a part of the URL`,
    );
  }

  #open(name: string): Replica {
    const replica = new Replica({
      name,
      documents: this.#documents,
      warn: (message) => this.#scope.logger.warn(message),
      forget: () => this.#forget(name, replica),
    });
    this.#replicas.set(name, replica);
    return replica;
  }

  #forget(name: string, replica: Replica): void {
    if (this.#replicas.get(name) !== replica) return;
    this.#replicas.delete(name);
    replica[Symbol.dispose]();
  }
}
