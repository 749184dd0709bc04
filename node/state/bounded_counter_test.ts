/** Counters of which all nodes together take no more than there is. */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { nextIncarnation } from "@devts/routing";
import { pass, passFor, START } from "../tests/_support.ts";
import { virtualWorld, type World } from "../tests/_world.ts";
import { memoryStorage } from "../storage/memory.ts";
import {
  type BoundedCounterOptions,
  type BoundedCounters,
  boundedCounters,
} from "./bounded_counter.ts";

const IDS = ["a", "b", "c"];

async function cluster(
  world: World,
  options: BoundedCounterOptions = {},
): Promise<BoundedCounters[]> {
  const all: BoundedCounters[] = [];
  for (const id of IDS) {
    const { node } = world.add(id, { storage: memoryStorage() });
    all.push(node.use("tickets", boundedCounters(options)));
    await passFor(world.clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(world.clock, node.join("memory://a"));
  }
  await pass(world.clock, 1_000);
  return all;
}

/** Takes from a counter until it is empty, with several calls at a time. Returns the number. */
async function sell(tickets: BoundedCounters, key: string): Promise<number> {
  let sold = 0;
  const till = async (): Promise<void> => {
    while (await tickets.take(key)) sold++;
  };
  await Promise.all(Array.from({ length: 10 }, till));
  return sold;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}

Deno.test("boundedCounters() sell exactly what there is, on all nodes at once", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const all = await cluster(world, { limit: 100, replicas: IDS });
  const [a, b, c] = all;
  assert(a && b && c);
  const sold = await passFor(
    clock,
    Promise.all(all.map((one) => sell(one, "concert"))),
  );
  assertEquals(sum(sold), 100);
  await pass(clock, 1_000);
  assertEquals(all.map((one) => one.get("concert")), [0, 0, 0]);
  // One node adds some, and another one takes them.
  await passFor(clock, a.add("concert", 7));
  await pass(clock, 100);
  assertEquals(await passFor(clock, b.take("concert", 8)), false);
  assertEquals(await passFor(clock, b.take("concert", 7)), true);
  assertEquals(await passFor(clock, c.take("concert")), false);
  // Each key has a counter of its own.
  assertEquals(await passFor(clock, c.take("play", 100)), true);
  assertEquals(await passFor(clock, sell(a, "play")), 0);
});

Deno.test("boundedCounters() sell no ticket twice during a partition", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const all = await cluster(world, { limit: 90, replicas: IDS });
  world.cut("c");
  await pass(clock, 30_000);
  const sold = await passFor(
    clock,
    Promise.all(all.map((one) => sell(one, "concert"))),
  );
  assertEquals(sold[2], 30);
  assertEquals(sum(sold), 90);
  world.mend("c");
  await pass(clock, 30_000);
  assertEquals(all.map((one) => one.get("concert")), [0, 0, 0]);
});

Deno.test("boundedCounters() have nothing left if more was taken than a lower limit allows", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const before = world.add("a", { storage: memoryStorage() }).node;
  const tickets = before.use(
    "tickets",
    boundedCounters({ limit: 10, replicas: ["a"] }),
  );
  await passFor(clock, before.listen("memory://a"));
  assertEquals(await passFor(clock, tickets.take("concert", 10)), true);
  const { node } = world.add("b", { storage: memoryStorage() });
  const fewer = node.use(
    "tickets",
    boundedCounters({ limit: 4, replicas: ["a"] }),
  );
  await passFor(clock, node.join("memory://a"));
  await passFor(clock, fewer.sync());
  assertEquals(fewer.get("concert"), 0);
  assertEquals(await passFor(clock, fewer.take("concert")), false);
});

Deno.test("boundedCounters() refuse at once if only a node that is down has some left", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const [a] = await cluster(world, { limit: 90, replicas: IDS });
  assert(a);
  world.cut("c");
  await pass(clock, 30_000);
  assertEquals(await passFor(clock, sell(a, "concert")), 60);
  const before = clock.now();
  assertEquals(await passFor(clock, a.take("concert")), false);
  assertEquals(clock.now() - before, 0);
});

Deno.test("boundedCounters() forget counters after their ttl", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const options = { limit: 5, replicas: IDS, ttl: 60_000 };
  const [a, b] = await cluster(world, options);
  assert(a && b);
  assertEquals(await passFor(clock, sell(a, "ann 12:01")), 5);
  await pass(clock, 1_000);
  assertEquals(await passFor(clock, sell(b, "ann 12:01")), 0);
  assertEquals(await passFor(clock, b.take("ann 12:02")), true);
  await pass(clock, 70_000);
  assertEquals([a.get("ann 12:01"), b.get("ann 12:01")], [5, 5]);
});

Deno.test("boundedCounters() reject invalid amounts and options", async () => {
  await using world = virtualWorld();
  const { node } = world.add("a");
  const split = { limit: 1.5, replicas: IDS };
  assertThrows(() => boundedCounters(split), RangeError);
  const uncounted = { limit: 5, replicas: 3 };
  assertThrows(() => boundedCounters(uncounted), TypeError, "pass the ids");
  const unstored = () => node.use("unstored", boundedCounters());
  assertThrows(unstored, TypeError, "storage: memoryStorage()");
  const storage = memoryStorage();
  const tickets = node.use("tickets", boundedCounters({ storage }));
  await passFor(world.clock, tickets.ready);
  for (const amount of [0, -1, 1.5, NaN]) {
    assertThrows(() => tickets.take("x", amount), RangeError);
    assertThrows(() => tickets.add("x", amount), RangeError);
  }
});

Deno.test("boundedCounters() lose no ticket and sell none twice if a node is replaced by one with an empty disk", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const options = { limit: 90, replicas: IDS, durability: "memory" } as const;
  const [a, b, c] = await cluster(world, options);
  assert(a && b && c);
  for (let i = 0; i < 20; i++) await passFor(clock, c.take("concert"));
  await pass(clock, 100);
  world.kill("c");
  await pass(clock, 60_000);
  const sold = sum(
    await passFor(
      clock,
      Promise.all([a, b].map((one) => sell(one, "concert"))),
    ),
  );
  // The share of the lost node is left.
  assertEquals([sold, a.get("concert")], [60, 10]);
  const storage = memoryStorage();
  const { node } = world.add("c", {
    incarnations: {
      first: nextIncarnation(START),
      next: nextIncarnation,
      above: nextIncarnation,
    },
  });
  const replaced = node.use(
    "tickets",
    boundedCounters({ ...options, storage }),
  );
  await passFor(clock, node.listen("memory://new"));
  // It sells as soon as it knows another node.
  const joined = Promise.withResolvers<void>();
  node.onSystem("join", () => joined.resolve());
  const rest = joined.promise.then(() => sell(replaced, "concert"));
  await passFor(clock, node.join("memory://a"));
  assertEquals(await passFor(clock, rest), 10);
});
