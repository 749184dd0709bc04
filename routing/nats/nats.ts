/**
 * A router that reaches other nodes through a NATS server, or through a cluster of servers:
 * every node is a client.
 *
 * ```ts ignore check
 * import { createNode } from "@devts/devts";
 * import { natsRouter } from "@devts/devts/routing/nats";
 *
 * const router = natsRouter({ servers: "nats://10.0.0.7:4222", cluster: "demo" });
 * await using node = createNode({ cluster: "demo", router });
 * await node.start(); // no addresses: the router connects, and finds the other nodes
 * ```
 *
 * @module
 */

import type { Msg } from "@nats-io/transport-node";
import { MalformedError, Reader } from "../common/bytes.ts";
import { EpochCheck } from "../common/epoch_check.ts";
import { readContent, readId, writePeer } from "../common/peer_codec.ts";
import type { ExplainingRouter, RouteExplanation } from "../explain.ts";
import { epochOf } from "../incarnation.ts";
import {
  type ConnectingRouter,
  type CostAwareRouter,
  type Lane,
  type MemberEvent,
  type NodeId,
  NodeUnreachableError,
  type Peer,
  type QueueGroupRouter,
  type RouterContext,
  type RouterFactory,
  type WithCounters,
} from "../types.ts";
import {
  checkOptions,
  type NatsRouterOptions,
  type NatsSettings,
} from "./options.ts";
import { Outbox } from "./outbox.ts";
import {
  ANNOUNCEMENT,
  ASK,
  BROADCAST,
  BROADCAST_HEADER,
  CONTROL,
  GOODBYE,
  GROUP,
  LOST,
  packetOf,
  startPacket,
  UNICAST,
  UNICAST_HEADER,
  VERSION,
} from "./packets.ts";
import { type RemoteNode, RemoteNodes } from "./remote_nodes.ts";
import { Session, type SessionOwner } from "./session.ts";
import { senderOf, Subjects, tokenOf } from "./subjects.ts";
import { Subscriptions } from "./subscriptions.ts";
import { HEAD, UnicastHeads } from "./unacked.ts";

export type {
  NatsConnectionOptions,
  NatsRouterOptions,
  NatsTlsOptions,
} from "./options.ts";

// For the other packages of this project.
export { connectToNats, type NatsClientOptions } from "./client.ts";
export {
  type NatsCredentials,
  type NatsServers,
  parseServers,
} from "./servers.ts";

/** Interval between two announcements of a node, in ms; ± 10 %. */
const ANNOUNCE_INTERVAL = 2_000;
/** Silence after which a node counts as unreachable, in ms. */
const SILENCE_LIMIT = 7_000;
/** Largest credible gap in the sequence numbers of a sender. */
const MAX_JUMP = 1_048_576;

