/** Who waits and who is refused. `tests/upgrades/refused_upgrade_test.ts` has real servers of the previous release. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Protocol } from "@devts/protocol";
import { VirtualNetwork } from "@devts/routing/testing";
import { RELEASE } from "../behaviours/releases.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { ClosedError, JoinError } from "../errors.ts";
import { Node, nodeReport } from "../node.ts";
import { simulatedParts } from "../testing.ts";
import { Log } from "../tests/_support.ts";

const MINUTE = 60_000;

/** Returns a protocol that names another release, or none. */
function naming(inner: Protocol, release: string | undefined): Protocol {
  return {
    ...inner,
    introduce: (channel, options) =>
      inner.introduce(channel, {
        ...options,
        self() {
          const { release: _, isStarting: __, ...self } = options.self();
          return { ...self, ...release && { release } };
        },
      }),
  };
}

/** A promise whose state a test can read. */
function watched(promise: Promise<void>): { isDone: boolean } {
  const state = { isDone: false };
  promise.then(() => state.isDone = true, () => {});
  return state;
}

class World {
  readonly #network = new VirtualNetwork({ seed: 1, latency: 1 });
  readonly clock = this.#network.clock;
  readonly log = new Log();

  /** Creates a node. It is old if its id says so. */
  create(
    id: string,
    { voters, release }: { voters?: string[]; release?: string } = {},
  ): Node {
    const parts = simulatedParts(this.#network.machine(id));
    const isOld = id.startsWith("old");
    return new Node({
      ...parts,
      ...isOld && { protocol: naming(parts.protocol, release) },
      ...voters && { voters },
      insecure: true,
      logger: isOld ? new Log() : this.log,
    });
  }

  async run(id: string, ...entries: string[]): Promise<Node> {
    const node = this.create(id);
    await this.clock.settle(start(node, ...entries), 5_000);
    return node;
  }
}

function start(node: Node, ...entries: string[]): Promise<void> {
  return node.start({
    listen: `virtual://${node.id}`,
    join: entries.map((id) => `virtual://${id}`),
  });
}

/** Waits as a file of an earlier version does. */
function upgrade(node: Node): Promise<void> {
  return node.use("file", (scope) => ({
    done: internalsOf(scope).node.beforeUpgrade(),
  })).done;
}

Deno.test("nodes that start beside an old one name it, and go on once it has stopped", async () => {
  const world = new World();
  const old = await world.run("old");
  const nodes = [world.create("a"), world.create("b")];
  const waits = nodes.flatMap((node) => [
    upgrade(node),
    start(node, "old", "a", "b"),
  ]).map(watched);
  await world.clock.pass(5 * MINUTE);
  assertEquals(waits.filter(({ isDone }) => isDone), []);
  assertEquals(nodes.map((node) => nodeReport(node).state), [
    "starting",
    "starting",
  ]);
  assertEquals(old.members.size, 0);
  const errors = world.log.of("error");
  assertEquals(errors.length, 2);
  assert(errors.every((line) => line.includes('runs on node "old"')));
  assert(world.log.of("info").join().includes('old nodes to stop: "old"'));

  // The old side can still restart.
  const second = world.create("old2");
  await world.clock.settle(second.listen("virtual://old2"));
  await world.clock.settle(second.join("virtual://a", "virtual://b"));
  await world.clock.settle(old.close());
  await world.clock.pass(MINUTE);
  assertEquals(waits.filter(({ isDone }) => isDone), []);
  await world.clock.settle(second.close());
  await world.clock.pass(16_000);
  assertEquals(waits.filter(({ isDone }) => !isDone), []);
});

Deno.test("a running node fails the start of an old one", async () => {
  const world = new World();
  const node = await world.run("a");
  for (
    const old of [
      world.create("old"),
      world.create("old2", { release: "0.8.9" }),
    ]
  ) {
    await assertRejects(
      () => world.clock.settle(start(old, "a")),
      JoinError,
      `runs on node "${old.id}"`,
    );
    await world.clock.settle(old.close());
  }
  assertEquals(node.members.size, 0);
  await world.clock.settle(
    start(world.create("older", { release: "1.2.0" }), "a"),
  );
  assertEquals([...node.members.keys()], ["older"]);
});

Deno.test("an old node keeps no node from joining a running cluster", async () => {
  const world = new World();
  await world.run("a");
  await world.run("old");
  const node = await world.run("b", "old", "a");
  assertEquals([...node.members.keys()], ["a"]);
});

Deno.test("an upgrade waits for an absent voter, which may be old and dial this node later", async () => {
  const world = new World();
  const old = await world.run("old", "a");
  await world.clock.pass(MINUTE);
  const node = world.create("a", { voters: ["a", "old"] });
  const upgraded = watched(upgrade(node));
  await world.clock.settle(start(node));
  await world.clock.pass(5 * MINUTE);
  assertEquals(upgraded.isDone, false);
  await world.clock.settle(old.close());
  await world.clock.pass(16_000);
  assertEquals(upgraded.isDone, true);
});

Deno.test("without old nodes, an upgrade waits only briefly, also if the node never starts", async () => {
  const world = new World();
  await world.clock.settle(upgrade(world.create("alone")), 4_000);
  const voters = ["a", "b"];
  const all = voters.map((id) => world.create(id, { voters }))
    .flatMap((node) => [upgrade(node), start(node, ...voters)]);
  await world.clock.settle(Promise.all(all), 4_000);
});

Deno.test("a node that waits can drain and close", async () => {
  for (const end of ["drain", "close"] as const) {
    const world = new World();
    await world.run("old");
    const node = world.create("a");
    const waits = [upgrade(node), start(node, "old")]
      .map((wait) => assertRejects(() => wait, ClosedError));
    await world.clock.pass(MINUTE);
    await world.clock.settle(Promise.all([node[end](), ...waits]), 1_000);
  }
});

Deno.test("a feature can ask which release a member runs", async () => {
  const world = new World();
  const nodes = [await world.run("a"), await world.run("b", "a")];
  await world.clock.pass(1_000);
  const releases = nodes[0]?.use(
    "asks",
    (scope) => ["b", "c"].map((id) => internalsOf(scope).node.releaseOf(id)),
  );
  assertEquals([...releases ?? []], [RELEASE, null]);
  for (const node of nodes) await world.clock.settle(node.close(), 5_000);
});
