/**
 * Starts the raw processes with which the benchmark compares all systems. Their program is
 * `raw.ts`.
 */
import type { CarrierName } from "./carriers.ts";
import { Child } from "../harness/child.ts";
import type { Peer } from "./peer.ts";
import { own } from "../report/versions.ts";

const PROGRAM = new URL("raw.ts", import.meta.url);

/** TCP by `Deno.Conn`, with msgpackr for objects. */
export const raw: Peer = rawOver("tcp");

/** Returns the same system over another carrier. Its certificates derive from a secret. */
export function rawOver(carrier: CarrierName, secret = ""): Peer {
  return {
    name: `raw Deno ${carrier.toUpperCase()}`,
    kinds: ["object128", "bytes128", "bytes1k", "bytes64k"],
    requests: true,
    versions: own,
    async start(processes, subscribers, { pinned = false } = {}) {
      const spawn = (processor: number) =>
        processes.use(
          new Child(PROGRAM, {
            args: [carrier, secret],
            ...(pinned && { processor }),
          }),
        );
      const party = {
        publisher: spawn(0),
        subscribers: Array.from({ length: subscribers }, () => spawn(1)),
      };
      for (const [index, subscriber] of party.subscribers.entries()) {
        const ports = await subscriber.ask("listen");
        await party.publisher.ask("subscriber", {
          port: ports.number("events"),
        });
        if (index > 0) continue;
        await party.publisher.ask("server", { port: ports.number("requests") });
      }
      return party;
    },
  };
}
