/** Objects that a new version of an application has, while servers with the former one still run. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  isSettled,
  pass,
  passFor,
  passUntil,
  START,
} from "../../tests/_support.ts";
import {
  incarnationsFrom,
  type Tested,
  virtualWorld,
  type World,
} from "../../tests/_world.ts";
import { coordination, memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import type { AnyEvents, NodeParts } from "../../types.ts";
import {
  KeyedObject,
  ObjectError,
  objects,
  type ObjectsOptions,
  TimeoutError,
} from "../mod.ts";

const IDS = ["n0", "n1", "n2"];

class Count extends KeyedObject {
  add(): number {
    const sum = (this.store.get<number>("sum") ?? 0) + 1;
    this.store.set("sum", sum);
    return sum;
  }
}

/** Starts nodes that have joined each other. */
async function start(
  world: World,
  ids: readonly string[],
  parts: Partial<NodeParts> = {},
) {
  const servers = [];
  for (const id of ids) {
    const server = world.add(id, parts);
    await passFor(world.clock, server.node.listen(`memory://${id}`));
    const others = IDS.map((id) => `memory://${id}`);
    await passFor(world.clock, server.node.join(...others));
    servers.push(server);
  }
  return servers;
}

Deno.test("a server is ready while the next ones run without its new objects", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const servers = await start(world, IDS);
  const updated = [];
  for (const { node, log } of servers) {
    const options = { voters: IDS, storage: memoryStorage() };
    const counts = node.use("counts", objects(Count, options));
    const one = node.use("one", coordination(options));
    // A node that starts may add its behaviours a moment later.
    await pass(clock, 5_000);
    if (updated.length < 2) assertEquals(await isSettled(counts.ready), false);
    await passFor(clock, Promise.all([counts.ready, one.ready]));
    updated.push(counts);
    const others = IDS.slice(updated.length).map((id) => `"${id}"`).join(", ");
    if (others === "") break;
    const call = counts.get("a", { timeout: 1_000 }).add();
    const failed = assertRejects(() => call, TimeoutError, others);
    await passFor(clock, failed);
    assertEquals(
      log.of("warn").filter((text) => text.includes(`without it: ${others}.`))
        .length,
      2,
    );
  }
  for (const [i, counts] of updated.entries()) {
    assertEquals(await passFor(clock, counts.get("a").add()), i + 1);
  }
});

Deno.test("a call of a method that the class of the owner lacks succeeds once the owner is updated", async () => {
  class NewCount extends Count {
    double(): number {
      const sum = 2 * (this.store.get<number>("sum") ?? 0);
      this.store.set("sum", sum);
      return sum;
    }
  }
  await using world = virtualWorld();
  const { clock } = world;
  const servers = (await start(world, IDS)).map(({ node }) => {
    const options = { voters: IDS, storage: memoryStorage() };
    const counts = node.use("counts", objects(Count, options));
    return { node, options, counts };
  });
  await passFor(clock, Promise.all(servers.map(({ counts }) => counts.ready)));
  const [caller] = await start(world, ["caller"]);
  assert(caller);
  const counts = caller.node.use("counts", objects(NewCount, { voters: IDS }));
  assertEquals(await passFor(clock, counts.get("a").add()), 1);

  const waiting = counts.get("a", { timeout: 120_000 }).double();
  const hasty = (): Promise<number> =>
    counts.get("a", { timeout: 5_000 }).double();
  await passFor(clock, assertRejects(hasty, ObjectError, "no such method"));
  assertEquals(await isSettled(waiting), false);

  const incarnations = incarnationsFrom(2 * START);
  for (const { node, options } of servers) {
    await passFor(clock, node.close());
    const [updated] = await start(world, [node.id], { incarnations });
    assert(updated);
    const { ready } = updated.node.use("counts", objects(NewCount, options));
    await passFor(clock, ready);
  }
  assertEquals(await passFor(clock, waiting), 2);
  assertEquals(await passFor(clock, counts.get("a").add()), 3);
});

Deno.test("with registers, nodes that need no objects are not blamed if servers are missing", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const registers = memoryRegisters();
  for (const { node, log } of (await start(world, IDS)).slice(0, 1)) {
    const options = { registers, copies: 3, storage: memoryStorage() };
    const counts = node.use("counts", objects(Count, options));
    await passFor(clock, counts.ready);
    const call = counts.get("a", { timeout: 1_000 }).add();
    const error = await passFor(clock, assertRejects(() => call, TimeoutError));
    assert(!error.message.includes("n1"), error.message);
    const advice = '"n1", "n2". If they should have it, start them with';
    assert(log.of("warn").some((line) => line.includes(advice)));
  }
});

