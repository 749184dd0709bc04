import { assert, assertEquals } from "@std/assert";
import {
  alive,
  Bench,
  cluster,
  dead,
  INCARNATION,
  left,
  peer,
  start,
  suspect,
  WANTED,
} from "./_swim_bench.ts";
import { EncodedUpdate, GOSSIP, PING, SYNC, type Update } from "./swim_wire.ts";
import { nextEpoch, nextIncarnation } from "../incarnation.ts";
import { peerRouter } from "../peer.ts";
import { swim } from "./swim.ts";
import type { VirtualNetwork } from "../testing.ts";
import type { NodeId, Peer } from "../types.ts";

/** Returns nodes that do not exist. */
function madeUp(count: number, round = 0): Peer[] {
  return Array.from({ length: count }, (_, i) => peer(`x${round}-${i}`));
}

/** Reports nodes without a route. */
function reportAll(bench: Bench, by: NodeId, peers: readonly Peer[]): void {
  for (const { id } of peers) bench.unreachable.add(id);
  bench.report(by, ...peers.map(alive));
}

// -- Candidates --

Deno.test("swim() adds a reported node once there is a route to it", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  reportAll(bench, "a", [peer("x")]);
  bench.pass(30_000, "a", "b", "c");
  assertEquals([bench.take(), bench.candidates], [[], ["x"]]);
  bench.unreachable.delete("x");
  bench.pass(200, "a", "b", "c");
  assertEquals([bench.take(), bench.candidates], [["join x"], []]);
});

Deno.test("swim() does not report candidates to others", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  reportAll(bench, "a", [peer("x")]);
  reportAll(bench, "b", [peer("x")]);
  for (const id of ["a", "b", "c", "d"]) bench.sync(id, [], 0, WANTED);
  bench.pass(40_000, "a", "b", "c", "d");
  const announced = bench.sent().flatMap(({ updates }) =>
    updates.map(({ id }) => id)
  );
  assert(!announced.includes("x"));
  bench.linked(peer("x"));
  bench.pass(200, "a", "b", "c", "d");
  assert(
    bench.sent().some(({ updates }) => updates.some(({ id }) => id === "x")),
  );
});

Deno.test("swim() dials a reported node if a route needs a link", () => {
  const bench = new Bench({}, true);
  bench.settle("a");
  reportAll(bench, "a", [peer("x")]);
  bench.pass(20, "a");
  assertEquals(bench.requestedLinks, [peer("x")]);
  assertEquals(bench.take(), []);
  bench.linked(peer("x"));
  assertEquals([bench.take(), bench.candidates], [["join x"], []]);
});

Deno.test("swim() lets the node with the smaller id dial first", () => {
  const bench = new Bench({}, true);
  bench.settle("z");
  reportAll(bench, "z", [peer("b")]);
  bench.pass(490, "z");
  assertEquals(bench.requestedLinks, []);
  bench.pass(400, "z");
  assertEquals(bench.requestedLinks, [peer("b")]);
});

Deno.test("swim() adds an unreachable node that three members report", () => {
  const bench = new Bench({}, true);
  const others = ["a", "b", "c", "d"];
  bench.settle(...others);
  reportAll(bench, "a", [peer("x")]);
  reportAll(bench, "a", [peer("x")]);
  reportAll(bench, "b", [peer("x")]);
  bench.pass(20, ...others);
  bench.refused("x");
  bench.pass(5000, ...others);
  assertEquals(bench.take(), []);
  reportAll(bench, "c", [peer("x")]);
  bench.pass(30_000, ...others);
  assertEquals(bench.take()[0], "join x");
  // This node has no route to it, so it does not report it.
  bench.sync("d", [], 0, WANTED);
  assert(
    !bench.sent(SYNC).some(({ updates }) =>
      updates.some(({ id }) => id === "x")
    ),
  );
});

Deno.test("swim() adds an unreachable node that its only member reports", () => {
  const bench = new Bench({}, true);
  bench.settle("a");
  reportAll(bench, "a", [peer("x")]);
  bench.pass(20, "a");
  bench.refused("x");
  bench.pass(200, "a");
  assertEquals(bench.take(), ["join x"]);
});

