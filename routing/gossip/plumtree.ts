/**
 * Epidemic broadcast trees (Plumtree: Leitão, Pereira and Rodrigues, 2007).
 *
 * Links are eager or lazy. A node forwards a payload on its eager links at once, and
 * announces its id on the lazy ones. A second copy makes a link lazy (`PRUNE`). If an
 * announced payload does not arrive in time, the node fetches it from the neighbour that
 * announced it, and that link becomes eager (`GRAFT`). So the eager links form a tree, and
 * repair it.
 */

import { type Reader, Writer } from "../common/bytes.ts";
import { Durations } from "../common/durations.ts";
import {
  type BroadcastId,
  GRAFT,
  I_HAVE,
  keyOf,
  MAX_ITEMS,
  PRUNE,
  readBroadcastId,
  writeBroadcastId,
} from "./packets.ts";
import type { Sender } from "./sender.ts";
import { NodeMap } from "../common/node_map.ts";
import { noop } from "../common/timers.ts";
import type { Clock, NodeId } from "../types.ts";

/** Number of duplicates in a row after which a link becomes lazy. */
const PRUNE_THRESHOLD = 2;
/** Time that announcements wait to be sent together, in ms. */
const BATCH_DELAY = 5;
/** Time that a payload can be fetched, in ms. */
const PAYLOAD_TIMEOUT = 30_000;
/** Time that the id of a broadcast is remembered, in ms. */
const ID_TIMEOUT = 90_000;
/** Limits of the stored payloads, in bytes, and of the remembered ids. */
const MAX_PACKET_BYTES = 16 * 1024 * 1024;
const MAX_IDS = 65_536;
/**
 * Maximum number of announced payloads that have not arrived: in all, and of one
 * neighbour.
 */
const MAX_MISSING = 4096;
const MAX_MISSING_EACH = 1024;
/** Age up to which broadcasts are announced to a new neighbour, in ms. */
const RECENT_TIME = 1000;
/** Shortest round trip that timeouts are based on, in ms. */
const MIN_ROUND_TRIP = 5;

interface TreeLink {
  isEager: boolean;
  duplicates: number;
  /** Broadcasts to announce. */
  broadcasts: BroadcastId[];
  /** Number of payloads that this neighbour announced and that have not arrived. */
  missing: number;
}

interface KnownBroadcast {
  readonly broadcast: BroadcastId;
  readonly at: number;
  packet: Uint8Array | null;
}

interface MissingPayload {
  readonly broadcast: BroadcastId;
  readonly since: number;
  /** Neighbours from which it was requested. */
  readonly requestedFrom: NodeId[];
  readonly announcers: NodeId[];
  cancel: () => void;
}

/** Sends and forwards broadcasts. The rules stand at the top of this file. */
export class Plumtree {
  readonly #clock: Clock;
  readonly #sender: Sender;
  /** Round trips to neighbours, which the router measures. */
  readonly #roundTrips: Durations;
  readonly #links = new NodeMap<TreeLink>();
  /** Known broadcasts, oldest first. */
  readonly #known = new Map<string, KnownBroadcast>();
  /** Those whose payload is stored, oldest first. */
  readonly #stored = new Set<KnownBroadcast>();
  #storedBytes = 0;
  readonly #missing = new Map<string, MissingPayload>();
  /** Time from the announcement of a payload to its arrival over the tree. */
  readonly #delays = new Durations(0);
  #cancelBatch: (() => void) | null = null;
  #cancelSweep: (() => void) | null = null;
  readonly counters = { grafts: 0, prunes: 0, unannounced: 0, unfetched: 0 };

  constructor(clock: Clock, sender: Sender, roundTrips: Durations) {
    this.#clock = clock;
    this.#sender = sender;
    this.#roundTrips = roundTrips;
  }

