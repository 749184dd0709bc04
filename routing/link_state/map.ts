/**
 * Link-state routing, as in OSPF (RFC 2328): each node floods an advertisement of its
 * links, and computes the shortest paths from those of all nodes.
 *
 * A neighbour is new until it answers a `HELLO`, then in use, and silent while it does not
 * answer. Messages between neighbours: `HELLO` and `ANSWER` compare databases, `SUMMARY`
 * and `ADVERTS` synchronize them, `ACK_REQUEST` and `ACK` confirm packets. Forwarded
 * ones: `UNICAST`, `BROADCAST`, and what reports or repairs their delivery.
 *
 * Read `exchange.ts`, `unicasts.ts` and `broadcasts.ts` next.
 *
 * ```ts
 * import { mapRouter } from "@devts/routing/map";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork();
 * for (const id of ["ada", "bob", "cyd"]) {
 *   network.add(id, { router: mapRouter() });
 * }
 * network.connect("ada", "bob");
 * network.connect("bob", "cyd");
 * network.clock.tick(100);
 *
 * network.node("ada").send(["cyd"], new Uint8Array([1, 2, 3]));
 * network.clock.tick(10);
 *
 * assertEquals(network.node("cyd").delivered, [{
 *   from: "ada",
 *   payload: new Uint8Array([1, 2, 3]),
 * }]);
 * ```
 *
 * @module
 */

import { sendToEach } from "../common/send_to_each.ts";
import { MalformedError, orNull } from "../common/bytes.ts";
import { costOf } from "./advertisement.ts";
import { Broadcasts } from "./broadcasts.ts";
import { LinkStateDatabase } from "./database.ts";
import { DatabaseExchange } from "./exchange.ts";
import { RetransmitBuffer } from "./retransmit_buffer.ts";
import { inspectPacket } from "./inspect.ts";
import { Unicasts } from "./unicasts.ts";
import { Links } from "./links.ts";
import { Neighbour } from "./neighbour.ts";
import { LinkRecovery } from "./link_recovery.ts";
import {
  ACK,
  ACK_REQUEST,
  ADVERTS,
  type AgedAdvertisement,
  ANSWER,
  BROADCAST,
  HELLO,
  kindOf,
  type NeighbourMessage,
  readNeighbourMessage,
  readReceivedCounts,
  readRouted,
  RECEIVED,
  REROUTED,
  type Routed,
  SUMMARY,
} from "./packets.ts";
import { RoutingTable } from "./routing_table.ts";
import { Dialer, LINKS } from "../common/dialer.ts";
import { NodeMap } from "../common/node_map.ts";
import { Resequencer } from "../ordering/resequencer.ts";
import { inRange } from "../common/options.ts";
import type {
  ExplainingRouter,
  KnownLink,
  KnownNetwork,
  RouteExplanation,
  RoutePath,
  TopologyRouter,
} from "../explain.ts";
import { epochOf } from "../incarnation.ts";
import type {
  CostAwareRouter,
  InspectedPacket,
  InspectingRouter,
  Lane,
  LinkEvent,
  MemberEvent,
  NodeId,
  Peer,
  RouterContext,
  WithCounters,
} from "../types.ts";

/** Interval between two checks of all that is due, in ms. */
const TICK = 500;
/** Time that a node stays in `nodes` after the last route to it was lost, in ms. */
const LINGER = 1000;
/** Maximum number of alternative routes in a {@linkcode MapRoute}. */
const MAX_ALTERNATES = 2;

/** Options of {@linkcode mapRouter}. */
export interface MapRouterOptions {
  /**
   * Maximum number of nodes that this router knows, this one included; at least 2.
   * Further ones are rejected and counted as `full`.
   *
   * @default {4096}
   */
  readonly maxNodes?: number;
  /**
   * Number of links that a node should have: 0 to 256. While it has fewer, it dials
   * members. With 0 it dials none.
   *
   * @default {3}
   */
  readonly links?: number;
}

/** A router that knows the nodes and links of the whole network. */
export interface MapRouter
  extends ExplainingRouter, TopologyRouter, WithCounters {
  /**
   * Returns the route that a packet to a node would take now, or null if there is none.
   */
  route(target: NodeId): MapRoute | null;
  /** Returns the nodes that this node can reach, itself included, and their links. */
  topology(): MapTopology;
}

/** A route to a node. */
export interface MapRoute {
  /** The nodes on the route, from this one to the target. */
  readonly path: readonly NodeId[];
  /** Sum of the costs of its links. */
  readonly cost: number;
  /** Up to two other routes, the best first. Each begins with another link. */
  readonly alternates: readonly (readonly NodeId[])[];
}

