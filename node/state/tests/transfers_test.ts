/** Joining nodes that fetch much data, while they or their source drain. */
import { assert, assertEquals } from "@std/assert";
import type { Clock } from "@devts/routing";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import { delayed, virtualWorld, type World } from "../../tests/_world.ts";
import type { Node } from "../../node.ts";
import { memoryStorage } from "../../storage/memory.ts";
import type { Storage } from "../../storage/types.ts";
import type { NodeParts } from "../../types.ts";
import { map, type ReplicatedMap } from "../map.ts";
import type { StateOptions } from "../types.ts";

const COUNT = 20_000;

interface Tested {
  readonly node: Node<object>;
  readonly cart: ReplicatedMap<string>;
}

async function start(
  world: World,
  id: string,
  parts: Partial<NodeParts> = {},
  options: StateOptions = {},
): Promise<Tested> {
  const { node } = world.add<object>(id, parts);
  const cart = node.use("cart", map<string>(options));
  await passFor(world.clock, node.listen(`memory://${id}`));
  return { node, cart };
}

/** Starts a node with many entries, and another one that has begun to fetch them. */
async function joining(
  world: World,
): Promise<{ source: Tested; joining: Tested }> {
  const source = await start(world, "source");
  for (let i = 0; i < COUNT; i++) source.cart.set(`${i}`, "x".repeat(400));
  await pass(world.clock, 1_000);
  // Its messages take 20 ms to arrive, so that the transfer takes a while.
  const transport = delayed(world.network, world.clock, () => 20);
  const joining = await start(world, "joining", { transport });
  await passFor(world.clock, joining.node.join("memory://source"));
  await passUntil(world.clock, () => joining.cart.size > 0);
  assert(joining.cart.size < COUNT / 2);
  return { source, joining };
}

for (const who of ["source", "joining"] as const) {
  Deno.test(`drain() of a ${who} node ends the transfer of all entries at once`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const nodes = await joining(world);
    const begin = clock.now();
    assertEquals(await passFor(clock, nodes[who].node.drain()), true);
    assert(clock.now() - begin < 1_000, `${clock.now() - begin} ms`);
    assert(nodes.joining.cart.size < COUNT);
  });
}

Deno.test('writes at "members" do not wait for a node that is still joining', async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { source, joining: { cart } } = await joining(world);
  for (let i = 0; cart.size < COUNT; i++) {
    const begin = clock.now();
    const write = source.cart.set("0", `${i}`, { durability: "members" });
    await passFor(clock, write);
    // Its messages take 20 ms to arrive.
    assert(clock.now() - begin < 100, `${clock.now() - begin} ms`);
    assert(cart.get("0") === `${i}` || cart.isStale);
    await pass(clock, 10);
  }
  await passFor(clock, cart.sync());
  assertEquals(cart.get("0"), source.cart.get("0"));
  await passFor(clock, source.cart.set("0", "x", { durability: "members" }));
  assertEquals(cart.get("0"), "x");
});

/** A storage whose commits take 5 s. */
function slow(clock: Clock): Storage {
  const inner = memoryStorage();
  return {
    async open(options) {
      const table = await inner.open(options);
      return {
        read: () => table.read(),
        async commit(changes) {
          await new Promise<void>((resolve) => clock.after(5_000, resolve));
          await table.commit(changes);
        },
        close: () => table.close(),
      };
    },
  };
}

Deno.test('writes at "members" do not wait until a joining node has stored all others', async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const source = await start(world, "source");
  for (let i = 0; i < COUNT; i++) source.cart.set(`${i}`, "x".repeat(400));
  await pass(clock, 1_000);
  const joining = await start(world, "joining", {}, { storage: slow(clock) });
  await passFor(clock, joining.node.join("memory://source"));
  await passFor(clock, joining.cart.sync());
  const begin = clock.now();
  const write = source.cart.set("0", "y", { durability: "members" });
  await passFor(clock, write);
  assertEquals(joining.cart.get("0"), "y");
  assert(clock.now() - begin < 1_000, `${clock.now() - begin} ms`);
});

Deno.test("nodes share the entries that one has got of a node that is gone", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { joining: one } = await joining(world);
  world.kill("source");
  await passUntil(clock, () => one.node.members.size === 0);
  const { size } = one.cart;
  assert(size > 0 && size < COUNT);
  const other = await start(world, "other");
  await passFor(clock, other.node.join("memory://joining"));
  await passUntil(clock, () => other.cart.size === size);
  assertEquals(other.cart.hash(), one.cart.hash());
});
