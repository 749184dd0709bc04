import {
  type ActiveShape,
  applyFault,
  type Fault,
  type NetworkPartition,
} from "./faults.ts";
import { seededRandom, seedFor } from "../common/random.ts";
import { VirtualClock } from "./virtual_clock.ts";
import { MachineHost } from "./virtual_machine.ts";
import { AddressBook, NodeHost } from "./virtual_node.ts";
import { topologyOf } from "./virtual_topology.ts";
import type {
  LinkShape,
  VirtualMachine,
  VirtualMachineOptions,
  VirtualNetworkOptions,
  VirtualNode,
  VirtualNodeOptions,
} from "./virtual_types.ts";
import type { SimListener } from "./virtual_transport.ts";
import type { WiredHost } from "./virtual_wire.ts";
import { type PacketTap, World } from "./virtual_world.ts";
import type { Topology } from "../explain.ts";
import { incarnationAt } from "../incarnation.ts";
import type { NodeId } from "../types.ts";

export type {
  ClockSkew,
  Delivery,
  LinkShape,
  RestartOptions,
  SelfChange,
  Undelivered,
  VirtualHost,
  VirtualMachine,
  VirtualMachineOptions,
  VirtualNetworkOptions,
  VirtualNode,
  VirtualNodeOptions,
} from "./virtual_types.ts";

/**
 * A simulated network in virtual time, for tests of routers, memberships and whole
 * nodes. It does no I/O, and the same seed always gives the same run.
 *
 * - **Links** are ordered and lose nothing while they are open: a lost transmission is
 *   repeated, and later packets wait for it. `links.send` returns false if `outbox`
 *   packets are in flight. A link without progress for `giveUp` ms breaks and loses its
 *   packets.
 * - **Datagrams.** With the option `datagrams`, packets of the control lane can be lost,
 *   duplicated and reordered.
 * - **Dials.** If no node has the dialled address, the dial is refused after a round
 *   trip. If the node is paused, without power or on the other side of a partition, the
 *   dial fails after `dialTimeout`.
 * - **One link.** Two nodes have at most one link. If they dial each other, the later
 *   dial finds the link of the earlier one. The router is notified of a link before the
 *   membership.
 * - **Randomness.** The links, each run of a node, and `random` have separate generators
 *   from the seed. So one more packet of a node does not change the random numbers of
 *   another.
 *
 * @example Three nodes in a row
 * ```ts
 * import { heartbeat } from "@devts/routing/heartbeat";
 * import { peerRouter } from "@devts/routing/peer";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assertEquals } from "@std/assert";
 *
 * const network = new VirtualNetwork({ seed: 3, latency: 5 });
 * for (const id of ["ada", "bob"]) {
 *   network.add(id, { router: peerRouter(), membership: heartbeat() });
 * }
 * network.connect("ada", "bob");
 * const ms = network.clock.until(() => network.node("ada").members.has("bob"));
 *
 * assertEquals(ms, 10);
 * ```
 *
 * @example Planned faults, and invariants
 * ```ts
 * import { heartbeat } from "@devts/routing/heartbeat";
 * import { peerRouter } from "@devts/routing/peer";
 * import { VirtualNetwork } from "@devts/routing/testing";
 * import { assert, assertEquals } from "@std/assert";
 *
 * function run(): string {
 *   const network = new VirtualNetwork({ seed: 7, latency: 5, jitter: 20, loss: 0.1 });
 *   network.always("no node lists itself", ({ id, members }) => assert(!members.has(id)));
 *   network.atRest("every node knows all others", ({ nodes }) => {
 *     for (const node of nodes) assertEquals(node.members.size, nodes.length - 1);
 *   });
 *   for (const id of ["ada", "bob", "cyd"]) {
 *     network.add(id, { router: peerRouter(), membership: heartbeat() });
 *     if (id !== "ada") network.connect(id, "ada");
 *   }
 *   network.play([
 *     { at: 2_000, do: "cut", from: ["ada"], to: ["bob"], how: "one-way", for: 1_500 },
 *     { at: 2_500, do: "stall", node: "cyd", for: 2_000 },
 *   ]);
 *   network.rest(30_000);
 *   return network.hash;
 * }
 *
 * assertEquals(run(), run());
 * ```
 */
