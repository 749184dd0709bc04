/** Edits documents with the client of `y-websocket`, at two servers. */
import { assert, assertEquals, assertThrows, fail } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryRegisters } from "@devts/node/coordination";
import { type Objects, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { createEncoder, toUint8Array, writeVarUint } from "lib0/encoding";
import { writeUpdate } from "y-protocols/sync";
import { WebsocketProvider } from "y-websocket";
import { applyUpdate, Doc, type Text } from "yjs";
import { Document, joinParts, type Part, partsOf } from "./document.ts";
import { type ClientSocket, type Documents, documents } from "./mod.ts";
import { Replica } from "./replica.ts";

/** The client of `y-websocket` leaves a timer behind when it is closed. */
const options = { sanitizeOps: false, sanitizeResources: false };
const registers = memoryRegisters();
const storage = memoryStorage();

/** Somebody who edits the text of a document. */
class Editor implements AsyncDisposable {
  readonly doc = new Doc();
  readonly text = this.doc.getText("text");
  readonly provider: WebsocketProvider;

  constructor(port: number, name: string) {
    const url = `ws://127.0.0.1:${port}`;
    this.provider = new WebsocketProvider(url, name, this.doc, {
      disableBc: true,
    });
  }

  /** Resolves once a condition holds, which is checked after each change. */
  async until(condition: () => boolean): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = (): void => {
      if (condition()) resolve();
    };
    const { awareness } = this.provider;
    this.doc.on("update", check);
    awareness.on("change", check);
    check();
    await promise;
    this.doc.off("update", check);
    awareness.off("change", check);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { ws } = this.provider;
    const closed = new Promise((resolve) =>
      ws?.addEventListener("close", resolve)
    );
    this.provider.destroy();
    this.doc.destroy();
    if (ws) await closed;
  }
}

function serve(texts: Documents): Deno.HttpServer<Deno.NetAddr> {
  const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
  return Deno.serve(options, (request) => {
    const { socket, response } = Deno.upgradeWebSocket(request);
    texts.connect(new URL(request.url).pathname.slice(1), socket);
    return response;
  });
}

async function withServers(
  check: (ports: readonly [number, number], texts: Documents) => Promise<void>,
): Promise<void> {
  await using node = createNode({ cluster: "test", id: "a", logLevel: "none" });
  const texts = node.use("texts", documents({ registers, storage }));
  await using one = serve(texts);
  await using two = serve(texts);
  await check([one.addr.port, two.addr.port], texts);
}

Deno.test(
  "documents() lets clients of y-websocket edit a text together",
  options,
  async () => {
    await withServers(async ([one, two], texts) => {
      await using ada = new Editor(one, "notes");
      await using bob = new Editor(two, "notes");
      ada.text.insert(0, "hello");
      await bob.until(() => `${bob.text}` === "hello");
      bob.text.insert(5, " world");
      await ada.until(() => `${ada.text}` === "hello world");

      ada.provider.awareness.setLocalState({ name: "ada" });
      const sees = (name: string): boolean =>
        [...bob.provider.awareness.getStates().values()]
          .some((state) => state.name === name);
      await bob.until(() => sees("ada"));
      ada.provider.disconnect();
      await bob.until(() => !sees("ada"));
      assertEquals(await Array.fromAsync(texts.names()), ["notes"]);
    });
  },
);

Deno.test(
  "documents() keeps a long document after all servers have ended",
  options,
  async () => {
    const long = "x".repeat(3_000_000);
    await withServers(async ([one, two]) => {
      await using ada = new Editor(one, "long");
      await using bob = new Editor(two, "long");
      ada.text.insert(0, long);
      await bob.until(() => bob.text.length === long.length);
      for (let i = 0; i < 600; i++) ada.text.insert(0, "y");
      await bob.until(() => bob.text.length === long.length + 600);
    });
    await withServers(async ([one]) => {
      await using eve = new Editor(one, "long");
      await eve.until(() => eve.text.length === long.length + 600);
      assertEquals(`${eve.text}`, "y".repeat(600) + long);
    });
  },
);

