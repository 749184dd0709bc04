/** A cluster that begins with one voter, and gets others later. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { passFor, passUntil } from "../../tests/_support.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Storage, StoredTable } from "../../storage/types.ts";
import type { Configuration, Vote } from "../wire/voter_messages.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { coordination } from "../coordination.ts";
import { CoordinationError } from "../errors.ts";
import { Voter } from "../paxos/voter.ts";

const ALL = ["n0", "n1", "n2"];

/** Starts a node that knows some of the voters. It does not wait until the node can be used. */
async function start(
  world: World,
  id: string,
  voters: readonly string[],
  storage: Storage = memoryStorage(),
  ...entries: readonly string[]
) {
  const { node, log } = world.add(id);
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (entries.length > 0) await passFor(world.clock, node.join(...entries));
  const options = { voters, storage, ttl: 3_000 };
  return { node, log, one: node.use("one", coordination(options)) };
}

Deno.test("a single voter works alone, and keeps its values over a restart", async () => {
  const storage = memoryStorage();
  let token = 0;
  {
    await using world = virtualWorld();
    const { one } = await start(world, "n0", ["n0"], storage);
    await passFor(world.clock, one.set("a", 7));
    token = (await passFor(world.clock, one.lock("job"))).token;
  }
  await using world = virtualWorld();
  const { one } = await start(world, "n0", ["n0"], storage);
  assertEquals((await passFor(world.clock, one.get("a"))).value, 7);
  const lock = await passFor(world.clock, one.lock("job"));
  assert(lock.token > token);
});

Deno.test("a single voter gets two others beside it, and then each of them may fail", async () => {
  const kept = ALL.map(() => memoryStorage());
  const [first, second, third] = kept;
  let token = 0;
  {
    await using world = virtualWorld();
    const alone = await start(world, "n0", ["n0"], first);
    const lock = await passFor(world.clock, alone.one.lock("job"));
    await passFor(world.clock, alone.one.set("a", 7));
    // It uses the voters, and is never started with all of them.
    const other = await start(world, "n3", ["n0"], undefined, "memory://n0");
    await passFor(world.clock, other.one.ready);
    const nodes = [
      await start(world, "n1", ALL, second, "memory://n0"),
      await start(world, "n2", ALL, third, "memory://n0", "memory://n1"),
    ];
    for (const { one } of nodes) await passFor(world.clock, one.ready);
    assert(lock.isHeld);
    const [next] = nodes;
    assertEquals(
      next && await passFor(world.clock, next.one.tryLock("job")),
      null,
    );
    world.kill("n0");
    const taken = await passFor(world.clock, other.one.lock("job"));
    assert(!lock.isHeld && taken.token > lock.token);
    assertEquals((await passFor(world.clock, other.one.get("a"))).value, 7);
    token = taken.token;
    world.mend("n0");
    await passFor(world.clock, alone.one.set("a", 8));
    for (const { node } of [alone, other, ...nodes]) {
      await passFor(world.clock, node.close());
    }
  }
  // The first one returns with its old list, and the last one does not.
  await using world = virtualWorld();
  const old = await start(world, "n0", ["n0"], first);
  const { one } = await start(world, "n1", ALL, second, "memory://n0");
  const lock = await passFor(world.clock, one.lock("job"));
  assert(lock.token > token);
  assert(old.log.of("warn").join().includes("Voters cannot be removed"));
});

Deno.test("a single voter decides alone until all others are up", async () => {
  await using world = virtualWorld();
  const { one } = await start(world, "n1", ["n1"]);
  const second = await start(world, "n0", ALL, undefined, "memory://n1");
  await passFor(world.clock, second.one.set("a", 1));
  await passUntil(world.clock, () => second.log.of("warn").length > 0);
  const [line = ""] = second.log.of("warn");
  assert(line.includes(`"n1" decides alone until all others of n0, n1, n2`));
  world.kill("n0");
  await passFor(world.clock, one.set("a", 2));
});