/**
 * Makes routers that reach each other through a NATS server or cluster: for programs that
 * can reach a server, but not each other.
 *
 * - **Connecting.** `open()`, which `join()` of a node calls, connects. It rejects if no
 *   server answers, or if the server refuses the credentials, a subscription or an
 *   announcement. Otherwise it waits for the answers of the other nodes: 250 ms, or four
 *   round trips to the server if that is longer. Later the router reconnects by itself,
 *   without end, to any of the servers, also to one that did not answer at first or that
 *   refuses the credentials.
 * - **Refusals** of the server after that are reported (`up.fault`): a node logs them and
 *   emits the system event `error`, for the same reason once a minute. A refused packet is
 *   `undelivered`.
 * - **Nodes** announce themselves every 2 s, in 48 bytes and their id and metadata. A node
 *   that is silent for 7 s is unreachable, and so is one that the membership has removed,
 *   until it announces itself again. There are 4,096 nodes at most.
 * - **Order.** A server keeps the order of a connection. Packets have sequence numbers. The
 *   receiver drops duplicates and reports gaps as `missed`, the sender of a unicast as
 *   `undelivered`.
 * - **Reconnecting.** A server that answers nothing for 6 s counts as gone, as does one whose
 *   connection breaks. Packets that the server has not confirmed are sent again once all
 *   other nodes are back, 1 s later at the latest. A packet is lost if a server took it and
 *   did not pass it on, or if it is sent before its receiver is back. Both ends report that
 *   as soon as they are connected again.
 * - **Lanes.** There is one connection, so no packet overtakes another. The control lane may
 *   use 1 MiB more than `maxPending`; its packets have no numbers and are not sent again.
 * - **Limits.** The server limits the length of a payload: 1 MiB, unless `max_payload` says
 *   otherwise. `emit` and `send` of a node wait while more than 1 MiB is not confirmed. A
 *   node that reads too slowly is disconnected by the server as a slow consumer; it connects
 *   again and reports the packets that it missed.
 *
 * **Subjects.** A broadcast goes to `devts.1.CLUSTER.all.FROM`, a unicast to
 * `devts.1.CLUSTER.to.ID.FROM`, and an event for one member of a queue group to
 * `devts.1.CLUSTER.one.GROUP.FROM.NAME`. Characters other than letters, digits, `_` and `-`
 * are percent-encoded: `%2E`. The server passes the event of a group to one of its members,
 * never to one whose connection is gone. Such an event has no sequence number and is not sent
 * again. While there is no connection, it is dropped.
 *
 * **Permissions.** Every client that may publish to these subjects can send in the name of
 * any node. To restrict a user to the node `ID`, allow it
 *
 * - to publish to `devts.1.CLUSTER.all.ID`, `devts.1.CLUSTER.to.*.ID` and
 *   `devts.1.CLUSTER.one.*.ID.>`;
 * - to subscribe to `devts.1.CLUSTER.all.*`, `devts.1.CLUSTER.to.ID.*` and
 *   `devts.1.CLUSTER.one.>`.
 *
 * `counters`: `dropped` (no room), `oversized` (longer than the server accepts), `failed`
 * (refused by the client), `malformed`, `unknown` (types and versions), `strangers` (packets
 * of nodes that did not announce themselves), `conflicts` (another node with this id),
 * `stale` (of an earlier incarnation), `implausible` (an incarnation too far ahead),
 * `duplicates`, `absurd` (numbers too far ahead), `crowded` (more than 4,096 nodes),
 * `missed`, `lost` (undelivered), `reconnects`, `errors` (refusals of the server).
 *
 * @example Three servers of one NATS cluster, with a user
 * ```ts
 * import { natsRouter } from "@devts/routing/nats";
 * import type { RouterFactory } from "@devts/routing";
 *
 * const router: RouterFactory = natsRouter({
 *   servers: ["nats://10.0.0.7", "nats://10.0.0.8", "nats://10.0.0.9"],
 *   cluster: "demo",
 *   connection: { user: "ada", pass: "secret" },
 * });
 * ```
 *
 * @throws {TypeError} If the name of the cluster or a URL is malformed, or there is no server.
 * @throws {RangeError} If an option is out of its range.
 */
export function natsRouter(options: NatsRouterOptions): RouterFactory {
  const settings = checkOptions(options);
  return (context) => new NatsRouter(context, settings);
}

