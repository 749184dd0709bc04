/**
 * Clusters over two real networks without a route between them, and a host that is in both.
 * They are made of network namespaces, which only root may create on Linux.
 */
import { assert, assertEquals } from "@std/assert";
import { Networks } from "../harness/networks.ts";
import { NodeProcess, type NodeSettings } from "../harness/process.ts";
import { rounds } from "../harness/seeds.ts";

const unavailable = await Networks.unavailable();
const LEFT = ["left1", "left2"];
const RIGHT = ["right1", "right2"];
const OWN = [...LEFT, ...RIGHT];
const both = ["left", "right"];
const HOSTS = [
  { name: "bridge", networks: both },
  { name: "second", networks: both },
  // Packets to the other network get no answer on the left, and are refused on the right.
  ...LEFT.map((name) => ({ name, networks: ["left"], gateway: "bridge" })),
  ...RIGHT.map((name) => ({ name, networks: ["right"] })),
];

/** One node on each host. Disposing kills them. */
class Cluster implements AsyncDisposable {
  readonly #networks: Networks;
  readonly #settings: NodeSettings;
  readonly #nodes = new Map<string, NodeProcess>();

  constructor(networks: Networks, settings: NodeSettings) {
    this.#networks = networks;
    this.#settings = settings;
  }

  /** Starts a node that listens in each network of its host, and joins the nodes of `entries`. */
  async start(host: string, ...entries: string[]): Promise<void> {
    const node = new NodeProcess(
      { ...this.#settings, id: host, insecure: true },
      { through: this.#networks.on(host) },
    );
    this.#nodes.set(host, node);
    const networks = this.#networks.of(host);
    for (const network of networks) {
      await node.listen(this.address(host, network));
    }
    const addresses = entries.map((entry) => {
      const common = this.#networks.of(entry).find((one) =>
        networks.includes(one)
      );
      return this.address(entry, common ?? "");
    });
    if (addresses.length > 0) await node.order("join", ...addresses);
  }

  node(host: string): NodeProcess {
    const node = this.#nodes.get(host);
    if (node === undefined) throw new TypeError(`"${host}" has no node`);
    return node;
  }

  async kill(host: string): Promise<void> {
    await this.#nodes.get(host)?.[Symbol.asyncDispose]();
    this.#nodes.delete(host);
  }

  /** Repeats requests from each host to each other one until all have been answered. */
  async untilReached(from: readonly string[], to = from): Promise<void> {
    await Promise.all(from.map((host) => {
      const others = to.filter((other) => other !== host);
      return this.node(host).order("untilReached", ...others);
    }));
  }

  /** Sends a request from each host to each other one, and returns the errors. */
  async errors(
    from: readonly string[],
    to: readonly string[],
  ): Promise<string[]> {
    const errors = from.flatMap((host) =>
      to.map(async (other) => {
        try {
          await this.node(host).order("request", other, "met");
          return "";
        } catch (error) {
          return String(error);
        }
      })
    );
    return await Promise.all(errors);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#nodes.keys()].map((host) => this.kill(host)));
  }

  /** Returns the address at which the node of a host listens in a network. */
  address(host: string, network: string): string {
    return `tcp://${this.#networks.address(host, network)}:7946`;
  }
}

function test(name: string, run: (networks: Networks) => Promise<void>): void {
  const ignore = unavailable !== null;
  const reason = ignore ? ` (skipped: ${unavailable})` : "";
  Deno.test({
    name: name + reason,
    ignore,
    async fn() {
      await using networks = await Networks.make(HOSTS);
      await run(networks);
    },
  });
}

/** Routers that run only with `SEEDS=2` or more. Simulated networks always test them. */
const MORE = rounds(1) > 1 ? ["hop", "path", "gossip"] as const : [];

for (const router of ["map", ...MORE] as const) {
  test(`${router}Router() connects two networks through a host in both`, async (networks) => {
    await using cluster = new Cluster(networks, { router });
    await cluster.start("bridge");
    await Promise.all(OWN.map((host) => cluster.start(host, "bridge")));
    await cluster.untilReached(["bridge", ...OWN]);

    await cluster.kill("bridge");
    for (const error of await cluster.errors(LEFT, RIGHT)) {
      assert(/"right\d"/.test(error) && !error.includes("timed out"), error);
    }

    // One of two bridges is enough.
    await cluster.start("bridge", "left1", "right1");
    await cluster.start("second", "left1", "right1");
    await cluster.untilReached(["bridge", "second", ...OWN]);
    await networks.plug("bridge", false);
    await cluster.untilReached(["second", ...OWN]);
  });
}

test("with peerRouter(), requests to another network fail at once", async (networks) => {
  await using cluster = new Cluster(networks, {});
  await cluster.start("bridge");
  await Promise.all(OWN.map((host) => cluster.start(host, "bridge")));
  await cluster.untilReached(["bridge", ...LEFT]);
  await cluster.untilReached(["bridge", ...RIGHT]);
  const errors = [
    ...await cluster.errors(LEFT, RIGHT),
    ...await cluster.errors(RIGHT, LEFT),
  ];
  for (const error of errors) {
    assert(error.includes("NodeNotFoundError"), error);
  }
  assertEquals(errors.length, 8);
});

test("replicas accept writes during a partition, and are equal after it heals", async (networks) => {
  await using cluster = new Cluster(networks, {});
  await cluster.start("left1");
  await cluster.start("left2", "left1");
  await cluster.untilReached(LEFT);
  const [one, other] = [cluster.node("left1"), cluster.node("left2")];
  await one.order("set", "map", "first", 1);
  await other.order("sized", "map", 1);

  await networks.plug("left2", false);
  await one.order("members", 0);
  await other.order("members", 0);
  await one.order("set", "map", "shared", "earlier");
  await one.order("set", "map", "one", 2);
  await other.order("set", "map", "shared", "later");
  await other.order("set", "map", "other", 3);
  assertEquals(await one.order("size", "map"), 3);

  await networks.plug("left2", true);
  for (const node of [one, other]) {
    await node.order("sized", "map", 4);
    await node.order("holds", "map", "shared", "later");
  }
  assertEquals(
    await one.order("hash", "map"),
    await other.order("hash", "map"),
  );
});

test("a node serves its members while another host floods it with connections", async (networks) => {
  await using cluster = new Cluster(networks, {});
  await cluster.start("bridge");
  await cluster.start("left1", "bridge");
  await cluster.start("left2");
  const [victim, member, hostile] = ["bridge", "left1", "left2"].map((host) =>
    cluster.node(host)
  );
  assert(victim && member && hostile);
  let isOver = false;
  const flood = hostile.order("flood", cluster.address("bridge", "left"), 3_000)
    .finally(() => isOver = true);
  for (let requests = 0; !isOver; requests++) {
    await member.order("request", "bridge", "met");
  }
  await flood;
  for (const limit of ["banAfter", "banTime"]) {
    const hits = Number(await victim.order("hits", limit));
    assert(hits > 0, `"${limit}" was not hit`);
  }
  // A node of another host joins at once.
  await cluster.start("right1", "bridge");
  assertEquals(await victim.order("left"), []);
});
