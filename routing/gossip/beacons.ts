/**
 * Beacons show which nodes are there, and the route to each.
 *
 * Each node floods a beacon with a rising number. A node forwards a beacon if its number
 * is new, and routes packets for its origin to the neighbour that it came from. That
 * neighbour had the beacon earlier, so routes have no loops (as in DSDV, Perkins and
 * Bhagwat, 1994).
 */

import { type Reader, Writer } from "../common/bytes.ts";
import type { HyParView } from "./hyparview.ts";
import { BEACONS, MAX_ITEMS } from "./packets.ts";
import type { Sender } from "./sender.ts";
import { NodeMap } from "../common/node_map.ts";
import { readId } from "../common/peer_codec.ts";
import { epochOf } from "../incarnation.ts";
import type { NodeId, RouterContext } from "../types.ts";

/**
 * Interval between two beacons of a node, in ms; ± 10 %. It grows above this number of
 * nodes.
 */
const BEACON_INTERVAL = 15_000;
const SCALED_NODES = 500;
/**
 * Time without a packet after which a node is forgotten, in ms. It exceeds three
 * beacons.
 */
const TIMEOUT = 50_000;
/** Time that beacons wait to be sent together, in ms. */
const BATCH_DELAY = 20;
/** Interval between two checks for silent nodes, in ms. */
const SWEEP_INTERVAL = 5000;
/** Highest accepted number. The numbers of a node begin at its start time in ms. */
const MAX_NUMBER = 2 ** 52;
/** Maximum number of nodes, and of those that are neither members nor neighbours. */
const MAX_KNOWN = 20_000;
const MAX_OTHERS = 1024;

interface KnownNode {
  /** The neighbour that its latest beacon came from, or null if that link has ended. */
  nextHop: NodeId | null;
  /** Number of its latest beacon, or 0. */
  number: number;
  heardAt: number;
}

/** The events of {@linkcode Beacons}. */
export interface BeaconsOwner {
  /** Handles a route to a node, which may be new. */
  routeFound(id: NodeId): void;
  /** Handles a node that was forgotten. */
  unreachable(id: NodeId, reason: string): void;
}

/** Sends and forwards beacons, and keeps the routes that follow from them. */
export class Beacons {
  readonly nodes = new Set<NodeId>();
  readonly #context: RouterContext;
  readonly #sender: Sender;
  readonly #owner: BeaconsOwner;
  readonly #hyparview: HyParView;
  readonly #known = new NodeMap<KnownNode>();
  readonly #changed = new Set<NodeId>();
  #number: number;
  #cancelBatch: (() => void) | null = null;
  #cancelBeacon: (() => void) | null = null;
  #cancelSweep: (() => void) | null = null;
  readonly counters = { unknown: 0, absurd: 0 };

  constructor(
    context: RouterContext,
    sender: Sender,
    hyparview: HyParView,
    owner: BeaconsOwner,
  ) {
    this.#context = context;
    this.#sender = sender;
    this.#hyparview = hyparview;
    this.#owner = owner;
    this.#number = epochOf(context.self.incarnation);
  }

