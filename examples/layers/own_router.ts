/**
 * A custom router. Nodes in a line, a ring or a tree reach each other through the nodes
 * between them. It implements the interface `Router`, and the chat runs on it unchanged.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/layers/own_router.ts --name ada       # prints its cluster port
 * deno run --allow-net=127.0.0.1 examples/layers/own_router.ts 7946 --name bob  # joins ada
 * deno run --allow-net=127.0.0.1 examples/layers/own_router.ts 7947 --name cyd  # joins bob, and reaches ada
 * ```
 *
 * @module
 */
import {
  epochOf,
  type Lane,
  type LinkEvent,
  type NodeId,
  NodeUnreachableError,
  type Peer,
  type Router,
  type RouterContext,
  type RouterFactory,
} from "@devts/devts/routing";
import type { Arguments, Usage } from "../lib/arguments.ts";
import { run } from "../lib/program.ts";
import { CHAT_USAGE, runChat } from "../events/chat.ts";

/** Interval between the beacons of a node, in ms. */
const INTERVAL = 1_000;
/** Time without a beacon after which a route is removed, in ms. */
const TIMEOUT = 3_500;
/** Maximum number of hops, so that packets do not circulate. */
const MAX_HOPS = 32;
/** Maximum number of routes. Further nodes are ignored. */
const MAX_ROUTES = 1_024;
/** Number of payloads to all by which a late one may be overtaken. */
const WINDOW = 1_024;
/** Maximum length of a packet's header, in bytes. */
const MAX_HEADER = 256;

/** The kind of a packet: a beacon, a payload to all, or a payload to one node. */
type Kind = "beacon" | "all" | "one";

/** The first line of a packet, as text: `one 3 42 1 ada bob`. */
interface Header {
  readonly kind: Kind;
  /** Number of nodes that have forwarded the packet. */
  readonly hops: number;
  /** Start time of the origin. Packet numbers restart with it. */
  readonly epoch: number;
  /** Rises with each packet to all from the same origin and lane. */
  readonly number: number;
  readonly origin: NodeId;
  /** The receiver; "*" for all nodes. */
  readonly target: NodeId;
}

/** The route to another node, and the last packets from it. */
interface Route {
  /** The neighbour that leads to the node. */
  via: NodeId;
  /** The last beacon of the node, and its time of arrival. */
  beacon: Header;
  beaconAt: number;
  /** Time at which the neighbour changed. */
  changedAt: number;
  /** Numbers of the last payloads to all, by lane. */
  readonly seen: Record<Lane, LastNumbers>;
}

/** The numbers of the last packets of a node. */
class LastNumbers {
  #highest = 0;
  readonly #numbers = new Set<number>();

  /** Adds a number. Returns false if it was there, or is too old. */
  add(number: number): boolean {
    if (number <= this.#highest - WINDOW || this.#numbers.has(number)) {
      return false;
    }
    this.#numbers.add(number);
    this.#highest = Math.max(this.#highest, number);
    for (const old of this.#numbers) {
      if (old > this.#highest - WINDOW) break;
      this.#numbers.delete(old);
    }
    return true;
  }
}

/**
 * Creates the router.
 *
 * Each node sends a beacon every second, which its neighbours forward. The route to a node
 * goes through the neighbour that delivers its beacons first (as in B.A.T.M.A.N., Neumann
 * et al. 2008). A packet to one node follows these routes. A packet to all is forwarded
 * only if it comes from the neighbour that leads back to its origin (reverse path
 * forwarding, Dalal and Metcalfe 1978), so every node gets it once, even in a ring.
 *
 * After a change of the route, packets are still on the old one. So nodes accept packets
 * from all neighbours for a while, and recognize duplicates by their numbers. Packets can
 * overtake each other then. Nodes trust the packets of their neighbours, so all members of
 * the cluster must trust each other.
 */
export function beaconRouter(): RouterFactory {
  return (context) => new BeaconRouter(context);
}

class BeaconRouter implements Router {
  readonly #context: RouterContext;
  readonly #neighbours = new Set<NodeId>();
  readonly #routes = new Map<NodeId, Route>();
  readonly #nodes = new Set<NodeId>();
  readonly #numbers = { beacon: 0, control: 0, data: 0 };
  #cancel = (): void => {};
  #closed = false;
  readonly counters = { malformed: 0, full: 0, dropped: 0 };

  constructor(context: RouterContext) {
    this.#context = context;
    this.#tick();
  }

