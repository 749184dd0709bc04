/** Nodes for tests, in a network of their own. Contains no tests. */
import { incarnationAbove, nextIncarnation } from "@devts/routing";
import { peerRouter } from "@devts/routing/peer";
import { swim } from "@devts/routing/swim";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { msgpackr } from "@devts/protocol/msgpackr";
import { v1 } from "@devts/protocol/v1";
import {
  type Connection,
  type Transport,
  wrapConnection,
  wrapTransport,
} from "@devts/transport";
import { memory, MemoryNetwork } from "@devts/transport/memory";
import { Node } from "../node.ts";
import { Log, pass, passFor, START } from "./_support.ts";
import type {
  AnyEvents,
  NodeParts,
  SystemEventName,
  SystemEvents,
} from "../types.ts";

/** A node under test, with its log and its system events. */
export interface Tested<E extends object> {
  readonly node: Node<E>;
  readonly log: Log;
  /** System events that it fired, in order. */
  readonly fired: readonly FiredEvent[];
}

/** A system event. */
export type FiredEvent = {
  [K in SystemEventName]: {
    readonly name: K;
    readonly event: SystemEvents[K];
  };
}[SystemEventName];

/** A network in one process, whose nodes share a virtual clock. */
export class World implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly network = new MemoryNetwork();
  readonly random = seededRandom(7);
  readonly #nodes: Node<object>[] = [];
  readonly #cuts = new Map<string, (isCut: boolean) => void>();
  readonly #connections = new Map<string, Set<Connection>>();

  /** Creates a node. `overrides` replace its parts. */
  add<E extends object = AnyEvents>(
    id: string,
    overrides: Partial<NodeParts> = {},
  ): Tested<E> {
    const log = new Log();
    const node = new Node<E>(this.parts(id, { logger: log, ...overrides }));
    this.#nodes.push(node);
    return { node, log, fired: listenToAll(node) };
  }

  /** Returns the parts of a node. */
  parts(id: string, overrides: Partial<NodeParts> = {}): NodeParts {
    return {
      cluster: "test",
      id,
      incarnations: incarnationsFrom(START),
      transport: overrides.transport ?? this.#cuttable(id),
      link: (connection) => connection,
      protocol: v1(),
      codec: msgpackr(),
      router: peerRouter(),
      membership: swim(),
      logger: new Log(),
      clock: this.clock,
      wallClock: () => Date.UTC(2026, 0, 1) + this.clock.now(),
      random: this.random,
      advertise: [],
      insecure: false,
      meta: undefined,
      limits: {},
      ...overrides,
    };
  }

  /** Isolates a node: its messages are lost, and no other node can reach it. */
  cut(id: string): void {
    this.#cuts.get(id)?.(true);
  }

  /** Closes the connections of a node, as the system does when the process is killed. */
  kill(id: string): void {
    this.cut(id);
    for (const connection of this.#connections.get(id) ?? []) {
      connection.close(new Error("its process was killed"));
    }
  }

  /** Reverses `cut`. Lost messages stay lost. */
  mend(id: string): void {
    this.#cuts.get(id)?.(false);
  }

  /** Closes all nodes. */
  async [Symbol.asyncDispose](): Promise<void> {
    const closing = Promise.all(this.#nodes.map((node) => node.close()));
    await passFor(this.clock, closing);
  }

  #cuttable(id: string): Transport {
    let isCut = false;
    /** Closes of this node that the others learn of when the network is back. */
    let closes: (() => void)[] = [];
    this.#cuts.set(id, (value) => {
      isCut = value;
      if (isCut) return;
      for (const close of closes) close();
      closes = [];
    });
    const connections = new Set<Connection>();
    this.#connections.set(id, connections);
    const inner = memory(this.network);
    return wrapTransport(inner, {
      connect: (address, options) =>
        isCut
          ? Promise.reject(new Error("the network is down"))
          : inner.connect(address, options),
      connection: (connection) => {
        connections.add(connection);
        return deaf(connection, () => isCut, (close) => closes.push(close));
      },
    });
  }
}

/** A connection that silently loses all messages after it was cut, and hides its end. */
function deaf(
  connection: Connection,
  isCut: () => boolean,
  closeLater: (close: () => void) => void,
): Connection {
  const ended = Promise.withResolvers<null>();
  return wrapConnection(connection, {
    send: (message) => isCut() ? Promise.resolve() : connection.send(message),
    async receive(options) {
      for (;;) {
        const received = connection.receive(options);
        received.catch(() => {}); // it may end after this connection
        const message = await Promise.race([received, ended.promise]);
        if (message === null || !isCut()) return message;
      }
    },
    close(reason) {
      if (!isCut()) return connection.close(reason);
      ended.resolve(null);
      closeLater(() => connection.close(reason));
      return Promise.resolve();
    },
  });
}

