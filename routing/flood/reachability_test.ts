import { assert, assertEquals } from "@std/assert";
import { Reachability } from "./reachability.ts";
import { VirtualClock } from "../testing.ts";
import type { NodeId, Peer } from "../types.ts";

/** The reachability of node "me", and the calls that it made. */
class Bench {
  readonly clock = new VirtualClock();
  readonly log: string[] = [];
  readonly reachability: Reachability;

  constructor() {
    this.reachability = new Reachability({
      clock: this.clock,
      random: () => 0.5,
      sendHello: () => this.log.push("hello"),
      announceUnreachable: (ids, isBroken) =>
        this.log.push(`${isBroken ? "broken" : "lost"} ${ids}`),
      sendLastHeard: (nodes, to) => {
        const ids = nodes.map(({ id }) => id);
        const whom = "only" in to ? `to ${to.only}` : `to all but ${to.except}`;
        this.log.push(`tell ${ids} ${whom}`);
      },
      unreachable: (id, reason) => this.log.push(`gone ${id}: ${reason}`),
    }, "me");
  }

  up(id: NodeId): void {
    this.reachability.link({ type: "up", peer: peer(id) });
  }

  down(id: NodeId): void {
    this.reachability.link({ type: "down", id, reason: "broken" });
  }

  /** Returns the calls within this time. */
  within(ms: number): string[] {
    this.clock.tick(ms);
    return this.log.splice(0);
  }

  get nodes(): string {
    return [...this.reachability.nodes].sort().join("");
  }
}

function peer(id: NodeId): Peer {
  return { id, incarnation: 1, addresses: [] };
}

Deno.test("Reachability announces a new neighbour to the others, and the others to it", () => {
  const bench = new Bench();
  bench.up("a");
  bench.up("b");
  assertEquals(bench.within(0), [
    "tell a to all but a",
    "tell a to b",
    "tell b to all but b",
  ]);
  assertEquals(bench.nodes, "ab");
});

Deno.test("Reachability forwards new nodes once", () => {
  const bench = new Bench();
  bench.up("a");
  bench.within(0);
  bench.reachability.receiveLastHeard("a", [
    { id: "x", age: 5 },
    { id: "me", age: 0 },
  ]);
  bench.reachability.receiveLastHeard("a", [{ id: "x", age: 5 }]);
  assertEquals(bench.within(0), ["tell x to all but a"]);
  assertEquals([bench.nodes, bench.reachability.nextHop("x")], ["ax", "a"]);
});

Deno.test("Reachability sends a hello every 15 s while it has neighbours", () => {
  const bench = new Bench();
  assertEquals(bench.clock.pending, 0);
  bench.up("a");
  bench.within(0);
  assertEquals(bench.within(14_999), []);
  assertEquals(bench.within(30_001), ["hello", "hello", "hello"]);
  bench.down("a");
  assertEquals(
    [bench.within(60_000), bench.clock.pending],
    [["gone a: this node has no links"], 0],
  );
});

Deno.test("Reachability announces the nodes behind a broken link, and forgets those that stay silent", () => {
  const bench = new Bench();
  for (const id of ["a", "b"]) bench.up(id);
  bench.reachability.heardFlood("x", "a", 1, 1);
  bench.reachability.heardFlood("y", "a", 1, 1);
  bench.reachability.heardFlood("z", "b", 1, 1);
  bench.within(0);
  bench.down("a");
  assertEquals(bench.within(1000), ["broken a,x,y"]);
  bench.reachability.heardFlood("x", "b", 1, 2);
  assertEquals(bench.within(1999), []);
  assertEquals(bench.within(1), [
    "gone a: it was not heard any more",
    "gone y: it was not heard any more",
  ]);
  assertEquals([bench.nodes, bench.reachability.nextHop("x")], ["bxz", "b"]);
});

Deno.test("Reachability answers with a hello when it is announced as unreachable, once per second", () => {
  const bench = new Bench();
  bench.up("a");
  bench.within(100);
  for (let i = 0; i < 10; i++) {
    bench.reachability.announcedUnreachable(["me", "b"]);
  }
  assertEquals(bench.within(999), ["hello"]);
  assertEquals(bench.within(1), ["hello"]);
  assertEquals(bench.within(1000), []);
});

Deno.test("Reachability never makes neighbours uncertain", () => {
  const bench = new Bench();
  bench.up("a");
  bench.within(0);
  bench.reachability.announcedUnreachable(["a"]);
  bench.reachability.noAnswer("a");
  assertEquals([bench.within(10_000), bench.nodes], [[], "a"]);
});

Deno.test("Reachability accepts a neighbour's route to an uncertain node", () => {
  const bench = new Bench();
  for (const id of ["a", "b"]) bench.up(id);
  bench.reachability.heardFlood("x", "a", 1, 1);
  bench.down("a");
  bench.within(0);
  bench.reachability.receiveLastHeard("b", [{ id: "x", age: 10 }]);
  assertEquals(bench.within(5000), [
    "tell x to all but b",
    "gone a: it was not heard any more",
  ]);
  assertEquals([bench.nodes, bench.reachability.nextHop("x")], ["bx", "b"]);
});

Deno.test("Reachability announces a node that does not answer", () => {
  const bench = new Bench();
  bench.up("a");
  bench.reachability.heardFlood("x", "a", 1, 1);
  bench.within(0);
  bench.reachability.noAnswer("x");
  bench.reachability.noAnswer("x");
  bench.reachability.noAnswer("nobody");
  assertEquals(bench.within(3000), [
    "lost x",
    "gone x: it was not heard any more",
  ]);
});

Deno.test("Reachability forgets a silent node in time despite rounding", () => {
  const bench = new Bench();
  bench.up("a");
  bench.within(15_000.1);
  bench.reachability.heardFlood("x", "a", 1, 1);
  bench.reachability.noAnswer("x");
  // 15,000.1 + 3,000 − 15,000.1 is less than 3,000.
  const end = bench.clock.now() + 3_000;
  assert(end - bench.clock.now() < 3_000);
  assertEquals(bench.within(3_000).at(-1), "gone x: it was not heard any more");
});

Deno.test("Reachability forgets silent nodes after 50 s, and reported ones after 20 s", () => {
  const bench = new Bench();
  bench.up("a");
  bench.reachability.heardFlood("x", "a", 1, 1);
  bench.reachability.receiveLastHeard("a", [
    { id: "y", age: 0 },
    { id: "z", age: 0 },
  ]);
  bench.reachability.heardFlood("z", "a", 1, 1);
  assertEquals(bench.nodes, "axyz");
  bench.within(20_000);
  assertEquals(bench.nodes, "axz");
  bench.within(29_999);
  assertEquals(bench.nodes, "axz");
  bench.within(5000);
  assertEquals(bench.nodes, "a");
});

Deno.test("Reachability changes a route only for a later flood", () => {
  const bench = new Bench();
  for (const id of ["a", "b"]) bench.up(id);
  bench.reachability.heardFlood("x", "a", 1, 5);
  bench.reachability.heardFlood("x", "b", 1, 4);
  assertEquals(bench.reachability.nextHop("x"), "a");
  bench.reachability.heardFlood("x", "b", 2, 1);
  assertEquals(bench.reachability.nextHop("x"), "b");
  assertEquals(bench.reachability.nextHop("b"), "b");
});
