import { assert, assertEquals, assertThrows } from "@std/assert";
import { ARE_USUAL_SEEDS, testSeeds } from "../../tests/harness/seeds.ts";
import {
  alive,
  Bench,
  cluster,
  dead,
  HOUR,
  INCARNATION,
  isOneView,
  left,
  LINK_LOST,
  NO_ANSWER,
  NO_ROUTE,
  peer,
  REACHED,
  SETTLED,
  start,
  suspect,
  WANTED,
} from "./_swim_bench.ts";
import {
  ACK,
  ALIVE,
  DEAD,
  encodedAlive,
  EncodedUpdate,
  GOSSIP,
  PING,
  PING_REQ,
  PING_REQ_ACK,
  SUSPECT,
  SYNC,
  SYNC_REQ,
} from "./swim_wire.ts";
import { hopRouter } from "../flood/hop.ts";
import { nextEpoch, nextIncarnation } from "../incarnation.ts";
import { swim } from "./swim.ts";
import { testMembership, VirtualNetwork } from "../testing.ts";
import type { NodeId, Peer } from "../types.ts";

testMembership("swim()", swim());

// -- Options --

Deno.test("swim() rejects options that are out of range", () => {
  assertThrows(() => swim({ interval: 0 }), RangeError, "0 ms");
  assertThrows(() => swim({ interval: NaN }), RangeError, "NaN ms");
  assertThrows(() => swim({ timeout: 1001 }), RangeError, "1001 ms");
  assertThrows(() => swim({ timeout: 0 }), RangeError, "0 ms");
  assertThrows(() => swim({ suspicion: 0.5 }), RangeError, "0.5 intervals");
  assertThrows(() => swim({ maxMembers: 0 }), RangeError, "0 members");
});

Deno.test("swim() takes numbers that came as strings", () => {
  const bench = new Bench(JSON.parse('{"interval":"1000","timeout":"500"}'));
  bench.settle("a", "b", "c");
  bench.until(PING, "a", "b", "c");
  bench.sent();
  bench.pass(510);
  assertEquals(bench.sent(PING_REQ).length, 2);
});

// -- Probes --

Deno.test("swim() pings one member per interval, round-robin", () => {
  const bench = new Bench();
  const ids = ["a", "b", "c", "d", "e"];
  bench.settle(...ids);
  const pings: string[] = [];
  for (let i = 0; i < 10; i++) {
    bench.pass(1000, ...ids);
    const sent = bench.sent(PING);
    assertEquals(sent.length, 1);
    pings.push(...sent.map(({ to }) => to));
  }
  for (const id of ids) {
    assertEquals(pings.filter((to) => to === id).length, 2);
  }
});

Deno.test("swim() asks three helpers after the timeout, and pings again itself", () => {
  const bench = new Bench();
  const ids = ["a", "b", "c", "d", "e"];
  bench.settle(...ids);
  const { to } = bench.until(PING, "a", "b", "c", "d", "e");
  bench.sent();
  bench.pass(490, "b", "c", "d", "e");
  assertEquals(bench.sent(PING_REQ), []);
  bench.pass(20);
  const sent = bench.sent();
  const requests = sent.filter(({ type }) => type === PING_REQ);
  assertEquals(requests.length, 3);
  assertEquals(new Set(requests.map((ask) => ask.to)).size, 3);
  assert(requests.every((ask) => ask.target === to && ask.to !== to));
  assertEquals(
    sent.filter(({ type }) => type === PING).map((ping) => ping.to),
    ["a"],
  );
});

Deno.test("swim() counts every message as a sign of life", () => {
  const bench = new Bench();
  bench.settle("a", "b");
  for (let i = 0; i < 60; i++) {
    bench.pass(400);
    for (const id of ["a", "b"]) bench.membership.heard(id);
  }
  assertEquals([bench.sent(PING_REQ), bench.take()], [[], []]);
});

Deno.test("swim() keeps a member that one helper reaches", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  for (let i = 0; i < 100; i++) {
    bench.pass(100, "b", "c", "d");
    for (const { to, number } of bench.sent(PING_REQ)) {
      bench.pingReqAck(to, number, to === "b" ? REACHED : NO_ANSWER);
    }
  }
  assertEquals([bench.take(), bench.warned()], [[], []]);
});

Deno.test("swim() first asks the helper that last reached the member", () => {
  const bench = new Bench();
  const alive = [..."abcdefghijklmno"];
  bench.settle("x", ...alive);
  const helpers: NodeId[] = [];
  for (let i = 0; i < 1000; i++) {
    bench.pass(100, ...alive);
    const [first] = bench.sent(PING_REQ);
    if (first === undefined) continue;
    assertEquals(first.target, "x");
    bench.pingReqAck(first.to, first.number, REACHED);
    helpers.push(first.to);
  }
  assert(helpers.length >= 5);
  assertEquals(new Set(helpers).size, 1);
});

Deno.test("swim() probes a member for another node and reports the result", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.unreachable.add("d");
  for (const [at, target] of ["b", "c", "d", "nobody"].entries()) {
    bench.pingReq("a", at, target);
  }
  bench.membership.heard("b");
  bench.pass(390, "a", "b", "d");
  const outcomes = () =>
    bench.sent(PING_REQ_ACK).map(({ number, outcome }) => [number, outcome]);
  assertEquals(outcomes(), [[2, NO_ROUTE], [3, NO_ROUTE], [0, REACHED]]);
  bench.pass(20);
  assertEquals(outcomes(), [[1, NO_ANSWER]]);
});

