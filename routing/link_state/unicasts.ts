/**
 * Unicasts of link-state routing, and reports about packets.
 *
 * A packet lists its whole path, so that relays need not have the same database, and no
 * node forwards it twice. If the next link is broken, a relay sends the packet around it.
 * If there is no route around it, the packet returns to its origin, which sends it again.
 * After eight such detours it is reported as undelivered.
 */

import { concat } from "../common/bytes.ts";
import type { LinkStateDatabase } from "./database.ts";
import type { DatabaseExchange } from "./exchange.ts";
import type { Links, MapCounters } from "./links.ts";
import type { Neighbour } from "./neighbour.ts";
import {
  BOUNCED,
  headOf,
  readReport,
  readUnicast,
  RECEIVED,
  type ReceivedCounts,
  REPORT,
  type Routed,
  UNICAST,
  writeReceivedCounts,
  writeReport,
  writeRouted,
  writeUnicastHead,
} from "./packets.ts";
import type { RoutingTable } from "./routing_table.ts";
import type { Resequencer } from "../ordering/resequencer.ts";
import { epochOf } from "../incarnation.ts";
import type { Lane, NodeId, RouterContext } from "../types.ts";

/** Maximum number of detours of a packet. */
const MAX_DETOURS = 8;
/** Time that a payload waits at its origin for a route, in ms. */
const ROUTE_TIMEOUT = 1000;
/** Limits of the waiting payloads, in number and in bytes. */
const MAX_WAITING = 1024;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;

/** Reason if a packet for an earlier run of its target is not delivered. */
const RESTARTED = "it has restarted";
/** Reason if a later packet of the same origin has been delivered already. */
const TOO_LATE = "it arrived too late for its order";

/** A unicast at its origin. */
interface PendingUnicast {
  readonly to: NodeId;
  readonly content: readonly Uint8Array[];
  readonly payload: Uint8Array;
  /** The epoch of the only run of the target that may get it; 0 for any run. */
  readonly targetEpoch: number;
  readonly lane: Lane;
  readonly detours: number;
  /** The node that had it last. */
  readonly lastHop: NodeId;
}

export interface UnicastsOptions {
  readonly context: RouterContext;
  readonly links: Links;
  readonly database: LinkStateDatabase;
  readonly routingTable: RoutingTable;
  readonly resequencer: Resequencer;
  readonly exchange: DatabaseExchange;
  readonly counters: MapCounters;
}

/** Sends and forwards payloads for one node. */
export class Unicasts {
  readonly #options: UnicastsOptions;
  /** Payloads without a route, and the time until which they wait. */
  #waiting: { readonly unicast: PendingUnicast; readonly until: number }[] = [];
  #waitingBytes = 0;
  #cancel: (() => void) | null = null;
  #closed = false;

  constructor(options: UnicastsOptions) {
    this.#options = options;
  }

