import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { DeliveryError, RequestError, type ThrownError } from "../errors.ts";
import type { Gathering } from "./gathering.ts";
import type { Node } from "../node.ts";
import { pass, passFor } from "../tests/_support.ts";
import { pair, virtualWorld, type World } from "../tests/_world.ts";

interface Events {
  price(of: string): number;
  other(): void;
  order(order: unknown): string;
}

const IDS = ["ada", "bob", "cyd", "dan"] as const;

/** Returns nodes that reply after 100 ms, 200 ms and so on, except for the first one. */
async function market(world: World): Promise<Node<Events>[]> {
  const nodes = IDS.map((id) => world.add<Events>(id).node);
  for (const [at, node] of nodes.entries()) {
    await passFor(world.clock, node.listen(`memory://${node.id}`));
    if (at === 0) continue;
    await passFor(world.clock, node.join("memory://ada"));
    node.on(
      "price",
      () =>
        new Promise((resolve) =>
          world.clock.after(100 * at, () => resolve(at))
        ),
    );
  }
  await pass(world.clock, 2_000);
  return nodes;
}

/** Returns all replies, and the time until the end. */
async function all(
  world: World,
  gathering: Gathering<number>,
): Promise<{ readonly got: unknown[]; readonly ms: number }> {
  const start = world.clock.now();
  const got = await passFor(world.clock, Array.fromAsync(gathering));
  return {
    got: got.map(({ from, data }) => [from, data]),
    ms: world.clock.now() - start,
  };
}

Deno.test("requestMany() returns the reply of each node, and ends after the last one", async () => {
  await using world = virtualWorld();
  const [ada] = await market(world);
  const gathering = ada?.requestMany("price", "tea");
  assert(gathering);
  assertEquals([...gathering.asked].sort(), ["bob", "cyd", "dan"]);
  const { got, ms } = await all(world, gathering);
  assertEquals(got, [["bob", 1], ["cyd", 2], ["dan", 3]]);
  assertEquals([ms, gathering.missing], [300, []]);
});

Deno.test("requestMany() ends after a count, an idle time or a timeout", async () => {
  await using world = virtualWorld();
  const [ada] = await market(world);
  assert(ada);
  const count = await all(world, ada.requestMany("price", "tea", { count: 2 }));
  assertEquals([count.got.length, count.ms], [2, 200]);
  const idle = ada.requestMany("price", "tea", { idleTimeout: 90 });
  assertEquals((await all(world, idle)).ms, 90);
  assertEquals(idle.missing.length, 3);
  const late = ada.requestMany("price", "tea", { timeout: 250 });
  assertEquals((await all(world, late)).got.length, 2);
  const [miss] = late.missing;
  assertEquals(miss?.node, "dan");
  assertEquals(
    miss?.error instanceof RequestError && miss.error.reason,
    "timeout",
  );
});

Deno.test("requestMany() continues without nodes that cannot reply", async () => {
  await using world = virtualWorld();
  const [ada] = await market(world);
  assert(ada);
  const to = ["bob", "eve", "ada"];
  const gathering = ada.requestMany("price", "tea", { to });
  const { got, ms } = await all(world, gathering);
  assertEquals([got, ms], [[["bob", 1]], 100]);
  assertEquals(gathering.missing.map(({ node }) => node).sort(), [
    "ada",
    "eve",
  ]);
  const nobody = await all(world, ada.requestMany("price", "tea", { to: [] }));
  assertEquals(nobody, { got: [], ms: 0 });
});

Deno.test("each call reports the name and the code of a handler's error", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("user", () => {
    throw Object.assign(new RangeError("no user 7"), { code: "NO_USER" });
  });
  await pass(world.clock, 0);
  const expected = { errorName: "RangeError", code: "NO_USER" };
  const fieldsOf = ({ errorName, code }: ThrownError) => ({ errorName, code });

  const error = await assertRejects(
    () => passFor(world.clock, one.node.request("bob", "user")),
    RequestError,
    "no user 7",
  );
  assertEquals([error.name, error.reason], ["RequestError", "handler"]);
  assertEquals(fieldsOf(error), expected);

  const gathering = one.node.requestMany("user");
  assertEquals(await passFor(world.clock, Array.fromAsync(gathering)), []);
  const [miss] = gathering.missing;
  assert(miss?.error instanceof RequestError);
  assertEquals(fieldsOf(miss.error), expected);

  const failed = await assertRejects(
    () => passFor(world.clock, one.node.deliver("user")),
    DeliveryError,
  );
  const message = 'node "bob" failed to handle it: no user 7';
  assertEquals(failed.outcome.missing, [
    { node: "bob", group: null, reason: "handler", message, ...expected },
  ]);
});

