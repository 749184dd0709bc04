/**
 * Informs the other parts of a node when a link opens, stalls or ends: the router first, then the
 * membership and the services.
 */
import type { Address, Connection } from "@devts/transport";
import type { Introduction } from "@devts/protocol";
import type { LinkEvent, Membership, NodeId, Router } from "@devts/routing";
import type { NodeContext } from "../context.ts";
import type { DeliveryService } from "../deliveries/delivery_service.ts";
import { isViolation, reasonOf } from "../errors.ts";
import type { Backpressure } from "../events/backpressure.ts";
import type { DeadLetters } from "../events/dead_letters.ts";
import type { LossDetector } from "../events/loss_detector.ts";
import type { Streams } from "../streams/streams.ts";
import type { PeerHistory } from "./peer_history.ts";
import { type Bootstrap, candidatesOf } from "./bootstrap.ts";
import type { Dialer, DialerOwner } from "./dialer.ts";
import type { GuestFilter } from "./guests.ts";
import type { Ingress } from "./ingress.ts";
import { type Link, UnannouncedEnd } from "./link.ts";
import type { Links, LinksOwner, Rejection } from "./links.ts";
import type { ListenersOwner } from "./listeners.ts";
import type { LocalPeer } from "./local_peer.ts";
import type { Members } from "./members.ts";
import type { Peers } from "./peers.ts";
import type { Transports } from "./transports.ts";

/** Age below which a link that violates the protocol may have another router, in ms. */
const YOUNG = 1_000;

/** The parts of a node that its links concern. */
export interface LinkHandlerParts {
  readonly localPeer: LocalPeer;
  readonly router: Router;
  readonly membership: Membership;
  readonly history: PeerHistory;
  readonly peers: Peers;
  readonly members: Members;
  readonly bootstrap: Bootstrap;
  readonly dialer: Dialer;
  readonly transports: Transports;
  readonly links: Links;
  readonly guests: GuestFilter;
  readonly ingress: Ingress;
  readonly backpressure: Backpressure;
  readonly deadLetters: DeadLetters;
  readonly deliveries: DeliveryService;
  readonly losses: LossDetector;
  readonly streams: Streams;
}

/** Handles the messages and changes of all links. */
export class LinkHandler implements LinksOwner, DialerOwner, ListenersOwner {
  readonly #context: NodeContext;
  // `run` sets these. There is no link before.
  #parts!: LinkHandlerParts;
  #ingress!: Ingress;
  /** Listeners that were reported as out of reach. */
  readonly #hidden = new Set<Address>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Connects the other parts. */
  run(parts: LinkHandlerParts): void {
    this.#parts = parts;
    this.#ingress = parts.ingress;
  }

  // -- Handshakes --

  introduce(connection: Connection): Introduction {
    const { localPeer, router, membership } = this.#parts;
    return {
      ...localPeer.introduction(connection),
      ...router.format !== undefined && { router: router.format },
      ...membership.format !== undefined && { membership: membership.format },
    };
  }

  takesGuests(): boolean {
    return this.#parts.guests.canFilter;
  }

  knownIncarnation(id: NodeId): number | undefined {
    const { membership } = this.#parts;
    return membership.members.get(id)?.incarnation ??
      membership.formerIncarnation?.(id);
  }

  isMember(id: NodeId): boolean {
    return this.#parts.membership.members.has(id);
  }

  outrank(known: number): void {
    const { localPeer, membership } = this.#parts;
    if (localPeer.outrank(known)) membership.update();
  }

  rejected({ address, dialed, reason, expected }: Rejection): void {
    const { counts, diagnostics } = this.#context;
    if (!dialed && !expected) counts.refused++;
    const what = dialed ? "cannot link to" : "refused a connection from";
    const line = `${what} "${address}": ${reason}`;
    const fields = { address, reason };
    // While this node leaves, others may still dial it. A command may end during a dial through the relay, which
    // no stranger can reach.
    const isExpected = expected || this.#context.isClosing() ||
      !dialed && this.#parts.transports.isRelayed(address);
    if (isExpected) diagnostics.debug(line, fields);
    else if (dialed) diagnostics.warnSometimes(line, fields);
    else diagnostics.refused(line, fields);
  }

