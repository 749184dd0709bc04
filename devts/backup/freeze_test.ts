/** Tests the duration and the log lines of a frozen backup. */
import { assertEquals, assertLess } from "@std/assert";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";
import { unfreeze } from "./mod.ts";

const THREE = ["a", "b", "c"];
const KEYS = ["ada", "bob", "eve"];

/** Returns the virtual time of a frozen backup of a few keys, in ms. */
async function pauseWith(partitions: number): Promise<number> {
  const source = new Cluster(THREE, { partitions });
  const { clock } = source.network;
  await source.start(...THREE);
  await source.write(KEYS, 1);
  await source.operate(() => Promise.resolve());
  const [file, start] = [new MemoryFile(), clock.now()];
  await source.backup(file, { freeze: true });
  const time = clock.now() - start;
  const target = await Cluster.of("solo");
  await target.restore(file);
  assertEquals(await target.read(KEYS), [[1], [1], [1]]);
  return time;
}

Deno.test("empty partitions hardly lengthen a frozen backup", async () => {
  assertLess(await pauseWith(256) - await pauseWith(8), 100);
});

Deno.test("the log has one line for a freeze of all features, and one for its end", async () => {
  const cluster = await Cluster.of("solo");
  const count = (level: "warn" | "info"): number =>
    cluster.server.log.of(level).filter((line) => /takes.* calls/.test(line))
      .length;
  for (const round of [1, 2]) {
    await cluster.backup(new MemoryFile(), { freeze: true });
    await cluster.operate(unfreeze);
    assertEquals([count("warn"), count("info")], [round, round]);
  }
});
