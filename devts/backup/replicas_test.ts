/** A backup of several servers with disks has them as of one moment, and does not stop them. */
import { assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import type { Node } from "@devts/node";
import { type Coordination, coordination } from "@devts/node/coordination";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { snapshotSourceOf } from "../../node/storage/_files.ts";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";

const VOTERS = ["a", "b", "c"];
const KEYS = Array.from({ length: 16 }, (_, n) => `book ${n}`);

/** Servers whose storages have snapshots, with a counter. */
class Site extends Cluster {
  readonly storages = new Map<string, Storage>();
  readonly counters = new Map<string, Coordination>();
  override parts = (id: string): { storage?: Storage } =>
    id === "tool"
      ? {}
      : { storage: this.storages.getOrInsertComputed(id, memoryStorage) };
  override more = (node: Node): void =>
    void this.counters.set(node.id, node.use("one", coordination()));

  /** Returns a new cluster with the contents of a backup. */
  static async from(file: MemoryFile): Promise<Site> {
    const site = new Site(["x"]);
    await site.start("x");
    await site.restore(file);
    return site;
  }

  async count(id: string): Promise<number> {
    return await this.counters.get(id)?.add("count", 1) ?? NaN;
  }

  /** Resolves to the storage of a server, as snapshots use it. */
  async sourceOf(id: string): Promise<ReturnType<typeof snapshotSourceOf>> {
    const identity = { cluster: this.server.node.cluster, name: "devts.probe" };
    const table = await this.storages.get(id)?.open(identity);
    return table && snapshotSourceOf(table);
  }
}

/** Resolves to the steps that a backup lacks before its last one, while each step awaits the one before. */
async function gapsOf(seed: number, pauses = true): Promise<number> {
  const site = new Site(VOTERS, { seed });
  // No server has all partitions.
  const ids = [...VOTERS, "d", "e"];
  await site.start(...ids);
  await site.pass(20_000);
  for (const [n, id] of ids.entries()) {
    const source = await site.sourceOf(id);
    if (!source) throw new Error("no snapshots");
    const take = source.snapshot;
    // Some disks are slow.
    source.snapshot = async () => {
      await new Promise<void>((done) =>
        site.network.clock.after(120 * n, done)
      );
      return await take();
    };
    if (!pauses) source.pause.until = () => {};
  }
  let isBusy = true;
  const work = (async () => {
    for (let step = 0; isBusy; step++) {
      await site.server.books.get(`book ${step % KEYS.length}`).write(step);
      await site.count("a");
    }
  })();
  const file = new MemoryFile();
  const { warnings } = await site.backup(file);
  isBusy = false;
  await site.settle(work);
  assertEquals(warnings, undefined);
  const restored = await Site.from(file);
  const steps = (await restored.read(KEYS)).flat().map(Number);
  const counted = await restored.settle(restored.count("x")) - 1;
  const uncounted = steps.length - counted;
  return Math.max(...steps) + 1 - steps.length +
    Number(uncounted !== 0 && uncounted !== 1);
}

testSeeds(
  "a backup of five servers has each step before its last one",
  2,
  async (seed) => assertEquals(await gapsOf(seed), 0),
);

Deno.test("without the pause, it lacks some", async () => {
  assertNotEquals(await gapsOf(1, false), 0);
});

Deno.test("a backup has the writes that its first server lacks, and needs a majority", async () => {
  const site = new Site(VOTERS);
  await site.start(...VOTERS);
  await site.write(KEYS, 1);
  await site.pass(1_000);
  // The disk of "a" lags: its snapshots stay at this moment.
  const source = await site.sourceOf("a");
  const old = await source?.snapshot();
  if (!source || !old) throw new Error("no snapshots");
  source.snapshot = () => Promise.resolve({ ...old, close: async () => {} });
  const long = "x".repeat(700_000);
  await site.write(KEYS, 2);
  await site.write(["long"], long);
  await site.settle(site.count("a"));
  site.crash("c");
  const file = new MemoryFile();
  assertEquals((await site.backup(file)).warnings, undefined);
  const restored = await Site.from(file);
  assertEquals(await restored.read(KEYS), KEYS.map(() => [1, 2]));
  assertEquals(await restored.read(["long"]), [[long]]);
  assertEquals(await restored.settle(restored.count("x")), 2);
  const other = await site.sourceOf("b");
  if (other) other.snapshot = () => Promise.reject(new Error("no disk"));
  await assertRejects(() => site.backup(file), Error, "lacks a majority");
});

Deno.test("a backup tries again if two replicas were late, although the voters were not", async () => {
  const site = new Site(VOTERS);
  await site.start(...VOTERS, "d", "e");
  await site.pass(20_000);
  await site.write(KEYS, 1);
  for (const id of ["d", "e"]) {
    const source = await site.sourceOf(id);
    if (!source) throw new Error("no snapshots");
    const take = source.snapshot;
    source.snapshot = () => {
      source.snapshot = take;
      return new Promise(() => {});
    };
  }
  const file = new MemoryFile();
  await site.backup(file);
  assertEquals(await (await Site.from(file)).read(KEYS), KEYS.map(() => [1]));
});

for (const fault of ["crashes", "hangs"]) {
  testSeeds(`a backup survives a server that ${fault}`, 4, async (seed) => {
    const site = new Site(VOTERS, { seed });
    await site.start(...VOTERS);
    await site.write(KEYS, 1);
    const file = new MemoryFile();
    file.canClear = true;
    const id = VOTERS[seed % 3] ?? "";
    const strike = (): void =>
      fault === "hangs"
        ? site.network.machines.find((one) => one.id === id)?.pause()
        : site.crash(id);
    // At the start of the command, or while it reads.
    if (seed % 2 === 0) await site.operate(() => Promise.resolve());
    if (seed % 2 === 0) site.network.clock.after(999, strike);
    await site.backup(file, { onProgress: strike });
    assertEquals(await (await Site.from(file)).read(KEYS), KEYS.map(() => [1]));
  });
}
