/**
 * Callbacks of the router. It calls `send` to send a packet over the link to a neighbour, and
 * `deliver` for each payload that has arrived. `deliver` passes the payload to the service for its
 * kind, which is the first byte.
 */
import type { Lane, Membership, NodeId, Router } from "@devts/routing";
import type { NodeContext } from "../context.ts";
import type { DeliveryService } from "../deliveries/delivery_service.ts";
import { reasonOf } from "../errors.ts";
import { deliveriesIn, isChosenByNetwork, requestsIn } from "../wire/batch.ts";
import { isLossMessage } from "../wire/loss_messages.ts";
import type { DeadLetters } from "../events/dead_letters.ts";
import type { Dispatcher } from "../events/dispatcher.ts";
import type { LossDetector } from "../events/loss_detector.ts";
import type { Requests } from "../events/requests.ts";
import type { Interest } from "../interest/interest.ts";
import type { Streams } from "../streams/streams.ts";
import type { PeerHistory } from "./peer_history.ts";
import type { Bootstrap } from "./bootstrap.ts";
import type { Framer } from "../wire/framer.ts";
import { readMembership } from "../wire/membership_messages.ts";
import type { GuestFilter } from "./guests.ts";
import type { Links } from "./links.ts";
import type { Members } from "./members.ts";
import { isDirect, isQueueing } from "./router_features.ts";
import {
  PAYLOAD_EVENTS,
  PAYLOAD_GUEST,
  PAYLOAD_INTEREST,
  PAYLOAD_MEMBERSHIP,
  PAYLOAD_STREAMS,
} from "../wire/payload_kinds.ts";

/** The services that handle payloads, and their losses. */
export interface RouterServices {
  readonly dispatcher: Dispatcher;
  readonly streams: Streams;
  readonly interest: Interest;
  readonly requests: Requests;
  readonly deliveries: DeliveryService;
  readonly deadLetters: DeadLetters;
  readonly losses: LossDetector;
  /** `true` if the only handlers are those of the features of devts. */
  handlesOnlyBuiltIn(): boolean;
}

/** Options of {@linkcode RouterCallbacks}. */
export interface RouterCallbacksOptions {
  readonly context: NodeContext;
  /** `true` if each member has its own key, which proves its id. */
  readonly exact: boolean;
  readonly router: Router;
  readonly membership: Membership;
  readonly links: Links;
  readonly framer: Framer;
  readonly guests: GuestFilter;
  readonly members: Members;
  readonly bootstrap: Bootstrap;
  readonly history: PeerHistory;
  readonly services: RouterServices;
}

/** Connects the router of a node with its links and services. */
export class RouterCallbacks {
  readonly #options: RouterCallbacksOptions;
  readonly #context: NodeContext;
  // Every event needs these, so they are fields.
  readonly #isDirect: boolean;
  readonly #membership: Membership;
  readonly #links: Links;
  readonly #framer: Framer;
  readonly #guests: GuestFilter;
  readonly #dispatcher: Dispatcher;
  readonly #streams: Streams;
  readonly #losses: LossDetector;
  /** `true` if the network of the router chooses members of groups. */
  readonly #isQueueing: boolean;
  /** The neighbour that sent the packet which the router is handling. */
  #source: NodeId | null = null;
  /** `true` if that packet is in a read buffer, which will be overwritten. */
  #isLent = false;
  /** The error of that packet. */
  #violation: unknown = null;
  #lastSender: NodeId = "";
  #closed = false;

  constructor(options: RouterCallbacksOptions) {
    const { dispatcher, streams, losses } = options.services;
    this.#options = options;
    this.#context = options.context;
    this.#isDirect = isDirect(options.router);
    this.#isQueueing = isQueueing(options.router);
    this.#membership = options.membership;
    this.#links = options.links;
    this.#framer = options.framer;
    this.#guests = options.guests;
    this.#dispatcher = dispatcher;
    this.#streams = streams;
    this.#losses = losses;
  }

  /** The node whose events were handled last. */
  get lastSender(): NodeId {
    return this.#lastSender;
  }

  /** Call this before the router handles a packet of a neighbour. */
  begin(source: NodeId, isLent: boolean): void {
    this.#source = this.#lastSender = source;
    this.#isLent = isLent;
  }

