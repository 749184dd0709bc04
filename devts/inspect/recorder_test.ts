import type { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { assert, assertEquals } from "@std/assert";
import { pass, passFor } from "../../node/tests/_support.ts";
import { virtualWorld, type World } from "../../node/tests/_world.ts";
import { jobs } from "../jobs/mod.ts";
import { type ClusterView, inspectorOf } from "./cluster.ts";

/** Starts an inspected node, which joins the node `seed`. */
async function start(world: World, id: string, seed?: string): Promise<Node> {
  const { node } = world.add(id);
  inspectorOf(node);
  await passFor(world.clock, node.listen(`memory://${id}`));
  if (seed) await passFor(world.clock, node.join(`memory://${seed}`));
  return node;
}

function read(world: World, node: Node): Promise<ClusterView> {
  return passFor(world.clock, inspectorOf(node).read());
}

function stored() {
  return { registers: memoryRegisters(), storage: memoryStorage() };
}

Deno.test("the first view of a new node has the past of a backlog, and the profile of the node that recorded it and has gone", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const first = await start(world, "a");
  const mails = (await start(world, "b", "a")).use(
    "mails",
    jobs<number>(stored()),
  );
  for (let i = 0; i < 8; i++) {
    if (i === 4) await passFor(clock, first.close());
    await passFor(clock, mails.add(i));
    await pass(clock, 30_000);
  }
  const late = await start(world, "c", "b");
  await passFor(clock, late.ready({ handles: "inspect/past" }));
  const { trends = [], known = [] } = await read(world, late);
  assertEquals(trends.map(({ kind, name, count }) => [kind, name, count]), [[
    "queue",
    "mails",
    8,
  ]]);
  const sizes = new Set(trends[0]?.past.map(([, count]) => count));
  assertEquals([...sizes], [1, 2, 3, 4, 5, 6, 7, 8]);
  const gone = known.find(({ id }) => id === "a");
  assertEquals([gone?.role, gone?.pid], ["server", Deno.pid]);
  assert((gone?.goneFor ?? 0) >= 120_000);
});

Deno.test("a node knows its own address, which names it if its host is unknown", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a", { advertise: ["tcp://10.0.0.7:7000"] });
  await passFor(world.clock, node.listen("memory://a"));
  const { known } = await read(world, node);
  assertEquals(known?.[0]?.address, "10.0.0.7:7000");
});

Deno.test("one node records for all, and never a command", async () => {
  await using world = virtualWorld();
  const { node } = world.add("probe");
  const askers: string[] = [];
  node.use("inspect", (scope) => {
    scope.on("view", (_, { from }) => void askers.push(from));
  });
  await passFor(world.clock, node.listen("memory://probe"));
  for (const id of ["f", "e", "d", "cli-00000001"]) {
    await start(world, id, "probe");
  }
  await pass(world.clock, 60_000);
  askers.length = 0;
  await pass(world.clock, 60_000);
  assertEquals(askers, ["d", "d", "d", "d"]);
});

Deno.test("alarms that keep failing are overdue, but not one whose handler takes long", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const end = Promise.withResolvers<void>();
  class Bell extends KeyedObject {
    set(): void {
      this.setAlarm(Date.UTC(2026, 0, 1) + clock.now());
    }
    override async onAlarm(): Promise<void> {
      if (this.key !== "slow") throw new Error("no mail server");
      await end.promise;
    }
  }
  const node = await start(world, "a");
  const bells = node.use("bells", objects(Bell, stored()));
  for (const key of ["one", "two", "slow"]) {
    await passFor(clock, bells.get(key).set());
  }
  await pass(clock, 20_000);
  const [trend] = (await read(world, node)).trends ?? [];
  end.resolve();
  assertEquals(
    [trend?.kind, trend?.name, trend?.count],
    ["alarms", "bells", 2],
  );
  assert((trend?.wait ?? 0) >= 20_000);
});

Deno.test("a node records once it listens, and has no timer before, which would keep its process alive", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const mails = node.use("mails", jobs<number>(stored()));
  inspectorOf(node);
  await passFor(world.clock, mails.add(1));
  await pass(world.clock, 60_000);
  await passFor(world.clock, node.listen("memory://a"));
  await pass(world.clock, 20_000);
  assertEquals((await read(world, node)).trends?.[0]?.past.length, 2);
});
