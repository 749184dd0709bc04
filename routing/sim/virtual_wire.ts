/** Simulated connections between two machines. */

import type { Planned } from "./event_heap.ts";
import { ARRIVAL, Host, HostEvent } from "./virtual_host.ts";
import type { LinkShape } from "./virtual_types.ts";
import type { Lane } from "../types.ts";

/** Kinds of transmissions. */
const OPEN = 0;
const PACKET = 1;
const DATAGRAM = 2;
const CREDIT = 3;
const CLOSE = 4;
const RESET = 5;
const NAMES = ["open", "packet", "datagram", "credit", "close", "reset"];

const NOTHING = new Uint8Array(0);

/** A machine with connections to others. */
export abstract class WiredHost extends Host {
  readonly ends = new Set<WireEnd>();

  crash(how: "links" | "silence" = "links"): void {
    if (!this.running) return;
    this.world.note(`crash ${this.id}, ${how}`);
    this.silent = how === "silence";
    for (const end of [...this.ends]) {
      if (this.silent) end.powerOff();
      else end.close("connection reset");
    }
    this.end();
  }

  /** Blocks transmissions to another machine. */
  cut(to: WiredHost): void {
    this.world.cut(this.id, to.id);
    for (const end of this.ends) if (end.other.host === to) end.blocked = true;
  }

  /** Allows them again. */
  heal(to: WiredHost): void {
    if (!this.world.isCut(this.id, to.id)) return;
    this.world.heal(this.id, to.id);
    for (const end of this.ends) if (end.other.host === to) end.unblock();
  }

  /** Allows transmissions to all machines, after the world has healed. */
  unblock(): void {
    for (const end of this.ends) end.unblock();
  }

  /** Returns true if transmissions to or from another machine are blocked. */
  isPartitionedFrom(other: WiredHost): boolean {
    return this.silent || other.silent ||
      this.world.isCut(this.id, other.id) ||
      this.world.isCut(other.id, this.id);
  }

  /** Applies changed latencies and losses. */
  reshape(): void {
    for (const end of this.ends) {
      end.shape = this.world.shapeOf(this.id, end.other.host.id);
    }
  }
}

/**
 * One end of a simulated connection between two machines, and the transmissions from it
 * to the other end.
 *
 * While both ends are open, each transmission arrives once and in order. During a
 * partition, or while the other machine has no power, transmissions are held and sent
 * again later. Datagrams can be lost, duplicated and reordered.
 */
export abstract class WireEnd {
  readonly host: WiredHost;
  /** The other end. Set once, by {@linkcode join}. */
  other: WireEnd;
  open = true;
  /** True while a partition blocks transmissions from this end. */
  blocked: boolean;
  shape: LinkShape;
  /** Number of packets in flight or held. */
  count = 0;
  /** True once the machine has lost power: held packets are not sent again. */
  #isPoweredOff = false;
  /** True once a transmission was lost for too long. Nothing arrives afterwards. */
  #hasFailed = false;
  /** Arrival time of the last transmission. */
  #arrival = 0;
  /** The transmissions that wait for the end of a partition, in order. */
  #held: Arrival[] = [];
  /** Time since which nothing has arrived, or −1 if there is progress. */
  #stuckSince = -1;
  /** Passes on the held transmissions. */
  #resume: Planned | null = null;
  #giveUp: Planned | null = null;

  constructor(host: WiredHost, to: WiredHost) {
    const { world } = host;
    this.host = host;
    this.other = this;
    this.blocked = world.isCut(host.id, to.id);
    this.shape = world.shapeOf(host.id, to.id);
    host.ends.add(this);
  }

  /** Called when the other end has accepted the connection. */
  protected abstract opened(): void;
  /** Called when a packet arrives and this end is open. */
  protected abstract received(packet: Uint8Array, lane: Lane): void;
  /** Called when the other end has room for `bytes` more. */
  protected abstract credited(bytes: number): void;
  /** Called when the other end has closed (`isOrderly`) or the connection has broken. */
  protected abstract ended(reason: string, isOrderly: boolean): void;

