/** Guests without keys, for tests. */
import type { Protocol, Rights } from "@devts/protocol";
import { v1 } from "@devts/protocol/v1";

/** As long as the ids of members, so that a packet can be changed to name one of them. */
export const GUEST = "eva";

/** Creates a protocol by which nodes whose ids begin with `GUEST` have proved that they are guests. */
export function protocolWithGuest(rights: Rights): Protocol {
  const inner = v1();
  return {
    ...inner,
    async introduce(channel, options) {
      const introduced = await inner.introduce(channel, {
        ...options,
        admit: (peer) =>
          options.admit(peer, peer.id.startsWith(GUEST) ? { rights } : {}),
      });
      if (!("peer" in introduced)) return introduced;
      const isGuest = introduced.peer.id.startsWith(GUEST);
      return { ...introduced, proven: isGuest ? { rights } : {} };
    },
  };
}
