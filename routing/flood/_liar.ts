/**
 * A router for tests of other nodes against a hostile one. This file registers no
 * tests.
 */
import type { Lane, NodeId, RouterContext, RouterFactory } from "../types.ts";

/** A node that sends the packets of the test, and keeps those that it receives. */
export class Liar {
  readonly got: Uint8Array[] = [];
  #context: RouterContext | null = null;

  readonly router: RouterFactory = (context) => {
    this.#context = context;
    return {
      nodes: new Set(),
      send: () => 0,
      receive: (_from, packet) => {
        this.got.push(packet);
      },
      link: () => {},
      member: () => {},
      close: () => {},
    };
  };

  send(to: NodeId, packet: Uint8Array, lane: Lane = "data"): void {
    this.#context?.links.send(to, packet, lane);
  }
}
