/**
 * Nodes that members report and that this node has no route to. Any of them may be made
 * up, so they are no members, and other nodes do not learn of them.
 *
 * A candidate is confirmed once there is a route to it, if need be by a link, for which
 * it is dialled. If that fails, it is confirmed once three members report it, or all of
 * them if there are fewer.
 *
 * Limits against members that make up nodes: each can fill 256 of the 1024 places and
 * cause five failed dials per second, 16 at once. When all places are taken, the member
 * that fills the most loses one.
 */

import { NodeMap } from "../common/node_map.ts";
import { backoff, noop } from "../common/timers.ts";
import type { LocalHealth } from "./local_health.ts";
import type { MemberEntry } from "./member_entry.ts";
import type { MemberList } from "./member_list.ts";
import type { Clock, MembershipContext, NodeId, Peer } from "../types.ts";

/** Maximum number of candidates, for each reporting member and in all. */
const MAX_OF_REPORTER = 256;
const MAX_ALL = 1024;
/** Time after its last report that a candidate is dropped, in ms. */
const CANDIDATE_TIME = 120_000;
/** Delay of the first check of a new candidate, in ms. */
const FIRST_CHECK = 5;
/** Interval between two checks, in ms. */
const CHECK_INTERVAL = 100;
/** Part of the additional time for answers by which a busy node extends the interval. */
const SLACK_PART = 8;
/** Time that the other node has to dial first, in ms; up to one and a half times that. */
const DIAL_DELAY = 500;
/** Time after which a dial without an answer has failed, in ms. */
const DIAL_TIMEOUT = 15_000;
/** Bounds of the time between two dials of one candidate, in ms. */
const MIN_RETRY = 1_000;
const MAX_RETRY = 60_000;
/** Maximum number of dials under way. */
const MAX_DIALS = 12;
/** Least number of dials that the reports of one member may cause at a time. */
const MIN_WINDOW = 2;
/** Number of members that must report a node that cannot be reached. */
const MIN_REPORTERS = 3;
/** Maximum number of members that this node has no route to. */
const MAX_ROUTELESS = 256;
/** Time without a route after which reports alone can confirm a candidate, in ms. */
const ROUTE_TIMEOUT = 1_000;

/** What {@linkcode Candidates} need. */
export interface CandidatesOptions {
  readonly context: MembershipContext;
  readonly memberList: MemberList;
  readonly health: LocalHealth;
}

/** The part that keeps the members. */
export interface CandidatesOwner {
  /** Makes a candidate a member. `confirmedBy` is empty if there is a route to it. */
  candidateConfirmed(
    peer: Peer,
    isQuiet: boolean,
    confirmedBy: readonly NodeId[],
  ): void;
}

export interface CandidateCounters {
  /** Candidates that were rejected or dropped because there were too many. */
  crowded: number;
}

/** A reported node. */
interface Candidate {
  peer: Peer;
  /** The last report with other addresses. One of the two may be made up. */
  alternative: Peer | null;
  /** The member that reported it first. */
  readonly reporter: MemberEntry;
  /** Members that reported it, as far as they matter. */
  readonly reporters: NodeId[];
  /** True if it need not be gossiped once it is a member. */
  readonly isQuiet: boolean;
  readonly since: number;
  reportedAt: number;
  /** Time of the next dial. */
  dueAt: number;
  /** Time at which the dial under way began, or -1. */
  dialledAt: number;
  failures: number;
}

/** Confirms or drops candidates. The rules stand at the top of this file. */
export class Candidates {
  /** The candidates, by id. */
  readonly peers = new NodeMap<Peer>();
  readonly #options: CandidatesOptions;
  readonly #owner: CandidatesOwner;
  readonly #context: MembershipContext;
  readonly #clock: Clock;
  readonly #counters: CandidateCounters;
  readonly #all = new NodeMap<Candidate>();
  #dials = 0;
  #checkAt = Infinity;
  #cancel: () => void = noop;