Deno.test("swim() reports a lost link to a requesting node at once", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.down("b");
  bench.pingReq("a", 1, "b");
  assertEquals(bench.sent(PING_REQ_ACK), []);
  bench.refused("b");
  bench.pingReq("a", 2, "b");
  assertEquals(
    bench.sent(PING_REQ_ACK).map(({ number, outcome }) => [number, outcome]),
    [[1, LINK_LOST], [2, LINK_LOST]],
  );
});

Deno.test("swim() probes the helpers that did not answer", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d", "e", "f");
  const { number } = bench.until(PING_REQ, "b", "b", "c", "d", "e", "f");
  const helpers = bench.sent(PING_REQ)
    .filter((sent) => sent.number === number).map(({ to }) => to);
  const [silent, ...others] = helpers;
  for (const id of others) bench.pingReqAck(id, number, NO_ANSWER);
  bench.pass(510, "b", "c", "d", "e", "f");
  assert(bench.sent(PING).some(({ to }) => to === silent), `${helpers}`);
});

// -- Suspicion --

Deno.test("swim() suspects a member that nobody reached, and informs it", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  const { number } = bench.until(PING_REQ, "b", "b", "c", "d");
  bench.sent();
  for (const helper of ["b", "c", "d"]) {
    bench.pingReqAck(helper, number, NO_ANSWER);
  }
  bench.pass(480, "b", "c", "d");
  assertEquals(bench.warned(), []);
  bench.pass(30, "b", "c", "d");
  assertEquals(bench.warned(), ["a: suspect a"]);
  bench.pass(400, "b", "c", "d");
  const announced = bench.warned();
  assert(announced.length >= 3, `${announced}`);
  assert(announced.every((line) => line.endsWith("suspect a")));
});

Deno.test("swim() repeats the suspicion in each ping to the suspect", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.report("b", suspect("a", ["b"]));
  bench.pass(1500, "b", "c", "d");
  bench.sent();
  const ping = bench.until(PING, "a", "b", "c", "d");
  assertEquals(ping.updates[0]?.kind, SUSPECT);
});

Deno.test("swim() declares a suspect dead the sooner, the more nodes suspect it", () => {
  // With 12 nodes: after 25.9 s if one node suspects it, 12.2 s if two do, 4.3 s if
  // three do. The node under test does not reach it either, so it may be one of them.
  for (
    const [suspectedBy, from, to] of [
      [["b"], 12_100, 26_000],
      [["b", "c", "d"], 4_200, 4_400],
    ] as const
  ) {
    const bench = new Bench();
    const others = [..."bcdefghijk"];
    bench.settle("a", ...others);
    for (const by of suspectedBy) {
      bench.report(by, suspect("a", [...suspectedBy]));
    }
    bench.pass(from, ...others);
    assertEquals(bench.take(), []);
    bench.pass(to - from, ...others);
    assertEquals(bench.take(), ["leave a failed"]);
  }
});

Deno.test("swim() counts a report once, whatever number of suspecting nodes it names", () => {
  const bench = new Bench();
  const others = [..."bcdefghijk"];
  bench.settle("a", ...others);
  for (let i = 0; i < 20; i++) {
    bench.report("b", suspect("a", ["c", "d", "e", "f", "g"].slice(i % 4)));
  }
  bench.pass(12_100, ...others);
  assertEquals(bench.take(), []);
});

Deno.test("swim() counts each suspecting node once, and non-members never", () => {
  const bench = new Bench();
  const others = [..."bcdefghijk"];
  bench.settle("a", ...others);
  for (let i = 0; i < 20; i++) {
    bench.report("b", suspect("a", ["b", `stranger${i}`]));
  }
  bench.pass(6000, ...others);
  assertEquals(bench.take(), []);
});

Deno.test("swim() names failed helpers as suspecting, except those without a route", () => {
  const bench = new Bench();
  const others = [..."bcdefghijk"];
  bench.settle("a", ...others);
  const failedHelpers: NodeId[] = [];
  for (let i = 0; i < 200 && failedHelpers.length === 0; i++) {
    bench.pass(100, ...others);
    for (const [at, { to, number }] of bench.sent(PING_REQ).entries()) {
      bench.pingReqAck(to, number, at === 0 ? NO_ROUTE : NO_ANSWER);
      if (at > 0) failedHelpers.push(to);
    }
  }
  bench.pass(600, ...others);
  const [warning] = bench.sent(GOSSIP);
  assertEquals(
    [warning?.to, warning?.updates],
    ["a", [
      suspect("a", ["self", ...failedHelpers]),
    ]],
  );
});

Deno.test("swim() keeps a suspect that refutes", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.report("b", suspect("a", ["b", "c"]));
  bench.pass(3000, "b", "c");
  bench.report("b", alive(peer("a", nextIncarnation(INCARNATION))));
  bench.pass(2000, "b", "c");
  bench.membership.heard("a");
  bench.pass(60_000, "a", "b", "c");
  assertEquals(bench.take(), []);
});

