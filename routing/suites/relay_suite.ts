import { assert, assertEquals } from "@std/assert";
import type { Lane, NodeId, RouterFactory } from "../types.ts";
import {
  IDS,
  networkOf,
  type Pairs,
  SETTLE,
  spied,
  text,
} from "./router_network.ts";
import type { Suite } from "./suite.ts";

/** Returns the tests for routers that relay packets. */
export function relaySuite(factory: RouterFactory, links: Pairs): Suite {
  return {
    "send() reaches all nodes once, in the order of each sender": () => {
      const options = { jitter: 20, outbox: 100_000 };
      const network = networkOf(links, factory, options);
      const expected = new Map<string, string[]>();
      const expect = (from: NodeId, to: NodeId, content: string): void => {
        const pair = `${from} to ${to}`;
        expected.getOrInsert(pair, []).push(content);
      };
      for (let i = 0; i < 200; i++) {
        for (const node of network.nodes) {
          const others = IDS.filter((id) => id !== node.id);
          const to = others[i % 7];
          node.send(to === undefined ? "all" : [to], text(`${i}`));
          for (const id of others) {
            if (to === undefined || to === id) expect(node.id, id, `${i}`);
          }
        }
        network.clock.tick(1);
      }
      network.clock.tick(SETTLE);
      const seen = new Map<string, string[]>();
      for (const { id, delivered } of network.nodes) {
        for (const { from, payload } of delivered) {
          const pair = `${from} to ${id}`;
          const content = new TextDecoder().decode(payload);
          seen.getOrInsert(pair, []).push(content);
        }
      }
      for (const [pair, contents] of expected) {
        assertEquals(seen.get(pair), contents, pair);
      }
    },

    "send() to all uses each link twice at most": () => {
      let packets = 0;
      const router = spied(factory, (_packet, lane) => {
        if (lane === "data") packets++;
      });
      const network = networkOf(links, router, {});
      network.node("b").send("all", text("hello"));
      network.clock.tick(SETTLE);
      assert(packets >= 3 && packets <= 2 * links.length, `${packets} packets`);
    },

    "receive() accepts a packet once, from any neighbour": () => {
      const packets: [Uint8Array, Lane][] = [];
      const router = spied(
        factory,
        (packet, lane) => packets.push([packet, lane]),
      );
      const network = networkOf(links, router, { outbox: 100_000 });
      network.node("a").send("all", text("to all"));
      network.node("a").send(["d"], text("to one"));
      network.clock.tick(1000);
      const recorded = packets.slice();
      for (const node of network.nodes) {
        for (const neighbour of node.neighbours) {
          for (const [packet, lane] of recorded) {
            node.router.receive(neighbour, packet, lane);
          }
        }
      }
      network.clock.tick(SETTLE);
      for (const { id, delivered } of network.nodes) {
        assertEquals(delivered.length, id === "a" ? 0 : id === "d" ? 2 : 1, id);
      }
    },

    "undelivered() reports every packet that is lost with a link": () => {
      const network = networkOf(links, factory, { latency: 5 });
      const { id: last } = network.node("d");
      const lost: string[] = [];
      for (let i = 0; i < 20; i++) {
        network.node("a").send(["d"], text(`payload ${i}`));
        network.clock.tick(1);
        if (i === 10) {
          for (const [a, b] of links) {
            if (a === last || b === last) network.cut(a, b, "links");
          }
        }
        if (!network.node("a").router.nodes.has("d")) break;
      }
      const sent = network.node("a").router.nodes.has("d") ? 20 : 11;
      network.clock.tick(SETTLE);
      for (const one of network.node("a").undelivered) {
        assertEquals(one.to, "d");
        assert(IDS.some((id) => id === one.lastHop), one.lastHop);
        assert(one.reason !== "");
        lost.push(new TextDecoder().decode(one.head));
      }
      const arrived = network.node("d").delivered.map(({ payload }) =>
        new TextDecoder().decode(payload)
      );
      const known = new Set([...arrived, ...lost]);
      for (let i = 0; i < sent; i++) {
        assert(known.has(`payload ${i}`), `payload ${i} was lost in silence`);
      }
    },

    "undelivered() reports packets for a node that has become silent": () => {
      const network = networkOf(links, factory, {});
      network.node("d").crash("silence");
      network.node("a").send(["d"], text("hello"));
      network.clock.tick(SETTLE);
      const [lost] = network.node("a").undelivered;
      assertEquals([lost?.to, lost?.head], ["d", text("hello")]);
    },
  };
}
