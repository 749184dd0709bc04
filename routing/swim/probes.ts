/**
 * Probes of SWIM. A probe begins with a ping. After a timeout, three helpers ping the
 * member too and report their result. Every message of the member ends the probe with
 * success, however it arrives.
 *
 * A probe proves nothing if this process did not run all the time, for example because
 * the machine slept. Such a probe is invalid, and its end has no effect.
 */

import { noop } from "../common/timers.ts";
import { type IndirectProbe, type MemberEntry, Probe } from "./member_entry.ts";
import type { LocalHealth } from "./local_health.ts";
import type { MemberList } from "./member_list.ts";
import type { SwimSender } from "./swim_sender.ts";
import type { Clock, MembershipContext, NodeId } from "../types.ts";

/** Number of helpers for a probe. */
const HELPERS = 3;
/** Part of the timeout that a helper waits, so that its result arrives in time. */
const HELPER_TIME_PART = 0.8;
/** Maximum number of probes outside the round-robin order. */
const MAX_UNSCHEDULED = 64;
/** Number of running probes below which helpers that did not answer are probed. */
const MAX_SILENT = 8;
/** Maximum number of probes for other nodes: of one member, and in all. */
const MAX_INDIRECT = 8;
const MAX_ALL_INDIRECT = 256;

/** Result of a helper: the member answered. */
const REACHED = 0;
/** Result of a helper: the member did not answer. */
const NO_ANSWER = 1;
/**
 * Result of a helper: its own link to the member ended and could not be opened again,
 * or the member is dead.
 */
export const LINK_LOST = 2;
/** Result of a helper: it has no route to the member. */
export const NO_ROUTE = 3;

/** What {@linkcode Probes} need. */
export interface ProbesOptions {
  readonly context: MembershipContext;
  readonly memberList: MemberList;
  readonly sender: SwimSender;
  readonly health: LocalHealth;
}

/** The part that draws the conclusions from probes. */
export interface ProbesOwner {
  /** Handles a failed probe. */
  probeFailed(probe: Probe): void;
  /**
   * Removes a member whose link ended, which cannot be dialled, and which no helper can
   * reach.
   */
  fail(entry: MemberEntry): void;
}

export interface ProbeTimes {
  /** Interval between two probes of a healthy node, in ms. */
  readonly interval: number;
  /** Time without an answer after which helpers are asked, in ms. */
  readonly timeout: number;
}

/** Runs the probes of this node, and those that others request. */
export class Probes {
  readonly #options: ProbesOptions;
  readonly #owner: ProbesOwner;
  readonly #clock: Clock;
  readonly #health: LocalHealth;
  readonly #times: ProbeTimes;
  readonly #probes = new Map<number, Probe>();
  readonly #indirectProbes = new Set<IndirectProbe>();
  #number = 0;

  constructor(options: ProbesOptions, times: ProbeTimes, owner: ProbesOwner) {
    this.#options = options;
    this.#owner = owner;
    this.#clock = options.context.clock;
    this.#health = options.health;
    this.#times = times;
  }

  /** Sends a ping. Returns false if there is no route. */
  ping({ id, peer, isFirsthand, suspicion }: MemberEntry): boolean {
    const known = isFirsthand ? peer.incarnation : 0;
    return this.#options.sender.ping(id, known, suspicion?.encoded ?? null);
  }

