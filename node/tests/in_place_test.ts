/** Nodes over TCP, which encode and decode events in shared buffers. */
import {
  contract,
  createNode,
  type Logger,
  type Node,
  type NodeOptions,
} from "@devts/devts";
import type { Codec } from "@devts/protocol";
import { msgpackr } from "@devts/protocol/msgpackr";
import { seededRandom } from "@devts/routing/testing";
import { assert, assertEquals } from "@std/assert";
import { eventually, turn } from "./_support.ts";

interface Events {
  nobody(): void;
  bytes(bytes: Uint8Array): void;
  sample(sample: Sample): void;
  flat(fields: { id: number; text: string }): void;
  blob(size: number): Uint8Array;
  samples(count: number): Promise<Sample[]>;
}

/** An event with byte fields at every depth. */
interface Sample {
  readonly number: number;
  readonly bytes: Uint8Array;
  readonly parts: readonly {
    readonly text: string;
    readonly bytes: Uint8Array;
  }[];
}

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Creates nodes on loopback that have all joined each other. */
class Cluster implements AsyncDisposable {
  readonly nodes: readonly Node<Events>[];

  private constructor(nodes: readonly Node<Events>[]) {
    this.nodes = nodes;
  }

  static async open(...ids: string[]): Promise<Cluster> {
    const nodes = ids.map((id) =>
      createNode<Events>({
        cluster: "in-place",
        id,
        logger: silent,
        slowLink: "wait", // a busy machine drops no events
      })
    );
    const cluster = new Cluster(nodes);
    const addresses: string[] = [];
    for (const node of nodes) {
      addresses.push(await node.listen("tcp://127.0.0.1:0"));
      await node.join(...addresses.slice(0, -1));
    }
    await eventually(() =>
      nodes.every(({ members }) => members.size === ids.length - 1)
    );
    return cluster;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.close()));
  }
}

/** Returns bytes that depend on their sample and position, so that mixed bytes are found. */
function pattern(number: number, size: number): Uint8Array {
  const bytes = new Uint8Array(size);
  for (let at = 0; at < size; at++) bytes[at] = number * 31 + at * 7;
  return bytes;
}

/** Returns a sample with a given size, which depends only on its number. */
function sample(number: number, size: number): Sample {
  return {
    number,
    bytes: pattern(number, size),
    parts: [1, 2].map((part) => ({
      text: `part ${part}`,
      bytes: pattern(number + part, size >>> part),
    })),
  };
}

function isPattern(bytes: Uint8Array, number: number, size: number): boolean {
  return bytes.length === size &&
    bytes.every((byte, at) => byte === ((number * 31 + at * 7) & 0xff));
}

function isSample(value: Sample, number: number, size: number): boolean {
  return value.number === number && isPattern(value.bytes, number, size) &&
    value.parts.every(({ bytes }, i) =>
      isPattern(bytes, number + i + 1, size >>> (i + 1))
    );
}

/** Overwrites every byte field of a sample. */
function spoil({ bytes, parts }: Sample): void {
  for (const field of [bytes, ...parts.map(({ bytes }) => bytes)]) {
    field.fill(0xee);
  }
}

/**
 * Sizes of events: for small and large batches, for one event per batch, and above the read
 * buffer.
 */
function sizes(count: number): number[] {
  const random = seededRandom(3);
  return Array.from({ length: count }, (_, i) => {
    const most = i % 50 === 49 ? 300_000 : i % 7 === 6 ? 20_000 : 400;
    return Math.floor(random() * most);
  });
}

/** Waits until each node knows the handlers of the others, which arrive before any reply. */
async function toldAll(nodes: readonly Node<Events>[]): Promise<void> {
  const asked = nodes.flatMap((node) =>
    nodes.map(({ id }) => node.request(id, "nobody"))
  );
  await Promise.allSettled(asked);
}

Deno.test("Node never overwrites byte fields of received events, in batches of any size", async () => {
  await using cluster = await Cluster.open("ada", "bob");
  const [ada, bob] = cluster.nodes;
  assert(ada && bob);
  const all = sizes(600);
  const kept: { value: Uint8Array | Sample; number: number }[] = [];
  let flat = 0;
  bob.on("bytes", (value) => {
    kept.push({ value, number: kept.length });
  });
  bob.on("sample", (value) => {
    kept.push({ value, number: kept.length });
  });
  bob.on("flat", ({ id, text }) => {
    assertEquals(text, `text ${id}`);
    flat++;
  });
  for (const [number, size] of all.entries()) {
    const phase = number % 150;
    // Large batches without byte fields, so that the node reads more of them in place.
    if (phase === 0 || phase === 120) {
      for (let id = 0; id < 3_000; id++) {
        await ada.emit("flat", { id, text: `text ${id}` });
      }
    }
    const sent = number % 3 === 0
      ? ada.emit("bytes", pattern(number, size))
      : ada.send("bob", "sample", sample(number, size));
    // First one event per batch, then many, then full batches.
    if (phase < 60) await eventually(() => kept.length > number);
    if (phase < 120) await sent;
  }
  await eventually(() => kept.length === all.length);
  assertEquals(flat, 4 * 2 * 3_000);
  for (const { value, number } of kept) {
    const size = all[number] ?? 0;
    assert(
      value instanceof Uint8Array
        ? isPattern(value, number, size)
        : isSample(value, number, size),
      `event ${number} has changed`,
    );
  }
});

