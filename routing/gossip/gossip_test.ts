import { assert, assertEquals, assertThrows } from "@std/assert";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { Writer } from "../common/bytes.ts";
import { BEACONS, I_HAVE, writeBroadcastId } from "./packets.ts";
import { gossipRouter } from "./gossip.ts";
import {
  graph,
  seededRandom,
  testRouter,
  VirtualNetwork,
  type VirtualNode,
} from "../testing.ts";
import type { NodeId, Router, WithCounters } from "../types.ts";

testRouter("gossipRouter()", gossipRouter());
testRouter("gossipRouter()", gossipRouter(), { topology: "line" });
testRouter("gossipRouter()", gossipRouter(), { topology: "ring" });
testRouter("gossipRouter()", gossipRouter(), { topology: "changing" });

/** Adds nodes that know some others as members, and are linked by their routers. */
function cluster(count: number, seed: number): VirtualNetwork {
  const network = new VirtualNetwork({
    seed,
    latency: 10,
    jitter: 5,
    outbox: 100_000,
  });
  const router = gossipRouter();
  for (let i = 0; i < count; i++) network.add(`n${i}`, { router });
  const random = seededRandom(seed);
  for (const node of network.nodes) {
    for (let i = 0; i < 40; i++) {
      const other = network.node(`n${Math.floor(random() * count)}`);
      if (other === node) continue;
      node.router.member({ type: "join", member: other.self });
    }
  }
  network.clock.tick(10_000);
  return network;
}

/** Returns the running nodes that can be reached from one. */
function reachable(network: VirtualNetwork, start: NodeId): Set<NodeId> {
  const reached = new Set([start]);
  for (const id of reached) {
    for (const other of network.node(id).neighbours) {
      if (network.node(other).running) reached.add(other);
    }
  }
  return reached;
}

function payloads(network: VirtualNetwork): { count: number } {
  const seen = { count: 0 };
  network.tap((_from, _to, _packet, lane) => {
    if (lane === "data") seen.count++;
  });
  return seen;
}

Deno.test("gossipRouter() sends at most 1.1 payloads per node for a broadcast among 200 nodes", () => {
  const network = cluster(200, 1);
  const random = seededRandom(1);
  const any = (): VirtualNode => network.node(`n${Math.floor(random() * 200)}`);
  for (let i = 0; i < 10; i++) {
    any().send("all", new Uint8Array([i]));
    network.clock.tick(500);
  }
  const sent = payloads(network);
  for (let i = 10; i < 30; i++) {
    any().send("all", new Uint8Array([i]));
    network.clock.tick(500);
  }
  const delivered = network.nodes.map((node) => node.delivered.length);
  assertEquals(delivered.reduce((sum, n) => sum + n), 30 * 199);
  assert(sent.count <= 20 * 1.1 * 200, `${sent.count / 20} for a broadcast`);
  const degrees = network.nodes.map(({ neighbours }) => neighbours.length);
  const mean = degrees.reduce((sum, n) => sum + n) / 200;
  assert(mean <= 6 && Math.max(...degrees) <= 8, `${mean}, ${degrees}`);
});

for (const how of ["silence", "links"] as const) {
  testSeeds(
    `gossipRouter() reaches all connected nodes right after 30 % have crashed: ${how}`,
    1,
    (seed) => {
      const network = cluster(200, seed);
      for (let i = 0; i < 10; i++) {
        network.node(`n${i * 7}`).send("all", new Uint8Array([i]));
        network.clock.tick(500);
      }
      const random = seededRandom(seed);
      const survivors = network.nodes.filter(() => random() >= 0.3);
      for (const node of [...network.nodes]) {
        if (!survivors.includes(node)) node.crash(how);
      }
      // The crashes can cut off a few nodes.
      const sender = survivors.find(({ id }) =>
        reachable(network, id).size > 0.9 * survivors.length
      );
      assert(sender, "the crashes have split the cluster");
      const connected = reachable(network, sender.id);
      sender.send("all", new Uint8Array([99]));
      network.clock.tick(5000);
      for (const { id, delivered } of network.nodes) {
        if (id === sender.id || !connected.has(id)) continue;
        const last = delivered.filter(({ payload }) => payload[0] === 99);
        assertEquals(last.length, 1, `seed ${seed}: ${id}`);
      }
    },
  );
}

