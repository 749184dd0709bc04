/** Shared by the tests of swim(). This file registers none of its own. */
import { assertEquals } from "@std/assert";
import { Reader, Writer } from "../common/bytes.ts";
import { readId } from "../common/peer_codec.ts";
import {
  ACK,
  ALIVE,
  DEAD,
  encodedAlive,
  EncodedUpdate,
  GOSSIP,
  LEFT,
  PING,
  PING_REQ,
  PING_REQ_ACK,
  readUpdates,
  SUSPECT,
  SYNC,
  SYNC_REQ,
  type Update,
} from "./swim_wire.ts";
import { incarnationAt, nextIncarnation } from "../incarnation.ts";
import { peerRouter } from "../peer.ts";
import { swim, type SwimOptions } from "./swim.ts";
import {
  seededRandom,
  VirtualClock,
  VirtualNetwork,
  type VirtualNetworkOptions,
} from "../testing.ts";
import type {
  ConfirmingMembership,
  MemberEvent,
  Membership,
  NodeId,
  Peer,
  WithCounters,
} from "../types.ts";

export const INCARNATION: number = incarnationAt(Date.UTC(2026, 0, 1));
export const HOUR = 3_600_000 * 4096;
export const REACHED = 0;
export const NO_ANSWER = 1;
export const LINK_LOST = 2;
export const NO_ROUTE = 3;
export const SETTLED = 1;
export const WANTED = 1;

/** A message of the node under test. Fields that its type lacks are 0 or empty. */
export interface Sent {
  readonly to: NodeId;
  readonly type: number;
  readonly flags: number;
  /** The known incarnation, the number of the probe, or the position of the next page. */
  readonly number: number;
  readonly target: NodeId;
  readonly outcome: number;
  readonly updates: readonly Update[];
  readonly length: number;
}

/** The membership of node "self". The test plays all other nodes. */
export class Bench {
  readonly clock = new VirtualClock();
  readonly events: string[] = [];
  readonly dialled: string[] = [];
  /** Nodes that it requested links with because others reported them. */
  readonly requestedLinks: Peer[] = [];
  /** Nodes without a route. */
  readonly unreachable = new Set<NodeId>();
  readonly membership:
    & Membership
    & Partial<ConfirmingMembership & WithCounters>;
  self: Peer = peer("self");
  #sent: Sent[] = [];
  /** Number of sent messages that pass() has answered. */
  #seen = 0;

  /** With `isDirect`, a route needs a link. */
  constructor(options: SwimOptions = {}, isDirect = false) {
    const self = () => this.self;
    this.membership = swim(options)({
      get self() {
        return self();
      },
      clock: this.clock,
      random: seededRandom(1),
      send: (to, message) => this.#send(to, message),
      mayTell: () => true,
      reaches: (id) => !this.unreachable.has(id),
      ...(isDirect && { meet: (peer: Peer) => this.requestedLinks.push(peer) }),
      refute: (suspected) => {
        this.self = { ...this.self, incarnation: nextIncarnation(suspected) };
        this.membership.update();
      },
      changed: (event) => this.events.push(labelOf(event)),
      connect: ({ id }) => this.dialled.push(id),
    });
  }

  get candidates(): string[] {
    return [...this.membership.candidates?.keys() ?? []];
  }

  get counters(): Readonly<Record<string, number>> {
    return this.membership.counters ?? {};
  }

  up(...ids: NodeId[]): void {
    for (const id of ids) this.membership.link({ type: "up", peer: peer(id) });
  }

  /** Opens links, answers the first syncs, and waits until nothing more is sent. */
  settle(...ids: NodeId[]): void {
    this.up(...ids);
    for (const id of ids) this.sync(id, []);
    this.pass(5000, ...ids);
    this.take();
    this.sent();
  }

  /** Opens the link to a reported node. */
  linked(peer: Peer): void {
    this.unreachable.delete(peer.id);
    this.membership.link({ type: "up", peer });
  }

  down(id: NodeId): void {
    this.unreachable.add(id);
    this.membership.link({ type: "down", id, reason: "end" });
  }

  refused(id: NodeId): void {
    this.membership.link({ type: "unreachable", id, reason: "refused" });
  }

  /** Lets time pass while these nodes answer each ping at once. */
  pass(ms: number, ...alive: NodeId[]): void {
    for (let passed = 0; passed < ms; passed += 10) {
      this.clock.tick(10);
      for (const { to, type } of this.#sent.slice(this.#seen)) {
        if (type === PING && alive.includes(to)) this.membership.heard(to);
      }
      this.#seen = this.#sent.length;
    }
  }

