/**
 * The network of a node: who is there, and how to reach them.
 *
 * - `Links` has one connection to each neighbour. `Listeners` accepts connections, and
 *   `Dialer` opens them. `Bootstrap` dials the entry nodes of the cluster.
 * - `LinkHandler` informs the others when a link opens, stalls or ends.
 * - The router sends packets over the links, also to nodes that have none.
 * - The membership knows who belongs to the cluster. `Members` is its public side.
 * - `GuestFilter` checks what guests send and receive.
 * - `Peers` informs the services of a node which other nodes come and go.
 *
 * Outgoing: `Egress`, the router, `RouterCallbacks`, `Link`.
 * Incoming: `Link`, `Ingress`, the router, `RouterCallbacks`, the service for the payload.
 */
import type { Address, Listener } from "@devts/transport";
import type {
  ConnectingRouter,
  Lane,
  MemberEvent,
  Membership,
  NodeId,
  Peer,
  QueueGroupRouter,
  Router,
  RouterContext,
  WithCounters,
} from "@devts/routing";
import type { NodeMembershipContext } from "@devts/routing/internal";
import { sharedTimers } from "../common/shared_timers.ts";
import { makeLayer } from "../common/options.ts";
import type { NodeContext } from "../context.ts";
import { settledWithin } from "../drainer.ts";
import { JoinError, reasonOf } from "../errors.ts";
import type { EventReports } from "../event_reports.ts";
import type { Backpressure } from "../events/backpressure.ts";
import type { Replies } from "../events/replies.ts";
import type { RecipientSelector, Targets } from "../interest/recipients.ts";
import { stallLimits } from "../limits.ts";
import type { NodeParts } from "../types.ts";
import { PeerHistory } from "./peer_history.ts";
import { type AddressScope, scopeOfRemote } from "./address.ts";
import { Bootstrap, candidatesOf } from "./bootstrap.ts";
import { Dialer, isVacant, resultText } from "./dialer.ts";
import { Explainer } from "./explain.ts";
import { Framer } from "../wire/framer.ts";
import { GuestFilter } from "./guests.ts";
import { Ingress } from "./ingress.ts";
import { LinkHandler } from "./link_handler.ts";
import { Links } from "./links.ts";
import { Listeners } from "./listeners.ts";
import { LocalPeer } from "./local_peer.ts";
import { Members } from "./members.ts";
import { OldNodes } from "./old_nodes.ts";
import { OwnGrant } from "./own_grant.ts";
import { Peers } from "./peers.ts";
import { RouterCallbacks, type RouterServices } from "./router_callbacks.ts";
import { isDirect, isLinking, isQueueing } from "./router_features.ts";
import { checkProtection, riskOf, type SecurityPolicy } from "./security.ts";
import { type Relay, Transports } from "./transports.ts";
import { writeMembership } from "../wire/membership_messages.ts";

/** Time after which closing ends, whatever hangs, in ms. */
const CLOSE_TIMEOUT = 4_500;
/** The same for the links that a router brings: with the others, within 5 s. */
const ROUTER_CLOSE_TIMEOUT = 450;

/** The parts of a node that use its network. */
export interface NetworkServices extends RouterServices {
  readonly replies: Replies;
  readonly backpressure: Backpressure;
  readonly recipients: RecipientSelector;
  readonly targets: Targets;
  readonly reports: EventReports;
}

/** The links, the router, the membership and the guests of a node. */
export class Network {
  readonly policy: SecurityPolicy;
  readonly localPeer: LocalPeer;
  readonly router: Router;
  /** The router, if it brings its own links; otherwise `null`. */
  readonly linking: ConnectingRouter | null;
  /** The router, if its server chooses the members of groups; otherwise `null`. */
  readonly queueing: QueueGroupRouter | null;
  readonly peers: Peers;
  readonly framer: Framer;
  readonly links: Links;
  readonly oldNodes: OldNodes;
  readonly members: Members;
  readonly explainer: Explainer;
  readonly #context: NodeContext;
  readonly #isDirect: boolean;
  readonly #history: PeerHistory;
  readonly #handler: LinkHandler;
  readonly #transports: Transports;
  readonly #wrapTransport: NodeParts["wrapTransport"];
  /** The schemes that the policy counts as encrypted. */
  readonly #encrypted: string[];
  readonly #dialer: Dialer;
  readonly #listeners: Listeners;
  readonly #bootstrap: Bootstrap;
  readonly #membership: Membership & Partial<WithCounters>;
  // `run` sets these. Nothing arrives before.
  #services!: NetworkServices;
  #guests!: GuestFilter;
  #callbacks!: RouterCallbacks;
  readonly #ownGrant: OwnGrant;
  #isReady = false;

