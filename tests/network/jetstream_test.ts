/** Registers in JetStream, with real servers that are killed, full or configured wrongly. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import {
  coordination,
  CoordinationError,
  type OwnRegisters,
  type RegistersFactory,
} from "@devts/node/coordination";
import { natsRegisters } from "@devts/node/coordination/nats";
import {
  RegisterHistory,
  testRegisters,
} from "@devts/node/coordination/testing";
import { systemClock } from "@devts/routing/clock";
import { connectToNats, parseServers } from "@devts/routing/nats";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { SERVER } from "../../routing/nats/_nats_server.ts";
import { JetStreamServers } from "../harness/_jetstream.ts";
import { rounds } from "../harness/seeds.ts";

const ignore = SERVER === undefined;
const SKIPPED = ignore ? " (skipped: no nats-server is installed)" : "";
const QUIET = { debug() {}, info() {}, warn() {}, error() {} };
const CLIENTS = 6;

/** True if the server is new enough for streams with replicas. */
const HAS_REPLICAS = /v(?:2\.1[1-9]|2\.[2-9]\d|[3-9])/.test(
  SERVER === undefined ? "" : new TextDecoder().decode(
    new Deno.Command(SERVER, { args: ["--version"] }).outputSync().stdout,
  ),
);

const NO_REPLICAS = HAS_REPLICAS
  ? ""
  : " (skipped: no nats-server 2.11 or later is installed)";

function open(
  servers: readonly string[],
  replicas?: number,
  warn: (message: string) => void = () => {},
): OwnRegisters {
  const options = { servers, stream: "test", ...replicas && { replicas } };
  return natsRegisters(options)({
    id: "node",
    clock: systemClock(),
    wallClock: Date.now,
    random: Math.random,
    logger: { ...QUIET, warn },
  });
}

/** Waits until a node reports a problem with this text, and returns the whole message. */
async function problem(
  servers: readonly string[],
  text: string,
): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  const registers = open(servers, undefined, (message) => {
    if (message.includes(text)) resolve(message);
  });
  const message = await promise;
  await registers.close();
  return message;
}

/** Names of the registers under test, each with the number of servers. */
const TESTED: Readonly<Record<string, number>> = {
  ...!ignore && { "natsRegisters()": 1 },
  ...HAS_REPLICAS && { "natsRegisters() with 3 replicas": 3 },
};

for (const [name, count] of Object.entries(TESTED)) {
  testRegisters(name, async () => {
    const servers = await JetStreamServers.start(count);
    const opened: OwnRegisters[] = [];
    return {
      open() {
        const registers = open(servers.urls);
        opened.push(registers);
        return registers;
      },
      async close() {
        for (const registers of opened) await registers.close();
        await servers[Symbol.asyncDispose]();
      },
    };
  });
}