  constructor(
    options: CandidatesOptions,
    counters: CandidateCounters,
    owner: CandidatesOwner,
  ) {
    this.#options = options;
    this.#context = options.context;
    this.#clock = options.context.clock;
    this.#counters = counters;
    this.#owner = owner;
  }

  /** Handles a report of a node without a route. */
  report(peer: Peer, reporter: MemberEntry, isQuiet: boolean): void {
    const known = this.#all.get(peer.id);
    if (known === undefined) this.#add(peer, reporter, isQuiet);
    else this.#reportAgain(known, peer, reporter);
  }

  /** Removes a candidate because it became a member, or because it cannot become one. */
  remove(id: NodeId, isConfirmed: boolean): void {
    const candidate = this.#all.get(id);
    if (candidate !== undefined) this.#drop(candidate, isConfirmed);
  }

  /** Removes a member's reports, and the candidates that nobody else reported. */
  removeReports(reporter: NodeId): void {
    for (const candidate of [...this.#all.values()]) {
      const at = candidate.reporters.indexOf(reporter);
      if (at >= 0) candidate.reporters.splice(at, 1);
      if (candidate.reporters.length === 0) this.#drop(candidate, false);
    }
  }

  /** Handles a failed dial. */
  unreachable(id: NodeId): void {
    const candidate = this.#all.get(id);
    // The dial may have been one for an address that the node had before.
    if (candidate === undefined || candidate.dialledAt < 0) return;
    this.#failed(candidate);
    this.#plan(FIRST_CHECK);
  }

  close(): void {
    this.#cancel();
    this.#all.clear();
    this.peers.clear();
  }

  #add(peer: Peer, reporter: MemberEntry, isQuiet: boolean): void {
    const now = this.#clock.now();
    const { dialBudget } = reporter;
    if (dialBudget.waiting >= MAX_OF_REPORTER) {
      this.#counters.crowded++;
      return;
    }
    if (this.#all.size >= MAX_ALL) this.#makeRoom();
    dialBudget.waiting++;
    this.#all.set(peer.id, {
      peer,
      alternative: null,
      reporter,
      reporters: [reporter.id],
      isQuiet,
      since: now,
      reportedAt: now,
      dueAt: now +
        (isQuiet && peer.addresses.length > 0 ? 0 : this.#dialDelay(peer)),
      dialledAt: -1,
      failures: 0,
    });
    this.peers.set(peer.id, peer);
    this.#plan(FIRST_CHECK);
  }

  /**
   * Returns the delay of the first dial. Of two nodes that learn of each other, one
   * waits, so that they do not dial each other at once.
   */
  #dialDelay({ id, addresses }: Peer): number {
    const { self, random } = this.#context;
    if (addresses.length === 0) return ROUTE_TIMEOUT;
    if (self.id < id || self.addresses.length === 0) return 0;
    return (DIAL_DELAY + this.#options.health.slack) * (1 + random() / 2);
  }