Deno.test("three voters get no others, and the log says what to do", async () => {
  await using world = virtualWorld();
  const nodes = [];
  for (const id of ALL) {
    nodes.push(await start(world, id, ALL, undefined, "memory://n0"));
  }
  for (const { one } of nodes) await passFor(world.clock, one.ready);
  const more = [...ALL, "n3", "n4"];
  const { log, one } = await start(world, "n3", more, undefined, "memory://n0");
  await passFor(world.clock, one.ready);
  await passUntil(world.clock, () => log.of("warn").length > 0);
  const [line = ""] = log.of("warn");
  assert(line.includes(`the cluster has the voters "n0", "n1", "n2"`), line);
  await passFor(world.clock, one.set("a", 1));
});

Deno.test("of two nodes that began as the only voter, the younger one stops when they meet", async () => {
  await using world = virtualWorld();
  const old = await start(world, "n1", ["n1"]);
  await passFor(world.clock, old.one.lock("job"));
  const young = await start(world, "n0", ["n0"]);
  await passFor(world.clock, young.one.lock("job"));
  await passFor(world.clock, young.node.join("memory://n1"));
  const logs = [old.log, young.log];
  await passUntil(
    world.clock,
    () => logs.every((log) => log.of("error").length > 0),
  );
  const [reported = "", line = ""] = logs.map((log) => log.of("error")[0]);
  assert(line.includes(`the cluster has the voters "n1"`), line);
  assert(reported.includes(`started with the voters "n0"`), reported);
  await assertRejects(
    () => passFor(world.clock, young.one.set("a", 1)),
    CoordinationError,
    "keep the storage of the side whose data counts",
  );
  await passFor(world.clock, old.one.set("a", 1));
});

/** A table whose commits end when the test says so. */
async function slowTable() {
  const table = await memoryStorage().open({ cluster: "test", name: "one" });
  let ready = Promise.resolve();
  const slow: StoredTable = {
    read: () => table.read(),
    close: () => table.close(),
    commit: (rows) => ready.then(() => table.commit(rows)),
  };
  const delay = (): () => void => {
    const { promise, resolve } = Promise.withResolvers<void>();
    ready = promise;
    return resolve;
  };
  return { slow, delay };
}

const members = ALL.map((id) => ({ id, uid: `uid of ${id}` }));
const GROWN: Configuration = { n: 2, founded: 5, members };

Deno.test("new voters are secret until the only one has stored them", async () => {
  const { slow, delay } = await slowTable();
  const voter = await Voter.open(slow, "n0", "uid of n0", () => 0);
  await voter.adopt({ n: 1, founded: 5, members: members.slice(0, 1) });
  const end = delay();
  const growing = voter.enlarge(GROWN, 8, new Uint8Array(1));
  assertEquals(voter.configuration?.n, 1);
  end();
  await growing;
  assertEquals(voter.configuration, GROWN);
});

Deno.test("a late copy does not replace a newer one", async () => {
  const { slow } = await slowTable();
  const open = () => Voter.open(slow, "n1", "uid of n1", () => 0);
  const copy = (ballot: number, byte: number): Vote => ({
    kind: "copy",
    uid: "uid of n1",
    configuration: GROWN,
    ballot,
    state: new Uint8Array([byte]),
  });
  const voter = await open();
  const answers = [];
  for (const vote of [copy(16, 1), copy(16, 1), copy(16, 2), copy(8, 3)]) {
    answers.push((await voter.vote(vote)).kind);
  }
  assertEquals(answers, ["ok", "ok", "above", "above"]);
  const restarted = await open();
  assertEquals(restarted.configuration, null);
  await restarted.adopt(GROWN);
  assertEquals(restarted.accepted.state, new Uint8Array([1]));
  assertEquals((await open()).accepted.ballot, 16);
});