Deno.test(
  "documents() returns no update to the client that has sent it",
  options,
  async () => {
    await withServers(async ([one]) => {
      await using ada = new Editor(one, "own");
      await using bob = new Editor(one, "own");
      ada.text.insert(0, "a");
      await bob.until(() => `${bob.text}` === "a");
      const updates: unknown[] = [];
      ada.provider.ws?.addEventListener("message", ({ data }) => {
        // A message with 0 and 2 is an update.
        const [kind, type] = new Uint8Array(data);
        if (kind === 0 && type === 2) updates.push(data);
      });
      ada.text.insert(1, "b");
      await bob.until(() => `${bob.text}` === "ab");
      bob.text.insert(2, "c");
      await ada.until(() => `${ada.text}` === "abc");
      assertEquals(updates.length, 1);
    });
  },
);

Deno.test(
  "documents() disconnects a client that sends something else",
  options,
  async () => {
    await withServers(async ([one]) => {
      for (const data of ["text", new Uint8Array([0, 1, 255, 255])]) {
        const socket = new WebSocket(`ws://127.0.0.1:${one}/notes`);
        socket.onopen = () => socket.send(data);
        const { promise, resolve } = Promise.withResolvers<number>();
        socket.onclose = ({ code }) => resolve(code);
        assertEquals(await promise, 1007);
      }
    });
  },
);

Deno.test("a copy that cannot read its document ends, so that clients get another one", async () => {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  const all = node.use("all", objects(Document, { registers, storage }));
  const fail = (): Promise<never> => Promise.reject(new Error("gone"));
  const unreachable = { read: fail, present: fail };
  const failing: typeof all = Object.create(all, {
    get: { value: () => unreachable },
    watch: { value: all.watch.bind(all) },
  });
  const forgotten = Promise.withResolvers<void>();
  using _ = new Replica({
    name: "notes",
    documents: failing,
    warn() {},
    forget: forgotten.resolve,
  });
  await forgotten.promise;
});

/** The WebSocket of a client that sends updates. */
class Client implements ClientSocket {
  binaryType = "";
  readonly readyState = 1;
  readonly bufferedAmount = 0;
  readonly #replica: Replica;
  #receive: (event: { readonly data: unknown }) => void = () => {};

  /** Resolve when the copy is ready, and when it sends the first update. */
  readonly ready = Promise.withResolvers<void>();
  readonly updated = Promise.withResolvers<void>();

  /** Connects to a copy of its own. */
  constructor(name: string, documents: Objects<Document>) {
    this.#replica = new Replica({ name, documents, warn: fail, forget() {} });
    this.#replica.add(this, () => {});
  }

  addEventListener(
    type: string,
    listener: (event: { readonly data: unknown }) => void,
  ): void {
    if (type === "message") this.#receive = listener;
  }

  send([kind, type]: Uint8Array): void {
    if (kind === 0 && type === 0) this.ready.resolve();
    if (kind === 0 && type === 2) this.updated.resolve();
  }

  update(update: Uint8Array): void {
    const encoder = createEncoder();
    writeVarUint(encoder, 0);
    writeUpdate(encoder, update);
    this.#receive({ data: toUint8Array(encoder).slice().buffer });
  }

  close(): void {}

  [Symbol.dispose](): void {
    this.#replica[Symbol.dispose]();
  }
}

/** Returns the updates of several changes of a text. */
function updatesOf(...changes: ((text: Text) => void)[]): Uint8Array[] {
  const doc = new Doc();
  const updates: Uint8Array[] = [];
  doc.on("update", (update: Uint8Array) => updates.push(update));
  for (const change of changes) change(doc.getText("text"));
  doc.destroy();
  return updates;
}

/** Reads the stored text of a document. */
async function readText(
  all: Objects<Document>,
  name: string,
): Promise<string> {
  const parts = [];
  for (let after = "";;) {
    const page = await all.get(name).read(after);
    if (page.parts.length === 0) break;
    parts.push(...page.parts);
    after = page.last;
  }
  const doc = new Doc();
  for (const update of joinParts(parts)) applyUpdate(doc, update);
  const text = `${doc.getText("text")}`;
  doc.destroy();
  return text;
}