  /** Starts a probe, unless one is under way. */
  start(entry: MemberEntry, isScheduled: boolean): void {
    if (entry.probe !== null) {
      entry.probe.isScheduled ||= isScheduled;
      return;
    }
    if (!isScheduled && this.#probes.size >= MAX_UNSCHEDULED) return;
    const { interval, timeout } = this.#times;
    const now = this.#clock.now();
    const { score, slack } = this.#health;
    this.#number = (this.#number + 1) % 2 ** 32;
    const probe = new Probe(
      entry,
      this.#number,
      isScheduled,
      now + timeout + slack / 2,
      now + slack +
        Math.max(2 * timeout, isScheduled ? interval * (score + 1) : 0),
    );
    entry.probe = probe;
    this.#probes.set(probe.number, probe);
    probe.isDirect = this.ping(entry);
    if (!probe.isDirect) probe.helpAt = now;
    this.#step(probe);
  }

  /** Ends the probes of a member that has sent a message. */
  heard(entry: MemberEntry): void {
    this.#succeed(entry);
    this.#reportAll(entry, REACHED);
  }

  /** Handles the result of a helper. Returns the member if the helper reached it. */
  helperAnswered(
    helper: MemberEntry,
    number: number,
    outcome: number,
  ): MemberEntry | null {
    const probe = this.#probes.get(number);
    if (probe === undefined || !probe.pending.delete(helper)) return null;
    if (outcome === REACHED) {
      probe.entry.lastHelper = helper;
      this.#succeed(probe.entry);
      return probe.entry;
    }
    if (outcome !== NO_ROUTE) probe.failedHelpers.push(helper.id);
    if (outcome === LINK_LOST) probe.lostLinks++;
    this.#step(probe);
    return null;
  }

  /**
   * Pings a member for another node. Returns false if too many such probes are under
   * way.
   */
  probeFor(
    entry: MemberEntry,
    to: NodeId,
    number: number,
    known: number,
  ): boolean {
    const { indirectProbes } = entry;
    const isFull = indirectProbes.length >= MAX_INDIRECT ||
      this.#indirectProbes.size >= MAX_ALL_INDIRECT;
    if (isFull) return false;
    const indirect = { entry, for: to, number, known, cancel: noop };
    const isSent = entry.link !== "lost" && this.ping(entry);
    if (entry.link === "lost") this.#sendResult(indirect, LINK_LOST);
    // After a link ended, it soon opens again or counts as lost.
    else if (isSent || entry.link === "down") this.#wait(indirect, isSent);
    else this.#sendResult(indirect, NO_ROUTE);
    return true;
  }

  /** Handles a link that ended and could not be opened again. */
  linkLost(entry: MemberEntry): void {
    this.#reportAll(entry, LINK_LOST);
    if (entry.probe === null) this.start(entry, false);
    else this.#step(entry.probe);
  }

  /**
   * Marks all probes under way as invalid, because this process did not run all the
   * time.
   */
  invalidate(): void {
    for (const probe of this.#probes.values()) probe.isInvalid = true;
  }

  /** Ends the probes of a removed member. */
  remove(entry: MemberEntry): void {
    if (entry.probe !== null) this.#end(entry.probe);
    this.#reportAll(entry, LINK_LOST);
  }

  close(): void {
    for (const probe of this.#probes.values()) this.#end(probe);
    for (const indirect of this.#indirectProbes) indirect.cancel();
    this.#indirectProbes.clear();
  }

  /** Takes the steps that are due, and plans the next one. */
  #step(probe: Probe, now = this.#clock.now()): void {
    probe.cancel();
    if (!probe.hasAskedHelpers && now >= probe.helpAt) this.#askHelpers(probe);
    if (probe.entry.probe !== probe) return;
    if (this.#isLost(probe, now)) return this.#owner.fail(probe.entry);
    if (now >= probe.endsAt) return this.#fail(probe);
    probe.dueAt = nextStep(probe, now, this.#times.timeout);
    probe.cancel = this.#clock.after(probe.dueAt - now, () => {
      if (this.#health.isLate(probe.dueAt)) this.invalidate();
      // Rounding must not let the timer fire early, or the step would be planned again
      // and again.
      this.#step(probe, Math.max(probe.dueAt, this.#clock.now()));
    });
  }

  #askHelpers(probe: Probe): void {
    const { memberList, sender } = this.#options;
    const { entry, number } = probe;
    const { id, peer: { incarnation }, lastHelper } = entry;
    probe.hasAskedHelpers = true;
    probe.helpAt = this.#clock.now();
    if (probe.isDirect) this.ping(entry);
    const ask = (helper: MemberEntry): boolean => {
      if (!sender.pingReq(helper.id, number, id, incarnation)) return false;
      probe.helpers++;
      probe.pending.add(helper);
      return true;
    };
    // First the one that last reached the member, then random members that are not suspect.
    const isAsked = lastHelper !== null && !lastHelper.isRemoved &&
      ask(lastHelper);
    memberList.pickRandom(
      isAsked ? HELPERS - 1 : HELPERS,
      (helper) =>
        helper !== entry && helper !== lastHelper &&
        helper.suspicion === null && ask(helper),
    );
  }

  #isLost(probe: Probe, now: number): boolean {
    const { entry, helpers, pending, failedHelpers, lostLinks, isInvalid } =
      probe;
    if (entry.link !== "lost" || now < entry.relinkUntil) {
      return false;
    }
    if (helpers === 0) {
      return probe.hasAskedHelpers && this.#options.memberList.routed === 1;
    }
    const isAnswered = pending.size === 0 ||
      (!isInvalid && now >= probe.helpAt + this.#times.timeout);
    return isAnswered && lostLinks > 0 && lostLinks === failedHelpers.length;
  }

  #succeed(entry: MemberEntry): void {
    const { probe } = entry;
    if (probe === null) return;
    this.#end(probe);
    if (probe.isScheduled) this.#health.adjust(-1);
  }

  #fail(probe: Probe): void {
    this.#end(probe);
    if (probe.isInvalid) return;
    // If helpers answered, this node itself is healthy.
    if (probe.isScheduled) {
      this.#health.adjust(probe.helpers > 0 ? probe.pending.size : 1);
    }
    this.#owner.probeFailed(probe);
    this.#probeSilent(probe);
  }

  /**
   * Probes the helpers that did not answer: they may have failed as well, or be on the other
   * side of a partition. While this process is busy, their answers may just be late.
   */
  #probeSilent({ pending }: Probe): void {
    if (this.#health.slack > this.#times.timeout) return;
    for (const helper of pending) {
      if (this.#probes.size >= MAX_SILENT) return;
      if (!helper.isRemoved && helper.suspicion === null) {
        this.start(helper, false);
      }
    }
  }

  #end(probe: Probe): void {
    probe.cancel();
    probe.entry.probe = null;
    this.#probes.delete(probe.number);
  }

  #wait(indirect: IndirectProbe, isSent: boolean): void {
    const { entry } = indirect;
    entry.indirectProbes.push(indirect);
    this.#indirectProbes.add(indirect);
    const wait = HELPER_TIME_PART * this.#times.timeout;
    const dueAt = this.#clock.now() + wait;
    indirect.cancel = this.#clock.after(wait, () => {
      this.#indirectProbes.delete(indirect);
      entry.indirectProbes.splice(entry.indirectProbes.indexOf(indirect), 1);
      // An invalid probe has no result to report.
      if (this.#health.isLate(dueAt)) return this.invalidate();
      this.#sendResult(indirect, isSent ? NO_ANSWER : NO_ROUTE);
    });
  }

  /** Sends the result of an indirect probe to the node that requested it. */
  #sendResult(indirect: IndirectProbe, outcome: number): void {
    const { for: to, number, entry, known } = indirect;
    const isNew = outcome === REACHED && entry.peer.incarnation > known;
    const update = isNew ? entry.encoded : null;
    this.#options.sender.pingReqAck(to, number, outcome, update);
  }

  #reportAll(entry: MemberEntry, outcome: number): void {
    for (const indirect of entry.indirectProbes.splice(0)) {
      indirect.cancel();
      this.#indirectProbes.delete(indirect);
      this.#sendResult(indirect, outcome);
    }
  }
}

function nextStep(probe: Probe, now: number, timeout: number): number {
  const { entry, helpAt, endsAt, hasAskedHelpers } = probe;
  const times = [endsAt];
  times.push(hasAskedHelpers ? helpAt + timeout : helpAt);
  if (entry.link === "lost") times.push(entry.relinkUntil);
  return Math.min(...times.filter((time) => time > now));
}