Deno.test("swim() keeps a suspect while it receives its messages", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.report("b", suspect("a", ["b", "c", "d"]));
  for (let i = 0; i < 60; i++) {
    bench.pass(1000, "b", "c", "d");
    bench.membership.heard("a");
  }
  assertEquals(bench.take(), []);
  bench.pass(10_000, "b", "c", "d");
  assertEquals(bench.take(), ["leave a failed"]);
});

Deno.test("swim() pings a suspect once more before it declares it dead", () => {
  const bench = new Bench();
  const others = [..."bcdefghijk"];
  bench.settle("a", ...others);
  for (const by of ["b", "c", "d"]) bench.report(by, suspect("a", [by]));
  bench.pass(3000, ...others);
  bench.sent();
  bench.pass(400, ...others);
  assert(bench.sent(PING).some(({ to }) => to === "a"));
  bench.membership.heard("a");
  bench.pass(2000, ...others);
  assertEquals(bench.take(), []);
});

Deno.test("swim() keeps a reachable member that others report as dead", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  for (let i = 0; i < 30; i++) {
    bench.report("b", dead("a"));
    bench.pass(1000, "a", "b", "c", "d");
  }
  assertEquals(bench.take(), []);
});

Deno.test("swim() removes a member that others report as dead once its probe fails", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.report("b", dead("a"));
  bench.pass(990, "b", "c", "d");
  assertEquals(bench.take(), []);
  bench.pass(20, "b", "c", "d");
  assertEquals(bench.take(), ["leave a failed"]);
});

Deno.test("swim() removes a reported member at once if it was suspect for the shortest time", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.report("b", suspect("a", ["b"]));
  bench.pass(6000, "b", "c", "d");
  bench.report("b", dead("a"));
  assertEquals(bench.take(), ["leave a failed"]);
});

Deno.test("swim() informs a member that others report as dead", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.report("b", dead("a"));
  assertEquals(bench.warned(), ["a: suspect a"]);
});

// -- Refutation --

Deno.test("swim() refutes a suspicion, first to the node that reported it", () => {
  for (
    const update of [suspect("self", ["b"]), dead("self"), left("self")]
  ) {
    const bench = new Bench();
    bench.settle("a", "b");
    bench.report("a", update);
    assert(bench.self.incarnation > INCARNATION);
    const [first] = bench.sent(GOSSIP);
    assertEquals([first?.to, first?.updates], ["a", [alive(bench.self)]]);
    assertEquals(bench.counters.refuted, 1);
    bench.report("a", update);
    assertEquals(bench.counters.refuted, 1);
  }
});

Deno.test("swim() refutes at most every half a second", () => {
  const bench = new Bench();
  bench.settle("a");
  for (let i = 0; i < 100; i++) {
    bench.report("a", dead("self", bench.self.incarnation));
    bench.pass(10, "a");
  }
  assertEquals(bench.counters.refuted, 2);
  assertEquals(bench.counters.hasty, 98);
});

Deno.test("swim() raises its incarnation above the one that a member knows", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.ping("a", nextIncarnation(INCARNATION));
  assert(bench.self.incarnation > nextIncarnation(INCARNATION));
  const known = bench.self.incarnation;
  bench.ping("stranger", nextIncarnation(known));
  bench.ping("a", INCARNATION + 2 * HOUR);
  bench.ping("a", known + 1025);
  assertEquals(bench.self.incarnation, known);
});

Deno.test("swim() sends its record to a node that knows another incarnation of it", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.ping("a", INCARNATION);
  bench.ping("a", 0);
  const acks = bench.sent(ACK).map(({ updates }) => updates);
  assertEquals(acks, [[], [alive(bench.self)]]);
});

// -- Local health --

Deno.test("swim() ignores probes that ran while its process was paused", () => {
  const network = cluster(3);
  network.node("n0").pause();
  network.cut("n0", "n1");
  network.cut("n0", "n2");
  network.clock.tick(60_000);
  network.node("n0").resume();
  network.clock.tick(1500);
  assertEquals(network.node("n0").members.size, 2);
  network.clock.tick(20_000);
  assertEquals(network.node("n0").members.size, 0);
});

Deno.test("swim() probes less often while its helpers do not answer", () => {
  const bench = new Bench();
  const ids = [..."abcdefgh"];
  bench.settle(...ids);
  bench.pass(8000);
  bench.sent();
  const probed = new Set<string>();
  for (let i = 0; i < 100; i++) {
    bench.pass(100);
    for (const ask of bench.sent(PING_REQ)) probed.add(`${ask.number}`);
  }
  assert(probed.size <= 5, `${probed.size} probes in 10 s`);
});

Deno.test("swim() keeps its probe rate while helpers report failures", () => {
  const bench = new Bench();
  const ids = [..."abcdefgh"];
  bench.settle(...ids);
  const probed = new Set<number>();
  for (let i = 0; i < 40; i++) {
    bench.pass(100);
    for (const { to, number } of bench.sent(PING_REQ)) {
      probed.add(number);
      bench.pingReqAck(to, number, NO_ANSWER);
    }
  }
  assert(probed.size >= 3, `${probed.size} probes in 4 s`);
});

// -- Broken links --