Deno.test("after a failure of all servers, the first one does not say that its data is lost", async () => {
  const disks = Object.fromEntries(IDS.map((id) => [id, memoryStorage()]));
  const optionsOf = (id: string): ObjectsOptions => ({
    voters: IDS,
    storage: disks[id] ?? memoryStorage(),
  });
  {
    await using world = virtualWorld();
    const counts = (await start(world, IDS)).map(({ node }) =>
      node.use("counts", objects(Count, optionsOf(node.id)))
    );
    await passFor(world.clock, Promise.all(counts.map(({ ready }) => ready)));
  }
  await using world = virtualWorld();
  for (const { node, log } of await start(world, IDS.slice(0, 1))) {
    node.use("counts", objects(Count, optionsOf(node.id)));
    await pass(world.clock, 60_000);
    assertEquals(log.of("error"), []);
    const why = '"n1", "n2" are not in the cluster';
    assertEquals(log.of("warn").filter((text) => text.includes(why)).length, 1);
  }
});

Deno.test("a call without a majority of the servers names the missing ones, and sooner if they are away for long", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const options = () => ({ voters: IDS, storage: memoryStorage() });
  const all = (await start(world, IDS)).map(({ node }) =>
    node.use("counts", objects(Count, options()))
  );
  await passFor(clock, Promise.all(all.map(({ ready }) => ready)));
  const [counts] = all;
  assert(counts);
  const timeOfFailure = async (): Promise<number> => {
    const begun = clock.now();
    const failed = assertRejects(
      () => counts.get("a").add(),
      TimeoutError,
      'start "n1", "n2"',
    );
    await passFor(clock, failed);
    return clock.now() - begun;
  };
  for (const id of ["n1", "n2"]) world.kill(id);
  const times = [await timeOfFailure()];
  await pass(clock, 10_000);
  times.push(await timeOfFailure());
  assertEquals(times.map((time) => Math.round(time / 1_000)), [30, 3]);
});

Deno.test("a server with a lost disk is not ready without its vote, also if another one runs without the objects", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const use = ({ node }: Tested<AnyEvents>) => {
    const options = { voters: IDS, storage: memoryStorage() };
    const counts = node.use("counts", objects(Count, options));
    return [counts.ready, node.use("one", coordination(options)).ready];
  };
  const servers = await start(world, IDS);
  await passFor(clock, Promise.all(servers.flatMap(use)));
  for (const { node } of servers) {
    if (node.id !== "n1") await passFor(clock, node.close());
  }
  const incarnations = incarnationsFrom(2 * START);
  const [, restarted] = await start(world, ["n2", "n0"], { incarnations });
  assert(restarted);
  world.random(); // Another disk has another id.
  const ready = use(restarted);
  await pass(clock, 30_000);
  assertEquals(await Promise.all(ready.map(isSettled)), [false, false]);
});

Deno.test("a call before the first start of all voters says which one to start", async () => {
  await using world = virtualWorld();
  const [first, second] = await start(world, IDS.slice(0, 2));
  assert(first && second);
  const options = { voters: IDS, storage: memoryStorage() };
  const counts = first.node.use("counts", objects(Count, options));
  const others = { ...options, storage: memoryStorage() };
  second.node.use("counts", objects(Count, others));
  const why = 'the first start needs all 3 voters: start "n2"';
  const call = (): Promise<unknown> => counts.get("a").add();
  await passFor(world.clock, assertRejects(call, TimeoutError, why));
  assert(first.log.of("warn").some((line) => line.includes(why)));
});

Deno.test("a call of voters that share one storage says that each needs its own", async () => {
  await using world = virtualWorld();
  const options = { voters: IDS, storage: memoryStorage(), timeout: 5_000 };
  const all = (await start(world, IDS)).map(({ node }) =>
    node.use("counts", objects(Count, options))
  );
  for (const { ready } of all) ready.catch(() => {});
  const says = ["`storage` of its own", "open already", "open already"];
  for (const [i, counts] of all.entries()) {
    const call = (): Promise<unknown> => counts.get("a").add();
    await passFor(world.clock, assertRejects(call, TimeoutError, says[i]));
  }
});

for (
  const { typo, at, says } of [
    {
      typo: ["n0", "n1", "n3"],
      at: 2,
      says: 'node "n0" has other voters: "n0", "n1", "n2"; this node has "n0"',
    },
    {
      typo: ["n0", "n2", "n3"],
      at: 0,
      says: 'node "n2" has other voters: "n0", "n2", "n3"; this node has "n0"',
    },
  ]
) {
  Deno.test(`a log names the other voters if "n2" was started with ${typo}`, async () => {
    await using world = virtualWorld();
    const all = await start(world, IDS);
    for (const { node } of all) {
      const voters = node.id === "n2" ? typo : IDS;
      const options = { voters, storage: memoryStorage() };
      node.use("counts", objects(Count, options)).ready.catch(() => {});
    }
    const hasSaid = (): boolean =>
      all[at]?.log.of("warn").some((line) => line.includes(says)) === true;
    await passUntil(world.clock, hasSaid);
  });
}

Deno.test("keys() before the first start of all voters fails in time", async () => {
  await using world = virtualWorld();
  const [first] = await start(world, IDS.slice(0, 1));
  assert(first);
  const options = { voters: IDS, storage: memoryStorage(), timeout: 5_000 };
  const counts = first.node.use("counts", objects(Count, options));
  const listed = Array.fromAsync(counts.keys());
  const why = "Cannot list the keys of Count: no server is known";
  await passFor(world.clock, assertRejects(() => listed, TimeoutError, why));
});
