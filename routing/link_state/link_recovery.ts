/**
 * Recovers the packets that were in flight on a link when it ended.
 *
 * On another route, the two nodes tell each other how many packets have arrived. Then exactly
 * the missing ones are sent again. If these counts do not arrive in time,
 * all unacknowledged packets are sent again.
 */

import { MalformedError } from "../common/bytes.ts";
import type { Broadcasts } from "./broadcasts.ts";
import type { Links, MapCounters } from "./links.ts";
import type { UnackedPacket } from "./retransmit_buffer.ts";
import type { Neighbour } from "./neighbour.ts";
import { readRouted, type ReceivedCounts } from "./packets.ts";
import type { RoutingTable } from "./routing_table.ts";
import type { Unicasts } from "./unicasts.ts";
import type { NodeId, RouterContext } from "../types.ts";

/** Time that the other node has to report what arrived, in ms. */
const REPORT_TIMEOUT = 500;
/** Maximum number of links that wait for such a report. */
const MAX_ENDED_LINKS = 64;

interface EndedLink {
  readonly neighbour: Neighbour;
  readonly reason: string;
  readonly cancel: () => void;
}

/** What a {@linkcode LinkRecovery} needs. */
export interface LinkRecoveryOptions {
  readonly context: RouterContext;
  readonly links: Links;
  readonly routingTable: RoutingTable;
  readonly unicasts: Unicasts;
  readonly broadcasts: Broadcasts;
  readonly counters: MapCounters;
}

/** Waits for the reports of ended links, and resends what did not arrive. */
export class LinkRecovery {
  readonly #options: LinkRecoveryOptions;
  /** Ended links by the number that this node gave them. */
  readonly #endedLinks = new Map<number, EndedLink>();
  #closed = false;

  constructor(options: LinkRecoveryOptions) {
    this.#options = options;
  }

  /** Number of links that wait for a report. */
  get size(): number {
    return this.#endedLinks.size;
  }

  /** Handles a link that has ended. */
  add(neighbour: Neighbour, why: string): void {
    const { id, link, retransmits, receivedCounts } = neighbour;
    retransmits.stop();
    if (retransmits.isEmpty) return;
    const cancel = this.#options.context.clock.after(
      REPORT_TIMEOUT,
      () => this.#end(link),
    );
    const reason = `the link to "${id}" has ended: ${why}`;
    this.#endedLinks.set(link, { neighbour, reason, cancel });
    if (receivedCounts !== null) this.#confirm(link, receivedCounts);
    if (this.#endedLinks.size <= MAX_ENDED_LINKS) return;
    for (const oldest of this.#endedLinks.keys()) return this.#end(oldest);
  }

  /** Resends all packets that a silent neighbour has not acknowledged. */
  bypass(neighbour: Neighbour): void {
    const reason = `node "${neighbour.id}" does not answer`;
    for (const unacked of neighbour.retransmits.take()) {
      this.#resend(unacked, neighbour, reason, false);
    }
  }

  /** Handles the numbers of packets that arrived over a link, which may still be open here. */
  countsReceived(by: NodeId, counts: ReceivedCounts): void {
    const { link } = counts;
    if (this.#endedLinks.get(link)?.neighbour.id === by) {
      return this.#confirm(link, counts);
    }
    const neighbour = this.#options.links.neighbours.get(by);
    if (neighbour?.link === link) neighbour.receivedCounts = counts;
  }

  /**
   * Handles a change of the graph. A node without a route has probably stopped, and
   * cannot report the packets that it has forwarded.
   */
  databaseChanged(): void {
    for (const { neighbour, reason } of [...this.#endedLinks.values()]) {
      const { id, retransmits } = neighbour;
      if (this.#options.routingTable.pathTo(id) !== null) continue;
      const others = retransmits.take((one) => !isFor(id, one));
      for (const unacked of others) {
        this.#resend(unacked, neighbour, reason, false);
      }
    }
  }

  close(): void {
    this.#closed = true;
    for (const { cancel } of this.#endedLinks.values()) cancel();
    this.#endedLinks.clear();
  }

  #confirm(link: number, { control, data }: ReceivedCounts): void {
    const retransmits = this.#endedLinks.get(link)?.neighbour.retransmits;
    retransmits?.confirm("control", control);
    retransmits?.confirm("data", data);
    this.#end(link, true);
  }

  #end(link: number, isReported: boolean = false): void {
    const ended = this.#endedLinks.get(link);
    if (ended === undefined) return;
    this.#endedLinks.delete(link);
    ended.cancel();
    const { neighbour, reason } = ended;
    for (const unacked of neighbour.retransmits.take()) {
      this.#resend(unacked, neighbour, reason, isReported);
    }
  }

  /** Sends a packet on another route. `isLost` is false if it may have arrived. */
  #resend(
    unacked: UnackedPacket,
    neighbour: Neighbour,
    reason: string,
    isLost: boolean,
  ): void {
    if (this.#closed) return;
    const { unicasts, broadcasts, counters } = this.#options;
    try {
      const routed = readRouted(unacked.packet);
      if (routed === null) broadcasts.recover(unacked, neighbour, reason);
      else if (isLost) unicasts.detour(routed, unacked.lane, reason);
      else unicasts.resendUncertain(routed, unacked.lane, reason, neighbour);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      counters.malformed++;
    }
  }
}

/** Returns true if a packet was only for the node at the end of its link. */
function isFor(id: NodeId, { packet, isAlone }: UnackedPacket): boolean {
  const routed = readRouted(packet);
  return routed === null ? isAlone : routed.path.at(-1) === id;
}