/** Incarnations of a start of a node, from a given one on. */
export function incarnationsFrom(first: number): NodeParts["incarnations"] {
  return { first, next: nextIncarnation, above: incarnationAbove };
}

/** Creates a network with a virtual clock. */
export function virtualWorld(): World {
  return new World();
}

/** Creates two nodes, "ada" and "bob", that have joined each other. */
export async function pair<E extends object = AnyEvents>(
  world: World,
  overrides: Partial<NodeParts> = {},
): Promise<{ one: Tested<E>; two: Tested<E> }> {
  const one = world.add<E>("ada", overrides);
  const two = world.add<E>("bob", overrides);
  await passFor(world.clock, one.node.listen("memory://ada"));
  await passFor(world.clock, two.node.listen("memory://bob"));
  await passFor(world.clock, two.node.join("memory://ada"));
  await pass(world.clock, 1_000);
  return { one, two };
}

/** Creates a node for each id. All others have joined the first. */
export async function joinedNodes(
  world: World,
  ids: readonly string[],
): Promise<Node[]> {
  const nodes = ids.map((id) => world.add(id).node);
  for (const [at, node] of nodes.entries()) {
    await passFor(world.clock, node.listen(`memory://${node.id}`));
    if (at > 0) await passFor(world.clock, node.join(`memory://${ids[0]}`));
  }
  return nodes;
}

const SYSTEM_EVENTS: readonly SystemEventName[] = [
  "ready",
  "join",
  "leave",
  "update",
  "missed",
  "deadLetter",
  "slowLink",
  "contractMismatch",
  "duplicateId",
  "error",
  "close",
];

function listenToAll<E extends object>(node: Node<E>): FiredEvent[] {
  const fired: FiredEvent[] = [];
  function listen<K extends SystemEventName>(
    name: K,
    make: (event: SystemEvents[K]) => FiredEvent,
  ): void {
    node.onSystem(name, (event) => fired.push(make(event)));
  }
  listen("ready", (event) => ({ name: "ready", event }));
  listen("join", (event) => ({ name: "join", event }));
  listen("leave", (event) => ({ name: "leave", event }));
  listen("update", (event) => ({ name: "update", event }));
  listen("missed", (event) => ({ name: "missed", event }));
  listen("deadLetter", (event) => ({ name: "deadLetter", event }));
  listen("slowLink", (event) => ({ name: "slowLink", event }));
  listen("contractMismatch", (event) => ({ name: "contractMismatch", event }));
  listen("duplicateId", (event) => ({ name: "duplicateId", event }));
  listen("error", (event) => ({ name: "error", event }));
  listen("close", (event) => ({ name: "close", event }));
  return fired;
}

/** Counts the system events by name. */
export function tally(fired: readonly FiredEvent[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const name of SYSTEM_EVENTS) {
    const count = fired.filter((one) => one.name === name).length;
    if (count > 0) counts[name] = count;
  }
  return counts;
}

/** A transport whose dials never end unless they are aborted. */
export function silent(transport: Transport): Transport {
  return {
    schemes: transport.schemes,
    listen: (address) => transport.listen(address),
    connect: (_address, options) =>
      new Promise((_resolve, reject) => {
        const { signal } = options ?? {};
        signal?.addEventListener("abort", () => reject(signal.reason));
      }),
  };
}

/** A transport that delays dials and messages by `delay`, in order. */
export function delayed(
  network: MemoryNetwork,
  clock: VirtualClock,
  delay: () => number,
): Transport {
  const inner = memory(network);
  return wrapTransport(inner, {
    async connect(address, options) {
      await new Promise<void>((resolve) => clock.after(delay(), resolve));
      return await inner.connect(address, options);
    },
    connection: (connection) => late(connection, clock, delay),
  });
}

function late(
  connection: Connection,
  clock: VirtualClock,
  delay: () => number,
): Connection {
  let free = 0;
  let broken = false;
  function inTurn(action: () => Promise<void>): void {
    free = Math.max(free, clock.now() + delay());
    clock.after(free - clock.now(), () => {
      if (!broken) action().catch(() => {});
    });
  }
  return wrapConnection(connection, {
    send(message) {
      const copy = message.slice();
      inTurn(() => connection.send(copy));
      return Promise.resolve();
    },
    close(reason) {
      if (reason) {
        broken = true;
        return connection.close(reason);
      }
      const { promise, resolve } = Promise.withResolvers<void>();
      inTurn(() => connection.close().then(resolve));
      return promise;
    },
  });
}

/** Makes a connection a slow line: messages leave one after the other, with `rate` bytes per ms. */
export function slowLine(
  connection: Connection,
  clock: VirtualClock,
  rate: number,
): Connection {
  let free = 0;
  return wrapConnection(connection, {
    send(message) {
      const copy = message.slice();
      free = Math.max(free, clock.now()) + copy.length / rate;
      clock.after(free - clock.now(), () => {
        connection.send(copy).catch(() => {});
      });
      return Promise.resolve();
    },
  });
}