  /** Sends a packet. Returns false if this end is closed or full. */
  send(packet: Uint8Array, lane: Lane): boolean {
    if (!this.open || this.count >= this.host.world.outbox) return false;
    this.transmit(packet, lane);
    return true;
  }

  /** Sends a packet without a check of the limit. */
  transmit(packet: Uint8Array, lane: Lane): void {
    const { world, id } = this.host;
    for (const tap of world.taps) tap(id, this.other.host.id, packet, lane);
    if (world.datagrams && lane === "control") {
      return this.#sendDatagram(packet);
    }
    this.count++;
    this.#carry(PACKET, packet, lane, "", 0);
  }

  /** Accepts the connection. */
  accept(): void {
    this.#carry(OPEN, NOTHING, "control", "", 0);
  }

  /** Allows the other end to send `bytes` more. */
  credit(bytes: number): void {
    this.#carry(CREDIT, NOTHING, "control", "", bytes);
  }

  /** Closes this end. The other end closes after all earlier packets have arrived. */
  close(reason: string): void {
    if (!this.open) return;
    this.#carry(CLOSE, NOTHING, "control", reason, 0);
    this.abandon();
  }

  /** Breaks the connection. The other end breaks after all earlier packets. */
  reset(): void {
    if (!this.open) return;
    this.#carry(RESET, NOTHING, "control", "", 0);
    this.abandon();
  }

  /** Closes this end without a message to the other one. */
  abandon(): void {
    this.open = false;
    this.#cancelGiveUp();
    if (!this.other.open) this.#detach();
  }

  /** Handles a power failure of this end's machine. */
  powerOff(): void {
    this.#isPoweredOff = true;
    this.abandon();
  }

  /** Handles the end of a partition. */
  unblock(): void {
    this.blocked = false;
    this.release();
  }

