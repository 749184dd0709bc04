/** Servers that share a storage and come and go, in virtual time. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { VirtualNetwork } from "@devts/routing/testing";
import { coordination, CoordinationError } from "../coordination/mod.ts";
import { Node } from "../node.ts";
import { KeyedObject, objects } from "../objects/mod.ts";
import { simulatedParts } from "../testing.ts";
import { Log } from "../tests/_support.ts";
import { MemoryDatabase } from "./_memory.ts";
import { databaseStorage } from "./connection.ts";

class Count extends KeyedObject {
  add(): number {
    const sum = (this.store.get<number>("sum") ?? 0) + 1;
    this.store.set("sum", sum);
    return sum;
  }

  sum(): number {
    return this.store.get<number>("sum") ?? 0;
  }
}

const KEYS = Array.from({ length: 40 }, (_, i) => `key ${i}`);

/** A database, and the servers that use it. */
class World {
  // As on TCP, it is the node that gives up a dial.
  readonly network = new VirtualNetwork({
    seed: 1,
    latency: 1,
    dialTimeout: 120_000,
  });
  readonly clock = this.network.clock;
  readonly database = new MemoryDatabase(this.clock);
  readonly log = new Log();
  /** Ends the method `wait`. */
  readonly released = Promise.withResolvers<void>();
  /** Number of times that it has started. */
  waits = 0;

  /** Starts a server. An `isolated` one listens where nobody reaches it, and reaches nobody. */
  async start(
    name: string,
    { isolated = false, insecure = true, id = name } = {},
  ) {
    const made = Promise.withResolvers<Node>();
    const dialled: string[] = [];
    const machine = this.network.machine(name, {
      start: (machine) => {
        const parts = simulatedParts(machine);
        const { transport } = parts;
        const connect: typeof transport.connect = (address, ...rest) => {
          dialled.push(address);
          return transport.connect(
            isolated ? "virtual://nowhere" : address,
            ...rest,
          );
        };
        made.resolve(
          new Node({
            ...parts,
            id,
            insecure,
            advertise: isolated ? ["virtual://hidden"] : [],
            transport: {
              ...transport,
              schemes: transport.schemes,
              listen: (at) => transport.listen(at),
              connect,
            },
            logger: this.log,
            storage: databaseStorage(
              "test",
              (context) => this.database.connect(context),
            ),
          }),
        );
      },
    });
    const node = await this.clock.settle(made.promise);
    const wait = (): Promise<void> => {
      this.waits++;
      return this.released.promise;
    };
    const counts = node.use(
      "counts",
      objects(
        class extends Count {
          wait(): Promise<void> {
            return wait();
          }
        },
      ),
    );
    await this.clock.settle(node.start({ listen: `virtual://${name}` }));
    /** Writes to all keys, and returns their sums and the time, in ms. */
    const addAll = async (timeout = 30_000) => {
      const begun = this.clock.now();
      const sums = await Promise.all(
        KEYS.map((key) => counts.get(key, { timeout }).add()),
      );
      return { sums: [...new Set(sums)], time: this.clock.now() - begun };
    };
    return { node, counts, machine, dialled, addAll };
  }
}

Deno.test("a rolling deploy stalls no call for long, and no partition waits for a lease", async () => {
  const world = new World();
  const { clock } = world;
  const servers = [
    await world.start("a"),
    await world.start("b"),
    await world.start("c"),
  ];
  await clock.pass(10_000);
  let round = 0;
  for (const name of ["d", "e", "f"]) {
    const fresh = await world.start(name);
    servers.push(fresh);
    let isDraining = true;
    servers.shift()?.node.drain().then(() => isDraining = false);
    do {
      const { sums, time } = await clock.settle(fresh.addAll());
      assertEquals(sums, [++round]);
      assert(time < 200, `${time} ms`);
    } while (isDraining);
  }
  await clock.pass(15_000);
  for (const { counts } of servers) {
    assert(counts.counters.ownedPartitions > 60);
  }
  assertEquals([...world.log.of("warn"), ...world.log.of("error")], []);
});