Deno.test("gossipRouter() keeps a link whose pings take longer than their interval", () => {
  const network = linked([["a", "b"]]);
  network.shape({ latency: 4000 });
  network.clock.tick(120_000);
  assertEquals(network.node("a").neighbours, ["b"]);
  network.cut("a", "b", "silence");
  network.clock.tick(30_000);
  assertEquals(network.node("a").neighbours, []);
});

// -- Unicasts --

function counter(network: VirtualNetwork, id: NodeId, name: string): number {
  const { counters }: Partial<WithCounters> & Router = network.node(id).router;
  return counters?.[name] ?? NaN;
}

/** Adds nodes with links between those that are named next to each other. */
function linked(
  links: readonly (readonly [NodeId, NodeId])[],
): VirtualNetwork {
  const network = new VirtualNetwork({ outbox: 1_000_000 });
  for (const id of new Set(links.flat())) {
    network.add(id, { router: gossipRouter() });
  }
  for (const [a, b] of links) network.connect(a, b);
  network.clock.tick(500);
  return network;
}

Deno.test("gossipRouter() sends unicasts on the route by which their recipient was heard", () => {
  const network = linked(
    graph("line", ["a", "b", "c", "d", "e"], seededRandom(1)),
  );
  const sent = payloads(network);
  for (let i = 0; i < 10; i++) {
    network.node("a").send(["e"], new Uint8Array([i]));
  }
  network.clock.tick(1000);
  assertEquals(network.node("e").delivered.length, 10);
  assertEquals(sent.count, 4 * 10);
  assertEquals(counter(network, "a", "searches"), 0);
});

Deno.test("gossipRouter() searches for another route when a link has ended, and then sends the waiting packets", () => {
  const network = linked([
    ["a", "b"],
    ["b", "d"],
    ["a", "c"],
    ["c", "e"],
    ["e", "d"],
  ]);
  network.cut("a", "b", "links");
  network.cut("b", "d", "links");
  network.clock.tick(10);
  for (let i = 0; i < 10; i++) {
    network.node("a").send(["d"], new Uint8Array([i]));
  }
  network.clock.tick(1000);
  assertEquals(
    network.node("d").delivered.map(({ payload }) => payload[0]),
    Array.from({ length: 10 }, (_, i) => i),
  );
  assertEquals(counter(network, "a", "searches"), 1);
  assertEquals(network.node("a").undelivered, []);
});

Deno.test("gossipRouter() finds other routes to many nodes at the same time", () => {
  const line = Array.from({ length: 20 }, (_, i) => `n${i}`);
  const network = linked([
    ["a", "b"],
    ["b", "n0"],
    ...graph("line", line, seededRandom(1)),
    ["a", "c"],
    ["c", "d"],
    ["d", "n0"],
  ]);
  network.cut("a", "b", "links");
  network.clock.tick(10);
  network.node("a").send(line, new Uint8Array([1]));
  network.clock.tick(1000);
  const without = line.filter((id) => network.node(id).delivered.length !== 1);
  assertEquals(without, []);
  assertEquals(network.node("a").undelivered, []);
});

Deno.test("gossipRouter() ends searches for nodes that it has forgotten", () => {
  const network = linked([["a", "b"], ["b", "e"], ["a", "c"], ["c", "e"]]);
  const { router } = network.node("a");
  for (let i = 0; i < 10; i++) {
    const node = network.add(`n${i}`, { router: gossipRouter() });
    network.connect("b", node.id);
    network.clock.tick(500);
    node.crash("links");
    network.clock.tick(10);
    network.node("a").send([node.id], new Uint8Array([1]));
    // The router forgets the node before the neighbour reports the dropped packet.
    router.member({ type: "leave", member: node.self, reason: "failed" });
    network.clock.tick(5000);
  }
  assertEquals(counter(network, "a", "unfound"), 10);
  network.cut("a", "b", "links");
  network.clock.tick(10);
  network.node("a").send(["e"], new Uint8Array([1]));
  network.clock.tick(1000);
  assertEquals(network.node("e").delivered.length, 1);
});

