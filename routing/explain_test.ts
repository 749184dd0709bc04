import { assert, assertEquals } from "@std/assert";
import type { ExplainingRouter, RouteExplanation } from "./explain.ts";
import { gossipRouter } from "./gossip/gossip.ts";
import { hopRouter } from "./flood/hop.ts";
import { mapRouter } from "./link_state/map.ts";
import { pathRouter } from "./flood/path.ts";
import { VirtualNetwork } from "./sim/virtual_network.ts";
import type { NodeId, Router, RouterFactory } from "./types.ts";

/** Nodes that are linked as `links` say, and nobody dials. */
function networkOf(
  router: RouterFactory,
  ...links: readonly (readonly [NodeId, NodeId])[]
): VirtualNetwork {
  const network = new VirtualNetwork({ latency: 2 });
  for (const id of new Set(links.flat())) network.add(id, { router });
  for (const [a, b] of links) network.connect(a, b);
  network.clock.tick(2_000);
  return network;
}

function isExplaining(router: Router): router is ExplainingRouter {
  return "explain" in router;
}

function explain(
  network: VirtualNetwork,
  from: NodeId,
  to: NodeId,
): RouteExplanation {
  const { router } = network.node(from);
  assert(isExplaining(router));
  return router.explain(to);
}

Deno.test("hopRouter() explains which neighbours forward a flood", () => {
  const router = hopRouter({ links: 0 });
  const network = networkOf(router, ["a", "b"], ["b", "c"], ["a", "d"]);
  assertEquals(explain(network, "a", "c"), {
    how: "flood",
    why: 'all 2 neighbours forward it; its last flood came through "b"',
    ways: [{ nodes: ["a", "b", "c"], isWhole: false }],
  });
  network.disconnect("c", "b");
  network.clock.tick(10_000);
  assertEquals(explain(network, "c", "a").why, "this node has no links");
});

Deno.test("pathRouter() explains that packets wait for a search", () => {
  const router = pathRouter({ links: 0 });
  const network = networkOf(router, ["a", "b"], ["b", "c"]);
  assertEquals(explain(network, "a", "c"), {
    how: "wait",
    why: "no route to it is known; packets wait for a search of at most 2.7 s",
    ways: [],
  });
  network.node("a").send(["c"], new Uint8Array(1));
  assertEquals(explain(network, "a", "c"), {
    how: "wait",
    why: "a search for a route to it is under way; waiting packets: 1",
    ways: [],
  });
  network.clock.tick(1_000);
  assertEquals(explain(network, "a", "c"), {
    how: "route",
    why: "the only known route",
    ways: [{ nodes: ["a", "b", "c"], isWhole: true }],
  });
});

Deno.test("mapRouter() explains costs, alternative routes, and why there is none", () => {
  const router = mapRouter({ links: 0 });
  const network = networkOf(
    router,
    ["a", "b"],
    ["b", "c"],
    ["a", "d"],
    ["d", "e"],
    ["e", "c"],
  );
  const { how, why, ways } = explain(network, "a", "c");
  assertEquals([how, why], ["route", "the shortest route"]);
  assertEquals(
    ways.map(({ nodes, cost, roundTrip }) => [nodes, cost, roundTrip]),
    [[["a", "b", "c"], 2, 4], [["a", "d", "e", "c"], undefined, 4]],
  );
  network.disconnect("c", "b");
  network.disconnect("c", "e");
  network.clock.tick(500);
  assertEquals(explain(network, "a", "c").how, "wait");
  network.clock.tick(2_000);
  assertEquals(explain(network, "a", "c"), {
    how: "none",
    why: "it was announced, but there is no route to it",
    ways: [],
  });
  assertEquals(explain(network, "a", "z").why, "no node has announced it");
});

Deno.test("mapRouter() explains a route around a link that does not answer", () => {
  const router = mapRouter({ links: 0 });
  const network = networkOf(router, ["a", "b"], ["b", "c"], ["a", "c"]);
  assertEquals(explain(network, "a", "c").how, "link");
  network.cut("a", "c");
  network.clock.tick(60_000);
  const { how, why, ways } = explain(network, "a", "c");
  assertEquals([how, ways[0]?.nodes], ["route", ["a", "b", "c"]]);
  assertEquals(
    why,
    "its link does not answer, and this is the shortest route around it",
  );
});

Deno.test("gossipRouter() explains that the link on a route has ended", () => {
  const router = gossipRouter({ links: 0 });
  const network = networkOf(router, ["a", "b"], ["b", "c"], ["a", "d"]);
  assertEquals(explain(network, "a", "c"), {
    how: "next-hop",
    why: 'its latest beacon came through "b"',
    ways: [{ nodes: ["a", "b", "c"], isWhole: false, roundTrip: 4 }],
  });
  network.disconnect("a", "b");
  network.clock.tick(10);
  const { how, why } = explain(network, "a", "c");
  assertEquals(how, "wait");
  assert(why.startsWith("the link on the route to it has ended"));
});
