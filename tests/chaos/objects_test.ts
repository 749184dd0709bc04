/** Objects in processes that are killed, stopped, cut off, restarted, and lose their disks. */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { HOSTS, ObjectsCluster, pause } from "../harness/_objects_cluster.ts";
import { rounds } from "../harness/seeds.ts";

const KEYS = 20;

/** The ways in which a host fails. Afterwards it runs again. */
const FAILURES:
  readonly ((cluster: ObjectsCluster, id: string) => Promise<void>)[] = [
    async (cluster, id) => {
      await cluster.node(id).kill();
      await cluster.goesOn();
      await cluster.restart(id);
    },
    async (cluster, id) => {
      cluster.node(id).signal("SIGSTOP");
      await cluster.goesOn();
      cluster.node(id).signal("SIGCONT");
    },
    async (cluster, id) => {
      await cluster.node(id).order("cut");
      await cluster.goesOn();
      await cluster.node(id).order("heal");
    },
    async (cluster, id) => {
      cluster.node(id).signal("SIGTERM");
      await cluster.node(id).exited;
      await cluster.goesOn();
      await cluster.restart(id);
    },
    async (cluster, id) => {
      await cluster.node(id).kill();
      await cluster.loseDisk(id);
      await cluster.restart(id);
    },
  ];

Deno.test("each acknowledged call takes effect once while hosts are killed, stopped, cut off, closed and lose a disk", async () => {
  await using cluster = await ObjectsCluster.start();
  const caller = cluster.node("caller");
  await caller.order("load", 4, KEYS);
  for (let round = 0; round < rounds(FAILURES.length); round++) {
    const id = HOSTS[round % HOSTS.length] ?? "";
    await FAILURES[round % FAILURES.length]?.(cluster, id);
    await cluster.ready(id);
    await cluster.goesOn();
    // One disk may be lost at a time, and its copies have to be made again.
    if (round % FAILURES.length === FAILURES.length - 1) await pause(10_000);
  }
  await cluster.unload();
});

Deno.test("a key of 20 MB continues on another host after its owner was killed", async () => {
  await using cluster = await ObjectsCluster.start();
  const caller = cluster.node("caller");
  for (let i = 0; i < 40; i++) await caller.order("fill", "large", 500_000);
  for (const id of HOSTS.slice(0, 2)) {
    await cluster.node(id).kill();
    assertEquals(await caller.order("length", "large"), 20_000_000);
    await cluster.restart(id);
    await cluster.ready(id);
  }
});

Deno.test("no call fails while all hosts restart, one after the other", async () => {
  await using cluster = await ObjectsCluster.start();
  await cluster.node("caller").order("load", 8, KEYS);
  for (const id of HOSTS) {
    await cluster.goesOn();
    cluster.node(id).signal("SIGTERM");
    assertEquals(await cluster.node(id).exited, 0, cluster.node(id).log);
    await cluster.goesOn();
    await cluster.restart(id);
    await cluster.ready(id);
  }
  assertEquals(await cluster.unload(), []);
});

Deno.test("200 callers of a key go on after its owner was killed", async () => {
  await using cluster = await ObjectsCluster.start();
  const caller = cluster.node("caller");
  await caller.order("load", 200, 1);
  await cluster.goesOn();
  const owner = String(await caller.order("owner", "k0"));
  await cluster.node(owner).kill();
  await cluster.goesOn();
  assertEquals(await cluster.unload(), []);
});

Deno.test("after the disks of two voters were lost, calls fail with the reason, and return nothing wrong", async () => {
  await using cluster = await ObjectsCluster.start(5_000);
  const caller = cluster.node("caller");
  for (let i = 0; i < 5; i++) await caller.order("add", `k${i}`, 1);
  const lost = HOSTS.slice(0, 2);
  for (const id of lost) {
    await cluster.node(id).kill();
    await cluster.loseDisk(id);
  }
  for (const id of lost) await cluster.restart(id);
  const sums = [...HOSTS, "caller"].flatMap((id) =>
    Array.from({ length: 5 }, (_, i) => cluster.node(id).order("sum", `k${i}`))
  );
  const results = await Promise.allSettled(sums);
  for (const sum of results) {
    // An owner on the third host may still hold its lease, and its value is right.
    if (sum.status === "fulfilled") assertEquals(sum.value, 1);
    else assertStringIncludes(String(sum.reason), "have not lost their disks");
  }
  assert(results.some(({ status }) => status === "rejected"), "no call failed");
});