Deno.test("the commits of one class let another answer reads from memory, until its fence changes", async () => {
  const world = new World();
  const { clock, database } = world;
  const { node, counts } = await world.start("a");
  const busy = node.use("busy", objects(Count)).get("a");
  const quiet = counts.get("a");
  const keepBusy = async (): Promise<void> => {
    for (let n = 0; n < 10; n++) {
      await clock.pass(300);
      await clock.settle(busy.add());
    }
  };
  await clock.settle(quiet.add());
  await keepBusy();
  await clock.settle(quiet.sum());
  await keepBusy();
  const before = database.statements;
  assertEquals(await clock.settle(quiet.sum()), 1);
  assertEquals(database.statements, before);

  const { signal } = new AbortController();
  const other = database.connect({
    id: "b",
    cluster: "",
    clock,
    wallClock: () => clock.now(),
    random: () => 0.5,
    logger: new Log(),
    signal,
  }).replica("counts", "b#1", signal);
  await clock.settle(Promise.all(Array.from(
    { length: counts.counters.partitions },
    (_, partition) => other.seal({ partition, epoch: 2 ** 45, table: 0 }, true),
  )));
  await keepBusy();
  await clock.settle(counts.get("a", { timeout: 50 }).sum().catch(() => {}));
  assert(counts.counters.lost > 0, "the old owner has answered");
});

Deno.test("start waits for a slow link to a running server, whenever that sent its last heartbeat", async () => {
  for (let age = 0; age < 1_000; age += 100) {
    const world = new World();
    await world.start("a");
    world.network.shape({ latency: 300 });
    await world.clock.pass(5_000 + age);
    const { node } = await world.start("b");
    assert(node.members.has("a"), `after ${age} ms`);
  }
});

Deno.test("a server that starts beside a starved one links to it, and takes none of its keys", async () => {
  const world = new World();
  const old = await world.start("a");
  await world.clock.settle(old.addAll());
  old.machine.stall(3_500);
  const { node } = await world.start("b");
  assert(node.members.has("a"));
  await world.clock.pass(100);
  assertEquals(old.counts.counters.lost, 0);
});

Deno.test("start resolves beside a server behind a firewall that drops its dials", async () => {
  const world = new World();
  await world.start("a");
  const begun = world.clock.now();
  const started = world.start("b");
  world.network.partition(["a"], ["b"]);
  await started;
  assertEquals(Math.round((world.clock.now() - begun) / 1_000), 10);
});

Deno.test("a server whose commits are slow keeps its keys", async () => {
  const world = new World();
  const [a, b] = [await world.start("a"), await world.start("b")];
  await world.clock.pass(10_000);
  for (const delay of [2_900, 0, 2_900]) {
    world.database.commitDelays.set("a", delay);
    await world.clock.pass(30_000);
    await world.clock.settle(b.addAll());
  }
  await world.start("c");
  await world.clock.pass(30_000);
  assertEquals(a.counts.counters.lost, 0);
  assertEquals([...world.log.of("warn"), ...world.log.of("error")], []);
});

Deno.test("a server that drains is not given up for a late answer, unlike one that stays", async () => {
  for (const drains of [true, false]) {
    const world = new World();
    const [a, b] = [await world.start("a"), await world.start("b")];
    await world.clock.pass(10_000);
    const waits = KEYS.map((key) => b.counts.get(key).wait());
    await world.clock.pass(100);
    if (drains) a.node.drain();
    await world.clock.pass(500);
    a.machine.stall(3_500);
    await world.clock.settle(b.addAll());
    await world.clock.pass(4_000);
    world.released.resolve();
    await world.clock.settle(Promise.all(waits));
    assertEquals(world.waits > KEYS.length, !drains);
  }
});

Deno.test("the log blames no primary for a server that hangs", async () => {
  const world = new World();
  const [a] = [await world.start("a"), await world.start("b")];
  await world.clock.pass(10_000);
  a.machine.stall(5_500);
  await world.clock.pass(20_000);
  assertEquals(
    world.log.of("warn").filter((line) => /heartbeats/.test(line)),
    [],
  );
});

