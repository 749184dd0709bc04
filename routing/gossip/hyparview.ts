/**
 * The partial views of HyParView (Leitão, Pereira and Rodrigues, 2007): a few active
 * neighbours, and a passive reserve of other members.
 *
 * - Both nodes must accept a link before they are neighbours. They always accept one that
 *   the program opened. They accept one that was dialled for more neighbours if both have
 *   room, or if one has no other link.
 * - In contrast to the paper, a joining node displaces no neighbour. A node with too many
 *   neighbours closes a link only to a node with which it shares another neighbour, so that
 *   no node is cut off.
 * - Leaves, which relay nothing, do not count as neighbours.
 * - Packets contain ids only. Addresses come from the membership, which knows the nodes
 *   that may learn them.
 */

import { type Reader, Writer } from "../common/bytes.ts";
import { withLinks } from "../common/with_links.ts";
import { Dialer } from "../common/dialer.ts";
import {
  DISCONNECT,
  DISCONNECTED,
  FORWARD_JOIN,
  MAX_ITEMS,
  NEIGHBOR,
  readIds,
  SHUFFLE,
  SHUFFLE_REPLY,
  writeIds,
} from "./packets.ts";
import type { Sender } from "./sender.ts";
import { NodeMap } from "../common/node_map.ts";
import { readId } from "../common/peer_codec.ts";
import type {
  LinkEvent,
  MemberEvent,
  NodeId,
  Peer,
  RouterContext,
} from "../types.ts";

/** Number of neighbours that a node accepts beyond those that it wants. */
const EXTRA_NEIGHBOURS = 1;
/** Number of members in the passive view. */
const PASSIVE_SIZE = 30;
/** Maximum number of members whose addresses are kept. */
const MAX_MEMBERS = 16_384;
/** Number of links that the random walk of a new node takes, … */
const ACTIVE_WALK = 6;
/** … and the number of links left when it is added to a passive view. */
const PASSIVE_WALK = 3;
/** Number of links that a shuffle takes. */
const SHUFFLE_WALK = 6;
/** Numbers of ids of each view in a shuffle. */
const SHUFFLED_ACTIVE = 3;
const SHUFFLED_PASSIVE = 4;
/** Interval between two shuffles, in ms; ± 10 %. */
const SHUFFLE_INTERVAL = 60_000;
/** Time that a node has to accept or reject a link, in ms. */
const REPLY_TIMEOUT = 3000;
/** Minimum time between two attempts to close a surplus link, in ms. */
const TRIM_INTERVAL = 1000;
/**
 * Time until a surplus link is closed, in ms. Meanwhile, new beacons replace the routes
 * over it.
 */
const CLOSE_DELAY = 20_000;

/**
 * Flags that a node sends about a new link: it dialled the other one, it has no other
 * link, it has room.
 */
const DIALLED = 1;
const NO_OTHER = 2;
const ROOM = 4;

/** The events of {@linkcode HyParView}. */
export interface HyParViewOwner {
  /** Handles a new link. */
  linkOpened(id: NodeId): void;
  /** Handles a new neighbour. */
  neighbourUp(id: NodeId): void;
  /** Handles a node that is no neighbour any more. */
  neighbourDown(id: NodeId): void;
  /** Handles a link that has ended. */
  linkEnded(id: NodeId): void;
}

interface LinkState {
  readonly flags: number;
  state: "pending" | "active" | "leaving";
  cancel: () => void;
}

/** Chooses the neighbours of a node. The rules stand at the top of this file. */
export class HyParView {
  readonly active = new Set<NodeId>();
  readonly passive = new Set<NodeId>();
  readonly #context: RouterContext;
  readonly #sender: Sender;
  readonly #owner: HyParViewOwner;
  readonly #self: NodeId;
  readonly #wanted: number;
  readonly #dialer: Dialer;
  readonly #links = new NodeMap<LinkState>();
  readonly #linked = new Set<NodeId>();
  /** Linked nodes that relay nothing. */
  readonly #leaves = new Set<NodeId>();
  readonly #dialled = new Set<NodeId>();
  readonly #refused = new Set<NodeId>();
  readonly #members = new NodeMap<Peer>();
  /** The neighbour that was asked to agree to the end of their link. */
  #disconnecting: NodeId | null = null;
  #cancelShuffle: (() => void) | null = null;
  #cancelTrim: (() => void) | null = null;
  readonly counters = { refused: 0 };