export class VirtualNetwork {
  /** The virtual time of the network. */
  readonly clock: VirtualClock = new VirtualClock();
  /** Randomness for the test. Nodes and links have their own. */
  readonly random: () => number;
  readonly #world: World;
  readonly #hosts = new Map<NodeId, WiredHost>();
  readonly #addressBook = new AddressBook();
  readonly #listeners = new Map<string, SimListener>();
  readonly #shapes: ActiveShape[] = [];
  readonly #goals: {
    readonly name: string;
    readonly check: (network: VirtualNetwork) => void;
  }[] = [];

  /**
   * Makes a network without nodes.
   *
   * @throws {RangeError} If a chance or a time is out of its range.
   */
  constructor(options: VirtualNetworkOptions = {}) {
    this.#world = new World(this.clock, options);
    this.random = seededRandom(seedFor(this.#world.seed, "network"));
  }

  /** All nodes, running or not, in the order in which they were added. */
  get nodes(): VirtualNode[] {
    return [...this.#hosts.values()].filter((host) => host instanceof NodeHost);
  }

  /** All machines, running or not, in the order in which they were added. */
  get machines(): VirtualMachine[] {
    return [...this.#hosts.values()].filter((host) =>
      host instanceof MachineHost
    );
  }

  /** Number of events so far, such as timers and packets. */
  get events(): number {
    return this.#world.heap.count;
  }

  /** Hash of all events, as 16 hexadecimal digits. Equal runs have equal hashes. */
  get hash(): string {
    return this.#world.trace.hash;
  }

  /** The last events, one per line. The option `record` limits their number. */
  get trace(): string[] {
    return this.#world.trace.lines;
  }

  /**
   * Adds a node and starts it. It has no links.
   *
   * @throws {TypeError} If the name is in use.
   */
  add(id: NodeId, options: VirtualNodeOptions): VirtualNode {
    this.#assertNew(id);
    const host = new NodeHost(
      this.#world,
      this.#hosts.size,
      id,
      options,
      this.#addressBook,
    );
    this.#hosts.set(id, host);
    host.start(incarnationAt(host.wallClock()));
    return host;
  }

  /**
   * Adds a machine for any program, such as a whole node, and starts it.
   *
   * @example Connect two machines
   * ```ts
   * import { VirtualNetwork } from "@devts/routing/testing";
   * import { assertEquals } from "@std/assert";
   *
   * const network = new VirtualNetwork({ latency: 20 });
   * const ada = network.machine("ada");
   * const bob = network.machine("bob");
   * async function serve(): Promise<void> {
   *   for await (const connection of await ada.transport.listen("virtual://ada")) {
   *     await connection.send(new TextEncoder().encode("hello"));
   *   }
   * }
   * async function ask(): Promise<string> {
   *   const connection = await bob.transport.connect("virtual://ada");
   *   const message = await connection.receive();
   *   return new TextDecoder().decode(message ?? undefined);
   * }
   * serve();
   *
   * assertEquals(await network.clock.settle(ask()), "hello");
   * assertEquals(network.clock.now(), 40);
   * ```
   *
   * @throws {TypeError} If the name is in use.
   */
  machine(id: NodeId, options: VirtualMachineOptions = {}): VirtualMachine {
    this.#assertNew(id);
    const host = new MachineHost(
      this.#world,
      this.#hosts.size,
      id,
      options,
      this.#listeners,
    );
    this.#hosts.set(id, host);
    host.start();
    return host;
  }

  /**
   * Returns a node by its name.
   *
   * @throws {TypeError} If there is none.
   */
  node(id: NodeId): VirtualNode {
    return this.#node(id);
  }

  /**
   * Returns the current nodes, machines and open links, for example for `topologySvg`. A
   * node that does not run is `failed`. A node that another one suspects is `suspect`. A
   * link across a partition is `slow`.
   */
  topology(): Topology {
    return topologyOf([...this.#hosts.values()]);
  }

  // Links and partitions

  /** Makes `from` dial `to`, as a program does to join a cluster. */
  connect(from: NodeId, to: NodeId): void {
    this.#world.note(`connect ${from} to ${to}`);
    this.#node(from).dial(this.#node(to).self);
  }

  /** Ends the link between two nodes. Both are notified. */
  disconnect(a: NodeId, b: NodeId, reason = "disconnected"): void {
    this.#world.note(`disconnect ${a} from ${b}`);
    this.#node(a).linkTo(b)?.disconnect(reason);
  }

  /**
   * Changes the latency and the losses of one direction of a link, or of all links. A
   * change of one link takes precedence.
   *
   * @returns The previous values. Pass them to `shape` to restore them.
   * @throws {RangeError} If a value is out of its range.
   */
  shape(
    change: Partial<LinkShape>,
    link?: { readonly from: NodeId; readonly to: NodeId },
  ): Partial<LinkShape> {
    const where = link === undefined ? "all" : `${link.from} to ${link.to}`;
    this.#world.note(`shape ${where}: ${JSON.stringify(change)}`);
    const before = this.#world.reshape(change, link);
    for (const host of this.#hosts.values()) host.reshape();
    return before;
  }

  /**
   * Partitions two nodes until `heal`. With `silence`, their link stays open and holds
   * packets, and dials time out. With `links`, their link ends too. With `one-way`, only
   * packets from `a` to `b` are held.
   */
  cut(a: NodeId, b: NodeId, how: NetworkPartition = "silence"): void {
    this.#world.note(`cut ${a} from ${b}, ${how}`);
    const one = this.#host(a);
    const other = this.#host(b);
    if (how === "links") {
      for (const end of [...one.ends]) {
        if (end.other.host === other) end.breakBoth("connection reset");
      }
    }
    one.cut(other);
    if (how !== "one-way") other.cut(one);
  }

  /** Ends the partition between two nodes. Held packets are sent again. */
  heal(a: NodeId, b: NodeId): void {
    this.#world.note(`heal ${a} and ${b}`);
    const one = this.#host(a);
    const other = this.#host(b);
    one.heal(other);
    other.heal(one);
  }

  /** Partitions every node of one group from every node of the other. */
  partition(
    one: readonly NodeId[],
    other: readonly NodeId[],
    how: NetworkPartition = "silence",
  ): void {
    for (const a of one) for (const b of other) this.cut(a, b, how);
  }

  /** Ends all partitions. */
  healAll(): void {
    this.#world.note("heal all");
    this.#world.healAll();
    for (const host of this.#hosts.values()) host.unblock();
  }

  // Faults

  /**
   * Plans faults, at their times from now. A fault that is impossible at its time is
   * skipped.
   */
  play(faults: readonly Fault[]): void {
    for (const fault of faults) {
      this.#world.plan(fault.at, () => this.#apply(fault));
    }
  }

  // Invariants

  /**
   * Calls `check` with a node after each of its events. If `check` throws, the call that
   * lets time pass throws an {@linkcode InvariantError}.
   */
  always(name: string, check: (node: VirtualNode) => void): void {
    this.#world.invariants.push({ name, check });
  }

  /** Adds a check for {@linkcode VirtualNetwork.rest}. */
  atRest(name: string, check: (network: VirtualNetwork) => void): void {
    this.#goals.push({ name, check });
  }

  /**
   * Lets `ms` milliseconds pass, and then runs the checks of
   * {@linkcode VirtualNetwork.atRest}.
   *
   * @throws {InvariantError} If a check throws.
   */
  rest(ms: number): void {
    this.clock.tick(ms);
    for (const { name, check } of this.#goals) {
      this.#world.assert(name, null, () => check(this));
    }
  }

  /** Calls back for each packet that a link takes, and each message of a connection. */
  tap(tap: PacketTap): void {
    this.#world.taps.push(tap);
  }

  #shapeWithUndo(
    change: Partial<LinkShape>,
    link?: { readonly from: NodeId; readonly to: NodeId },
  ): () => void {
    // A link must not keep the values of all links, which may be those of another fault.
    const own = link && this.#world.ownShapeOf(link.from, link.to);
    const before = this.shape(change, link);
    return () => {
      if (link) this.#world.clearOwnShape(link.from, link.to);
      this.shape(own ?? before, link);
    };
  }

  #apply(fault: Fault): void {
    const end = applyFault(
      {
        host: (id) => this.#host(id),
        leave: (id) => this.#node(id).leave(),
        connect: (from, to) => this.connect(from, to),
        disconnect: (a, b) => this.disconnect(a, b),
        partition: (one, other, how) => this.partition(one, other, how),
        heal: (one, other) => {
          for (const a of one) for (const b of other) this.heal(a, b);
        },
        healAll: () => this.healAll(),
        shape: (change, link) => this.#shapeWithUndo(change, link),
      },
      fault,
      this.#shapes,
    );
    if (fault.for !== undefined) this.#world.plan(fault.for, end);
  }

  #host(id: NodeId): WiredHost {
    const host = this.#hosts.get(id);
    if (host !== undefined) return host;
    throw new TypeError(`Cannot find node "${id}" in the network`);
  }

  #node(id: NodeId): NodeHost {
    const host = this.#host(id);
    if (host instanceof NodeHost) return host;
    throw new TypeError(`Cannot use "${id}" as a node: it is a machine`);
  }

  #assertNew(id: NodeId): void {
    if (!this.#hosts.has(id)) return;
    throw new TypeError(`Cannot add node "${id}": it exists`);
  }
}
