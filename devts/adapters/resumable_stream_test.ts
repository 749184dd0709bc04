/** The package `resumable-stream` on several nodes. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { createNode, type Logger, Node } from "@devts/devts";
import {
  devtsPubSub,
  type PubSubCounters,
  type StreamPublisher,
  type StreamPubSub,
} from "@devts/devts/adapters/resumable-stream";
import { simulatedParts } from "@devts/node/testing";
import { seededRandom, VirtualNetwork } from "@devts/routing/testing";
import { memory } from "@devts/transport/memory";
import type { Transport } from "@devts/transport";
import {
  createResumableStreamContext,
  type ResumableStreamContext,
} from "resumable-stream/generic";
import { testSeeds } from "../../tests/harness/seeds.ts";

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

interface Server extends AsyncDisposable {
  readonly node: Node;
  readonly streams: ResumableStreamContext;
  readonly publisher: StreamPublisher;
  readonly counters: PubSubCounters;
}

/** Starts the nodes of a cluster, with the library on each of them. */
async function servers(
  transport: Transport,
  ...ids: string[]
): Promise<Server[]> {
  const all = ids.map((id) => {
    const node = createNode({ cluster: "test", id, transport, logger: silent });
    const { counters, ...pubSub } = devtsPubSub(node);
    const streams = createResumableStreamContext({
      waitUntil: () => {},
      doneWatchdogIntervalMs: 50,
      ...pubSub,
    });
    const close = (): Promise<void> => node.close();
    const { publisher } = pubSub;
    return { node, streams, publisher, counters, [Symbol.asyncDispose]: close };
  });
  for (const { node } of all) {
    await node.listen(`memory://${node.id}`);
    if (node.id !== ids[0]) await node.join(`memory://${ids[0]}`);
  }
  const members = ids.length - 1;
  await Promise.all(all.map(({ node }) => node.ready({ members })));
  return all;
}

/** A text that the test writes piece by piece. */
class Source {
  #controller!: ReadableStreamDefaultController<string>;
  /** Number of times that a node began to produce it. */
  begun = 0;

