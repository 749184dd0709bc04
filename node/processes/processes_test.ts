/** Processes that are killed, paused and cut off, in virtual time. Each check finds a planted fault. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { heartbeat } from "@devts/routing/heartbeat";
import { pathRouter } from "@devts/routing/path";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import type { Scope } from "../behaviours/scope.ts";
import { mutantTest, type Mutation } from "../../tests/harness/_mutant.ts";
import { MemoryDatabase } from "../database/_memory.ts";
import { connectionOf, databaseStorage } from "../database/connection.ts";
import { Node } from "../node.ts";
import { memoryStorage } from "../storage/memory.ts";
import type { Storage } from "../storage/types.ts";
import { simulatedParts } from "../testing.ts";
import { type Processes, processesOf } from "./processes.ts";

interface Server {
  readonly node: Node;
  readonly machine: VirtualMachine;
  readonly processes: Processes;
  /** The processes that it has reported. */
  readonly exits: string[];
}

interface ServerOptions {
  readonly id?: string;
  readonly storage?: Storage;
  readonly join?: string;
  /** `true` if its router passes packets on. */
  readonly isSparse?: boolean;
  /** `true` if its membership asks no other node before it drops one. */
  readonly judgesAlone?: boolean;
  /** A machine that it cannot reach. */
  readonly apartFrom?: string;
  /** The addresses that it announces. */
  readonly advertise?: string[];
  /** `true` if it judges others as a node on the relay does. */
  readonly isRelayed?: boolean;
  /** `true` if it reaches the database through a pooler. */
  readonly isProxied?: boolean;
}

/** Some servers with the code under test. */
class World {
  readonly network = new VirtualNetwork({ seed: 1, latency: 1 });
  readonly clock = this.network.clock;
  readonly database = new MemoryDatabase(this.clock);
  readonly #of: typeof processesOf;

  constructor(of: typeof processesOf) {
    this.#of = of;
  }

  /** Starts a server on the database. */
  shared(name: string, options: ServerOptions = {}): Promise<Server> {
    const storage = databaseStorage(
      "test",
      (context) =>
        Object.assign(this.database.connect(context), {
          isProxied: () => Promise.resolve(options.isProxied === true),
        }),
    );
    return this.start(name, { ...options, storage });
  }

  async start(
    name: string,
    options: ServerOptions = {},
  ): Promise<Server> {
    const { id = name, storage = memoryStorage(), advertise = [] } = options;
    const { join, isSparse, apartFrom, isRelayed } = options;
    const made = Promise.withResolvers<Node>();
    const machine = this.network.machine(name, {
      start: (machine) =>
        made.resolve(
          new Node({
            ...simulatedParts(machine),
            ...isSparse && { router: pathRouter() },
            ...options.judgesAlone && { membership: heartbeat() },
            id,
            advertise,
            insecure: true,
            storage,
          }),
        ),
    });
    if (apartFrom) this.network.partition([name], [apartFrom]);
    const node = await this.clock.settle(made.promise);
    const exits: string[] = [];
    const processes = node.use("feature", (scope: Scope) => {
      const processes = this.#of(scope);
      processes.onExit((process) => exits.push(process), scope.signal);
      return processes;
    });
    await this.clock.settle(node.start({
      listen: `virtual://${name}`,
      ...join && { join: `virtual://${join}` },
    }));
    if (isRelayed) {
      const connection = node.use("relay", (one) => connectionOf(one, storage));
      Object.defineProperty(connection, "isRelayed", { value: true });
    }
    await this.clock.pass(100);
    return { node, machine, processes, exits };
  }

  /** Kills a server, and closes its connections to the database. */
  kill({ node, machine }: Server): void {
    machine.crash();
    this.database.disconnect(node.id);
  }

  /** Asks whether a process has exited, and checks what is known after a time, in ms. */
  async assertAfter(
    time: number,
    { processes, exits }: Server,
    { processes: { self, newName } }: Server,
    hasExited: boolean,
  ): Promise<void> {
    const name = newName();
    processes.hasExited(name);
    await this.clock.pass(time);
    assertEquals(exits.includes(self), hasExited);
    assertEquals(processes.hasExited(name), hasExited);
  }
}

type Check = (world: World) => Promise<void>;
type Fault = readonly [file: string, code: string, fault: string];

/** Returns a check of whether a server that stalls is presumed dead after some seconds. */
function presumption(
  options: ServerOptions,
  seconds: number,
  expected: boolean,
): Check {
  return async (world) => {
    const [a, b] = [await world.shared("a"), await world.shared("b", options)];
    a.machine.stall(40_000);
    const name = a.processes.newName();
    for (let left = seconds; left > 0; left--) {
      b.processes.isPresumedDead(name);
      await world.clock.pass(1_000);
    }
    assertEquals(b.processes.isPresumedDead(name), expected);
    assertEquals(b.processes.hasExited(name), false);
  };
}