  /** Returns the neighbour that leads to a node. */
  nextHop(id: NodeId): NodeId | undefined {
    if (this.#hyparview.isLinked(id)) return id;
    return this.#known.get(id)?.nextHop ?? undefined;
  }

  /** Returns the number of the next beacon of this node. */
  nextNumber(): number {
    return ++this.#number;
  }

  /** Handles a new neighbour. */
  up(id: NodeId): void {
    this.heard(id, id);
    this.#cancelBeacon ??= this.#planBeacon();
    this.#cancelSweep ??= this.#planSweep();
    this.#send(id, [this.#context.self.id, ...this.nodes]);
    this.#owner.routeFound(id);
  }

  /** Handles a link that has ended. */
  down(id: NodeId): void {
    for (const known of this.#known.values()) {
      if (known.nextHop === id) known.nextHop = null;
    }
    if (this.#hyparview.active.size > 0) return;
    this.#stop();
    for (const other of [...this.nodes]) {
      this.forget(other, "this node has no links");
    }
  }

  /** Handles another packet of a node, which came through a neighbour. */
  heard(id: NodeId, from: NodeId): void {
    const known = this.#known.get(id) ?? this.#add(id, 0, from);
    if (known === null) return;
    // This neighbour is no route: it may itself use this node to get there.
    known.heardAt = this.#context.clock.now();
  }

  /** Handles the beacon of a node, which is `age` ms old. Returns true if it is new. */
  receiveBeacon(
    id: NodeId,
    number: number,
    age: number,
    from: NodeId,
  ): boolean {
    if (id === this.#context.self.id) {
      this.#raiseNumber(number);
      return false;
    }
    const before = this.#known.get(id)?.number ?? 0;
    if (number <= before || age >= this.#timeout) return false;
    if (number > MAX_NUMBER) {
      this.counters.absurd++;
      return false;
    }
    const known = this.#known.get(id) ?? this.#add(id, number, from);
    if (known === null) return false;
    const heardAt = this.#context.clock.now() - age;
    known.heardAt = before === 0 ? heardAt : Math.max(known.heardAt, heardAt);
    known.number = number;
    known.nextHop = from;
    this.#owner.routeFound(id);
    return true;
  }

  receive(from: NodeId, reader: Reader): void {
    const beacons = reader.list(MAX_ITEMS, () => ({
      id: readId(reader),
      number: reader.u53(),
      age: reader.u32(),
    }));
    reader.end();
    const stale: NodeId[] = [];
    for (const { id, number, age } of beacons) {
      if (this.receiveBeacon(id, number, age, from)) this.#forward(id);
      else if (number < (this.#known.get(id)?.number ?? 0)) stale.push(id);
    }
    // An outdated or made-up number must reach its node, which then uses a higher one.
    if (stale.length > 0) this.#send(from, stale, true);
  }

  forget(id: NodeId, reason: string): void {
    if (!this.#known.delete(id)) return;
    this.nodes.delete(id);
    this.#changed.delete(id);
    this.#owner.unreachable(id, reason);
  }

  close(): void {
    this.#stop();
    this.#known.clear();
    this.nodes.clear();
  }

  #stop(): void {
    this.#cancelBatch?.();
    this.#cancelBeacon?.();
    this.#cancelSweep?.();
    this.#cancelBatch = this.#cancelBeacon = this.#cancelSweep = null;
    this.#changed.clear();
  }

  /** Factor by which a large network sends beacons less often. */
  get #scale(): number {
    return Math.max(1, this.nodes.size / SCALED_NODES);
  }

  get #timeout(): number {
    return TIMEOUT * this.#scale;
  }

  #add(id: NodeId, number: number, nextHop: NodeId): KnownNode | null {
    if (id === this.#context.self.id) return null;
    const isOther = !this.#hyparview.isLinked(id) &&
      !this.#hyparview.isMember(id);
    const limit = isOther ? MAX_OTHERS : MAX_KNOWN;
    if (this.#known.size >= limit) {
      this.counters.unknown++;
      return null;
    }
    const known = { nextHop, number, heardAt: this.#context.clock.now() };
    this.#known.set(id, known);
    this.nodes.add(id);
    return known;
  }

  /**
   * Raises the number of this node above one that others know: from an earlier run, or
   * made up.
   */
  #raiseNumber(number: number): void {
    if (number <= this.#number) return;
    if (number >= MAX_NUMBER) {
      this.counters.absurd++;
      return;
    }
    this.#number = number + 1;
    this.#forward(this.#context.self.id);
  }

  #planBeacon(): () => void {
    const delay = BEACON_INTERVAL * this.#scale *
      (0.9 + 0.2 * this.#context.random());
    return this.#context.clock.after(delay, () => {
      this.#cancelBeacon = this.#planBeacon();
      this.nextNumber();
      this.#forward(this.#context.self.id);
    });
  }

  #forward(id: NodeId): void {
    this.#changed.add(id);
    this.#cancelBatch ??= this.#context.clock.after(BATCH_DELAY, () => {
      this.#cancelBatch = null;
      const changed = [...this.#changed];
      this.#changed.clear();
      for (const neighbour of this.#hyparview.active) {
        this.#send(neighbour, changed);
      }
    });
  }

  /**
   * Sends beacons to a neighbour. Leaves out those that came from it, unless `isReply`.
   */
  #send(to: NodeId, ids: readonly NodeId[], isReply = false): void {
    const { self, clock } = this.#context;
    let writer = new Writer();
    let count = 0;
    for (const id of ids) {
      const known = this.#known.get(id);
      const number = id === self.id ? this.#number : known?.number ?? 0;
      if (number === 0 || (!isReply && (id === to || known?.nextHop === to))) {
        continue;
      }
      const age = known === undefined ? 0 : clock.now() - known.heardAt;
      writer.string(id).u53(number).u32(Math.ceil(age));
      if (++count < MAX_ITEMS) continue;
      this.#sendItems(to, count, writer.take());
      writer = new Writer();
      count = 0;
    }
    if (count > 0) this.#sendItems(to, count, writer.take());
  }

  #sendItems(to: NodeId, count: number, items: Uint8Array): void {
    this.#sender.send(to, new Writer().u8(BEACONS).u8(count).raw(items).take());
  }

  #planSweep(): () => void {
    return this.#context.clock.after(SWEEP_INTERVAL, () => {
      this.#cancelSweep = this.#planSweep();
      const before = this.#context.clock.now() - this.#timeout;
      for (const [id, { heardAt }] of [...this.#known]) {
        if (heardAt > before || this.#hyparview.isLinked(id)) continue;
        this.forget(id, "it has been silent");
      }
    });
  }
}
