/**
 * Unicasts of `gossipRouter`. Each node forwards them to the neighbour from which the latest
 * beacon of the recipient came. If there is none, the sender floods a search. It contains a
 * beacon of the sender, and the answer one of the recipient, so that both learn a route.
 */

import { concat, MalformedError, Reader, Writer } from "../common/bytes.ts";
import { ACK, ACK_REQUEST, FOUND, ROUTED, SEARCH } from "./packets.ts";
import { Beacons, type BeaconsOwner } from "./beacons.ts";
import type { HyParView } from "./hyparview.ts";
import type { Sender } from "./sender.ts";
import type { Resequencer } from "../ordering/resequencer.ts";
import { readStamp, type Stamp, writeStamp } from "../ordering/stamp.ts";
import { readId } from "../common/peer_codec.ts";
import {
  type Ack,
  type AckResult,
  readAck,
  readNumbers,
  writeAck,
  writeNumbers,
} from "../ordering/ack.ts";
import { AckTracker, HEAD_SIZE } from "../ordering/ack_tracker.ts";
import {
  type Search,
  Searches,
  type SearchesOwner,
} from "../ordering/searches.ts";
import { epochOf } from "../incarnation.ts";
import type { Lane, NodeId, RouterContext } from "../types.ts";

/** Maximum number of links that a packet passes. */
const TTL = 64;
const TTL_AT = 1;
/** Time that a search waits for an answer, in ms. */
const SEARCH_TIMEOUT = 2000;

/** Sends and forwards payloads for one node. */
export class Unicasts implements BeaconsOwner, SearchesOwner {
  readonly beacons: Beacons;
  readonly acks: AckTracker;
  readonly #context: RouterContext;
  readonly #sender: Sender;
  readonly #resequencer: Resequencer;
  readonly #neighbours: ReadonlySet<NodeId>;
  readonly #self: NodeId;
  readonly #searches: Searches;
  readonly counters = { searches: 0, unfound: 0 };