  #reportAgain(candidate: Candidate, peer: Peer, { id }: MemberEntry): void {
    const { reporters, peer: known } = candidate;
    candidate.reportedAt = this.#clock.now();
    if (reporters.length < MIN_REPORTERS && !reporters.includes(id)) {
      reporters.push(id);
    }
    if (known.addresses.length === 0 && peer.addresses.length > 0) {
      this.#replacePeer(candidate, peer);
      candidate.dueAt = this.#clock.now() + this.#dialDelay(peer);
    } else if (peer.addresses.join() !== known.addresses.join()) {
      candidate.alternative = peer;
    } else if (peer.incarnation > known.incarnation) {
      this.#replacePeer(candidate, peer);
    }
  }

  #replacePeer(candidate: Candidate, peer: Peer): void {
    candidate.peer = peer;
    this.peers.set(peer.id, peer);
  }

  /** Drops a candidate of the member that reported the most. */
  #makeRoom(): void {
    let first: Candidate | null = null;
    for (const candidate of this.#all.values()) {
      const most = first?.reporter.dialBudget.waiting ?? 0;
      if (candidate.reporter.dialBudget.waiting > most) first = candidate;
    }
    if (first === null) return;
    this.#counters.crowded++;
    this.#drop(first, false);
  }

  #drop(candidate: Candidate, isConfirmed: boolean): void {
    const { peer, reporter: { dialBudget } } = candidate;
    if (candidate.dialledAt >= 0) this.#endDial(candidate, isConfirmed);
    dialBudget.waiting--;
    this.#all.delete(peer.id);
    this.peers.delete(peer.id);
    // A place for another dial is free.
    if (isConfirmed) this.#plan(FIRST_CHECK);
  }

  #failed(candidate: Candidate): void {
    if (candidate.dialledAt >= 0) this.#endDial(candidate, false);
    const pause = backoff(candidate.failures++, MIN_RETRY, MAX_RETRY);
    candidate.dueAt = this.#clock.now() +
      pause * (0.5 + this.#context.random());
    const { peer, alternative } = candidate;
    if (alternative === null) return;
    this.#replacePeer(candidate, alternative);
    candidate.alternative = peer;
  }

  /** Ends a dial. After a success, the reporting member may cause more of them. */
  #endDial(candidate: Candidate, isConfirmed: boolean): void {
    const { dialBudget } = candidate.reporter;
    candidate.dialledAt = -1;
    this.#dials--;
    dialBudget.dials--;
    dialBudget.window = isConfirmed
      ? Math.min(MAX_DIALS, dialBudget.window + 1)
      : Math.max(MIN_WINDOW, Math.floor(dialBudget.window / 2));
    if (isConfirmed) dialBudget.failures.refund();
  }

  #plan(delay: number): void {
    const now = this.#clock.now();
    if (this.#all.size === 0 || this.#checkAt <= now + delay) return;
    this.#cancel();
    this.#checkAt = now + delay;
    this.#cancel = this.#clock.after(delay, () => {
      this.#checkAt = Infinity;
      this.#check();
      this.#plan(CHECK_INTERVAL + this.#options.health.slack / SLACK_PART);
    });
  }

  #check(): void {
    const now = this.#clock.now();
    for (const candidate of [...this.#all.values()]) {
      const { peer, isQuiet, reportedAt, dialledAt, reporters } = candidate;
      if (this.#context.reaches?.(peer.id)) {
        this.#drop(candidate, true);
        this.#owner.candidateConfirmed(peer, isQuiet, []);
      } else if (now - reportedAt > CANDIDATE_TIME) {
        this.#drop(candidate, false);
      } else if (dialledAt >= 0) {
        if (now - dialledAt > DIAL_TIMEOUT) this.#failed(candidate);
      } else if (this.#isConfirmedByReports(candidate, now)) {
        this.#drop(candidate, false);
        this.#owner.candidateConfirmed(peer, isQuiet, reporters);
      } else if (now >= candidate.dueAt) this.#dial(candidate, now);
    }
  }

  #isConfirmedByReports(candidate: Candidate, now: number): boolean {
    const { since, failures, peer, reporters } = candidate;
    const { memberList } = this.#options;
    const context = this.#context;
    const isTried = failures > 0 ||
      (now - since >= ROUTE_TIMEOUT &&
        (!context.meet || peer.addresses.length === 0));
    if (!isTried || memberList.routeless >= MAX_ROUTELESS) return false;
    if (reporters.length >= MIN_REPORTERS) return true;
    const all = memberList.countHeard((id) => context.believes?.(id) ?? true);
    return reporters.length >= Math.max(1, all);
  }

  #dial(candidate: Candidate, now: number): void {
    const { peer, reporter: { dialBudget } } = candidate;
    if (!this.#context.meet || peer.addresses.length === 0) return;
    if (this.#dials >= MAX_DIALS || dialBudget.dials >= dialBudget.window) {
      return;
    }
    if (!dialBudget.failures.take(now)) return;
    dialBudget.dials++;
    this.#dials++;
    candidate.dialledAt = now;
    this.#context.meet(peer);
  }
}
