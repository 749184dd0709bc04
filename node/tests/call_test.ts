import { assert, assertEquals, assertRejects } from "@std/assert";
import { RequestError } from "../errors.ts";
import { pass, passFor } from "./_support.ts";
import { type Tested, virtualWorld, type World } from "./_world.ts";

interface Events {
  price(item: string): string;
  work(): string;
}

/** Returns nodes that know each other. */
async function meet(
  world: World,
  ids: readonly string[],
): Promise<Tested<Events>[]> {
  const nodes = ids.map((id) => world.add<Events>(id));
  await nodes[0]?.node.listen(`memory://${ids[0]}`);
  for (const { node } of nodes.slice(1)) {
    await node.listen(`memory://${node.id}`);
    await passFor(world.clock, node.join(`memory://${ids[0]}`));
  }
  await pass(world.clock, 3_000);
  return nodes;
}

Deno.test("Node.call() asks one of the nodes that handle the name", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd, dan] = await meet(world, ["ada", "bob", "cyd", "dan"]);
  assert(ada && bob && cyd && dan);
  const asked: string[] = [];
  for (const { node } of [bob, cyd]) {
    node.on("price", (item) => {
      asked.push(node.id);
      return `${item} at ${node.id}`;
    });
  }
  // This one logs every event, and answers nothing.
  dan.node.on(">", () => {});
  await pass(world.clock, 1_000);
  for (let i = 0; i < 4; i++) {
    const reply = await passFor(world.clock, ada.node.call("price", "tea"));
    assertEquals(reply, `tea at ${asked.at(-1)}`);
  }
  assertEquals(asked.length, 4);
  // The nearest node is this one.
  assertEquals(
    await passFor(world.clock, bob.node.call("price", "tea")),
    "tea at bob",
  );
});

Deno.test("Node.call() takes the members of a group in turns", async () => {
  await using world = virtualWorld();
  const [ada, ...others] = await meet(world, ["ada", "bob", "cyd"]);
  assert(ada);
  for (const { node } of others) {
    node.on("work", () => node.id, { group: "workers" });
  }
  await pass(world.clock, 1_000);
  const replies: string[] = [];
  for (let i = 0; i < 4; i++) {
    replies.push(await passFor(world.clock, ada.node.call("work")));
  }
  assertEquals(replies.sort(), ["bob", "bob", "cyd", "cyd"]);
});

Deno.test("Node.call() asks the next node only if the first one has not run the request", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd] = await meet(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  const handler = bob.node.on("work", () => "bob", { group: "workers" });
  let calls = 0;
  cyd.node.on("work", () => {
    if (++calls > 4) throw new Error("too much");
    return "cyd";
  }, { group: "workers" });
  await pass(world.clock, 1_000);
  // The others have not learned of this yet.
  handler[Symbol.dispose]();
  const replies = Array.from({ length: 4 }, () => ada.node.call("work"));
  assertEquals(
    await passFor(world.clock, Promise.all(replies)),
    ["cyd", "cyd", "cyd", "cyd"],
  );
  const failed = await assertRejects(
    () => passFor(world.clock, ada.node.call("work")),
    RequestError,
    "too much",
  );
  assertEquals([failed.reason, calls], ["handler", 5]);
});

Deno.test("Node.call() says what to do if no node handles the name", async () => {
  await using world = virtualWorld();
  const [ada] = await meet(world, ["ada", "bob"]);
  assert(ada);
  const error = await assertRejects(
    () => passFor(world.clock, ada.node.call("price", "tea")),
    RequestError,
    'await node.ready({ handles: "price" }) first',
  );
  assertEquals(error.reason, "unhandled");
});

Deno.test("the JSON of a call without an `await` has no path of the program", async () => {
  await using world = virtualWorld();
  const [ada, bob] = await meet(world, ["ada", "bob"]);
  assert(ada && bob);
  bob.node.on("price", () => "3");
  const reply = ada.node.request("bob", "price", "tea");
  assertEquals(JSON.stringify({ reply }), '{"reply":{}}');
  assertEquals(await passFor(world.clock, reply), "3");
});