/** Nodes and the links between them. */
export interface MapTopology extends KnownNetwork {
  /** This node, then the others by their distance. */
  readonly nodes: readonly NodeId[];
  /** The links; each is listed once. */
  readonly links: readonly MapLink[];
}

/** A link that both of its nodes have announced. */
export interface MapLink extends KnownLink {
  /** The node with the smaller id. */
  readonly a: NodeId;
  /** The other node. */
  readonly b: NodeId;
  /** 1, plus 1 for each 25 ms of the round trip; at most 64. */
  readonly cost: number;
}

/**
 * Makes routers for link-state routing: each node knows the whole network and sends on
 * the shortest path. They are made for up to a few hundred nodes that cannot all reach
 * each other.
 *
 * - **Links.** The program opens them. While a node has fewer than `links`, it also
 *   dials random members, so that the network stays connected when an entry node stops.
 * - **Costs.** A link costs 1, plus 1 for each 25 ms of its round trip, at most 64.
 * - **Unicasts** take the shortest path. If a link on it has ended, the relay before it
 *   sends the packet around it. If there is no route at all, a packet waits at its
 *   origin for 1 s, and is then `undelivered`.
 * - **Broadcasts** follow the tree of shortest paths: N − 1 packets for N nodes. Right
 *   after a link has changed, nodes flood them, which takes at most 2E + N − 1 packets
 *   for E links.
 * - **Broken links.** A neighbour that does not answer for 4 s is bypassed until it
 *   answers. Packets in flight on a broken link are sent on another route. Packets that
 *   a relay holds when its process ends are lost.
 * - **Changes.** A link that opens or ends costs at most 2 (2E − N + 1) advertisements of
 *   about 50 bytes, and 34 for each link of its node. With 200 nodes and four links each,
 *   that is about 1,200 packets, and all nodes know it after 6 hops. Each node also
 *   repeats its advertisement every 30 s.
 * - **Order.** Data packets of a node arrive once and in order. The receiver reports
 *   gaps as `missed`.
 * - **Undelivered** unicasts are reported with the last node that had them: at once if a
 *   link has no room, within 2 s if a link ended, 6 s if a neighbour fell silent, and
 *   60 s if a link works in one direction only. The target reports a packet that arrives
 *   after a later one.
 * - **Memory.** About 0.5 KiB for each node and 0.2 KiB for each end of a link, and up
 *   to 8 MiB of unacknowledged packets for each link of this node.
 *
 * Nodes trust the advertisements of others. `counters` has the number of
 *
 * - `malformed` packets, packets of an `unknown` kind, and `forged` ones, with an
 *   impossible path or origin;
 * - packets from `strangers`: from no neighbour, or of a node that this one does not
 *   know;
 * - advertisements that were `refused` because they are too far ahead, that exceeded a
 *   rate limit (`flooded`), or that found no room (`full`);
 * - packets `dropped` for lack of room on a link, and packets `lost` without a report;
 * - packets with a problem of their order: `duplicates`, `stale`, `implausible`,
 *   `crowded`, `late`, `absurd`, `missed`, `overflowed`.
 *
 * @example The route to a node
 * ```ts
 * import { type MapRouter, mapRouter } from "@devts/routing/map";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork();
 * const routers: MapRouter[] = [];
 * for (const id of ["a", "b", "c"]) {
 *   network.add(id, {
 *      router: (context) => {
 *        const router = mapRouter()(context);
 *        routers.push(router);
 *        return router;
 *      },
 *   });
 * }
 * network.connect("a", "b");
 * network.connect("b", "c");
 * network.connect("c", "a");
 * network.clock.tick(100);
 *
 * assertEquals(routers[0]?.route("c"), {
 *   path: ["a", "c"],
 *   cost: 1,
 *   alternates: [["a", "b", "c"]],
 * });
 * ```
 *
 * @throws {RangeError} If an option is out of its range.
 */
export function mapRouter(
  options: MapRouterOptions = {},
): (context: RouterContext) => MapRouter {
  const { maxNodes = 4096 } = options;
  if (!Number.isSafeInteger(maxNodes) || maxNodes < 2) {
    throw new RangeError(
      `Cannot use the limit of ${maxNodes} nodes: it must be an integer of at least 2`,
    );
  }
  const links = inRange("links of", options.links ?? LINKS, 0, 256);
  return (context) => new LinkStateRouter(context, maxNodes, links);
}

