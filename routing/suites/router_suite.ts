import { assert, assertEquals, assertThrows } from "@std/assert";
import { seededRandom } from "../common/random.ts";
import type {
  VirtualNetwork,
  VirtualNetworkOptions,
} from "../sim/virtual_network.ts";
import {
  type Lane,
  type NodeId,
  NodeUnreachableError,
  type RouterFactory,
} from "../types.ts";
import { changingSuite } from "./changing_suite.ts";
import { explains, explainSuite } from "./explain_suite.ts";
import { inspects, inspectSuite } from "./inspect_suite.ts";
import { relaySuite } from "./relay_suite.ts";
import {
  IDS,
  linksOf,
  networkOf,
  type Pairs,
  SETTLE,
  settle,
  spied,
  text,
  type Topology,
} from "./router_network.ts";
import {
  assertSelfContained,
  garbage,
  registerSuite,
  type Suite,
} from "./suite.ts";

/** Options of {@linkcode testRouter}. */
export interface TestRouterOptions {
  /**
   * The links between the nodes. With `"changing"`, they open and end while nodes join and
   * send; the other tests are not repeated.
   *
   * @default {"mesh"}
   */
  readonly topology?: Topology | "changing";
  /** Tests to skip: their names, and the reasons. */
  readonly skip?: Readonly<Record<string, string>>;
}

/**
 * Registers the tests that every router must pass, with four nodes in virtual time. On a
 * line and on a ring, some nodes have no link to each other, so that relaying is tested too.
 * Call it for each topology that the router supports.
 *
 * @example A router's test file
 * ```ts ignore check
 * import { peerRouter } from "@devts/routing/peer";
 * import { testRouter } from "@devts/routing/testing";
 *
 * testRouter("peerRouter()", peerRouter());
 * ```
 *
 * @param name The first part of the names of the tests.
 * @param factory Creates the router.
 */
export function testRouter(
  name: string,
  factory: RouterFactory,
  options: TestRouterOptions = {},
): void {
  const { topology = "mesh", skip = {} } = options;
  if (topology === "changing") {
    return registerSuite(
      `${name} with new links`,
      changingSuite(factory),
      skip,
    );
  }
  const links = linksOf(topology);
  const suite = {
    ...routerSuite(factory, links),
    ...(explains(factory) ? explainSuite(factory, links) : {}),
    ...(inspects(factory) ? inspectSuite(factory, links) : {}),
  };
  registerSuite(
    `${name} on a ${topology}`,
    topology === "mesh" ? suite : { ...suite, ...relaySuite(factory, links) },
    skip,
  );
}

