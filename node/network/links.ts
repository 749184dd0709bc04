/**
 * The links of a node: one authenticated connection to each neighbour.
 *
 * An incoming connection passes the gater, which limits connections that have not
 * authenticated yet. Then the handshake proves who the peer is, and {@linkcode LinkAdmission}
 * decides whether it gets a link. A dialled connection takes the same way without the gater:
 * see {@linkcode Dialer}.
 */
import type { Address, Connection } from "@devts/transport";
import type {
  Introduced,
  IntroduceOptions,
  Introduction,
  Protocol,
  Proven,
  Refusal,
} from "@devts/protocol";
import type { Clock, NodeId, Peer } from "@devts/routing";
import { isViolation, reasonOf } from "../errors.ts";
import type { Diagnostics } from "../diagnostics.ts";
import type { LoopMonitor } from "../common/loop_monitor.ts";
import type { LimitHits, NodeLimits } from "../limits.ts";
import type { SlowLink } from "../types.ts";
import { isSameHost, scopeOfRemote } from "./address.ts";
import { NO_CLUSTER } from "./command_ids.ts";
import { ConnectionGater } from "./connection_gater.ts";
import { Handshakes } from "./handshakes.ts";
import { Link, type LinkOwner, UnannouncedEnd } from "./link.ts";
import {
  BANNED,
  LinkAdmission,
  type LinkAdmissionOwner,
  type ReservedLink,
} from "./link_admission.ts";
import type { LocalPeer } from "./local_peer.ts";
import type { OldNodes } from "./old_nodes.ts";
import type { SecurityPolicy } from "./security.ts";

/** Maximum number of refused connections that may close gracefully at the same time. */
const MAX_REFUSED = 256;
/** Age below which a link that breaks counts against its node, in ms. */
const SHORT_LIVED = 1_000;
/** Longest time between two checks of a grant, in ms. The time of day can step, which timers ignore. */
const GRANT_CHECK = 10_000;

/** The node, as its links use it. */
export interface LinksOwner extends LinkOwner, LinkAdmissionOwner {
  /** Returns what this node sends at the start of a connection. */
  introduce(connection: Connection): Introduction;
  /** Another node knows a later incarnation of this one, which has to continue above it. */
  outrank(known: number): void;
  /** A link has opened. */
  up(link: Link): void;
  /** A connection ended in the handshake. */
  rejected(rejection: Rejection): void;
}

/** A connection that did not become a link. */
export interface Rejection {
  readonly address: Address;
  /** `true` if this node opened the connection. */
  readonly dialed: boolean;
  readonly reason: string;
  /** `true` if this is normal, as when another connection to the same node won. */
  readonly expected: boolean;
}

/** Options of {@linkcode Links}. */
export interface LinksOptions {
  readonly id: NodeId;
  readonly protocol: Protocol;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly wrap: (
    connection: Connection,
    peer: { readonly id: string },
  ) => Connection;
  readonly limits: Required<NodeLimits>;
  readonly limitHits: LimitHits;
  readonly slowLink: SlowLink;
  readonly policy: SecurityPolicy;
  readonly loop: LoopMonitor;
  readonly diagnostics: Diagnostics;
  readonly localPeer: LocalPeer;
  readonly oldNodes: OldNodes;
}

/** A handshake after which both nodes want the link. */
type Greeted = Extract<Introduced, { peer: Introduction }>;

/** A handshake in which one of the nodes refused the link. */
export type Refused = Extract<Introduced, { refusal: Refusal }>;

/** Opens, holds and closes the links of a node. */
export class Links {
  /** Decides which connections become links. */
  readonly admission: LinkAdmission;
  readonly #owner: LinksOwner;
  readonly #options: LinksOptions;
  readonly #links = new Map<NodeId, Link>();
  readonly #gater: ConnectionGater;
  readonly #handshakes: Handshakes;
  /** Bytes queued for all links. */
  readonly #queued = { bytes: 0 };
  /** Refused connections that are still closing, so that the refusal arrives. */
  readonly #refused = new Set<Connection>();
  /** Cancels the next check of the grant of each link. */
  readonly #grantChecks = new Map<Link, () => void>();
  #closed = false;