Deno.test("requestMany() sends the request to one member of a group", async () => {
  await using world = virtualWorld();
  const nodes = await market(world);
  for (const node of nodes.slice(1)) {
    node.on("other", () => {}, { group: "some" });
  }
  await pass(world.clock, 2_000);
  assertEquals(nodes[0]?.requestMany("other").asked.length, 1);
});

Deno.test("requestMany() chooses the same member for a key as emit() and deliver()", async () => {
  await using world = virtualWorld();
  const nodes = (await market(world)).slice(0, 3);
  const handled: string[] = [];
  for (const node of nodes) {
    const owner = { group: "g", strategy: "sticky", key: "id" } as const;
    node.on("order", () => {
      handled.push(node.id);
      return node.id;
    }, owner);
    // All nodes handle this event as well.
    node.on("order", () => "plain");
  }
  await pass(world.clock, 2_000);
  const handledBy = async (call: () => Promise<unknown>) => {
    handled.length = 0;
    await passFor(world.clock, call());
    await pass(world.clock, 100);
    return handled.join();
  };
  const [first] = nodes;
  assert(first);
  const owners = new Set<string>();
  for (const id of Array(12).keys()) {
    const owner = await handledBy(() => first.emit("order", { id }));
    owners.add(owner);
    for (const node of nodes) {
      assertEquals(await handledBy(() => node.deliver("order", { id })), owner);
      const gather = (data: unknown, key?: number) =>
        handledBy(() =>
          Array.fromAsync(node.requestMany("order", data, key ? { key } : {}))
        );
      assertEquals(await gather({ id }), owner);
      if (id > 0) assertEquals(await gather({}, id), owner);
    }
  }
  assertEquals([...owners].sort(), ["ada", "bob", "cyd"]);
});

Deno.test("requestMany() does not report nodes that do not handle the event as missing", async () => {
  await using world = virtualWorld();
  const limits = { subscriptions: 4 };
  const { one, two } = await pair(world, { limits });
  for (let i = 0; i < 9; i++) two.node.on(`room.${i}`, () => i);
  await pass(world.clock, 2_000);
  const gathering = one.node.requestMany("price");
  assertEquals(gathering.asked, ["bob"]);
  assertEquals(await passFor(world.clock, Array.fromAsync(gathering)), []);
  assertEquals(gathering.missing, []);
  const named = one.node.requestMany("price", 1, { to: "bob" });
  assertEquals(await passFor(world.clock, Array.fromAsync(named)), []);
  assertEquals(named.missing.map(({ node }) => node), ["bob"]);
});

Deno.test("requestMany() rejects once with the reason of its signal", async () => {
  await using world = virtualWorld();
  const [ada] = await market(world);
  assert(ada);
  const abort = new AbortController();
  const gathering = ada.requestMany("price", "tea", { signal: abort.signal });
  const first = await passFor(world.clock, gathering.next());
  assertEquals(first.value, { from: "bob", data: 1 });
  const next = gathering.next();
  abort.abort(new Error("enough"));
  await assertRejects(() => next, Error, "enough");
  assertEquals(await gathering.next(), { done: true, value: undefined });
});

Deno.test("requestMany() sends nothing if its signal has already aborted", async () => {
  await using world = virtualWorld();
  const [ada] = await market(world);
  assert(ada);
  const { sent } = ada.counters;
  const signal = AbortSignal.abort(new Error("too late"));
  const gathering = ada.requestMany("price", "tea", { signal });
  await assertRejects(() => gathering.next(), Error, "too late");
  assertEquals([gathering.asked, ada.counters.sent - sent], [[], 0]);
});

Deno.test("requestMany() leaves no open request after the loop was left", async () => {
  await using world = virtualWorld();
  const [ada] = await market(world);
  assert(ada);
  const gathering = ada.requestMany("price", "tea");
  const first = await passFor(world.clock, gathering.next());
  assertEquals(first.done, false);
  await gathering.return();
  await pass(world.clock, 1_000);
  assertEquals((await gathering.next()).done, true);
  assertEquals(ada.counters.lateReplies, 2);
});

Deno.test("requestMany() throws for invalid data and options", async () => {
  await using world = virtualWorld();
  const [ada] = await market(world);
  for (const options of [{ count: 0 }, { idleTimeout: 0 }, { timeout: 0 }]) {
    assertThrows(() => ada?.requestMany("price", "tea", options), RangeError);
  }
});
