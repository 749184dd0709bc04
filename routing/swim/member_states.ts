/**
 * The rules by which updates change the state of a member.
 *
 * - Only a node itself raises its incarnation. A higher incarnation outranks a lower one;
 *   with equal ones, "suspect", "dead" and "left" outrank "alive".
 * - Reports do not add members: a reported node is a candidate until there is a route to
 *   it. Only a member itself changes its addresses. If it cannot announce any without a
 *   link, as with loopback, a report supplies them.
 * - Reports do not remove members: one that others declared dead, or report as left, is
 *   removed once a probe fails here too, or once the shortest suspicion time is over.
 * - A failed probe makes a member suspect, and so does the report of another member. The suspect
 *   is informed, so that it can refute.
 */

import { EpochCheck, MAX_INCARNATION } from "../common/epoch_check.ts";
import { NodeMap } from "../common/node_map.ts";
import {
  completed,
  dialable,
  needsReport,
  sameContent,
  withReport,
} from "../common/peer_codec.ts";
import {
  type CandidateCounters,
  Candidates,
  type CandidatesOwner,
} from "./candidates.ts";
import {
  ALIVE,
  type AliveUpdate,
  aliveUpdate,
  DEAD,
  type DeadUpdate,
  encodedAlive,
  EncodedUpdate,
  LEFT,
  SUSPECT,
  type SuspectUpdate,
  type Update,
} from "./swim_wire.ts";
import type { GossipQueue } from "./gossip_queue.ts";
import type { DeadMember, DeadMembers } from "./dead_members.ts";
import type { LocalHealth } from "./local_health.ts";
import type { SwimSender } from "./swim_sender.ts";
import { Probes, type ProbesOwner, type ProbeTimes } from "./probes.ts";
import type { MemberEntry, Probe } from "./member_entry.ts";
import type { MemberList } from "./member_list.ts";
import { Suspicion, type SuspicionTimes } from "./suspicion.ts";
import { epochOf, nextIncarnation } from "../incarnation.ts";
import type { LeaveReason, MembershipContext, NodeId, Peer } from "../types.ts";

/**
 * Number of changes within one epoch that a node can have missed. Higher jumps are
 * dropped.
 */
const MAX_JUMP = 1024;
/** Minimum time between two warnings of the same suspect, in ms. */
const WARNING_PAUSE = 500;
/** Minimum time between two refutations, in ms. */
const REFUTATION_PAUSE = 500;
/**
 * Timers that are due within this time, in ms, count as due, because rounding could
 * otherwise plan them again and again.
 */
const SLACK = 1;
/** Number of suspects from which this node probes each of them itself. */
const MANY_SUSPECTS = 3;
/** Maximum number of remembered suspects that are no members … */
const MAX_UNKNOWN_SUSPECTS = 256;
/** … and how long they are remembered, in ms. */
const UNKNOWN_SUSPECT_TIME = 60_000;

/**
 * The origin of an "alive" update: the link to the node, a message of the node, or a
 * third node.
 */
export type Source = "link" | "itself" | "other";

/** A node that was suspected but is no member here. */
interface UnknownSuspect {
  readonly incarnation: number;
  readonly since: number;
}

/** The parts that {@linkcode MemberStates} works with. */
export interface MemberStatesParts {
  readonly context: MembershipContext;
  readonly memberList: MemberList;
  readonly deadMembers: DeadMembers;
  readonly gossip: GossipQueue;
  readonly sender: SwimSender;
  readonly health: LocalHealth;
}

/** Counters of dropped updates and of refutations; see `swim()`. */
export interface MemberStatesCounters extends CandidateCounters {
  stranger: number;
  stale: number;
  implausible: number;
  contradicted: number;
  full: number;
  forgotten: number;
  refuted: number;
  hasty: number;
  busy: number;
}

/** Limits of the membership. */
export interface MemberStatesLimits extends SuspicionTimes, ProbeTimes {
  readonly maxMembers: number;
}

