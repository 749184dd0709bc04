/** The spread of queues over the servers. */
import { assertEquals } from "@std/assert";
import type { Behaviour } from "@devts/node";
import { jobs, jobsWith } from "../jobs.ts";
import type { Jobs } from "../types.ts";
import { DatabaseCluster, TINY } from "./_database_cluster.ts";

const queues: Behaviour<Jobs<string, void>[]> = (scope) =>
  [..."abcdefghijkl"].map((name) => scope.use(name, jobs<string, void>()));

Deno.test("queues spread evenly, and a deploy or a crash moves only what it must", async () => {
  const cluster = new DatabaseCluster({ jobsWith, sizes: TINY }, {});
  const servers = [await cluster.startWith(false, queues)];
  const sums = (counter: "ownedPartitions" | "claimed"): number[] =>
    servers.map(({ feature }) =>
      feature.reduce((sum, { counters }) => sum + counters[counter], 0)
    );
  /** Checks what each server owns, and how often it has taken a queue. */
  const expect = async (owned: number, claimed: number[]): Promise<void> => {
    await cluster.clock.pass(15_000);
    assertEquals(
      [sums("ownedPartitions"), sums("claimed")],
      [servers.map(() => owned), claimed],
    );
  };
  await expect(12, [12]);
  for (let n = 0; n < 2; n++) {
    servers.push(await cluster.startWith(false, queues));
  }
  await expect(4, [12, 4, 4]);
  servers.push(await cluster.startWith(false, queues));
  await expect(3, [12, 4, 4, 3]);
  await cluster.clock.settle(Promise.resolve(servers.shift()?.node.drain()));
  await expect(4, [5, 5, 4]);
  servers.shift()?.crash();
  await expect(6, [7, 6]);
});
