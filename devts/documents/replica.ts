/**
 * The copy of a document on a server with clients. It exchanges updates with the owner, and with the
 * clients by the protocol of `y-websocket`:
 *
 * - 0, sync: 0 asks for what the sender lacks, 1 answers, 2 is an update
 * - 1, awareness: the presence of clients, such as names and cursors
 * - 3: asks for the presence of all
 */
import type { Objects, Remote } from "@devts/node/objects";
import { createDecoder, readVarUint, readVarUint8Array } from "lib0/decoding";
import {
  createEncoder,
  type Encoder,
  toUint8Array,
  writeVarUint,
  writeVarUint8Array,
} from "lib0/encoding";
import {
  applyAwarenessUpdate,
  Awareness,
  encodeAwarenessUpdate,
  removeAwarenessStates,
} from "y-protocols/awareness";
import {
  messageYjsSyncStep1,
  messageYjsSyncStep2,
  writeSyncStep1,
  writeSyncStep2,
  writeUpdate,
} from "y-protocols/sync";
import {
  applyUpdate,
  decodeUpdate,
  Doc,
  encodeStateAsUpdate,
  encodeStateVector,
  mergeUpdates,
} from "yjs";
import type { Document, DocumentEvent } from "./document.ts";
import { joinParts, partsOf } from "./document.ts";

const SYNC = 0;
const AWARENESS = 1;
const QUERY_AWARENESS = 3;

const NO_UPDATE = new Uint8Array();

/** Queued bytes above which a client that receives nothing is disconnected. */
const MAX_QUEUED = 16 * 1_024 ** 2;
/** Status of a WebSocket that closes because the server cannot serve it now (RFC 6455). */
const TRY_AGAIN = 1013;
/** Status of a WebSocket that closes because its data is malformed. */
const MALFORMED = 1007;

/** A WebSocket of a client: one of the runtime, or of the package `ws`. */
export interface ClientSocket {
  /** Type of received bytes; it is set to `arraybuffer`. */
  binaryType: string;
  /** State of the connection; 1 if it is open. */
  readonly readyState: number;
  /** Number of bytes that wait to be sent. */
  readonly bufferedAmount: number;
  /** Sends a message. */
  send(data: Uint8Array<ArrayBuffer>): void;
  /** Closes the connection. */
  close(code?: number, reason?: string): void;
  /** Calls a function with each message. */
  addEventListener(
    type: "message",
    listener: (event: { readonly data: unknown }) => void,
  ): void;
  /** Calls a function when the state of the connection changes. */
  addEventListener(
    type: "open" | "close" | "error",
    listener: () => void,
  ): void;
}

/** A change of the awareness of a document. */
interface AwarenessChange {
  readonly added: number[];
  readonly updated: number[];
  readonly removed: number[];
}

/** Options of a {@linkcode Replica}. */
export interface ReplicaContext {
  readonly name: string;
  readonly documents: Objects<Document>;
  warn(message: string): void;
  /** Forgets this copy, as it lacks something, or the owner does. */
  forget(): void;
}

/** The copy of a document on this server. */
export class Replica implements Disposable {
  readonly #context: ReplicaContext;
  /** Identifies this copy. An earlier one of the same document may still send an update. */
  readonly #id = crypto.randomUUID();
  readonly #doc = new Doc();
  readonly #awareness = new Awareness(this.#doc);
  /** The sockets, each with the ids of the clients whose presence it has sent. */
  readonly #sockets = new Map<ClientSocket, Set<number>>();
  /** The sockets whose clients have got their missing updates. */
  readonly #synced = new WeakSet<ClientSocket>();
  readonly #watch: Disposable;
  /** Resolves once the copy has what the owner had. */
  readonly #loaded = Promise.withResolvers<void>();
  /** Name of the last row that was read. */
  #last = "";
  #reading: Promise<void> = Promise.resolve();
  /** The update of a client that is being applied. */
  #received: Uint8Array = NO_UPDATE;
  #updates: Uint8Array[] = [];
  #isSending = false;