/** Returns the tests for all routers. */
export function routerSuite(factory: RouterFactory, links: Pairs): Suite {
  function make(
    options: VirtualNetworkOptions = {},
    made = factory,
  ): VirtualNetwork {
    return networkOf(links, made, options);
  }

  function neighboursOf(id: NodeId): NodeId[] {
    return links.filter((link) => link.includes(id)).flat()
      .filter((other) => other !== id);
  }

  return {
    "nodes has every other node, and never its own": () => {
      const network = make();
      for (const node of network.nodes) {
        assertEquals(
          [...node.router.nodes].sort(),
          IDS.filter((id) => id !== node.id),
        );
      }
    },

    "send() to one reaches that one only": () => {
      const network = make();
      assertEquals(network.node("a").send(["d"], text("hello")), 1);
      network.clock.tick(SETTLE);
      assertEquals(network.node("d").delivered, [{
        from: "a",
        payload: text("hello"),
      }]);
      assertEquals(network.node("b").delivered, []);
      assertEquals(network.node("c").delivered, []);
    },

    "send() to some reaches each of them once": () => {
      const network = make();
      assertEquals(network.node("b").send(["a", "d"], text("hello")), 2);
      network.clock.tick(SETTLE);
      assertEquals(network.node("a").delivered, [{
        from: "b",
        payload: text("hello"),
      }]);
      assertEquals(network.node("c").delivered, []);
      assertEquals(network.node("d").delivered, [{
        from: "b",
        payload: text("hello"),
      }]);
    },

    "send() to all reaches every other node once": () => {
      const network = make();
      for (const node of network.nodes) {
        assertEquals(node.send("all", text(node.id)), 3);
      }
      network.clock.tick(SETTLE);
      for (const node of network.nodes) {
        const senders = node.delivered.map(({ from }) => from).sort();
        assertEquals(senders, IDS.filter((id) => id !== node.id));
        for (const { from, payload } of node.delivered) {
          assertEquals(payload, text(from));
        }
      }
    },

    "send() to no node sends nothing": () => {
      const network = make();
      assertEquals(network.node("a").send([], text("hello")), 0);
    },

    "send() to an unreachable node throws its id, and sends nothing": () => {
      const network = make();
      const { router } = network.node("a");
      const before = network.node("a").sent;
      for (const id of ["nobody", "a"]) {
        const error = assertThrows(
          () => router.send(["b", id], text("x")),
          NodeUnreachableError,
          id,
        );
        assertEquals(error.id, id);
      }
      assertEquals(network.node("a").sent, before);
    },

    "send() keeps the order of a pair": () => {
      const network = make({ jitter: 20, outbox: 100_000 });
      const sent = Array.from({ length: 200 }, (_, i) => text(`${i}`));
      for (const payload of sent) {
        assertEquals(network.node("a").send(["d"], payload), 1);
        network.clock.tick(1);
      }
      network.clock.tick(SETTLE);
      assertEquals(
        network.node("d").delivered.map(({ payload }) => payload),
        sent,
      );
    },

    "send() does not modify the payload": () => {
      const network = make();
      const payload = text("hello");
      network.node("a").send("all", payload);
      network.clock.tick(SETTLE);
      assertEquals(payload, text("hello"));
    },

    "send() carries an empty payload and one of 64 KiB": () => {
      const network = make();
      const payloads = [
        new Uint8Array(),
        new Uint8Array(65_536).map((_, i) => i),
      ];
      for (const payload of payloads) network.node("a").send(["d"], payload);
      network.clock.tick(SETTLE);
      assertEquals(
        network.node("d").delivered.map(({ payload }) => payload),
        payloads,
      );
    },

    "send() uses the same lane on every link": () => {
      const lanes: Lane[] = [];
      const network = make(
        {},
        spied(factory, (packet, lane) => {
          if (packet.length >= 1000) lanes.push(lane);
        }),
      );
      for (const lane of ["control", "data", undefined] as const) {
        lanes.length = 0;
        network.node("a").send(["d"], new Uint8Array(1000), lane);
        network.clock.tick(SETTLE);
        assert(lanes.length > 0);
        assert(
          lanes.every((used) => used === (lane ?? "data")),
          `${lane}: ${lanes}`,
        );
      }
    },

    "send() does not count packets for which a link had no room": () => {
      const network = make({ outbox: 4 });
      let handed = 0;
      for (let i = 0; i < 10; i++) {
        handed += network.node("a").send(["b"], text(`${i}`));
      }
      network.clock.tick(SETTLE);
      const { length } = network.node("b").delivered;
      assert(
        length > 0 && handed < 10,
        `${handed} handed on, ${length} delivered`,
      );
      assert(length <= handed, `${handed} handed on, ${length} delivered`);
    },

    "link() down removes the route": () => {
      const network = make();
      for (const id of neighboursOf("d")) network.cut("d", id, "links");
      network.clock.until(
        () => !network.node("a").router.nodes.has("d"),
        SETTLE,
      );
      assertThrows(
        () => network.node("a").send(["d"], text("x")),
        NodeUnreachableError,
        "d",
      );
      assertEquals(network.node("a").send("all", text("x")), 2);
    },

    "link() up restores the route": () => {
      const network = make();
      for (const id of neighboursOf("d")) network.cut("d", id, "links");
      network.clock.until(
        () => !network.node("a").router.nodes.has("d"),
        SETTLE,
      );
      network.healAll();
      for (const [a, b] of links) network.connect(a, b);
      settle(network);
      network.node("a").send(["d"], text("back"));
      network.node("d").send(["a"], text("back"));
      network.clock.tick(SETTLE);
      assertEquals(network.node("d").delivered, [{
        from: "a",
        payload: text("back"),
      }]);
      assertEquals(network.node("a").delivered, [{
        from: "d",
        payload: text("back"),
      }]);
    },

    "finds a node again after its restart": () => {
      const network = make();
      network.node("a").send(["d"], text("before"));
      network.clock.tick(SETTLE);
      network.node("d").crash();
      network.clock.until(
        () => !network.node("a").router.nodes.has("d"),
        SETTLE,
      );
      network.node("d").restart();
      for (const id of neighboursOf("d")) network.connect("d", id);
      settle(network);
      network.node("a").send(["d"], text("after"));
      network.node("d").send(["a"], text("after"));
      network.clock.tick(SETTLE);
      assertEquals(network.node("d").delivered, [{
        from: "a",
        payload: text("after"),
      }]);
      assertEquals(network.node("a").delivered, [{
        from: "d",
        payload: text("after"),
      }]);
    },

    "link() and member() accept events about unknown nodes": () => {
      const network = make();
      const { router } = network.node("a");
      const member = { id: "x", incarnation: 1, addresses: ["virtual://x"] };
      router.link({ type: "down", id: "x", reason: "?" });
      router.link({ type: "unreachable", id: "x", reason: "?" });
      router.member({ type: "leave", member, reason: "left" });
      router.member({ type: "update", member });
      router.member({ type: "leave", member, reason: "failed" });
      network.clock.tick(SETTLE);
      assertEquals([...router.nodes].sort(), ["b", "c", "d"]);
    },

    "receive() never throws for 10,000 bad packets": () => {
      const samples: Uint8Array[] = [];
      const network = make(
        { outbox: 100_000 },
        spied(factory, (packet) => samples.push(packet)),
      );
      network.node("b").send("all", text("sample"));
      network.clock.tick(SETTLE);
      const random = seededRandom(42);
      const { router } = network.node("a");
      const known = samples.slice(0, 1000);
      for (let i = 0; i < 10_000; i++) {
        const from = random() < 0.9 ? "b" : "unknown";
        router.receive(
          from,
          garbage(random, known),
          random() < 0.5 ? "data" : "control",
        );
      }
      settle(network);
      network.node("a").send(["b"], text("still here"));
      network.clock.tick(SETTLE);
      assertEquals(network.node("b").delivered.at(-1), {
        from: "a",
        payload: text("still here"),
      });
    },

    "close() ends its timers, twice without effect": () => {
      const network = make();
      const node = network.node("d");
      const { router } = node;
      const member = { id: "a2", incarnation: 1, addresses: ["virtual://a2"] };
      router.member({ type: "join", member });
      router.close();
      router.close();
      const { sent, timers } = node;
      assertEquals(timers, 0);
      assertEquals(
        [router.send("all", text("x")), router.send(["a"], text("x"))],
        [0, 0],
      );
      router.receive("a", text("x"), "data");
      router.link({ type: "up", peer: member });
      router.link({ type: "down", id: "a", reason: "?" });
      router.member({ type: "leave", member, reason: "left" });
      assertEquals(
        [node.timers, node.sent, node.delivered.length],
        [0, sent, 0],
      );
    },

    "uses no time and no randomness but the context's": () => {
      assertSelfContained(() => {
        const network = make({ jitter: 5, seed: 9 });
        for (const node of network.nodes) node.send("all", text(node.id));
        network.clock.tick(SETTLE);
        return network.nodes.map((
          { delivered, sent, sentBytes },
        ) => [delivered, sent, sentBytes]);
      });
    },
  };
}
