import { Writer } from "../common/bytes.ts";
import {
  ACK,
  type EncodedUpdate,
  GOSSIP,
  MAX_MESSAGE,
  type MayTell,
  PING,
  PING_REQ,
  PING_REQ_ACK,
  SYNC,
  SYNC_REQ,
  VERSION,
} from "./swim_wire.ts";
import { retransmitLimit } from "./formulas.ts";
import type { GossipQueue } from "./gossip_queue.ts";
import { digestOf, type MemberList } from "./member_list.ts";
import type { MembershipContext, NodeId } from "../types.ts";

/**
 * Flag of `PING` and `ACK`: the member list has not changed lately, and no update is
 * waiting.
 */
export const SETTLED = 1;
/** Time without a change, in ms, after which two member lists should be equal. */
export const SETTLING_TIME = 1_000;
/** Flag of `SYNC`: the recipient answers with its own member list. */
export const WANTED = 1;

/** Length of the fields in front of the updates of `SYNC`, in bytes. */
const SYNC_HEAD = 11;

/** The state of a member list, which pings and their answers carry. */
interface SyncState {
  readonly flags: number;
  readonly digest: number;
}

export interface SwimSenderCounters {
  /** Messages that could not be sent. */
  unsent: number;
}

/** Writes and sends messages, with updates from the gossip queue. */
export class SwimSender {
  readonly #context: MembershipContext;
  readonly #memberList: MemberList;
  readonly #gossip: GossipQueue;
  readonly #mayTell: MayTell;
  readonly #writer = new Writer();
  readonly #counters: SwimSenderCounters;
  #ownDigest = { incarnation: -1, digest: 0 };

  constructor(
    context: MembershipContext,
    memberList: MemberList,
    gossip: GossipQueue,
    counters: SwimSenderCounters,
  ) {
    this.#context = context;
    this.#counters = counters;
    this.#memberList = memberList;
    this.#gossip = gossip;
    this.#mayTell = (to, address, of) =>
      context.mayTell(to, address) &&
      (of === to || of === context.self.id ||
        (context.mayPass?.(of, address) ?? true));
  }

  /** The state of this node's member list, for pings and their answers. */
  get state(): SyncState {
    const { self, clock } = this.#context;
    if (this.#ownDigest.incarnation !== self.incarnation) {
      const { incarnation } = self;
      this.#ownDigest = { incarnation, digest: digestOf(self) };
    }
    const isSettled = this.#gossip.size === 0 &&
      clock.now() >= this.#memberList.changedAt + SETTLING_TIME;
    return {
      flags: isSettled ? SETTLED : 0,
      digest: this.#memberList.digest ^ this.#ownDigest.digest,
    };
  }

  /**
   * Sends `PING`. `known` is the incarnation under which the recipient is known, or 0
   * to request its record.
   */
  ping(to: NodeId, known: number, first: EncodedUpdate | null): boolean {
    const { state } = this;
    this.#start(PING).u8(state.flags).u53(known).u32(state.digest >>> 0);
    return this.#sendWithUpdates(to, first);
  }

  ack(to: NodeId, first: EncodedUpdate | null): boolean {
    const { state } = this;
    this.#start(ACK).u8(state.flags).u32(state.digest >>> 0);
    return this.#sendWithUpdates(to, first);
  }

  /** Asks a helper to ping a member, which is known under the incarnation `known`. */
  pingReq(
    helper: NodeId,
    number: number,
    target: NodeId,
    known: number,
  ): boolean {
    this.#start(PING_REQ).u32(number).string(target).u53(known);
    return this.#sendWithUpdates(helper, null);
  }

  pingReqAck(
    to: NodeId,
    number: number,
    outcome: number,
    encoded: EncodedUpdate | null,
  ): void {
    this.#start(PING_REQ_ACK).u32(number).u8(outcome);
    this.#sendWithUpdates(to, encoded);
  }

  /** Sends updates from the gossip queue alone. */
  gossip(to: NodeId): boolean {
    this.#start(GOSSIP);
    return this.#sendWithUpdates(to, null);
  }

  /** Sends these updates, in several messages if necessary. */
  sendUpdates(to: NodeId, updates: readonly EncodedUpdate[]): boolean {
    let isSent = true;
    let length = this.#start(GOSSIP).length;
    for (const encoded of updates) {
      const bytes = encoded.bytesFor(to, this.#mayTell);
      if (length + bytes.length > MAX_MESSAGE) {
        isSent = this.#send(to) && isSent;
        this.#start(GOSSIP);
      }
      length = this.#writer.raw(bytes).length;
    }
    return this.#send(to) && isSent;
  }

  /**
   * Sends a page of the member list: this node, and the members after a position until
   * the page is full.
   */
  sync(to: NodeId, own: EncodedUpdate, after: number, flags: number): boolean {
    const parts: Uint8Array[] = [];
    if (after === 0) parts.push(own.bytesFor(to, this.#mayTell));
    const next = this.#addMembers(parts, to, after);
    const writer = this.#start(SYNC).u8(flags).u53(next);
    for (const bytes of parts) writer.raw(bytes);
    return this.#send(to);
  }

  /** Requests the page after a position. */
  syncReq(to: NodeId, after: number): boolean {
    this.#start(SYNC_REQ).u53(after);
    return this.#send(to);
  }

  /**
   * Adds members to a page. Returns the position after which the next page starts, or
   * 0.
   */
  #addMembers(parts: Uint8Array[], to: NodeId, after: number): number {
    let room = MAX_MESSAGE - SYNC_HEAD;
    for (const bytes of parts) room -= bytes.length;
    let last = after;
    for (
      const { serial, encoded, suspicion, isRouteless } of this.#memberList
        .values()
    ) {
      // Members without a route may be made up, so they are not passed on.
      if (serial <= after || isRouteless) continue;
      const alive = encoded.bytesFor(to, this.#mayTell);
      const suspect = suspicion?.encoded.bytesFor(to, this.#mayTell);
      room -= alive.length + (suspect?.length ?? 0);
      if (room < 0) return last;
      parts.push(alive);
      if (suspect !== undefined) parts.push(suspect);
      last = serial;
    }
    return 0;
  }

  #start(type: number): Writer {
    return this.#writer.u8(VERSION).u8(type);
  }

  #sendWithUpdates(to: NodeId, first: EncodedUpdate | null): boolean {
    if (first !== null) this.#writer.raw(first.bytesFor(to, this.#mayTell));
    this.#gossip.write(this.#writer, to, this.#mayTell);
    if (!this.#send(to)) return false;
    // A suspect has probably not received them.
    if (this.#memberList.get(to)?.suspicion) return true;
    this.#gossip.sent(retransmitLimit(this.#memberList.routed + 1));
    return true;
  }

  #send(to: NodeId): boolean {
    if (this.#context.send(to, this.#writer.take())) return true;
    this.#counters.unsent++;
    return false;
  }
}