  /** Sends a payload of this node. Returns false if there is no room for it. */
  send(to: NodeId, payload: Uint8Array, lane: Lane): boolean {
    const { resequencer, context: { self } } = this.#options;
    const stamp = resequencer.nextStamp(to, lane);
    return this.#start({
      to,
      content: [writeUnicastHead({ stamp, targetEpoch: 0 }), payload],
      payload,
      targetEpoch: 0,
      lane,
      detours: 0,
      lastHop: self.id,
    });
  }

  #start(unicast: PendingUnicast): boolean {
    const { to, content, lane, detours } = unicast;
    const path = this.#options.routingTable.pathTo(to);
    if (path === null) return this.#wait(unicast);
    return this.#send({ kind: UNICAST, path, detours }, 0, content, lane);
  }

  /** Sends a packet to the node that follows the one at `at` on its path. */
  #send(
    head: Omit<Routed, "content">,
    at: number,
    content: readonly Uint8Array[],
    lane: Lane,
  ): boolean {
    const next = head.path[at + 1];
    return next !== undefined &&
      this.#options.links.forward(next, writeRouted(head, content), lane);
  }

  /** Returns true if the path of a packet ends at this node. Otherwise, forwards or drops the packet. */
  relay(from: NodeId, routed: Routed, packet: Uint8Array, lane: Lane): boolean {
    const { context: { self }, links, counters } = this.#options;
    const { path } = routed;
    const at = path.indexOf(self.id);
    if (at < 1 || path[at - 1] !== from) {
      counters.forged++;
      return false;
    }
    const next = path[at + 1];
    if (next === undefined) return true;
    if (!links.isOpen(next)) {
      this.detour(routed, lane, `it has no link to "${next}"`);
    } else if (!links.forward(next, packet, lane)) {
      this.#drop(routed, noRoom(next));
    }
    return false;
  }

  // -- Arrival --

  /** Handles a unicast for this node, one that has returned, or a report about one. */
  receive(routed: Routed, lane: Lane): void {
    const { kind, path, content } = routed;
    const origin = path[0] ?? "";
    if (kind === UNICAST) return this.#deliver(origin, content, lane);
    if (kind === BOUNCED) return this.#resend(routed, lane);
    const { to, head, reason } = readReport(content);
    this.#options.context.up.undelivered(to, head, origin, reason);
  }

  #deliver(origin: NodeId, content: Uint8Array, lane: Lane): void {
    const { context: { self }, resequencer, counters, exchange } =
      this.#options;
    const { stamp, targetEpoch, payload } = readUnicast(content);
    const isValid = stamp.origin === origin && stamp.to === self.id &&
      stamp.lane === lane;
    if (!isValid) counters.forged++;
    // The previous run of this node may have received it already.
    else if (targetEpoch !== 0 && !exchange.isOwnRun(targetEpoch)) {
      this.report(origin, self.id, payload, RESTARTED);
    } else if (
      resequencer.markSeen(stamp) && !resequencer.deliver(stamp, payload)
    ) this.report(origin, self.id, payload, TOO_LATE);
  }

  /** Sends a unicast again that returned to this node. */
  #resend({ path, detours, content }: Routed, lane: Lane): void {
    const { context: { self }, counters } = this.#options;
    const { stamp, targetEpoch, payload } = readUnicast(content);
    const { origin, to } = stamp;
    if (
      origin !== self.id || to === null || to === self.id || stamp.lane !== lane
    ) {
      counters.forged++;
      return;
    }
    const lastHop = path[0] ?? self.id;
    if (detours >= MAX_DETOURS) {
      return this.#fail(to, payload, lastHop, "it came back too often");
    }
    this.#restart({
      to,
      content: [content],
      payload,
      targetEpoch,
      lane,
      detours,
      lastHop,
    });
  }

  #restart(unicast: PendingUnicast): void {
    const { to, payload, targetEpoch, lastHop } = unicast;
    const known = this.#options.database.get(to)?.advert.incarnation ?? 0;
    if (targetEpoch !== 0 && targetEpoch !== epochOf(known)) {
      return this.#fail(to, payload, lastHop, RESTARTED);
    }
    if (this.#start(unicast)) return;
    const { self } = this.#options.context;
    this.#fail(to, payload, self.id, "there is no room for it");
  }

  // -- Detours --

  /**
   * Resends a packet that its next node may have received. If that node is the target,
   * only the same run may get it, since the next one could not recognize a duplicate.
   *
   * @throws {MalformedError} If it is malformed.
   */
  resendUncertain(
    routed: Routed,
    lane: Lane,
    reason: string,
    { id, incarnation }: Neighbour,
  ): void {
    if (routed.kind !== UNICAST || routed.path.at(-1) !== id) {
      return this.detour(routed, lane, reason);
    }
    const { stamp, payload } = readUnicast(routed.content);
    const head = writeUnicastHead({ stamp, targetEpoch: epochOf(incarnation) });
    const content = concat(head, payload);
    this.detour({ ...routed, content }, lane, reason);
  }

  /**
   * Sends a packet around the nodes that it has passed. If there is no route, it
   * returns to its origin.
   */
  detour(routed: Routed, lane: Lane, reason: string): void {
    const { context: { self }, routingTable, counters } = this.#options;
    const { kind, path, detours, content } = routed;
    const at = path.indexOf(self.id);
    const passed = path.slice(0, Math.max(0, at));
    const target = path.at(-1) ?? "";
    if (detours >= MAX_DETOURS) return this.#drop(routed, reason);
    const rest = routingTable.pathAround(target, passed);
    if (rest !== null) {
      const head = { kind, path: [...passed, ...rest], detours: detours + 1 };
      if (!this.#send(head, at, [content], lane)) {
        this.#drop(routed, noRoom(rest[1] ?? ""));
      }
    } else if (kind !== UNICAST) counters.lost++;
    else if (at > 0) this.#sendBack(routed, lane);
    else this.#resend({ ...routed, detours: detours + 1 }, lane);
  }

  #sendBack(
    { path: [origin = ""], detours, content }: Routed,
    lane: Lane,
  ): void {
    const path = this.#options.routingTable.pathTo(origin) ?? [];
    const head = { kind: BOUNCED, path, detours: detours + 1 } as const;
    if (!this.#send(head, 0, [content], lane)) this.#options.counters.lost++;
  }

  #drop({ kind, path, content }: Routed, reason: string): void {
    if (kind !== UNICAST) {
      this.#options.counters.lost++;
      return;
    }
    const { stamp, payload } = readUnicast(content);
    this.report(stamp.origin, path.at(-1) ?? "", payload, reason);
  }

  /** Reports to the origin that a payload could not be delivered. */
  report(
    origin: NodeId,
    to: NodeId,
    payload: Uint8Array,
    reason: string,
  ): void {
    const { context: { self }, routingTable, counters } = this.#options;
    if (origin === self.id) return this.#fail(to, payload, self.id, reason);
    const path = routingTable.pathTo(origin) ?? [];
    const content = [writeReport({ to, reason, head: headOf(payload) })];
    const head = { kind: REPORT, path, detours: 0 } as const;
    if (!this.#send(head, 0, content, "control")) counters.lost++;
  }

  /**
   * Sends the other node of an ended link the numbers of packets that arrived over it.
   */
  sendCounts(to: NodeId, counts: ReceivedCounts): void {
    const path = this.#options.routingTable.pathTo(to) ?? [];
    const head = { kind: RECEIVED, path, detours: 0 } as const;
    this.#send(head, 0, [writeReceivedCounts(counts)], "control");
  }

  #fail(
    to: NodeId,
    payload: Uint8Array,
    lastHop: NodeId,
    reason: string,
  ): void {
    this.#options.context.up.undelivered(to, headOf(payload), lastHop, reason);
  }

  // -- Waiting for a route --

  #wait(unicast: PendingUnicast): boolean {
    const { context: { clock }, counters } = this.#options;
    const bytes = this.#waitingBytes + unicast.payload.length;
    if (this.#waiting.length >= MAX_WAITING || bytes > MAX_WAITING_BYTES) {
      counters.dropped++;
      return false;
    }
    this.#waiting.push({ unicast, until: clock.now() + ROUTE_TIMEOUT });
    this.#waitingBytes = bytes;
    this.#cancel ??= clock.after(ROUTE_TIMEOUT, () => this.retry());
    return true;
  }

  /** Number of payloads without a route. */
  get waiting(): number {
    return this.#waiting.length;
  }

  close(): void {
    this.#closed = true;
    this.#cancel?.();
    this.#waiting = [];
  }

  /**
   * Sends the waiting payloads that have a route now. Drops those that have waited too
   * long.
   */
  retry(): void {
    const { context: { clock }, routingTable } = this.#options;
    const queued = this.#waiting;
    this.#cancel?.();
    this.#cancel = null;
    this.#waiting = [];
    this.#waitingBytes = 0;
    for (const waiting of queued) {
      // `undelivered` may have closed the router.
      if (this.#closed) return;
      const { unicast, until } = waiting;
      const { to, payload, lastHop } = unicast;
      if (routingTable.pathTo(to) !== null) this.#restart(unicast);
      else if (clock.now() >= until) {
        this.#fail(to, payload, lastHop, "there is no route to it");
      } else {
        this.#waiting.push(waiting);
        this.#waitingBytes += payload.length;
        this.#cancel ??= clock.after(until - clock.now(), () => this.retry());
      }
    }
  }
}

function noRoom(id: NodeId): string {
  return `there is no room on the link to "${id}"`;
}
