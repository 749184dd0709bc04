/** Servers that were each started with only themselves as a voter. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { pass, passFor, passUntil, START } from "../../tests/_support.ts";
import {
  incarnationsFrom,
  virtualWorld,
  type World,
} from "../../tests/_world.ts";
import { memoryStorage, type Storage } from "../../storage/mod.ts";
import {
  KeyedObject,
  objects,
  type ObjectsOptions,
  TimeoutError,
} from "../mod.ts";

class Room extends KeyedObject {
  say(line: string): number {
    this.store.append("line/", line);
    return this.store.list("line/").length;
  }
}

/** A storage that stands for a disk: it does not say that it is in memory. */
function disk(): Storage {
  const storage = memoryStorage();
  return {
    async open(identity) {
      const table = await storage.open(identity);
      return {
        read: () => table.read(),
        commit: (rows) => table.commit(rows),
        close: () => table.close(),
      };
    },
  };
}

let runs = 0;

/** Starts a server that is its own only voter. */
async function start(
  { clock, add }: Pick<World, "clock" | "add">,
  id: string,
  storage: Storage,
  { voters = [id], acceptLoss = false }: Partial<ObjectsOptions> = {},
) {
  const incarnations = incarnationsFrom(START + 1_000 * ++runs);
  const { node, log } = add(id, { incarnations });
  await passFor(clock, node.listen(`memory://${id}`));
  await passFor(clock, node.join("memory://n0", "memory://n1", "memory://n2"));
  const options = { voters, storage, acceptLoss, timeout: 5_000 };
  const rooms = node.use("rooms", objects(Room, options));
  rooms.ready.catch(() => {});
  const say = (): Promise<number> => passFor(clock, rooms.get("a").say("hi"));
  return { node, log, rooms, say };
}

Deno.test("a server that has used the only voter of others waits for it, also after a restart", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const around = { clock, add: world.add.bind(world) };
  const disks = [disk(), disk()] as const;
  const first = await start(around, "n0", disks[0]);
  assertEquals(await first.say(), 1);
  let second = await start(around, "n1", disks[1]);
  assertEquals(await second.say(), 2);
  await passUntil(clock, () => second.log.of("warn").length > 0);
  await passFor(clock, first.node.close());
  for (let i = 0; i < 2; i++) {
    await pass(clock, 10_000);
    await assertRejects(second.say, TimeoutError, 'start "n0"');
    const advice = 'start "n1" with acceptLoss: true';
    assert(second.log.of("warn").some((line) => line.includes(advice)));
    await passFor(clock, second.node.close());
    second = await start(around, "n1", disks[1]);
  }
  const again = await start(around, "n0", disks[0]);
  assertEquals(await again.say(), 3);
  assertEquals(await second.say(), 4);
  for (const { node } of [again, second]) await passFor(clock, node.close());
  const alone = await start(around, "n1", disks[1], {
    acceptLoss: true,
  });
  assertEquals(await alone.say(), 1);
});

Deno.test("a server with a new name takes the place of one whose data was in memory", async () => {
  await using world = virtualWorld();
  const around = { clock: world.clock, add: world.add.bind(world) };
  const old = await start(around, "n0", memoryStorage());
  assertEquals(await old.say(), 1);
  const next = await start(around, "n1", memoryStorage());
  assertEquals(await next.say(), 2);
  await passFor(world.clock, old.node.close());
  assertEquals(await next.say(), 1);
});

Deno.test("a server that has used the only voter of others can become a voter beside it", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const around = { clock, add: world.add.bind(world) };
  const storage = disk();
  const first = await start(around, "n0", disk());
  const apart = await start(around, "n1", storage);
  for (const [i, { say }] of [first, apart].entries()) {
    assertEquals(await say(), i + 1);
  }
  await passFor(clock, apart.node.close());
  const voters = ["n0", "n1", "n2"];
  const second = await start(around, "n1", storage, { voters });
  const third = await start(around, "n2", disk(), { voters });
  for (const { rooms } of [second, third]) await passFor(clock, rooms.ready);
  await passFor(clock, first.node.close());
  assertEquals(await second.say(), 3);
});

Deno.test("an only voter that has lost its disk begins again once others that used it have stopped", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const around = { clock, add: world.add.bind(world) };
  const storage = disk();
  const first = await start(around, "n0", disk());
  assertEquals(await first.say(), 1);
  const second = await start(around, "n1", storage);
  assertEquals(await second.say(), 2);
  await passFor(clock, first.node.close());
  world.random(); // Another disk has another id.
  const empty = disk();
  const again = await start(around, "n0", empty);
  const advice = "stop all nodes to begin again";
  await passUntil(
    clock,
    () => again.log.of("warn").some((line) => line.includes(advice)),
  );
  for (const { node } of [again, second]) await passFor(clock, node.close());
  const others = [
    await start(around, "n1", storage),
    await start(around, "n0", empty),
  ];
  for (const [i, { say }] of others.entries()) assertEquals(await say(), i + 1);
});
