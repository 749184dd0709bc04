/**
 * Routing for large networks. Each node has a few random neighbours (HyParView), and
 * broadcasts follow a tree over these links (Plumtree; both by Leitão, Pereira and
 * Rodrigues, 2007). Unicasts take the route by which beacons of their recipient arrived.
 *
 * A new link is pending until both nodes accept it, then active, and leaving before it is
 * closed. An active link is eager or lazy: a part of the tree, or a reserve for it.
 *
 * HyParView: `NEIGHBOR`, `FORWARD_JOIN`, `SHUFFLE`, `DISCONNECT`. Plumtree: `GOSSIP`,
 * `I_HAVE`, `GRAFT`, `PRUNE`. Routes: `BEACONS`, `SEARCH`, `FOUND`. Unicasts: `ROUTED`,
 * `ACK`, `ACK_REQUEST`. Each of these groups has a file.
 *
 * ```ts
 * import { gossipRouter } from "@devts/routing/gossip";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork();
 * for (const id of ["ada", "bob", "cyd"]) network.add(id, { router: gossipRouter() });
 * network.connect("ada", "bob");
 * network.connect("bob", "cyd");
 * network.clock.tick(100);
 *
 * network.node("ada").send("all", new Uint8Array([1, 2, 3]));
 * network.clock.tick(10);
 *
 * assertEquals(network.node("cyd").delivered, [
 *   { from: "ada", payload: new Uint8Array([1, 2, 3]) },
 * ]);
 * ```
 *
 * @module
 */

import { sendToEach } from "../common/send_to_each.ts";
import {
  concat,
  MalformedError,
  orNull,
  Reader,
  Writer,
} from "../common/bytes.ts";
import { Durations } from "../common/durations.ts";
import { inspectPacket } from "./inspect.ts";
import { BEACONS, GOSSIP, PING, PONG } from "./packets.ts";
import type { Beacons } from "./beacons.ts";
import { Unicasts } from "./unicasts.ts";
import { HyParView, type HyParViewOwner } from "./hyparview.ts";
import { NodeMap } from "../common/node_map.ts";
import { Resequencer } from "../ordering/resequencer.ts";
import { readStamp, writeStamp } from "../ordering/stamp.ts";
import { Plumtree } from "./plumtree.ts";
import { Sender } from "./sender.ts";
import { inRange } from "../common/options.ts";
import type {
  ExplainingRouter,
  RouteExplanation,
  RoutePath,
} from "../explain.ts";
import type {
  InspectedPacket,
  InspectingRouter,
  Lane,
  LinkEvent,
  MemberEvent,
  NodeId,
  RouterContext,
  RouterFactory,
  WithCounters,
} from "../types.ts";

/** Default number of neighbours. */
const LINKS = 5;
/** Interval between two pings of a neighbour, in ms. */
const PING_INTERVAL = 5000;
/** Assumed round trip before the first ping, in ms. */
const INITIAL_ROUND_TRIP = 100;
/** Number of pings without an answer after which a link is closed. */
const MAX_UNANSWERED = 4;

/** Options of {@linkcode gossipRouter}. */
export interface GossipRouterOptions {
  /**
   * Number of neighbours that a node should have: 0 to 32. While it has fewer, it dials
   * members. It accepts one more, and closes links beyond that if they are not needed.
   * With 0 it dials none. More links keep the network connected after the crash of more
   * nodes, and add one small packet for each broadcast.
   *
   * @default {5}
   */
  readonly links?: number;
}

/**
 * Makes routers for hundreds or thousands of nodes. Each node has a few neighbours,
 * whatever the size of the network.
 *
 * - **Neighbours.** A node dials members while it has fewer than five neighbours, and
 *   accepts a sixth. Above that it closes links to nodes with which it shares another
 *   neighbour, so that it cuts none off. 30 more members are known as a reserve. The
 *   link to a neighbour that does not answer for 20 s is closed.
 * - **Broadcasts** follow a tree. If the tree is broken, a node fetches the payload
 *   from a neighbour that has announced it, after about three round trips. With E links
 *   between N nodes, a broadcast takes N − 1 packets with the payload, and small
 *   announcements on the other links. The first two or three take 2E − (N − 1) packets,
 *   until the tree has formed.
 * - **Unicasts** take the route by which their recipient was last heard, which need not
 *   be the shortest. If there is none, a search floods the network for up to 2 s. Then
 *   the waiting packets are `undelivered`. Eight searches run at a time, and others wait.
 *   Control packets do not wait.
 * - **Nodes.** `nodes` has all that were heard in the last 50 s. Each node announces
 *   itself every 15 s, with 46 bytes for each link. Both times grow above 500 nodes.
 * - **Order and acknowledgements** are as with `hopRouter`.
 * - **Memory.** About 1.2 KiB for each node; 65,536 ids of broadcasts for 90 s; up to
 *   16 MiB of their payloads for 30 s; up to 4 MiB that wait for a search, 256 packets
 *   for one node.
 *
 * `counters` has those of `hopRouter`, and the number of
 *
 * - rejected and surplus links (`refused`), and links that joined and left the tree
 *   (`grafts`, `prunes`);
 * - broadcasts that were not announced (`unannounced`) or not fetched (`unfetched`);
 * - `searches`, and those without an answer (`unfound`).
 *
 * @example Two more links for each node
 * ```ts
 * import { gossipRouter } from "@devts/routing/gossip";
 * import type { RouterFactory } from "@devts/routing";
 *
 * const router: RouterFactory = gossipRouter({ links: 7 });
 * ```
 *
 * @throws {RangeError} If an option is out of its range.
 */