async function withObjects(
  check: (all: Objects<Document>) => Promise<void>,
): Promise<void> {
  await using node = createNode({ cluster: "test", logLevel: "none" });
  await check(node.use("all", objects(Document, { registers, storage })));
}

Deno.test("a copy stores an edit that arrives before an earlier one from another server", () =>
  withObjects(async (all) => {
    const [first, second] = updatesOf(
      (text) => text.insert(0, "a"),
      (text) => text.insert(1, "b"),
    );
    assert(first && second);
    using client = new Client("early", all);
    await client.ready.promise;
    client.update(second);
    for (const part of partsOf(first)) {
      await all.get("early").update("other", part);
    }
    await client.updated.promise;
    assertEquals(await readText(all, "early"), "ab");
  }));

/** Returns the documents as a copy sees them whose updates pause after their first part. */
function withPause(
  all: Objects<Document>,
  name: string,
  pause: () => Promise<void>,
): Objects<Document> {
  const one = all.get(name);
  const update = async (caller: string, part: Part): Promise<boolean> => {
    if (part.index === 1) await pause();
    return await one.update(caller, part);
  };
  return Object.create(all, {
    get: { value: () => Object.create(one, { update: { value: update } }) },
    watch: { value: all.watch.bind(all) },
  });
}

Deno.test("long updates of an ended copy and its successor do not mix", () =>
  withObjects(async (all) => {
    const begun = Promise.withResolvers<void>();
    const stored = Promise.withResolvers<void>();
    const both = Promise.withResolvers<void>();
    let count = 0;
    using _ = all.watch("mixed", {
      start() {},
      event({ kind }) {
        if (kind === "long") (++count === 1 ? stored : both).resolve();
      },
    });
    const ended = withPause(all, "mixed", () => begun.promise);
    const next = withPause(all, "mixed", () => {
      begun.resolve();
      return stored.promise;
    });
    using one = new Client("mixed", ended);
    using two = new Client("mixed", next);
    const length = 700_000;
    for (const [client, letter] of [[one, "x"], [two, "y"]] as const) {
      const change = (text: Text) => text.insert(0, letter.repeat(length));
      for (const update of updatesOf(change)) client.update(update);
    }
    await both.promise;
    assertEquals((await readText(all, "mixed")).length, 2 * length);
  }));

Deno.test("a document does not keep long texts that were deleted", () =>
  withObjects(async (all) => {
    const length = 200_000;
    const changes = Array.from({ length: 20 }, () => [
      (text: Text) => text.insert(0, "x".repeat(length)),
      (text: Text) => text.delete(0, length),
    ]);
    const last = (text: Text): void => text.insert(0, "the end");
    for (const update of updatesOf(...changes.flat(), last)) {
      for (const part of partsOf(update)) {
        await all.get("deleted").update("test", part);
      }
    }
    assertEquals(await readText(all, "deleted"), "the end");
    const size = all.largest.find(({ key }) => key === "deleted")?.size ?? 0;
    assert(size < 10 * length, `${size} bytes are stored`);
  }));

Deno.test(
  "documents() shows the cursors of people who do not move to those who come to another server",
  options,
  async () => {
    const registers = memoryRegisters();
    await using a = createNode({ cluster: "t", id: "a", logLevel: "none" });
    await using b = createNode({ cluster: "t", id: "b", logLevel: "none" });
    await b.join(await a.listen("tcp://127.0.0.1:0"));
    const [one, two] = [a, b].map((node) => {
      const storage = memoryStorage();
      return node.use("texts", documents({ registers, storage, copies: 1 }));
    });
    assert(one && two);
    await using first = serve(one);
    await using second = serve(two);
    await using ada = new Editor(first.addr.port, "notes");
    ada.provider.awareness.setLocalState({ name: "ada" });
    const { clientID } = ada.doc;
    await using bob = new Editor(first.addr.port, "notes");
    const hasAda = ({ provider }: Editor): boolean =>
      provider.awareness.getStates().has(clientID);
    await bob.until(() => hasAda(bob));
    await using eve = new Editor(second.addr.port, "notes");
    await eve.until(() => hasAda(eve));
    // The number of times that she has sent her presence
    assertEquals(eve.provider.awareness.meta.get(clientID)?.clock, 1);
  },
);