Deno.test("swim() removes a member at once when no node can dial it any more", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.down("a");
  const requests = bench.sent(PING_REQ);
  assertEquals(requests.length, 3);
  bench.refused("a");
  for (const { to, number } of requests) {
    bench.pingReqAck(to, number, LINK_LOST);
  }
  bench.pass(240);
  assertEquals(bench.take(), []);
  bench.pass(20);
  assertEquals(bench.take(), ["leave a failed"]);
});

Deno.test("swim() keeps a member that a helper reaches, although its own link is lost", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.down("a");
  bench.refused("a");
  for (const [at, { to, number }] of bench.sent(PING_REQ).entries()) {
    bench.pingReqAck(to, number, at === 0 ? REACHED : LINK_LOST);
  }
  bench.pass(400, "b", "c", "d");
  assertEquals(bench.take(), []);
});

Deno.test("swim() only suspects a member if a helper got no answer but kept its link", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c", "d");
  bench.down("a");
  bench.refused("a");
  for (const [at, { to, number }] of bench.sent(PING_REQ).entries()) {
    bench.pingReqAck(to, number, at === 0 ? NO_ANSWER : LINK_LOST);
  }
  bench.pass(1500, "b", "c", "d");
  assertEquals(bench.take(), []);
});

Deno.test("swim() trusts a report of a failure if it lost its own link to the member too", () => {
  for (const isFirst of [true, false]) {
    const bench = new Bench();
    bench.settle("a", "b", "c", "d");
    bench.down("a");
    if (isFirst) bench.report("b", dead("a"));
    assertEquals(bench.take(), []);
    bench.refused("a");
    if (!isFirst) bench.report("b", dead("a"));
    assertEquals(bench.take(), ["leave a failed"]);
  }
});

Deno.test("swim() without helpers waits 250 ms for the only other node to link again", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.down("a");
  bench.refused("a");
  bench.pass(240);
  bench.up("a");
  bench.unreachable.clear();
  bench.pass(5000, "a");
  assertEquals(bench.take(), []);
  bench.down("a");
  bench.refused("a");
  bench.pass(260);
  assertEquals(bench.take(), ["leave a failed"]);
});

Deno.test("swim() gives a node without addresses half a second to link again", () => {
  const bench = new Bench();
  const shy: Peer = { ...peer("a"), addresses: [] };
  bench.membership.link({ type: "up", peer: shy });
  bench.down("a");
  bench.pass(490);
  assertEquals(bench.take(), ["join a"]);
  bench.pass(20);
  assertEquals(bench.take(), ["leave a failed"]);
});

Deno.test("swim() only probes a member after a failed dial without a broken link", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.refused("a");
  bench.pass(60_000, "a", "b", "c");
  bench.report("b", alive(peer("x")));
  bench.unreachable.add("x");
  bench.refused("x");
  bench.pass(2000, "a", "b", "c");
  assertEquals(bench.take(), ["join x"]);
});

Deno.test("swim() detects a killed process within a second", () => {
  for (const count of [2, 3, 10]) {
    const network = cluster(count);
    network.node("n1").crash("links");
    const ms = network.clock.until(() => isOneView(network));
    assert(ms <= 1000, `${ms} ms among ${count}`);
  }
});

// -- Gossip --

Deno.test("swim() gossips an update to three members at a time, a limited number of times", () => {
  const bench = new Bench();
  const ids = [..."abcdefghij"];
  bench.settle(...ids);
  bench.report("a", alive(peer("x")));
  bench.pass(20, ...ids);
  assertEquals(bench.sent(GOSSIP).length, 3);
  bench.pass(5000, ...ids, "x");
  const carried = bench.sent().filter(({ updates }) =>
    updates.some(({ kind, id }) => kind === ALIVE && id === "x")
  );
  assertEquals(3 + carried.length, 8);
});

Deno.test("swim() syncs with a new member", () => {
  const bench = new Bench();
  bench.settle("a", "b");
  bench.pass(2000, "a", "b");
  bench.sent();
  bench.up("c");
  const [page] = bench.sent(SYNC);
  assertEquals([page?.to, page?.flags, page?.number], ["c", WANTED, 0]);
  assertEquals(page?.updates.map(({ id }) => id), ["self", "a", "b", "c"]);
  // The sync is repeated until it is answered.
  bench.pass(3000, "a", "b", "c");
  assertEquals(bench.sent(SYNC).length, 3);
  bench.sync("c", [peer("d")]);
  bench.pass(3000, "a", "b", "c", "d");
  assertEquals(bench.sent(SYNC), []);
});

Deno.test("swim() syncs with one new member per second, and gossips to the others", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.pass(2000, "a");
  bench.sent();
  bench.up(..."bcdefghij");
  assertEquals(bench.sent(SYNC).map(({ to }) => to), ["b"]);
});

Deno.test("swim() answers a sync of a member, but not again at once", () => {
  const bench = new Bench();
  bench.settle("a");
  for (let i = 0; i < 10; i++) bench.sync("a", [], 0, WANTED);
  bench.sync("stranger", [], 0, WANTED);
  assertEquals(bench.sent(SYNC).map(({ to, flags }) => [to, flags]), [[
    "a",
    0,
  ]]);
});