  constructor(context: ReplicaContext) {
    this.#context = context;
    this.#awareness.setLocalState(null);
    this.#doc.on("update", (update: Uint8Array, origin: unknown) => {
      // Its sender has the update. It lacks only earlier ones that were applied with it.
      const sender = isSame(update, this.#received) ? origin : null;
      this.#broadcast(SYNC, (encoder) => writeUpdate(encoder, update), sender);
      if (origin !== this) this.#store(update);
    });
    this.#awareness.on("update", this.#onPresence);
    this.#watch = context.documents.watch(context.name, {
      start: () => this.#read(true),
      event: (event) => this.#onEvent(event),
    });
  }

  /** Number of sockets. */
  get size(): number {
    return this.#sockets.size;
  }

  /** Serves a client. Calls back when it has left. */
  add(socket: ClientSocket, left: () => void): void {
    socket.binaryType = "arraybuffer";
    this.#sockets.set(socket, new Set());
    socket.addEventListener("message", async ({ data }) => {
      await this.#loaded.promise;
      if (!this.#sockets.has(socket)) return;
      try {
        if (!(data instanceof ArrayBuffer)) throw new TypeError("no bytes");
        this.#receive(socket, new Uint8Array(data));
      } catch {
        socket.close(MALFORMED, "the message is malformed");
      }
    });
    const leave = (): void => {
      const clients = this.#sockets.get(socket);
      if (!this.#sockets.delete(socket)) return;
      removeAwarenessStates(this.#awareness, [...clients ?? []], socket);
      left();
    };
    socket.addEventListener("close", leave);
    socket.addEventListener("error", leave);
    const begin = async (): Promise<void> => {
      await this.#loaded.promise;
      this.#send(socket, SYNC, (encoder) => writeSyncStep1(encoder, this.#doc));
      this.#sendPresence(socket);
    };
    // A socket of Deno opens after the response has left.
    if (socket.readyState === 0) socket.addEventListener("open", begin);
    else begin();
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
    for (const socket of this.#sockets.keys()) {
      socket.close(TRY_AGAIN, "the document is out of reach");
    }
    this.#awareness.destroy();
    this.#doc.destroy();
  }

  get #owner(): Remote<Document> {
    return this.#context.documents.get(this.#context.name);
  }

  // -- The owner --

  #onEvent(event: DocumentEvent): void {
    if (event.kind === "update") applyUpdate(this.#doc, event.update, this);
    else if (event.kind === "long") this.#read(false);
    else if (event.kind === "ask") this.#present(this.#ownClients);
    else applyAwarenessUpdate(this.#awareness, event.update, this);
  }

  /** The clients of this server whose presence is known. */
  get #ownClients(): number[] {
    const states = this.#awareness.getStates();
    return [...this.#sockets.values()].flatMap((clients) => [...clients])
      .filter((client) => states.has(client));
  }

  /** Sends the presence of clients to all copies. */
  #present(clients: readonly number[]): void {
    if (clients.length === 0) return;
    const update = encodeAwarenessUpdate(this.#awareness, [...clients]);
    this.#owner.present(update).catch(() => {});
  }

  /** Reads the stored updates from the owner. With `isNew`, also sends the owner its missing updates. */
  #read(isNew: boolean): void {
    this.#reading = this.#reading.then(async () => {
      try {
        await this.#readAll(isNew);
        this.#loaded.resolve();
        // People who do not move send their presence only every 15 seconds.
        if (isNew) this.#owner.ask().catch(() => {});
      } catch (error) {
        this.#fail("read", error);
      }
    });
  }

  async #readAll(isNew: boolean): Promise<void> {
    // Another owner may have lost an update whose storing was not confirmed.
    if (isNew) this.#last = "";
    const known = new Doc();
    const parts = [];
    for (;;) {
      const page = await this.#owner.read(this.#last);
      if (page.parts.length === 0) break;
      parts.push(...page.parts);
      this.#last = page.last;
    }
    const updates = joinParts(parts);
    if (updates.length > 0) {
      const all = mergeUpdates(updates);
      applyUpdate(this.#doc, all, this);
      if (isNew) applyUpdate(known, all);
    }
    if (!isNew) return;
    const before = encodeStateVector(known);
    const missing = encodeStateAsUpdate(this.#doc, before);
    const deletions = encodeStateAsUpdate(known, before);
    known.destroy();
    if (!isSame(missing, deletions)) this.#store(missing);
  }

  /** Stores an update of a client. While one is on its way, the next ones wait and leave together. */
  async #store(update: Uint8Array): Promise<void> {
    this.#updates.push(update);
    if (this.#isSending) return;
    this.#isSending = true;
    try {
      while (this.#updates.length > 0) {
        const updates = this.#updates.splice(0);
        const parts = partsOf(mergeUpdates(updates));
        for (let i = 0; i < parts.length; i++) {
          const part = parts[i];
          const isStored = part && await this.#owner.update(this.#id, part);
          if (!isStored) i = -1;
        }
      }
    } catch (error) {
      this.#fail("store", error);
    } finally {
      this.#isSending = false;
    }
  }

  /**
   * Ends this copy. Its clients keep their changes, and send them when they connect again, to a new
   * copy.
   */
  #fail(verb: string, error: unknown): void {
    const reason = error instanceof Error ? error.message : String(error);
    const { name, warn, forget } = this.#context;
    warn(
      `cannot ${verb} the document "${name}", so its clients connect again: ${reason}`,
    );
    forget();
  }

  // -- Clients --

  #receive(socket: ClientSocket, data: Uint8Array): void {
    const decoder = createDecoder(data);
    const kind = readVarUint(decoder);
    if (kind === SYNC) {
      const type = readVarUint(decoder);
      const content = readVarUint8Array(decoder);
      if (type === messageYjsSyncStep1) {
        this.#sync(socket, content);
      } else {
        // A client asks before it answers. Its question is lost if the server awaits something before `connect`.
        const isQuestionLost = type === messageYjsSyncStep2 &&
          !this.#synced.has(socket);
        if (isQuestionLost) {
          this.#sync(socket);
          // Its presence has left with the question.
          this.#send(socket, QUERY_AWARENESS, () => {});
        }
        decodeUpdate(content); // throws before a part of it is applied
        this.#received = content;
        applyUpdate(this.#doc, content, socket);
        this.#received = NO_UPDATE;
        // An edit that depends on a missing one leads to no event. If the owner sends that one, the event of
        // both is from the owner.
        const { pendingStructs, pendingDs } = this.#doc.store;
        if (pendingStructs || pendingDs) this.#store(content);
      }
    } else if (kind === AWARENESS) {
      const update = readVarUint8Array(decoder);
      applyAwarenessUpdate(this.#awareness, update, socket);
    } else if (kind === QUERY_AWARENESS) this.#sendPresence(socket);
  }

  /** Sends a client its missing updates, or the whole document if its state vector is unknown. */
  #sync(socket: ClientSocket, state?: Uint8Array): void {
    this.#synced.add(socket);
    this.#send(socket, SYNC, (encoder) => {
      writeSyncStep2(encoder, this.#doc, state);
    });
  }

  readonly #onPresence = (
    { added, updated, removed }: AwarenessChange,
    origin: unknown,
  ): void => {
    const clients = [...added, ...updated, ...removed];
    const update = encodeAwarenessUpdate(this.#awareness, clients);
    this.#broadcast(
      AWARENESS,
      (encoder) => writeVarUint8Array(encoder, update),
    );
    if (origin === this || origin === "timeout") return;
    this.#owner.present(update).catch(() => {});
    for (const [socket, own] of this.#sockets) {
      if (socket !== origin) continue;
      for (const client of [...added, ...updated]) own.add(client);
      for (const client of removed) own.delete(client);
    }
  };

  #sendPresence(socket: ClientSocket): void {
    const clients = [...this.#awareness.getStates().keys()];
    if (clients.length === 0) return;
    const update = encodeAwarenessUpdate(this.#awareness, clients);
    this.#send(
      socket,
      AWARENESS,
      (encoder) => writeVarUint8Array(encoder, update),
    );
  }

  #broadcast(
    kind: number,
    write: (encoder: Encoder) => void,
    sender: unknown = null,
  ): void {
    for (const socket of this.#sockets.keys()) {
      if (socket !== sender) this.#send(socket, kind, write);
    }
  }

  #send(
    socket: ClientSocket,
    kind: number,
    write: (encoder: Encoder) => void,
  ): void {
    if (socket.readyState !== 1) return;
    if (socket.bufferedAmount > MAX_QUEUED) {
      socket.close(TRY_AGAIN, "the client receives too slowly");
      return;
    }
    const encoder = createEncoder();
    writeVarUint(encoder, kind);
    write(encoder);
    socket.send(toUint8Array(encoder));
  }
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