  /**
   * @throws {TypeError} If the cluster's name, the id, an advertised address or the
   * metadata is malformed.
   * @throws {RangeError} If the metadata is too long.
   */
  constructor(context: NodeContext, parts: NodeParts) {
    const { id, clock, wallClock, random, protocol, loop, diagnostics } =
      context;
    const { limits, limitHits } = context;
    const { transport, insecure, lacksSecret = false, security = null } = parts;
    const history = this.#history = new PeerHistory(clock);
    const encrypted = this.#encrypted = [...security?.encrypted ?? []];
    const policy = this.policy = {
      insecure,
      lacksSecret,
      refuseStranger: parts.refuseStranger,
      security: security && { ...security, encrypted },
    };
    this.#transports = new Transports(transport);
    this.#wrapTransport = parts.wrapTransport;
    this.#context = context;
    const localPeer = this.localPeer = new LocalPeer({
      ...parts,
      maxMessage: limits.maxMessage,
      contract: parts.contract?.digest,
    });
    const router = this.router = makeLayer(
      "router",
      parts.router,
      this.#routerContext(),
    );
    this.#isDirect = isDirect(router);
    this.linking = isLinking(router) ? router : null;
    checkProtection(policy, this.linking !== null);
    this.queueing = isQueueing(router) ? router : null;
    const peers = this.peers = new Peers(clock, router);
    this.framer = new Framer(protocol);
    const handler = this.#handler = new LinkHandler(context);
    const oldNodes = this.oldNodes = new OldNodes({
      id,
      clock,
      diagnostics,
      isMember: (id) => this.#membership.members.has(id),
      dial: (id, address) => this.dial(id, address),
    });
    for (const voter of parts.voters ?? []) oldNodes.voters.add(voter);
    const links = this.links = new Links(handler, {
      id,
      clock,
      wallClock,
      protocol,
      limits,
      limitHits,
      loop,
      diagnostics,
      policy,
      localPeer,
      oldNodes,
      wrap: parts.link,
      slowLink: parts.slowLink ?? "drop-newest",
    });
    this.#dialer = new Dialer(handler, {
      transport: this.#transports,
      clock,
      random,
      limits,
      limitHits,
      loop,
      diagnostics,
      policy,
      links,
      router,
    });
    this.#listeners = new Listeners(handler, {
      transport,
      policy,
      diagnostics,
      links,
      error: parts.connectionError ?? ((message) => new Error(message)),
    });
    const bootstrap = this.#bootstrap = this.#makeBootstrap(parts);
    this.members = new Members({
      context,
      history,
      router,
      localPeer,
      peers,
    });
    const membership = this.#membership = makeLayer(
      "membership",
      parts.membership,
      this.#membershipContext(),
    );
    this.explainer = new Explainer({
      self: id,
      clock,
      history,
      router,
      membership,
      links,
      bootstrap,
    });
    this.#ownGrant = new OwnGrant({
      validity: security?.grant,
      clock,
      wallClock,
      warn: (line) => diagnostics.warn(line),
    });
    security?.onRefused?.((reason) => handler.refused(reason));
    security?.boundStalls?.(stallLimits(limits, limitHits));
  }

  /** Connects the services. */
  run(services: NetworkServices): void {
    this.#services = services;
    const context = this.#context;
    const membership = this.#membership;
    const bootstrap = this.#bootstrap;
    const history = this.#history;
    const { framer, links, localPeer, members, peers, router } = this;
    const { dispatcher, interest, recipients, requests, targets } = services;
    const { replies, deliveries, streams, losses, deadLetters } = services;
    const guests = this.#guests = new GuestFilter({
      context,
      router,
      membership,
      links,
      replies,
      deliveries,
      streams,
    });
    const callbacks = this.#callbacks = new RouterCallbacks({
      context,
      router,
      membership,
      links,
      framer,
      guests,
      members,
      bootstrap,
      history,
      services,
      exact: this.policy.security?.exact ?? false,
    });
    const ingress = new Ingress({
      context,
      router,
      membership,
      links,
      framer,
      guests,
      callbacks,
      dispatcher,
      losses,
    });
    this.#handler.run({
      localPeer,
      router,
      membership,
      history,
      peers,
      members,
      bootstrap,
      dialer: this.#dialer,
      transports: this.#transports,
      links,
      guests,
      ingress,
      deadLetters,
      backpressure: services.backpressure,
      deliveries,
      losses,
      streams,
    });
    peers.run([
      ...[losses, dispatcher, interest, recipients, targets],
      ...[streams, requests, deliveries],
    ]);
  }

  /** Number of nodes that the membership refused because it was full. */
  get refusedMembers(): number {
    const { full = 0, crowded = 0 } = this.#membership.counters ?? {};
    return full + crowded;
  }

  /** Accepts connections. Returns the address on which the node listens. */
  async listen(where: Address | Listener): Promise<Address> {
    const { address, reach } = await this.#listeners.open(where);
    this.#context.loop.start();
    this.#logListening(address, reach);
    this.#setReady();
    return address;
  }

  /** Returns why this node cannot use a relay, or `null`. */
  get whyNoRelay(): string | null {
    if (this.linking) return "the router of this node opens its own links";
    if (!this.#wrapTransport) {
      return "the parts of this node lack `wrapTransport`";
    }
    return this.policy.security || this.policy.insecure
      ? null
      : "this node has no `secret`. Is an environment variable missing?";
  }

  /** See {@linkcode PeerHistory.closedAt}. */
  linkClosedAt(id: string): number | null {
    return this.#history.closedAt(id);
  }

  /** Accepts connections through a relay, and dials through it. Only if `whyNoRelay` is `null`. */
  async addRelay(relay: Relay): Promise<void> {
    const transport = this.#wrapTransport?.(relay.transport);
    if (!transport) return;
    this.#encrypted.push(...transport.schemes);
    this.#transports.add({ ...relay, transport });
    const listener = await transport.listen(relay.address);
    if (relay.find) await this.listen(listener);
    else await this.#listeners.open(listener, true);
  }

  /** Dials entry nodes, or opens the links of the router. Returns how many nodes answered. */
  join(addresses: readonly Address[]): Promise<number> {
    return this.oldNodes.search(() => this.#join(addresses));
  }

  async #join(addresses: readonly Address[]): Promise<number> {
    this.#services.reports.joining();
    try {
      const found = this.linking ? await this.#open(this.linking) : 0;
      const entries = await this.#bootstrap.join(addresses);
      this.#setReady();
      return found + entries;
    } finally {
      this.#services.reports.joined();
    }
  }

  /** `true` if this node has a listener. */
  get isListening(): boolean {
    return this.#listeners.addresses.length > 0;
  }

  /** Returns the addresses at which others can dial this node, if `ips` returns those of its machine. */
  addressesAt(ips: () => readonly string[]): readonly Address[] {
    return this.localPeer.addressesAt(ips);
  }

  /** Dials a node once. Resolves to `null` if there is a link, and otherwise to the reason. */
  async dial(id: NodeId, address: Address): Promise<string | null> {
    const result = await this.#dialer.dial(address, {
      expect: id,
      isProbe: true,
    });
    return result.type === "linked" ? null : resultText(result);
  }

  /** Dials a node once. Resolves to true if nobody, or another node, is at the address. */
  async isVacant(id: NodeId, address: Address): Promise<boolean> {
    return isVacant(
      await this.#dialer.dial(address, { expect: id, isProbe: true }),
    );
  }

  /** Replaces the metadata of this node, and announces it. */
  update(meta: unknown): void {
    this.localPeer.setMeta(meta);
    this.#membership.update();
  }

  /** Sends a payload to other nodes ahead of their events. Returns false if there is no route. */
  sendControl(to: readonly NodeId[] | "all", payload: Uint8Array): boolean {
    return this.#send(to, payload, "control");
  }

  /** Sends a payload in the order of the events. Returns false if no node was sent it. */
  sendInOrder(to: readonly NodeId[] | "all", payload: Uint8Array): boolean {
    return this.#send(to, payload, "data");
  }

  #send(
    to: readonly NodeId[] | "all",
    payload: Uint8Array,
    lane: Lane,
  ): boolean {
    try {
      return this.router.send(to, payload, lane) > 0;
    } catch {
      return false; // The route was lost. `Peers` reports it when there is one again.
    }
  }

  /** Returns the incarnation of a node; 0 if it is neither a neighbour nor a member. */
  incarnationOf(id: NodeId): number {
    if (id === this.#context.id) return this.localPeer.peer.incarnation;
    return this.links.get(id)?.peer.incarnation ??
      this.#membership.members.get(id)?.incarnation ?? 0;
  }

  /** `true` if a neighbour treats this node as a guest. */
  get isGuest(): boolean {
    return this.#guests.isGuest;
  }

  /** `true` once a neighbour has treated this node as a guest, also without relays. */
  get wasGuest(): boolean {
    return this.#guests.wasWelcomed;
  }

  /** Reports events of a node that did not arrive. */
  missed(from: NodeId, missed: number, what: string): void {
    this.#callbacks.missed(from, missed, `${what} did not arrive`);
  }

  /** Handles a payload that this node sent to itself. */
  deliverOwn(payload: Uint8Array): void {
    this.#callbacks.deliverOwn(payload);
  }

  /** From now on, only the membership receives payloads, and the program no member events. */
  mute(): void {
    this.#callbacks.close();
    this.members.mute();
  }

  /** Replaces the links that were proven by a secret that is no longer accepted. */
  renewLinks(keyId: string): Promise<void> {
    return this.#dialer.renew(keyId);
  }

  /** Says goodbye to the cluster. */
  leave(): void {
    this.#ownGrant.close();
    this.#bootstrap.close();
    this.peers.close();
    this.#context.guard(
      "the membership failed to leave",
      () => this.#membership.leave(),
    );
  }

  /**
   * Closes listeners, links and router, and waits for other work, within 5 s in all. `spent` is
   * the part of that time which is over, in ms.
   */
  async close(others: Promise<void>, spent: number): Promise<void> {
    const { clock } = this.#context;
    const reason = "the node leaves the cluster";
    this.#dialer.close(reason);
    await settledWithin(
      clock,
      Promise.allSettled([
        this.#listeners.close(),
        this.links.close(reason),
        others,
      ]),
      CLOSE_TIMEOUT - spent,
    );
    this.#context.guard(
      "the router failed to close",
      () => this.router.close(),
    );
    if (this.linking) {
      await settledWithin(clock, this.linking.closed, ROUTER_CLOSE_TIMEOUT);
    }
  }

  // -- Parts --

  #makeBootstrap({ cluster, transport }: NodeParts): Bootstrap {
    const { clock, random, diagnostics, callSites } = this.#context;
    const { router } = this;
    return new Bootstrap({
      callSites,
      cluster,
      transport,
      policy: this.policy,
      clock,
      random,
      dialer: this.#dialer,
      diagnostics,
      members: () => this.#membership.members.values(),
      hasMetOldNode: () => this.oldNodes.running.length > 0,
      candidates: () => candidatesOf(this.#membership),
      addresses: () => this.localPeer.peer.addresses,
      bound: () => {
        const { bound } = this.#listeners;
        return [...bound, ...this.localPeer.reachableAt(bound)];
      },
      isLinked: (node) => this.links.get(node) !== undefined,
      isReachable: (node) => router.nodes.has(node),
    });
  }

  // -- Listening and joining --

  async #open(router: ConnectingRouter): Promise<number> {
    try {
      return await router.open();
    } catch (cause) {
      throw new JoinError(`Cannot join: ${reasonOf(cause)}`, { cause });
    }
  }

  #logListening(address: Address, reach: AddressScope): void {
    const { cluster, diagnostics } = this.#context;
    const port = /:(\d+)(?:\/|$)/.exec(address)?.[1];
    diagnostics.info(
      `listens on ${address} for cluster "${cluster}"` +
        (port ? ` (cluster port ${port})` : ""),
      { address },
    );
    if (reach === "local") return;
    const risk = riskOf(address, this.policy);
    if (risk !== null) diagnostics.warn(`${address} ${risk}`, { address });
  }

  /** `true` once this node listens or has joined. */
  get isReady(): boolean {
    return this.#isReady;
  }

  #setReady(): void {
    if (this.#isReady) return;
    this.#isReady = true;
    this.#ownGrant.watch();
    this.#context.diagnostics.fire("ready", { id: this.#context.id });
  }

  // -- Router --

  #routerContext(): RouterContext {
    const { clock, wallClock, random, diagnostics } = this.#context;
    const { localPeer } = this;
    return {
      get self(): Peer {
        return localPeer.peer;
      },
      clock,
      wallClock,
      random,
      links: {
        send: (id, packet, lane) => this.#callbacks.send(id, packet, lane),
        connect: (peer) => this.#connect(peer),
        disconnect: (id, reason = "the router has ended it") => {
          const why = LEAVE_TEXTS.get(reason);
          this.links.get(id)?.close(why ? `node "${id}" ${why}` : reason);
        },
      },
      up: {
        deliver: (from, payload) => this.#callbacks.deliver(from, payload),
        undelivered: (to, head, lastHop, reason) =>
          this.#callbacks.undelivered(to, head, lastHop, reason),
        missed: (from, count) => this.#services.losses.lostPackets(from, count),
        link: (event) => this.#handler.routerLinked(event),
        fault: (reason) => diagnostics.fault("link", new Error(reason), reason),
        tooOld: (id) => this.oldNodes.met(id),
      },
    };
  }

  #connect(peer: Peer): void {
    this.#dialer.connect(peer).catch((error) =>
      this.#context.diagnostics.fault(
        "link",
        error,
        `dialling node "${peer.id}" failed: ${reasonOf(error)}`,
        { peer: peer.id, reason: reasonOf(error) },
      )
    );
  }

  // -- Membership --

  #membershipContext(): NodeMembershipContext {
    const { clock, wallClock, random } = this.#context;
    const { localPeer } = this;
    return {
      get self(): Peer {
        return localPeer.peer;
      },
      clock,
      timers: sharedTimers(clock),
      wallClock,
      random,
      send: (to, message) => this.#sendMembership(to, message),
      mayTell: (to, address) => this.#mayAnnounce(to, address),
      mayDial: (from, address) => this.#mayAnnounce(from, address),
      mayPass: (id, address) => this.#mayForward(id, address),
      reaches: (id) => this.router.nodes.has(id),
      ...(this.#isDirect && { meet: (peer: Peer) => this.#connect(peer) }),
      believes: (from) => !this.links.get(from)?.proven.rights,
      refute: (accused) => this.#handler.outrank(accused),
      changed: (event) => this.#memberChanged(event),
      connect: (peer) => this.#connect(peer),
    };
  }

  #sendMembership(to: NodeId, message: Uint8Array): boolean {
    if (!this.router.nodes.has(to)) return false;
    const payload = writeMembership(message);
    // The goodbye of this node must not overtake its events.
    const lane = this.#context.isClosing() ? "data" : "control";
    try {
      return this.router.send([to], payload, lane) > 0;
    } catch {
      return false; // The route was lost between the two calls.
    }
  }

  /** Only a node on this machine can use a loopback address. */
  #mayAnnounce(to: NodeId, address: Address): boolean {
    const scope = scopeOfRemote(address);
    if (scope !== "local") return scope === "network";
    const link = this.links.get(to);
    return link !== undefined &&
      scopeOfRemote(link.connection.remote) === "local";
  }

  /** An address that came through relays was forwarded before. */
  #mayForward(id: NodeId, address: Address): boolean {
    return this.#dialer.isConfirmed(id, address) ||
      (!this.#isDirect && !this.links.get(id));
  }

  #memberChanged(event: MemberEvent): void {
    const member = this.members.memberOf(event.member);
    this.router.member(event);
    if (event.type === "leave") {
      this.#bootstrap.lost(member.id);
      this.peers.left(member.id, member.incarnation, event.reason);
    } else this.peers.joined(member.id);
    if (event.type === "update") void this.#dialer.confirm(event.member);
    this.members.changed(event, member);
    this.#bootstrap.changed();
  }
}

/** What a member did when the router closed its link, by the reason that the router gives. */
const LEAVE_TEXTS: ReadonlyMap<string, string> = new Map([
  ["failed", "did not answer"],
  ["left", "has left"],
  ["restarted", "has restarted"],
]);