Deno.test("swim() sends the member list in pages, each on request", () => {
  const bench = new Bench();
  const long = (id: string) => ({
    ...peer(id),
    meta: new Uint8Array(512),
  });
  bench.settle("a");
  const ids = Array.from({ length: 100 }, (_, i) => `n${i}`);
  for (let at = 0; at < 100; at += 20) {
    bench.sync("a", ids.slice(at, at + 20).map(long));
  }
  bench.sent();
  bench.sync("a", [], 0, WANTED);
  const heard = new Set<NodeId>();
  let pages = 0;
  for (;;) {
    const [page, ...rest] = bench.sent(SYNC);
    assert(page !== undefined && rest.length === 0);
    assert(page.length <= 16 * 1024);
    pages++;
    for (const { id } of page.updates) heard.add(id);
    if (page.number === 0) break;
    const more = start(SYNC_REQ).u53(page.number).take();
    bench.membership.receive("a", more);
  }
  assertEquals([heard.size, pages], [102, 4]);
});

Deno.test("swim() requests the next page of a member list", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.sync("a", [peer("b")], 17);
  assertEquals(bench.sent(SYNC_REQ).map(({ to, number }) => [to, number]), [[
    "a",
    17,
  ]]);
});

Deno.test("swim() syncs if member lists differ although nothing changed lately", () => {
  const bench = new Bench();
  bench.settle("a", "b");
  bench.ping("a", INCARNATION, 0, 12345);
  assertEquals(bench.sent(SYNC), []);
  bench.ping("a", INCARNATION, SETTLED, 12345);
  assertEquals(bench.sent(SYNC).map(({ to, flags }) => [to, flags]), [[
    "a",
    WANTED,
  ]]);
  bench.sync("a", []);
  // If that does not help, syncs become less frequent.
  let pages = 0;
  for (let i = 0; i < 600; i++) {
    bench.pass(100, "a", "b");
    bench.ping("a", INCARNATION, SETTLED, 12345);
    for (const { to } of bench.sent(SYNC)) {
      bench.sync(to, []);
      pages++;
    }
  }
  assert(pages >= 4 && pages <= 9, `${pages} in a minute`);
});

Deno.test("swim() sends two messages per second and node in a quiet cluster", () => {
  const network = cluster(20);
  network.clock.tick(60_000);
  const sum = (what: "sent" | "sentBytes") =>
    network.nodes.reduce((total, node) => total + node[what], 0);
  const [sent, bytes] = [sum("sent"), sum("sentBytes")];
  network.clock.tick(600_000);
  const perSecond = (sum("sent") - sent) / 20 / 600;
  assert(perSecond >= 2 && perSecond < 2.3, `${perSecond} messages`);
  const bytesPerSecond = (sum("sentBytes") - bytes) / 20 / 600;
  assert(bytesPerSecond < 120, `${bytesPerSecond} bytes`);
});

Deno.test("swim() forwards updates about non-members, once", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.report("a", dead("x"));
  // There is a route to it, although it is no member.
  assertEquals(bench.warned(), ["x: dead x"]);
  bench.report("b", dead("x"));
  assertEquals(bench.warned(), []);
  bench.unreachable.add("y");
  bench.report("a", suspect("y", ["a"]));
  bench.pass(100, "a", "b", "c");
  assert(bench.warned().every((line) => line.endsWith("dead y")));
});

// -- Dead members --

Deno.test('swim() answers an "alive" report of a dead member with the dead update', () => {
  for (const [how, line] of [[left, "left x"], [dead, "dead x"]] as const) {
    const bench = new Bench();
    bench.settle("a", "b", "x");
    bench.report("x", left("x"));
    if (how === dead) {
      bench.report("x", alive(peer("x", nextEpoch(INCARNATION))));
      bench.report("a", suspect("x", ["a", "b"], nextEpoch(INCARNATION)));
      bench.pass(10_000, "a", "b");
    }
    bench.pass(3000, "a", "b");
    bench.take();
    bench.sent();
    bench.sync("a", [peer("x")]);
    assertEquals(bench.warned(), [`a: ${line}`]);
    assertEquals(bench.take(), []);
    assertEquals(bench.counters.stale, 1);
  }
});

Deno.test("swim() adds a failed member again when it links or announces itself, and has it refute", () => {
  const ways: ((bench: Bench) => void)[] = [
    (bench) => bench.up("x"),
    (bench) => bench.report("x", alive(peer("x"))),
  ];
  for (const way of ways) {
    const bench = new Bench();
    bench.settle("x");
    bench.pass(20_000);
    assertEquals(bench.take(), ["leave x failed"]);
    bench.sent();
    way(bench);
    assertEquals(bench.take(), ["join x"]);
    assert(bench.warned().includes("x: dead x"));
  }
});

Deno.test("swim() informs a failed member that pings it", () => {
  const bench = new Bench();
  bench.settle("x");
  bench.pass(20_000);
  bench.take();
  bench.sent();
  bench.ping("x", INCARNATION);
  assertEquals(bench.warned(), ["x: dead x"]);
  assertEquals(bench.take(), []);
});

Deno.test("swim() reunites two nodes that declared each other failed while their link is open", () => {
  const bench = new Bench();
  bench.settle("x");
  bench.pass(20_000);
  assertEquals(bench.take(), ["leave x failed"]);
  bench.sent();
  bench.ping("x", INCARNATION);
  // "x" is in the same state, so it sends the same updates, with the names exchanged.
  const updates = bench.sent(GOSSIP).flatMap((sent) => sent.updates);
  const mirrored = updates.map(({ kind, id }) => {
    const other = id === "x" ? "self" : "x";
    return kind === ALIVE ? alive(peer(other)) : dead(other);
  });
  bench.report("x", ...mirrored);
  assertEquals(bench.take(), ["join x"]);
  assert(bench.self.incarnation > INCARNATION);
});

