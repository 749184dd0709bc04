// A router drops duplicates by their number, and forgets that a restarted node counts from 1. The twin forgets the number with the link.
import {
  NodeUnreachableError,
  type Peer,
  type RouterFactory,
} from "@devts/devts/routing";
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  const router: RouterFactory = ({ clock, links, up }) => {
    const nodes = new Set<string>();
    const members = new Map<string, Peer>();
    const seen = new Map<string, number>();
    let sent = 0;
    let cancel = clock.after(1_000, function dial() {
      for (const peer of members.values()) {
        if (!nodes.has(peer.id)) links.connect(peer);
      }
      cancel = clock.after(1_000, dial);
    });
    return {
      nodes,
      format: "numbered",
      send(to, payload, lane = "data") {
        const ids = to === "all" ? [...nodes] : to;
        const missing = ids.find((id) => !nodes.has(id));
        if (missing !== undefined) throw new NodeUnreachableError(missing);
        if (lane === "data") sent++;
        const packet = Uint8Array.of(sent >> 8, sent, ...payload);
        return ids.filter((id) => links.send(id, packet, lane)).length;
      },
      receive(from, packet, lane) {
        const [high = 0, low = 0] = packet;
        if (lane !== "control") {
          if ((high << 8 | low) <= (seen.get(from) ?? 0)) return;
          seen.set(from, high << 8 | low);
        }
        up.deliver(from, packet.subarray(2));
      },
      link(event) {
        if (event.type === "up") nodes.add(event.peer.id);
        if (event.type === "up" && isCorrect) seen.delete(event.peer.id);
        if (event.type === "down") nodes.delete(event.id);
      },
      member(event) {
        const { id } = event.member;
        if (event.type !== "leave") return void members.set(id, event.member);
        members.delete(id);
        if (event.reason !== "restarted") links.disconnect(id, event.reason);
      },
      close: () => cancel(),
    };
  };
  return await simulate({
    node: () => ({ router }),
    setup(node, { ids }) {
      node.on("ping", () => true);
      const others = ids.filter((id) => id !== node.id);
      return {
        ping: () =>
          Promise.all(
            others.map((id) => node.request(id, "ping").catch(() => false)),
          ),
      };
    },
    run: (sim) =>
      clients(sim, 30, (id) => sim.request(`ping ${id}`, (app) => app.ping())),
    check: async (app) =>
      expect(
        (await app.ping()).every(Boolean),
        "a running node does not answer",
      ),
  });
};