Deno.test("swim() dials another reported address if the first one fails", () => {
  const bench = new Bench({}, true);
  bench.settle("a", "b", "c", "d");
  reportAll(bench, "a", [{
    ...peer("x", nextIncarnation(INCARNATION)),
    addresses: ["virtual://trap"],
  }]);
  reportAll(bench, "b", [peer("x")]);
  bench.pass(20, "a", "b", "c", "d");
  bench.refused("x");
  bench.pass(3000, "a", "b", "c", "d");
  assertEquals(bench.requestedLinks.map(({ addresses: [first] }) => first), [
    "virtual://trap",
    "virtual://x",
  ]);
});

Deno.test("swim() replaces a member that restarted at a reported address once it linked", () => {
  const bench = new Bench({}, true);
  bench.settle("a", "b", "c");
  bench.down("c");
  const later = {
    ...peer("c", nextEpoch(INCARNATION)),
    addresses: ["virtual://elsewhere"],
  };
  bench.report("a", alive(later));
  bench.pass(860, "a", "b");
  assertEquals(bench.requestedLinks, [later]);
  assertEquals(bench.take(), []);
  bench.linked(later);
  assertEquals(bench.take(), ["leave c restarted", "join c"]);
});

Deno.test("swim() does not let others change the addresses of a member", () => {
  const bench = new Bench();
  bench.settle("a", "b");
  const announced = {
    ...peer("b", nextIncarnation(INCARNATION)),
    addresses: ["virtual://trap"],
  };
  bench.report("a", alive(announced));
  assertEquals(bench.membership.members.get("b"), {
    ...announced,
    addresses: ["virtual://b"],
  });
  // It requests the record of b at once.
  const pings = bench.sent(PING).filter(({ to }) => to === "b");
  assertEquals(pings.map(({ number }) => number), [0]);
  bench.report("b", alive({ ...announced, addresses: ["virtual://moved"] }));
  assertEquals(bench.membership.members.get("b")?.addresses, [
    "virtual://moved",
  ]);
});

// -- Limits --

Deno.test("swim() limits the candidates and dials that one member can cause", () => {
  const bench = new Bench({}, true);
  const others = ["a", "b", "c", "d"];
  bench.settle(...others);
  const seconds = 60;
  for (let round = 0; round < 10 * seconds; round++) {
    reportAll(bench, "a", madeUp(20, round));
    bench.pass(100, ...others);
    for (const { id } of bench.requestedLinks.slice(-12)) bench.refused(id);
    assert(bench.candidates.length <= 256, `${bench.candidates.length} wait`);
  }
  assertEquals(bench.take(), []);
  assert(
    bench.requestedLinks.length <= 16 + 5 * seconds,
    `${bench.requestedLinks.length} dials`,
  );
  const { crowded = 0, full } = bench.counters;
  assert(crowded > 11_000, `${crowded} turned away`);
  assertEquals(full, 0);
});

Deno.test("swim() keeps the candidates of an honest member among those of a hundred others", () => {
  const bench = new Bench({}, true);
  const sybils = Array.from({ length: 100 }, (_, i) => `s${i}`);
  bench.settle("honest", ...sybils);
  for (const [at, id] of sybils.entries()) {
    reportAll(bench, id, madeUp(100, at));
  }
  assertEquals(bench.candidates.length, 1024);
  reportAll(bench, "honest", [peer("t1"), peer("t2")]);
  for (const [at, id] of sybils.entries()) {
    reportAll(bench, id, madeUp(100, 100 + at));
  }
  assertEquals(bench.candidates.length, 1024);
  assert(["t1", "t2"].every((id) => bench.candidates.includes(id)));
  // Dials of made-up nodes get no answer, so the limit of dials under way applies.
  bench.pass(2_000, "honest", ...sybils);
  assert(
    bench.requestedLinks.length <= 12,
    `${bench.requestedLinks.length} dials`,
  );
});

Deno.test("swim() limits the members that it has no route to", () => {
  const bench = new Bench({}, true);
  bench.settle("a");
  for (let round = 0; round < 100; round++) {
    reportAll(bench, "a", madeUp(20, round));
    bench.pass(1000, "a");
    for (const { id } of bench.requestedLinks.splice(0)) bench.refused(id);
    const { size } = bench.membership.members;
    assert(size <= 1 + 256, `${size} members`);
  }
});