Deno.test("swim() does not ask a failed node that it cannot add again for another answer", () => {
  const bench = new Bench({ maxMembers: 1 });
  bench.settle("x");
  bench.pass(20_000);
  bench.up("y");
  assertEquals(bench.take(), ["leave x failed", "join y"]);
  bench.sent();
  // "x" would answer the record of this node in the same way, without end.
  bench.report("x", alive(peer("x")));
  const sent = bench.sent(GOSSIP).filter(({ to }) => to === "x");
  const updates = sent.flatMap(({ updates }) => updates);
  assertEquals(updates.map(({ kind, id }) => [kind, id]), [[DEAD, "x"]]);
});

Deno.test("swim() adds a member that left again only under a higher incarnation", () => {
  const bench = new Bench();
  bench.settle("a", "x");
  bench.report("x", left("x"));
  bench.up("x");
  bench.report("x", alive(peer("x")));
  bench.report("a", alive(peer("x")));
  assertEquals(bench.take(), ["leave x left"]);
  bench.report("a", alive(peer("x", nextEpoch(INCARNATION))));
  assertEquals(bench.take(), ["join x"]);
});

Deno.test("swim() dials failed members that it has no route to", () => {
  const bench = new Bench();
  bench.settle("a", "x", "y");
  bench.report("y", left("y"));
  bench.unreachable.add("x").add("y").add("z");
  bench.report("a", alive(peer("z")));
  bench.pass(120_000, "a");
  assertEquals(bench.membership.members.size, 1);
  // Only others reported the addresses of z.
  assertEquals(new Set(bench.dialled), new Set(["x"]));
  assert(bench.dialled.length >= 8 && bench.dialled.length <= 20);
});

// -- Leaving --

Deno.test("swim() announces to every member that it leaves", () => {
  const bench = new Bench();
  bench.settle("a", "b");
  bench.membership.leave();
  assertEquals(bench.warned(), ["a: left self", "b: left self"]);
});

Deno.test("swim() removes a member that others report as left once its probe fails", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.report("b", left("a"));
  assertEquals(bench.take(), []);
  bench.pass(1100, "b", "c");
  assertEquals(bench.take(), ["leave a left"]);
});

Deno.test("swim() keeps a member that answers although others report it as left", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.report("b", left("a"));
  bench.pass(3000, "a", "b", "c");
  assertEquals(bench.take(), []);
  assert(bench.warned().includes("a: left a"));
});

// -- Restarts --

Deno.test("swim() tells a restart from an update", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.report("a", alive(peer("b")));
  bench.take();
  for (const from of ["a", "b"]) {
    const known = bench.membership.members.get("b")?.incarnation ?? 0;
    const meta = new TextEncoder().encode(from);
    bench.report(from, alive(peer("b", nextIncarnation(known), meta)));
    assertEquals(bench.take(), ["update b"]);
    bench.report(from, alive(peer("b", nextIncarnation(known) + 1, meta)));
    assertEquals(bench.take(), []);
    bench.report(from, alive(peer("b", nextEpoch(known))));
    assertEquals(bench.take(), ["leave b restarted", "join b"]);
  }
});

Deno.test("swim() only trusts a member itself about its restart while their link is open", () => {
  const later = peer("a", nextEpoch(INCARNATION));
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.report("b", alive(later));
  bench.pass(3000, "a", "b", "c");
  assertEquals(bench.take(), []);
  assertEquals(bench.counters.contradicted, 1);
  // The member got the report, so that it can refute.
  assert(
    bench.sent(GOSSIP).some(({ to, updates }) =>
      to === "a" && updates[0]?.id === "a"
    ),
  );
  bench.report("a", alive(later));
  assertEquals(bench.take(), []);
  assertEquals(bench.membership.members.get("a"), later);
});

Deno.test("swim() trusts a reported restart if the member does not answer", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  bench.report("b", alive(peer("a", nextEpoch(INCARNATION))));
  bench.pass(1100, "b", "c");
  assertEquals(bench.take(), ["leave a restarted", "join a"]);
});

Deno.test("swim() prefers the record that a node announces itself, and requests it", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.report("a", alive({ ...peer("b"), addresses: ["virtual://rumour"] }));
  assertEquals(bench.until(PING, "b", "a").number, 0);
  bench.report("b", alive(peer("b")));
  assertEquals(bench.take(), ["join b", "update b"]);
  bench.sent();
  assertEquals(bench.until(PING, "b", "a", "b").number, INCARNATION);
});

// -- Hostile members --

