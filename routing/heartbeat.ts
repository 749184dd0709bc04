/**
 * Membership by all-to-all heartbeats: each node sends one to every other node, and judges
 * for itself who has failed.
 *
 * A member is alive while its messages arrive. It has failed after a silence, or once its
 * link has ended and it cannot be dialled. A member that failed without having been heard
 * is in quarantine: for some time, reports of others do not add it again.
 *
 * Messages: `HEARTBEAT`, with the incarnation of the sender; `RECORDS`, with the members
 * that it has heard; `LEFT`.
 *
 * ```ts
 * import { heartbeat } from "@devts/routing/heartbeat";
 * import { peerRouter } from "@devts/routing/peer";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork();
 * const options = { router: peerRouter(), membership: heartbeat() };
 * const ada = network.add("ada", options);
 * network.add("bob", options);
 * network.add("cyd", options);
 *
 * network.connect("bob", "ada");
 * network.connect("cyd", "ada");
 * network.clock.tick(1000);
 * assertEquals([...ada.members.keys()].sort(), ["bob", "cyd"]);
 *
 * network.node("bob").crash();
 * network.clock.tick(1000);
 * assertEquals([...ada.members.keys()], ["cyd"]);
 * ```
 *
 * @module
 */

import { withNumbers } from "./common/options.ts";
import { MalformedError, orNull, Reader, Writer } from "./common/bytes.ts";
import { dropOldest } from "./common/drop_oldest.ts";
import { EpochCheck, MAX_INCARNATION } from "./common/epoch_check.ts";
import { NodeMap } from "./common/node_map.ts";
import {
  completed,
  dialable,
  MAX_RECORD,
  readPeer,
  sameContent,
  withReport,
  writePeer,
} from "./common/peer_codec.ts";
import { backoff, noop } from "./common/timers.ts";
import { epochOf } from "./incarnation.ts";
import type {
  FilteringMembership,
  LeaveReason,
  LinkEvent,
  MembershipContext,
  MembershipFactory,
  NodeId,
  Peer,
  WithCounters,
} from "./types.ts";

/** Options of {@linkcode heartbeat}. */
export interface HeartbeatOptions {
  /**
   * Interval between two heartbeats to the same node, in ms; above 0.
   *
   * @default {1000}
   */
  readonly interval?: number;
  /**
   * Time without a message after which a member has failed, in ms; at least two
   * intervals.
   *
   * @default {5000}
   */
  readonly timeout?: number;
  /**
   * Maximum number of other nodes that are members at a time; at least 1. Further ones
   * are rejected and counted as `full`.
   *
   * @default {10000}
   */
  readonly maxMembers?: number;
}

const VERSION = 1;
/** Message types, which follow the version. */
const HEARTBEAT = 1;
const RECORDS = 2;
const LEFT = 3;
/** Flag of `RECORDS`: the recipient answers with its own. */
const ANSWER = 1;

/** Maximum length of a message, in bytes. */
const MAX_MESSAGE = 16 * 1024;
/** Mean time between two syncs with a random member, in ms; ± 20 %. */
const SYNC_INTERVAL = 30_000;
/** Time that a member without addresses has to link again, in ms. */
const RELINK_TIMEOUT = 500;
/** Maximum number of remembered members that left or failed. */
const MAX_DEAD = 1024;
/**
 * Time that they are remembered after their quarantine, in ms; also the longest
 * quarantine.
 */
const DEAD_TIME = 600_000;

