import { assertLess } from "@std/assert";
import { memoryStorage } from "../../storage/mod.ts";
import { passFor } from "../../tests/_support.ts";
import { World } from "../../tests/_world.ts";
import { coordination } from "../mod.ts";

/** Starts three voters, each of which holds a lock. */
function holdersIn(world: World) {
  const voters = ["a", "b", "c"];
  const join = voters.map((id) => `memory://${id}`);
  const start = async (id: string) => {
    const { node } = world.add(id, { voters, storage: memoryStorage() });
    const one = node.use("one", coordination());
    await node.start({ join });
    await one.lock(id);
    return node;
  };
  return passFor(
    world.clock,
    Promise.all([start("a"), start("b"), start("c")]),
  );
}

Deno.test("a node that has left at the timeout of its drain does not wait to release its locks", async () => {
  await using world = new World();
  const { clock } = world;
  const [node] = await holdersIn(world);
  node.use("slow", (scope) => {
    scope.defer(() => new Promise(() => {}), { isFirst: true });
  });
  const begun = clock.now();
  await passFor(clock, node.drain({ timeout: 1_000 }));
  assertLess(clock.now() - begun, 1_500);
});

Deno.test("voters that drain together do not wait for each other until the timeout", async () => {
  await using world = new World();
  const { clock } = world;
  const nodes = await holdersIn(world);
  const begun = clock.now();
  await passFor(clock, Promise.all(nodes.map((node) => node.drain())));
  assertLess(clock.now() - begun, 3_000);
});