Deno.test("swim() keeps all members although one reports all others as dead", () => {
  const network = cluster(10);
  const { membership } = network.node("n0");
  assert(membership !== null);
  for (let second = 0; second < 120; second++) {
    for (const { id, self } of network.nodes) {
      if (id === "n0" || id === "n9") continue;
      const { incarnation } = self;
      const kinds = [dead(id, incarnation), left(id, incarnation)];
      const everyone = ["n1", "n2", "n3", "n9"];
      const suspected = suspect(id, everyone, incarnation);
      for (const updates of [...kinds, suspected]) {
        const bytes = new EncodedUpdate(updates).bytesFor("n0", () => true);
        membership.receive("n9", start(GOSSIP).raw(bytes).take());
      }
    }
    network.clock.tick(1000);
  }
  for (const { events } of network.nodes) {
    assertEquals(events.filter(({ type }) => type !== "join"), []);
  }
});

Deno.test("swim() limits and counts its members", () => {
  const bench = new Bench({ maxMembers: 100 });
  bench.settle("a");
  for (let i = 0; i < 500; i++) bench.report("a", alive(peer(`x${i}`)));
  bench.up("b");
  assertEquals(bench.membership.members.size, 100);
  assertEquals(bench.counters.full, 402);
});

Deno.test("swim() forgets 100,000 updates about made-up nodes", () => {
  const bench = new Bench();
  bench.settle("a", "b");
  for (let i = 0; i < 100_000; i++) {
    bench.unreachable.add(`x${i}`);
    bench.report("a", dead(`x${i}`));
  }
  assertEquals(bench.counters.busy, 100_000 - 256);
  bench.pass(60_000, "a", "b");
  bench.sent();
  bench.pass(2000, "a", "b");
  assertEquals(bench.warned(), []);
});

Deno.test("swim() limits what it does for other nodes", () => {
  const bench = new Bench();
  bench.settle("a", "b", "c");
  for (let i = 0; i < 100; i++) bench.pingReq("a", i, "b");
  assertEquals(bench.counters.busy, 92);
  assertEquals(bench.sent(PING).length, 8);
  for (let i = 0; i < 1000; i++) {
    bench.membership.receive("a", start(SYNC_REQ).u53(1).take());
  }
  assertEquals(bench.sent(SYNC).length, 100);
});

Deno.test("swim() ignores incarnations that no node could outrank", () => {
  const bench = new Bench();
  bench.settle("a", "b");
  for (
    const far of [
      INCARNATION + 2 * HOUR,
      Number.MAX_SAFE_INTEGER,
      INCARNATION + 1025,
    ]
  ) {
    bench.report("a", alive(peer("b", far)), suspect("b", ["a"], far));
    bench.report("a", dead("b", far), dead("self", far), left("b", far));
  }
  assertEquals(bench.counters.implausible, 15);
  bench.report("a", alive(peer("c", Number.MAX_SAFE_INTEGER)));
  assertEquals(bench.counters.implausible, 16);
  bench.pass(30_000, "a", "b");
  assertEquals(bench.take(), []);
  assertEquals(bench.self.incarnation, INCARNATION);
});

Deno.test("swim() accepts epochs up to the clock of a neighbour that is ahead", () => {
  const bench = new Bench();
  const ahead = INCARNATION + 24 * HOUR;
  bench.membership.link({ type: "up", peer: peer("a", ahead) });
  bench.report("a", alive(peer("b", ahead)));
  assertEquals(bench.take(), ["join a", "join b"]);
});

Deno.test("swim() accepts from non-members only their own record", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.report("x", dead("a"), suspect("a", ["x"]), alive(peer("y")));
  assertEquals(bench.counters.stranger, 3);
  assertEquals(bench.take(), []);
  bench.report("x", alive(peer("y")), alive(peer("x")));
  assertEquals(bench.take(), ["join x", "join y"]);
});

Deno.test("swim() requests the record of an unknown node that pings it", () => {
  const bench = new Bench();
  bench.settle("a");
  bench.ping("x", 0);
  const [ping] = bench.sent(PING);
  assertEquals([ping?.to, ping?.number], ["x", 0]);
});

Deno.test("swim() drops and counts malformed and unknown messages", () => {
  const bench = new Bench();
  bench.settle("a");
  const whole = start(GOSSIP).raw(
    encodedAlive(peer("b")).bytesFor("self", () => true),
  ).take();
  const malformed = [
    new Uint8Array(),
    new Uint8Array([1]),
    whole.subarray(0, whole.length - 1),
    start(PING).u8(0).u53(1).take(),
    start(PING_REQ_ACK).u32(1).u8(4).take(),
    start(SYNC_REQ).u53(1).u8(0).take(),
    start(PING_REQ).u32(1).string("\n").u53(0).take(),
    new Uint8Array(16 * 1024 + 1).fill(1),
  ];
  for (const message of malformed) bench.membership.receive("a", message);
  assertEquals(bench.counters.malformed, malformed.length);
  bench.membership.receive("a", new Uint8Array([1, 99]));
  bench.membership.receive("a", new Uint8Array([2, 1]));
  assertEquals(bench.counters.unknown, 2);
  assertEquals(bench.take(), []);
});

Deno.test("swim() applies nothing of a message that is partly malformed", () => {
  const bench = new Bench();
  bench.settle("a");
  const item = encodedAlive(peer("b")).bytesFor("self", () => true);
  bench.membership.receive("a", start(GOSSIP).raw(item).u8(9).take());
  assertEquals(bench.take(), []);
});

// -- Whole clusters --