  /** Sends held transmissions again, unless they are still blocked. */
  release(): void {
    const { world } = this.host;
    if (this.#held.length === 0 || this.#isBlocked()) return;
    const time = world.nextTry(this.#stuckSince);
    this.#arrival = Math.max(this.#arrival, time);
    if (this.#resume !== null) world.heap.remove(this.#resume);
    this.#resume = world.plan(time - world.heap.now, () => this.#passHeld());
  }

  /** Passes on the held transmissions, unless there is another partition. */
  #passHeld(): void {
    this.#resume = null;
    if (this.#isBlocked()) return;
    const held = this.#held;
    this.#held = [];
    this.host.world.holding.delete(this);
    for (const arrival of held) this.pass(arrival);
  }

  /** Passes a transmission to the other machine, unless it is held or lost. */
  pass(arrival: Arrival): void {
    if (this.#isPoweredOff && arrival.kind !== RESET) return;
    if (arrival.kind === DATAGRAM) {
      if (!this.#isBlocked()) this.other.host.take(arrival);
      return;
    }
    if (this.#held.length > 0 || this.#isBlocked()) return this.#hold(arrival);
    if (this.#stuckSince >= 0) this.#progress();
    this.other.host.take(arrival);
  }

  /** Handles an arrived transmission at the other end. */
  deliver({ kind, packet, lane, reason, bytes }: Arrival): void {
    const to = this.other;
    if (kind === PACKET) this.count--;
    if (kind === RESET) return to.#end("connection reset", false);
    if (!to.open) {
      if (kind === PACKET) to.#carry(RESET, NOTHING, "control", "", 0);
    } else if (kind === PACKET || kind === DATAGRAM) to.received(packet, lane);
    else if (kind === CREDIT) to.credited(bytes);
    else if (kind === OPEN) to.opened();
    else to.#end(reason, true);
  }

  /** Breaks this end only. */
  breakOff(reason: string): void {
    this.#end(reason, false);
  }

  /** Breaks both ends at once. */
  breakBoth(reason: string): void {
    this.breakOff(reason);
    this.other.breakOff(reason);
  }

  #end(reason: string, isOrderly: boolean): void {
    if (!this.open) return;
    this.abandon();
    this.ended(reason, isOrderly);
  }

  /** Returns true if a partition or a power failure blocks transmissions. */
  #isBlocked(): boolean {
    return this.blocked || this.other.host.silent;
  }

  #carry(
    kind: number,
    packet: Uint8Array,
    lane: Lane,
    reason: string,
    bytes: number,
  ): void {
    if (this.#hasFailed && kind !== RESET) return;
    const { world } = this.host;
    const arrival = world.heap.now + world.transmissionDelay(this.shape);
    if (arrival === Infinity) return this.#fail();
    if (arrival > this.#arrival) this.#arrival = arrival;
    world.heap.push(
      new Arrival(this, kind, packet, lane, reason, bytes),
      this.#arrival,
    );
  }

  /** Sends a datagram, which may be lost or duplicated. */
  #sendDatagram(packet: Uint8Array): void {
    const { world } = this.host;
    if (world.happens(this.shape.loss)) return;
    const copies = world.happens(this.shape.duplicate) ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      world.heap.push(
        new Arrival(this, DATAGRAM, packet, "control", "", 0),
        world.heap.now + world.datagramDelay(this.shape),
      );
    }
  }

  #hold(arrival: Arrival): void {
    const { world } = this.host;
    world.holding.add(this);
    this.#held.push(arrival);
    if (this.#stuckSince >= 0) return;
    this.#stuckSince = world.heap.now;
    this.#planGiveUp();
  }

  #progress(): void {
    this.#stuckSince = -1;
    this.#cancelGiveUp();
    // Transmissions from before a lost one still arrive, but do not save the connection.
    if (this.#hasFailed) this.#planGiveUp();
  }

  /** Handles a transmission that was lost for too long. Later ones are lost too. */
  #fail(): void {
    this.#hasFailed = true;
    this.#planGiveUp();
  }

  #planGiveUp(): void {
    const { world } = this.host;
    if (this.#giveUp !== null || world.giveUp === Infinity || !this.open) {
      return;
    }
    this.#giveUp = world.plan(world.giveUp, () => {
      this.#giveUp = null;
      this.#hasFailed = true;
      this.#held = [];
      this.#stuckSince = -1;
      world.holding.delete(this);
      this.host.call(() => this.breakOff("timed out"), "link times out");
    });
  }

  #cancelGiveUp(): void {
    if (this.#giveUp === null) return;
    this.host.world.heap.remove(this.#giveUp);
    this.#giveUp = null;
  }

  #detach(): void {
    for (const end of [this, this.other]) {
      end.host.ends.delete(end);
      end.host.world.holding.delete(end);
    }
  }
}

/** Connects two ends. */
export function join(a: WireEnd, b: WireEnd): void {
  a.other = b;
  b.other = a;
}

/** A transmission on its way to the other end. */
export class Arrival extends HostEvent {
  readonly from: WireEnd;
  readonly kind: number;
  readonly packet: Uint8Array;
  readonly lane: Lane;
  readonly reason: string;
  readonly bytes: number;

  constructor(
    from: WireEnd,
    kind: number,
    packet: Uint8Array,
    lane: Lane,
    reason: string,
    bytes: number,
  ) {
    super(from.other.host);
    this.from = from;
    this.kind = kind;
    this.packet = packet;
    this.lane = lane;
    this.reason = reason;
    this.bytes = bytes;
  }

  override run(): void {
    this.from.pass(this);
  }

  perform(): void {
    this.from.deliver(this);
  }

  hash(): void {
    const { trace } = this.host.world;
    trace.int(ARRIVAL + this.kind);
    trace.int(this.from.host.index);
    trace.int(this.host.index);
    trace.packet(this.packet);
  }

  describe(): string {
    const what = NAMES[this.kind] ?? "";
    const size = this.packet.length > 0
      ? ` of ${this.packet.length} bytes`
      : "";
    const why = this.reason === "" ? "" : `: ${this.reason}`;
    return `${this.host.id}: ${what}${size} from ${this.from.host.id}${why}`;
  }
}