class LinkStateRouter implements MapRouter, InspectingRouter, CostAwareRouter {
  readonly format = "map";
  readonly #context: RouterContext;
  readonly #maxNodes: number;
  readonly #links: Links;
  readonly #dialer: Dialer;
  readonly #database: LinkStateDatabase;
  readonly #routingTable: RoutingTable;
  readonly #resequencer: Resequencer;
  readonly #exchange: DatabaseExchange;
  readonly #unicasts: Unicasts;
  readonly #broadcasts: Broadcasts;
  readonly #recovery: LinkRecovery;
  readonly #nodes = new Set<NodeId>();
  /** Nodes without a route any more, and the time until which they stay in `nodes`. */
  readonly #lingering = new NodeMap<number>();
  readonly #counters = {
    malformed: 0,
    unknown: 0,
    strangers: 0,
    forged: 0,
    refused: 0,
    flooded: 0,
    full: 0,
    dropped: 0,
    lost: 0,
  };
  /** The version of the database that `nodes` corresponds to. */
  #version = -1;
  #cancelTick: (() => void) | null = null;
  #tickedAt = 0;
  #isPlanned = false;
  #closed = false;

  constructor(context: RouterContext, maxNodes: number, wanted: number) {
    const counters = this.#counters;
    this.#context = context;
    this.#maxNodes = maxNodes;
    const links = this.#links = new Links(context, counters);
    this.#dialer = new Dialer(context, wanted, links.relays);
    const { id } = context.self;
    const database = this.#database = new LinkStateDatabase(id);
    const routingTable = this.#routingTable = new RoutingTable(database, id);
    const resequencer = this.#resequencer = new Resequencer(context);
    const parts = { context, links, database, routingTable, counters };
    const exchange = new DatabaseExchange({
      ...parts,
      maxNodes,
      epochs: resequencer.epochs,
    });
    this.#exchange = exchange;
    const unicasts = new Unicasts({ ...parts, resequencer, exchange });
    const broadcasts = new Broadcasts({ ...parts, resequencer, unicasts });
    this.#unicasts = unicasts;
    this.#broadcasts = broadcasts;
    this.#recovery = new LinkRecovery({ ...parts, unicasts, broadcasts });
  }

  get counters(): Readonly<Record<string, number>> {
    return { ...this.#resequencer.counters, ...this.#counters };
  }

  get nodes(): ReadonlySet<NodeId> {
    if (!this.#closed) this.#refreshNodes();
    return this.#nodes;
  }

  send(
    to: readonly NodeId[] | "all",
    payload: Uint8Array,
    lane: Lane = "data",
  ): number {
    if (this.#closed) return 0;
    if (to === "all") return this.#broadcasts.send(payload, lane);
    return sendToEach(
      to,
      this.nodes,
      (id) => this.#unicasts.send(id, payload, lane),
    );
  }

  /** Returns true if unicasts to these nodes take fewer packets than a broadcast. */
  prefersEach(to: readonly NodeId[]): boolean {
    let packets = 0;
    for (const id of to) {
      const path = this.#routingTable.pathTo(id);
      if (path === null) return false;
      packets += path.length - 1;
    }
    return packets < this.nodes.size;
  }

  receive(from: NodeId, packet: Uint8Array, lane: Lane): void {
    if (this.#closed) return;
    const neighbour = this.#links.neighbours.get(from);
    if (neighbour === undefined) {
      this.#counters.strangers++;
      return;
    }
    neighbour.heardAt = this.#context.clock.now();
    try {
      this.#receive(neighbour, packet, lane);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#counters.malformed++;
    }
  }

  inspect(by: NodeId, packet: Uint8Array): InspectedPacket | null {
    return orNull(() => inspectPacket(by, packet));
  }

  link(event: LinkEvent): void {
    if (this.#closed) return;
    this.#resequencer.link(event);
    if (event.type === "up") this.#up(event.peer, event.isLeaf === true);
    else if (event.type === "down") this.#down(event.id, event.reason);
    this.#dialer.link(event);
  }

  member(event: MemberEvent): void {
    if (this.#closed) return;
    this.#resequencer.member(event);
    this.#dialer.member(event);
    if (event.type !== "leave") return;
    const { id, incarnation } = event.member;
    const linked = this.#links.neighbours.get(id);
    // The link may already lead to the restart that replaces this member.
    if (
      linked === undefined || epochOf(linked.incarnation) > epochOf(incarnation)
    ) return;
    this.#context.links.disconnect(id, event.reason);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#cancelTick?.();
    this.#dialer.close();
    this.#resequencer.close();
    this.#exchange.close();
    this.#unicasts.close();
    this.#recovery.close();
    for (const { retransmits } of this.#links.neighbours.values()) {
      retransmits.stop();
    }
    this.#links.neighbours.clear();
    this.#nodes.clear();
  }

  // -- Routes and topology --

  route(target: NodeId): MapRoute | null {
    if (this.#closed || target === this.#context.self.id) return null;
    const path = this.#routingTable.pathTo(target);
    if (path === null) return null;
    const cost = this.#routingTable.alternate(target, new Set())?.cost ??
      this.#links.neighbours.get(target)?.cost ?? 1;
    const taken = new Set<NodeId>();
    const alternates: (readonly NodeId[])[] = [];
    for (let last: readonly NodeId[] | null = path; last !== null;) {
      taken.add(last[1] ?? target);
      if (alternates.length >= MAX_ALTERNATES) break;
      last = this.#routingTable.alternate(target, taken)?.path ?? null;
      if (last !== null) alternates.push(last);
    }
    return { path, cost, alternates };
  }

  topology(): MapTopology {
    const nodes: NodeId[] = [];
    const links: MapLink[] = [];
    for (const { id, edges } of this.#routingTable.records) {
      nodes.push(id);
      for (const [other, advertisedCost] of edges) {
        if (other.id < id) continue;
        links.push({ a: id, b: other.id, cost: costOf(advertisedCost) });
      }
    }
    return { nodes, links };
  }

  explain(target: NodeId): RouteExplanation {
    const route = this.route(target);
    if (route === null) return this.#noRoute(target);
    const { path, cost, alternates } = route;
    const ways = [
      this.#way(path, cost),
      ...alternates.map((nodes) => this.#way(nodes)),
    ];
    if (path.length === 2) {
      return { how: "link", why: "its link is the shortest route", ways };
    }
    const isLinked = this.#links.neighbours.has(target);
    const why = !isLinked
      ? "the shortest route"
      : this.#links.isOpen(target)
      ? "the shortest route, which is shorter than its link"
      : "its link does not answer, and this is the shortest route around it";
    return { how: "route", why, ways };
  }

  #noRoute(target: NodeId): RouteExplanation {
    if (this.nodes.has(target)) {
      const why =
        "the last route to it was lost less than 1 s ago; packets wait for another one";
      return { how: "wait", why, ways: [] };
    }
    const isSilent = this.#links.neighbours.get(target)?.isSilent === true;
    const why = isSilent
      ? "its link does not answer, and there is no route around it"
      : this.#database.get(target) === undefined
      ? "no node has announced it"
      : "it was announced, but there is no route to it";
    return { how: "none", why, ways: [] };
  }

  #way(nodes: readonly NodeId[], cost?: number): RoutePath {
    const { roundTrip } = this.#links.neighbours.get(nodes[1] ?? "") ?? {};
    return {
      nodes,
      isWhole: true,
      ...(cost === undefined ? {} : { cost }),
      ...(roundTrip === undefined ? {} : { roundTrip }),
    };
  }

  /** Updates `nodes`. */
  #refreshNodes(): void {
    const now = this.#context.clock.now();
    if (this.#version !== this.#database.version) {
      this.#version = this.#database.version;
      this.#updateNodes(now);
    }
    for (const [id, until] of this.#lingering) {
      if (now < until) continue;
      this.#lingering.delete(id);
      this.#nodes.delete(id);
    }
  }

  #updateNodes(now: number): void {
    const { records, unconfirmed } = this.#routingTable;
    const reached = new Set([...records.map(({ id }) => id), ...unconfirmed]);
    reached.delete(this.#context.self.id);
    for (const id of reached) {
      this.#nodes.add(id);
      this.#lingering.delete(id);
    }
    for (const id of this.#nodes) {
      if (reached.has(id) || this.#lingering.has(id)) continue;
      this.#lingering.set(id, now + LINGER);
    }
  }

  // -- Links --

  #up(peer: Peer, isLeaf: boolean): void {
    this.#down(peer.id, "replaced");
    const retransmits = new RetransmitBuffer(
      this.#context.clock,
      (lane, number) =>
        this.#links.sendMessage(peer.id, { kind: ACK_REQUEST, number }, lane),
    );
    const link = Math.floor(this.#context.random() * 2 ** 32);
    const now = this.#context.clock.now();
    const maxNodes = this.#maxNodes;
    const neighbour = new Neighbour(
      peer,
      isLeaf,
      link,
      retransmits,
      maxNodes,
      now,
    );
    this.#links.neighbours.set(peer.id, neighbour);
    this.#exchange.linkUp(neighbour);
    this.#broadcasts.sendRecent(neighbour);
    this.#graphChanged();
    if (this.#cancelTick !== null) return;
    this.#tickedAt = now;
    this.#cancelTick = this.#context.clock.after(TICK, () => this.#tick());
  }

  #down(id: NodeId, reason: string): void {
    const neighbour = this.#links.neighbours.get(id);
    if (neighbour === undefined) return;
    this.#links.neighbours.delete(id);
    this.#exchange.advertise();
    const { theirLink, retransmits: { received } } = neighbour;
    if (theirLink >= 0) {
      this.#unicasts.sendCounts(id, { link: theirLink, ...received });
    }
    this.#recovery.add(neighbour, reason);
    this.#graphChanged();
  }

  /** Retries waiting packets once after any number of changes of the database. */
  #graphChanged(): void {
    if (this.#isPlanned) return;
    if (this.#unicasts.waiting === 0 && this.#recovery.size === 0) return;
    this.#isPlanned = true;
    this.#context.clock.soon(() => {
      this.#isPlanned = false;
      this.#recovery.databaseChanged();
      this.#unicasts.retry();
    });
  }

  #tick(): void {
    const now = this.#context.clock.now();
    this.#cancelTick = this.#context.clock.after(TICK, () => this.#tick());
    this.#exchange.tick();
    // If this process itself did not run, it cannot blame its neighbours for their
    // silence.
    const isLate = now - this.#tickedAt >= 3 * TICK;
    this.#tickedAt = now;
    for (const neighbour of this.#links.open()) {
      if (isLate) neighbour.heardAt = now;
      neighbour.retransmits.requestAgain();
      if (neighbour.isUnresponsive(now)) this.#bypass(neighbour);
    }
    this.#broadcasts.expire();
    if (!this.#closed) this.#refreshNodes();
  }

  /** Bypasses a neighbour that does not answer. */
  #bypass(neighbour: Neighbour): void {
    neighbour.isSilent = true;
    this.#exchange.advertise();
    this.#recovery.bypass(neighbour);
    this.#graphChanged();
  }

  // -- Packets --

  #receive(neighbour: Neighbour, packet: Uint8Array, lane: Lane): void {
    const { received } = neighbour.retransmits;
    if (kindOf(packet) === BROADCAST) {
      received[lane]++;
      return this.#broadcasts.receive(neighbour.id, packet, lane);
    }
    const routed = readRouted(packet);
    if (routed !== null) {
      received[lane]++;
      const isHere = this.#unicasts.relay(neighbour.id, routed, packet, lane);
      if (isHere) this.#handleRouted(neighbour, routed, lane);
      return;
    }
    const message = readNeighbourMessage(packet);
    if (message === null) this.#counters.unknown++;
    else this.#handleMessage(neighbour, message, lane);
  }

  #handleRouted(neighbour: Neighbour, routed: Routed, lane: Lane): void {
    const { kind, path, content } = routed;
    if (kind === REROUTED) {
      this.#broadcasts.receive(neighbour.id, content, lane, true);
    } else if (kind === RECEIVED) {
      this.#recovery.countsReceived(path[0] ?? "", readReceivedCounts(content));
    } else this.#unicasts.receive(routed, lane);
  }

  #handleMessage(
    neighbour: Neighbour,
    message: NeighbourMessage,
    lane: Lane,
  ): void {
    switch (message.kind) {
      case HELLO:
        return this.#exchange.hello(neighbour, message.token, message.link);
      case ANSWER:
        return this.#exchange.answer(neighbour, message.token, message.hash);
      case SUMMARY:
        return this.#exchange.summary(neighbour, message.page);
      case ADVERTS:
        return this.#storeAdverts(neighbour, message.adverts);
      case ACK_REQUEST: {
        const { number } = message;
        this.#links.sendMessage(neighbour.id, { kind: ACK, lane, number });
        return;
      }
      case ACK:
        return neighbour.retransmits.confirm(message.lane, message.number);
    }
  }

  #storeAdverts(
    neighbour: Neighbour,
    adverts: readonly AgedAdvertisement[],
  ): void {
    try {
      for (const advert of adverts) {
        this.#exchange.receiveAdvert(neighbour, advert);
      }
    } finally {
      this.#graphChanged();
    }
  }
}
