/**
 * The other event systems, configured as their documentation recommends.
 *
 * If a system sends bytes, objects are encoded as MessagePack by msgpackr, the format
 * of this project. Moleculer uses its own JSON.
 *
 * @module
 */

import type { Peer } from "../events/peer.ts";
import { installPackages, installServer } from "./install.ts";
import { peerOf, type System } from "./system.ts";
import { libp2p, moleculer, nats, redis, zeromq } from "./systems.ts";

/** A system that could not be installed. */
export interface Missing {
  /** Its name in the report. */
  readonly name: string;
  /** The reason, and what to do about it. */
  readonly reason: string;
}

const SYSTEMS: readonly (readonly [string, () => Promise<System>])[] = [
  ["NATS", async () => nats(await installServer("nats-server"))],
  ["ZeroMQ", () => Promise.resolve(zeromq())],
  ["Redis", async () => redis(await installServer("redis-server"))],
  ["Moleculer", () => Promise.resolve(moleculer())],
  ["libp2p (StrictNoSign)", () => Promise.resolve(libp2p("StrictNoSign"))],
  ["libp2p (StrictSign)", () => Promise.resolve(libp2p("StrictSign"))],
];

/**
 * Installs the other event systems if they are missing, and returns those that can be
 * measured. Prints its steps to stderr.
 */
export async function peers(): Promise<
  { readonly peers: readonly Peer[]; readonly missing: readonly Missing[] }
> {
  const peers: Peer[] = [];
  const missing: Missing[] = [];
  for (const [name, setUp] of SYSTEMS) {
    try {
      await installPackages();
      peers.push(peerOf(await setUp()));
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      missing.push({ name, reason });
    }
  }
  return { peers, missing };
}