/**
 * Makes memberships in which each node sends a heartbeat of 10 bytes to every other: N
 * − 1 messages per node and interval. They are made for some tens of nodes.
 *
 * - **Joining.** A node becomes a member when its link opens, or when a member reports
 *   it. New neighbours send each other the members that they have heard themselves, and
 *   announce each other to the rest.
 * - **Failures.** A member that is silent for `timeout` has failed. That is detected at
 *   most two intervals later. If its link ends and it cannot be dialled again, it has
 *   failed at once; a node without addresses has 500 ms to link again. Nodes do not
 *   report failures to each other.
 * - **Mistakes.** With a packet loss of 10 %, 3 live nodes (of two) to 12 (of five) were
 *   removed in 100 node-hours. `swim()` removes fewer.
 * - **Pauses.** If the process of a node did not run for more than an interval, all
 *   members get that much more time.
 * - **Failed members** return when they are heard, or announce a higher incarnation.
 *   Reports of others count after a quarantine of two timeouts. It doubles, up to 10
 *   minutes, each time that the member fails without having been heard.
 * - **Members that left** return under a higher incarnation only.
 * - **Restarts.** A higher epoch ({@linkcode epochOf}) replaces the member: `leave`
 *   with the reason `restarted`, then `join`. A higher incarnation of the same epoch is
 *   an `update` if the addresses or the metadata differ.
 * - **Lost messages** are made up for by a sync with a random member every 30 s.
 *
 * `counters` has the number of
 *
 * - `malformed` messages, and `unknown` message types and versions;
 * - records from non-members (`stranger`), outdated records (`stale`), and incarnations
 *   that are too high (`implausible`);
 * - members for which there was no room (`full`), dead members that were forgotten
 *   early (`forgotten`), and messages without a route (`unsent`).
 *
 * @example Quick detection in a small cluster
 * ```ts
 * import { heartbeat } from "@devts/routing/heartbeat";
 * import type { MembershipFactory } from "@devts/routing";
 *
 * const membership: MembershipFactory = heartbeat({ interval: 200, timeout: 1000 });
 * ```
 *
 * @throws {RangeError} If an option is out of its range.
 */
export function heartbeat(options: HeartbeatOptions = {}): MembershipFactory {
  const { interval = 1000, timeout = 5000, maxMembers = 10_000 } = withNumbers(
    options,
  );
  if (!(interval > 0)) {
    throw new RangeError(
      `Cannot use the heartbeat interval ${interval} ms: it must be above 0`,
    );
  }
  if (!(timeout >= 2 * interval)) {
    throw new RangeError(
      `Cannot use the heartbeat timeout ${timeout} ms: it must be at least two intervals of ${interval} ms`,
    );
  }
  if (!Number.isSafeInteger(maxMembers) || maxMembers < 1) {
    throw new RangeError(
      `Cannot use the limit of ${maxMembers} members: it must be an integer of at least 1`,
    );
  }
  return (context) => new Heartbeat(context, interval, timeout, maxMembers);
}

/** A member. */
interface MemberEntry {
  peer: Peer;
  /** True if it was heard since the last tick. */
  heard: boolean;
  /** Time of the tick after its last message, or of its join if it was never heard. */
  heardAt: number;
  /** True once it was heard under this epoch. This node may then report it to others. */
  hasAnnounced: boolean;
  /** True if its addresses are those of an earlier incarnation. They may be wrong, so they are not reported. */
  hasOldAddresses: boolean;
  /** True after its link has ended, until it opens again. */
  isLinkDown: boolean;
  /** Cancels the timer that waits for it to link again. */
  cancel: () => void;
  /** True if its link is open, and opened under this epoch. */
  isLinked: boolean;
  /**
   * Number of times in a row that it was added by reports and failed without having
   * been heard.
   */
  unheardFailures: number;
  /** Time at which it last got the members of this node as an answer. */
  answeredAt: number;
}

/** A member that left or failed. */
interface DeadMember {
  readonly peer: Peer;
  readonly reason: "left" | "failed";
  readonly unheardFailures: number;
  /** End of the quarantine. Until then, reports of others do not add it again. */
  readonly quarantineEnd: number;
  /** A member that reported it meanwhile. It is asked again after the quarantine. */
  reporter: NodeId | null;
}

/**
 * The origin of a record: the link to the node, a message of the node, or a third node.
 */
type Source = { readonly by: "link" | "itself" } | {
  readonly by: "other";
  readonly id: NodeId;
};

const FROM_LINK: Source = { by: "link" };
const FROM_ITSELF: Source = { by: "itself" };

class Heartbeat implements FilteringMembership, WithCounters {
  readonly format = "heartbeat";
  readonly #context: MembershipContext;
  readonly #interval: number;
  readonly #timeout: number;
  readonly #maxMembers: number;
  readonly #entries = new NodeMap<MemberEntry>();
  readonly #deadMembers = new NodeMap<DeadMember>();
  readonly #epochs: EpochCheck;
  /** Time of the next tick. */
  #dueAt = 0;
  #cancelTick: () => void = noop;
  #cancelSync: () => void = noop;
  #started = false;
  #closed = false;
  readonly members = new NodeMap<Peer>();
  readonly counters = {
    malformed: 0,
    unknown: 0,
    stranger: 0,
    stale: 0,
    implausible: 0,
    full: 0,
    forgotten: 0,
    unsent: 0,
  };

