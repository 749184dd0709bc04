/**
 * Source routing on demand, as in DSR (Johnson and Maltz, 1996; RFC 4728): a node searches
 * for a route when it needs one, and writes the whole route into each packet.
 *
 * A route to a node is unknown, searched for, or known. `ROUTE_REQUEST` floods the network
 * within growing rings, and the target answers with `ROUTE_REPLY`. `ROUTED` carries a
 * payload along a known route. Broadcasts and acknowledgements are flooded as with
 * `hopRouter`; see `relay.ts`.
 *
 * ```ts
 * import { pathRouter } from "@devts/routing/path";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork();
 * for (const id of ["ada", "bob", "cyd"]) network.add(id, { router: pathRouter() });
 * network.connect("ada", "bob");
 * network.connect("bob", "cyd");
 * network.clock.tick(10);
 *
 * network.node("ada").send(["cyd"], new Uint8Array([1, 2, 3]));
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
import { inRange } from "../common/options.ts";
import { LINKS } from "../common/dialer.ts";
import { NodeMap } from "../common/node_map.ts";
import { readStamp, type Stamp, writeStamp } from "../ordering/stamp.ts";
import {
  type Search,
  Searches,
  type SearchesOwner,
} from "../ordering/searches.ts";
import { readId } from "../common/peer_codec.ts";
import { type Flood, OWN_KIND, Relay, TTL } from "./relay.ts";
import { type Hops, RouteCache } from "./route_cache.ts";
import type {
  ExplainingRouter,
  KnownNetwork,
  RouteExplanation,
  TopologyRouter,
} from "../explain.ts";
import type {
  CostAwareRouter,
  InspectedPacket,
  InspectingRouter,
  Lane,
  LinkEvent,
  MemberEvent,
  NodeId,
  RouterContext,
  WithCounters,
} from "../types.ts";

/**
 * Kinds of packets. A routed packet has the nodes between its ends, the stamp and the
 * payload; a route reply has the same without a payload. A route request is a flood,
 * followed by the nodes that it has passed.
 */
const ROUTED = OWN_KIND;
const ROUTE_REPLY = OWN_KIND + 1;
const ROUTE_REQUEST = OWN_KIND + 2;

/** Numbers of links within which a search floods its requests, one after the other. */
const RINGS = [2, 4, 8, 16] as const;
/** Maximum number of nodes between the ends of a route. */
const MAX_HOPS = 15;
/** Time that a search waits for a reply, for each link of its ring, in ms. */
const WAIT_PER_LINK = 50;
/** Time that it waits after the last ring, in ms. */
const LAST_WAIT = 2000;
/** Maximum number of replies to one request, each along another route. */
const MAX_REPLIES = 3;
/** Maximum number of nodes whose last request is remembered. */
const MAX_ANSWERED = 1024;
/** Minimum time between two replies to requests for all nodes, in ms. */
const DISCOVER_INTERVAL = 1000;
/**
 * Time without a new reply after which `discover` ends, and its maximum duration, in
 * ms.
 */
const DISCOVER_QUIET = 500;
const DISCOVER_TIMEOUT = 5000;

/** Options of {@linkcode pathRouter}. */
export interface PathRouterOptions {
  /**
   * Number of links that a node should have: 0 to 256. While it has fewer, it dials
   * members. With 0 it dials none.
   *
   * @default {3}
   */
  readonly links?: number;
}

/** A router that keeps routes to other nodes. */
export interface PathRouter
  extends ExplainingRouter, TopologyRouter, WithCounters {
  /**
   * Returns the known routes to a node, at most three, the shortest first. Each lists
   * the nodes between the two ends.
   */
  ways(to: NodeId): readonly (readonly NodeId[])[];
  /**
   * Requests a route to every node within 16 links, by one flood. Use it to inspect the
   * whole network; `send` finds its routes itself.
   *
   * @returns Resolves to the nodes that replied, with the shortest route to each. It
   * does so once there has been no new reply for 0.5 s, but at the latest after 5 s.
   */
  discover(): Promise<ReadonlyMap<NodeId, readonly NodeId[]>>;
  /**
   * Returns the reachable nodes, and the links of this node and of the routes that it
   * knows.
   */
  topology(): KnownNetwork;
}

/** Makes a {@linkcode PathRouter} for one node. */
export type PathRouterFactory = (context: RouterContext) => PathRouter;