Deno.test("after a scale to zero, the next server answers at once", async () => {
  const world = new World();
  const before = [await world.start("a"), await world.start("b")];
  await world.clock.pass(10_000);
  await world.clock.settle(before[0]!.addAll());
  await world.clock.settle(Promise.all(before.map(({ node }) => node.drain())));
  const { sums, time } = await world.clock.settle(
    (await world.start("c")).addAll(),
  );
  assertEquals(sums, [2]);
  assert(time < 200, `${time} ms`);
});

Deno.test("an idle server sends one statement a second", async () => {
  const world = new World();
  await world.start("a");
  await world.start("b");
  // A minute after its start, an owner scans once for old results.
  await world.clock.pass(80_000);
  const before = world.database.statements;
  await world.clock.pass(60_000);
  assert(world.database.statements - before <= 2 * 60);
});

Deno.test("calls at a moderate rate rarely wait for a lease", async () => {
  const world = new World();
  const { clock, database } = world;
  const { counts, addAll } = await world.start("a");
  await clock.settle(addAll());
  await clock.pass(2_000);
  const before = database.statements;
  for (const key of KEYS) {
    await clock.settle(counts.get(key).add());
    await clock.pass(50);
  }
  // In 2 s: the writes, and a few heartbeats and renewals.
  const others = database.statements - before - KEYS.length;
  assert(others <= 10, `${others} statements`);
});

Deno.test("the only server answers soon after a crash", async () => {
  const world = new World();
  const { clock } = world;
  const old = await world.start("a");
  await clock.settle(old.addAll());
  old.machine.crash();
  const begun = clock.now();
  const fresh = await world.start("b");
  assertEquals((await clock.settle(fresh.addAll())).sums, [2]);
  assert(clock.now() - begun < 2_800, `${clock.now() - begun} ms`);
});

Deno.test("a stale row is dialled once, and does not delay a start", async () => {
  const world = new World();
  world.database.addStale("gone", ["virtual://gone"], 1_500);
  const begun = world.clock.now();
  const { dialled } = await world.start("a", { insecure: false });
  assert(world.clock.now() - begun < 300);
  await world.clock.pass(60_000);
  assertEquals(dialled, ["virtual://gone"]);
});

Deno.test("servers that cannot reach each other leave the keys where they are, and say why", async () => {
  const world = new World();
  const { clock, log } = world;
  const old = await world.start("old");
  await clock.settle(old.addAll());
  const fresh = await world.start("new", { isolated: true });
  await assertRejects(
    () => clock.settle(fresh.addAll(10_000)),
    Error,
    'node "old" uses the same database, but this node cannot reach it',
  );
  assertMatch(log.of("error").join(), /cannot reach it.*no data is in danger/);
  assertEquals([old, fresh].map(({ counts }) => counts.counters.claimed), [
    256,
    0,
  ]);
  await clock.settle(old.node.drain());
  assertEquals((await clock.settle(fresh.addAll())).sums, [2]);
});

Deno.test("a server without a secret refuses to start beside one on another host", async () => {
  const world = new World();
  await world.start("a", { insecure: false });
  await assertRejects(
    () => world.start("b", { isolated: true, insecure: false }),
    Error,
    "Servers on different hosts need the same `secret`",
  );
});

Deno.test("a member that cannot reach the storage loses its keys, and still calls them", async () => {
  const world = new World();
  const [a, b] = [await world.start("a"), await world.start("b")];
  await world.clock.pass(10_000);
  world.database.cutOff.add("a");
  assertEquals((await world.clock.settle(b.addAll())).sums, [1]);
  assertEquals((await world.clock.settle(a.addAll())).sums, [2]);
  assertEquals(a.counts.counters.ownedPartitions, 0);
});

Deno.test("an outage of the storage is named in errors, and moves no keys", async () => {
  const world = new World();
  const [a, b] = [await world.start("a"), await world.start("b")];
  await world.clock.pass(10_000);
  const claims = (): number[] =>
    [a, b].map(({ counts }) => counts.counters.claimed);
  const before = claims();
  world.database.cutOff.add("a").add("b");
  await assertRejects(
    () => world.clock.settle(b.addAll(9_000)),
    Error,
    "the test database fails: it is down",
  );
  world.database.cutOff.delete("a");
  await world.clock.pass(1_500);
  world.database.cutOff.clear();
  await world.clock.settle(b.addAll());
  await world.clock.pass(10_000);
  assertEquals(claims(), before);
});