  constructor(
    context: MembershipContext,
    interval: number,
    timeout: number,
    maxMembers: number,
  ) {
    this.#context = context;
    this.#interval = interval;
    this.#timeout = timeout;
    this.#maxMembers = maxMembers;
    this.#epochs = new EpochCheck(context);
  }

  formerIncarnation(id: NodeId): number | undefined {
    return this.#deadMembers.get(id)?.peer.incarnation;
  }

  receive(from: NodeId, message: Uint8Array): void {
    if (this.#closed || from === this.#context.self.id) return;
    this.heard(from);
    try {
      this.#read(from, message);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.counters.malformed++;
    }
  }

  sift(from: NodeId, message: Uint8Array): Uint8Array | null {
    return orNull(() => withoutReports(from, message));
  }

  heard(from: NodeId): void {
    const entry = this.#entries.get(from);
    if (entry !== undefined) entry.heard = true;
  }

  link(event: LinkEvent): void {
    if (this.#closed) return;
    if (event.type === "up") return this.#up(event.peer);
    const entry = this.#entries.get(event.id);
    if (entry === undefined) return;
    if (event.type === "down") {
      entry.isLinkDown = true;
      entry.isLinked = false;
      this.#awaitRelink(entry);
      return;
    }
    // A dial only fails if there are addresses.
    if (entry.isLinkDown && entry.peer.addresses.length > 0) this.#fail(entry);
  }

  /** Waits for a member without addresses to link again. */
  #awaitRelink(entry: MemberEntry): void {
    entry.cancel();
    if (entry.peer.addresses.length > 0) return;
    entry.cancel = this.#context.clock.after(RELINK_TIMEOUT, () => {
      if (entry.isLinkDown) this.#fail(entry);
    });
  }

  update(): void {
    for (const id of this.#entries.keys()) {
      this.#sendRecords(id, [this.#context.self]);
    }
  }

  leave(): void {
    if (this.#closed) return;
    const message = start(LEFT).u53(this.#context.self.incarnation).take();
    for (const id of this.#entries.keys()) this.#send(id, message);
    this.#closed = true;
    this.#cancelTick();
    this.#cancelSync();
    for (const entry of this.#entries.values()) entry.cancel();
  }

  // Receiving

  #read(from: NodeId, message: Uint8Array): void {
    if (message.length > MAX_MESSAGE) {
      throw new MalformedError("A message is too long");
    }
    const reader = new Reader(message);
    const version = reader.u8();
    const type = reader.u8();
    if (version !== VERSION) this.counters.unknown++;
    else if (type === HEARTBEAT) this.#readHeartbeat(from, reader);
    else if (type === RECORDS) this.#readRecords(from, reader);
    else if (type === LEFT) this.#readLeft(from, reader);
    else this.counters.unknown++;
  }

  #readHeartbeat(from: NodeId, reader: Reader): void {
    const incarnation = reader.u53();
    reader.end();
    const known = this.#entries.get(from)?.peer;
    if (known !== undefined) {
      if (incarnation > known.incarnation) this.#requestRecords(from);
      return;
    }
    const deadMember = this.#deadMembers.get(from);
    if (
      deadMember?.reason === "left" &&
      incarnation <= deadMember.peer.incarnation
    ) {
      return;
    }
    if (deadMember?.peer.incarnation === incarnation) {
      if (this.#applyPlausible(deadMember.peer, FROM_ITSELF)) {
        this.#announceNew(deadMember.peer);
      }
    } else this.#requestRecords(from);
  }

  #readRecords(from: NodeId, reader: Reader): void {
    const flags = reader.u8();
    const peers: Peer[] = [];
    while (!reader.done) peers.push(readPeer(reader));
    // The sender's own record comes first, because only records of members apply.
    for (const peer of peers) {
      if (peer.id === from && this.#apply(peer, FROM_ITSELF)) {
        this.#announceNew(peer);
      }
    }
    for (const peer of peers) {
      if (peer.id !== from) this.#applyReport(from, peer);
    }
    if ((flags & ANSWER) !== 0) this.#answer(from);
  }

  #readLeft(from: NodeId, reader: Reader): void {
    const incarnation = reader.u53();
    reader.end();
    const entry = this.#entries.get(from);
    if (entry === undefined) return;
    if (incarnation < entry.peer.incarnation) this.counters.stale++;
    else this.#remove(entry, "left");
  }

  #applyReport(from: NodeId, peer: Peer): void {
    if (!this.#entries.has(from)) this.counters.stranger++;
    else if (this.#context.believes?.(from) === false) this.counters.stranger++;
    else {
      this.#apply(dialable(peer, from, this.#context), {
        by: "other",
        id: from,
      });
    }
  }

  /** Applies a record after checking it. Returns true if that added a member. */
  #apply(peer: Peer, source: Source): boolean {
    const own = this.#context.self;
    if (peer.id === own.id && peer.incarnation <= own.incarnation) return false;
    if (!this.#isPlausible(peer.incarnation)) {
      this.counters.implausible++;
      return false;
    }
    if (peer.id !== own.id) return this.#applyPlausible(peer, source);
    this.#context.refute(peer.incarnation);
    return false;
  }

  #isPlausible(incarnation: number): boolean {
    return incarnation < MAX_INCARNATION &&
      this.#epochs.isPlausible(epochOf(incarnation));
  }

  // Members

  #up(peer: Peer): void {
    if (peer.id === this.#context.self.id) return;
    this.#start();
    this.#epochs.linked(peer.incarnation);
    const isNew = this.#applyPlausible(peer, FROM_LINK);
    const entry = this.#entries.get(peer.id);
    if (entry === undefined) return;
    entry.heard = true;
    entry.isLinkDown = false;
    entry.cancel();
    entry.isLinked =
      epochOf(peer.incarnation) === epochOf(entry.peer.incarnation);
    if (isNew) this.#announceNew(entry.peer);
    else this.#sendRecords(peer.id, this.#heardPeers());
  }

  /** Applies a record. Returns true if that added a member. */
  #applyPlausible(peer: Peer, source: Source): boolean {
    const entry = this.#entries.get(peer.id);
    if (entry === undefined) return this.#addMember(peer, source);
    const known = entry.peer;
    if (peer.incarnation < known.incarnation) {
      this.#rejectOutdated(peer, known, source);
      return false;
    }
    if (
      source.by === "other" && isHeardDirectly(entry) &&
      peer.incarnation > known.incarnation
    ) {
      this.#requestRecords(peer.id);
      return false;
    }
    // A restart would have ended the link, so a later epoch over an open one is a
    // refutation.
    const isRestart = epochOf(peer.incarnation) > epochOf(known.incarnation) &&
      !(source.by === "itself" && entry.isLinked);
    if (isRestart) {
      this.#remove(entry, "restarted");
      return this.#addMember(peer, source);
    }
    this.#replace(entry, peer, source);
    return false;
  }

  #replace(entry: MemberEntry, announced: Peer, source: Source): void {
    let peer = source.by === "link"
      ? announced
      : completed(announced, entry.peer, this.#context);
    let isKept = peer !== announced;
    const isLater = peer.incarnation > entry.peer.incarnation;
    if (!isLater) {
      // With equal incarnations, only the node itself corrects a report about it, and
      // its link corrects its messages. A report only supplies what it cannot announce.
      if (source.by === "itself" && entry.hasAnnounced) return;
      if (source.by === "other") {
        if (entry.isLinked) return;
        peer = withReport(entry.peer, announced, this.#context);
        isKept = peer === entry.peer;
      }
    }
    entry.hasOldAddresses = isKept && (isLater || entry.hasOldAddresses);
    if (source.by !== "other") entry.hasAnnounced = true;
    const changed = !sameContent(entry.peer, peer);
    entry.peer = peer;
    this.members.set(peer.id, peer);
    if (changed) this.#context.changed({ type: "update", member: peer });
  }

  #addMember(peer: Peer, source: Source): boolean {
    const deadMember = this.#deadMembers.get(peer.id);
    if (
      deadMember !== undefined && !this.#mayReturn(peer, deadMember, source)
    ) {
      return false;
    }
    if (this.#entries.size >= this.#maxMembers) {
      this.counters.full++;
      return false;
    }
    this.#deadMembers.delete(peer.id);
    const isDirect = source.by !== "other";
    const latest =
      deadMember !== undefined && deadMember.peer.incarnation > peer.incarnation
        ? deadMember.peer
        : peer;
    this.#entries.set(peer.id, {
      peer: latest,
      heard: isDirect,
      heardAt: this.#context.clock.now(),
      hasAnnounced: isDirect,
      hasOldAddresses: false,
      isLinkDown: false,
      isLinked: false,
      cancel: noop,
      unheardFailures: deadMember?.unheardFailures ?? 0,
      answeredAt: -Infinity,
    });
    this.members.set(peer.id, latest);
    this.#context.changed({ type: "join", member: latest });
    return true;
  }

  #mayReturn(peer: Peer, deadMember: DeadMember, source: Source): boolean {
    const known = deadMember.peer;
    if (peer.incarnation > known.incarnation) return true;
    if (
      peer.incarnation < known.incarnation && !isSameRun(peer, known, source)
    ) {
      this.#rejectOutdated(peer, known, source);
      return false;
    }
    if (deadMember.reason === "left") return false;
    if (source.by !== "other") return true;
    if (this.#context.clock.now() >= deadMember.quarantineEnd) return true;
    deadMember.reporter = source.id;
    return false;
  }

  /**
   * Rejects an outdated record. A node that linked under an earlier epoch learns of the
   * later one, and refutes it.
   */
  #rejectOutdated(peer: Peer, known: Peer, source: Source): void {
    if (isSameRun(peer, known, source)) return;
    this.counters.stale++;
    if (source.by === "link") this.#sendRecords(peer.id, [known]);
  }

  #fail(entry: MemberEntry): void {
    if (!entry.hasAnnounced && !entry.heard) entry.unheardFailures++;
    else entry.unheardFailures = 0;
    this.#remove(entry, "failed");
  }

  #remove(entry: MemberEntry, reason: LeaveReason): void {
    const { peer } = entry;
    entry.cancel();
    this.#entries.delete(peer.id);
    this.members.delete(peer.id);
    if (reason !== "restarted") {
      this.#addDead(peer, reason, entry.unheardFailures);
    }
    this.#context.changed({ type: "leave", member: peer, reason });
  }

  #addDead(
    peer: Peer,
    reason: "left" | "failed",
    unheardFailures: number,
  ): void {
    const length = backoff(unheardFailures, 2 * this.#timeout, DEAD_TIME);
    const quarantineEnd = this.#context.clock.now() + length;
    this.#deadMembers.set(peer.id, {
      peer,
      reason,
      unheardFailures,
      quarantineEnd,
      reporter: null,
    });
    if (dropOldest(this.#deadMembers, MAX_DEAD)) this.counters.forgotten++;
  }

  // Timers

  /** Starts the timers at the first link, so that a node without any needs none. */
  #start(): void {
    if (this.#started) return;
    this.#started = true;
    // A random delay, so that nodes that start together do not send together.
    this.#planTick(this.#interval * this.#context.random());
    this.#planSync();
  }

  #planTick(delay: number): void {
    this.#dueAt = this.#context.clock.now() + delay;
    this.#cancelTick = this.#context.clock.after(delay, () => this.#tick());
  }

  #tick(): void {
    const now = this.#context.clock.now();
    const late = now - this.#dueAt;
    const pause = late > this.#interval ? late : 0;
    this.#planTick(this.#interval);
    const heartbeat = start(HEARTBEAT).u53(this.#context.self.incarnation)
      .take();
    for (const [id, entry] of this.#entries) {
      this.#checkMember(entry, now, pause);
      if (this.#entries.has(id)) this.#send(id, heartbeat);
    }
    this.#checkDead(now);
  }

  #checkMember(entry: MemberEntry, now: number, pause: number): void {
    if (entry.heard) {
      entry.heard = false;
      entry.hasAnnounced = true;
      entry.heardAt = now;
      return;
    }
    entry.heardAt += pause;
    if (pause === 0 && now - entry.heardAt >= this.#timeout) this.#fail(entry);
  }

  /**
   * Asks again about members whose quarantine is over, and forgets those that have been
   * dead for long.
   */
  #checkDead(now: number): void {
    const reporters = new Set<NodeId>();
    for (const [id, deadMember] of this.#deadMembers) {
      if (now < deadMember.quarantineEnd) continue;
      if (deadMember.reporter !== null) reporters.add(deadMember.reporter);
      deadMember.reporter = null;
      if (now >= deadMember.quarantineEnd + DEAD_TIME) {
        this.#deadMembers.delete(id);
      }
    }
    for (const id of reporters) this.#requestRecords(id);
  }

  #planSync(): void {
    const delay = SYNC_INTERVAL * (0.8 + 0.4 * this.#context.random());
    this.#cancelSync = this.#context.clock.after(delay, () => {
      this.#planSync();
      const partner = this.#randomMember();
      if (partner !== null) {
        this.#sendRecords(partner, this.#heardPeers(), ANSWER);
      }
    });
  }

  #randomMember(): NodeId | null {
    let remaining = Math.floor(this.#context.random() * this.#entries.size);
    for (const id of this.#entries.keys()) if (remaining-- === 0) return id;
    return null;
  }

  // Sending

  /** Returns this node, and the members that it has heard itself. */
  *#heardPeers(): Generator<Peer> {
    yield this.#context.self;
    for (const entry of this.#entries.values()) {
      const { peer, hasAnnounced, heard, hasOldAddresses } = entry;
      if (!hasAnnounced && !heard) continue;
      yield hasOldAddresses ? { ...peer, addresses: [] } : peer;
    }
  }

  /** Sends a new member the others, and the others the new member. */
  #announceNew(peer: Peer): void {
    this.#sendRecords(peer.id, this.#heardPeers());
    for (const id of this.#entries.keys()) {
      if (id !== peer.id) this.#sendRecords(id, [peer]);
    }
  }

  #requestRecords(id: NodeId): void {
    this.#sendRecords(id, [this.#context.self], ANSWER);
  }

  /**
   * Answers a request for all members at most once per interval, since the answer is
   * far longer.
   */
  #answer(id: NodeId): void {
    const entry = this.#entries.get(id);
    const now = this.#context.clock.now();
    if (entry === undefined || now - entry.answeredAt < this.#interval) return;
    entry.answeredAt = now;
    this.#sendRecords(id, this.#heardPeers());
  }

  /** Sends records, in several messages if necessary. Each message has these flags. */
  #sendRecords(to: NodeId, peers: Iterable<Peer>, flags = 0): void {
    const mayTell = (address: string) => this.#context.mayTell(to, address);
    let writer = start(RECORDS).u8(flags);
    for (const peer of peers) {
      if (writer.length + MAX_RECORD > MAX_MESSAGE) {
        this.#send(to, writer.take());
        writer = start(RECORDS).u8(flags);
      }
      writePeer(writer, peer, mayTell);
    }
    this.#send(to, writer.take());
  }

  #send(to: NodeId, message: Uint8Array): void {
    if (this.#closed) return;
    if (!this.#context.send(to, message)) this.counters.unsent++;
  }
}

