/** Servers and clients of documents in virtual time, for tests. */
import { fail } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { type Objects, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { simulatedParts } from "@devts/node/testing";
import { VirtualNetwork } from "@devts/routing/testing";
import { applyUpdate, Doc, encodeStateAsUpdate, encodeStateVector } from "yjs";
import { decodeMessage, encodeMessage, type Message } from "./messages.ts";
import {
  type ConnectOptions,
  type DocumentConnection,
  type Documents,
  documents,
  type DocumentsOptions,
  type HandlerSocket,
} from "./mod.ts";
import { Document } from "./document.ts";
import { decodePresence } from "./presence.ts";

/** A client as `y-websocket` implements it, on a socket in the style of Bun. */
export class Peer implements HandlerSocket {
  readonly doc = new Doc();
  readonly text = this.doc.getText("text");
  /** The states of the other clients, as JSON. */
  readonly presence = new Map<number, string>();
  readyState = 1;
  closeCode: number | undefined;
  /** `true` if it no longer answers. */
  isSilent = false;
  /** The first error of an update from the server. */
  error: unknown = null;
  readonly #connection: DocumentConnection;

  constructor(texts: Documents, name: string, options?: ConnectOptions) {
    this.#connection = texts.connect(name, this, options);
    this.doc.on("update", (content, origin) => {
      if (origin !== this) this.say({ type: "update", content });
    });
    this.say({ type: "step1", content: encodeStateVector(this.doc) });
  }

  /** Sends a message, or any bytes, to the server. */
  say(message: Message | Uint8Array): void {
    if (this.readyState !== 1 || this.isSilent) return;
    const bytes = "type" in message ? encodeMessage(message) : message;
    this.#connection.receive(bytes);
  }

  send(bytes: Uint8Array): void {
    queueMicrotask(() => {
      try {
        this.#receive(bytes);
      } catch (error) {
        this.error ??= error;
      }
    });
  }

  close(code?: number): void {
    this.closeCode ??= code;
    this.readyState = 3;
    this.#connection?.closed();
  }

  #receive(bytes: Uint8Array): void {
    const message = decodeMessage(bytes);
    if (typeof message === "string") fail(`a message is ${message}`);
    if (message.type === "query") return;
    if (message.type === "step1") {
      const content = encodeStateAsUpdate(this.doc, message.content);
      this.say({ type: "step2", content });
    } else if (message.type === "presence") {
      for (const { id, json } of decodePresence(message.content)) {
        if (json === null) this.presence.delete(id);
        else this.presence.set(id, JSON.stringify(JSON.parse(json)));
      }
    } else applyUpdate(this.doc, message.content, this);
  }
}

/** Servers with the same documents. */
export class Servers {
  readonly network = new VirtualNetwork({ seed: 1, latency: 1 });
  readonly clock = this.network.clock;
  readonly nodes: Node[] = [];
  readonly #texts: Documents[] = [];
  readonly #registers = memoryRegisters();

  static async start(
    count: number,
    options: DocumentsOptions = {},
  ): Promise<Servers> {
    const servers = new Servers();
    for (let i = 0; i < count; i++) await servers.add(count, options);
    for (const { ready } of servers.#texts) await servers.clock.settle(ready);
    return servers;
  }

  /** Returns the documents of a server. */
  at(index: number): Documents {
    return this.#texts[index] ?? fail(`there is no server ${index}`);
  }

  /** Starts one more server, in a cluster with this number of replicas. */
  async add(copies: number, options: DocumentsOptions = {}): Promise<void> {
    const node = await this.#startNode();
    const stored = { registers: this.#registers, storage: memoryStorage() };
    const all = documents({ ...stored, copies, ...options });
    this.#texts.push(node.use("texts", all));
  }

  /** Returns the objects behind the documents, which accept any update. */
  async objects(): Promise<Objects<Document>> {
    const node = await this.#startNode();
    const all = objects(Document, { registers: this.#registers });
    return node.use("texts", (scope) => scope.use("all", all));
  }

  /** Reads the stored text of a document. */
  async text(name: string): Promise<string> {
    const doc = await this.clock.settle(this.at(0).read(name));
    return doc.getText("text").toString();
  }

  async #startNode(): Promise<Node> {
    const id = `n${this.nodes.length}`;
    const node = new Node(simulatedParts(this.network.machine(id)));
    this.nodes.push(node);
    await this.clock.settle(node.listen(`virtual://${id}`));
    if (id !== "n0") await this.clock.settle(node.join("virtual://n0"));
    return node;
  }
}

/** Returns the updates of consecutive changes of a new document. */
export function updatesOf(...changes: ((doc: Doc) => void)[]): Uint8Array[] {
  const doc = new Doc();
  const updates: Uint8Array[] = [];
  doc.on("update", (update: Uint8Array) => updates.push(update));
  for (const change of changes) doc.transact(() => change(doc));
  return updates;
}