Deno.test("Node never overwrites bytes that codecs of the program return", async (t) => {
  const raw: Codec = {
    name: "raw",
    encode: (value) => value instanceof Uint8Array ? value : new Uint8Array(),
    decode: (bytes) => bytes,
  };
  const cases: Record<string, Partial<NodeOptions>> = {
    "of the contract": { contract: contract({ bytes: { codec: raw } }) },
    "of the node": { codec: { ...msgpackr() } },
  };
  for (const [which, changed] of Object.entries(cases)) {
    await t.step(which, async () => {
      const options = { cluster: "in-place", logger: silent, ...changed };
      await using ada = createNode(options);
      await using bob = createNode(options);
      const kept: unknown[] = [];
      bob.on("bytes", (bytes) => void kept.push(bytes));
      await ada.join(await bob.listen("tcp://127.0.0.1:0"));
      await ada.ready({ handles: ["bytes"] });
      for (let number = 0; number < 50; number++) {
        await ada.emit("bytes", pattern(number, 20_000));
      }
      await eventually(() => kept.length === 50);
      for (const [number, bytes] of kept.entries()) {
        assert(
          bytes instanceof Uint8Array && isPattern(bytes, number, 20_000),
          `event ${number} has changed`,
        );
      }
    });
  }
});

Deno.test("Node never overwrites byte fields of replies", async () => {
  await using cluster = await Cluster.open("ada", "bob");
  const [ada, bob] = cluster.nodes;
  assert(ada && bob);
  bob.on("blob", (size) => pattern(size, size));
  bob.on("samples", async (count) => {
    await turn();
    return Array.from({ length: count }, (_, i) => sample(i, 50 * i));
  });
  const all = sizes(300).filter((size) => size < 100_000);
  for (let round = 0; round < 3; round++) {
    const blobs = all.map((size) => ada.request("bob", "blob", size));
    const samples = all.slice(0, 40).map((_, i) =>
      ada.request("bob", "samples", i)
    );
    const [gotBlobs, gotSamples] = await Promise.all([
      Promise.all(blobs),
      Promise.all(samples),
    ]);
    for (const [i, size] of all.entries()) {
      assert(isPattern(gotBlobs[i] ?? new Uint8Array(1), size, size));
    }
    for (const [count, list] of gotSamples.entries()) {
      assertEquals(list.length, count);
      for (const [i, one] of list.entries()) {
        assert(isSample(one, i, 50 * i), `sample ${i} of ${count} has changed`);
      }
    }
  }
});

Deno.test("Handlers can write to received data without changing that of other nodes", async () => {
  await using cluster = await Cluster.open("ada", "bob", "cyd");
  const { nodes } = cluster;
  const [ada] = nodes;
  assert(ada);
  const all = sizes(300).map((size, i) => i % 100 > 60 ? size + 40_000 : size);
  const seen = nodes.map(() => 0);
  for (const [index, node] of nodes.entries()) {
    const arrived = (whole: boolean): void => {
      const number = seen[index] ?? 0;
      assert(whole, `event ${number} arrived changed at "${node.id}"`);
      seen[index] = number + 1;
    };
    node.on("bytes", (bytes) => {
      const number = seen[index] ?? 0;
      arrived(isPattern(bytes, number, all[number] ?? 0));
      bytes.fill(0xee);
    });
    node.on("sample", (value) => {
      const number = seen[index] ?? 0;
      arrived(isSample(value, number, all[number] ?? 0));
      spoil(value);
    });
  }
  await toldAll(nodes);
  for (const [number, size] of all.entries()) {
    const options = { self: true };
    const bytes = pattern(number, size);
    const value = sample(number, size);
    const sent = number % 2 === 0
      ? ada.emit("bytes", bytes, options)
      : ada.emit("sample", value, options);
    // First one event per batch, then several, then enough for backpressure.
    if (number % 100 < 10) await turn();
    if (number % 100 < 50 || number % 100 === 99) await sent;
    // The sender may change the data after the call.
    assert(isPattern(bytes, number, size) && isSample(value, number, size));
  }
  await eventually(() => seen.every((count) => count === all.length));
  for (const { counters } of nodes) assertEquals(counters.handlerErrors, 0);
});