/**
 * Makes routers for source routing: a node searches for a route when it has something
 * to send, and each packet lists the nodes on its route. They are made for up to a few
 * hundred nodes that cannot all reach each other, of which each sends to few others.
 *
 * - **Search.** A request is flooded within 2 links, then within 4, 8 and 16, until
 *   there is a reply. That takes 2.7 s at most. Meanwhile up to 256 packets for a node
 *   wait, 4 MiB in all. Without a reply they are `undelivered`. Control packets do not
 *   wait, but are flooded until there is a route.
 * - **Routes.** A node keeps up to three routes to another one. If a link on a route
 *   ends, or the recipient does not acknowledge packets, the next route is used.
 * - **Cost.** A unicast takes one packet for each link of its route, and a search
 *   floods each of its rings. With E links between N nodes, a broadcast takes at most
 *   2E − (N − 1) packets. With ids of 32 characters, a unicast has about 100 bytes in
 *   front of the payload, and 34 for each node between its ends.
 * - **Limits.** A route has at most 16 links. A shorter route that appears later is not
 *   searched for.
 *
 * Reachable nodes, order, acknowledgements, links and memory are as with `hopRouter`.
 * In addition there are routes to 4,096 nodes, with up to 2 KiB each. `counters` also
 * has the number of searches without a reply (`unfound`).
 *
 * @example Routes to all nodes
 * ```ts
 * import { type PathRouter, pathRouter } from "@devts/routing/path";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork();
 * const routers: PathRouter[] = [];
 * for (const id of ["ada", "bob", "cyd"]) {
 *   network.add(id, {
 *      router: (context) => {
 *        const router = pathRouter()(context);
 *        routers.push(router);
 *        return router;
 *      },
 *   });
 * }
 * network.connect("ada", "bob");
 * network.connect("bob", "cyd");
 * network.clock.tick(10);
 *
 * const routes = routers[0]?.discover();
 * network.clock.tick(1000);
 * assertEquals(await routes, new Map([["bob", []], ["cyd", ["bob"]]]));
 * ```
 *
 * @throws {RangeError} If an option is out of its range.
 */
export function pathRouter(
  options: PathRouterOptions = {},
): PathRouterFactory {
  const links = inRange("links of", options.links ?? LINKS, 0, 256);
  return (context) => new SourceRouter(context, links);
}

/** The last request of a node that this one answered. */
interface AnsweredRequest {
  readonly number: number;
  /** Time of its last request for all nodes. */
  readonly allAt: number;
  replies: number;
}

/** A request for routes to all nodes. */
interface Discovery {
  readonly found: Map<NodeId, Hops>;
  readonly promise: Promise<ReadonlyMap<NodeId, Hops>>;
  readonly finish: () => void;
  cancelQuiet: () => void;
  readonly cancelTimeout: () => void;
}

