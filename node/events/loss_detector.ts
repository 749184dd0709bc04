/**
 * Finds out how many events were lost between two nodes, whatever lost them: a full queue, a link
 * that ended, or a relay.
 *
 * The sender counts the events for each node, and the receiver those that arrive. While events
 * flow, the sender reports its numbers once a second, behind its events. If fewer have arrived,
 * the receiver counts the difference as `missed` and answers with it, so that the sender counts it
 * as `dropped`. All numbers are totals since the nodes know each other, so a lost report does no
 * harm. A router with relays also notices missing packets. The receiver then asks for a report.
 * Relays may lose all answers while the sender notices nothing, so the receiver repeats the last one.
 *
 * An event is an entry of a batch. Nodes also count those that they receive and do not handle.
 */
import type { Clock, LeaveReason, NodeId, Peer } from "@devts/routing";
import type { Service } from "../service.ts";
import { setBounded } from "../common/bounded.ts";
import { sharedTimers } from "../common/shared_timers.ts";
import {
  readLossMessage,
  type SentMessage,
  writeAsk,
  writeMissing,
  writeSent,
} from "../wire/loss_messages.ts";

/** Interval of the reports while events flow, in ms. */
const INTERVAL = 1_000;
/** Number of times that a message is sent if relays may lose it. */
const REPEATS = 3;
/** Number of times that a node is asked for a report, with pauses that double from 1 s. */
const ASKS = 5;
/** Number of times that an answer is repeated over relays, with pauses that double from 1 s. */
const ANSWERS = 5;
/** Maximum number of nodes that get a report of their own at a time. */
const MAX_REPORTS = 256;
/** Maximum number of nodes with numbers. */
const MAX_NODES = 8_192;

/** Options of a {@linkcode LossDetector}. */
export interface LossDetectorOptions {
  readonly id: NodeId;
  readonly clock: Clock;
  readonly random: () => number;
  /** `true` if all events travel without relays. */
  readonly isDirect: boolean;
  readonly counts: { dropped: number };
  /** Returns the incarnation of a node, or 0 if it is unknown. */
  incarnationOf(id: NodeId): number;
  /** Returns true if two incarnations belong to the same run of a node. */
  isSameRun(one: number, other: number): boolean;
  /**
   * Returns true if this node is a guest. Relays remove those events from its batches, and from
   * the ones for it, to which it has no right.
   */
  isGuest(): boolean;
  /** Sends a report in the order of the events. Returns false if there is no room or no route. */
  report(to: readonly NodeId[] | "all", message: Uint8Array): boolean;
  /** Sends an answer ahead of events. Returns false if there is no route. */
  answer(to: NodeId, message: Uint8Array): boolean;
  /** Called for events, or packets with events, that did not arrive here. */
  missed(from: NodeId, count: number, what: "events" | "packets"): void;
}

/** The events that this node has sent to another one. */
interface Sent {
  /** Incarnation of the node, or 0 while it is unknown. */
  incarnation: number;
  /** Number of events, without those to all nodes. */
  count: number;
  /** Number of events to all nodes that are not for this one, as it was not there. */
  before: number;
  /** The same, when its link ended; -1 while there is a route. */
  endedAt: number;
  /** Number of events that are known to be lost. */
  lost: number;
  /** The run of the node that reported losses, or -1. */
  by: number;
  /** `count - before` in the last report; `NaN` before the first one. */
  reported: number;
  /** Number of reports that are due although nothing has changed. */
  repeats: number;
}

/** The events that have arrived from another node. */
interface Received {
  incarnation: number;
  /** The run of the sender, or -1 before its first report. */
  run: number;
  arrived: number;
  /** The last `toYou` of the sender. */
  toMe: number;
  missing: number;
}

/** Packets of another node that were lost on their way. */
interface LostPackets {
  count: number;
  /** Number of times that the node was asked for a report. */
  asks: number;
  /** Cancels the next time. */
  cancel: () => void;
}

