/**
 * Membership by SWIM (Das, Gupta, Motivala, 2002) with the extensions of Lifeguard
 * (Dadgar, Phillips, Currey, 2018).
 *
 * A known node is a candidate, alive, suspect, or dead (failed or left). A candidate is
 * alive once this node has a route to it. A failed probe makes a member suspect, and a
 * suspect that does not refute in time is dead.
 *
 * Messages: `PING` and `ACK`; `PING_REQ` and `PING_REQ_ACK`, for probes by helpers;
 * `SYNC` and `SYNC_REQ`, for pages of the member list; `GOSSIP`, for updates alone. All
 * but `SYNC_REQ` can carry membership updates.
 *
 * Read `probes.ts`, `suspicion.ts`, `member_states.ts` and `member_sync.ts` next.
 *
 * ```ts
 * import { peerRouter } from "@devts/routing/peer";
 * import { swim } from "@devts/routing/swim";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork();
 * const options = { router: peerRouter(), membership: swim() };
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

import { withNumbers } from "../common/options.ts";
import { MalformedError, orNull, Reader } from "../common/bytes.ts";
import { readId } from "../common/peer_codec.ts";
import { noop } from "../common/timers.ts";
import { MemberStates, type MemberStatesLimits } from "./member_states.ts";
import type { Candidates } from "./candidates.ts";
import {
  ACK,
  EncodedUpdate,
  GOSSIP,
  LEFT,
  MAX_MESSAGE,
  PING,
  PING_REQ,
  PING_REQ_ACK,
  readUpdates,
  SYNC,
  SYNC_REQ,
  type Update,
  VERSION,
  withoutReports,
} from "./swim_wire.ts";
import { GossipQueue } from "./gossip_queue.ts";
import { DeadMembers } from "./dead_members.ts";
import { LocalHealth } from "./local_health.ts";
import { SwimSender } from "./swim_sender.ts";
import { LINK_LOST, NO_ROUTE, type Probes } from "./probes.ts";
import type { MemberEntry } from "./member_entry.ts";
import { MemberList } from "./member_list.ts";
import { MemberSync } from "./member_sync.ts";
import { Silence } from "./silence.ts";
import type { SuspectingMembership } from "../explain.ts";
import type {
  ConfirmingMembership,
  FilteringMembership,
  LinkEvent,
  MembershipContext,
  MembershipFactory,
  NodeId,
  Peer,
  WithCounters,
} from "../types.ts";
import type {
  NodeMembershipContext,
  PeriodicTimers,
} from "../common/periodic_timers.ts";

/** Options of {@linkcode swim}. */
export interface SwimOptions {
  /**
   * Interval between two probes of this node, in ms; above 0. Each probe goes to
   * another member. Use 5000 on a wide-area network.
   *
   * @default {1000}
   */
  readonly interval?: number;
  /**
   * Time without an answer, in ms, after which a node asks others to probe the member
   * too. It is above 0 and at most `interval`, and should exceed a round trip: use 3000
   * on a wide-area network.
   *
   * @default {500}
   */
  readonly timeout?: number;
  /**
   * Shortest time that a suspect has to refute, in intervals; at least 1. From ten
   * nodes on it is multiplied by the decimal logarithm of their number; for two nodes,
   * by three. A higher value removes fewer live nodes by mistake, but detects silent
   * failures later.
   *
   * @default {4}
   */
  readonly suspicion?: number;
  /**
   * Maximum number of other nodes that are members at a time; at least 1. Further ones
   * are rejected and counted as `full`.
   *
   * @default {10000}
   */
  readonly maxMembers?: number;
}

/** Number of members that get each round of gossip. */
const FANOUT = 3;
/** Number of members that a node pings after each interval in which it heard nobody … */
const CALLS = 3;
/** … and after the first of these intervals, unless the node is busy. */
const FIRST_CALLS = 16;
/** Interval between two rounds of gossip while there are updates to send, in ms. */
const GOSSIP_INTERVAL = 200;
/**
 * Delay of the first round after a new update, in ms, so that updates are sent
 * together.
 */