  constructor(
    context: RouterContext,
    sender: Sender,
    resequencer: Resequencer,
    hyparview: HyParView,
  ) {
    const { clock, self, up } = context;
    this.#context = context;
    this.#sender = sender;
    this.#resequencer = resequencer;
    this.#neighbours = hyparview.active;
    this.#self = self.id;
    this.#searches = new Searches(resequencer, this);
    this.beacons = new Beacons(context, sender, hyparview, this);
    this.acks = new AckTracker({
      clock,
      requestAck: (to, numbers) =>
        this.#sendControl(
          ACK_REQUEST,
          to,
          writeNumbers(new Writer(), numbers).take(),
        ),
      sendAck: (ack) => this.#sendControl(ACK, ack.origin, writeAck(ack)),
      undelivered: (to, head, lastHop, reason) => {
        sender.count("lost");
        up.undelivered(to, head, lastHop, reason);
      },
      noAnswer: (id) => this.#searches.tryStart(id),
    }, self.id);
  }

  /** Sends a payload. Returns false if there was no room. */
  send(to: NodeId, payload: Uint8Array, lane: Lane): boolean {
    const nextHop = this.beacons.nextHop(to);
    const search = this.#searches.get(to);
    const isFound = nextHop !== undefined &&
      (search === undefined || search.queue.length === 0);
    if (isFound) {
      return this.#transmit(
        this.#resequencer.nextStamp(to, lane),
        payload,
        nextHop,
      );
    }
    if (lane === "control") this.#searches.tryStart(to);
    else if (this.#searches.enqueue(to, payload)) return true;
    else this.#sender.count("dropped");
    return false;
  }

  /** Sends the payloads that waited for a route to this node. */
  routeFound(to: NodeId): void {
    for (const { stamp, payload } of this.#searches.end(to)) {
      const nextHop = this.beacons.nextHop(to);
      if (nextHop !== undefined && this.#transmit(stamp, payload, nextHop)) {
        continue;
      }
      this.#fail(stamp, payload, "the link had no room");
    }
  }

  /** Handles a node that was forgotten. */
  unreachable(id: NodeId, reason: string): void {
    for (const { stamp, payload } of this.#searches.end(id)) {
      this.#fail(stamp, payload, reason);
    }
    this.acks.unreachable(id, reason);
  }

  /**
   * Handles a packet of a neighbour. Returns false for packets of other kinds.
   *
   * @throws {MalformedError} If it is malformed.
   */
  receive(kind: number, from: NodeId, packet: Uint8Array, lane: Lane): boolean {
    if (kind === SEARCH) this.#receiveSearch(from, packet);
    else if (kind === FOUND) this.#receiveFound(from, packet);
    else if (kind === ROUTED || kind === ACK || kind === ACK_REQUEST) {
      this.#receiveRouted(kind, from, packet, lane);
    } else return false;
    return true;
  }

  close(): void {
    this.#searches.close();
    this.acks.close();
  }

  // -- Sending --

  #transmit(stamp: Stamp, payload: Uint8Array, nextHop: NodeId): boolean {
    const packet = routed(ROUTED, stamp, payload);
    if (!this.#sender.send(nextHop, packet, stamp.lane)) return false;
    this.acks.track(stamp, payload);
    return true;
  }

  #sendControl(kind: number, to: NodeId, body: Uint8Array): void {
    const nextHop = this.beacons.nextHop(to);
    const stamp = this.#resequencer.nextStamp(to, "control");
    if (nextHop === undefined) {
      this.#searches.tryStart(to);
      return this.#sender.count("dropped");
    }
    this.#sender.send(nextHop, routed(kind, stamp, body));
  }

  #fail({ to }: Stamp, payload: Uint8Array, reason: string): void {
    if (to === null) return;
    this.#sender.count("lost");
    const head = payload.slice(0, HEAD_SIZE);
    this.#context.up.undelivered(to, head, this.#self, reason);
  }

  // -- Searches --

  startSearch(to: NodeId, search: Search): void {
    this.counters.searches++;
    search.cancel = this.#context.clock.after(SEARCH_TIMEOUT, () => {
      this.counters.unfound++;
      if (this.#neighbours.has(to)) return this.routeFound(to);
      const reason = "no route was found";
      this.beacons.forget(to, reason);
      // The search also ends if the node had been forgotten before.
      this.unreachable(to, reason);
    });
    const writer = new Writer().u8(SEARCH).u8(TTL).string(this.#self);
    const packet = writer.u53(this.beacons.nextNumber()).string(to)
      .take();
    for (const id of this.#neighbours) {
      this.#sender.send(id, packet);
    }
  }

  /** Handles a search, which contains a beacon of its sender. */
  #receiveSearch(from: NodeId, packet: Uint8Array): void {
    const { ttl, reader } = open(packet);
    const origin = readId(reader);
    const number = reader.u53();
    const target = readId(reader);
    reader.end();
    if (!this.beacons.receiveBeacon(origin, number, 0, from)) return;
    if (target === this.#self) {
      const writer = new Writer().u8(FOUND).u8(TTL).string(origin);
      writer.string(target).u53(this.beacons.nextNumber());
      this.#sender.send(from, writer.take());
      return;
    }
    const copy = this.#withLowerTtl(packet, ttl);
    if (copy === null) return;
    const next = this.#neighbours.has(target) ? [target] : this.#neighbours;
    for (const id of next) {
      if (id !== from && id !== origin) this.#sender.send(id, copy);
    }
  }

  #receiveFound(from: NodeId, packet: Uint8Array): void {
    const { ttl, reader } = open(packet);
    const searcher = readId(reader);
    const target = readId(reader);
    const number = reader.u53();
    reader.end();
    this.beacons.receiveBeacon(target, number, 0, from);
    if (searcher !== this.#self) {
      this.#forward(packet, ttl, searcher, from, "control");
    }
  }

  /** Forwards a packet. Returns the reason if that failed. */
  #forward(
    packet: Uint8Array,
    ttl: number,
    to: NodeId,
    from: NodeId,
    lane: Lane,
  ): AckResult | null {
    const nextHop = this.beacons.nextHop(to);
    if (nextHop === undefined || nextHop === from) {
      this.#sender.count("dropped");
      return "the link had ended";
    }
    const copy = this.#withLowerTtl(packet, ttl);
    if (copy === null) return "it had passed too many links";
    return this.#sender.send(nextHop, copy, lane)
      ? null
      : "the link had no room";
  }

  /** Returns the packet with one link less to pass, or null if it may pass none. */
  #withLowerTtl(packet: Uint8Array, ttl: number): Uint8Array | null {
    if (ttl <= 1) {
      this.#sender.count("expired");
      return null;
    }
    const copy = packet.slice();
    copy[TTL_AT] = ttl - 1;
    return copy;
  }

  // -- Packets in --

  #receiveRouted(
    kind: number,
    from: NodeId,
    packet: Uint8Array,
    lane: Lane,
  ): void {
    const { ttl, reader } = open(packet);
    const stamp = readStamp(reader);
    const { to, origin, number } = stamp;
    if (to === null || stamp.lane !== lane) {
      throw new MalformedError(
        "A packet has no recipient, or came in the wrong lane",
      );
    }
    if (origin === this.#self) return this.#sender.count("looped");
    if (to === this.#self) return this.#handle(kind, from, stamp, reader);
    if (lane === "control") this.#resequencer.compareCounts(stamp);
    this.beacons.heard(origin, from);
    const result = this.#forward(packet, ttl, to, from, lane);
    if (result === null) return;
    // A node that learns that an acknowledgement was dropped searches for another route.
    const next = this.beacons.nextHop(to) ?? this.#self;
    const about = { origin, epoch: stamp.epoch, target: to, result, next };
    if (lane === "data") this.acks.acknowledge(about, number);
    else if (kind !== ROUTED) this.acks.acknowledge(about);
  }

  #handle(kind: number, from: NodeId, stamp: Stamp, reader: Reader): void {
    if (!this.#resequencer.markSeen(stamp)) return;
    this.beacons.heard(stamp.origin, from);
    if (kind === ROUTED) return this.#deliver(stamp, reader.rest());
    this.#resequencer.compareCounts(stamp);
    if (kind === ACK_REQUEST) {
      this.#answerAckRequest(stamp, readNumbers(reader));
    } else this.#receiveAck(stamp.origin, readAck(reader, this.#self));
  }

  #deliver(stamp: Stamp, payload: Uint8Array): void {
    const isInTime = this.#resequencer.deliver(stamp, payload);
    if (stamp.lane === "control") return;
    const { origin, epoch, number } = stamp;
    const result = isInTime ? "received" : "it arrived too late for its order";
    const target = this.#self;
    this.acks.acknowledge(
      { origin, epoch, target, next: target, result },
      number,
    );
  }

  #answerAckRequest(
    { origin, epoch }: Stamp,
    requested: readonly number[],
  ): void {
    const numbers = requested.filter((number) =>
      this.#resequencer.hasArrived(origin, epoch, number)
    );
    if (numbers.length === 0) return;
    const target = this.#self;
    const about = { origin, epoch, target, next: target };
    const ack: Ack = { ...about, result: "received", numbers };
    this.#sendControl(ACK, origin, writeAck(ack));
  }

  #receiveAck(by: NodeId, ack: Ack | null): void {
    if (ack === null) throw new MalformedError("An ack has no known result");
    if (ack.epoch !== epochOf(this.#context.self.incarnation)) return;
    this.acks.receiveAck(by, ack, true);
    // The next packet needs another route.
    if (ack.result === "the link had ended") {
      this.#searches.tryStart(ack.target);
    }
  }
}

function open(packet: Uint8Array): { ttl: number; reader: Reader } {
  const reader = new Reader(packet);
  reader.u8();
  return { ttl: Math.min(reader.u8(), TTL), reader };
}

function routed(kind: number, stamp: Stamp, body: Uint8Array): Uint8Array {
  const writer = new Writer().u8(kind).u8(TTL);
  writeStamp(writer, stamp);
  return concat(writer.take(), body);
}