  constructor(owner: LinksOwner, options: LinksOptions) {
    this.#owner = owner;
    this.#options = options;
    const gater = new ConnectionGater({
      ...options,
      banned: (who, time) =>
        options.diagnostics.warnSometimes(
          `refuses connections of ${who} for ${
            time / 1000
          } s: too many of them broke`,
          { address: who },
        ),
    });
    this.#gater = gater;
    this.#handshakes = new Handshakes({
      ...options,
      fault: ({ remote }) => gater.fault(remote),
    });
    const links = this.#links;
    this.admission = new LinkAdmission(owner, { ...options, gater, links });
    options.loop.onCheck = (interval) => {
      for (const link of links.values()) link.checkArrival(interval);
    };
  }

  /** Returns the link to a node. */
  get(id: NodeId): Link | undefined {
    return this.#links.get(id);
  }

  /** Returns all links. */
  values(): Iterable<Link> {
    return this.#links.values();
  }

  /** Returns the linked guests. */
  guests(): readonly NodeId[] {
    return [...this.#links.values()]
      .filter(({ proven }) => proven.rights !== undefined)
      .map(({ peer }) => peer.id);
  }

  /** Returns true if a node is banned, and counts that. */
  isBanned(id: NodeId, address: Address): boolean {
    return this.#gater.isBanned(id, address);
  }

  /** Opens a link over an incoming connection, or closes the connection. Never rejects. */
  async accept(connection: Connection): Promise<void> {
    const { remote } = connection;
    if (this.#closed) return close(connection, "this node is closing");
    // Limits per address exempt this machine, also by its addresses in the network.
    if (isSameHost(connection)) this.#gater.exempt(remote);
    const slot = this.#gater.enter(
      remote,
      () => close(connection, "another connection needs its place"),
    );
    if (typeof slot === "string") return this.#reject(connection, slot);
    try {
      await this.#accept(connection);
    } catch (error) {
      this.#reject(connection, reasonOf(error));
    } finally {
      slot.leave();
    }
  }

  /**
   * Runs the handshake on a connection. Pass the result to {@linkcode Links.open} or
   * {@linkcode Links.refuse}. `patience` is the time that it may take, in ms.
   */
  introduce(
    connection: Connection,
    options: Omit<IntroduceOptions, "self" | "carrier">,
    patience?: number,
  ): Promise<Introduced> {
    const { carrier, remote } = connection;
    const { oldNodes } = this.#options;
    return this.#handshakes.introduce(connection, {
      ...options,
      self: () => ({
        ...this.#owner.introduce(connection),
        ...(oldNodes.isStarting && { isStarting: true }),
      }),
      admit: (peer, proven) => {
        const addresses = dialableFrom(remote, peer.addresses);
        return oldNodes.judge({ ...peer, addresses }, proven, options.role) ??
          options.admit(peer, proven);
      },
      ...(carrier !== undefined && { carrier }),
    }, patience);
  }

  /** Opens a link to a peer after the handshake. It replaces an earlier link to the peer. */
  open(
    connection: Connection,
    { peer: introduction, proven = {} }: Greeted,
  ): void {
    if (this.#closed) return close(connection, "this node is closing");
    const { id, incarnation, addresses, meta } = introduction;
    const { slowLink, wrap } = this.#options;
    const { remote } = connection;
    const peer: Peer = {
      id,
      incarnation,
      addresses: dialableFrom(remote, addresses),
      ...(meta.length > 0 && { meta }),
    };
    const link = new Link(this.#owner, {
      ...this.#options,
      peer,
      connection: wrap(connection, { id }),
      maxMessage: introduction.maxMessage,
      proven,
      contract: introduction.contract ?? null,
      seenAt: proven.rights ? undefined : introduction.seenAt,
      queued: this.#queued,
      slowLink: typeof slowLink === "function" ? slowLink({ id }) : slowLink,
    });
    const old = this.#links.get(id);
    this.#links.set(id, link);
    old?.end("a later connection of the same node replaced it");
    if (isMember(proven)) this.#gater.exempt(remote);
    this.#owner.up(link);
    link.start();
    if (proven.until !== undefined) this.#endAt(link, proven.until);
    this.#options.loop.start();
  }

  /** Closes a connection after a refusal, which still reaches the other end. */
  refuse(connection: Connection): void {
    if (this.#closed || this.#refused.size >= MAX_REFUSED) {
      return close(connection, "it was refused");
    }
    this.#refused.add(connection);
    const closed = (): void => void this.#refused.delete(connection);
    connection.close().then(closed, closed);
  }

  /** Reports a refusal. `peerId` is the node that this one was about to admit, if any. */
  reportRefusal(
    { refusal, by }: Refused,
    address: Address,
    dialed: boolean,
    peerId: NodeId | undefined,
  ): void {
    if (refusal.code === "conflict") {
      const id = (by === "us" ? peerId : undefined) ?? this.#options.id;
      this.#options.diagnostics.fire("duplicateId", { id, address });
    }
    const reason = by === "them"
      ? `refused by the other end: ${refusal.detail}`
      : refusal === BANNED
      ? "it is banned for now: its links broke again and again"
      : refusal.detail;
    const expected = isExpected(refusal);
    this.#owner.rejected({ address, dialed, reason, expected });
  }

  /** Removes a link that has ended. `error` is `null` if one of the nodes closed it. */
  ended(link: Link, error: unknown): void {
    const { id } = link.peer;
    if (this.#links.get(id) === link) this.#links.delete(id);
    this.#grantChecks.get(link)?.();
    this.#grantChecks.delete(link);
    const isFault = error !== null && !(error instanceof UnannouncedEnd);
    if (isFault && !this.#closed) this.#countFault(link, error);
  }

  /** Ends the link to a node whose key is no longer trusted. */
  revoke(id: NodeId): void {
    this.#links.get(id)?.end("its key is no longer trusted");
  }

  /** Closes all links gracefully, and ends all handshakes. */
  async close(reason: string): Promise<void> {
    this.#closed = true;
    this.#options.loop.close();
    this.admission.close();
    const introduced = this.#handshakes.close(reason);
    for (const connection of this.#refused) close(connection, reason);
    const links = [...this.#links.values()];
    await Promise.all([introduced, ...links.map((link) => link.close(reason))]);
  }

  /** Ends a link when the grant of its peer expires. */
  #endAt(link: Link, until: number): void {
    const { clock, wallClock } = this.#options;
    if (this.#links.get(link.peer.id) !== link) return;
    const left = until - wallClock();
    if (left <= 0) return link.end("its grant has expired");
    const check = (): void => this.#endAt(link, until);
    this.#grantChecks.set(
      link,
      clock.after(Math.min(left, GRANT_CHECK), check),
    );
  }

  async #accept(connection: Connection): Promise<void> {
    const { remote } = connection;
    const admitted: { id?: NodeId; link?: ReservedLink } = {};
    let isOver = false;
    try {
      const introduced = await this.introduce(connection, {
        role: "acceptor",
        admit: async (peer, proven) => {
          admitted.id = peer.id;
          const result = await this.admission
            .admitAccepted(peer, remote, proven);
          if ("code" in result) return result;
          admitted.link = result;
          // The handshake may have ended while the admission waited for a dial.
          if (isOver) this.admission.release(result);
          return null;
        },
      });
      if ("peer" in introduced) return this.open(connection, introduced);
      if (isOutdated(introduced)) {
        this.#owner.outrank(introduced.refusal.incarnation ?? 0);
      }
      this.reportRefusal(introduced, remote, false, admitted.id);
      this.refuse(connection);
    } finally {
      isOver = true;
      if (admitted.link) this.admission.release(admitted.link);
    }
  }

  #reject(connection: Connection, reason: string): void {
    const address = connection.remote;
    this.#owner.rejected({ address, dialed: false, reason, expected: false });
    close(connection, reason);
  }

  /** Counts a broken link. Otherwise, nodes could reopen it again and again. */
  #countFault(
    { peer, since, connection: { remote }, proven }: Link,
    error: unknown,
  ): void {
    const isFault = isViolation(error);
    if (isFault) this.#gater.fault(remote);
    const age = this.#options.clock.now() - since;
    if (!isFault && age >= SHORT_LIVED) return;
    this.#gater.faultOf(peer.id, remote, proven.key !== undefined);
  }
}