/** Clients that read and change two keys through several nodes, and what they observe. */
class Clients {
  readonly history = new RegisterHistory(() => this.#clock.now());
  readonly #clock = systemClock();
  readonly #nodes: readonly OwnRegisters[];
  readonly #working: Promise<void>[];
  #made = 0;
  #isOver = false;

  constructor(nodes: readonly OwnRegisters[]) {
    this.#nodes = nodes;
    this.#working = Array.from({ length: CLIENTS }, (_, i) => this.#work(i));
  }

  /** Waits until they have made 20 changes. */
  async progress(): Promise<void> {
    const before = this.#made;
    await until(() => this.#made > before + 20);
  }

  /** Ends them, and checks their results. */
  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#working);
    for (const node of this.#nodes) await node.close();
    const wrong = this.history.contradiction();
    assert(wrong === null, JSON.stringify(wrong));
  }

  async #work(client: number): Promise<void> {
    const node = this.#nodes[client % this.#nodes.length];
    for (let i = 0; node && !this.#isOver; i++) {
      const key = "ab"[i % 2] ?? "";
      const register = await this.history.read(node, key);
      if (register === null) continue;
      const value = i % 3 === 2 ? null : `${client}.${i}`;
      const result = await this.history
        .change(node, key, register.version, value);
      if (result?.isMade) this.#made++;
    }
  }
}

for (const count of [1, 3]) {
  Deno.test({
    name:
      `natsRegisters() are linearizable while servers are killed: ${count} servers, 1 replica${SKIPPED}`,
    ignore,
    async fn() {
      await using servers = await JetStreamServers.start(count);
      const nodes = [open(servers.urls, 1), open(servers.urls, 1)];
      await Promise.all(nodes.map(({ ready }) => ready));
      const clients = new Clients(nodes);
      for (let round = 0; round < rounds(count === 1 ? 2 : 1); round++) {
        await clients.progress();
        await servers.kill(round % count);
        await servers.restart(round % count);
      }
      await clients.progress();
      await clients.end();
    },
  });
}

/** Faults of a server. Each returns a function that ends it. */
const SERVER_FAULTS: Readonly<
  Record<
    string,
    (servers: JetStreamServers, at: number) => Promise<() => unknown>
  >
> = {
  "is killed": async (servers, at) => {
    await servers.kill(at);
    return () => servers.restart(at);
  },
  "is suspended": (servers, at) => {
    servers.pause(at);
    return Promise.resolve(() => servers.resume(at));
  },
  // It answers reads with old contents for some seconds.
  "is cut off from the others": (servers, at) => {
    servers.isolate(at);
    return Promise.resolve(() => servers.isolate(null));
  },
};

for (const [fault, begin] of Object.entries(SERVER_FAULTS)) {
  Deno.test({
    name:
      `natsRegisters() with 3 replicas are linearizable while the server that leads the stream ${fault}${NO_REPLICAS}`,
    ignore: !HAS_REPLICAS,
    async fn() {
      await using servers = await JetStreamServers.start(3);
      // Each node begins at a server of its own.
      const nodes = servers.urls.map((url) => open([url]));
      await Promise.all(nodes.map(({ ready }) => ready));
      const clients = new Clients(nodes);
      for (let round = 0; round < rounds(1); round++) {
        await clients.progress();
        const end = await begin(servers, await leaderOf(servers));
        await clients.progress();
        await end();
      }
      await clients.progress();
      await clients.end();
    },
  });
}

Deno.test({
  name:
    `a lock has one holder while the server that leads the stream is cut off with the node of the last holder${NO_REPLICAS}`,
  ignore: !HAS_REPLICAS,
  async fn() {
    await using servers = await JetStreamServers.start(3);
    await using stack = new AsyncDisposableStack();
    const use = (url = "") => {
      const node = createNode({ cluster: "test", logger: QUIET });
      stack.use(node);
      const registers = natsRegisters({ servers: url, stream: "test" });
      return node.use("one", coordination({ registers, ttl: 1_000 }));
    };
    const nodes = servers.urls.map(use);
    await Promise.all(nodes.map(({ ready }) => ready));
    const at = await leaderOf(servers);
    const [old, other] = [nodes[at], nodes[(at + 1) % 3]];
    assert(old && other);
    const first = await old.lock("printer");
    servers.isolate(at);
    const next = await other.lock("printer");
    assert(!first.isHeld && first.signal.aborted);
    assert(next.token > first.token);
    // The old leader may still answer that the lock names a session that it does not know.
    const hasTwoHolders = async () => {
      const lock = await old.tryLock("printer").catch(() => null);
      const areTwo = lock?.isHeld && next.isHeld;
      await lock?.release();
      return areTwo;
    };
    assert(!await hasTwoHolders());
    servers.isolate(null);
    assert(!await hasTwoHolders());
    await next.release();
    assert((await old.lock("printer")).token > next.token);
  },
});

Deno.test({
  name:
    `another server takes over if the one that leads the stream has no room${NO_REPLICAS}`,
  ignore: !HAS_REPLICAS,
  async fn() {
    await using servers = await JetStreamServers.start(3, "", "100KB");
    // Another one leads the cluster then, whose election would take some seconds.
    await servers.kill(0);
    await servers.restart(0);
    await using node = createNode({ cluster: "test", logger: QUIET });
    const registers = natsRegisters({ servers: servers.urls, stream: "test" });
    const one = node.use("one", coordination({ registers }));
    await one.ready;
    await lead(servers, 0);
    // The first server has no room for half of them.
    let slow = 0;
    for (let i = 0; i < 20; i++) {
      const start = performance.now();
      await one.set(`key ${i}`, "x".repeat(10_000));
      await (await one.lock("printer")).release();
      if (performance.now() - start >= 1_000) slow++;
    }
    // A request that reaches no leader gets no answer for a second. A stall of the machine delays a round, too.
    assert(slow <= 2, `${slow} rounds took a second`);
  },
});

Deno.test({
  name:
    `nodes that start together find the stream, and leave a server that is cut off${NO_REPLICAS}`,
  ignore: !HAS_REPLICAS,
  async fn() {
    await using servers = await JetStreamServers.start(3);
    const warnings: string[] = [];
    const nodes = servers.urls.map((url) =>
      open([url], 3, (message) => warnings.push(message))
    );
    await Promise.all(nodes.map(({ ready }) => ready));
    const wrong = warnings.filter((text) => text.includes("other settings"));
    assertEquals(wrong, []);
    const follower = (await leaderOf(servers) + 1) % 3;
    servers.isolate(follower);
    // It learned the URLs of the other servers from its first one.
    while (await nodes[follower]?.read("a").catch(() => null) === null);
    for (const node of nodes) await node.close();
  },
});

/** Problems that a node reports, each with the configuration of a server that causes it. */
const FAULTS: Readonly<Record<string, string>> = {
  'the server has no JetStream for this user. Start it with "-js"':
    `accounts { a { users: [{ user: "a", password: "secret" }] } }`,
  'Let it publish to "$JS.API.STREAM.>" and "devts.test.>"':
    `authorization { users: [
      { user: "a", password: "secret", permissions: { publish: ["b"] } }
    ] }`,
};

for (const [message, config] of Object.entries(FAULTS)) {
  Deno.test({
    name: `natsRegisters() say what to do: ${message}${SKIPPED}`,
    ignore,
    async fn() {
      await using server = await JetStreamServers.start(1, config);
      const urls = server.urls
        .map((url) => url.replace("//", "//a:secret@"));
      assert(!(await problem(urls, message)).includes("secret"));
    },
  });
}

Deno.test({
  name: `old servers are refused for streams with replicas${SKIPPED}`,
  ignore: ignore || HAS_REPLICAS,
  async fn() {
    await using servers = await JetStreamServers.start(3);
    await problem(
      servers.urls,
      "may give a lock to two nodes. Update it to 2.11, or use `replicas: 1`",
    );
  },
});

Deno.test({
  name:
    `natsRegisters() say what to do if the stream is full, or was deleted${SKIPPED}`,
  ignore,
  async fn() {
    await using server = await JetStreamServers.start();
    await using stack = new AsyncDisposableStack();
    const connection = await connect(server.urls, stack);
    const manager = await jetstreamManager(connection);
    const registers = open(server.urls);
    stack.defer(() => registers.close());
    await registers.ready;
    const set = async (key: string, size: number) => {
      const { version } = await registers.read(key);
      return await registers.change(key, version, new Uint8Array(size));
    };
    const { version } = await set("a", 1);
    await manager.streams.update("test", { "max_bytes": 1_000 });
    const full = await assertRejects(
      () => set("b", 2_000),
      CoordinationError,
      "Raise the limits of JetStream",
    );
    assertEquals(full.reason, "full");
    await manager.streams.delete("test");
    await assertRejects(
      () => set("a", 1),
      CoordinationError,
      "was deleted. Stop all nodes that use it, and start them again",
    );
    // Tokens rise, also if all of them were deleted.
    const later = open(server.urls);
    stack.defer(() => later.close());
    const first = await later.read("a");
    assert(first.value === null && first.version > version);
  },
});

Deno.test({
  name:
    `natsRegisters() wait for a server that has no room, and say so if that lasts${SKIPPED}`,
  ignore,
  async fn() {
    await using server = await JetStreamServers.start(1, "", "100KB");
    await using stack = new AsyncDisposableStack();
    const connection = await connect(server.urls, stack);
    const registers = open(server.urls);
    stack.defer(() => registers.close());
    await registers.ready;
    const manager = await jetstreamManager(connection);
    await manager.streams.add({ name: "other", subjects: ["other"] });
    const client = jetstream(connection);
    const fill = () =>
      assertRejects(async () => {
        for (;;) await client.publish("other", new Uint8Array(10_000));
      });
    await fill();
    const error = await assertRejects(
      () => registers.read("a"),
      CoordinationError,
      "has no room",
    );
    assertEquals(error.reason, "full");
    const waiting = registers.read("a");
    for (let i = 0; i < 9; i++) await fill(); // the server refuses that read, too
    await manager.streams.delete("other");
    await waiting;
  },
});

Deno.test({
  name: `two nodes share a lock by natsRegisters()${SKIPPED}`,
  ignore,
  async fn() {
    await using server = await JetStreamServers.start();
    const factory = natsRegisters({ servers: server.urls, stream: "locks" });
    const opened: OwnRegisters[] = [];
    const registers: RegistersFactory = (context) => {
      const own = factory(context);
      opened.push(own);
      return own;
    };
    await using ada = createNode({ cluster: "test", logger: QUIET });
    await using bob = createNode({ cluster: "test", logger: QUIET });
    const one = ada.use("one", coordination({ registers }));
    const other = bob.use("one", coordination({ registers }));
    const lock = await one.lock("printer");
    assertEquals(await other.tryLock("printer"), null);
    await lock.release();
    const next = await other.lock("printer");
    assert(next.token > lock.token);
    // Without a connection, a node that closes does not try to release its locks for 6 s.
    await server.kill();
    await until(() => opened.every((own) => own.mayDecide?.() === false));
    const start = performance.now();
    await bob.close();
    assert(performance.now() - start < 5_900);
  },
});

/** Waits until a server leads the stream, and returns its number. */
async function leaderOf({ urls }: JetStreamServers): Promise<number> {
  await using stack = new AsyncDisposableStack();
  const connection = await connect(urls, stack);
  const manager = await jetstreamManager(connection, { checkAPI: false });
  let leader: string | undefined;
  while (!leader) {
    const info = await manager.streams.info("test").catch(() => null);
    leader = info?.cluster?.leader;
  }
  return Number(leader.replace("server-", ""));
}

/** Makes a server lead the stream. */
async function lead(servers: JetStreamServers, at: number): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const connection = await connect(servers.urls, stack);
  const placement = { preferred: `server-${at}` };
  while (await leaderOf(servers) !== at) {
    await connection.request(
      "$JS.API.STREAM.LEADER.STEPDOWN.test",
      JSON.stringify({ placement }),
    );
  }
}

/** Connects to the servers. The connection ends with the stack. */
async function connect(
  urls: readonly string[],
  stack: AsyncDisposableStack,
): Promise<Awaited<ReturnType<typeof connectToNats>>> {
  const servers = parseServers(urls);
  const client = { servers, connection: {}, name: "", random: Math.random };
  const connection = await connectToNats(client);
  stack.defer(() => connection.close());
  return connection;
}

/** Waits until a condition holds. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 20));
}
