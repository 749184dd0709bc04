import type { Lane, NodeId, RouterLinks } from "../types.ts";

/** Sends the packets of all parts of `gossipRouter`, and has their common counters. */
export class Sender {
  readonly #links: RouterLinks;
  readonly counters = {
    dropped: 0,
    malformed: 0,
    strange: 0,
    looped: 0,
    expired: 0,
    lost: 0,
  };

  constructor(links: RouterLinks) {
    this.#links = links;
  }

  /** Sends a packet to a linked node. Returns false if there is no room. */
  send(to: NodeId, packet: Uint8Array, lane: Lane = "control"): boolean {
    if (this.#links.send(to, packet, lane)) return true;
    this.counters.dropped++;
    return false;
  }

  count(kind: keyof Sender["counters"]): void {
    this.counters[kind]++;
  }
}