  /**
   * Call this after the router has handled the packet.
   *
   * @throws The error of a malformed payload of the neighbour.
   */
  end(): void {
    this.#source = null;
    this.#isLent = false;
    if (this.#violation === null) return;
    const violation = this.#violation;
    this.#violation = null;
    throw violation;
  }

  /** Sends a packet to a neighbour. Returns false if it has no link or no room. */
  send(id: NodeId, packet: Uint8Array, lane: Lane): boolean {
    const link = this.#links.get(id);
    if (!link) return false;
    const { rights } = link.proven;
    if (rights) return this.#guests.send(link, rights, packet, lane);
    if (!this.#isDirect && !this.#guests.maySend(id, packet)) return true;
    const frame = this.#framer.frame(packet, lane);
    const { events } = frame;
    if (frame.length > link.maxMessage) {
      const { counts, diagnostics } = this.#context;
      counts.undelivered += Math.max(1, events);
      diagnostics.warnSometimes(
        `a message of ${frame.length} bytes to node "${id}" was lost: it takes at most ${link.maxMessage}`,
        { peer: id, bytes: frame.length },
      );
    } else if (link.send(frame, lane, events)) return true;
    // Packets of a router with relays may arrive on another route.
    if (events > 0) this.#losses.lost(id, events);
    return false;
  }

  /** Passes a payload for this node to the service for its kind. Ignores unknown kinds. */
  deliver(from: NodeId, payload: Uint8Array): void {
    const kind = payload[0];
    if (kind === PAYLOAD_MEMBERSHIP) {
      this.#membership.receive(from, readMembership(payload));
      this.#options.members.reached(from);
      return this.#options.bootstrap.informed(from);
    }
    if (!this.#isPlausible(from) || this.#closed) return;
    if (kind === PAYLOAD_EVENTS || kind === PAYLOAD_STREAMS) {
      this.#lastSender = from;
    }
    try {
      if (kind === PAYLOAD_EVENTS) this.#takeEvents(from, payload);
      else if (kind === PAYLOAD_STREAMS) {
        this.#streams.take(from, payload, this.#isLent);
      } else if (kind === PAYLOAD_INTEREST) {
        this.#receiveInterest(from, payload);
      } else if (kind === PAYLOAD_GUEST && from === this.#source) {
        this.#guests.receive(from, payload);
      }
    } catch (error) {
      this.#reportMalformed(from, error);
    }
  }

  /** Handles a payload that this node sent to itself. */
  deliverOwn(payload: Uint8Array): void {
    this.deliver(this.#context.id, payload);
    if (this.#violation === null) return;
    const error = this.#violation;
    this.#violation = null;
    const message = `an event to itself was lost: ${reasonOf(error)}`;
    this.#context.diagnostics.fault("handler", error, message);
  }

  /** Handles a packet that another node could not forward. `head` is the start of its payload. */
  undelivered(
    to: NodeId,
    head: Uint8Array,
    lastHop: NodeId,
    reason: string,
  ): void {
    const { counts, diagnostics } = this.#context;
    counts.undelivered++;
    const why = `node "${lastHop}" could not forward it: ${reason}`;
    this.#options.history.failed(to, `a packet was lost: ${why}`);
    diagnostics.debug(`a packet to node "${to}" was lost: ${why}`, {
      peer: to,
      reason,
    });
    if (head[0] !== PAYLOAD_EVENTS) return;
    const { deadLetters, deliveries, requests } = this.#options.services;
    deadLetters.lost(head, to, why);
    if (deliveries.size > 0) deliveries.lost(to, deliveriesIn(head));
    if (requests.size > 0) requests.rejectLost(requestsIn(head), why, to);
  }

  /** Reports lost events of a node. */
  missed(from: NodeId, missed: number, line: string): void {
    const { counts, diagnostics } = this.#context;
    counts.missed = Math.min(Number.MAX_SAFE_INTEGER, counts.missed + missed);
    // Features repeat what they have lost.
    if (this.#options.services.handlesOnlyBuiltIn()) diagnostics.debug(line);
    else diagnostics.warnSometimes(line);
    diagnostics.fire("missed", { from, missed });
  }

  /** From now on, only messages of the membership are handled. */
  close(): void {
    this.#closed = true;
  }

  #takeEvents(from: NodeId, payload: Uint8Array): void {
    const count = this.#dispatcher.take(from, payload);
    // The sender does not know which node gets an event if the network chooses it.
    if (this.#isQueueing && isChosenByNetwork(payload)) return;
    this.#losses.arrived(from, count);
  }

  /** Passes on the names that a node handles, unless its route was lost meanwhile. */
  #receiveInterest(from: NodeId, payload: Uint8Array): void {
    const { router, services } = this.#options;
    if (!router.nodes.has(from)) return;
    if (isLossMessage(payload)) this.#losses.receive(from, payload);
    else services.interest.receive(from, payload);
  }

  /** If ids are proved by keys, drops relayed payloads whose sender is no member. */
  #isPlausible(from: NodeId): boolean {
    const source = this.#source;
    if (source === null || from === source || !this.#options.exact) {
      return true;
    }
    if (this.#membership.members.has(from)) return true;
    this.#context.counts.forbidden++;
    this.#context.diagnostics.warnSometimes(
      `dropped a message that node "${source}" relayed: it is from "${from}", which is no member`,
    );
    return false;
  }

  /** Ends the link for a malformed payload, unless the neighbour only relayed it. */
  #reportMalformed(from: NodeId, error: unknown): void {
    if (from === this.#source || from === this.#context.id) {
      this.#violation = error;
      return;
    }
    this.#context.counts.violations++;
    const message = `an event of node "${from}" was lost: ${reasonOf(error)}`;
    this.#context.diagnostics.fault("link", error, message);
  }
}