Deno.test("swim() announces a silent crash to 50 nodes despite 10 % loss", () => {
  for (const datagrams of [false, true]) {
    const network = cluster(50, {
      latency: 2,
      jitter: 8,
      loss: 0.1,
      backoff: true,
      giveUp: 30_000,
      datagrams,
    });
    network.node("n17").crash("silence");
    const ms = network.clock.until(() => isOneView(network), 25_000);
    assert(ms <= 15_000, `${ms} ms`);
    for (const { id, events } of network.nodes) {
      const gone = events.filter(({ type }) => type === "leave");
      assert(gone.every(({ member }) => member.id === "n17"), id);
    }
  }
});

Deno.test("swim() notices on a small side of a partition as quickly as on the other one", () => {
  for (const [size, cutOff] of [[5, 1], [10, 1], [50, 1], [5, 2]] as const) {
    const network = cluster(size);
    network.clock.tick(10_000);
    const ids = network.nodes.map(({ id }) => id);
    const sides = [ids.slice(0, cutOff), ids.slice(cutOff)] as const;
    network.partition(...sides);
    const [small, large] = sides.map((side) => {
      const others = side.length - 1;
      return () => side.every((id) => network.node(id).members.size === others);
    });
    assert(small && large);
    const ms = network.clock.until(small, 10_000);
    const more = network.clock.until(large, 10_000);
    assert(
      ms <= 9_000,
      `${cutOff} of ${size}: ${ms} ms, the others ${more} more`,
    );
  }
});

testSeeds(
  "swim() notices a partition on a side with few nodes within 10 s, whatever the seed",
  20,
  (seed) => {
    for (const cutOff of [2, 3]) {
      const network = cluster(10, { seed });
      const ids = network.nodes.map(({ id }) => id);
      const side = ids.slice(0, cutOff);
      network.partition(side, ids.slice(cutOff));
      network.clock.tick(10_000);
      const left = side.map((id) => network.node(id).members.size);
      assertEquals(left, side.map(() => cutOff - 1), `seed ${seed}`);
    }
  },
);

Deno.test("swim() keeps all members after all nodes were busy at the same time", () => {
  for (const [stalls, length] of [[1, 2000], [8, 1000]] as const) {
    for (const size of [3, 10]) {
      const network = cluster(size);
      const ids = network.nodes.map(({ id }) => id);
      for (let i = 0; i < stalls; i++) {
        network.play(
          ids.map((node) => ({ at: 0, do: "stall", node, for: length })),
        );
        network.clock.tick(length + 500);
      }
      network.clock.tick(30_000);
      for (const { id, events } of network.nodes) {
        const gone = events.filter(({ type }) => type === "leave");
        assertEquals(gone, [], `${id} of ${size}, ${stalls} stalls`);
      }
    }
  }
});

testSeeds(
  "swim() notices a silent crash within 15 s after all nodes were busy",
  10,
  (seed) => {
    const network = cluster(5, { seed });
    network.play(
      network.nodes.map(({ id }) => ({
        at: 0,
        do: "stall",
        node: id,
        for: 2000,
      })),
    );
    network.clock.tick(3500);
    network.node("n4").crash("silence");
    const ms = network.clock.until(() => isOneView(network), 30_000);
    // 15 s is typical. A suspicion that no other node confirms lasts up to 24 s.
    assert(ms <= (ARE_USUAL_SEEDS ? 15_000 : 25_000), `${ms} ms`);
  },
);

Deno.test("swim() reunites the sides of a healed partition", () => {
  for (const how of ["silence", "links", "one-way"] as const) {
    const network = cluster(6, { giveUp: 30_000 });
    network.partition(["n0", "n1", "n2"], ["n3", "n4", "n5"], how);
    network.clock.tick(60_000);
    for (const { members } of network.nodes) assertEquals(members.size, 2);
    network.healAll();
    const ms = network.clock.until(() => isOneView(network), 35_000);
    assert(ms <= 35_000, `${how}: ${ms} ms`);
  }
});

Deno.test("swim() detects failures through helpers alone", () => {
  const network = cluster(4);
  const [, ...leaves] = network.nodes.map(({ id }) => id);
  for (const one of leaves) {
    for (const other of leaves) {
      if (one < other) network.cut(one, other, "links");
    }
  }
  network.clock.tick(300_000);
  for (const { events } of network.nodes) assertEquals(events.length, 3);
  network.node("n3").crash("silence");
  const ms = network.clock.until(() =>
    network.nodes.every(({ id, members }) => id === "n3" || !members.has("n3"))
  );
  assert(ms <= 15_000, `${ms} ms`);
});

Deno.test("swim() detects failures over a relaying router", () => {
  const network = new VirtualNetwork();
  const ids = ["a", "b", "c", "d"];
  const router = hopRouter();
  for (const id of ids) {
    network.add(id, { router, membership: swim() });
  }
  for (const pair of ["ac", "ad", "bd"]) {
    network.cut(pair.charAt(0), pair.charAt(1));
  }
  for (const [at, id] of ids.slice(1).entries()) {
    network.connect(id, ids[at] ?? "");
  }
  network.clock.until(() => isOneView(network));
  network.clock.tick(120_000);
  for (const { events } of network.nodes) assertEquals(events.length, 3);
  network.node("d").crash("silence");
  const ms = network.clock.until(() => isOneView(network));
  assert(ms <= 15_000, `${ms} ms`);
});