const RULES: Readonly<Record<string, readonly [Check, ...Fault]>> = {
  "a process that closes its link has exited": [
    async (world) => {
      const [a, b] = [
        await world.start("a"),
        await world.start("b", { join: "a" }),
      ];
      b.machine.crash();
      await world.assertAfter(2_000, a, b, true);
    },
    "processes.ts",
    "closedAt >= heardAt",
    "false",
  ],
  "so has one that leaves": [
    async (world) => {
      const [a, b] = [
        await world.start("a"),
        await world.start("b", { join: "a" }),
      ];
      await world.clock.settle(b.node.close());
      await world.assertAfter(100, a, b, true);
    },
    "processes.ts",
    "hasFailed && !isClosed",
    "!isClosed",
  ],
  "one that is silent has not": [
    async (world) => {
      const [a, b] = [
        await world.start("a"),
        await world.start("b", { join: "a" }),
      ];
      b.machine.stall(25_000);
      await world.assertAfter(20_000, a, b, false);
    },
    "processes.ts",
    "!isClosed && !hasClosed",
    "false",
  ],
  "a node learns of an exit from the one that had the link": [
    async (world) => {
      const isSparse = true;
      const a = await world.start("a", { isSparse });
      await world.start("b", { join: "a", isSparse });
      const c = await world.start("c", { join: "b", isSparse, apartFrom: "a" });
      await world.clock.pass(5_000);
      c.machine.crash();
      await world.clock.passUntil(() => !a.node.members.has("c"));
      await world.assertAfter(100, a, c, true);
    },
    "processes.ts",
    "closed.length > 0",
    "false",
  ],
  "a report of one failed link does not make a later pause an exit": [
    async (world) => {
      const options = { judgesAlone: true };
      const a = await world.start("a", options);
      await world.start("b", { ...options, join: "a" });
      const c = await world.start("c", { ...options, join: "a" });
      await world.clock.pass(5_000);
      world.network.partition(["a"], ["b"], "links");
      await world.clock.pass(40_000);
      world.network.healAll();
      await world.clock.pass(60_000);
      a.machine.stall(50_000);
      await world.assertAfter(40_000, c, a, false);
    },
    "processes.ts",
    "this.#greet(known.node, true);",
    "",
  ],
  "a silent process has exited once its node runs again": [
    async (world) => {
      const [a, b] = [
        await world.start("a"),
        await world.start("b", { join: "a" }),
      ];
      b.machine.crash("silence");
      await world.assertAfter(15_000, a, b, false);
      await world.start("c", { id: "b", join: "a" });
      await world.assertAfter(100, a, b, true);
    },
    "processes.ts",
    "last !== undefined && last !== process",
    "false",
  ],
  "all that had a storage before have exited": [
    async (world) => {
      const storage = memoryStorage();
      const a = await world.start("a", { storage });
      a.machine.crash();
      (await world.start("b", { storage })).machine.crash();
      await world.assertAfter(0, await world.start("c", { storage }), a, true);
    },
    "predecessors.ts",
    "KEPT = 20",
    "KEPT = 1",
  ],
  "other servers learn that, too": [
    async (world) => {
      const storage = memoryStorage();
      const a = await world.start("a", { storage });
      a.machine.crash();
      await world.start("b", { storage });
      await world.assertAfter(
        0,
        await world.start("c", { join: "b" }),
        a,
        true,
      );
    },
    "processes.ts",
    "before: this.#before",
    "before: []",
  ],
  "a member has not exited because another has a copy of its storage": [
    async (world) => {
      const storage = memoryStorage();
      const a = await world.start("a", { storage });
      const b = await world.start("b", { join: "a" });
      await world.start("c", { storage, join: "a" });
      await world.assertAfter(1_000, b, a, false);
    },
    "processes.ts",
    "if (!this.#isMember(one)) this.#exit(one)",
    "this.#exit(one)",
  ],
  "a process that has closed its connection to the database has exited, even if its address is gone":
    [
      async (world) => {
        const a = await world.shared("a");
        world.kill(a);
        const b = await world.shared("b", { apartFrom: "a" });
        await world.assertAfter(3_000, b, a, true);
      },
      "roster_exits.ts",
      "return isSteady &&",
      "return false &&",
    ],
  "so has one that the database has forgotten": [
    async (world) => {
      const a = await world.shared("a");
      world.kill(a);
      world.database.contents.members.clear();
      await world.assertAfter(3_000, await world.shared("b"), a, true);
    },
    "processes.ts",
    "roster?.ask(process)",
    "void 0",
  ],
  "on the relay behind a pooler, a silent process is presumed dead": [
    presumption({ isRelayed: true, isProxied: true }, 25, true),
    "roster_exits.ts",
    "void this.#findWay()",
    "void 0",
  ],
  "with direct connections, it is not": [
    presumption({ isRelayed: true }, 25, false),
    "roster_exits.ts",
    'this.#way === "proxied"',
    "true",
  ],
  "nor is one with a port": [
    presumption({ isProxied: true }, 25, false),
    "roster_exits.ts",
    "!isRelayed ||",
    "",
  ],
  "nor is one that still sends heartbeats": [
    async (world) => {
      const a = await world.shared("a");
      const b = await world.shared("b", { isRelayed: true, isProxied: true });
      world.network.partition(["a"], ["b"]);
      for (let second = 0; second < 25; second++) {
        await world.clock.pass(1_000);
        assertEquals(b.processes.isPresumedDead(a.processes.self), false);
      }
    },
    "roster_exits.ts",
    "age >= PRESUMED_AFTER",
    "true",
  ],
  "behind a pooler, a closed port shows it": [
    async (world) => {
      const a = await world.shared("a");
      a.machine.crash();
      await world.assertAfter(3_000, await world.shared("b"), a, true);
    },
    "roster_exits.ts",
    'return followed.port === "closed"',
    "return false",
  ],
  "a process without heartbeats is only silent while its connection and its port are open":
    [
      async (world) => {
        const [a, b] = [await world.shared("a"), await world.shared("b")];
        a.machine.stall(40_000);
        await world.assertAfter(30_000, b, a, false);
      },
      "roster_exits.ts",
      "answers.every(Boolean)",
      "true",
    ],
  "one that replaces its connections after a pause gets time for a heartbeat": [
    async (world) => {
      const [a, b] = [await world.shared("a"), await world.shared("b")];
      a.machine.stall(25_000);
      world.clock.after(23_800, () => world.database.disconnect("a"));
      await world.assertAfter(30_000, b, a, false);
    },
    "roster_exits.ts",
    "followed.connectedAt = asked;",
    "",
  ],
  "a member that has lost only the database has not exited": [
    async (world) => {
      const [a, b] = [await world.shared("a"), await world.shared("b")];
      world.database.cutOff.add("a");
      world.database.disconnect("a");
      await world.assertAfter(30_000, b, a, false);
    },
    "roster_exits.ts",
    "isMember && !this.#connection.isRelayed",
    "false",
  ],
  "after an outage of the database, the others get time to connect": [
    async (world) => {
      const { clock, database, network } = world;
      const [a, b] = [await world.shared("a"), await world.shared("b")];
      network.partition(["a"], ["b"]);
      await clock.pass(15_000);
      database.cutOff.add("a").add("b");
      database.disconnect("a");
      await clock.pass(15_000);
      database.cutOff.delete("b");
      await world.assertAfter(6_000, b, a, false);
    },
    "roster_exits.ts",
    "return isSteady &&",
    "return",
  ],
  "they also get that time from a server that has started during the outage": [
    async (world) => {
      const { clock, database } = world;
      const a = await world.shared("a");
      database.cutOff.add("a").add("b");
      database.contents.members.clear();
      clock.after(15_000, () => database.cutOff.delete("b"));
      await world.assertAfter(6_000, await world.shared("b"), a, false);
    },
    "roster_exits.ts",
    "return isSteady &&",
    "return",
  ],
  "a worker that does not use the database needs no row there": [
    async (world) => {
      const a = await world.shared("a");
      const b = await world.start("b", { join: "a" });
      b.machine.stall(25_000);
      await world.assertAfter(20_000, a, b, false);
    },
    "processes.ts",
    "!name.endsWith(UNLISTED)",
    "true",
  ],
  "a member that is reached by the relay needs no open port": [
    async (world) => {
      const b = await world.shared("b", { isRelayed: true });
      const a = await world.shared("a", { advertise: ["virtual://b"] });
      a.machine.stall(4_000);
      await world.assertAfter(5_000, b, a, false);
    },
    "roster_exits.ts",
    "if (isMember) return false;",
    "",
  ],
  "a process that seemed to have exited may return": [
    async (world) => {
      const { database, network } = world;
      const [a, b] = [await world.shared("a"), await world.shared("b")];
      network.partition(["a"], ["b"]);
      database.cutOff.add("a");
      database.disconnect("a");
      await world.assertAfter(15_000, b, a, true);
      network.healAll();
      await world.clock.passUntil(() => b.node.members.has("a"));
      await world.clock.pass(1_000);
      assert(!b.processes.hasExited(a.processes.self));
    },
    "processes.ts",
    "    this.#exited.delete(process);\n",
    "",
  ],
};

for (const [name, [check, file, code, fault]] of Object.entries(RULES)) {
  Deno.test(name, () => check(new World(processesOf)));
  const mutation: Mutation = {
    file,
    code,
    fault,
    folder: "node/processes/",
  };
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    mutation,
    ["processes.ts"],
    async (parts) => {
      assert(hasProcesses(parts));
      await assertRejects(() => check(new World(parts.processesOf)));
    },
  ));
}

function hasProcesses(
  module: object,
): module is { readonly processesOf: typeof processesOf } {
  return "processesOf" in module;
}
