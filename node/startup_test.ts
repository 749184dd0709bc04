/** Storage said once, and `start()`. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { ConnectionError } from "@devts/transport";
import { memory } from "@devts/transport/memory";
import { VirtualNetwork } from "@devts/routing/testing";
import { coordination, memoryRegisters } from "./coordination/mod.ts";
import { Node, nodeReport } from "./node.ts";
import { KeyedObject, objects, type ObjectsOptions } from "./objects/mod.ts";
import { memoryStorage, type Storage } from "./storage/mod.ts";
import { simulatedParts } from "./testing.ts";
import { Log } from "./tests/_support.ts";
import type { NodeParts } from "./types.ts";

class Count extends KeyedObject {
  add(): number {
    const sum = (this.store.get<number>("sum") ?? 0) + 1;
    this.store.set("sum", sum);
    return sum;
  }
}

/** Returns a storage that the node takes for a file. */
function lastingStorage(): Storage {
  const storage = memoryStorage();
  return { open: (...args) => storage.open(...args) };
}

/** Servers with objects and locks, in virtual time. */
class Servers {
  readonly network = new VirtualNetwork({ seed: 1, latency: 2 });
  readonly clock = this.network.clock;
  readonly log = new Log();
  #machines = 0;

  async create(
    id: string,
    parts: Pick<NodeParts, "storage" | "voters">,
    own?: ObjectsOptions,
  ) {
    const made = Promise.withResolvers<Node>();
    const machine = `m${this.#machines++}`;
    this.network.machine(machine, {
      start: (machine) =>
        made.resolve(
          new Node({
            ...simulatedParts(machine),
            id,
            logger: this.log,
            ...parts,
          }),
        ),
    });
    const node = await this.clock.settle(made.promise);
    const counts = node.use("counts", objects(Count, own));
    const one = node.use("one", coordination(own));
    const listen = `virtual://${machine}`;
    return {
      node,
      one,
      listen,
      start: (join: readonly string[] = []) => node.start({ listen, join }),
      add: () => this.clock.settle(counts.get("k").add()),
      stop: () => this.clock.settle(node.drain()),
    };
  }

  /** Starts a, b and c, and returns them when they are ready. */
  async three(disks: readonly Storage[], isOwn = false) {
    const voters = ["a", "b", "c"];
    const all = [];
    for (const [i, storage] of disks.entries()) {
      const backing = { storage, voters };
      const id = voters[i] ?? "";
      all.push(
        await (isOwn ? this.create(id, {}, backing) : this.create(id, backing)),
      );
    }
    const join = all.map(({ listen }) => listen);
    await this.clock.settle(Promise.all(all.map(({ start }) => start(join))));
    return all;
  }
}

Deno.test("a storage without voters is one server that needs no id, and grows to three", async () => {
  const servers = new Servers();
  const storage = memoryStorage();
  for (const expected of [1, 2]) {
    const id = String(expected).repeat(32);
    const server = await servers.create(id, { storage });
    await servers.clock.settle(server.start());
    assertEquals(await server.add(), expected);
    assertEquals(await servers.clock.settle(server.one.add("n", 1)), expected);
    await server.stop();
  }
  const [a, b, c] = await servers.three([
    storage,
    memoryStorage(),
    memoryStorage(),
  ]);
  assert(a && b && c);
  await a.stop();
  assertEquals(await b.add(), 3);
  assertEquals(await servers.clock.settle(c.one.add("n", 1)), 3);
});

Deno.test("data that features stored with their own options opens with those of the node", async () => {
  const servers = new Servers();
  const disks = [memoryStorage(), memoryStorage(), memoryStorage()];
  const before = await servers.three(disks, true);
  assertEquals(await before[0]?.add(), 1);
  for (const { stop } of before) await stop();
  const [a] = await servers.three(disks);
  assertEquals(await a?.add(), 2);
});

Deno.test("start() waits for every feature, is not ready meanwhile, and logs what it waits for", async () => {
  const servers = new Servers();
  const voters = ["a", "b", "c"];
  const a = await servers.create("a", { storage: memoryStorage(), voters });
  const started = a.start();
  await servers.clock.pass(3_000);
  assertEquals(nodeReport(a.node).state, "starting");
  assertMatch(
    servers.log.of("info").join(),
    /start\(\) waits for "counts".* "one"/,
  );
  for (const id of ["b", "c"]) {
    const other = await servers.create(id, {
      storage: memoryStorage(),
      voters,
    });
    other.start([a.listen]);
  }
  await servers.clock.settle(started);
  assertEquals(nodeReport(a.node).state, "ready");
});

Deno.test("a signal ends the wait for start()", async () => {
  await using node = createNode({ cluster: "demo", logLevel: "none" });
  node.use("slow", () => ({ ready: new Promise(() => {}) }));
  const abort = new AbortController();
  const started = node.start({
    listen: "tcp://127.0.0.1:0",
    signal: abort.signal,
  });
  abort.abort(new Error("enough"));
  await assertRejects(() => started, Error, "enough");
});

Deno.test("without a storage and a node to join, start() and use() say what to pass", async () => {
  for (
    const [name, feature] of Object.entries({
      rooms: objects(Count),
      one: coordination(),
    })
  ) {
    await using node = createNode({ cluster: "demo", logLevel: "none" });
    const advice = "this node has no storage. Pass `storage` to createNode()";
    node.use<unknown>(name, feature);
    await assertRejects(
      () => node.start({ listen: "tcp://127.0.0.1:0" }),
      TypeError,
      `Cannot use "${name}": ${advice}`,
    );
    assertThrows(
      () => node.use<unknown>("late", feature),
      TypeError,
      `Cannot use "late": ${advice}`,
    );
  }
});