Deno.test("Events for one node and for all, in turn, arrive in order", async () => {
  await using cluster = await Cluster.open("ada", "bob", "cyd", "dan");
  const [ada, ...others] = cluster.nodes;
  assert(ada);
  const expected = new Map(others.map(({ id }) => [id, [] as number[]]));
  const arrived = new Map(others.map(({ id }) => [id, [] as number[]]));
  for (const node of others) {
    node.on("sample", ({ number, bytes }) => {
      assert(isPattern(bytes, number, bytes.length));
      arrived.get(node.id)?.push(number);
    });
  }
  await toldAll(cluster.nodes);
  const random = seededRandom(5);
  for (let number = 0; number < 3_000; number++) {
    const size = Math.floor(random() * (number % 40 === 0 ? 90_000 : 100));
    const [one] = others.slice(Math.floor(random() * others.length));
    assert(one);
    const toAll = random() < 0.5;
    const sent = toAll
      ? ada.emit("sample", sample(number, size))
      : ada.send(one.id, "sample", sample(number, size));
    for (const { id } of toAll ? others : [one]) expected.get(id)?.push(number);
    if (random() < 0.1) await sent;
    if (random() < 0.01) await turn();
  }
  const count = [...expected.values()].flat().length;
  await eventually(() => [...arrived.values()].flat().length >= count);
  assertEquals(arrived, expected);
});

Deno.test("An awaited Node.emit() in a loop does not block the event loop", async () => {
  await using cluster = await Cluster.open("ada", "bob");
  const [ada, bob] = cluster.nodes;
  assert(ada && bob);
  let received = 0;
  bob.on("bytes", () => {
    received++;
  });
  await toldAll(cluster.nodes);
  let turns = 0;
  let over = false;
  const counting = (async () => {
    for (; !over; turns++) await turn();
  })();
  // The count is an upper limit: how many batches fit into a turn depends on the machine.
  let count = 0;
  for (; turns < 15 && count < 100_000; count++) {
    await ada.emit("bytes", new Uint8Array(1_024));
  }
  over = true;
  await counting;
  assert(turns >= 15, `${turns} turns`);
  await eventually(() => received === count);
});

Deno.test("A node runs timers and reads its links while a program awaits each of many events", async () => {
  await using cluster = await Cluster.open("ada", "bob");
  const [ada, bob] = cluster.nodes;
  assert(ada && bob);
  let heard = 0;
  ada.on("flat", () => {
    heard++;
  });
  bob.on("bytes", () => {});
  await toldAll(cluster.nodes);
  const timer = setInterval(() => bob.emit("flat", { id: 0, text: "" }), 1);
  // Nobody handles the first events. Between the others, the program computes for a moment.
  // The counts are upper limits: a node should read its links after about 100 ms.
  for (const [count, computing] of [[10_000_000, 0], [10_000, 0.1]] as const) {
    heard = 0;
    for (let i = 0; i < count && heard === 0; i++) {
      const end = performance.now() + computing;
      while (performance.now() < end);
      if (computing === 0) await ada.emit("nobody");
      else await ada.emit("bytes", new Uint8Array(8));
    }
    assert(heard > 0, `heard nothing during ${count} events`);
  }
  clearInterval(timer);
});

/** Sends 200 events of 20,000 bytes, and returns the bytes that a handler with `reuseBytes` got. */
async function reusedBytes(
  ada: Node<Events>,
  bob: Node<Events>,
): Promise<readonly Uint8Array[]> {
  const all: Uint8Array[] = [];
  bob.on("bytes", (bytes) => {
    assert(isPattern(bytes, all.length, 20_000));
    all.push(bytes);
  }, { reuseBytes: true });
  await toldAll([ada, bob]);
  for (let number = 0; number < 200; number++) {
    await ada.emit("bytes", pattern(number, 20_000));
    // Events that pile up form batches, whose sizes and buffers depend on scheduling.
    await eventually(() => all.length > number);
  }
  return all;
}

Deno.test("Node reads new events into the memory of bytes that handlers with `reuseBytes` got", async () => {
  await using cluster = await Cluster.open("ada", "bob");
  const [ada, bob] = cluster.nodes;
  assert(ada && bob);
  const all = await reusedBytes(ada, bob);
  const buffers = new Set(all.map(({ buffer }) => buffer));
  assert(buffers.size < 20, `${buffers.size} buffers for 200 events`);
});

Deno.test("`reuseBytes` of a handler does not change the bytes that others keep", async (t) => {
  const kept: Uint8Array[] = [];
  const keep = (data: unknown): void => {
    if (data instanceof Uint8Array) kept.push(data);
  };
  const keeping: Record<string, (node: Node<Events>) => void> = {
    "another handler": (node) => node.on("bytes", keep),
    "a handler for a pattern": (node) => node.on("*", keep),
    "an observer": (node) => node.observe("bytes", keep),
    "middleware": () => {},
  };
  for (const [what, prepare] of Object.entries(keeping)) {
    await t.step(what, async () => {
      kept.length = 0;
      const options = { cluster: "in-place", logger: silent };
      await using ada = createNode<Events>(options);
      await using bob = createNode<Events>({
        ...options,
        middleware: what !== "middleware" ? [] : [{
          handle({ data }, next) {
            keep(data);
            return next();
          },
        }],
      });
      prepare(bob);
      await ada.join(await bob.listen("tcp://127.0.0.1:0"));
      await reusedBytes(ada, bob);
      await eventually(() => kept.length === 200);
      for (const [number, bytes] of kept.entries()) {
        assert(isPattern(bytes, number, 20_000), `event ${number} has changed`);
      }
    });
  }
});
