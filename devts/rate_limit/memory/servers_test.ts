/** The default rate limit on servers with random ids and no disks, in virtual time. */
import { assert, assertEquals, assertRejects, fail } from "@std/assert";
import { Node } from "@devts/node";
import { json } from "@devts/protocol/json";
import { simulatedParts } from "@devts/node/testing";
import {
  seededRandom,
  type VirtualMachine,
  VirtualNetwork,
} from "@devts/routing/testing";
import { ARE_USUAL_SEEDS, testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { GUEST, protocolWithGuest } from "../../../node/tests/_guests.ts";
import { type RateLimit, rateLimit } from "../mod.ts";
import { CALL, MERGE } from "./messages.ts";

const RULE = { limit: 10_000, window: 3_600_000 };
const USERS = Array.from({ length: 40 }, (_, i) => `user ${i}`);

interface Server {
  readonly machine: VirtualMachine;
  readonly node: Node;
  readonly limit: RateLimit;
}

/** Servers whose clocks differ by hours, under the load of clients that count their own calls. */
class Cluster {
  readonly servers: Server[] = [];
  readonly network: VirtualNetwork;
  /** Number of calls that were answered, and of those that started, by user. */
  readonly #answered = new Map<string, number>();
  readonly #started = new Map<string, number>();
  /** Number of answers that had forgotten an earlier call. */
  forgotten = 0;
  failures = 0;
  /** Longest call, in ms. */
  longest = 0;
  #isLoaded = false;
  readonly #random: () => number;
  readonly #create: typeof rateLimit;

  constructor(seed: number, create = rateLimit) {
    this.network = new VirtualNetwork({ seed, latency: 2, jitter: 3 });
    this.#random = seededRandom(seed);
    this.#create = create;
  }

  /** Starts servers at the same time. Each gets calls once it has joined. */
  async start(count: number): Promise<void> {
    const entries = this.servers.slice(-1).flatMap(({ node }) =>
      node.addresses
    );
    const starts = Array.from({ length: count }, async () => {
      const id = this.#random().toString(36).slice(2);
      const offset = 1e7 * this.#random();
      const machine = this.network.machine(id, { clock: { offset } });
      const node = new Node(simulatedParts(machine));
      const limit = node.use("limit", this.#create(RULE));
      await node.listen(`virtual://${id}`);
      if (entries.length > 0) await node.join(...entries);
      await limit.ready;
      this.servers.push({ machine, node, limit });
    });
    await this.network.clock.settle(Promise.all(starts));
  }

  /** Drains the oldest servers at the same time. */
  async drain(count: number): Promise<void> {
    const drains = this.servers.splice(0, count).map(({ node }) =>
      node.drain()
    );
    const results = await this.network.clock.settle(Promise.all(drains));
    assertEquals(results.includes(false), false);
  }

  /** Waits until all servers know each other, and have exchanged their counts. Returns false if they did already. */
  async meet(): Promise<boolean> {
    const { servers, network: { clock } } = this;
    const start = clock.now();
    const owned = (): number =>
      servers.reduce(
        (sum, { limit }) => sum + limit.counters.ownedPartitions,
        0,
      );
    if (owned() === 256) return false;
    while (owned() > 256) {
      // Servers that start together may take seconds to become members of each other.
      assert(clock.now() - start < 10_000, "the servers have not met");
      await clock.pass(10);
    }
    await clock.pass(50);
    return true;
  }

  /** Lets clients call random servers. */
  load(): void {
    this.#isLoaded = true;
    const call = (): void => {
      if (!this.#isLoaded) return;
      this.#take(this.#pick(this.servers), this.#pick(USERS));
      this.network.clock.after(4 * this.#random(), call);
    };
    call();
  }

  /** Stops the load, and waits for its calls. */
  async rest(): Promise<void> {
    this.#isLoaded = false;
    await this.network.clock.pass(3_000);
  }

  /** Returns by how many calls the counts exceed the calls that were made. */
  async surplus(): Promise<number> {
    await this.rest();
    const { limit } = this.#pick(this.servers);
    const differences = await this.network.clock.settle(
      Promise.all(USERS.map(async (user) => {
        const { remaining } = await limit.take(user, 0);
        return RULE.limit - remaining - (this.#started.get(user) ?? 0);
      })),
    );
    return differences.reduce((sum, difference) => sum + difference);
  }

  async #take({ limit }: Server, user: string): Promise<void> {
    const { clock } = this.network;
    const [begin, before] = [clock.now(), this.#answered.get(user) ?? 0];
    this.#started.set(user, (this.#started.get(user) ?? 0) + 1);
    try {
      const { remaining } = await limit.take(user);
      if (RULE.limit - remaining <= before) this.forgotten++;
      this.#answered.set(user, (this.#answered.get(user) ?? 0) + 1);
      this.longest = Math.max(this.longest, clock.now() - begin);
    } catch {
      this.failures++;
    }
  }

  #pick<T>(all: readonly T[]): T {
    return all[Math.floor(this.#random() * all.length)] ?? fail();
  }
}

/** Scales 1 → 5 → 1 → 2, and replaces both servers. */
async function deploy(
  cluster: Cluster,
  isUsual = ARE_USUAL_SEEDS,
): Promise<void> {
  await cluster.start(1);
  cluster.load();
  await cluster.network.clock.pass(300);
  for (const step of [4, -4, 1, 1, -1, 1, -1]) {
    const { forgotten } = cluster;
    await (step > 0 ? cluster.start(step) : cluster.drain(-step));
    // The router may link a new server later than its calls wait for that. With the usual seeds, it is in time.
    if (step > 0 && !isUsual && await cluster.meet()) {
      cluster.forgotten = forgotten;
    }
    // During a drain, the next owner may answer before the last change has reached it. The counts add up afterwards.
    if (step < 0 && !isUsual) cluster.forgotten = forgotten;
    await cluster.network.clock.pass(600);
    // Servers that start together may own the same key until they have met. Their counts add up then.
    if (Math.abs(step) > 1) cluster.forgotten = 0;
  }
  const surplus = await cluster.surplus();
  const { forgotten, failures, longest } = cluster;
  assertEquals([surplus, forgotten, failures], [0, 0, 0], "forgot calls");
  assert(longest < 600, `a call took ${longest} ms`);
}

testSeeds(
  "rateLimit() keeps its counts through scaling and a rolling deploy",
  3,
  async (seed) => {
    await deploy(new Cluster(seed));
  },
);

Deno.test("rateLimit() loses no count if servers meet late, or both count during a drain", async () => {
  for (const seed of [798867451, 798867454]) {
    await deploy(new Cluster(seed), false);
  }
});

/** Kills three of four servers, one after the other. */
async function kill(cluster: Cluster): Promise<void> {
  await cluster.start(1);
  await cluster.start(3);
  for (let i = 0; i < 3; i++) {
    cluster.load();
    await cluster.network.clock.pass(50);
    await cluster.rest();
    cluster.servers.shift()?.machine.crash();
  }
  assertEquals(await cluster.surplus(), 0, "forgot calls");
  assertEquals([cluster.failures, cluster.forgotten], [0, 0], "forgot calls");
}

Deno.test("rateLimit() keeps its counts while servers are killed", () =>
  kill(new Cluster(1)));

Deno.test("rateLimit() fails over from a server that hangs, and takes it back", async () => {
  const cluster = new Cluster(1);
  await cluster.start(1);
  await cluster.start(2);
  const hanging = cluster.servers.pop() ?? fail();
  cluster.load();
  await cluster.network.clock.pass(200);
  hanging.machine.stall(5_000);
  await cluster.network.clock.pass(2_500);
  await cluster.rest();
  await cluster.network.clock.pass(10_000);
  assertEquals(cluster.failures, 0);
  assert(cluster.longest < 4_200, `a call took ${cluster.longest} ms`);
  const owned = [hanging, ...cluster.servers]
    .map(({ limit }) => limit.counters.ownedPartitions);
  assertEquals(owned.reduce((sum, count) => sum + count), 256);
  assert(await cluster.surplus() >= 0);
});

Deno.test("a reset holds after a failover to a server with an older count", async () => {
  const cluster = new Cluster(1);
  const { clock } = cluster.network;
  await cluster.start(1);
  const { limit } = cluster.servers[0] ?? fail();
  const all = <T>(call: (user: string) => Promise<T>): Promise<T[]> =>
    clock.settle(Promise.all(USERS.map(call)));
  await all((user) => limit.take(user, 7));
  await cluster.start(4);
  await all((user) => limit.reset(user));
  await all((user) => limit.take(user, 3));
  await all((user) => limit.giveBack(user));
  cluster.servers.reverse();
  await cluster.drain(4);
  const results = await all((user) => limit.take(user, 0));
  assertEquals(
    new Set(results.map(({ remaining }) => RULE.limit - remaining)),
    new Set([2]),
  );
  await clock.pass(1.1 * RULE.window);
  assertEquals(limit.counters.objects, 0);
});

Deno.test("a node without the limit owns nothing, and its malformed messages are counted", async () => {
  const cluster = new Cluster(1);
  const { clock } = cluster.network;
  await cluster.start(1);
  const { limit, node } = cluster.servers[0] ?? fail();
  const other = new Node(simulatedParts(cluster.network.machine("other")));
  await clock.settle(other.join(...node.addresses));
  const wrong = [null, 1, [["a", [[1, 2, NaN, 0]]]], { key: "a", skip: [] }];
  for (const name of [CALL, MERGE]) {
    for (const data of wrong) {
      await clock.settle(other.request(node.id, `limit/${name}`, data));
    }
  }
  await clock.pass(2_000);
  const { malformed, objects, ownedPartitions } = limit.counters;
  assertEquals([malformed, objects, ownedPartitions], [8, 0, 256]);
});

Deno.test("a guest takes from the limit, and neither owns nor merges counts", async () => {
  const network = new VirtualNetwork({ seed: 1, latency: 1 });
  const { clock } = network;
  const protocol = protocolWithGuest({ emit: ["limit*"], handle: ["limit*"] });
  const [server, guest] = ["ada", GUEST].map((id) => {
    const parts = simulatedParts(network.machine(id));
    const node = new Node({ ...parts, protocol, codec: json() });
    return { node, limit: node.use("limit", rateLimit(RULE)) };
  });
  assert(server && guest);
  await clock.settle(
    guest.node.join(await clock.settle(server.node.listen("virtual://ada"))),
  );
  const forged = [["user 0", [[1, 60_000, RULE.limit, 0]]]];
  await clock.settle(guest.node.request("ada", `limit/${MERGE}`, forged));
  for (const [i, { limit }] of [guest, server].entries()) {
    for (const user of USERS) {
      const { remaining } = await clock.settle(limit.take(user));
      assertEquals(remaining, RULE.limit - 1 - i);
    }
  }
  assertEquals(
    [server.limit.counters.ownedPartitions, guest.limit.counters.objects],
    [256, 0],
  );
});

const FAULTS: readonly [Omit<Mutation, "folder">, typeof deploy][] = [
  [
    { file: "memory_counts.ts", code: "(peers.isHolding)", fault: "(false)" },
    deploy,
  ],
  [{ file: "peers.ts", code: "ring !== this.ring;", fault: "false;" }, deploy],
  [{ file: "memory_counts.ts", code: "(isChange)", fault: "(false)" }, kill],
  [
    { file: "peers.ts", code: "if (this.#leaving) return;", fault: "return;" },
    kill,
  ],
];

for (const [mutation, scenario] of FAULTS) {
  const folder = "devts/rate_limit/";
  Deno.test(mutantTest(
    `the test finds ${mutation.fault} in place of ${mutation.code}`,
    { ...mutation, folder },
    ["mod.ts"],
    async ({ rateLimit: create }) => {
      assert(isFactory(create));
      const run = async (): Promise<void> => {
        for (let seed = 1; seed < 6; seed++) {
          await scenario(new Cluster(seed, create));
        }
      };
      await assertRejects(run, Error, "forgot calls");
    },
  ));
}

function isFactory(value: unknown): value is typeof rateLimit {
  return typeof value === "function";
}