  get nodes(): ReadonlySet<NodeId> {
    return this.#nodes;
  }

  send(
    to: readonly NodeId[] | "all",
    payload: Uint8Array,
    lane: Lane = "data",
  ): number {
    if (this.#closed) return 0;
    if (to === "all") return this.#sendToAll(payload, lane);
    // Finds all routes before any packet is sent, so that a missing one sends nothing.
    const routes = to.map((id) => {
      const route = this.#routes.get(id);
      if (route === undefined) throw new NodeUnreachableError(id);
      return { id, via: route.via };
    });
    return routes.filter(({ id, via }) =>
      this.#hand(via, write(this.#header("one", 0, id), payload), lane)
    ).length;
  }

  receive(from: NodeId, packet: Uint8Array, lane: Lane): void {
    if (this.#closed || !this.#neighbours.has(from)) return;
    const read = readPacket(packet);
    if (read === null) {
      this.counters.malformed++;
      return;
    }
    const { header, payload } = read;
    if (header.origin === this.#context.self.id || header.hops >= MAX_HOPS) {
      return;
    }
    if (header.kind === "beacon") this.#takeBeacon(from, header);
    else if (header.kind === "all") {
      this.#takeBroadcast(from, header, payload, lane);
    } else this.#takeOne(header, payload, lane);
  }

  link(event: LinkEvent): void {
    if (this.#closed) return;
    if (event.type === "up") this.#up(event.peer);
    else if (event.type === "down") this.#down(event.id);
  }

  /** The user chooses the links by `join`, so members change nothing. */
  member(): void {}

  close(): void {
    this.#closed = true;
    this.#cancel();
    this.#neighbours.clear();
    this.#routes.clear();
    this.#nodes.clear();
  }

  // -- Routes --

  #tick(): void {
    const { clock } = this.#context;
    for (const [id, { beaconAt }] of this.#routes) {
      if (clock.now() - beaconAt >= TIMEOUT) this.#forget(id);
    }
    this.#pass(
      write(this.#header("beacon", ++this.#numbers.beacon)),
      "control",
    );
    this.#cancel = clock.after(INTERVAL, () => this.#tick());
  }

  /** Sends a beacon at once, so that both nodes learn of each other without delay. */
  #up({ id, incarnation }: Peer): void {
    this.#neighbours.add(id);
    const epoch = epochOf(incarnation);
    const last = this.#routes.get(id)?.beacon;
    const number = last?.epoch === epoch ? last.number : 0;
    this.#takeBeacon(id, {
      kind: "beacon",
      hops: 0,
      epoch,
      number,
      origin: id,
      target: "*",
    });
    for (const { beacon, via } of this.#routes.values()) {
      if (via !== id) this.#hand(id, write(further(beacon)), "control");
    }
  }