/** Starts a server that does not call `connect`. `sent` has the first socket, after a message with a presence. */
function serveLater(): AsyncDisposable & {
  readonly port: number;
  readonly sent: Promise<WebSocket>;
} {
  const { promise, resolve } = Promise.withResolvers<WebSocket>();
  const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
  const server = Deno.serve(options, (request) => {
    const { socket, response } = Deno.upgradeWebSocket(request);
    socket.onmessage = ({ data }) => {
      if (new Uint8Array(data)[0] === 1) resolve(socket);
    };
    return response;
  });
  return {
    port: server.addr.port,
    sent: promise,
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}

Deno.test(
  "documents() serves a client whose first messages have arrived before connect()",
  options,
  async () => {
    await withServers(async ([one], texts) => {
      await using ada = new Editor(one, "late");
      await using eve = new Editor(one, "late");
      ada.text.insert(0, "hello");
      await eve.until(() => `${eve.text}` === "hello");

      await using later = serveLater();
      await using bob = new Editor(later.port, "late");
      bob.doc.getText("title").insert(0, "greeting");
      bob.provider.awareness.setLocalState({ name: "bob" });
      texts.connect("late", await later.sent);
      await bob.until(() => `${bob.text}` === "hello");
      await ada.until(() => ada.doc.getText("title").length > 0);
      assertEquals(`${ada.doc.getText("title")}`, "greeting");
      assert(bob.provider.synced);
      const { meta } = ada.provider.awareness;
      await ada.until(() => meta.has(bob.doc.clientID));
      // The number of times that he has sent a new presence
      assertEquals(meta.get(bob.doc.clientID)?.clock, 1);
    });
  },
);

Deno.test("documents().connect() loads no document for a client that has left", async () => {
  await withServers(async (_, texts) => {
    await texts.ready;
    await using later = serveLater();
    const client = new WebSocket(`ws://127.0.0.1:${later.port}`);
    client.onopen = () => client.send(new Uint8Array([1]));
    const socket = await later.sent;
    const closed = [client, socket].map((one) =>
      new Promise((resolve) => one.onclose = resolve)
    );
    client.close();
    await Promise.all(closed);

    const listeners: string[] = [];
    socket.addEventListener = (type: string) => void listeners.push(type);
    texts.connect("left", socket);
    assertEquals(listeners, []);
  });
});

Deno.test("documents().connect() says what to pass", async () => {
  await using node = createNode({ cluster: "test", id: "a", logLevel: "none" });
  const texts = node.use("texts", documents({ registers, storage }));
  // A socket of an HTTP server, in a program without types.
  const socket = JSON.parse("{}");
  assertThrows(
    () => texts.connect("notes", socket),
    TypeError,
    "pass the WebSocket itself",
  );
});

Deno.test("documents().connect() disconnects a client whose document has no name", async () => {
  await using node = createNode({ cluster: "test", id: "a", logLevel: "none" });
  const texts = node.use("texts", documents({ registers, storage }));
  await using server = Deno.serve(
    { port: 0, onListen: () => {} },
    (request) => {
      const { socket, response } = Deno.upgradeWebSocket(request);
      texts.connect(new URL(request.url).pathname.slice(1), socket);
      return response;
    },
  );
  for (const name of ["", "x".repeat(2_000)]) {
    const client = new WebSocket(
      `ws://127.0.0.1:${server.addr.port}/${name}`,
    );
    const { promise, resolve } = Promise.withResolvers<number>();
    client.onclose = ({ code }) => resolve(code);
    assertEquals(await promise, 1008);
  }
});