/** Counts the events that are lost between this node and others. */
export class LossDetector implements Service {
  readonly #options: LossDetectorOptions;
  readonly #isDirect: boolean;
  readonly #run: number;
  readonly #sent = new Map<NodeId, Sent>();
  readonly #received = new Map<NodeId, Received>();
  /** The nodes that were asked for a report. */
  readonly #asked = new Map<NodeId, LostPackets>();
  /** Cancels the next repeat of the answer to each node. */
  readonly #answering = new Map<NodeId, () => void>();
  /** Number of events to all nodes. */
  #toAll = 0;
  #reportedToAll = 0;
  #repeats = 0;
  /** The last recipients, and the number of events to them that `#sent` lacks. */
  #to: readonly NodeId[] = [];
  #count = 0;
  /** The last sender. */
  #from: NodeId = "";
  #source: Received | undefined;
  #cancel: (() => void) | null = null;
  #closed = false;

  constructor(options: LossDetectorOptions) {
    this.#options = options;
    this.#isDirect = options.isDirect;
    this.#run = Math.floor(options.random() * 2 ** 32);
  }

  /** Stops the reports. */
  close(): void {
    this.#cancel?.();
    this.#cancel = (): void => {};
    this.#closed = true;
    for (const id of this.#asked.keys()) this.#endAsking(id);
    for (const id of this.#answering.keys()) this.#endAnswering(id);
  }

  // -- The sender --

  /** Counts events that are about to be sent. */
  sending(to: readonly NodeId[] | "all", count: number): void {
    if (to === "all") this.#toAll += count;
    else {
      if (to !== this.#to) {
        this.#settle();
        this.#to = to;
      }
      this.#count += count;
    }
    this.#cancel ??= this.#schedule();
  }

  /** Counts events that were certainly not sent to a node. */
  lost(to: NodeId, count: number): void {
    this.#options.counts.dropped += count;
    const sent = this.#sent.get(to);
    if (sent) sent.lost += count;
  }

  /** A link to a member has opened. Without relays, its numbers begin with its first link. */
  linked({ id, incarnation }: Peer): void {
    if (!this.#isDirect) return;
    const { isSameRun } = this.#options;
    this.#settle();
    const sent = this.#sent.get(id);
    if (!sent || !isSameRun(sent.incarnation, incarnation)) {
      this.#addSent(id, incarnation);
    } else this.#resume(sent);
    const received = this.#received.get(id);
    if (!received || !isSameRun(received.incarnation, incarnation)) {
      this.#addReceived(id, incarnation);
    }
  }

  reachable(id: NodeId): void {
    if (this.#isDirect) return;
    const sent = this.#sent.get(id);
    if (sent) this.#resume(sent);
    else this.#addSent(id, 0);
    if (this.#toAll > 0) this.#cancel ??= this.#schedule();
    this.#repeatAnswer(id);
  }

  unreachable(id: NodeId): void {
    const sent = this.#sent.get(id);
    // Relays may bring events to a node to which this one knows no route.
    if (this.#isDirect && sent && sent.endedAt < 0) sent.endedAt = this.#toAll;
  }

  left(id: NodeId, incarnation: number, reason: LeaveReason): void {
    if (reason === "failed") return;
    this.#endAsking(id);
    this.#endAnswering(id);
    const { isSameRun } = this.#options;
    const sent = this.#sent.get(id);
    // There may already be a link to the next run.
    if (this.#isDirect) {
      if (!sent || !isSameRun(sent.incarnation, incarnation)) return;
    }
    this.#settle();
    if (reason === "restarted") return void this.#addSent(id, 0);
    this.#sent.delete(id);
    this.#received.delete(id);
    this.#forgetSource();
  }

  #addSent(id: NodeId, incarnation: number): Sent {
    const sent = {
      incarnation,
      count: 0,
      before: this.#toAll,
      endedAt: -1,
      lost: 0,
      by: -1,
      reported: NaN,
      repeats: 0,
    };
    setBounded(this.#sent, id, sent, MAX_NODES);
    return sent;
  }

  /** There is a route again. Events on the last one may have been lost. */
  #resume(sent: Sent): void {
    if (sent.endedAt >= 0) sent.before += this.#toAll - sent.endedAt;
    sent.endedAt = -1;
    const hasSent = sent.count + this.#toAll > sent.before;
    if (Number.isNaN(sent.reported) && !hasSent) return;
    sent.repeats = this.#isDirect ? 1 : REPEATS;
    this.#cancel ??= this.#schedule();
  }

  /** Adds the events for the last recipients to their numbers. */
  #settle(): void {
    if (this.#count === 0) return;
    for (const id of this.#to) {
      const sent = this.#sent.get(id);
      if (sent) sent.count += this.#count;
    }
    this.#count = 0;
  }

  #schedule(): () => void {
    return sharedTimers(this.#options.clock).after(INTERVAL, () => {
      this.#cancel = null;
      this.#settle();
      if (this.#reportAll()) this.#cancel ??= this.#schedule();
    });
  }

  /** Sends the reports that are due. Returns true if more will be. */
  #reportAll(): boolean {
    if (this.#options.isGuest()) return false;
    const hasNews = this.#toAll !== this.#reportedToAll;
    let isOpen = false;
    let reports = 0;
    for (const [id, sent] of this.#sent) {
      const { count, before, endedAt, reported, repeats } = sent;
      const isNew = Number.isNaN(reported)
        ? count + this.#toAll > before
        : count - before !== reported;
      const isDue = isNew || repeats > 0 || this.#isDirect && hasNews;
      if (!isDue || endedAt >= 0) continue;
      if (isNew && !this.#isDirect) sent.repeats = REPEATS;
      const isSent = ++reports <= MAX_REPORTS && this.#report(id, sent);
      if (!isSent || sent.repeats > 0) isOpen = true;
    }
    if (this.#isDirect) {
      this.#reportedToAll = this.#toAll;
      return isOpen;
    }
    if (hasNews) this.#repeats = REPEATS;
    if (this.#repeats === 0) return isOpen;
    this.#reportToAll();
    return true;
  }

  #reportTo(id: NodeId): void {
    this.#settle();
    this.#report(id, this.#sent.get(id) ?? this.#addSent(id, 0));
  }

  #report(id: NodeId, sent: Sent): boolean {
    const { incarnationOf, isSameRun, report } = this.#options;
    const incarnation = incarnationOf(id);
    if (incarnation === 0) return false;
    if (sent.incarnation === 0) sent.incarnation = incarnation;
    else if (!isSameRun(sent.incarnation, incarnation)) {
      this.#addSent(id, incarnation);
      return true;
    }
    const toYou = sent.count - sent.before;
    const run = this.#run;
    const message = writeSent({ run, toAll: this.#toAll, toYou, incarnation });
    if (!report([id], message)) return false;
    sent.reported = toYou;
    if (sent.repeats > 0) sent.repeats--;
    return true;
  }

  #reportToAll(): void {
    const run = this.#run;
    const toAll = this.#toAll;
    const message = writeSent({ run, toAll, toYou: 0, incarnation: 0 });
    if (!this.#options.report("all", message)) return;
    this.#reportedToAll = toAll;
    this.#repeats--;
  }

  // -- The receiver --

  /** Counts events that have arrived. */
  arrived(from: NodeId, count: number): void {
    if (from !== this.#from) {
      this.#source = this.#received.get(from);
      if (!this.#source && !this.#isDirect) this.#addReceived(from, 0);
      this.#source = this.#received.get(from);
      this.#from = from;
    }
    if (this.#source !== undefined) this.#source.arrived += count;
  }

  /** Counts events whose sender says at once that it dropped them. */
  announced(from: NodeId, count: number): void {
    const received = this.#received.get(from);
    if (received) received.missing += count;
  }

  /**
   * Handles packets that were lost on their way. They may have several events, or none, so their
   * sender is asked. Only if it never answers, the packets are counted.
   */
  lostPackets(from: NodeId, count: number): void {
    if (this.#closed) return;
    const asked = this.#asked.get(from);
    if (asked) {
      asked.count += count;
      return;
    }
    const lost = { count, asks: 0, cancel: (): void => {} };
    setBounded(this.#asked, from, lost, MAX_NODES);
    this.#ask(from, lost);
  }

  #ask(from: NodeId, lost: LostPackets): void {
    if (this.#asked.get(from) !== lost) return;
    if (lost.asks === ASKS) {
      this.#asked.delete(from);
      const isReporting = (this.#received.get(from)?.run ?? -1) >= 0;
      if (!isReporting) this.#options.missed(from, lost.count, "packets");
      return;
    }
    const pause = INTERVAL * 2 ** lost.asks;
    lost.cancel = this.#options.clock.after(
      pause,
      () => this.#ask(from, lost),
    );
    if (this.#options.answer(from, writeAsk())) lost.asks++;
  }

  #endAsking(id: NodeId): void {
    this.#asked.get(id)?.cancel();
    this.#asked.delete(id);
  }

  /**
   * Handles a message of another node.
   *
   * @throws {SyntaxError} If it is malformed.
   */
  receive(from: NodeId, payload: Uint8Array): void {
    if (this.#options.isGuest()) return;
    const message = readLossMessage(payload);
    if (message.type === "sent") this.#compare(from, message);
    else if (message.type === "ask") this.#reportTo(from);
    else if (message.run === this.#run) {
      this.#learn(from, message.by, message.missing);
    }
  }

  #addReceived(id: NodeId, incarnation: number): void {
    const received = { incarnation, run: -1, toMe: 0, arrived: 0, missing: 0 };
    setBounded(this.#received, id, received, MAX_NODES);
    this.#forgetSource();
  }

  #forgetSource(): void {
    this.#from = "";
    this.#source = undefined;
  }

  #compare(
    from: NodeId,
    { run, toAll, toYou, incarnation }: SentMessage,
  ): void {
    const isForMe = incarnation !== 0;
    const { incarnationOf, isSameRun, missed } = this.#options;
    if (isForMe && !isSameRun(incarnation, incarnationOf(this.#options.id))) {
      return;
    }
    if (!this.#isDirect && !this.#received.has(from)) {
      this.#addReceived(from, 0);
    }
    const received = this.#received.get(from);
    // Without relays, guests have no entry, since they may send only a part of their events.
    if (received === undefined) return;
    if (received.run !== run) {
      if (!isForMe) return;
      // After a restart of the sender, it is unknown which run the last events came from.
      if (received.run >= 0) received.arrived = toAll + toYou;
      if (received.run >= 0) received.missing = 0;
      received.run = run;
    }
    if (isForMe) this.#endAsking(from);
    if (isForMe) received.toMe = toYou;
    const news = toAll + received.toMe - received.arrived - received.missing;
    if (news > 0) {
      received.missing += news;
      missed(from, news, "events");
    } else if (isForMe) {
      // These arrived before the sender knew this node.
      received.arrived += news;
    }
    this.#answer(from, received);
    if (news > 0) this.#repeatAnswer(from);
  }

  #answer(to: NodeId, { run, missing }: Received): void {
    if (missing === 0) return;
    this.#options.answer(to, writeMissing({ run, by: this.#run, missing }));
  }

  #repeatAnswer(to: NodeId, repeats = 0): void {
    this.#endAnswering(to);
    if (this.#isDirect || this.#closed || repeats === ANSWERS) return;
    const received = this.#received.get(to);
    if (!received || received.run < 0 || received.missing === 0) return;
    const cancel = this.#options.clock.after(INTERVAL * 2 ** repeats, () => {
      this.#repeatAnswer(to, repeats + 1);
      this.#answer(to, received);
    });
    this.#answering.set(to, cancel);
  }

  #endAnswering(id: NodeId): void {
    this.#answering.get(id)?.();
    this.#answering.delete(id);
  }

  /** Counts the events that another node misses. */
  #learn(from: NodeId, by: number, missing: number): void {
    this.#settle();
    const sent = this.#sent.get(from);
    if (!sent || missing > sent.count + this.#toAll - sent.before) return;
    if (sent.by !== by && sent.by >= 0) sent.lost = 0;
    sent.by = by;
    if (missing <= sent.lost) return;
    this.#options.counts.dropped += missing - sent.lost;
    sent.lost = missing;
  }
}