  #down(id: NodeId): void {
    this.#neighbours.delete(id);
    for (const [target, { via }] of this.#routes) {
      if (via === id) this.#forget(target);
    }
  }

  #takeBeacon(from: NodeId, beacon: Header): void {
    const route = this.#routes.get(beacon.origin);
    if (route === undefined) {
      if (!this.#learn(from, beacon)) return;
    } else {
      if (!isBetter(from, beacon, route)) return;
      const now = this.#context.clock.now();
      if (beacon.epoch !== route.beacon.epoch) {
        route.seen.control = new LastNumbers();
        route.seen.data = new LastNumbers();
      }
      if (from !== route.via) route.changedAt = now;
      route.via = from;
      route.beacon = beacon;
      route.beaconAt = now;
    }
    this.#pass(write(further(beacon)), "control", from);
  }

  #learn(from: NodeId, beacon: Header): boolean {
    if (this.#routes.size >= MAX_ROUTES) {
      this.counters.full++;
      return false;
    }
    const now = this.#context.clock.now();
    this.#routes.set(beacon.origin, {
      via: from,
      beacon,
      beaconAt: now,
      changedAt: now,
      seen: { control: new LastNumbers(), data: new LastNumbers() },
    });
    this.#nodes.add(beacon.origin);
    return true;
  }

  #forget(id: NodeId): void {
    this.#routes.delete(id);
    this.#nodes.delete(id);
  }

  // -- Payloads --

  #sendToAll(payload: Uint8Array, lane: Lane): number {
    const taken = this.#pass(
      write(this.#header("all", ++this.#numbers[lane]), payload),
      lane,
    );
    return this.#routes.values().filter(({ via }) => taken.has(via)).toArray()
      .length;
  }

  #takeBroadcast(
    from: NodeId,
    header: Header,
    payload: Uint8Array,
    lane: Lane,
  ): void {
    const route = this.#routes.get(header.origin);
    if (route === undefined || header.epoch !== route.beacon.epoch) return;
    const isSettled = this.#context.clock.now() - route.changedAt >= TIMEOUT;
    if (isSettled && from !== route.via) return;
    if (!route.seen[lane].add(header.number)) return;
    this.#pass(write(further(header), payload), lane, from);
    this.#context.up.deliver(header.origin, payload);
  }

  #takeOne(header: Header, payload: Uint8Array, lane: Lane): void {
    const { self, up } = this.#context;
    const { origin, target } = header;
    if (target === self.id) return up.deliver(origin, payload);
    const via = this.#routes.get(target)?.via;
    if (
      via !== undefined &&
      this.#hand(via, write(further(header), payload), lane)
    ) return;
    up.undelivered(
      target,
      payload.subarray(0, 64),
      self.id,
      "no route, or the link has no room",
    );
  }

  /** Sends a packet to all neighbours except one; returns those that accepted it. */
  #pass(packet: Uint8Array, lane: Lane, except?: NodeId): Set<NodeId> {
    const others = this.#neighbours.values().filter((id) => id !== except);
    return new Set(others.filter((id) => this.#hand(id, packet, lane)));
  }

  /** Sends without waiting. A packet is dropped and counted if the link has no room. */
  #hand(id: NodeId, packet: Uint8Array, lane: Lane): boolean {
    const taken = this.#context.links.send(id, packet, lane);
    if (!taken) this.counters.dropped++;
    return taken;
  }

  #header(kind: Kind, number: number, target: NodeId = "*"): Header {
    const { id, incarnation } = this.#context.self;
    return {
      kind,
      hops: 0,
      epoch: epochOf(incarnation),
      number,
      origin: id,
      target,
    };
  }
}

/**
 * Returns true if a beacon improves a route. Only newer beacons count, or they would
 * circulate. A route keeps its neighbour unless another one is nearer, because packets on
 * alternating routes would overtake each other.
 */
function isBetter(
  from: NodeId,
  beacon: Header,
  { via, beacon: last }: Route,
): boolean {
  if (beacon.epoch !== last.epoch) {
    return beacon.epoch > last.epoch;
  }
  if (via === from) return beacon.number > last.number;
  return beacon.number >= last.number && beacon.hops < last.hops;
}

function further(header: Header): Header {
  return { ...header, hops: header.hops + 1 };
}

function write(
  header: Header,
  payload: Uint8Array = new Uint8Array(),
): Uint8Array {
  const { kind, hops, epoch, number, origin, target } = header;
  const line = `${kind} ${hops} ${epoch} ${number} ${origin} ${target}\n`;
  const head = new TextEncoder().encode(line);
  const packet = new Uint8Array(head.length + payload.length);
  packet.set(head);
  packet.set(payload, head.length);
  return packet;
}

/** Ids contain no spaces, so a matching line can be split at its spaces. */
const HEADER =
  /^(beacon|all|one) (\d{1,2}) (\d{1,16}) (\d{1,15}) ([\x21-\x7e]{1,64}) ([\x21-\x7e]{1,64})$/;

function readPacket(
  packet: Uint8Array,
): { header: Header; payload: Uint8Array } | null {
  const end = packet.subarray(0, MAX_HEADER).indexOf(0x0a);
  if (end < 0) return null;
  const match = HEADER.exec(
    new TextDecoder("latin1").decode(packet.subarray(0, end)),
  );
  if (match === null) return null;
  const [, kind, hops, epoch, number, origin = "", target = ""] = match;
  if (kind !== "beacon" && kind !== "all" && kind !== "one") return null;
  const header: Header = {
    kind,
    hops: Number(hops),
    epoch: Number(epoch),
    number: Number(number),
    origin,
    target,
  };
  return { header, payload: packet.subarray(end + 1) };
}

const USAGE: Usage = {
  ...CHAT_USAGE,
  synopsis: "layers/own_router.ts [cluster port]",
  about:
    `${CHAT_USAGE.about}\nIts router is one of its own: nodes reach each other through others.`,
};

async function main(args: Arguments): Promise<void> {
  await runChat(args, { router: beaconRouter() });
}

if (import.meta.main) await run(USAGE, main);