Deno.test("gossipRouter() finds another route for acknowledgements when a link has ended", () => {
  for (const [one = "", other = ""] of [["c", "d"], ["d", "a"]]) {
    const network = new VirtualNetwork({ latency: 10 });
    for (const id of "abcd") network.add(id, { router: gossipRouter() });
    for (const [a = "", b = ""] of ["ab", "bc", "cd", "da"]) {
      network.connect(a, b);
    }
    // Packets from "a" to "c" pass "b", and those back pass "d".
    network.shape({ latency: 100 }, { from: "b", to: "c" });
    network.shape({ latency: 100 }, { from: "d", to: "a" });
    // The next beacons follow after more than 5 s.
    network.clock.tick(35_000);
    network.disconnect(one, other);
    network.clock.tick(200);
    network.node("a").send(["c"], new Uint8Array([1]));
    network.clock.tick(10_000);
    assertEquals(network.node("c").delivered.length, 1);
    assertEquals(network.node("a").undelivered, [], `${one} and ${other}`);
  }
});

Deno.test("gossipRouter() reports packets for which no search finds a route", () => {
  const network = linked(graph("line", ["a", "b", "c", "d"], seededRandom(1)));
  network.cut("c", "d", "links");
  network.clock.tick(10);
  network.node("a").send(["d"], new Uint8Array([1]));
  network.clock.tick(10);
  network.node("a").send(["d"], new Uint8Array([2]));
  network.clock.tick(5000);
  const { undelivered } = network.node("a");
  assertEquals(
    undelivered.map(({ to, head, lastHop }) => [to, head[0], lastHop]),
    [["d", 1, "c"], ["d", 2, "c"]],
  );
  assertEquals([...network.node("a").router.nodes].sort(), ["b", "c"]);
});

// -- Bad input --

Deno.test("gossipRouter() limits its tables when 100,000 nodes are announced", () => {
  const network = linked(graph("line", ["a", "b", "c"], seededRandom(1)));
  const { router } = network.node("a");
  for (let i = 0; i < 800; i++) {
    const writer = new Writer().u8(BEACONS).u8(128);
    for (let j = 0; j < 128; j++) writer.string(`${i * 128 + j}`).u53(1).u32(0);
    router.receive("b", writer.take(), "control");
  }
  network.clock.tick(1000);
  assert(router.nodes.size <= 1024, `${router.nodes.size} nodes`);
  assert(counter(network, "a", "unknown") > 100_000);
  network.clock.tick(160_000);
  assertEquals([...router.nodes].sort(), ["b", "c"]);
});

Deno.test("gossipRouter() limits the announced broadcasts that it waits for", () => {
  const network = linked(graph("line", ["a", "b", "c"], seededRandom(1)));
  const { router } = network.node("a");
  for (let i = 1; i <= 100_000; i++) {
    const writer = new Writer().u8(I_HAVE).u8(1);
    writeBroadcastId(writer, {
      origin: "c",
      epoch: 1,
      lane: "data",
      number: i,
    });
    router.receive("b", writer.take(), "control");
  }
  network.clock.tick(10_000);
  assert(counter(network, "a", "unfetched") >= 99_000);
  assert(counter(network, "a", "grafts") <= 1024);
  network.node("c").send("all", new Uint8Array([1]));
  network.clock.tick(1000);
  assertEquals(network.node("a").delivered.length, 1);
});

Deno.test("gossipRouter() exceeds the beacon numbers that others send in its name", () => {
  const network = linked(graph("line", ["a", "b", "c", "d"], seededRandom(1)));
  const beat = new Writer().u8(BEACONS).u8(1).string("d").u53(2 ** 51).u32(0);
  network.node("a").router.receive("b", beat.take(), "control");
  network.clock.tick(200_000);
  for (const { router } of network.nodes) assertEquals(router.nodes.size, 3);
  network.node("a").send(["d"], new Uint8Array([1]));
  network.clock.tick(1000);
  assertEquals(network.node("d").delivered.length, 1);
});

Deno.test("gossipRouter() rejects options that are out of range", () => {
  for (const links of [-1, 33, 1.5, NaN]) {
    assertThrows(
      () => gossipRouter({ links }),
      RangeError,
      `links of ${links}`,
    );
  }
});