  constructor(
    context: RouterContext,
    links: number,
    sender: Sender,
    owner: HyParViewOwner,
  ) {
    this.#context = context;
    this.#sender = sender;
    this.#owner = owner;
    this.#self = context.self.id;
    this.#wanted = links;
    const dialling = withLinks(context, {
      connect: (peer) => {
        this.#dialled.add(peer.id);
        context.links.connect(peer);
      },
    });
    const linked = this.#linked;
    const leaves = this.#leaves;
    this.#dialer = new Dialer(dialling, links, {
      get size(): number {
        return linked.size - leaves.size;
      },
      has: (id) => linked.has(id),
    });
  }

  /** Returns the neighbours that relay. */
  #relays(): NodeId[] {
    return [...this.active].filter((id) => !this.#leaves.has(id));
  }

  /** Returns true if there is a link to the node. */
  isLinked(id: NodeId): boolean {
    return this.#linked.has(id);
  }

  /** Returns true if the node is a member. */
  isMember(id: NodeId): boolean {
    return this.#members.has(id);
  }

  link(event: LinkEvent): void {
    if (event.type === "up") this.#up(event.peer.id, event.isLeaf === true);
    else {
      this.#dialled.delete(event.id);
      if (event.type === "down") this.#down(event.id);
    }
    const wasRefused = event.type === "down" && this.#refused.delete(event.id);
    // A node that had no room is not dialled again at once.
    this.#dialer.link(wasRefused ? { ...event, type: "unreachable" } : event);
  }

  member(event: MemberEvent): void {
    const { id } = event.member;
    if (event.type === "leave") {
      if (!this.#members.delete(id)) return;
      if (!this.#removePassive(id)) return;
      const other = this.#pick([...this.#members.keys()]);
      if (other !== undefined) this.#addPassive(other);
      return;
    }
    const isKnown = this.#members.has(id);
    if (!isKnown && this.#members.size >= MAX_MEMBERS) return;
    this.#members.set(id, event.member);
    if (this.passive.has(id)) this.#dialer.member(event);
    else if (!isKnown && this.#isSampled()) this.#addPassive(id);
  }

  close(): void {
    this.#cancelShuffle?.();
    this.#cancelTrim?.();
    for (const { cancel } of this.#links.values()) cancel();
    this.#links.clear();
    this.#linked.clear();
    this.active.clear();
    this.passive.clear();
    this.#members.clear();
    this.#dialer.close();
  }

  // -- Links --

  #up(id: NodeId, isLeaf: boolean): void {
    this.#down(id); // it may have been replaced
    this.#refused.delete(id);
    const others = this.#links.size - this.#leaves.size;
    const flags = (this.#dialled.delete(id) ? DIALLED : 0) |
      (others === 0 ? NO_OTHER : 0) |
      (others < this.#wanted + EXTRA_NEIGHBOURS ? ROOM : 0);
    if (isLeaf) this.#leaves.add(id);
    const cancel = this.#context.clock.after(
      REPLY_TIMEOUT,
      () => this.#refuse(id, "it did not say whether it wants a link"),
    );
    this.#links.set(id, { flags, state: "pending", cancel });
    this.#linked.add(id);
    this.#owner.linkOpened(id);
    this.#sender.send(id, new Writer().u8(NEIGHBOR).u8(flags).take());
    this.#cancelShuffle ??= this.#planShuffle();
  }

  #down(id: NodeId): void {
    const link = this.#links.get(id);
    if (link === undefined) return;
    link.cancel();
    this.#links.delete(id);
    this.#linked.delete(id);
    this.#deactivate(id);
    this.#owner.linkEnded(id);
    if (!this.#leaves.delete(id)) this.#addPassive(id);
    if (this.#links.size > 0) return;
    this.#cancelShuffle?.();
    this.#cancelShuffle = null;
  }

  #deactivate(id: NodeId): void {
    if (this.#disconnecting === id) this.#disconnecting = null;
    if (this.active.delete(id)) this.#owner.neighbourDown(id);
  }

  #refuse(id: NodeId, reason: string): void {
    this.counters.refused++;
    this.#refused.add(id);
    this.#context.links.disconnect(id, reason);
  }

  /** Handles a packet of a linked node. Returns false for packets of other kinds. */
  receive(kind: number, from: NodeId, reader: Reader): boolean {
    if (kind === NEIGHBOR) this.#receiveNeighbor(from, reader.u8());
    else if (kind === DISCONNECT) {
      this.#receiveDisconnect(from, readIds(reader, MAX_ITEMS));
    } else if (kind === DISCONNECTED) {
      this.#receiveDisconnected(from, reader.u8() === 1);
    } else if (kind === FORWARD_JOIN) this.#receiveForwardJoin(from, reader);
    else if (kind === SHUFFLE) this.#receiveShuffle(from, reader);
    else if (kind === SHUFFLE_REPLY) this.#receiveShuffleReply(reader);
    else return false;
    return true;
  }

  #receiveNeighbor(from: NodeId, flags: number): void {
    const link = this.#links.get(from);
    if (link === undefined || link.state !== "pending") {
      return this.#sender.count("strange");
    }
    const one = flags | link.flags;
    const isWanted = (one & DIALLED) === 0 || (one & NO_OTHER) !== 0 ||
      (flags & link.flags & ROOM) !== 0;
    if (!isWanted) {
      if ((link.flags & DIALLED) !== 0) this.#refuse(from, "one has no room");
      return;
    }
    link.cancel();
    link.state = "active";
    this.#removePassive(from);
    this.active.add(from);
    this.#owner.neighbourUp(from);
    if (this.#leaves.has(from)) return;
    if ((one & DIALLED) === 0) this.#announceJoin(from);
    if (this.#relays().length > this.#wanted + EXTRA_NEIGHBOURS) {
      this.#cancelTrim ??= this.#planTrim();
    }
  }

  // -- Surplus links --

  #planTrim(): () => void {
    return this.#context.clock.after(TRIM_INTERVAL, () => {
      this.#cancelTrim = null;
      this.#disconnecting = null;
      const relays = this.#relays();
      if (relays.length <= this.#wanted + EXTRA_NEIGHBOURS) return;
      this.#cancelTrim = this.#planTrim();
      const other = this.#pick(relays);
      if (other === undefined) return;
      this.#disconnecting = other;
      const others = this.#sample(relays, MAX_ITEMS, other);
      this.#sender.send(
        other,
        writeIds(new Writer().u8(DISCONNECT), others).take(),
      );
    });
  }

  #receiveDisconnect(from: NodeId, theirs: readonly NodeId[]): void {
    const relays = this.#relays();
    const isAgreed = this.active.has(from) && this.#disconnecting === null &&
      relays.length >= this.#wanted &&
      theirs.some((id) => id !== from && relays.includes(id));
    const packet = new Writer().u8(DISCONNECTED).u8(isAgreed ? 1 : 0).take();
    this.#sender.send(from, packet);
    if (isAgreed) this.#closeLater(from, 2 * CLOSE_DELAY);
  }

  #receiveDisconnected(from: NodeId, isAgreed: boolean): void {
    if (this.#disconnecting !== from) return this.#sender.count("strange");
    this.#disconnecting = null;
    if (isAgreed) this.#closeLater(from, CLOSE_DELAY);
  }

  #closeLater(id: NodeId, delay: number): void {
    const link = this.#links.get(id);
    if (link === undefined) return;
    link.state = "leaving";
    link.cancel = this.#context.clock.after(
      delay,
      () => this.#refuse(id, "it has neighbours enough"),
    );
    this.#deactivate(id);
  }

  // -- Joining nodes and shuffles --

  #announceJoin(id: NodeId): void {
    for (const other of this.#sample(this.#relays(), this.#wanted, id)) {
      this.#sendForwardJoin(other, id, ACTIVE_WALK);
    }
  }

  #sendForwardJoin(to: NodeId, id: NodeId, ttl: number): void {
    this.#sender.send(
      to,
      new Writer().u8(FORWARD_JOIN).u8(ttl).string(id).take(),
    );
  }

  #receiveForwardJoin(from: NodeId, reader: Reader): void {
    const ttl = Math.min(reader.u8(), ACTIVE_WALK);
    const id = readId(reader);
    reader.end();
    const [next] = this.#sample(this.#relays(), 1, from, id);
    if (ttl === PASSIVE_WALK || ttl === 0 || next === undefined) {
      this.#addPassive(id);
    }
    if (ttl > 0 && next !== undefined) this.#sendForwardJoin(next, id, ttl - 1);
  }

  #planShuffle(): () => void {
    const delay = SHUFFLE_INTERVAL * (0.9 + 0.2 * this.#context.random());
    return this.#context.clock.after(delay, () => {
      this.#cancelShuffle = this.#planShuffle();
      this.#sendShuffle([this.#self], this.#shuffleIds());
    });
  }

  /** Returns the ids for a shuffle. */
  #shuffleIds(): NodeId[] {
    return [
      ...this.#sample(this.#relays(), SHUFFLED_ACTIVE),
      ...this.#sample(this.passive, SHUFFLED_PASSIVE),
    ];
  }

  #sendShuffle(path: readonly NodeId[], ids: readonly NodeId[]): boolean {
    const [next] = this.#sample(this.#relays(), 1, ...path);
    if (next === undefined) return false;
    const packet = writeIds(writeIds(new Writer().u8(SHUFFLE), path), ids);
    this.#sender.send(next, packet.take());
    return true;
  }

  #receiveShuffle(from: NodeId, reader: Reader): void {
    const path = readIds(reader, SHUFFLE_WALK);
    const ids = readIds(reader, SHUFFLED_ACTIVE + SHUFFLED_PASSIVE);
    reader.end();
    const [origin] = path;
    if (path.at(-1) !== from || origin === undefined) {
      return this.#sender.count("strange");
    }
    const isLast = path.length === SHUFFLE_WALK;
    if (!isLast && this.#sendShuffle([...path, this.#self], ids)) return;
    this.#sendShuffleReply(path, this.#shuffleIds());
    for (const id of [origin, ...ids]) this.#addPassive(id);
  }

  #sendShuffleReply(path: readonly NodeId[], ids: readonly NodeId[]): void {
    const next = path.at(-1);
    if (next === undefined || !this.active.has(next)) return;
    const rest = path.slice(0, -1);
    const packet = writeIds(
      writeIds(new Writer().u8(SHUFFLE_REPLY), rest),
      ids,
    );
    this.#sender.send(next, packet.take());
  }

  #receiveShuffleReply(reader: Reader): void {
    const path = readIds(reader, SHUFFLE_WALK);
    const ids = readIds(reader, SHUFFLED_ACTIVE + SHUFFLED_PASSIVE);
    reader.end();
    if (path.length > 0) this.#sendShuffleReply(path, ids);
    else for (const id of ids) this.#addPassive(id);
  }

  // -- The passive view --

  /**
   * Returns true with the probability that gives each member the same chance to be in
   * the passive view.
   */
  #isSampled(): boolean {
    return this.#context.random() * this.#members.size < PASSIVE_SIZE;
  }

  #addPassive(id: NodeId): void {
    const member = this.#members.get(id);
    const isOpen = member !== undefined && member.addresses.length > 0;
    if (!isOpen || id === this.#self) return;
    if (this.active.has(id) || this.passive.has(id)) return;
    if (this.passive.size >= PASSIVE_SIZE) {
      const other = this.#pick([...this.passive]);
      if (other !== undefined) this.#removePassive(other);
    }
    this.passive.add(id);
    this.#dialer.member({ type: "join", member });
  }

  #removePassive(id: NodeId): boolean {
    if (!this.passive.delete(id)) return false;
    const member = { id, incarnation: 0, addresses: [] };
    this.#dialer.member({ type: "leave", member, reason: "left" });
    return true;
  }

  // -- Random choice --

  #sample(
    ids: Iterable<NodeId>,
    count: number,
    ...except: readonly NodeId[]
  ): NodeId[] {
    const rest = [...ids].filter((id) => !except.includes(id));
    const chosen: NodeId[] = [];
    while (chosen.length < count && rest.length > 0) {
      const at = Math.floor(this.#context.random() * rest.length);
      chosen.push(...rest.splice(at, 1));
    }
    return chosen;
  }

  #pick(ids: readonly NodeId[]): NodeId | undefined {
    return ids[Math.floor(this.#context.random() * ids.length)];
  }
}
