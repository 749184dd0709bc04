import { assert } from "@std/assert";
import { jobsWith } from "../../jobs.ts";
import { DatabaseCluster, TINY } from "../../tests/_database_cluster.ts";
import { positionOf, TURN } from "../index_rows.ts";

Deno.test("a queue becomes long before a stream of adds has doubled it", async () => {
  const sizes = { ...TINY, longOpen: 600, longWeight: Infinity };
  const cluster = new DatabaseCluster({ jobsWith, sizes }, {});
  const { queue } = await cluster.startServer();
  const batch = Array.from({ length: 20 }, () => ({ data: "" }));
  let added = 0;
  const stream = async (): Promise<void> => {
    while (!cluster.isLong) added += (await queue.addMany(batch)).length;
  };
  await cluster.clock.settle(stream());
  assert(added < 1_200, `it has ${added} jobs in memory`);
});

Deno.test("a queue indexes the jobs last that workers take first", async () => {
  const sizes = { ...TINY, longOpen: 600, longWeight: Infinity };
  const cluster = new DatabaseCluster({ jobsWith, sizes }, {});
  const { queue } = await cluster.startServer();
  const turns = (): string[] =>
    cluster.stored().rows.keys().filter((name) => name.startsWith(TURN))
      .toArray();
  const added = queue.addMany(
    Array.from({ length: 600 }, () => ({ data: "" })),
  );
  await cluster.clock.passUntil(() => turns().length > 0);
  assert(turns().every((name) => positionOf(name)[1] > 300));
  await cluster.clock.settle(added);
});

Deno.test("a burst gets no indexes, unless it lasts or fills the memory", async () => {
  const sizes = { ...TINY, burst: 10_000, longWeight: 500_000, shortWeight: 0 };
  const start = async (length: number): Promise<DatabaseCluster> => {
    const cluster = new DatabaseCluster({ jobsWith, sizes }, {});
    const { queue } = await cluster.startServer();
    const batch = Array.from({ length }, () => ({ data: "" }));
    await cluster.clock.settle(queue.addMany(batch));
    await cluster.clock.pass(9_000);
    return cluster;
  };
  const [drained, lasting] = [await start(100), await start(100)];
  assert(!drained.isLong && !lasting.isLong);
  drained.servers[0]?.queue.work(() => "");
  await drained.clock.pass(3_000);
  await lasting.clock.pass(3_000);
  assert(!drained.isLong && lasting.isLong);
  assert((await start(500)).isLong);
});