  readonly make = (): ReadableStream<string> => {
    this.begun++;
    return new ReadableStream({ start: (it) => void (this.#controller = it) });
  };
  write(text: string): void {
    this.#controller.enqueue(text);
  }
  end(): void {
    this.#controller.close();
  }
}

/** Reads a stream to its end, or until the text has a length. */
async function read(
  stream: ReadableStream<string> | null | undefined,
  length = Infinity,
): Promise<string> {
  if (!stream) throw new Error(`Expected a stream, got ${stream}`);
  const reader = stream.getReader();
  let text = "";
  while (text.length < length) {
    const { done, value } = await reader.read();
    if (done) break;
    text += value;
  }
  reader.releaseLock();
  return text;
}

Deno.test("a client continues a stream at another node", async () => {
  const [a, b] = await servers(memory(), "a", "b");
  await using one = a!;
  await using two = b!;
  const source = new Source();
  const first = await one.streams.resumableStream("chat", source.make);
  source.write("Hello, ");
  assertEquals(await read(first, 7), "Hello, ");
  await first?.cancel(); // the client has lost its connection

  const second = await two.streams.resumableStream("chat", source.make);
  const third = await two.streams.resumeExistingStream("chat", 7);
  assertEquals(await read(second, 7), "Hello, ");
  source.write("wor");
  source.write("ld 🌍");
  source.end();
  assertEquals(await read(second), "world 🌍");
  assertEquals(await read(third), "world 🌍");
  assertEquals(source.begun, 1);

  for (const { streams } of [one, two]) {
    assertEquals(await streams.resumableStream("chat", source.make), null);
    assertEquals(await streams.resumeExistingStream("chat"), null);
    assertEquals(await streams.hasExistingStream("chat"), "DONE");
    assertEquals(await streams.resumeExistingStream("other"), undefined);
  }
  assertEquals(one.counters.abandoned + two.counters.abandoned, 0);
});

Deno.test("a stream that begins again under the id of a finished one can be resumed", async () => {
  const [a, b] = await servers(memory(), "a", "b");
  await using one = a!;
  await using two = b!;
  for (const [text, server] of [["first", one], ["again", two]] as const) {
    const source = new Source();
    const { streams } = server;
    const made = await streams.createNewResumableStream("chat", source.make);
    source.write(text);
    assertEquals(await read(made, 5), text);
    const resumed = await Promise.all(
      [one, two].map(({ streams }) => streams.resumeExistingStream("chat")),
    );
    source.end();
    for (const stream of resumed) assertEquals(await read(stream), text);
    while (await streams.hasExistingStream("chat") !== "DONE");
  }
});

/** Lets simulated nodes count at the same time. Checks their results for each key. */
async function checkCounts(seed: number): Promise<void> {
  const network = new VirtualNetwork({ seed, latency: 20, loss: 0.1 });
  const random = seededRandom(seed);
  const publishers = new Map<Node, StreamPublisher>();
  const ids = ["a", "b", "c", "d"];
  for (const id of ids) {
    network.machine(id, {
      start: async (machine) => {
        const node = new Node(simulatedParts(machine));
        publishers.set(node, devtsPubSub(node).publisher);
        await node.listen(`virtual://${id}`);
        await node.join(...ids.map((id) => `virtual://${id}`));
      },
    });
  }
  const { clock } = network;
  await clock.passUntil(() =>
    [...publishers.keys()].filter(({ members }) => members.size === 3)
      .length === 4
  );
  const results = Array.from({ length: 10 }, (): number[] => []);
  for (const [key, result] of results.entries()) {
    for (const publisher of [...publishers.values(), ...publishers.values()]) {
      clock.after(random() * 100, async () => {
        result.push(await publisher.incr(`${key}`));
      });
    }
  }
  const time = await clock.passUntil(() =>
    results.every(({ length }) => length === 8)
  );
  for (const result of results) {
    assertEquals([Math.min(...result), new Set(result).size], [1, 8]);
    // After 5 s a question is repeated, and may count twice.
    if (time < 5_000) assertEquals(Math.max(...result), 8);
  }
}

testSeeds(
  "incr() returns 1 on one node, if all call it at the same time",
  5,
  checkCounts,
);

Deno.test("incr() returns 1 on one node, if a link stalls until questions are repeated", () =>
  checkCounts(798867585));

Deno.test("one node produces a stream that all ask for at the same time", async () => {
  const all = await servers(memory(), "c", "a", "e", "b", "d");
  try {
    const source = new Source();
    const streams = await Promise.all(
      all.map(({ streams }) => streams.resumableStream("chat", source.make)),
    );
    assertEquals(source.begun, 1);
    source.write("Hello");
    source.end();
    for (const stream of streams) assertEquals(await read(stream), "Hello");
  } finally {
    for (const { node } of all) await node.close();
  }
});

Deno.test("the stream of a node that has failed can begin again", async () => {
  const transport = memory();
  const [a, b, c] = await servers(transport, "a", "b", "c");
  await using one = a!;
  await using two = b!;
  await using three = c!;
  const source = new Source();
  await three.streams.resumableStream("chat", source.make);
  source.write("Hello");
  const copy = await one.streams.resumeExistingStream("chat");
  assertEquals(await read(copy, 5), "Hello");

  await three.node.close();
  assertEquals(await read(copy), ""); // it ends, as nobody has it any more
  assertEquals(await one.streams.resumeExistingStream("chat"), undefined);

  const next = new Source();
  await two.streams.resumableStream("chat", next.make);
  next.write("Hello again");
  const second = await one.streams.resumableStream("chat", next.make);
  next.end();
  assertEquals(await read(second), "Hello again");
  assertEquals([source.begun, next.begun], [1, 1]);
});

Deno.test("devtsPubSub() sends long texts, and stops when the reader has left", async () => {
  const [a, b] = await servers(memory(), "a", "b");
  await using one = a!;
  await using two = b!;
  const source = new Source();
  await one.streams.createNewResumableStream("book", source.make);
  const text = "a𝄞".repeat(700_000); // more than a message may contain
  source.write(text);
  const stream = await two.streams.resumeExistingStream("book", 1);
  assertEquals(await read(stream, text.length - 1), text.slice(1));
  await stream?.cancel();
  source.write("end");
  source.end();
  while (await two.streams.hasExistingStream("book") !== "DONE");
  assertEquals(one.counters, { abandoned: 0, forgotten: 0 });
});

Deno.test("devtsPubSub() forgets a stream when it expires", async () => {
  const [a, b] = await servers(memory(), "a", "b");
  await using one = a!;
  await using two = b!;
  await one.publisher.set("running", "1", { EX: 0.05 });
  await one.publisher.set("finished", "DONE", { EX: 0.05 });
  for (const key of ["running", "finished"]) {
    while (await two.publisher.get(key) !== null);
    assertEquals(await two.publisher.incr(key), 1);
  }
  await one.publisher.set("kept", "DONE");
  await assertRejects(() => two.publisher.incr("kept"), Error, "integer");
});

Deno.test("publisher and subscriber can be used as clients of Redis are", async () => {
  await using node = createNode({ cluster: "test", logger: silent });
  const { publisher, subscriber } = devtsPubSub(node);
  await Promise.all([publisher.connect(), subscriber.connect()]);
  const texts: string[] = [];
  await subscriber.subscribe("chat", (text) => void texts.push(text));
  await publisher.publish("chat", "Hello");
  await subscriber.unsubscribe("chat");
  await publisher.publish("chat", "Is anybody there?");
  assertEquals(texts, ["Hello"]);
});

Deno.test("devtsPubSub() reports errors that the library would not handle", async () => {
  await using node = createNode({ cluster: "test", logger: silent });
  const { publisher, subscriber } = devtsPubSub(node);
  const { promise, resolve } = Promise.withResolvers<string>();
  const messages: string[] = [];
  node.onSystem("error", ({ message }) => {
    if (messages.push(message) === 2) resolve(messages.join("\n"));
  });
  await subscriber.subscribe("chat", () => {
    throw new Error("no disk");
  });
  await publisher.publish("chat", "Hello");
  await publisher.set("x".repeat(2_000), "DONE");
  const reported = await promise;
  assertStringIncludes(reported, "a subscriber failed: no disk");
  assertStringIncludes(reported, "other nodes do not see the end of");
});

Deno.test("devtsPubSub() needs no answer of nodes that do not use it", async () => {
  const transport = memory();
  const options = { cluster: "test", transport, logger: silent };
  await using other = createNode(options);
  await using node = createNode(options);
  const { publisher } = devtsPubSub(node);
  await node.join(await other.listen("memory://other"));
  assertEquals(await publisher.get("chat"), null);
  assertEquals(await publisher.incr("chat"), 1);
});

Deno.test("publish() drops messages to more than 10,000 channels, until some are idle", async () => {
  const network = new VirtualNetwork({ seed: 1 });
  const adapters: StreamPubSub[] = [];
  network.machine("a", {
    start: (machine) => {
      adapters.push(devtsPubSub(new Node(simulatedParts(machine))));
    },
  });
  const [adapter] = adapters;
  assert(adapter);
  const { publisher, counters } = adapter;
  for (let i = 0; i <= 10_000; i++) await publisher.publish(`${i}`, "Hello");
  assertEquals(counters.abandoned, 1);
  await network.clock.pass(10_001);
  await publisher.publish("later", "Hello");
  assertEquals(counters.abandoned, 1);
});