/** Returns true if the other node knows a later run of this one. */
export function isOutdated({ refusal, by }: Refused): boolean {
  return refusal.code === "stale" && by === "them";
}

/**
 * Returns true for refusals by which nodes come to have one link each. They also occur if all
 * nodes have the same list of entry nodes, themselves included. Nodes also dial one that has
 * crashed at the address of its successor; the dialer reports a member that it cannot reach. A
 * command learns the name of the cluster from a refusal.
 */
function isExpected({ code, detail }: Refusal): boolean {
  if (code === "cluster") return detail.includes(`"${NO_CLUSTER}"`);
  if (code === "unexpected") return detail.includes(" was dialled, but ");
  return code === "duplicate" || code === "stale" || code === "self";
}

/** Returns true if a peer has proved that it is a full member. */
function isMember({ keyId, key, rights }: Proven): boolean {
  return (keyId !== undefined || key !== undefined) && rights === undefined;
}

/** Removes loopback addresses that another machine announced: here they lead to this one. */
function dialableFrom(
  remote: Address,
  addresses: readonly Address[],
): readonly Address[] {
  if (scopeOfRemote(remote) === "local") return addresses;
  return addresses.filter((address) => scopeOfRemote(address) === "network");
}

/** Closes a connection without waiting for that. */
export function close(connection: Connection, reason: string): void {
  connection.close(new Error(reason)).catch(() => {});
}