class SourceRouter
  implements PathRouter, InspectingRouter, CostAwareRouter, SearchesOwner {
  readonly format = "path";
  readonly #context: RouterContext;
  readonly #self: NodeId;
  readonly #relay: Relay;
  readonly #routes: RouteCache;
  readonly #searches: Searches;
  readonly #answered = new NodeMap<AnsweredRequest>();
  #discovery: Discovery | null = null;
  #unfound = 0;

  constructor(context: RouterContext, links: number) {
    this.#context = context;
    this.#self = context.self.id;
    this.#routes = new RouteCache(this.#self);
    this.#relay = new Relay(context, {
      ttl: TTL,
      links,
      isSinglePath: true,
      receive: (kind, from, packet, lane) =>
        this.#receive(kind, from, packet, lane),
      linkBroken: (from, to) => this.#routes.removeLink(from, to),
      noAnswer: (id) => this.#routes.removeFailed(id),
      unreachable: (id) => this.#unreachable(id),
    });
    this.#searches = new Searches(this.#relay.resequencer, this);
  }

  get nodes(): ReadonlySet<NodeId> {
    return this.#relay.reachability.nodes;
  }

  get counters(): Readonly<Record<string, number>> {
    return { ...this.#relay.counters, unfound: this.#unfound };
  }

  ways(to: NodeId): readonly Hops[] {
    if (this.#relay.reachability.neighbours.has(to)) return [[]];
    return this.#routes.get(to);
  }

  send(
    to: readonly NodeId[] | "all",
    payload: Uint8Array,
    lane: Lane = "data",
  ): number {
    if (this.#relay.closed) return 0;
    if (to === "all") return this.#relay.broadcast(payload, lane);
    return sendToEach(to, this.nodes, (id) => this.#unicast(id, payload, lane));
  }

  /**
   * Returns true if unicasts to these nodes take fewer packets than a broadcast, which
   * takes at least one for each node.
   */
  prefersEach(to: readonly NodeId[]): boolean {
    let packets = 0;
    for (const id of to) {
      const [hops] = this.ways(id);
      if (hops === undefined) return false;
      packets += hops.length + 1;
    }
    return packets < this.nodes.size;
  }

  receive(from: NodeId, packet: Uint8Array, lane: Lane): void {
    this.#relay.receive(from, packet, lane);
  }

  inspect(by: NodeId, packet: Uint8Array): InspectedPacket | null {
    return orNull(() =>
      packet[0] === undefined || packet[0] < OWN_KIND
        ? this.#relay.inspect(by, packet)
        : inspectOwn(packet)
    );
  }

  link(event: LinkEvent): void {
    if (this.#relay.closed) return;
    if (event.type === "down") this.#routes.removeLink(this.#self, event.id);
    this.#relay.link(event);
    if (event.type === "up") this.#routeFound(event.peer.id);
  }

  member(event: MemberEvent): void {
    this.#relay.member(event);
  }

  explain(target: NodeId): RouteExplanation {
    const explained = this.#relay.explain(target);
    if (explained.how !== "flood") return explained;
    const ways = this.ways(target).map((hops) => ({
      nodes: [this.#self, ...hops, target],
      isWhole: true,
    }));
    if (ways.length > 0) {
      const why = ways.length === 1
        ? "the only known route"
        : `the shortest of ${ways.length} known routes`;
      return { how: "route", why, ways };
    }
    const queue = this.#searches.get(target)?.queue;
    const why = queue === undefined
      ? "no route to it is known; packets wait for a search of at most 2.7 s"
      : `a search for a route to it is under way; waiting packets: ${queue.length}`;
    return { how: "wait", why, ways: [] };
  }

  topology(): KnownNetwork {
    const { nodes, neighbours } = this.#relay.reachability;
    const own = [...neighbours].map((id) =>
      this.#self < id ? { a: this.#self, b: id } : { a: id, b: this.#self }
    );
    const others = this.#routes.links()
      .filter(({ a, b }) => a !== this.#self && b !== this.#self);
    return { nodes: [this.#self, ...nodes], links: [...own, ...others] };
  }

  discover(): Promise<ReadonlyMap<NodeId, Hops>> {
    if (this.#relay.closed) return Promise.resolve(new Map());
    this.#discovery ??= this.#startDiscovery();
    return this.#discovery.promise;
  }

  close(): void {
    this.#searches.close();
    this.#discovery?.finish();
    this.#relay.close();
    this.#routes.clear();
    this.#answered.clear();
  }

  // -- Unicasts --

  #unicast(to: NodeId, payload: Uint8Array, lane: Lane): boolean {
    if (this.#searches.get(to) === undefined) {
      const [hops] = this.ways(to);
      if (hops !== undefined) {
        return this.#transmit(
          this.#relay.resequencer.nextStamp(to, lane),
          payload,
          hops,
        );
      }
    }
    if (lane === "data") {
      if (this.#searches.enqueue(to, payload)) return true;
      this.#relay.count("dropped");
      return false;
    }
    // A probe of the membership does not wait for a route, but the next one will use
    // it.
    this.#searches.tryStart(to);
    return this.#relay.unicast(to, payload, lane);
  }

  #transmit(stamp: Stamp, payload: Uint8Array, hops: Hops): boolean {
    const next = hops[0] ?? stamp.to;
    if (next === null) return false;
    const packet = concat(routedHeader(ROUTED, hops, stamp), payload);
    if (!this.#relay.sendTo(next, packet, stamp)) return false;
    this.#relay.acks.track(stamp, payload);
    return true;
  }

  startSearch(to: NodeId, search: Search): void {
    this.#searchRing(to, search, 0);
  }

  /** Searches within one ring, and later the next. After the last ring it has failed. */
  #searchRing(to: NodeId, search: Search, ring: number): void {
    const ttl = RINGS[ring];
    if (ttl === undefined) return this.#fail(to);
    this.#sendRequest(to, ttl);
    search.cancel = this.#context.clock.after(
      ring === RINGS.length - 1 ? LAST_WAIT : WAIT_PER_LINK * ttl,
      () => this.#searchRing(to, search, ring + 1),
    );
  }

  #fail(to: NodeId): void {
    this.#unfound++;
    for (const { stamp, payload } of this.#searches.end(to)) {
      this.#relay.reportUndelivered(stamp, payload, "no route was found");
    }
    this.#relay.reachability.noAnswer(to);
  }

  /** Sends the packets that waited for a route to this node. */
  #routeFound(to: NodeId): void {
    for (const { stamp, payload } of this.#searches.end(to)) {
      const [hops] = this.ways(to);
      if (hops !== undefined && this.#transmit(stamp, payload, hops)) continue;
      this.#relay.reportUndelivered(stamp, payload, "the link had no room");
    }
  }

  #unreachable(id: NodeId): void {
    this.#routes.remove(id);
    if (this.#searches.get(id) !== undefined) this.#fail(id);
  }

  // -- Packets in --

  #receive(kind: number, from: NodeId, packet: Uint8Array, lane: Lane): void {
    if (kind === ROUTE_REQUEST) this.#receiveRequest(from, packet, lane);
    else if (kind === ROUTED || kind === ROUTE_REPLY) {
      this.#receiveRouted(kind, from, packet, lane);
    } else this.#relay.count("strange");
  }

  #receiveRouted(
    kind: number,
    from: NodeId,
    packet: Uint8Array,
    lane: Lane,
  ): void {
    const reader = new Reader(packet);
    reader.u8();
    const hops = readHops(reader);
    const stamp = readStamp(reader);
    const { to, origin } = stamp;
    if (to === null || stamp.lane !== lane) {
      throw new MalformedError(
        "A routed packet has no recipient, or came in the wrong lane",
      );
    }
    const path = [origin, ...hops, to];
    if (new Set(path).size < path.length) return this.#relay.count("looped");
    const at = path.indexOf(this.#self);
    if (at < 1 || path[at - 1] !== from) return this.#relay.count("strange");
    const next = path[at + 1];
    if (next !== undefined) {
      if (kind === ROUTE_REPLY) {
        // A leaf can only reply on the route by which it was asked. The rest of that
        // route must be known here.
        const rest = hops.slice(at);
        const isForged = this.#relay.isLeaf(from) && !this.#knows(to, rest);
        if (isForged) return this.#relay.count("strange");
        this.#addBothRoutes(stamp, hops, at);
      }
      return this.#forward(next, packet, stamp);
    }
    if (!this.#relay.markArrived(stamp, from)) return;
    this.#addRoute(origin, hops.toReversed());
    if (kind === ROUTE_REPLY) this.#relay.resequencer.compareCounts(stamp);
    else this.#relay.deliver(stamp, reader.rest());
  }

  #knows(to: NodeId, rest: Hops): boolean {
    return this.ways(to).some((hops) =>
      hops.length === rest.length && hops.every((id, i) => id === rest[i])
    );
  }

  /** Stores the routes to both ends of a reply that passes this node. */
  #addBothRoutes({ origin, to }: Stamp, hops: Hops, at: number): void {
    this.#addRoute(origin, hops.slice(0, at - 1).reverse());
    if (to !== null) this.#addRoute(to, hops.slice(at));
  }

  /** Forwards a packet unchanged. */
  #forward(next: NodeId, packet: Uint8Array, stamp: Stamp): void {
    if (this.#relay.reachability.neighbours.has(next)) {
      this.#relay.sendTo(next, packet, stamp);
      return;
    }
    this.#relay.count("dropped");
    this.#relay.reportDropped(stamp, "the link had ended", next);
  }

  #addRoute(target: NodeId, hops: Hops): void {
    const { neighbours } = this.#relay.reachability;
    // The route may lead through a link that has ended meanwhile.
    if (!this.nodes.has(target) || !neighbours.has(hops[0] ?? target)) return;
    if (!neighbours.has(target)) this.#routes.add(target, hops);
    this.#routeFound(target);
    this.#addDiscovered(target, neighbours.has(target) ? [] : hops);
  }

  // -- Requests --

  #sendRequest(to: NodeId | null, ttl: number): void {
    const stamp = this.#relay.resequencer.nextStamp(to, "control");
    this.#relay.flood(
      ROUTE_REQUEST,
      stamp,
      writeHops(new Writer(), []).take(),
      ttl,
    );
  }

  #receiveRequest(from: NodeId, packet: Uint8Array, lane: Lane): void {
    const flood = this.#relay.readFlood(packet, lane);
    if (flood === null) return;
    const { stamp, reader } = flood;
    const { origin, to } = stamp;
    const hops = readHops(reader);
    reader.end();
    const path = [origin, ...hops];
    if (path.at(-1) !== from) return this.#relay.count("strange");
    const isFirst = this.#relay.markFlooded(flood, from);
    if (!isFirst && to !== this.#self) return;
    if (path.includes(this.#self) || new Set(path).size < path.length) {
      return this.#relay.count("looped");
    }
    if (to === this.#self || to === null) this.#reply(flood, hops);
    if (!isFirst) return;
    this.#relay.resequencer.compareCounts(stamp);
    this.#addRoute(origin, hops.toReversed());
    if (to === this.#self || hops.length === MAX_HOPS) return;
    const body = writeHops(new Writer(), [...hops, this.#self]).take();
    this.#relay.forwardWith(flood, body, from);
  }

  /** Replies to a request on the route by which it came. */
  #reply({ number, stamp: { origin, to } }: Flood, hops: Hops): void {
    if (!this.#mayReply(origin, number, to === null)) return;
    const back = hops.toReversed();
    const stamp = this.#relay.resequencer.nextStamp(origin, "control");
    const packet = routedHeader(ROUTE_REPLY, back, stamp);
    this.#relay.sendTo(back[0] ?? origin, packet, stamp);
  }

  #mayReply(origin: NodeId, number: number, toAll: boolean): boolean {
    const now = this.#context.clock.now();
    const last = this.#answered.get(origin);
    if (last?.number === number) return last.replies++ < MAX_REPLIES - 1;
    const allAt = last?.allAt ?? -Infinity;
    if (toAll && now - allAt < DISCOVER_INTERVAL) return false;
    if (last === undefined && this.#answered.size >= MAX_ANSWERED) {
      this.#answered.clear();
    }
    this.#answered.set(origin, {
      number,
      replies: 0,
      allAt: toAll ? now : allAt,
    });
    return true;
  }

  // -- Discovery --

  #startDiscovery(): Discovery {
    const { clock } = this.#context;
    const found = new Map<NodeId, Hops>();
    const { promise, resolve } = Promise.withResolvers<
      ReadonlyMap<NodeId, Hops>
    >();
    const finish = (): void => {
      discovery.cancelQuiet();
      discovery.cancelTimeout();
      this.#discovery = null;
      resolve(found);
    };
    const discovery: Discovery = {
      found,
      promise,
      finish,
      cancelQuiet: clock.after(DISCOVER_QUIET, finish),
      cancelTimeout: clock.after(DISCOVER_TIMEOUT, finish),
    };
    this.#sendRequest(null, MAX_HOPS + 1);
    return discovery;
  }

  /** Stores the route to a node that has replied. */
  #addDiscovered(target: NodeId, hops: Hops): void {
    const discovery = this.#discovery;
    if (discovery === null) return;
    const known = discovery.found.get(target);
    if (known !== undefined && known.length <= hops.length) return;
    discovery.found.set(target, hops);
    discovery.cancelQuiet();
    discovery.cancelQuiet = this.#context.clock.after(
      DISCOVER_QUIET,
      discovery.finish,
    );
  }
}

/** Reads a packet of this router's own kinds. */
function inspectOwn(packet: Uint8Array): InspectedPacket | null {
  const reader = new Reader(packet);
  const kind = reader.u8();
  if (kind === ROUTE_REQUEST) {
    reader.u8();
    reader.u53();
    const { origin, to } = readStamp(reader);
    // A request of the node itself has not passed others yet.
    const own = readHops(reader).length === 0 ? packet : null;
    return { origin, to, payload: null, own };
  }
  if (kind !== ROUTED && kind !== ROUTE_REPLY) return null;
  readHops(reader);
  const { origin, to } = readStamp(reader);
  const payload = kind === ROUTED ? reader.rest() : null;
  return { origin, to, payload, own: packet };
}

function routedHeader(kind: number, hops: Hops, stamp: Stamp): Uint8Array {
  const writer = writeHops(new Writer().u8(kind), hops);
  writeStamp(writer, stamp);
  return writer.take();
}

function writeHops(writer: Writer, hops: Hops): Writer {
  return writer.list(hops, (id) => writer.string(id));
}

function readHops(reader: Reader): NodeId[] {
  return reader.list(MAX_HOPS, () => readId(reader));
}