/** Applies updates to the members. The rules stand at the top of this file. */
export class MemberStates implements ProbesOwner, CandidatesOwner {
  readonly probes: Probes;
  readonly candidates: Candidates;
  readonly #context: MembershipContext;
  readonly #memberList: MemberList;
  readonly #deadMembers: DeadMembers;
  readonly #gossip: GossipQueue;
  readonly #sender: SwimSender;
  readonly #health: LocalHealth;
  readonly #limits: MemberStatesLimits;
  readonly #counters: MemberStatesCounters;
  /** Members that are suspect. */
  readonly #suspects = new Set<MemberEntry>();
  /** Suspected nodes that are no members, oldest first. */
  readonly #unknownSuspects = new NodeMap<UnknownSuspect>();
  /** Updates to send to the node whose message is being applied. */
  readonly #replies: EncodedUpdate[] = [];
  #own: EncodedUpdate;
  readonly #epochs: EpochCheck;
  #refutedAt = -Infinity;
  /** The member whose report is being applied. */
  #reporter: MemberEntry | null = null;
  /** True while new members need not be gossiped. */
  #isQuiet = false;

  constructor(
    parts: MemberStatesParts,
    limits: MemberStatesLimits,
    counters: MemberStatesCounters,
  ) {
    this.#context = parts.context;
    this.#memberList = parts.memberList;
    this.#deadMembers = parts.deadMembers;
    this.#gossip = parts.gossip;
    this.#sender = parts.sender;
    this.#health = parts.health;
    this.#limits = limits;
    this.#counters = counters;
    this.#own = encodedAlive(parts.context.self);
    this.#epochs = new EpochCheck(parts.context);
    this.probes = new Probes(parts, limits, this);
    this.candidates = new Candidates(parts, counters, this);
  }

  /** The update that this node is alive. */
  get own(): EncodedUpdate {
    const { self } = this.#context;
    const { update } = this.#own;
    if (update.kind !== ALIVE || update.peer !== self) {
      this.#own = encodedAlive(self);
    }
    return this.#own;
  }