const GOSSIP_DELAY = 20;
/** Minimum time between two rounds of gossip, in ms. */
const GOSSIP_PAUSE = 100;
/**
 * Bounds of the time between two rounds that reach a member which was not heard between them,
 * in ms. It may be busy: joining nodes, for example, know only their entry node at first.
 */
const MIN_UNHEARD_PAUSE = 1000;
const MAX_UNHEARD_PAUSE = 30_000;
/** Number of updates about non-members that the gossip queue can hold. */
const MAX_OTHER_UPDATES = 1024;
/** Time that a member without addresses has to link again, in ms. */
const RELINK_TIMEOUT = 500;
/** Time in which a live node whose link broke dials again, in ms. */
const RELINK_TIME = 250;

/**
 * Makes memberships that detect failures by SWIM with the extensions of Lifeguard. A
 * node sends about two messages of 20 bytes per second, whatever the number of nodes.
 * They work over every router: without a direct link, probes travel through the router.
 *
 * - **Probes.** In each interval a node pings another member, round-robin. Every
 *   message of that member counts as an answer. After `timeout` without one, three
 *   other members are asked to ping it as well.
 * - **Suspicion.** A member that nobody reached by the end of the interval becomes
 *   suspect. All nodes learn of it, and the suspect refutes with a higher incarnation.
 *   A suspect that does not refute has failed. With up to 10 nodes that takes 4 s if
 *   several nodes suspect it, and 24 s if only one does. With 50 nodes it takes 6.8 s
 *   and 41 s; with two nodes, 12 s.
 * - **Mistakes.** With a packet loss of 10 %, no live node was removed in 100 node-hours;
 *   with two nodes, one in 2,000 node-hours. Detection then takes up to 19 s with 50 nodes.
 * - **Isolation.** A node that hears nobody counts all others as failed after the shortest
 *   time above, as quickly as they notice its absence. On a small side of a partition,
 *   nobody waits for the confirmation of members that are suspect themselves.
 * - **Broken links.** A node probes a member as soon as their link ends. If it cannot
 *   dial the member again either, the member has failed 250 ms after the link ended,
 *   unless a helper can still reach it.
 * - **Reported failures.** A node removes a member that others report as failed or left
 *   only once its own probe fails too, or once the member was suspect here for the
 *   shortest time.
 * - **New members.** A node that members report is a candidate (`candidates`) until
 *   this node has a route to it, if need be by dialling it. If that fails, it becomes a
 *   member once three members report it, or all of them if there are fewer. At most 256
 *   members are admitted in this way, and they are not reported to others.
 * - **Local health.** A node probes up to eight times less often if its helpers do not
 *   answer, if it is suspected itself, or if its timers fire late. While timers are late, as
 *   on a busy machine, members also have more time to answer, and gossip leaves less often.
 * - **Gossip.** Every message carries updates. Each node sends an update `4 *
 *   ceil(log10(n + 1))` times. Two nodes whose member lists differ exchange them; so do
 *   new neighbours, and random pairs every 30 s.
 * - **Partitions.** A failed member is dialled again after 5 s to a minute, for up to a
 *   day, so that the sides of a partition find each other after it heals. Above 16
 *   nodes, each node does so less often.
 * - **Restarts.** A higher epoch ({@linkcode epochOf}) replaces the member: `leave`
 *   with the reason `restarted`, then `join`. A higher incarnation of the same epoch is
 *   an `update` if the addresses or the metadata differ.
 * - **Trust.** Members trust each other: an update about a third member applies until
 *   that member refutes it. Updates with an impossibly high incarnation are dropped.
 *
 * `counters` has the number of
 *
 * - `malformed` messages, and `unknown` message types and versions;
 * - updates from non-members (`stranger`), outdated updates (`stale`), incarnations
 *   that are too high (`implausible`), and restarts that an open link contradicts
 *   (`contradicted`);
 * - members (`full`) and candidates (`crowded`) for which there was no room, and dead
 *   members and updates that were dropped early (`forgotten`);
 * - refutations of this node (`refuted`), and those it skipped because the last one was
 *   too recent (`hasty`);
 * - requests above the limits (`busy`), and messages without a route (`unsent`).
 *
 * @example A cluster over a wide-area network
 * ```ts
 * import { swim } from "@devts/routing/swim";
 * import type { MembershipFactory } from "@devts/routing";
 *
 * const membership: MembershipFactory = swim({
 *   interval: 5000,
 *   timeout: 3000,
 *   suspicion: 6,
 * });
 * ```
 *
 * @throws {RangeError} If an option is out of its range.
 */