Deno.test("a member that loses the storage at its restart loses its keys", async () => {
  const world = new World();
  const { clock, database, log } = world;
  const [, b] = [await world.start("a"), await world.start("b")];
  await clock.pass(10_000);
  database.cutOff.add("a");
  database.contents = database.contents.copy();
  const { time } = await clock.settle(b.addAll());
  assert(time < 7_000, `${time} ms`);
  // For all that it knows, it is the one at an old primary.
  assertEquals(database.reconnected, ["b"]);
  assertMatch(
    log.of("warn").join(),
    /"a" is in the cluster, but its heartbeats do not reach/,
  );
});

Deno.test("neither a restart of the storage nor a step of its clock moves a key", async () => {
  const world = new World();
  const { clock, database, log } = world;
  const servers = [await world.start("a"), await world.start("b")];
  await clock.pass(20_000);
  const claims = (): number[] =>
    servers.map(({ counts }) => counts.counters.claimed);
  const before = claims();
  database.skew -= 30_000;
  await clock.pass(10_000);
  database.contents = database.contents.copy();
  await clock.pass(10_000);
  assertEquals(claims(), before);
  assertEquals([...log.of("warn"), ...log.of("error")], []);
});

Deno.test("calls that have waited for a slow handoff go on as soon as it ends", async () => {
  for (const caller of ["successor", "other"]) {
    const world = new World();
    const { clock, database } = world;
    const old = await world.start("old");
    await clock.settle(old.addAll());
    const successor = await world.start("new");
    const server = caller === "other" ? await world.start("other") : successor;
    // The handoff cannot be recorded meanwhile.
    database.latency = 400;
    old.node.drain();
    await clock.pass(10);
    const calls = server.addAll();
    await clock.pass(1_000);
    database.latency = 1;
    await clock.passUntil(() =>
      old.counts.counters.ownedPartitions === 0 &&
      successor.counts.counters.ownedPartitions > 0
    );
    const begun = clock.now();
    await clock.settle(calls);
    assert(clock.now() - begun < 50, `${caller}: ${clock.now() - begun} ms`);
  }
});

Deno.test("calls for a lock reject when the node closes, whether the storage answers or not", async () => {
  for (const isDown of [false, true]) {
    const world = new World();
    const { node } = await world.start("a");
    const one = node.use("one", coordination());
    await world.clock.settle(one.lock("held"));
    if (isDown) world.database.cutOff.add("a");
    const assertClosed = (name: string): Promise<unknown> =>
      assertRejects(() => one.lock(name), CoordinationError, "is closed");
    const waiting = assertClosed("held");
    await world.clock.pass(100);
    await world.clock.settle(Promise.all([waiting, node.close()]));
    world.database.cutOff.add("a");
    await world.clock.settle(assertClosed("free"));
  }
});

Deno.test("members that lose the storage in turn each lose their keys in time", async () => {
  const world = new World();
  const { clock, database } = world;
  const [a] = [await world.start("a"), await world.start("b")];
  await clock.pass(10_000);
  for (const id of ["a", "b"]) {
    database.cutOff.add(id);
    await clock.pass(1_000);
    const { time } = await clock.settle(a.addAll());
    assert(time < 7_000, `${id}: ${time} ms`);
    database.cutOff.clear();
    await clock.pass(6_000);
  }
});

Deno.test("start() logs what it waits for: a slow database, or a server by its id", async () => {
  const waitsOf = ({ log }: World): string[] =>
    log.of("info").flatMap((line) =>
      /start\(\) waits for (.*)/.exec(line)?.[1] ?? []
    );
  const lone = new World();
  lone.database.latency = 400;
  await lone.start("a");
  assertEquals(waitsOf(lone)[0], "an answer of the test database");

  const shared = new World();
  await shared.start("a", { insecure: false });
  shared.database.latency = 250;
  await assertRejects(
    () => shared.start("b", { isolated: true, insecure: false }),
    Error,
    "has no `secret`",
  );
  assertMatch(waitsOf(shared).join(), /^a link to "a", with recent heartbeats/);
});