  /**
   * Returns true if an "alive" update with this incarnation, sent by `from`, adds
   * anything.
   */
  isUseful(from: NodeId, id: NodeId, incarnation: number): boolean {
    const { self } = this.#context;
    if (id === self.id) return incarnation > self.incarnation;
    const entry = this.#memberList.get(id);
    if (entry === undefined) return true;
    const known = entry.peer.incarnation;
    if (incarnation !== known) return incarnation > known;
    if (from === id) return !entry.isFirsthand;
    return !entry.hasAnnounced ||
      (entry.link !== "up" && needsReport(entry.peer, this.#context));
  }

  /** Applies the updates of a message. With `isQuiet`, new members are not gossiped. */
  apply(from: NodeId, updates: readonly Update[], isQuiet = false): void {
    if (updates.length === 0) return;
    this.#isQuiet = isQuiet;
    // The sender's own record comes first, because only updates of members apply.
    for (const update of updates) {
      if (update.kind === ALIVE && update.id === from) {
        this.#applyAlive(this.#dialable(update, from), "itself");
      }
    }
    for (const update of updates) {
      if (update.kind !== ALIVE || update.id !== from) {
        this.#applyReport(from, update);
      }
    }
    this.#isQuiet = false;
    this.#reporter = null;
    if (this.#replies.length === 0) return;
    this.#sender.sendUpdates(from, this.#replies.splice(0));
  }

  /** Handles a new link. Returns true if that added a member. */
  linkOpened(peer: Peer): boolean {
    this.#epochs.linked(peer.incarnation);
    const isNew = this.#memberList.get(peer.id) === undefined;
    this.candidates.remove(peer.id, true);
    this.#applyAlive(aliveUpdate(peer), "link");
    const entry = this.#memberList.get(peer.id);
    if (entry === undefined) return false;
    entry.cancel();
    const isPresent =
      epochOf(peer.incarnation) === epochOf(entry.peer.incarnation);
    entry.link = isPresent ? "up" : "none";
    return isNew;
  }

  /**
   * Adds or replaces a member after its candidate was confirmed. `confirmedBy` is empty
   * if there is a route to it.
   */
  candidateConfirmed(
    peer: Peer,
    isQuiet: boolean,
    confirmedBy: readonly NodeId[],
  ): void {
    this.#isQuiet = isQuiet;
    const entry = this.#memberList.get(peer.id);
    const past = entry?.peer ?? this.#deadMembers.get(peer.id)?.peer;
    if (entry === undefined) {
      const isLater = past === undefined || peer.incarnation > past.incarnation;
      if (isLater) this.#addMember(peer, "other", { confirmedBy });
    } else if (entry.link !== "up" && isRestart(entry.peer, peer)) {
      this.#remove(entry, "restarted", entry.peer.incarnation);
      this.#addMember(peer, "other", { confirmedBy });
    }
    this.#isQuiet = false;
  }

  /**
   * Handles a message of a member that is suspect, or that others report as left or
   * restarted.
   */
  heard(entry: MemberEntry): void {
    entry.suspicion?.heard(this.#health.now);
    this.warn(entry);
    entry.isReportedLeft = false;
    entry.restartedAs = null;
  }

  /** Handles a link that ended and could not be opened again. */
  linkLost(entry: MemberEntry): void {
    entry.link = "lost";
    if (entry.suspicion?.isDeclaredDead) this.fail(entry);
    else this.probes.linkLost(entry);
  }

  /** Handles a probe that failed, at this node and at its helpers. */
  probeFailed({ entry, failedHelpers, helpers }: Probe): void {
    if (entry.isReportedLeft) return this.fail(entry);
    if (entry.restartedAs !== null) {
      return this.#replaceByRestart(entry, entry.restartedAs);
    }
    if (entry.suspicion?.isDeclaredDead) return this.fail(entry);
    const { incarnation } = entry.suspicion ?? entry.peer;
    const suspectedBy = [this.#context.self.id, ...failedHelpers];
    const isDeclaredDead = entry.link === "lost" && helpers === 0;
    this.#suspect(entry, incarnation, suspectedBy, { isDeclaredDead });
  }

  /**
   * Removes a member as failed, or as left if it was reported so. Informs it and all
   * others.
   */
  fail(entry: MemberEntry): void {
    const { id, peer, isReportedLeft } = entry;
    const incarnation = Math.max(
      peer.incarnation,
      entry.suspicion?.incarnation ?? 0,
    );
    const encoded = new EncodedUpdate({
      kind: isReportedLeft ? LEFT : DEAD,
      id,
      incarnation,
    });
    this.#sender.sendUpdates(id, [encoded]);
    if (!entry.isRouteless) this.#gossipUpdate(encoded);
    this.#remove(entry, isReportedLeft ? "left" : "failed", incarnation);
  }

  /**
   * Removes all members as failed, because this node hears nobody. It reports that to no
   * one: it is probably cut off itself.
   */
  failAll(): void {
    for (const entry of [...this.#memberList.values()]) {
      if (entry.isRemoved) continue;
      const reason = entry.isReportedLeft ? "left" : "failed";
      this.#remove(entry, reason, entry.peer.incarnation);
    }
  }

  /** Gossips the record of this node. */
  announce(): void {
    if (this.#memberList.size > 0) this.#gossipUpdate(this.own);
  }

  /** Informs a member that it is suspect or was reported as left, so that it refutes. */
  warn(entry: MemberEntry): void {
    const now = this.#health.now;
    if (now < entry.warnedAt + WARNING_PAUSE) return;
    entry.warnedAt = now;
    const { id, peer, suspicion, isReportedLeft } = entry;
    if (suspicion !== null) this.#sender.sendUpdates(id, [suspicion.encoded]);
    else if (isReportedLeft) {
      const { incarnation } = peer;
      this.#sender.sendUpdates(id, [
        new EncodedUpdate({ kind: LEFT, id, incarnation }),
      ]);
    }
  }

  /**
   * Informs a removed node that it is considered dead, so that it refutes. The record of
   * this node comes with it: that node may have removed this one too, and ignores the
   * reports of non-members. Returns false if there is no route to it.
   */
  notifyDead(deadMember: DeadMember): boolean {
    return this.#sender.sendUpdates(deadMember.peer.id, [
      this.own,
      deadUpdateOf(deadMember),
    ]);
  }

  /** Refutes if a member knows a higher incarnation of this node. */
  refuteAbove(incarnation: number, by: MemberEntry): void {
    if (incarnation > this.#context.self.incarnation) {
      this.#refute(incarnation, by.id);
    }
  }

  // Updates

  #isTrusted(from: NodeId, update: Update): boolean {
    return update.id === from || (this.#context.believes?.(from) ?? true);
  }

  #applyReport(from: NodeId, update: Update): void {
    const reporter = this.#memberList.get(from);
    if (reporter === undefined || !this.#isTrusted(from, update)) {
      this.#counters.stranger++;
    } else if (!this.#isPlausible(update.incarnation)) {
      this.#counters.implausible++;
    } else if (update.id === this.#context.self.id) {
      this.#applyAboutSelf(update, from);
    } else if (update.kind === ALIVE) {
      this.#reporter = reporter;
      this.#applyAlive(this.#dialable(update, from), "other");
    } else if (update.kind === SUSPECT) this.#applySuspect(update, from);
    else if (update.kind === LEFT && update.id === from) {
      this.#applyLeave(update, reporter);
    } else this.#applyDead(update, from);
  }

  #dialable(update: AliveUpdate, from: NodeId): AliveUpdate {
    const peer = dialable(update.peer, from, this.#context);
    return peer === update.peer ? update : { ...update, peer };
  }

  #isPlausible(incarnation: number): boolean {
    return incarnation < MAX_INCARNATION &&
      this.#epochs.isPlausible(epochOf(incarnation));
  }

  #applyAboutSelf(update: Update, from: NodeId): void {
    const own = this.#context.self.incarnation;
    if (update.incarnation < own) return;
    if (update.kind === ALIVE && update.incarnation === own) return;
    if (update.kind !== ALIVE) this.#health.adjust(1);
    this.#refute(update.incarnation, from);
  }