export function swim(options: SwimOptions = {}): MembershipFactory {
  const { interval = 1000, timeout = 500, suspicion = 4, maxMembers = 10_000 } =
    withNumbers(options);
  if (!(interval > 0 && interval < Infinity)) {
    throw new RangeError(
      `Cannot use the probe interval ${interval} ms: it must be a number above 0`,
    );
  }
  if (!(timeout > 0 && timeout <= interval)) {
    throw new RangeError(
      `Cannot use the probe timeout ${timeout} ms: it must be above 0 and at most the interval of ${interval} ms`,
    );
  }
  if (!(suspicion >= 1 && suspicion < Infinity)) {
    throw new RangeError(
      `Cannot use the suspicion time of ${suspicion} intervals: it must be a number of at least 1`,
    );
  }
  if (!Number.isSafeInteger(maxMembers) || maxMembers < 1) {
    throw new RangeError(
      `Cannot use the limit of ${maxMembers} members: it must be an integer of at least 1`,
    );
  }
  const limits = { interval, timeout, multiplier: suspicion, maxMembers };
  return (context) => new Swim(context, limits);
}

class Swim
  implements
    SuspectingMembership,
    FilteringMembership,
    ConfirmingMembership,
    WithCounters {
  readonly format = "swim";
  readonly #context: NodeMembershipContext;
  readonly #limits: MemberStatesLimits;
  readonly #memberList: MemberList;
  readonly #deadMembers: DeadMembers;
  readonly #gossip: GossipQueue;
  readonly #sender: SwimSender;
  readonly #health: LocalHealth;
  readonly #probes: Probes;
  readonly #states: MemberStates;
  readonly #candidates: Candidates;
  readonly #sync: MemberSync;
  readonly #silence: Silence;
  #cancelTick: () => void = noop;
  #cancelGossip: () => void = noop;
  /** Time of the next round of gossip, Infinity if none is planned. */
  #gossipAt = Infinity;
  #gossipedAt = -Infinity;
  /** Number of ticks since the last probe. */
  #skippedTicks = 0;
  #started = false;
  #closed = false;
  readonly counters = {
    malformed: 0,
    unknown: 0,
    stranger: 0,
    stale: 0,
    implausible: 0,
    contradicted: 0,
    full: 0,
    crowded: 0,
    forgotten: 0,
    refuted: 0,
    hasty: 0,
    busy: 0,
    unsent: 0,
  };

  constructor(context: MembershipContext, limits: MemberStatesLimits) {
    const { clock, random } = context;
    const { counters } = this;
    this.#context = context;
    this.#limits = limits;
    const memberList = this.#memberList = new MemberList(random);
    const deadMembers = new DeadMembers(random, limits.maxMembers);
    const gossip = this.#gossip = new GossipQueue(
      limits.maxMembers + MAX_OTHER_UPDATES,
      () => this.#gossipSoon(),
    );
    const sender = new SwimSender(context, memberList, gossip, counters);
    const health = this.#health = new LocalHealth(clock, limits.timeout / 2);
    this.#deadMembers = deadMembers;
    this.#sender = sender;
    this.#silence = new Silence(limits);
    const parts = { context, memberList, gossip, sender, health };
    const states = this.#states = new MemberStates(
      { ...parts, deadMembers },
      limits,
      counters,
    );
    this.#probes = states.probes;
    this.#candidates = states.candidates;
    this.#sync = new MemberSync({ ...parts, states });
  }

  get members(): ReadonlyMap<NodeId, Peer> {
    return this.#memberList.members;
  }

  get candidates(): ReadonlyMap<NodeId, Peer> {
    return this.#candidates.peers;
  }

  formerIncarnation(id: NodeId): number | undefined {
    return this.#deadMembers.get(id)?.peer.incarnation;
  }

  doubts(id: NodeId): boolean {
    const entry = this.#memberList.get(id);
    return entry !== undefined &&
      (entry.suspicion !== null || entry.isReportedLeft);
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
    const entry = this.#memberList.get(from);
    if (entry === undefined || this.#closed) return;
    this.#silence.heard();
    entry.gossipPause = 0;
    if (!entry.isHeard) this.#memberList.markHeard(entry);
    if (entry.link === "lost") entry.link = "down";
    if (entry.probe !== null || entry.indirectProbes.length > 0) {
      this.#probes.heard(entry);
    }
    const { suspicion, isReportedLeft, restartedAs } = entry;
    if (suspicion !== null || isReportedLeft || restartedAs !== null) {
      this.#states.heard(entry);
    }
  }

  link(event: LinkEvent): void {
    if (this.#closed) return;
    if (event.type === "up") this.#up(event.peer);
    else {
      if (event.type === "unreachable") this.#candidates.unreachable(event.id);
      const entry = this.#memberList.get(event.id);
      if (entry === undefined) return;
      if (event.type === "down") this.#down(entry);
      else this.#unreachable(entry);
    }
  }

  update(): void {
    if (!this.#closed) this.#states.announce();
  }

  leave(): void {
    if (this.#closed) return;
    const { id, incarnation } = this.#context.self;
    const goodbye = [new EncodedUpdate({ kind: LEFT, id, incarnation })];
    for (const entry of this.#memberList.values()) {
      this.#sender.sendUpdates(entry.id, goodbye);
    }
    this.#closed = true;
    this.#cancelTick();
    this.#cancelGossip();
    this.#sync.close();
    this.#probes.close();
    this.#candidates.close();
    for (const { suspicion, cancel } of this.#memberList.values()) {
      suspicion?.cancel();
      cancel();
    }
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
    else if (type === PING) this.#readPing(from, reader);
    else if (type === ACK) this.#readAck(from, reader);
    else if (type === PING_REQ) this.#readPingReq(from, reader);
    else if (type === PING_REQ_ACK) this.#readPingReqAck(from, reader);
    else if (type === GOSSIP) this.#readGossip(from, reader);
    else if (type === SYNC) this.#readSync(from, reader);
    else if (type === SYNC_REQ) this.#readSyncReq(from, reader);
    else this.counters.unknown++;
  }

  #readPing(from: NodeId, reader: Reader): void {
    const flags = reader.u8();
    const known = reader.u53();
    const digest = reader.u32();
    this.#states.apply(from, this.#readUpdates(from, reader));
    const entry = this.#memberList.get(from);
    if (entry !== undefined) this.#states.refuteAbove(known, entry);
    const { own } = this.#states;
    const isNew = known !== own.update.incarnation;
    this.#sender.ack(from, isNew ? own : null);
    this.#sync.compare(from, flags, digest);
    if (entry === undefined) this.#answerNonMember(from);
  }

  #readAck(from: NodeId, reader: Reader): void {
    const flags = reader.u8();
    const digest = reader.u32();
    this.#states.apply(from, this.#readUpdates(from, reader));
    this.#sync.compare(from, flags, digest);
  }

  #readPingReq(from: NodeId, reader: Reader): void {
    const number = reader.u32();
    const id = readId(reader);
    const known = reader.u53();
    this.#states.apply(from, this.#readUpdates(from, reader));
    if (this.#memberList.get(from) === undefined) {
      this.counters.stranger++;
      return;
    }
    const entry = this.#memberList.get(id);
    if (entry === undefined) {
      const outcome = this.#deadMembers.get(id) === undefined
        ? NO_ROUTE
        : LINK_LOST;
      this.#sender.pingReqAck(from, number, outcome, null);
    } else if (!this.#probes.probeFor(entry, from, number, known)) {
      this.counters.busy++;
    }
  }

  #readPingReqAck(from: NodeId, reader: Reader): void {
    const number = reader.u32();
    const outcome = reader.u8();
    const update = this.#readUpdates(from, reader);
    if (outcome > NO_ROUTE) {
      throw new MalformedError(`There is no outcome ${outcome}`);
    }
    this.#states.apply(from, update);
    const helper = this.#memberList.get(from);
    if (helper === undefined || this.#context.believes?.(from) === false) {
      return;
    }
    const reached = this.#probes.helperAnswered(helper, number, outcome);
    if (reached !== null) this.#states.heard(reached);
  }

  #readGossip(from: NodeId, reader: Reader): void {
    this.#states.apply(from, this.#readUpdates(from, reader));
  }

  #readSync(from: NodeId, reader: Reader): void {
    const flags = reader.u8();
    const next = reader.u53();
    const update = this.#readUpdates(from, reader);
    // A new node need not report the members that its first neighbour has sent.
    this.#states.apply(from, update, this.#memberList.routed <= 1);
    const entry = this.#memberList.get(from);
    if (entry !== undefined) this.#sync.received(entry, flags, next);
  }

  #readSyncReq(from: NodeId, reader: Reader): void {
    const after = reader.u53();
    reader.end();
    const entry = this.#memberList.get(from);
    if (entry === undefined) this.counters.stranger++;
    else if (!this.#sync.sendPage(entry, after)) this.counters.busy++;
  }

  #readUpdates(from: NodeId, reader: Reader): readonly Update[] {
    return readUpdates(reader, from, this.#states);
  }

  /**
   * Answers a ping of a non-member. An unknown node is asked for its record, and a dead
   * one is informed that it is considered dead.
   */
  #answerNonMember(from: NodeId): void {
    const deadMember = this.#deadMembers.get(from);
    if (deadMember === undefined) {
      this.#sender.ping(from, 0, null);
    } else this.#states.notifyDead(deadMember);
  }

  // Links

  #up(peer: Peer): void {
    if (peer.id === this.#context.self.id) return;
    this.#start();
    const isNew = this.#states.linkOpened(peer);
    this.heard(peer.id);
    const entry = this.#memberList.get(peer.id);
    if (entry !== undefined && isNew) this.#sync.joined(entry);
  }

  #down(entry: MemberEntry): void {
    entry.link = "down";
    entry.relinkUntil = this.#context.clock.now() + RELINK_TIME +
      this.#health.slack;
    this.#probes.start(entry, false);
    // A node without addresses can only dial back itself; it has little time for
    // that.
    entry.cancel();
    if (entry.peer.addresses.length > 0) return;
    entry.cancel = this.#context.clock.after(
      RELINK_TIMEOUT + this.#health.slack,
      () => this.#unreachable(entry),
    );
  }

  #unreachable(entry: MemberEntry): void {
    if (entry.link === "down") this.#states.linkLost(entry);
    else if (entry.link === "none") this.#probes.start(entry, false);
  }

  // Timers

  /** Starts the timers at the first link, so that a node without any needs none. */
  #start(): void {
    if (this.#started) return;
    this.#started = true;
    // A random delay, so that nodes that start together do not probe together.
    const { clock, timers } = this.#context;
    const delay = this.#limits.interval * this.#context.random();
    if (timers?.alignTo(clock.now() + delay)) {
      this.#planTick(this.#limits.interval, timers);
    } else this.#planTick(delay);
    this.#sync.plan();
  }

  #planTick(delay: number, timers?: PeriodicTimers): void {
    const { clock } = this.#context;
    const dueAt = timers?.next(delay) ?? clock.now() + delay;
    this.#cancelTick = (timers ?? clock).after(delay, () => {
      const isLate = this.#health.isLate(dueAt);
      if (isLate) this.#probes.invalidate();
      this.#planTick(this.#limits.interval, timers);
      this.#listen(isLate);
      this.#tick();
    });
  }

  /**
   * Pings members while nobody is heard: nodes that were busy at the same time all skip
   * probes. If the silence lasts nevertheless, all members have failed.
   */
  #listen(isLate: boolean): void {
    const { slack } = this.#health;
    const silence = this.#silence
      .next(this.#memberList.routed + 1, slack, isLate);
    if (silence === "none") return;
    if (silence === "long") return this.#states.failAll();
    const hasTime = silence === "first" && slack < this.#limits.timeout;
    const count = hasTime ? FIRST_CALLS : CALLS;
    this.#memberList.pickRandom(count, (entry) => this.#probes.ping(entry));
  }

  #tick(): void {
    this.#probeNext();
    this.#sync.retry();
    this.#contactDeadMember();
  }

  /**
   * Probes the next member. An unhealthy node skips ticks: one for each point of its
   * score, and more while it is busy.
   */
  #probeNext(): void {
    const { score, slack } = this.#health;
    const toSkip = score + Math.floor(slack / this.#limits.interval);
    if (this.#skippedTicks++ < toSkip) return;
    this.#skippedTicks = 0;
    const entry = this.#memberList.next();
    if (entry !== null) this.#probes.start(entry, true);
    const unheard = this.#memberList.nextUnheard();
    if (unheard !== null) this.#probes.start(unheard, false);
  }

  /**
   * Sends a failed member the update that it is dead, so that it refutes. Dials it if
   * there is no route to it.
   */
  #contactDeadMember(): void {
    const now = this.#context.clock.now();
    const deadMember = this.#deadMembers.nextToDial(
      now,
      this.#memberList.routed + 1,
    );
    if (deadMember === null || this.#states.notifyDead(deadMember)) return;
    this.#context.connect?.(deadMember.peer);
  }

  /** Plans a round of gossip soon. */
  #gossipSoon(): void {
    const now = this.#context.clock.now();
    const pause = GOSSIP_PAUSE + this.#health.slack / 2;
    const at = Math.max(now + GOSSIP_DELAY, this.#gossipedAt + pause);
    if (at < this.#gossipAt) this.#planGossip(at - now);
  }

  #planGossip(delay: number): void {
    const { clock } = this.#context;
    this.#cancelGossip();
    this.#gossipAt = clock.now() + delay;
    this.#cancelGossip = clock.after(delay, () => {
      this.#gossipAt = Infinity;
      if (this.#gossip.size === 0) return;
      const now = clock.now();
      this.#gossipedAt = now;
      this.#memberList.pickRandom(FANOUT, (entry) => {
        const { gossipFrom, gossipedAt, gossipPause } = entry;
        const from = Math.max(gossipFrom, gossipedAt + gossipPause);
        if (now < from || !this.#sender.gossip(entry.id)) return false;
        entry.gossipedAt = now;
        entry.gossipPause = Math.min(
          Math.max(MIN_UNHEARD_PAUSE, 2 * gossipPause),
          MAX_UNHEARD_PAUSE,
        );
        return true;
      });
      if (this.#gossip.size === 0) return;
      const { score, slack } = this.#health;
      this.#planGossip(GOSSIP_INTERVAL * (score + 1) + slack);
    });
  }
}
