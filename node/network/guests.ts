/**
 * Keeps guests within their rights.
 *
 * Only the node at the other end of a guest's link knows that it is a guest. So that node
 * filters all that the guest sends and receives. If the router sends straight to each node, a
 * packet is a payload. If it relays, the payload is the end of a packet that the router reads.
 * It also marks the names that the guest announces, so that nodes behind relays recognize it.
 *
 * A guest must not relay, either. Its neighbour sends it a `welcome`, and from then on the
 * guest sends that neighbour only its own packets.
 */
import type { Rights } from "@devts/protocol";
import type {
  FilteringMembership,
  InspectedPacket,
  InspectingRouter,
  Lane,
  Membership,
  NodeId,
  Router,
} from "@devts/routing";
import type { DeliveryService } from "../deliveries/delivery_service.ts";
import type { DeliveryId } from "../wire/delivery_messages.ts";
import { Frame } from "../wire/framer.ts";
import {
  readFromHost,
  type Refusal,
  writeRefusal,
  writeWelcome,
} from "../wire/guest_messages.ts";
import { markAsGuest } from "../wire/interest_messages.ts";
import {
  readMembership,
  writeMembership,
} from "../wire/membership_messages.ts";
import type { NodeContext } from "../context.ts";
import type { Link } from "./link.ts";
import type { Links } from "./links.ts";
import type { Replies } from "../events/replies.ts";
import {
  type Filtered,
  filterForGuest,
  filterFromGuest,
  hintFor,
} from "./rights.ts";
import { isDirect, isInspecting, isSifting } from "./router_features.ts";
import type { Streams } from "../streams/streams.ts";
import {
  PAYLOAD_GUEST,
  PAYLOAD_INTEREST,
  PAYLOAD_MEMBERSHIP,
} from "../wire/payload_kinds.ts";

const NO_RIGHT = "it is a guest without a right to it";
const NOTHING = new Uint8Array(0);

/** Options of {@linkcode GuestFilter}. */
export interface GuestFilterOptions {
  readonly context: NodeContext;
  readonly router: Router;
  readonly membership: Membership;
  readonly replies: Replies;
  readonly deliveries: DeliveryService;
  readonly streams: Streams;
  readonly links: Links;
}

/** A router with relays whose packets can be read, and a membership that can be filtered. */
interface Relaying {
  readonly router: InspectingRouter;
  readonly membership: FilteringMembership;
}

/** Filters messages from and to the guests of this node. */
export class GuestFilter {
  readonly #options: GuestFilterOptions;
  readonly #context: NodeContext;
  readonly #isDirect: boolean;
  /** `null` if the router has no relays, or cannot read its packets. */
  readonly #relaying: Relaying | null;
  /** Neighbours that treat this node as a guest. */
  readonly #hosts = new Set<NodeId>();
  /** `true` once a neighbour has treated this node as a guest, with any router. It stays so between two links. */
  wasWelcomed = false;

  constructor(options: GuestFilterOptions) {
    const { router, membership } = options;
    this.#options = options;
    this.#context = options.context;
    this.#isDirect = isDirect(router);
    this.#relaying = isInspecting(router) && isSifting(membership)
      ? { router, membership }
      : null;
  }

  /** `true` if this node can check what guests send, so that it accepts them. */
  get canFilter(): boolean {
    return this.#isDirect || this.#relaying !== null;
  }

  /** `true` if a neighbour treats this node as a guest. */
  get isGuest(): boolean {
    return this.#hosts.size > 0;
  }