export function gossipRouter(options: GossipRouterOptions = {}): RouterFactory {
  const links = inRange("links of", options.links ?? LINKS, 0, 32);
  return (context) => new GossipRouter(context, links);
}

/** The pings of a neighbour. */
interface PingState {
  /** Number of the last ping. */
  number: number;
  /** Time of the last ping, or null after its answer. */
  sentAt: number | null;
  /** Number of pings since the last answer to any. */
  unanswered: number;
  /** The last round trip, in ms. */
  roundTrip?: number;
}

class GossipRouter
  implements ExplainingRouter, InspectingRouter, WithCounters, HyParViewOwner {
  readonly format = "gossip";
  readonly #context: RouterContext;
  readonly #sender: Sender;
  readonly #resequencer: Resequencer;
  readonly #hyparview: HyParView;
  readonly #plumtree: Plumtree;
  readonly #beacons: Beacons;
  readonly #unicasts: Unicasts;
  readonly #roundTrips = new Durations(INITIAL_ROUND_TRIP);
  readonly #pings = new NodeMap<PingState>();
  #cancelPing: (() => void) | null = null;
  #closed = false;

  constructor(context: RouterContext, links: number) {
    this.#context = context;
    const sender = this.#sender = new Sender(context.links);
    const resequencer = this.#resequencer = new Resequencer(context);
    this.#hyparview = new HyParView(context, links, sender, this);
    this.#plumtree = new Plumtree(context.clock, sender, this.#roundTrips);
    this.#unicasts = new Unicasts(
      context,
      sender,
      resequencer,
      this.#hyparview,
    );
    this.#beacons = this.#unicasts.beacons;
  }

  get nodes(): ReadonlySet<NodeId> {
    return this.#beacons.nodes;
  }

  get counters(): Readonly<Record<string, number>> {
    const { absurd, unknown } = this.#beacons.counters;
    return {
      ...this.#resequencer.counters,
      ...this.#hyparview.counters,
      ...this.#plumtree.counters,
      ...this.#unicasts.counters,
      ...this.#unicasts.acks.counters,
      ...this.#sender.counters,
      absurd: this.#resequencer.counters.absurd + absurd,
      unknown,
    };
  }

  send(
    to: readonly NodeId[] | "all",
    payload: Uint8Array,
    lane: Lane = "data",
  ): number {
    if (this.#closed) return 0;
    if (to === "all") return this.#broadcast(payload, lane);
    return sendToEach(
      to,
      this.nodes,
      (id) => this.#unicasts.send(id, payload, lane),
    );
  }

  receive(from: NodeId, packet: Uint8Array, lane: Lane): void {
    if (this.#closed) return;
    try {
      if (this.#hyparview.isLinked(from) && this.#read(from, packet, lane)) {
        return;
      }
      this.#sender.count("strange");
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#sender.count("malformed");
    }
  }

  inspect(by: NodeId, packet: Uint8Array): InspectedPacket | null {
    return orNull(() => inspectPacket(by, packet));
  }

  link(event: LinkEvent): void {
    if (this.#closed) return;
    this.#resequencer.link(event);
    this.#hyparview.link(event);
  }

  member(event: MemberEvent): void {
    if (this.#closed) return;
    this.#resequencer.member(event);
    this.#hyparview.member(event);
    const { type, member: { id } } = event;
    if (type !== "leave" || event.reason === "restarted") return;
    if (this.#hyparview.active.has(id)) return;
    this.#beacons.forget(id, `it is gone: ${event.reason}`);
  }

  explain(target: NodeId): RouteExplanation {
    const nextHop = this.#beacons.nextHop(target);
    if (nextHop === target) {
      const ways = [this.#way(nextHop, target)];
      return { how: "link", why: "there is a link to it", ways };
    }
    if (nextHop !== undefined) {
      const why = `its latest beacon came through "${nextHop}"`;
      return { how: "next-hop", why, ways: [this.#way(nextHop, target)] };
    }
    if (!this.nodes.has(target)) {
      const why = this.#hyparview.active.size === 0
        ? "this node has no links"
        : "no packet of it has arrived, or not for long";
      return { how: "none", why, ways: [] };
    }
    const why =
      "the link on the route to it has ended; packets wait for a search of at most 2 s";
    return { how: "wait", why, ways: [] };
  }

  #way(nextHop: NodeId, target: NodeId): RoutePath {
    const { roundTrip } = this.#pings.get(nextHop) ?? {};
    const self = this.#context.self.id;
    return {
      nodes: nextHop === target ? [self, target] : [self, nextHop, target],
      isWhole: nextHop === target,
      ...(roundTrip === undefined ? {} : { roundTrip }),
    };
  }

  close(): void {
    this.#closed = true;
    this.#cancelPing?.();
    this.#hyparview.close();
    this.#plumtree.close();
    this.#beacons.close();
    this.#unicasts.close();
    this.#resequencer.close();
  }

  // -- Broadcasts --

  #broadcast(payload: Uint8Array, lane: Lane): number {
    const { nodes } = this;
    if (this.#hyparview.active.size === 0) return 0;
    const stamp = this.#resequencer.nextStamp(null, lane);
    const writer = new Writer().u8(GOSSIP);
    writeStamp(writer, stamp);
    const packet = concat(writer.take(), payload);
    const sentTo = this.#plumtree.push(stamp, packet, null);
    return sentTo.length > 0 ? nodes.size : 0;
  }

  #receiveBroadcast(from: NodeId, packet: Uint8Array, lane: Lane): void {
    const reader = new Reader(packet);
    reader.u8();
    const stamp = readStamp(reader);
    if (stamp.to !== null || stamp.lane !== lane) {
      throw new MalformedError(
        "A broadcast has a recipient, or came in the wrong lane",
      );
    }
    if (stamp.origin === this.#context.self.id) {
      this.#sender.count("looped");
      return this.#plumtree.duplicate(from);
    }
    const isDuplicate = this.#plumtree.has(stamp);
    if (!this.#resequencer.markSeen(stamp)) {
      if (isDuplicate) this.#plumtree.duplicate(from);
      return;
    }
    this.#beacons.heard(stamp.origin, from);
    // Forwarding comes first, so that other nodes need not wait for handlers of this
    // program.
    this.#plumtree.push(stamp, packet, from);
    this.#resequencer.deliver(stamp, reader.rest());
  }

  // -- Neighbours --

  linkOpened(id: NodeId): void {
    this.#beacons.heard(id, id);
  }

  linkEnded(id: NodeId): void {
    this.#beacons.down(id);
  }

  neighbourUp(id: NodeId): void {
    this.#beacons.up(id);
    this.#plumtree.up(id);
    this.#pings.set(id, { number: 0, sentAt: null, unanswered: 0 });
    this.#ping(id);
    this.#cancelPing ??= this.#planPing();
  }

  neighbourDown(id: NodeId): void {
    this.#pings.delete(id);
    this.#plumtree.down(id);
    if (this.#pings.size > 0) return;
    this.#cancelPing?.();
    this.#cancelPing = null;
  }

  #planPing(): () => void {
    return this.#context.clock.after(PING_INTERVAL, () => {
      this.#cancelPing = this.#planPing();
      for (const id of [...this.#pings.keys()]) this.#ping(id);
    });
  }

  #ping(id: NodeId): void {
    const ping = this.#pings.get(id);
    if (ping === undefined) return;
    if (ping.unanswered >= MAX_UNANSWERED) {
      return this.#context.links.disconnect(id, "it does not answer");
    }
    ping.unanswered++;
    ping.number++;
    ping.sentAt = this.#context.clock.now();
    const packet = new Writer().u8(PING).u53(ping.number).take();
    this.#sender.send(id, packet);
  }

  #receivePong(from: NodeId, number: number): void {
    const ping = this.#pings.get(from);
    if (ping === undefined) return;
    // On a slow link, even a late answer shows that the neighbour works.
    ping.unanswered = 0;
    if (ping.number !== number || ping.sentAt === null) return;
    ping.roundTrip = this.#context.clock.now() - ping.sentAt;
    ping.sentAt = null;
    this.#roundTrips.add(ping.roundTrip);
  }

  // -- Packets --

  /** Handles a packet. Returns false if its kind is unknown. */
  #read(from: NodeId, packet: Uint8Array, lane: Lane): boolean {
    const reader = new Reader(packet);
    const kind = reader.u8();
    if (kind === GOSSIP) this.#receiveBroadcast(from, packet, lane);
    else if (this.#unicasts.receive(kind, from, packet, lane)) return true;
    else if (lane === "data") return false;
    else if (kind === BEACONS) this.#beacons.receive(from, reader);
    else if (kind === PING) {
      const pong = new Writer().u8(PONG).u53(reader.u53()).take();
      this.#sender.send(from, pong);
    } else if (kind === PONG) this.#receivePong(from, reader.u53());
    else {
      return this.#hyparview.receive(kind, from, reader) ||
        this.#plumtree.receive(kind, from, reader);
    }
    return true;
  }
}