Deno.test("swim() drops candidates that nobody reports any more", () => {
  const bench = new Bench({}, true);
  bench.settle("a", "b", "c", "d");
  reportAll(bench, "a", madeUp(100));
  bench.pass(125_000, "a", "b", "c", "d");
  assertEquals(bench.candidates, []);
  const { length } = bench.requestedLinks;
  bench.pass(60_000, "a", "b", "c", "d");
  assertEquals(bench.requestedLinks.length, length);
});

// -- Honest members --

Deno.test("swim() removes a silent member that reported made-up nodes", () => {
  for (const isDirect of [true, false]) {
    const bench = new Bench({}, isDirect);
    bench.up("m");
    reportAll(bench, "m", madeUp(50));
    bench.unreachable.add("m");
    for (let second = 0; second < 15; second++) {
      bench.pass(1000);
      for (const { id } of bench.requestedLinks.splice(0)) bench.refused(id);
    }
    assert(bench.take().includes("leave m failed"), `direct: ${isDirect}`);
    bench.pass(60_000);
    assertEquals(bench.membership.members.size, 0);
  }
});

Deno.test("swim() detects a silent crash as fast while members report thousands of nodes", () => {
  const calm = cluster(10);
  const quiet = detection(calm, () => {});
  const stormy = cluster(10);
  let round = 0;
  const besieged = detection(stormy, () => {
    // Three members, because together they can confirm made-up nodes.
    for (const by of ["n7", "n8", "n9"]) {
      sendAll(stormy, by, madeUp(100, round % 100).map(alive));
    }
    round++;
  });
  assert(besieged <= quiet + 6_000, `${besieged} ms, without ${quiet} ms`);
  for (const node of stormy.nodes) {
    const shown = [...node.members.keys()].filter((id) => id.startsWith("x"));
    assert(shown.length <= 256, `${node.id} believes in ${shown.length}`);
  }
});

Deno.test("swim() keeps honest members that three hostile ones report as dead", () => {
  const network = cluster(12);
  const hostile = ["n9", "n10", "n11"];
  for (let second = 0; second < 60; second++) {
    for (const { id, self } of network.nodes) {
      if (hostile.includes(id)) continue;
      const { incarnation } = self;
      const lies = [
        dead(id, incarnation),
        left(id, incarnation),
        suspect(id, hostile, incarnation),
        alive({ ...self, addresses: ["virtual://trap"] }),
      ];
      for (const by of hostile) sendAll(network, by, lies);
    }
    network.clock.tick(1000);
  }
  for (const { id, events } of network.nodes) {
    if (hostile.includes(id)) continue;
    assertEquals(events.filter(({ type }) => type === "leave"), []);
  }
});

Deno.test("swim() adds fifty joining nodes while a member reports made-up ones", () => {
  const network = cluster(2);
  const ids = Array.from({ length: 50 }, (_, i) => `j${i}`);
  const options = { router: peerRouter(), membership: swim() };
  for (const id of ids) network.add(id, options);
  for (const id of ids) network.connect(id, "n0");
  let ms = 0;
  const knowAll = () =>
    network.nodes.every(({ members }) =>
      [...members.keys()].filter((id) => !id.startsWith("x")).length === 51
    );
  for (; ms < 10_000 && !knowAll(); ms += 100) {
    sendAll(network, "n1", madeUp(50, ms % 1000).map(alive));
    network.clock.tick(100);
  }
  assert(ms <= 5_000, `${ms} ms`);
});

/**
 * Returns the time in ms until all nodes have removed one whose machine lost its power.
 */
function detection(network: VirtualNetwork, meanwhile: () => void): number {
  for (let i = 0; i < 50; i++) {
    meanwhile();
    network.clock.tick(100);
  }
  network.node("n3").crash("silence");
  let ms = 0;
  const isKnown = () =>
    network.nodes.every(({ id, members }) => id === "n3" || !members.has("n3"));
  for (; ms < 60_000 && !isKnown(); ms += 100) {
    meanwhile();
    network.clock.tick(100);
  }
  return ms;
}

/** Sends updates to all other nodes. */
function sendAll(
  network: VirtualNetwork,
  by: NodeId,
  updates: readonly Update[],
): void {
  const writer = start(GOSSIP);
  for (const each of updates) {
    writer.raw(new EncodedUpdate(each).bytesFor("", () => true));
  }
  const message = writer.take();
  for (const node of network.nodes) {
    if (node.id !== by && node.running) node.membership?.receive(by, message);
  }
}