  #refute(incarnation: number, by: NodeId): void {
    const { self, clock } = this.#context;
    const own = self.incarnation;
    if (!this.#isPlausible(incarnation) || isJump(own, incarnation)) {
      this.#counters.implausible++;
      return;
    }
    if (clock.now() < this.#refutedAt + REFUTATION_PAUSE) {
      this.#counters.hasty++;
      return;
    }
    this.#refutedAt = clock.now();
    this.#counters.refuted++;
    // `refute` expects an incarnation above the present one.
    this.#context.refute(Math.max(incarnation, nextIncarnation(own)));
    this.#sender.sendUpdates(by, [this.own]);
  }

  #applyAlive({ peer }: AliveUpdate, source: Source): void {
    if (source !== "link" && !this.#isPlausible(peer.incarnation)) {
      this.#counters.implausible++;
      return;
    }
    const entry = this.#memberList.get(peer.id);
    if (entry === undefined) this.#applyUnknown(peer, source);
    else if (peer.incarnation > entry.peer.incarnation) {
      this.#applyNewer(entry, peer, source);
    } else if (peer.incarnation === entry.peer.incarnation) {
      // The record that a node announces itself replaces any other. A reported record
      // only replaces a shorter one, or supplies what the node cannot announce.
      const isCompleting = source === "other" && entry.hasAnnounced;
      const next = isCompleting
        ? withReport(entry.peer, peer, this.#context)
        : peer;
      const isBetter = isCompleting
        ? next !== entry.peer &&
          (entry.hasOldAddresses || !sameContent(next, entry.peer))
        : source === "other"
        ? next.addresses.length > entry.peer.addresses.length
        : source === "link" || !entry.isFirsthand;
      if (isBetter) this.#replace(entry, next, source);
    } else if (source === "link" && isRestart(peer, entry.peer)) {
      // The node restarted with its clock set back. It learns which incarnation to
      // exceed.
      this.#counters.stale++;
      this.#sender.sendUpdates(peer.id, [entry.encoded]);
    }
  }

  /** Applies an "alive" update with a higher incarnation than the known one. */
  #applyNewer(entry: MemberEntry, peer: Peer, source: Source): void {
    const known = entry.peer;
    if (source === "other" && isJump(known.incarnation, peer.incarnation)) {
      this.#counters.implausible++;
    } else if (!isRestart(known, peer)) {
      this.#replace(entry, peer, source);
    } else if (this.#becomesCandidate(peer, source)) return;
    else if (entry.link !== "up" || source === "link") {
      this.#remove(entry, "restarted", known.incarnation);
      this.#addMember(peer, source);
    } else if (source === "itself") {
      // A restart would have ended the link, so this is a refutation.
      this.#replace(entry, peer, source);
    } else {
      this.#counters.contradicted++;
      entry.restartedAs = peer;
      this.probes.start(entry, false);
      this.#sender.sendUpdates(peer.id, [encodedAlive(peer)]);
    }
  }

  /**
   * Makes a node a candidate if only a third one reports it and there is no route to
   * it. Returns false otherwise.
   */
  #becomesCandidate(peer: Peer, source: Source): boolean {
    const reporter = this.#reporter;
    if (source !== "other" || reporter === null) return false;
    if (this.#context.reaches?.(peer.id)) return false;
    this.candidates.report(peer, reporter, this.#isQuiet);
    return true;
  }

  #replace(entry: MemberEntry, announced: Peer, source: Source): void {
    // Only the member itself changes its addresses. Another address is a reason to
    // probe it.
    const { addresses } = withReport(entry.peer, announced, this.#context);
    const isMoved = source === "other" && entry.hasAnnounced &&
      addresses.join() !== announced.addresses.join();
    let peer = isMoved ? { ...announced, addresses } : announced;
    if (source === "itself") peer = completed(peer, entry.peer, this.#context);
    const isLater = peer.incarnation > entry.peer.incarnation;
    const isChanged = !sameContent(entry.peer, peer);
    const isKept = announced.addresses.length === 0 &&
      peer.addresses.length > 0 && needsReport(peer, this.#context);
    entry.hasOldAddresses = isKept && (isLater || entry.hasOldAddresses);
    this.#memberList.replace(entry, peer);
    entry.isFirsthand = source !== "other";
    entry.hasAnnounced ||= entry.isFirsthand;
    if (source !== "other") this.#memberList.markHeard(entry);
    if (isLater) {
      this.#noteChange();
      if (!entry.isRouteless) this.#gossipUpdate(entry.encoded);
    }
    const { suspicion } = entry;
    if (suspicion !== null && peer.incarnation > suspicion.incarnation) {
      this.#endSuspicion(entry);
    }
    if (isMoved) this.probes.start(entry, false);
    if (isChanged) this.#context.changed({ type: "update", member: peer });
  }

  #applyUnknown(peer: Peer, source: Source): void {
    const deadMember = this.#deadMembers.get(peer.id);
    if (deadMember === undefined) return this.#addOrWait(peer, source);
    const known = deadMember.peer;
    if (peer.incarnation > known.incarnation) {
      if (source === "other" && isJump(known.incarnation, peer.incarnation)) {
        this.#counters.implausible++;
      } else this.#addOrWait(peer, source);
      return;
    }
    if (source === "other") {
      // The sender passes the update on, so that the node can refute it.
      this.#counters.stale++;
      this.#replies.push(deadUpdateOf(deadMember));
      return;
    }
    // Without the record of this node: two nodes that cannot add each other would reply without end.
    this.#sender.sendUpdates(peer.id, [deadUpdateOf(deadMember)]);
    if (deadMember.reason === "left" || isRestart(peer, known)) {
      this.#counters.stale++;
      return;
    }
    // The node is alive, but others accept that only after its refutation.
    const { incarnation } = known;
    this.#addMember({ ...peer, incarnation }, source, { mustRefute: true });
  }

  #addOrWait(peer: Peer, source: Source): void {
    if (!this.#becomesCandidate(peer, source)) this.#addMember(peer, source);
  }

  #addMember(
    peer: Peer,
    source: Source,
    { mustRefute = false, confirmedBy = [] }: {
      readonly mustRefute?: boolean;
      readonly confirmedBy?: readonly NodeId[];
    } = {},
  ): void {
    if (this.#memberList.size >= this.#limits.maxMembers) {
      this.#counters.full++;
      return;
    }
    this.#deadMembers.delete(peer.id);
    this.#unknownSuspects.delete(peer.id);
    this.candidates.remove(peer.id, true);
    const entry = this.#memberList.add(peer, confirmedBy);
    entry.isFirsthand = source !== "other";
    entry.hasAnnounced ||= entry.isFirsthand;
    if (entry.isFirsthand) this.#memberList.markHeard(entry);
    this.#noteChange();
    const isGossiped = !this.#isQuiet && !mustRefute && !entry.isRouteless;
    if (isGossiped) this.#gossipUpdate(entry.encoded);
    this.#context.changed({ type: "join", member: peer });
  }

  // Suspicion

  #applySuspect(update: SuspectUpdate, from: NodeId): void {
    const entry = this.#suspectedMember(update);
    if (entry === null) return;
    const known = update.suspectedBy.filter((id) =>
      id === this.#context.self.id || this.#memberList.get(id) !== undefined
    );
    const suspectedBy = known.length > 0 ? known : [from];
    this.#suspect(entry, update.incarnation, suspectedBy, { by: from });
  }

  #applyDead(update: DeadUpdate, from: NodeId): void {
    const entry = this.#suspectedMember(update);
    if (entry === null) return;
    if (update.kind === LEFT) return this.#checkLeft(entry);
    if (entry.link === "lost") return this.fail(entry);
    this.#suspect(entry, update.incarnation, [from], {
      by: from,
      isDeclaredDead: true,
    });
  }

  /**
   * Returns the member that an update suspects, or null if the update is outdated,
   * implausible or about a non-member.
   */
  #suspectedMember(
    { id, incarnation, kind }: SuspectUpdate | DeadUpdate,
  ): MemberEntry | null {
    const entry = this.#memberList.get(id);
    if (entry === undefined) {
      this.#forwardSuspicion(id, incarnation, kind);
      return null;
    }
    const known = entry.peer.incarnation;
    if (incarnation < known) return null;
    if (!isJump(known, incarnation)) return entry;
    this.#counters.implausible++;
    return null;
  }

  /**
   * Forwards an update about a non-member: to that node if there is a route, otherwise
   * to all members, some of which may know it.
   */
  #forwardSuspicion(
    id: NodeId,
    incarnation: number,
    kind: (SuspectUpdate | DeadUpdate)["kind"],
  ): void {
    const deadMember = this.#deadMembers.get(id);
    if (
      deadMember !== undefined && incarnation <= deadMember.peer.incarnation
    ) return;
    const known = this.#unknownSuspects.get(id);
    if (known !== undefined && incarnation <= known.incarnation) return;
    // Updates that were forgotten too soon would be new again and circulate without
    // end.
    if (known === undefined && !this.#hasRoomForUnknown()) {
      this.#counters.busy++;
      return;
    }
    const since = this.#context.clock.now();
    this.#unknownSuspects.delete(id);
    this.#unknownSuspects.set(id, { incarnation, since });
    const encoded = new EncodedUpdate({
      kind: kind === LEFT ? LEFT : DEAD,
      id,
      incarnation,
    });
    if (!this.#sender.sendUpdates(id, [encoded])) this.#gossipUpdate(encoded);
  }

  #hasRoomForUnknown(): boolean {
    const past = this.#context.clock.now() - UNKNOWN_SUSPECT_TIME;
    for (const [id, { since }] of this.#unknownSuspects) {
      if (since > past) break;
      this.#unknownSuspects.delete(id);
    }
    return this.#unknownSuspects.size < MAX_UNKNOWN_SUSPECTS;
  }

  #applyLeave(update: DeadUpdate, entry: MemberEntry): void {
    if (update.incarnation < entry.peer.incarnation) {
      this.#counters.stale++;
      return;
    }
    this.#gossipUpdate(new EncodedUpdate(update));
    this.#remove(entry, "left", update.incarnation);
  }

  /** Handles a report that a member left. It is confirmed if a probe fails. */
  #checkLeft(entry: MemberEntry): void {
    if (entry.isReportedLeft) return;
    entry.isReportedLeft = true;
    this.probes.start(entry, false);
  }

  #suspect(
    entry: MemberEntry,
    incarnation: number,
    suspectedBy: readonly NodeId[],
    { by = null, isDeclaredDead = false }: {
      readonly by?: NodeId | null;
      readonly isDeclaredDead?: boolean;
    },
  ): void {
    const now = this.#health.now;
    const known = entry.suspicion;
    const suspicion = known ??
      new Suspicion(
        entry.id,
        incarnation,
        now,
        this.#memberList.routed + 1,
        this.#limits,
      );
    entry.suspicion = suspicion;
    if (known === null) this.#addSuspect(entry);
    let isNew = known === null || suspicion.raise(incarnation);
    if (by !== null) {
      isNew = suspicion.confirmReported(by, suspectedBy) || isNew;
    } else {
      for (const id of suspectedBy) {
        if (suspicion.confirm(id)) isNew = true;
      }
    }
    if (isNew && !entry.isRouteless) this.#gossipUpdate(suspicion.encoded);
    if (isDeclaredDead) suspicion.isDeclaredDead = true;
    if (isNew || isDeclaredDead) this.#planDeadline(entry, suspicion);
    if (entry.isRemoved) return;
    if (known === null) this.warn(entry);
    if (isDeclaredDead) this.probes.start(entry, false);
    if (known === null) this.#probeSuspects();
  }

  /**
   * Confirms the suspicions of others by probes of this node, and repeats its own. On a small side
   * of a partition, few nodes can confirm a suspicion. By their usual probes, they would get to it
   * much later, and most gossip goes to the other side.
   */
  #probeSuspects(): void {
    if (this.#suspects.size < MANY_SUSPECTS) return;
    // While this process is busy, answers may just be late.
    if (this.#health.slack > this.#limits.interval / 2) return;
    const { id } = this.#context.self;
    for (const entry of this.#suspects) {
      const { suspicion } = entry;
      if (suspicion === null) continue;
      if (suspicion.isConfirmedBy(id)) this.#gossipUpdate(suspicion.encoded);
      else this.probes.start(entry, false);
    }
  }

  /** Those who are suspect cannot confirm that others are gone, as on the other side of a cut. */
  #addSuspect(entry: MemberEntry): void {
    this.#suspects.add(entry);
    const others = this.#memberList.routed - this.#suspects.size;
    if (others >= this.#limits.multiplier - 2) return;
    for (const suspect of this.#suspects) {
      const { suspicion } = suspect;
      suspicion?.limitConfirmations(Math.max(0, others));
      if (suspicion && suspect !== entry) {
        this.#planDeadline(suspect, suspicion);
      }
    }
  }

  /** Plans the last probe before the deadline of a suspicion, and the deadline itself. */
  #planDeadline(entry: MemberEntry, suspicion: Suspicion): void {
    suspicion.cancel();
    const { clock } = this.#context;
    const left = this.#timeLeft(suspicion);
    if (left < SLACK) return this.fail(entry);
    const { interval } = this.#limits;
    const delay = suspicion.isLastProbeSent
      ? left
      : Math.max(0, left - interval);
    const dueAt = clock.now() + delay;
    suspicion.cancel = clock.after(delay, () => {
      if (this.#health.isLate(dueAt)) this.probes.invalidate();
      const left = this.#timeLeft(suspicion);
      if (!suspicion.isLastProbeSent && left < interval + SLACK) {
        suspicion.isLastProbeSent = true;
        this.probes.start(entry, false);
      }
      if (entry.suspicion === suspicion) this.#planDeadline(entry, suspicion);
    });
  }

  #timeLeft({ deadline }: Suspicion): number {
    const { now, slack } = this.#health;
    return deadline + slack - now;
  }

  /**
   * Replaces a member by its restart, which others reported and a failed probe
   * confirmed.
   */
  #replaceByRestart(entry: MemberEntry, restartedAs: Peer): void {
    this.#remove(entry, "restarted", entry.peer.incarnation);
    this.#addMember(restartedAs, "other");
  }

  #endSuspicion(entry: MemberEntry): void {
    entry.suspicion?.cancel();
    entry.suspicion = null;
    this.#suspects.delete(entry);
  }

  #remove(entry: MemberEntry, reason: LeaveReason, incarnation: number): void {
    const { peer } = entry;
    this.#endSuspicion(entry);
    entry.cancel();
    this.#memberList.remove(entry);
    this.probes.remove(entry);
    if (reason !== "restarted") {
      const dead = { ...peer, incarnation };
      const now = this.#context.clock.now();
      const { hasAnnounced } = entry;
      if (!this.#deadMembers.add(dead, reason, hasAnnounced, now)) {
        this.#counters.forgotten++;
      }
    }
    this.#noteChange();
    this.#context.changed({ type: "leave", member: peer, reason });
    if (reason === "restarted") return;
    // Candidates and members that only this one reported are removed with it.
    this.candidates.removeReports(peer.id);
    for (const member of this.#memberList.withdrawReports(peer.id)) {
      this.#remove(member, "failed", member.peer.incarnation);
    }
  }

  /** Gossips an update. */
  #gossipUpdate(encoded: EncodedUpdate): void {
    if (!this.#gossip.add(encoded)) this.#counters.forgotten++;
  }

  #noteChange(): void {
    this.#memberList.changedAt = this.#context.clock.now();
    if (this.#memberList.size === 0) this.#gossip.clear();
  }
}

/** Returns true if the node restarted between these two records. */
function isRestart(past: Peer, present: Peer): boolean {
  return epochOf(past.incarnation) < epochOf(present.incarnation);
}

/**
 * Returns true if the incarnation rose by more than the changes that can have been
 * missed.
 */
function isJump(known: number, announced: number): boolean {
  return epochOf(known) === epochOf(announced) && announced - known > MAX_JUMP;
}

function deadUpdateOf({ peer, reason }: DeadMember): EncodedUpdate {
  const { id, incarnation } = peer;
  return new EncodedUpdate({
    kind: reason === "left" ? LEFT : DEAD,
    id,
    incarnation,
  });
}