/**
 * Removes the records of other nodes than the sender. Returns null if nothing is left.
 */
function withoutReports(from: NodeId, message: Uint8Array): Uint8Array | null {
  const reader = new Reader(message);
  const version = reader.u8();
  const type = reader.u8();
  if (version !== VERSION || message.length > MAX_MESSAGE) return null;
  if (type === HEARTBEAT || type === LEFT) return message;
  if (type !== RECORDS) return null;
  const rest = start(RECORDS).u8(reader.u8());
  while (!reader.done) {
    const peer = readPeer(reader);
    if (peer.id === from) writePeer(rest, peer, () => true);
  }
  return rest.take();
}

function start(type: number): Writer {
  return new Writer().u8(VERSION).u8(type);
}

/**
 * Returns true if this node hears the member itself, so that reports about it do not
 * count.
 */
function isHeardDirectly(entry: MemberEntry): boolean {
  return (entry.hasAnnounced || entry.heard) && !entry.isLinkDown;
}

/**
 * Returns true if both records may be of the same run. The order of messages of a node,
 * and of its messages and its link, is not certain.
 */
function isSameRun(peer: Peer, known: Peer, source: Source): boolean {
  return source.by !== "other" &&
    epochOf(peer.incarnation) === epochOf(known.incarnation);
}
