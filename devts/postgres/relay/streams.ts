/** The streams of one inbox: turns their segments into packets, and packets into segments. It does no I/O. */
import { numberIn, readPacket, type Segment, writePacket } from "./segments.ts";
import type { Packet } from "./store.ts";
import { RelayStream, type StreamId, type StreamOwner } from "./stream.ts";

/** Number of streams from which further dials of others are refused. */
export const MAX_STREAMS = 256;
/** Number of bytes from which a statement takes no further stream. */
const BATCH_SIZE = 1_048_576;

/** Counters of the relay of a node. */
export interface RelayCounters {
  relaySentBytes: number;
  relayReceivedBytes: number;
  /** Number of dials that found no room. */
  relayRefusals: number;
  /** Number of malformed packets, and of streams that have lost a segment or broken a rule. */
  relayFaults: number;
}

/** A port on which streams are accepted. */
export interface Port {
  readonly hasRoom: boolean;
  accept(stream: RelayStream): void;
}

/** All streams and ports of one inbox. */
export class Streams {
  readonly ports = new Map<number, Port>();
  readonly counters: RelayCounters = {
    relaySentBytes: 0,
    relayReceivedBytes: 0,
    relayRefusals: 0,
    relayFaults: 0,
  };
  readonly #streams = new Map<string, RelayStream>();
  /** The streams with segments to send, the one that has waited longest first. */
  readonly #changed = new Set<RelayStream>();
  /** The streams that are unknown here, of the packets of one statement. */
  readonly #resets = new Map<string, StreamId>();
  readonly #onOutput: () => void;
  readonly #owner: StreamOwner = {
    changed: (stream) => {
      this.#changed.add(stream);
      this.#onOutput();
    },
    damaged: () => this.counters.relayFaults++,
  };
  #dials = 0;

  /** @param onOutput Is called when there is something to send. */
  constructor(onOutput: () => void) {
    this.#onOutput = onOutput;
  }

  /** The inboxes at the other ends. */
  get peers(): string[] {
    return [...new Set(this.#streams.values().map(({ id }) => id.peer))];
  }

  get hasOutput(): boolean {
    return this.#changed.size + this.#resets.size > 0;
  }

  /** `true` if no packet is expected, and none waits. */
  get isEmpty(): boolean {
    return this.#streams.size === 0 && !this.hasOutput;
  }

  /** Opens a stream to a port of an inbox. */
  dial(peer: string, port: number): RelayStream {
    const number = this.#dials = (this.#dials + 1) >>> 0;
    return this.#add({ peer, number, isDialer: true }, port);
  }

  /** Breaks the streams with an inbox. */
  break(reason: Error, peer: string): void {
    for (const stream of this.#streams.values()) {
      if (stream.id.peer === peer) stream.break(reason);
    }
  }

  /** Returns true if a packet continues one stream, so that it need not wait for other packets. */
  isNext({ peer, bytes }: Packet): boolean {
    const [first, ...rest] = readPacket(bytes) ?? [];
    if (!first) return false;
    const key = keyOf(idOf(peer, first));
    return this.#streams.get(key)?.isNext(first) === true &&
      rest.every((segment) => keyOf(idOf(peer, segment)) === key);
  }

  /** Handles a packet. */
  receive({ peer, bytes }: Packet): void {
    this.counters.relayReceivedBytes += bytes.length;
    const segments = readPacket(bytes);
    if (segments === null) {
      this.counters.relayFaults++;
      return this.break(new Error("a packet is malformed"), peer);
    }
    for (const segment of segments) {
      const { kind, isFromDialer, body } = segment;
      const id = idOf(peer, segment);
      const stream = this.#streams.get(keyOf(id));
      if (stream) stream.receive(segment);
      else if (kind === "open" && isFromDialer) {
        this.#accept(id, numberIn(body));
      } else if (kind !== "reset") this.#reset(id);
    }
  }

  /** Removes and returns the packets for one statement. */
  drain(): Packet[] {
    const byPeer = new Map<string, Segment[]>();
    const add = (peer: string, segments: Segment[]): void => {
      if (segments.length === 0) return;
      byPeer.set(peer, (byPeer.get(peer) ?? []).concat(segments));
    };
    for (const { peer, number, isDialer } of this.#resets.values()) {
      const id = { stream: number, isFromDialer: isDialer };
      add(peer, [{ kind: "reset", ...id, n: 0, body: new Uint8Array(0) }]);
    }
    this.#resets.clear();
    let size = 0;
    for (const stream of this.#changed) {
      if (size >= BATCH_SIZE) break;
      this.#changed.delete(stream);
      const segments = stream.drain();
      for (const { body } of segments) size += body.length;
      add(stream.id.peer, segments);
      if (stream.isOver) this.#streams.delete(keyOf(stream.id));
    }
    return [...byPeer].map(([peer, segments]) => {
      const bytes = writePacket(segments);
      this.counters.relaySentBytes += bytes.length;
      return { peer, bytes };
    });
  }

  #accept(id: StreamId, number: number): void {
    const port = this.ports.get(number);
    if (port?.hasRoom && this.#streams.size < MAX_STREAMS) {
      return port.accept(this.#add(id));
    }
    if (port) this.counters.relayRefusals++;
    this.#reset(id);
  }

  #reset(id: StreamId): void {
    // Without one, the other end gives up at its timeout.
    if (this.#resets.size >= MAX_STREAMS) return;
    this.#resets.set(keyOf(id), id);
    this.#onOutput();
  }

  #add(id: StreamId, port?: number): RelayStream {
    const stream = new RelayStream(id, this.#owner, port);
    this.#streams.set(keyOf(id), stream);
    return stream;
  }
}

function idOf(peer: string, { stream, isFromDialer }: Segment): StreamId {
  return { peer, number: stream, isDialer: !isFromDialer };
}

function keyOf({ peer, number, isDialer }: StreamId): string {
  return `${isDialer ? "to" : "from"} ${peer} ${number}`;
}
