/**
 * Acknowledgements between neighbours.
 *
 * A link delivers in order, so one request after many packets asks for all of them. The
 * packets stay in the buffer until the neighbour has acknowledged them. If the link ends
 * before that, they can be sent on another route.
 */

import type { Clock, Lane } from "../types.ts";

/** Time after a packet at which an acknowledgement is requested, in ms. */
const REQUEST_DELAY = 100;
/** Number of packets and of bytes after which it is requested at once. */
const REQUEST_COUNT = 64;
const REQUEST_BYTES = 256 * 1024;
/** Time after which a missing acknowledgement is a reason to test the link, in ms. */
const STUCK_AFTER = 1000;
/**
 * Limits of the unacknowledged packets of a link: their number in each lane, and their
 * bytes.
 */
const MAX_COUNT = 16_384;
const MAX_BYTES = 8 * 1024 * 1024;

/** A packet that may be lost when its link ends. */
export interface UnackedPacket {
  readonly packet: Uint8Array;
  readonly lane: Lane;
  /** True if the packet is for the neighbour only, and for no node behind it. */
  readonly isAlone: boolean;
}

/** A packet and its number in its lane. */
interface Entry {
  readonly number: number;
  readonly unacked: UnackedPacket;
}

/** One lane of a link. */
interface LaneState {
  /** Number of packets sent. */
  sent: number;
  /** Number of those for which an acknowledgement was requested. */
  requested: number;
  /** Packets without an acknowledgement, oldest first. */
  pending: Entry[];
}

/** The packets that a neighbour has not acknowledged. */
export class RetransmitBuffer {
  readonly #clock: Clock;
  readonly #requestAck: (lane: Lane, number: number) => boolean;
  readonly #lanes: Readonly<Record<Lane, LaneState>> = {
    control: { sent: 0, requested: 0, pending: [] },
    data: { sent: 0, requested: 0, pending: [] },
  };
  /** Numbers of packets that arrived from the neighbour. */
  readonly received: Record<Lane, number> = { control: 0, data: 0 };
  #bytes = 0;
  /** Bytes since the last request. */
  #bytesSinceRequest = 0;
  #cancel: (() => void) | null = null;
  #waitingSince: number | null = null;

  /** @param mark Requests an acknowledgement of a lane. */
  constructor(
    clock: Clock,
    requestAck: (lane: Lane, number: number) => boolean,
  ) {
    this.#clock = clock;
    this.#requestAck = requestAck;
  }

  /** True if all packets were acknowledged. */
  get isEmpty(): boolean {
    const { control, data } = this.#lanes;
    return control.pending.length + data.pending.length === 0;
  }

  /** Returns true if there is room for another packet of a lane. */
  hasRoom(lane: Lane): boolean {
    return this.#bytes < MAX_BYTES &&
      this.#lanes[lane].pending.length < MAX_COUNT;
  }

  /** Time since which an acknowledgement is awaited, or null. */
  get waitingSince(): number | null {
    return this.#waitingSince;
  }

  /** True if an acknowledgement has been missing for long. */
  get isStuck(): boolean {
    return this.#waitingSince !== null &&
      this.#clock.now() - this.#waitingSince >= STUCK_AFTER;
  }

  /** Adds a packet that was sent. */
  add(unacked: UnackedPacket): void {
    const state = this.#lanes[unacked.lane];
    state.pending.push({ number: ++state.sent, unacked });
    this.#bytes += unacked.packet.length;
    this.#bytesSinceRequest += unacked.packet.length;
    const isDue = state.sent - state.requested >= REQUEST_COUNT ||
      this.#bytesSinceRequest >= REQUEST_BYTES;
    if (isDue) this.#requestAcks();
    else {
      this.#cancel ??= this.#clock.after(
        REQUEST_DELAY,
        () => this.#requestAcks(),
      );
    }
  }

  /** Removes the packets of a lane up to this number. */
  confirm(lane: Lane, number: number): void {
    const { pending } = this.#lanes[lane];
    const left = pending.findIndex((entry) => entry.number > number);
    const confirmed = pending.splice(0, left < 0 ? pending.length : left);
    if (confirmed.length === 0) return;
    for (const { unacked } of confirmed) this.#bytes -= unacked.packet.length;
    this.#waitingSince = this.isEmpty ? null : this.#clock.now();
  }

  /** Requests missing acknowledgements again. The request or its answer may be lost. */
  requestAgain(): void {
    for (const state of Object.values(this.#lanes)) {
      state.requested = (state.pending[0]?.number ?? state.sent + 1) - 1;
    }
    if (this.#cancel === null) this.#requestAcks();
  }

  stop(): void {
    this.#cancel?.();
  }

  /** Removes the packets that match, and returns them. */
  take(
    isWanted: (unacked: UnackedPacket) => boolean = always,
  ): UnackedPacket[] {
    const taken: UnackedPacket[] = [];
    for (const state of [this.#lanes.control, this.#lanes.data]) {
      state.pending = state.pending.filter((entry) => {
        if (!isWanted(entry.unacked)) return true;
        this.#bytes -= entry.unacked.packet.length;
        taken.push(entry.unacked);
        return false;
      });
    }
    if (this.isEmpty) this.#waitingSince = null;
    return taken;
  }

  #requestAcks(): void {
    this.#cancel?.();
    this.#cancel = null;
    this.#bytesSinceRequest = 0;
    this.#requestAckOf("control");
    this.#requestAckOf("data");
  }

  #requestAckOf(lane: Lane): void {
    const state = this.#lanes[lane];
    if (state.requested >= state.sent || state.pending.length === 0) return;
    this.#waitingSince ??= this.#clock.now();
    if (this.#requestAck(lane, state.sent)) state.requested = state.sent;
  }
}

function always(): boolean {
  return true;
}