  /** Lets time pass until a message of this type goes to a node. */
  until(type: number, to: NodeId, ...alive: NodeId[]): Sent {
    for (let passed = 0; passed < 120_000; passed += 10) {
      const found = this.#sent.find((sent) =>
        sent.type === type && sent.to === to
      );
      if (found !== undefined) return found;
      this.pass(10, ...alive);
    }
    throw new Error(`it sent "${to}" no message of type ${type}`);
  }

  report(from: NodeId, ...updates: Update[]): void {
    this.#receive(from, start(GOSSIP), updates);
  }

  ping(from: NodeId, known: number, flags = 0, digest = 0): void {
    this.#receive(from, start(PING).u8(flags).u53(known).u32(digest), []);
  }

  pingReq(from: NodeId, number: number, target: NodeId): void {
    this.#receive(from, start(PING_REQ).u32(number).string(target).u53(0), []);
  }

  pingReqAck(from: NodeId, number: number, outcome: number): void {
    this.#receive(from, start(PING_REQ_ACK).u32(number).u8(outcome), []);
  }

  sync(from: NodeId, peers: readonly Peer[], next = 0, flags = 0): void {
    this.#receive(from, start(SYNC).u8(flags).u53(next), peers.map(alive));
  }

  /** Takes the events since the last call. */
  take(): string[] {
    return this.events.splice(0);
  }

  /** Takes the messages since the last call: of one type, or all. */
  sent(type?: number): Sent[] {
    const sent = this.#sent;
    this.#sent = [];
    this.#seen = 0;
    return sent.filter((each) => type === undefined || each.type === type);
  }

  /**
   * Takes the updates since the last call that are not "alive", with their recipients.
   */
  warned(): string[] {
    return this.sent(GOSSIP).flatMap(({ to, updates }) =>
      updates.filter(({ kind }) => kind !== ALIVE).map(({ kind, id }) =>
        `${to}: ${["", "", "suspect", "dead", "left"][kind]} ${id}`
      )
    );
  }

  #receive(from: NodeId, head: Writer, updates: readonly Update[]): void {
    for (const each of updates) {
      head.raw(new EncodedUpdate(each).bytesFor("self", () => true));
    }
    this.membership.receive(from, head.take());
  }

  #send(to: NodeId, message: Uint8Array): boolean {
    if (this.unreachable.has(to)) return false;
    this.#sent.push(readSent(to, message));
    return true;
  }
}

export function start(type: number): Writer {
  return new Writer().u8(1).u8(type);
}

function readSent(to: NodeId, message: Uint8Array): Sent {
  const reader = new Reader(message);
  assertEquals(reader.u8(), 1);
  const type = reader.u8();
  const isFlagged = type === PING || type === ACK || type === SYNC;
  const flags = isFlagged ? reader.u8() : 0;
  const number = type === PING_REQ || type === PING_REQ_ACK
    ? reader.u32()
    : type === PING || type === SYNC || type === SYNC_REQ
    ? reader.u53()
    : 0;
  const target = type === PING_REQ ? readId(reader) : "";
  const outcome = type === PING_REQ_ACK ? reader.u8() : -1;
  if (type === PING || type === ACK) reader.u32();
  if (type === PING_REQ) reader.u53();
  const updates = readUpdates(reader, "self", { isUseful: () => true });
  const { length } = message;
  return { to, type, flags, number, target, outcome, updates, length };
}

export function peer(
  id: NodeId,
  incarnation = INCARNATION,
  meta?: Uint8Array,
): Peer {
  const addresses = [`virtual://${id}`];
  return meta === undefined
    ? { id, incarnation, addresses }
    : { id, incarnation, addresses, meta };
}

export function alive(announced: Peer): Update {
  const { update } = encodedAlive(announced);
  return update;
}

export function suspect(
  id: NodeId,
  suspectedBy: NodeId[],
  inc = INCARNATION,
): Update {
  return { kind: SUSPECT, id, incarnation: inc, suspectedBy };
}

export function dead(id: NodeId, incarnation = INCARNATION): Update {
  return { kind: DEAD, id, incarnation };
}

export function left(id: NodeId, incarnation = INCARNATION): Update {
  return { kind: LEFT, id, incarnation };
}

export function labelOf(event: MemberEvent): string {
  const label = `${event.type} ${event.member.id}`;
  return event.type === "leave" ? `${label} ${event.reason}` : label;
}

/** A cluster in virtual time whose nodes all joined through the first one. */
export function cluster(
  count: number,
  options: VirtualNetworkOptions = {},
): VirtualNetwork {
  const network = new VirtualNetwork({ outbox: 10_000, ...options });
  const ids = Array.from({ length: count }, (_, i) => `n${i}`);
  for (const id of ids) {
    network.add(id, { router: peerRouter(), membership: swim() });
  }
  for (const id of ids.slice(1)) network.connect(id, "n0");
  network.clock.until(() => isOneView(network), 60_000);
  network.clock.tick(5000);
  return network;
}

export function isOneView(network: VirtualNetwork): boolean {
  const running = network.nodes.filter((node) => node.running);
  return running.every(({ members }) => members.size === running.length - 1) &&
    running.every((node) =>
      running.every(({ id, self }) =>
        id === node.id ||
        node.members.get(id)?.incarnation === self.incarnation
      )
    );
}
