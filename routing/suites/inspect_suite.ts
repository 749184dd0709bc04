import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "../common/random.ts";
import { VirtualNetwork } from "../sim/virtual_network.ts";
import type { InspectedPacket, NodeId, RouterFactory } from "../types.ts";
import { isInspecting, withLeaves } from "./leaves.ts";
import {
  altered,
  IDS,
  networkOf,
  type Pairs,
  type SentPacket,
  SETTLE,
  text,
} from "./router_network.ts";
import { garbage, type Suite } from "./suite.ts";

/** Returns true if a router can inspect packets. */
export function inspects(factory: RouterFactory): boolean {
  const network = new VirtualNetwork();
  return isInspecting(network.add("a", { router: factory }).router);
}

/** Returns the tests for routers that can inspect packets, and for leaves. */
export function inspectSuite(factory: RouterFactory, links: Pairs): Suite {
  function make(): { network: VirtualNetwork; sent: SentPacket[] } {
    const sent: SentPacket[] = [];
    const router = altered(factory, (one) => {
      sent.push(one);
      return one.packet;
    });
    return { network: networkOf(links, router, {}), sent };
  }

  function inspect(
    network: VirtualNetwork,
    { by, packet }: Omit<SentPacket, "lane">,
  ): InspectedPacket | null {
    const { router } = network.node("b");
    assert(isInspecting(router));
    return router.inspect(by, packet);
  }

  /** Adds nodes that recognize leaves by their ids. */
  function leafy(ids: readonly NodeId[], pairs: Pairs): VirtualNetwork {
    const network = new VirtualNetwork({ seed: 3, outbox: 100_000 });
    for (const id of ids) network.add(id, { router: withLeaves(factory) });
    for (const [a, b] of pairs) network.connect(a, b);
    network.clock.tick(SETTLE);
    return network;
  }

  function textsOf(network: VirtualNetwork, id: NodeId): string[] {
    return network.node(id).delivered.map(({ from, payload }) =>
      `${from}: ${new TextDecoder().decode(payload)}`
    );
  }

  return {
    "inspect() returns the origin, the recipient and the payload of a packet":
      () => {
        const { network, sent } = make();
        for (const { id } of network.nodes) {
          const others = IDS.filter((other) => other !== id);
          for (const lane of ["data", "control"] as const) {
            network.node(id).send("all", text(`*${id}>all`), lane);
            for (const to of others) {
              network.node(id).send([to], text(`*${id}>${to}`), lane);
            }
          }
        }
        network.clock.tick(SETTLE);
        const seen = new Set<string>();
        for (const one of sent) {
          const read = inspect(network, one);
          assert(read !== null, `${one.packet}`);
          const { origin, to, payload, own } = read;
          if (payload === null) continue;
          const { packet, by } = one;
          assertEquals(
            payload,
            packet.subarray(packet.length - payload.length),
          );
          assertEquals(payload.buffer, packet.buffer);
          assertEquals(payload, text(`*${origin}>${to ?? "all"}`));
          if (by === origin) assertEquals(own, packet);
          seen.add(`${origin}>${to ?? "all"}`);
        }
        assertEquals(seen.size, 16);
      },

    "inspect() returns a payload that can be replaced": () => {
      const { router: reader } = new VirtualNetwork()
        .add("reader", { router: factory });
      assert(isInspecting(reader));
      const others = [text("another one, which is longer"), text("")];
      for (const other of others) {
        const network = networkOf(
          links,
          altered(factory, ({ by, packet }) => {
            const read = reader.inspect(by, packet);
            if (!read?.payload || read.payload.length !== 5) return packet;
            const head = packet.length - read.payload.length;
            return Uint8Array.of(...packet.subarray(0, head), ...other);
          }),
          {},
        );
        network.node("a").send(["d"], text("hello"));
        network.node("a").send("all", text("hello"));
        network.clock.tick(SETTLE);
        const expected = { from: "a", payload: other };
        assertEquals(network.node("d").delivered, [expected, expected]);
        assertEquals(network.node("b").delivered, [expected]);
      }
    },

    "inspect() separates the information of a node about itself": () => {
      const { network, sent } = make();
      network.cut("a", "b", "links");
      network.clock.tick(SETTLE);
      network.connect("a", "b");
      network.clock.tick(SETTLE);
      for (const one of sent) {
        const read = inspect(network, one);
        assert(read !== null);
        // The rest of a packet can be inspected again, and is complete.
        const { own } = read;
        if (own === null) continue;
        assertEquals(inspect(network, { ...one, packet: own })?.own, own);
      }
    },

    "no route leads through a leaf, even if it is shorter": () => {
      const ids = ["a", "b", "c", "d", "e", "leaf"];
      const network = leafy(ids, [
        ...[["a", "b"], ["b", "c"], ["c", "d"], ["d", "e"]] as const,
        ...[["leaf", "a"], ["leaf", "e"]] as const,
      ]);
      const expected: Record<NodeId, string[]> = { a: [], e: [], leaf: [] };
      for (let i = 0; i < 20; i++) {
        for (const [from, to] of [["a", "e"], ["e", "a"]] as const) {
          assertEquals(network.node(from).send([to], text(`one ${i}`)), 1);
          network.node(from).send("all", text(`all ${i}`));
          expected[to]?.push(`${from}: one ${i}`, `${from}: all ${i}`);
          expected.leaf?.push(`${from}: all ${i}`);
        }
        network.clock.tick(500);
      }
      network.clock.tick(10_000);
      for (const [id, texts] of Object.entries(expected)) {
        assertEquals(textsOf(network, id).sort(), texts.sort(), id);
      }
      for (const { undelivered } of network.nodes) {
        assertEquals(undelivered, []);
      }
      // The leaf can still be reached, and can send.
      network.node("c").send(["leaf"], text("to the leaf"));
      network.node("leaf").send("all", text("from the leaf"));
      network.clock.tick(10_000);
      assertEquals(textsOf(network, "leaf").at(-1), "c: to the leaf");
      for (const id of ["a", "b", "c", "d", "e"]) {
        assertEquals(textsOf(network, id).at(-1), "leaf: from the leaf");
      }
    },

    "two nodes with only a leaf between them cannot reach each other": () => {
      const network = leafy(["a", "b", "leaf"], [["leaf", "a"], ["leaf", "b"]]);
      for (const id of ["a", "b"]) {
        assertEquals([...network.node(id).router.nodes], ["leaf"]);
      }
      assertEquals([...network.node("leaf").router.nodes].sort(), ["a", "b"]);
    },

    "inspect() accepts any bytes, and changes nothing": () => {
      const { network, sent } = make();
      network.node("a").send("all", text("hello"));
      network.node("a").send(["d"], text("hello"));
      network.clock.tick(SETTLE);
      const random = seededRandom(3);
      const known = sent.slice(-500).map(({ packet }) => packet);
      const { events } = network;
      const packets = known.map((packet) => packet.slice());
      for (let i = 0; i < 20_000; i++) {
        const packet = garbage(random, known);
        const read = inspect(network, { by: "a", packet });
        if (read?.payload) {
          const head = packet.length - read.payload.length;
          assertEquals(read.payload.byteOffset, packet.byteOffset + head);
        }
      }
      assertEquals(network.events, events);
      assertEquals(known, packets);
      network.node("a").send(["b"], text("still here"));
      network.clock.tick(SETTLE);
      assertEquals(
        network.node("b").delivered.at(-1)?.payload,
        text("still here"),
      );
    },
  };
}