  up(id: NodeId): void {
    const broadcasts: BroadcastId[] = [];
    const since = this.#clock.now() - RECENT_TIME;
    for (const { broadcast, at } of [...this.#stored].slice(-MAX_ITEMS)) {
      if (at >= since) broadcasts.push(broadcast);
    }
    this.#links.set(id, {
      isEager: true,
      duplicates: 0,
      broadcasts,
      missing: 0,
    });
    if (broadcasts.length > 0) this.#planBatch();
  }

  down(id: NodeId): void {
    this.#links.delete(id);
  }

  /** Returns true if the broadcast has arrived. */
  has(broadcast: BroadcastId): boolean {
    return this.#known.has(keyOf(broadcast));
  }

  /** Forwards a new broadcast. Returns the neighbours that it was sent to. */
  push(
    broadcast: BroadcastId,
    packet: Uint8Array,
    from: NodeId | null,
  ): NodeId[] {
    this.#store(broadcast, packet, from);
    if (from !== null) this.#makeEager(from);
    const sentTo: NodeId[] = [];
    for (const [id, link] of this.#links) {
      if (id === from || id === broadcast.origin) continue;
      if (link.isEager && this.#sender.send(id, packet, broadcast.lane)) {
        sentTo.push(id);
      } else this.#announce(link, broadcast);
    }
    return sentTo;
  }

  /** Handles another copy of a broadcast. */
  duplicate(from: NodeId): void {
    const link = this.#links.get(from);
    if (link === undefined) return;
    link.duplicates++;
    if (link.duplicates < PRUNE_THRESHOLD) return;
    link.duplicates = 0;
    link.isEager = false;
    this.counters.prunes++;
    this.#sender.send(from, new Writer().u8(PRUNE).take());
  }

  /** Handles a packet of a neighbour. Returns false for packets of other kinds. */
  receive(kind: number, from: NodeId, reader: Reader): boolean {
    const link = this.#links.get(from);
    if (kind === I_HAVE) {
      const broadcasts = reader.list(MAX_ITEMS, () => readBroadcastId(reader));
      reader.end();
      if (link === undefined) return true;
      for (const broadcast of broadcasts) {
        this.#receiveAnnouncement(from, link, broadcast);
      }
    } else if (kind === GRAFT) {
      const broadcast = readBroadcastId(reader);
      reader.end();
      if (link !== undefined) this.#receiveGraft(from, link, broadcast);
    } else if (kind === PRUNE) {
      reader.end();
      if (link !== undefined) link.isEager = false;
    } else return false;
    return true;
  }

  close(): void {
    this.#cancelBatch?.();
    this.#cancelSweep?.();
    for (const { cancel } of this.#missing.values()) cancel();
    this.#missing.clear();
    this.#links.clear();
    this.#known.clear();
    this.#stored.clear();
  }

  #makeEager(id: NodeId): void {
    const link = this.#links.get(id);
    if (link === undefined) return;
    link.isEager = true;
    link.duplicates = 0;
  }

  // -- Known broadcasts --

  #store(
    broadcast: BroadcastId,
    packet: Uint8Array,
    from: NodeId | null,
  ): void {
    const key = keyOf(broadcast);
    const missing = this.#missing.get(key);
    if (missing !== undefined) this.#arrived(key, missing, from);
    const entry = { broadcast, at: this.#clock.now(), packet };
    this.#known.set(key, entry);
    this.#stored.add(entry);
    this.#storedBytes += packet.length;
    this.#expire();
    this.#cancelSweep ??= this.#planSweep();
  }

  #planSweep(): () => void {
    return this.#clock.after(PAYLOAD_TIMEOUT, () => {
      this.#expire();
      this.#cancelSweep = this.#known.size > 0 ? this.#planSweep() : null;
    });
  }

  #expire(): void {
    const now = this.#clock.now();
    for (const one of this.#stored) {
      const isOld = now - one.at >= PAYLOAD_TIMEOUT;
      if (!isOld && this.#storedBytes <= MAX_PACKET_BYTES) break;
      this.#drop(one);
    }
    for (const [key, one] of this.#known) {
      const isOld = now - one.at >= ID_TIMEOUT;
      if (!isOld && this.#known.size <= MAX_IDS) break;
      this.#drop(one);
      this.#known.delete(key);
    }
  }

  #drop(one: KnownBroadcast): void {
    if (one.packet === null) return;
    this.#storedBytes -= one.packet.length;
    one.packet = null;
    this.#stored.delete(one);
  }

  // -- Announcements --

  #announce(link: TreeLink, broadcast: BroadcastId): void {
    if (link.broadcasts.length >= MAX_MISSING_EACH) {
      this.counters.unannounced++;
      return;
    }
    link.broadcasts.push(broadcast);
    this.#planBatch();
  }

  #planBatch(): void {
    this.#cancelBatch ??= this.#clock.after(BATCH_DELAY, () => {
      this.#cancelBatch = null;
      for (const [id, link] of this.#links) this.#sendAnnouncements(id, link);
    });
  }

  #sendAnnouncements(id: NodeId, link: TreeLink): void {
    const { broadcasts } = link;
    link.broadcasts = [];
    for (let at = 0; at < broadcasts.length; at += MAX_ITEMS) {
      const some = broadcasts.slice(at, at + MAX_ITEMS);
      const writer = new Writer().u8(I_HAVE);
      writer.list(some, (broadcast) => writeBroadcastId(writer, broadcast));
      if (this.#sender.send(id, writer.take())) continue;
      this.counters.unannounced += some.length;
    }
  }

  #receiveAnnouncement(
    from: NodeId,
    link: TreeLink,
    broadcast: BroadcastId,
  ): void {
    const key = keyOf(broadcast);
    if (this.#known.has(key)) return;
    const announced = this.#missing.get(key);
    const isFull = link.missing >= MAX_MISSING_EACH ||
      (announced === undefined && this.#missing.size >= MAX_MISSING);
    if (isFull) {
      this.counters.unfetched++;
      return;
    }
    if (announced?.announcers.includes(from)) return;
    link.missing++;
    if (announced !== undefined) {
      announced.announcers.push(from);
      return;
    }
    const since = this.#clock.now();
    const announcers = [from];
    const missing = {
      broadcast,
      since,
      requestedFrom: [],
      announcers,
      cancel: noop,
    };
    this.#missing.set(key, missing);
    this.#fetchAfter(key, missing, this.#fetchDelay());
  }

  /**
   * Returns the time that an announced payload has to arrive over the tree, which may
   * take more links.
   */
  #fetchDelay(): number {
    return Math.max(3 * this.#roundTrip(), 1.5 * this.#delays.p95);
  }

  #roundTrip(): number {
    return Math.max(MIN_ROUND_TRIP, this.#roundTrips.p95);
  }

  #fetchAfter(key: string, missing: MissingPayload, delay: number): void {
    missing.cancel = this.#clock.after(
      delay,
      () => this.#fetch(key, missing),
    );
  }

  /**
   * Requests a payload from the first neighbour that announced it, and after a timeout
   * from the next one.
   */
  #fetch(key: string, missing: MissingPayload): void {
    const id = missing.announcers.shift();
    if (id === undefined) {
      this.#missing.delete(key);
      this.counters.unfetched++;
      return;
    }
    const link = this.#links.get(id);
    if (link === undefined) return this.#fetch(key, missing);
    link.missing--;
    link.isEager = true;
    // If the payload arrives over the tree after all, this copy is a duplicate, and
    // makes the link lazy again.
    link.duplicates = PRUNE_THRESHOLD - 1;
    missing.requestedFrom.push(id);
    this.counters.grafts++;
    const writer = new Writer().u8(GRAFT);
    writeBroadcastId(writer, missing.broadcast);
    this.#sender.send(id, writer.take());
    this.#fetchAfter(key, missing, this.#roundTrip());
  }

  #arrived(key: string, missing: MissingPayload, from: NodeId | null): void {
    const { announcers, requestedFrom, since, cancel } = missing;
    cancel();
    this.#missing.delete(key);
    if (from !== null && !requestedFrom.includes(from)) {
      this.#delays.add(this.#clock.now() - since);
    }
    for (const id of announcers) {
      const link = this.#links.get(id);
      if (link !== undefined) link.missing--;
    }
  }

  #receiveGraft(from: NodeId, link: TreeLink, broadcast: BroadcastId): void {
    link.isEager = true;
    link.duplicates = 0;
    const packet = this.#known.get(keyOf(broadcast))?.packet ?? null;
    if (packet === null) return;
    if (!this.#sender.send(from, packet, broadcast.lane)) {
      this.#announce(link, broadcast);
    }
  }
}