  refused(reason: unknown): void {
    this.#context.counts.refused++;
    this.#context.diagnostics.refused(
      `refused a connection: ${reasonOf(reason)}`,
      { reason: reasonOf(reason) },
    );
  }

  // -- Addresses --

  listening(addresses: readonly Address[]): void {
    const { localPeer, membership } = this.#parts;
    if (localPeer.setListening(addresses)) membership.update();
  }

  /** A node that listens on all interfaces learns from its links where others can dial it. */
  #learnAddress({ connection, seenAt }: Link): void {
    const { localPeer, membership } = this.#parts;
    const { diagnostics } = this.#context;
    if (localPeer.linked(connection, seenAt)) {
      membership.update();
      const addresses = localPeer.peer.addresses.join(", ");
      diagnostics.info(`other nodes can dial this one at ${addresses}`, {
        address: localPeer.peer.addresses.join(" "),
      });
    }
    const { hidden } = localPeer;
    if (hidden === undefined || this.#hidden.has(hidden.address)) return;
    const { address, remedy } = hidden;
    this.#hidden.add(address);
    diagnostics.warn(`others cannot dial ${address}: ${remedy}`, { address });
  }

  // -- Running links --

  received(
    link: Link,
    message: Uint8Array,
    lent: boolean,
  ): Promise<void> | undefined {
    return this.#ingress.received(link, message, lent);
  }

  congestion(link: Link): void {
    const { backpressure, streams } = this.#parts;
    backpressure.note(link);
    const hasRoom = !link.congested && !link.dropping;
    // A link that has ended is no route any more; `ended` handles that first.
    if (link.open && hasRoom) streams.pump();
  }

  slow(link: Link, slow: boolean): void {
    const { id } = link.peer;
    const { counts, diagnostics } = this.#context;
    if (slow) counts.slowLinks++;
    diagnostics.warnSometimes(
      `the link to node "${id}" ${
        slow ? "is stalled" : "makes progress again"
      }`,
      { peer: id },
    );
    diagnostics.fire("slowLink", { id, slow });
  }

  oversized(link: Link, error: RangeError): void {
    this.#context.counts.undelivered++;
    const message =
      `a message to node "${link.peer.id}" was lost: ${error.message}`;
    this.#context.diagnostics.fault("link", error, message, {
      peer: link.peer.id,
      reason: error.message,
    });
  }

  // -- Changes --

  up(link: Link): void {
    const { peer, connection, proven } = link;
    const parts = this.#parts;
    this.#context.diagnostics.debug(
      `link to "${peer.id}" at ${connection.remote}`,
      { peer: peer.id, address: connection.remote },
    );
    if (link.maxMessage < this.#context.limits.maxMessage) {
      parts.backpressure.addNarrow(link);
    }
    const isGuest = proven.rights !== undefined;
    if (!isGuest) parts.losses.linked(peer);
    parts.history.linked(peer.id);
    this.#changed({ type: "up", peer, ...isGuest && { isLeaf: true } });
    if (isGuest) parts.guests.welcome(peer.id);
    parts.bootstrap.linked(peer.id);
    parts.members.reached(peer.id);
    this.#learnAddress(link);
    parts.dialer.linked(link);
  }

  unreachable(id: NodeId, reason: string, isMisplaced: boolean): void {
    const { bootstrap, history, members, membership } = this.#parts;
    this.#context.diagnostics.debug(`cannot reach "${id}": ${reason}`, {
      peer: id,
      reason,
    });
    history.failed(id, `cannot be dialled: ${reason}`);
    this.#changed({ type: "unreachable", id, reason });
    if (candidatesOf(membership).has(id)) bootstrap.unreachable(id);
    if (!membership.members.has(id)) return;
    bootstrap.unreachable(id);
    members.unreachable(id, reason, isMisplaced);
  }

  ended(link: Link, reason: string, error: unknown): void {
    const { id } = link.peer;
    const parts = this.#parts;
    parts.links.ended(link, error);
    this.#reportUnsent(link, reason);
    parts.ingress.ended(link);
    parts.guests.ended(id);
    parts.backpressure.forget(link);
    this.#logEnd(link, reason, error);
    parts.history.failed(id, `its link ended: ${reason}`);
    if (link.isGivenUp) parts.deliveries.silent(id);
    else if (error !== null) parts.history.closed(id);
    this.#changed({ type: "down", id, reason });
    parts.bootstrap.lost(id);
    // Streams to nodes behind other links may have waited for this one.
    parts.streams.pump();
  }

  /** A router that brings its own links reports them here. */
  routerLinked(event: LinkEvent): void {
    const { members, membership, peers } = this.#parts;
    if (event.type === "up") peers.linked(event.peer.id);
    this.#context.guard(
      `the membership failed on "${event.type}"`,
      () => membership.link(event),
    );
    if (event.type === "up") members.reached(event.peer.id);
    else peers.refresh(whyLost(event));
  }

  /** A fault of the router or the membership must not end a loop that serves a link. */
  #changed(event: LinkEvent): void {
    const { membership, peers, router } = this.#parts;
    this.#context.guard(
      `the router or the membership failed on "${event.type}"`,
      () => {
        router.link(event);
        if (event.type === "up") peers.linked(event.peer.id);
        membership.link(event);
      },
    );
    // Afterwards, as the membership may know a better reason why a node is gone.
    if (event.type !== "up") peers.refresh(whyLost(event));
  }

  /** Reports the events that were still queued. */
  #reportUnsent(link: Link, reason: string): void {
    const { losses, deadLetters } = this.#parts;
    const { headerSize } = this.#context.protocol;
    const { id } = link.peer;
    const why = `the link ended: ${reason}`;
    for (const { events, message } of link.unsent) {
      if (events === 0) continue;
      losses.lost(id, events);
      deadLetters.lost(message.subarray(headerSize), id, why);
    }
    link.unsent = [];
  }

  #logEnd(
    { peer: { id }, since, connection, isConfirmed, isGivenUp }: Link,
    reason: string,
    error: unknown,
  ): void {
    const { clock, counts, diagnostics } = this.#context;
    const fields = { peer: id, reason };
    if (isViolation(error)) {
      counts.violations++;
      const isYoung = clock.now() - since < YOUNG;
      const hint = isYoung ? "; do both nodes have the same router?" : "";
      const message =
        `closed the link to node "${id}", which violated the protocol: ${reason}${hint}`;
      diagnostics.fault("link", error, message, fields);
      return;
    }
    if (error !== null) counts.broken++;
    // A node that closes aborts its handshakes. On the relay, that is an error; on TCP, an unannounced end.
    const isAborted = !isConfirmed && !isGivenUp &&
      this.#parts.transports.isRelayed(connection.remote);
    // Visitors close their pages all the time.
    if (error === null || error instanceof UnannouncedEnd || isAborted) {
      diagnostics.debug(`the link to node "${id}" ended: ${reason}`, fields);
      return;
    }
    diagnostics.warnSometimes(
      `the link to node "${id}" broke: ${reason}`,
      fields,
    );
  }
}

function whyLost({ type, reason }: Exclude<LinkEvent, { type: "up" }>): string {
  return type === "down" ? `the link ended: ${reason}` : reason;
}