class NatsRouter
  implements
    ConnectingRouter,
    ExplainingRouter,
    CostAwareRouter,
    QueueGroupRouter,
    SessionOwner,
    WithCounters {
  readonly #context: RouterContext;
  readonly #subjects: Subjects;
  readonly #remotes = new RemoteNodes();
  readonly #outbox: Outbox;
  readonly #subscriptions: Subscriptions;
  readonly #session: Session;
  readonly #heads = new UnicastHeads();
  readonly #epochs: EpochCheck;
  /** Number of broadcasts and of unicasts sent since the start. */
  #broadcasts = 0;
  #unicasts = 0;
  /** Cancels the next announcement; null if none is planned. */
  #cancelAnnouncement: (() => void) | null = null;
  #announcementDue = 0;
  #closed = false;
  readonly counters = {
    dropped: 0,
    oversized: 0,
    failed: 0,
    malformed: 0,
    unknown: 0,
    strangers: 0,
    conflicts: 0,
    stale: 0,
    implausible: 0,
    duplicates: 0,
    absurd: 0,
    crowded: 0,
    missed: 0,
    lost: 0,
    reconnects: 0,
    errors: 0,
  };

  constructor(context: RouterContext, settings: NatsSettings) {
    const { counters } = this;
    const root = `devts.1.${tokenOf(settings.cluster)}`;
    this.#context = context;
    this.#subjects = new Subjects(root, context.self.id);
    this.#epochs = new EpochCheck(context);
    const outbox = new Outbox({
      clock: context.clock,
      maxPending: settings.maxPending,
      counters,
      resumed: () => this.#resumed(),
    });
    const subscriptions = new Subscriptions(
      this.#subjects.fromAny,
      (message) => this.#arrived(message),
    );
    this.#outbox = outbox;
    this.#subscriptions = subscriptions;
    this.#session = new Session(
      { context, settings, outbox, subscriptions, counters },
      this,
    );
  }

  get nodes(): ReadonlySet<NodeId> {
    return this.#remotes.ids;
  }

  get closed(): Promise<void> {
    return this.#session.closed;
  }

  get room(): Promise<void> | null {
    return this.#outbox.room;
  }

  get maxPayload(): number {
    return this.#outbox.maxPayload - UNICAST_HEADER;
  }

  // -- Connection --

  open(): Promise<number> {
    return this.#session.open();
  }

  close(): void {
    if (this.#closed) return;
    if (this.#outbox.heldSince >= 0) this.#outbox.resume();
    this.#closed = true;
    this.#stopAnnouncing();
    this.#session.close();
    this.#subscriptions.disconnected();
    this.#outbox.disconnected();
    this.#remotes.clear();
  }

  connected(): void {
    this.#announce(ASK);
    if (this.#cancelAnnouncement === null) this.#planAnnouncement();
    this.#resumeIfComplete();
  }

  ended(): void {
    this.#stopAnnouncing();
    for (const remote of this.#remotes.all) {
      this.#remove(remote, "the connection to NATS has ended");
    }
  }

  /** Reports the packets that the server refused as undelivered. */
  refused(subject: string, reason: string): void {
    for (const { to, bytes, number } of this.#outbox.refused(subject)) {
      if (to === null) {
        this.#lostByAll(bytes.subarray(BROADCAST_HEADER), reason);
      } else {
        this.#heads.take(to, number, number);
        this.#lost(to, bytes.subarray(UNICAST_HEADER), reason);
      }
    }
  }

  sendGoodbye(): void {
    this.#outbox.publish(this.#subjects.all, this.#start(GOODBYE).take());
  }

  /** Sends the data that is held back once all nodes have announced themselves again. */
  #resumeIfComplete(): void {
    const { heldSince } = this.#outbox;
    if (heldSince < 0 || this.#remotes.hasSilent) return;
    if (this.#remotes.all.every(({ heardAt }) => heardAt >= heldSince)) {
      this.#outbox.resume();
    }
  }

  /** Announces the numbers of the packets that were held back. */
  #resumed(): void {
    for (const remote of this.#remotes.all) {
      if (remote.sent > remote.base) this.#announceTo(remote);
    }
  }

  // -- Sending --

  send(
    to: readonly NodeId[] | "all",
    payload: Uint8Array,
    lane: Lane = "data",
  ): number {
    if (this.#closed) return 0;
    if (to === "all") return this.#broadcast(payload, lane);
    const targets = to.map((id) => this.#targetOf(id));
    let sent = 0;
    for (const target of targets) {
      if (this.#unicast(target, payload, lane)) sent++;
    }
    return sent;
  }

  explain(target: NodeId): RouteExplanation {
    const remote = this.#remotes.get(target);
    const { isConnected, flows, pending } = this.#outbox;
    if (remote === undefined) {
      const why = isConnected
        ? "it has not announced itself at the NATS server"
        : "there is no connection to NATS";
      return { how: "none", why, ways: [] };
    }
    if (!flows) {
      const why = isConnected
        ? `NATS is back, and others may still be on their way; ${pending}`
        : `there is no connection to NATS; ${pending}`;
      return { how: "wait", why, ways: [] };
    }
    const age = Math.round(this.#context.clock.now() - remote.heardAt);
    const why = `it was heard at the NATS server ${age} ms ago; ${pending}`;
    const nodes = [this.#context.self.id, target];
    return { how: "server", why, ways: [{ nodes, isWhole: false }] };
  }

  wait(group: string, name: string): Disposable {
    const subject = this.#subjects.toOneFromAny(group, name);
    return this.#subscriptions.join(group, subject);
  }

  sendToOne(group: string, name: string, payload: Uint8Array): boolean {
    if (this.#closed) return false;
    // It must not overtake packets that are held back.
    if (!this.#outbox.flows) {
      this.counters.dropped++;
      return false;
    }
    const subject = this.#subjects.toOne(group, name);
    return this.#outbox.control(subject, packetOf(this.#start(GROUP), payload));
  }

  /** Each packet costs one message to the server, and one from there to each receiver. */
  prefersEach(to: readonly NodeId[]): boolean {
    return 2 * to.length < 1 + this.nodes.size;
  }

  #targetOf(id: NodeId): RemoteNode {
    const remote = this.#remotes.get(id);
    if (remote !== undefined) return remote;
    if (this.#outbox.isConnected) throw new NodeUnreachableError(id);
    throw new NodeUnreachableError(
      id,
      `Cannot reach node "${id}": there is no connection to NATS`,
    );
  }

  #broadcast(payload: Uint8Array, lane: Lane): number {
    const { size } = this.nodes;
    if (size === 0) return 0;
    const subject = this.#subjects.all;
    if (lane === "control") {
      const packet = packetOf(this.#start(CONTROL), payload);
      return this.#outbox.control(subject, packet) ? size : 0;
    }
    const number = this.#broadcasts + 1;
    const bytes = packetOf(this.#start(BROADCAST).u53(number), payload);
    if (this.#outbox.isOversized(bytes)) {
      this.#lostByAll(payload, this.#oversizedReason(bytes));
      return 0;
    }
    // A dropped packet uses up its number, so that its receivers notice the gap.
    this.#broadcasts = number;
    return this.#outbox.data({ subject, bytes, to: null, number }) ? size : 0;
  }

  #unicast(target: RemoteNode, payload: Uint8Array, lane: Lane): boolean {
    const { id, subject, base } = target;
    if (lane === "control") {
      const packet = packetOf(this.#start(CONTROL), payload);
      return this.#outbox.control(subject, packet);
    }
    const number = target.sent + 1;
    const bytes = packetOf(this.#start(UNICAST).u53(base).u53(number), payload);
    if (this.#outbox.isOversized(bytes)) {
      this.#lost(id, payload, this.#oversizedReason(bytes));
      return false;
    }
    target.sent = number;
    this.#unicasts++;
    if (!this.#outbox.data({ subject, bytes, to: id, number })) return false;
    this.#heads.add(id, number, payload);
    return true;
  }

  #oversizedReason({ length }: Uint8Array): string {
    return `it has ${length} bytes, and the NATS server accepts ${this.#outbox.maxPayload} ` +
      "(max_payload)";
  }

  #start(type: number): ReturnType<typeof startPacket> {
    return startPacket(type, this.#context.self.incarnation);
  }

  #lostByAll(payload: Uint8Array, reason: string): void {
    for (const id of [...this.nodes]) this.#lost(id, payload, reason);
  }

  #lost(id: NodeId, payload: Uint8Array, reason: string): void {
    this.counters.lost++;
    const head = payload.subarray(0, HEAD);
    this.#context.up.undelivered(id, head, this.#context.self.id, reason);
  }

  // -- Announcements --

  #announce(flags: number): void {
    this.#outbox.control(this.#subjects.all, this.#announcement(flags, 0, 0));
  }

  /** Announces this node to another one, with the numbers of the unicasts to it. */
  #announceTo({ id, subject, base, sent }: RemoteNode): void {
    const last = this.#outbox.left(id, sent);
    this.#outbox.control(subject, this.#announcement(0, base, last));
  }

  #announcement(flags: number, base: number, sent: number): Uint8Array {
    const broadcasts = this.#outbox.left(null, this.#broadcasts);
    const writer = this.#start(ANNOUNCEMENT).u8(flags).u53(broadcasts);
    writer.u53(base).u53(sent);
    // Nodes reach each other through the server, and need no addresses.
    writePeer(writer, this.#context.self, () => false);
    return writer.take();
  }

  #planAnnouncement(): void {
    const { clock, random } = this.#context;
    const delay = ANNOUNCE_INTERVAL * (0.9 + 0.2 * random());
    this.#announcementDue = clock.now() + delay;
    this.#cancelAnnouncement = clock.after(delay, () => this.#tick());
  }

  #stopAnnouncing(): void {
    this.#cancelAnnouncement?.();
    this.#cancelAnnouncement = null;
  }

  /** Removes silent nodes and announces this one. */
  #tick(): void {
    const now = this.#context.clock.now();
    const delay = now - this.#announcementDue;
    for (const remote of this.#remotes.all) {
      // While this node was suspended, it received nothing.
      if (delay > ANNOUNCE_INTERVAL) remote.heardAt += delay;
      if (now - remote.heardAt > SILENCE_LIMIT) {
        this.#remove(remote, "it has been silent");
      }
    }
    this.#remotes.forgetLeft(now);
    if (this.#closed) return;
    this.#session.renewSubscriptions();
    this.#announce(0);
    this.#planAnnouncement();
  }

  // -- Nodes --

  member(event: MemberEvent): void {
    if (this.#closed || event.type !== "leave") return;
    const { member: { id, incarnation }, reason } = event;
    if (reason === "restarted") return;
    if (reason === "left") this.#markLeft(id, epochOf(incarnation));
    const remote = this.#remotes.get(id);
    if (remote !== undefined) this.#remove(remote, `it is gone: ${reason}`);
  }

  /** Handles the announcement of a known, a new or a restarted node. */
  #announced(peer: Peer): RemoteNode | null {
    const remote = this.#remotes.get(peer.id);
    if (remote?.epoch === epochOf(peer.incarnation)) {
      remote.heardAt = this.#context.clock.now();
      return remote;
    }
    if (remote !== undefined) this.#remove(remote, "it was restarted");
    const added = this.#remotes.add({
      id: peer.id,
      subject: this.#subjects.to(peer.id),
      epoch: epochOf(peer.incarnation),
      heardAt: this.#context.clock.now(),
      // Above all numbers that were ever used for this node.
      sent: this.#unicasts,
      base: this.#unicasts,
    });
    if (added === null) {
      this.counters.crowded++;
      return null;
    }
    this.#context.up.link?.({ type: "up", peer });
    return this.#remotes.get(peer.id) === added ? added : null;
  }

  #markLeft(id: NodeId, epoch: number): void {
    this.#remotes.markLeft(id, epoch, this.#context.clock.now());
  }

  /** Removes a node. If it comes back, its packets since then are reported as missed. */
  #remove(remote: RemoteNode, reason: string): void {
    const { id } = remote;
    if (!this.#remotes.remove(remote)) return;
    for (const { bytes } of this.#outbox.take(id)) {
      this.#lost(id, bytes.subarray(UNICAST_HEADER), reason);
    }
    this.#heads.forget(id);
    this.#context.up.link?.({ type: "down", id, reason });
  }

  // -- Receiving --

  /** Counts packets from links of the program: this router uses none. */
  receive(): void {
    if (!this.#closed) this.counters.strangers++;
  }

  /** Ignores links of the program. */
  link(): void {}

  #arrived({ subject, data }: Msg): void {
    if (this.#closed) return;
    try {
      this.#read(subject, data);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.counters.malformed++;
    }
  }

  #read(subject: string, data: Uint8Array): void {
    const from = senderOf(subject);
    const reader = new Reader(data);
    const version = reader.u8();
    const type = reader.u8();
    if (version !== VERSION || type < BROADCAST || type > GROUP) {
      this.counters.unknown++;
      if (version < VERSION && type === ANNOUNCEMENT) {
        this.#context.up.tooOld?.(from);
      }
      return;
    }
    const incarnation = reader.u53();
    if (!this.#isCurrent(from, epochOf(incarnation))) return;
    if (type === ANNOUNCEMENT) {
      return this.#readAnnouncement(from, incarnation, reader);
    }
    const remote = this.#remotes.get(from);
    if (remote === undefined || remote.epoch !== epochOf(incarnation)) {
      this.counters.strangers++;
      return;
    }
    remote.heardAt = this.#context.clock.now();
    if (type === BROADCAST) this.#readBroadcast(remote, reader);
    else if (type === UNICAST) this.#readUnicast(remote, reader);
    else if (type === LOST) this.#readLost(remote, reader);
    else if (type === GOODBYE) this.#readGoodbye(remote, reader);
    else this.#deliver(remote, reader);
  }

  /** Returns true if a packet may be from the current incarnation of its sender. */
  #isCurrent(from: NodeId, epoch: number): boolean {
    if (from === this.#context.self.id) this.counters.conflicts++;
    else if (!this.#epochs.isPlausible(epoch)) this.counters.implausible++;
    else if (this.#remotes.isStale(from, epoch)) this.counters.stale++;
    else return true;
    return false;
  }

  #readAnnouncement(from: NodeId, incarnation: number, reader: Reader): void {
    const flags = reader.u8();
    const broadcasts = reader.u53();
    const base = reader.u53();
    const sent = reader.u53();
    if (readId(reader) !== from || reader.u53() !== incarnation) {
      throw new MalformedError("A node announces another");
    }
    const peer = readContent(reader, from, incarnation);
    reader.end();
    // A node that is new to this one may not know this one either.
    const mustAnswer = (flags & ASK) !== 0 ||
      this.#remotes.get(from) === undefined;
    const remote = this.#announced(peer);
    if (remote === null) return;
    this.#compareNumbers(remote, broadcasts, base, sent);
    if (mustAnswer) this.#announceTo(remote);
    this.#resumeIfComplete();
  }

  /** Compares the sequence numbers that a node has announced with the received ones. */
  #compareNumbers(
    remote: RemoteNode,
    broadcasts: number,
    base: number,
    sent: number,
  ): void {
    const last = remote.lastBroadcast;
    if (last < 0) remote.lastBroadcast = broadcasts;
    else if (broadcasts > last && this.#isCredible(broadcasts, last)) {
      this.#missed(remote, broadcasts - last);
      remote.lastBroadcast = broadcasts;
    }
    if (sent > base && sent > remote.lastUnicast) {
      this.#skipUnicasts(remote, base, sent);
    }
  }

  #readBroadcast(remote: RemoteNode, reader: Reader): void {
    const number = reader.u53();
    const last = remote.lastBroadcast < 0 ? number - 1 : remote.lastBroadcast;
    if (!this.#isNew(number, last)) return;
    remote.lastBroadcast = number;
    this.#missed(remote, number - 1 - last);
    this.#deliver(remote, reader);
  }

  #readUnicast(remote: RemoteNode, reader: Reader): void {
    const base = reader.u53();
    const number = reader.u53();
    if (base >= number) {
      throw new MalformedError("A number is before its first");
    }
    const last = Math.max(remote.lastUnicast, base);
    if (!this.#isNew(number, last)) return;
    if (number - 1 > last) this.#skipUnicasts(remote, base, number - 1);
    remote.lastUnicast = number;
    this.#deliver(remote, reader);
  }

  #isNew(number: number, last: number): boolean {
    if (number > last) return this.#isCredible(number, last);
    this.counters.duplicates++;
    return false;
  }

  #isCredible(number: number, last: number): boolean {
    if (number - last <= MAX_JUMP) return true;
    this.counters.absurd++;
    return false;
  }

  /** Reports the unicasts up to a number as lost, also to their sender. */
  #skipUnicasts(remote: RemoteNode, base: number, upTo: number): void {
    const last = Math.max(remote.lastUnicast, base);
    if (!this.#isCredible(upTo, last)) return;
    remote.lastUnicast = upTo;
    const bytes = this.#start(LOST).u53(last + 1).u53(upTo).take();
    this.#outbox.control(remote.subject, bytes);
    this.#missed(remote, upTo - last);
  }

  #missed({ id }: RemoteNode, count: number): void {
    if (count === 0) return;
    this.counters.missed += count;
    this.#context.up.missed?.(id, count);
  }

  #readLost({ id }: RemoteNode, reader: Reader): void {
    const first = reader.u53();
    const last = reader.u53();
    reader.end();
    const reason = "it was lost between two connections to NATS";
    for (const head of this.#heads.take(id, first, last)) {
      this.#lost(id, head, reason);
    }
  }

  #readGoodbye(remote: RemoteNode, reader: Reader): void {
    reader.end();
    this.#markLeft(remote.id, remote.epoch);
    this.#remove(remote, "it said goodbye");
  }

  #deliver({ id }: RemoteNode, reader: Reader): void {
    // A view would keep the whole buffer of the connection in memory.
    this.#context.up.deliver(id, reader.rest().slice());
  }
}