Deno.test("a script without a storage uses the only server, also after that has restarted with another id", async () => {
  const servers = new Servers();
  const { clock } = servers;
  const storage = memoryStorage();
  const first = await servers.create("1".repeat(32), { storage });
  await clock.settle(first.start());
  assertEquals(await first.add(), 1);
  const script = await servers.create("script", {});
  await clock.settle(script.start([first.listen]));
  assertEquals(await script.add(), 2);
  assertEquals(await clock.settle(script.one.add("n", 1)), 1);
  assertEquals(await clock.settle(first.one.add("n", 1)), 2);
  await first.stop();
  const second = await servers.create("2".repeat(32), { storage });
  await clock.settle(second.start([script.listen]));
  assertEquals(await script.add(), 3);
  assertEquals(await clock.settle(script.one.add("n", 1)), 3);
  assertEquals(await second.add(), 4);
});

Deno.test("a script without a storage learns three voters, and outlasts one", async () => {
  const servers = new Servers();
  const [a, b] = await servers.three([1, 2, 3].map(memoryStorage));
  assert(a && b);
  const script = await servers.create("script", {});
  await servers.clock.settle(script.start([a.listen]));
  assertEquals(await script.add(), 1);
  await a.stop();
  assertEquals(await servers.clock.settle(script.one.add("n", 1)), 1);
  assertEquals(await b.add(), 2);
});

Deno.test("start() refuses a node that would found a second cluster, and the first one goes on", async () => {
  for (const isOlder of [false, true]) {
    const servers = new Servers();
    const create = () =>
      servers.create("script", { storage: lastingStorage() });
    const early = isOlder ? await create() : null;
    await servers.clock.pass(1_000);
    const server = await servers.create("server", { storage: memoryStorage() });
    await servers.clock.settle(server.start());
    assertEquals(await server.add(), 1);
    const script = early ?? await create();
    await assertRejects(
      () => servers.clock.settle(script.start([server.listen])),
      Error,
      'has its data on "server", and this node would found a second one',
    );
    await assertRejects(() => script.add());
    await servers.clock.pass(20_000);
    assertEquals(await server.add(), 2);
  }
});

Deno.test("a second node with memoryStorage() starts, and is refused at its first call", async () => {
  const servers = new Servers();
  const server = await servers.create("server", { storage: memoryStorage() });
  await servers.clock.settle(server.start());
  const buyer = await servers.create("buyer", { storage: memoryStorage() });
  await servers.clock.settle(buyer.start([server.listen]));
  assertMatch(
    servers.log.of("warn").join(),
    /all calls of this node will fail/,
  );
  await assertRejects(() => buyer.add(), Error, "would found a second one");
  await assertRejects(
    () => servers.clock.settle(buyer.one.add("n", 1)),
    Error,
    "would found a second one",
  );
  await servers.clock.pass(20_000);
  assertEquals(await server.add(), 1);
});

Deno.test("start() refuses a node without the registers of its cluster", async () => {
  for (const parts of [{}, { storage: lastingStorage() }]) {
    const servers = new Servers();
    const server = await servers.create(
      "server",
      {},
      { storage: memoryStorage(), registers: memoryRegisters() },
    );
    await servers.clock.settle(server.start());
    const script = await servers.create("script", parts);
    await assertRejects(
      () => servers.clock.settle(script.start([server.listen])),
      Error,
      "Pass the same `storage` or `registers`",
    );
  }
});

Deno.test("a URL in place of a storage is refused without its password", () => {
  const options = JSON.parse(
    '{"cluster":"demo","storage":"postgres://u:hush@h/d"}',
  );
  const { message } = assertThrows(() => createNode(options), TypeError);
  assertMatch(message, /pass postgres\(url\)$/);
});

Deno.test("several processes on one machine start with the defaults, on loopback", async () => {
  await using one = createNode({ cluster: "demo", logLevel: "none" });
  await using two = createNode({ cluster: "demo", logLevel: "none" });
  await one.start();
  await two.start({ join: ` ${one.addresses[0]}, ` });
  assertEquals([...two.members.keys()], [one.id]);
  assertMatch(two.addresses.join(), /^tcp:\/\/127\.0\.0\.1:\d+$/);
});

for (const join of [undefined, "tcp://b.test:1"]) {
  Deno.test(`a voter with the \`join\` ${join} logs if it looks for the others on its own machine`, async () => {
    const logger = new Log();
    const dialled = new Set<string>();
    await using node = createNode({
      cluster: "test",
      id: "a",
      voters: ["a", "b", "c"],
      storage: memoryStorage(),
      insecure: true,
      logger,
      transport: {
        schemes: ["tcp", "memory"],
        listen: (address) => memory().listen(address),
        connect(address) {
          dialled.add(address);
          return Promise.reject(new ConnectionError("nobody listens"));
        },
      },
    });
    await node.start({ listen: "memory://a", join });
    assertEquals([...dialled], [join ?? "tcp://127.0.0.1:7946"]);
    assertEquals(
      logger.of("info").some((line) => line.includes("has no `join`")),
      join === undefined,
    );
  });
}
