/** Nodes with `callOnly` on a database, while the servers come and go. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { isSettled, pass, passFor, passUntil } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { TimeoutError } from "../mod.ts";
import { Count, starterOf } from "./_tiers.ts";

const CAUSE = "start one that has this feature, without `callOnly`";

Deno.test("a node with callOnly starts before any server has run, and its call waits for the first", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const start = starterOf(world);
  const begun = clock.now();
  const { counts, log } = await start("web", Count);
  assert(clock.now() - begun < 1_000);
  const call = counts.get("a").add();
  await passUntil(clock, () => log.of("warn").length > 0);
  await pass(clock, 10_000);
  assertEquals(log.of("warn").map((line) => line.includes(CAUSE)), [true]);
  assertEquals(await isSettled(call), false);
  await start("worker", Count);
  assertEquals(await passFor(clock, call), 1);
  assertEquals(counts.counters.ownedPartitions, 0);
});

for (const hasRun of [false, true]) {
  const when = hasRun ? "after the last server" : "before the first server";
  Deno.test(`${when}, calls fail with the cause, and sooner in a long outage`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const start = starterOf(world);
    const worker = hasRun ? await start("worker", Count) : null;
    const { counts, node } = await start("web", Count);
    if (worker) await passFor(clock, worker.node.close());
    await passUntil(clock, () => node.members.size === 0);
    const secondsOf = async (call: () => Promise<unknown>): Promise<number> => {
      const begun = clock.now();
      await passFor(clock, assertRejects(call, TimeoutError, CAUSE));
      return Math.round((clock.now() - begun) / 1_000);
    };
    assertEquals(
      [
        await secondsOf(() => counts.get("a").add()),
        await secondsOf(() => Array.fromAsync(counts.keys())),
        await secondsOf(() => counts.get("a").add()),
      ],
      [30, 30, 3],
    );
    await start("next", Count);
    assertEquals(await passFor(clock, counts.get("a").add()), 1);
  });
}

Deno.test("a node with callOnly counts all partitions as without an owner while no server runs", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const start = starterOf(world);
  const { counts } = await start("web", Count);
  const ownerless = (): number => counts.counters.partitionsWithoutOwner;
  assertEquals(ownerless(), 1);
  const worker = await start("worker", Count);
  await passUntil(clock, () => ownerless() === 0);
  await passFor(clock, worker.node.close());
  await passUntil(clock, () => ownerless() === 256);
  await start("next", Count);
  await passUntil(clock, () => ownerless() === 0);
});