  /** Sends a guest the part of a packet that it may handle. Returns false if none was sent. */
  send(link: Link, rights: Rights, packet: Uint8Array, lane: Lane): boolean {
    if (!this.#isDirect) return this.#relayTo(link, rights, packet, lane);
    const { payloads, ...dropped } = filterForGuest(packet, rights);
    const isReported = this.#reportNotSent(link.peer.id, rights, dropped);
    let isSent = payloads.length > 0 || isReported;
    for (const payload of payloads) {
      if (!this.#sendTo(link, payload, lane, 1)) isSent = false;
    }
    return isSent;
  }

  /**
   * Returns the permitted part of a message of a guest. The rest is dropped, counted and
   * logged, and its requests fail.
   *
   * @throws {SyntaxError} If the message is malformed.
   */
  filter(
    id: NodeId,
    rights: Rights,
    message: Uint8Array,
    lane: Lane,
  ): readonly Uint8Array[] {
    const packet = message.slice(this.#context.protocol.headerSize);
    const permitted = this.#isDirect
      ? this.#filterFrom(id, rights, packet, this.#context.id)
      : this.#relayFrom(id, rights, packet);
    return permitted.map((rest) => this.#message(rest, lane));
  }

  // -- Hosts and guests --

  /** Sends a new guest the `welcome`. */
  welcome(id: NodeId): void {
    this.#sendControl(id, writeWelcome());
  }

  /**
   * Handles a message that a neighbour sent to this node as its guest.
   *
   * @throws {SyntaxError} If the message is malformed.
   */
  receive(from: NodeId, payload: Uint8Array): void {
    const { keyId, rights } = this.#options.links.get(from)?.proven ?? {};
    // Both ends of the link have proved that they know the secret of the cluster.
    if (keyId !== undefined) return;
    const message = readFromHost(payload);
    if (message === "welcome" && !rights) this.wasWelcomed = true;
    if (this.#relaying === null) return;
    if (message === "welcome") this.#hosts.add(from);
    else if (message !== null && this.#hosts.has(from)) this.#refused(message);
  }

  /** The link to a node has ended. */
  ended(id: NodeId): void {
    this.#hosts.delete(id);
  }

  /** Returns true if a packet may be sent to a neighbour: as a guest, this node must not relay. */
  maySend(to: NodeId, packet: Uint8Array): boolean {
    if (this.#hosts.size === 0 || !this.#hosts.has(to)) return true;
    const { id } = this.#context;
    const read = this.#relaying?.router.inspect(id, packet);
    return read?.origin === id && read.own !== null;
  }

  #refused({ to, why, requests, deliveries, stream }: Refusal): void {
    const { replies, streams } = this.#options;
    for (const request of requests) {
      replies.forbidden(to, request, why, "sender");
    }
    this.#options.deliveries.refused(to, deliveries, why);
    if (stream !== null) streams.forbade(to, stream, why);
  }

  #sendControl(id: NodeId, payload: Uint8Array): void {
    try {
      this.#options.router.send([id], payload, "control");
    } catch {
      // The route was lost. The guest gets a new `welcome` with its next link.
    }
  }

  // -- Routers with relays --

  /** Sends a packet to a guest, unless the guest would have to relay it. */
  #relayTo(
    link: Link,
    rights: Rights,
    packet: Uint8Array,
    lane: Lane,
  ): boolean {
    const { id } = link.peer;
    const read = this.#relaying?.router.inspect(this.#context.id, packet);
    if (!read) return false;
    const { origin, to, payload } = read;
    if (payload === null || origin === id) {
      return this.#sendTo(link, packet, lane, 0);
    }
    if (to !== null && to !== id) return false;
    if (payload[0] === PAYLOAD_GUEST) {
      return this.#sendTo(link, packet, lane, 0);
    }
    const permitted = this.#filterTo(id, rights, read);
    if (permitted === null) return false;
    return this.#sendTo(link, withPayload(packet, payload, permitted), lane, 0);
  }

  /** Returns the part of a payload that a guest may receive, or `null` if it gets no packet. */
  #filterTo(
    id: NodeId,
    rights: Rights,
    { origin, to, payload }: InspectedPacket,
  ): Uint8Array | null {
    let permitted: Filtered;
    try {
      permitted = filterForGuest(payload ?? NOTHING, rights);
    } catch {
      return null; // The neighbour may only have relayed the malformed payload.
    }
    const isOwn = origin === this.#context.id;
    const isReported = isOwn && this.#reportNotSent(id, rights, permitted);
    if (!isOwn) this.#context.counts.forbidden += permitted.dropped;
    const rest = onlyOne(permitted);
    // An empty payload keeps the sequence of broadcasts complete.
    return rest.length > 0 || to === null || isReported ? rest : null;
  }

  /** Filters the packets of a guest, and drops those that it relays. */
  #relayFrom(
    id: NodeId,
    rights: Rights,
    packet: Uint8Array,
  ): readonly Uint8Array[] {
    const { counts, diagnostics } = this.#context;
    const read = this.#relaying?.router.inspect(id, packet) ?? null;
    if (read === null || read.origin !== id || read.own === null) {
      // Until the `welcome` arrives, a guest with other links sends their routes too.
      if (read?.origin === id && read.payload === null) return [];
      counts.forbidden++;
      const why = fault(id, read);
      diagnostics.warnSometimes(`dropped a packet of guest "${id}": ${why}`, {
        peer: id,
        reason: why,
      });
      return [];
    }
    const { own, to, payload } = read;
    if (payload === null) return [own];
    if (payload[0] === PAYLOAD_MEMBERSHIP) {
      return [
        withPayload(packet, payload, this.#filterMembership(id, payload)),
      ];
    }
    const [rest = NOTHING, ...more] = this.#filterFrom(id, rights, payload, to);
    // Only a guest that ignores the size limit of batches sends this much.
    if (more.length > 0) counts.forbidden++;
    return [withPayload(packet, payload, more.length > 0 ? NOTHING : rest)];
  }

  /** Removes news about other nodes: those behind relays cannot know that a guest sent it. */
  #filterMembership(id: NodeId, payload: Uint8Array): Uint8Array {
    const message = readMembership(payload);
    const permitted = this.#relaying?.membership.sift(id, message) ?? null;
    return permitted === null ? NOTHING : writeMembership(permitted);
  }

  // -- Rights --

  /** Returns the permitted part of a payload. `to` is `null` for a broadcast. */
  #filterFrom(
    id: NodeId,
    rights: Rights,
    payload: Uint8Array,
    to: NodeId | null,
  ): readonly Uint8Array[] {
    const permitted = filterFromGuest(payload, rights);
    const isInterest = payload[0] === PAYLOAD_INTEREST;
    const payloads = isInterest
      ? permitted.payloads.map(markAsGuest)
      : permitted.payloads;
    if (permitted.dropped === 0) return payloads;
    const { counts, diagnostics } = this.#context;
    counts.forbidden += permitted.dropped;
    const { name } = permitted;
    const names = isInterest ? rights.handle : rights.emit;
    const what = name === "" ? "that" : `"${name}"${hintFor(names, name)}`;
    const why = `guest "${id}" has no right to ${what}`;
    diagnostics.warnSometimes(`dropped a message: ${why}`, {
      peer: id,
      event: name,
      reason: why,
    });
    if (to === this.#context.id) this.#answer(id, permitted, why);
    else if (to !== null) this.#answerFor(to, id, permitted, why);
    return payloads;
  }

  #answer(id: NodeId, permitted: Filtered, why: string): void {
    const { replies, streams } = this.#options;
    for (const request of permitted.requests) {
      replies.refuse(id, request, "forbidden", why);
    }
    this.#options.deliveries.forbade(id, permitted.deliveries, why);
    if (permitted.stream !== null) streams.forbid(id, permitted.stream, why);
  }

  /** Answers for another node, which never receives the dropped requests. */
  #answerFor(
    to: NodeId,
    id: NodeId,
    { requests, deliveries, stream }: Filtered,
    why: string,
  ): void {
    if (requests.length + deliveries.length === 0 && stream === null) return;
    const sequences = sequencesOf(deliveries);
    this.#sendControl(
      id,
      writeRefusal({ to, why, requests, deliveries: sequences, stream }),
    );
  }

  /** Reports messages that a guest may not receive. Returns true if a stream was among them. */
  #reportNotSent(
    id: NodeId,
    { handle }: Rights,
    { dropped, name, requests, deliveries, stream }: Omit<Filtered, "payloads">,
  ): boolean {
    const { clock, counts, diagnostics } = this.#context;
    const { replies, streams } = this.#options;
    counts.forbidden += dropped;
    const hint = dropped === 0 ? "" : hintFor(handle, name);
    if (hint !== "") {
      diagnostics.warnSometimes(`guest "${id}" is not sent "${name}"${hint}`, {
        peer: id,
        event: name,
      });
    }
    for (const request of requests) {
      replies.forbidden(id, request, NO_RIGHT, "receiver");
    }
    this.#options.deliveries.refused(id, sequencesOf(deliveries), NO_RIGHT);
    if (stream === null) return false;
    clock.soon(() => streams.forbade(id, stream, "guests have no right to it"));
    return true;
  }

  // -- Messages --

  #sendTo(link: Link, packet: Uint8Array, lane: Lane, events: number): boolean {
    const frame = Frame.of(this.#message(packet, lane));
    return frame.length <= link.maxMessage && link.send(frame, lane, events);
  }

  #message(packet: Uint8Array, lane: Lane): Uint8Array {
    const { protocol } = this.#context;
    const message = new Uint8Array(protocol.headerSize + packet.length);
    protocol.writeHeader(lane, message);
    message.set(packet, protocol.headerSize);
    return message;
  }
}

/** Returns the only payload, or an empty one if there are none or several. */
function onlyOne({ payloads }: Filtered): Uint8Array {
  const [only = NOTHING, ...more] = payloads;
  return more.length > 0 ? NOTHING : only;
}

/** Returns a packet with another payload at its end. */
function withPayload(
  packet: Uint8Array,
  payload: Uint8Array,
  rest: Uint8Array,
): Uint8Array {
  if (rest === payload) return packet;
  const head = packet.length - payload.length;
  const whole = new Uint8Array(head + rest.length);
  whole.set(packet.subarray(0, head));
  whole.set(rest, head);
  return whole;
}

function sequencesOf(ids: readonly DeliveryId[]): readonly number[] {
  return ids.map(({ sequence }) => sequence);
}

function fault(id: NodeId, read: InspectedPacket | null): string {
  if (read === null) return "the router cannot read it";
  return read.origin === id
    ? "it contains routes of other nodes"
    : `it is from node "${read.origin}"`;
}
