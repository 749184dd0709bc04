/** Clusters of real processes that are killed, stopped and restarted. */
import { assert, assertEquals } from "@std/assert";
import { NodeProcess, type NodeSettings } from "../harness/process.ts";
import { rounds } from "../harness/seeds.ts";

/** Nodes of one cluster, each in a process. Disposing kills them. */
class Cluster implements AsyncDisposable {
  readonly nodes: NodeProcess[] = [];
  readonly #settings: (at: number) => NodeSettings;
  readonly #addresses: string[] = [];

  private constructor(settings: (at: number) => NodeSettings) {
    this.#settings = settings;
  }

  /** Starts processes with the ids `n0`, `n1`, and so on. */
  static async start(
    count: number,
    settings: (at: number) => NodeSettings = () => ({}),
  ): Promise<Cluster> {
    const cluster = new Cluster(settings);
    for (let at = 0; at < count; at++) await cluster.restart(at);
    await cluster.complete();
    return cluster;
  }

  /** Resolves once every node knows all others. */
  async complete(): Promise<void> {
    const others = this.nodes.length - 1;
    await this.each((node) => node.order("members", others));
  }

  /** Starts the node at a position, again if it has run before. `prepare` runs before it joins. */
  async restart(
    at: number,
    prepare?: (node: NodeProcess) => Promise<unknown>,
  ): Promise<void> {
    await this.nodes[at]?.[Symbol.asyncDispose]();
    const node = new NodeProcess({ ...this.#settings(at), id: `n${at}` });
    this.nodes[at] = node;
    await prepare?.(node);
    this.#addresses[at] = await node.listen();
    const others = this.#addresses.filter((_, other) => other !== at);
    if (others.length > 0) await node.order("join", ...others);
  }

  /** Calls a function with all nodes at the same time. */
  each<T>(use: (node: NodeProcess) => Promise<T>): Promise<T[]> {
    return Promise.all(this.nodes.map(use));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.each((node) => node[Symbol.asyncDispose]());
  }
}

/** Lets all nodes emit numbers. Each must receive those of each other node once and in order. */
async function countAll(
  cluster: Cluster,
  name: string,
  numbers: number,
): Promise<void> {
  const senders = cluster.nodes.length - 1;
  const complete = cluster.each((node) =>
    node.order("counted", name, senders, numbers)
  );
  await cluster.each((node) => node.order("meet"));
  await cluster.each((node) => node.order("count", name, numbers));
  assertEquals((await complete).flat(), []);
}

Deno.test("events arrive once and in order, also after a process was killed and restarted", async () => {
  await using cluster = await Cluster.start(4);
  await countAll(cluster, "before", 1_000);
  const [first, , , victim] = cluster.nodes;
  await victim?.[Symbol.asyncDispose]();
  await first?.order("members", 2);
  assertEquals(await first?.order("left"), ["n3 failed"]);
  await cluster.restart(3);
  await cluster.complete();
  await countAll(cluster, "after", 1_000);
});

Deno.test("a process that is stopped for 3 s stays a member", async () => {
  await using cluster = await Cluster.start(4);
  for (let round = 0; round < rounds(1); round++) {
    const node = cluster.nodes[round % 4];
    node?.signal("SIGSTOP");
    await pause(3_000);
    node?.signal("SIGCONT");
    await cluster.each((one) => one.order("meet"));
  }
  assertEquals(await cluster.each((node) => node.order("left")), [
    [],
    [],
    [],
    [],
  ]);
});

Deno.test("processes that get a tenth of a processor stay members", async () => {
  await using cluster = await Cluster.start(4);
  const all = (signal: Deno.Signal): void => {
    for (const node of cluster.nodes) node.signal(signal);
  };
  for (let turn = 0; turn < 50 * rounds(1); turn++) {
    all("SIGSTOP");
    await pause(90);
    all("SIGCONT");
    await pause(10);
  }
  await cluster.each((node) => node.order("meet"));
  const left = await cluster.each((node) => node.order("left"));
  assertEquals(left.flat(), []);
});

Deno.test("a rolling restart loses no event of a steady sender", async () => {
  const restarts = 4 * rounds(1);
  await using cluster = await Cluster.start(5);
  const [sender, ...others] = cluster.nodes;
  assert(sender);
  const first = new Map<string, number>();
  for (const [at, node] of others.entries()) {
    await node.order("on", "number");
    first.set(`n${at + 1}`, 0);
  }
  await cluster.each((node) => node.order("meet"));
  await sender.order("startStream", "number", 5);

  /** Checks that a node has received each number since its start once and in order. */
  const check = async (at: number): Promise<void> => {
    const last = Math.max(0, Number(await sender.order("streamed")) - 1);
    const numbers = await cluster.nodes[at]?.order(
      "receivedValue",
      "number",
      last,
    );
    assert(Array.isArray(numbers));
    const start = Number(numbers[0]);
    assert(
      start <= (first.get(`n${at}`) ?? 0),
      `"n${at}" missed the numbers before ${start}`,
    );
    assertEquals(numbers, numbers.map((_, index) => start + index));
  };
  for (let restart = 0; restart < restarts; restart++) {
    const at = restart % 4 + 1;
    await check(at);
    const node = cluster.nodes[at];
    node?.signal("SIGTERM");
    assertEquals(await node?.exited, 0);
    await cluster.restart(at, (node) => node.order("on", "number"));
    first.set(`n${at}`, Number(await sender.order("streamed")));
  }
  await cluster.complete();
  for (let at = 1; at <= 4; at++) await check(at);
  assertEquals(await sender.order("left"), left(restarts));
});

Deno.test("a group completes all jobs while its workers are killed", async () => {
  const jobs = 5_000 * rounds(1);
  const folder = await Deno.makeTempDir();
  const work = (node: NodeProcess, at: number) =>
    node.order("work", "job", `${folder}/n${at}`);
  await using cluster = await Cluster.start(4);
  const [sender, ...workers] = cluster.nodes;
  for (const [at, node] of workers.entries()) await work(node, at + 1);
  await sender?.order("ready", "job");
  const delivered = sender?.order("deliverMany", "job", jobs);
  let isOver = false;
  delivered?.finally(() => isOver = true).catch(() => {});
  let kills = 0;
  while (!isOver || kills < 3) {
    const at = kills++ % 3 + 1;
    await cluster.restart(at, (node) => work(node, at));
    await sender?.order("members", 3);
  }
  const handledBy = await delivered;
  assert(Array.isArray(handledBy));
  const done = new Map<string, Set<string>>();
  for (const id of ["n1", "n2", "n3"]) {
    const lines = await Deno.readTextFile(`${folder}/${id}`);
    done.set(id, new Set(lines.split("\n")));
  }
  for (const [job, id] of handledBy.entries()) {
    assert(done.get(id)?.has(String(job)), `"${id}" did not do job ${job}`);
  }
  assertEquals(handledBy.length, jobs);
  await Deno.remove(folder, { recursive: true });
});

Deno.test("stored writes survive kills of their nodes", async () => {
  const folder = await Deno.makeTempDir();
  const settings = (at: number) => ({ storage: `${folder}/n${at}.db` });
  await using cluster = await Cluster.start(3, settings);
  const stored: string[] = [];
  let isOver = false;
  const writers = [0, 1, 2].map(async (at) => {
    for (let i = 0; !isOver; i++) {
      const [node, key] = [cluster.nodes[at], `${at}-${i}`];
      try {
        await node?.order("store", "map", key);
        stored.push(key);
        await pause(1);
      } catch {
        // The node was killed, perhaps before it stored the write.
        while (cluster.nodes[at] === node) await pause(10);
      }
    }
  });
  for (let kill = 0; kill < 3 * rounds(1); kill++) {
    const before = stored.length;
    const at = kill % 3;
    await cluster.restart(at);
    await cluster.complete();
    while (stored.length < before + 10) await pause(10);
  }
  isOver = true;
  await Promise.all(writers);
  await cluster.each((node) => node.order("stored", "map", ...stored));
  const hashes = await cluster.each((node) => node.order("hash", "map"));
  assertEquals(new Set(hashes).size, 1);
  await Deno.remove(folder, { recursive: true });
});

/** Returns the expected members that left after rolling restarts, none of which failed. */
function left(restarts: number): string[] {
  return Array.from({ length: restarts }, (_, at) => `n${at % 4 + 1} left`);
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
