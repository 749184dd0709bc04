/** Backups and restores of a long queue, in virtual time. A dozen jobs make a queue long here. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { Disk } from "../../node/objects/tests/_small.ts";
import { jobsWith } from "../jobs/jobs.ts";
import { TINY } from "../jobs/tests/_database_cluster.ts";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";
import type { BackupProgress } from "./types.ts";

/** They fill four pieces. */
const NAMES = Array.from({ length: 80 }, (_, n) => `${n + 10}`);
const PADDING = 40_000;
const THREE = ["a", "b", "c"];

async function start(
  voters: readonly string[],
  maxJobs?: number,
): Promise<Cluster> {
  const cluster = new Cluster(voters, { partitions: 1 });
  cluster.mails = () => jobsWith(maxJobs ? { maxJobs } : {}, TINY);
  for (const id of voters) cluster.disks.set(id, new Disk({ selects: true }));
  await cluster.start(...voters);
  return cluster;
}

/** Returns a single server with jobs of one key, whose ids are in another order. */
async function withJobs(names = NAMES): Promise<Cluster> {
  const cluster = await start(["solo"]);
  await cluster.settle(cluster.server.mails.addMany(names.map((name) => ({
    id: [...name].reverse().join(""),
    data: name.padEnd(PADDING),
    key: "ada",
  }))));
  await cluster.pass(1_000);
  return cluster;
}

/** Processes all jobs, and returns their names. */
async function processed(cluster: Cluster): Promise<string[]> {
  const names: string[] = [];
  const { mails } = cluster.server;
  mails.work((name) => void names.push(name.trim()));
  await cluster.pass(30_000);
  assertEquals((await cluster.settle(mails.counts())).waiting, 0);
  return names;
}

/** Returns a handler that restarts the server at every third step of the copying, up to some times. */
function restarting(
  cluster: Cluster,
  times: number,
): { count: number; onProgress(progress: BackupProgress): void } {
  let steps = 0;
  const handler = {
    count: 0,
    onProgress({ phase }: BackupProgress): void {
      if (phase !== "copying" || ++steps % 3 !== 0 || handler.count >= times) {
        return;
      }
      handler.count++;
      const machine = cluster.network.machines.find(({ id }) => id === "solo");
      machine?.crash();
      machine?.restart();
    },
  };
  return handler;
}

Deno.test("a long queue is saved and restored although its server restarts, and replaces another one", async () => {
  const file = new MemoryFile();
  const [source, target] = [
    await withJobs(),
    await withJobs(NAMES.map((name) => `old ${name}`)),
  ];
  const [saving, loading] = [restarting(source, 2), restarting(target, 9)];
  const { features } = await source.backup(file, {
    onProgress: saving.onProgress,
  });
  await assertRejects(() => target.restore(file), Error, "has data");
  const restored = await target.restore(file, {
    overwrite: true,
    onProgress: loading.onProgress,
  });
  assertEquals([restored.features, features.at(-1)?.keys], [features, 1]);
  assert(saving.count > 0 && loading.count > 1);
  assertEquals(await processed(target), NAMES);
});

Deno.test("a backup of a long queue whose jobs are being processed has each job once, in one state", async () => {
  const file = new MemoryFile();
  const [source, target] = [await withJobs(), await start(["solo"])];
  const first: string[] = [];
  await source.backup(file, {
    onProgress: () =>
      void (first.length === 0 &&
        source.server.mails.work((name) => void first.push(name.trim()))),
  });
  await target.restore(file);
  const { done } = await target.settle(target.server.mails.counts());
  assert(done > 0 && done < NAMES.length, `${done} jobs are done`);
  assertEquals(await processed(target), NAMES.slice(done));
});

Deno.test("an interrupted restore of a long queue is repeated, and its progress rises to the end", async () => {
  const file = new MemoryFile();
  await (await withJobs()).backup(file);
  const target = await start(["solo"]);
  const abort = new AbortController();
  await assertRejects(() =>
    target.restore(file, {
      signal: abort.signal,
      onProgress: ({ phase, part }) =>
        phase === "copying" && part > 0.6 && abort.abort(),
    })
  );
  const parts: number[] = [];
  await target.restore(file, {
    onProgress: ({ phase, part }) => phase === "copying" && parts.push(part),
  });
  assertEquals([parts.toSorted((a, b) => a - b), parts.at(-1)], [parts, 1]);
  assertEquals(await processed(target), NAMES);
});

Deno.test("three replicas take a long queue up to their limit, and refuse a longer one before anything changes", async () => {
  const file = new MemoryFile();
  await (await withJobs()).backup(file);
  const small = await start(THREE, 79);
  await small.write(["book"], "kept");
  await assertRejects(
    () => small.restore(file, { overwrite: true }),
    Error,
    '"mails/jobs" has 80 jobs in one state, and this cluster holds 79 (maxJobs): it has replicas on 3 servers; use postgres()',
  );
  assertEquals(await small.read(["book"]), [["kept"]]);
  const target = await start(THREE, 80);
  await target.restore(file);
  target.crash("a");
  assertEquals(await processed(target), NAMES);
});

Deno.test("a queue that was whole is restored with more waiting jobs than maxJobs, as none is deleted", async () => {
  const file = new MemoryFile();
  const source = await Cluster.of(...THREE);
  await source.settle(
    source.server.mails.addMany(NAMES.map((data) => ({ data, key: "ada" }))),
  );
  await source.backup(file);
  const small = await start(THREE, 10);
  await small.restore(file);
  assertEquals(await processed(small), NAMES);
});

Deno.test("three replicas refuse a queue that was whole if they would delete its done jobs, and keep all failed ones", async () => {
  const file = new MemoryFile();
  const source = await Cluster.of(...THREE);
  const { mails } = source.server;
  await source.settle(
    mails.addMany(NAMES.map((data) => ({ data, attempts: 1 }))),
  );
  const failing = mails.work(() => Promise.reject(new Error("no")));
  await source.pass(5_000);
  await source.backup(file);
  const target = await start(THREE, 79);
  await target.restore(file);
  assertEquals((await target.settle(target.server.mails.counts())).failed, 80);

  const done = new MemoryFile();
  await source.settle(Promise.resolve(failing[Symbol.asyncDispose]()));
  await source.settle(mails.retryAll());
  await processed(source);
  await source.backup(done);
  const small = await start(THREE, 79);
  await assertRejects(
    () => small.restore(done),
    Error,
    "has 80 jobs in one state",
  );
});
