import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { hopRouter } from "@devts/routing/hop";
import { peerRouter } from "@devts/routing/peer";
import { NodeUnreachableError } from "@devts/routing";
import { DeliveryError, ReadyError } from "../errors.ts";
import type { NodeLimits } from "../limits.ts";
import type { Node } from "../node.ts";
import type { AnyEvents, DeliverOptions, DeliveryOutcome } from "../types.ts";
import { pair, type Tested, virtualWorld, type World } from "./_world.ts";
import { pass, passFor } from "./_support.ts";

/** Creates nodes that have all joined each other. */
async function cluster(
  world: World,
  ids: readonly string[],
  limits: NodeLimits = {},
): Promise<Tested<AnyEvents>[]> {
  const nodes = ids.map((id) => world.add(id, { limits }));
  for (const [at, { node }] of nodes.entries()) {
    await passFor(world.clock, node.listen(`memory://${node.id}`));
    if (at > 0) await passFor(world.clock, node.join(`memory://${ids[0]}`));
  }
  await pass(world.clock, 2_000);
  return nodes;
}

/** Returns the error of a delivery. */
async function failure(
  world: World,
  node: Node<AnyEvents>,
  name: string,
  options: DeliverOptions = {},
): Promise<DeliveryError> {
  return await assertRejects(
    () => passFor(world.clock, node.deliver(name, 1, options)),
    DeliveryError,
  );
}

Deno.test("deliver() resolves when all nodes with a handler have handled the event", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd, dan] = await cluster(world, [
    "ada",
    "bob",
    "cyd",
    "dan",
  ]);
  assert(ada && bob && cyd && dan);
  const got: unknown[] = [];
  const slow = Promise.withResolvers<void>();
  bob.node.on("set", (data, { from }) => {
    got.push([from, data]);
  });
  cyd.node.on("set", () => slow.promise);
  dan.node.on("other", () => got.push("other"));
  await pass(world.clock, 2_000);
  let done = false;
  const outcome = ada.node.deliver("set", { a: 1 });
  outcome.then(() => {
    done = true;
  });
  await pass(world.clock, 20_000);
  assertEquals(done, false);
  slow.resolve();
  assertEquals(await passFor(world.clock, outcome), {
    acknowledged: [
      { node: "bob", group: null },
      { node: "cyd", group: null },
    ],
    missing: [],
  });
  assertEquals(got, [["ada", { a: 1 }]]);
  const { delivered, deliveriesFailed } = ada.node.counters;
  assertEquals([delivered, deliveriesFailed], [1, 0]);
});

Deno.test("deliver() is acknowledged by a node that closes right after handling it", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const handled: unknown[] = [];
  two.node.on("set", (data) => handled.push(data));
  two.node.on("stop", () => void two.node.close());
  await pass(world.clock, 2_000);
  const outcome = one.node.deliver("set", 1);
  one.node.send("bob", "stop"); // in the same batch
  const { acknowledged } = await passFor(world.clock, outcome);
  assertEquals([acknowledged, handled], [[{ node: "bob", group: null }], [1]]);
  await passFor(world.clock, two.node.closed);
});

Deno.test("deliver() needs no acknowledgement of a node that only may handle the name", async () => {
  await using world = virtualWorld();
  const limits = { subscriptions: 10 };
  const [ada, many, cyd] = await cluster(world, ["ada", "many", "cyd"], limits);
  assert(ada && many && cyd);
  for (let i = 0; i < 20; i++) many.node.on(`room.${i}`, () => {});
  cyd.node.on("job", () => {}, { group: "workers" });
  await pass(world.clock, 2_000);
  const { acknowledged, missing } = await passFor(
    world.clock,
    ada.node.deliver("job"),
  );
  assertEquals(acknowledged, [{ node: "cyd", group: "workers" }]);
  assertEquals(missing, []);
  // Names that the node handles are delivered, even if they were not announced.
  for (const name of ["room.1", "room.19"]) {
    const { acknowledged } = await passFor(
      world.clock,
      ada.node.deliver(name),
    );
    assertEquals(acknowledged, [{ node: "many", group: null }]);
  }
  const nobody = await failure(world, ada.node, "nobody");
  assertEquals(
    nobody.message,
    'Delivery of "nobody" was acknowledged by 0 of 1 required recipients: node "many" does not handle it',
  );
  assertEquals(nobody.outcome.missing.length, 1);
  await passFor(world.clock, ada.node.ready({ handles: "room.1" }));
  await assertRejects(
    () =>
      passFor(
        world.clock,
        ada.node.ready({ handles: "nobody", timeout: 1_000 }),
      ),
    ReadyError,
    'no other node handles "nobody"',
  );
  // This node does not answer.
  world.cut("many");
  const outcome = await passFor(
    world.clock,
    ada.node.deliver("job", 1, { timeout: 1_000 }),
  );
  assertEquals([outcome.acknowledged.length, outcome.missing], [1, []]);
});

Deno.test("deliver() lists the missing recipients with the reasons", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd] = await cluster(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  bob.node.on("set", () => {
    throw new Error("disk full");
  });
  cyd.node.on("set", () => {});
  await pass(world.clock, 2_000);
  const { message, outcome } = await failure(world, ada.node, "set");
  assertEquals(outcome.acknowledged, [{ node: "cyd", group: null }]);
  assertEquals(outcome.missing, [{
    node: "bob",
    group: null,
    reason: "handler",
    message: 'node "bob" failed to handle it: disk full',
  }]);
  assertEquals(
    message,
    'Delivery of "set" was acknowledged by 1 of 2 required recipients: node "bob" failed to handle it: disk full',
  );
  assertEquals(bob.node.counters.handlerErrors, 1);
  const some = await passFor(
    world.clock,
    ada.node.deliver("set", 1, { acks: 1 }),
  );
  assertEquals(some.acknowledged, [{ node: "cyd", group: null }]);
});

Deno.test("deliver() rejects at once if no node handles the name", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const { message } = await failure(world, one.node, "nothing");
  assertEquals(
    message,
    'Cannot deliver "nothing": no node is known to handle it',
  );
  const { outcome } = await failure(world, one.node, "x", { to: "bob" });
  assertEquals(outcome.missing[0]?.reason, "unhandled");
  assertEquals(two.node.counters.unhandled, 1);
  await assertRejects(
    () => passFor(world.clock, one.node.deliver("x", 1, { to: "eve" })),
    NodeUnreachableError,
  );
});

Deno.test("deliver() rejects options that are out of range", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  for (
    const options of [
      { timeout: 0 },
      { timeout: NaN },
      { ackTimeout: 2 ** 31 },
      { acks: 0 },
      { acks: 1.5 },
    ]
  ) {
    assertThrows(() => one.node.deliver("x", 1, options), RangeError);
  }
  assertThrows(() => one.node.deliver("x", () => {}), TypeError);
  assertThrows(
    () => one.node.deliver("x", new Uint8Array(2_000_000)),
    RangeError,
  );
});

Deno.test("deliver() retries until a partition has healed", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  let handled = 0;
  two.node.on("set", () => handled++);
  await pass(world.clock, 2_000);
  world.cut("bob");
  const outcome = one.node.deliver("set", 1);
  await pass(world.clock, 3_000);
  assertEquals(handled, 0);
  world.mend("bob");
  assertEquals(await passFor(world.clock, outcome), {
    acknowledged: [{ node: "bob", group: null }],
    missing: [],
  });
  assertEquals(handled, 1);
  assert(one.node.counters.redelivered > 0);
});

Deno.test("deliver() is handled once even if acknowledgements are lost", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  let handled = 0;
  const gate = Promise.withResolvers<void>();
  two.node.on("set", () => {
    handled++;
    return gate.promise;
  });
  await pass(world.clock, 2_000);
  const outcome = one.node.deliver("set", 1);
  await pass(world.clock, 100);
  world.cut("bob");
  gate.resolve();
  await pass(world.clock, 3_000);
  world.mend("bob");
  await passFor(world.clock, outcome);
  assertEquals(handled, 1);
  assert(two.node.counters.duplicates > 0);
});

Deno.test("deliver() rejects at its timeout, with the reason", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("set", () => new Promise(() => {}));
  await pass(world.clock, 2_000);
  const start = world.clock.now();
  const { outcome } = await failure(world, one.node, "set", { timeout: 5_000 });
  assertEquals(outcome.missing[0]?.reason, "timeout");
  assertEquals(world.clock.now() - start, 5_000);
});

Deno.test("deliver() stops when its signal aborts", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("set", () => new Promise(() => {}));
  await pass(world.clock, 2_000);
  const abort = new AbortController();
  const { signal } = abort;
  const outcome = one.node.deliver("set", 1, { signal });
  abort.abort(new Error("enough"));
  await assertRejects(() => outcome, Error, "enough");
  await assertRejects(
    () => one.node.deliver("set", 1, { signal }),
    Error,
    "enough",
  );
});

Deno.test("deliver() sends to one member of each group, and to another one if that fails", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd] = await cluster(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  const handled: string[] = [];
  let broken = true;
  for (const { node } of [bob, cyd]) {
    node.on("job", () => {
      handled.push(node.id);
      if (broken && node === bob.node) throw new Error("no");
    }, { group: "workers" });
  }
  await pass(world.clock, 2_000);
  for (let i = 0; i < 4; i++) {
    const { acknowledged } = await passFor(
      world.clock,
      ada.node.deliver("job", i),
    );
    assertEquals(acknowledged, [{ node: "cyd", group: "workers" }]);
  }
  broken = false;
  handled.length = 0;
  for (let i = 0; i < 4; i++) {
    await passFor(world.clock, ada.node.deliver("job", i));
  }
  assertEquals(handled.sort(), ["bob", "bob", "cyd", "cyd"]);
});

Deno.test("deliver() lists the reason if all members of a group fail", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd] = await cluster(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  for (const { node } of [bob, cyd]) {
    node.on("job", () => Promise.reject(new Error("no")), { group: "workers" });
  }
  await pass(world.clock, 2_000);
  const { outcome: { missing } } = await failure(world, ada.node, "job");
  assertEquals(missing.map(({ group, reason }) => [group, reason]), [
    ["workers", "handler"],
  ]);
});

/** Creates two members of a group. The first one that gets a job works on it for long. */
async function workers(world: World) {
  const [ada, bob, cyd] = await cluster(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  const begun: string[] = [];
  const work = Promise.withResolvers<void>();
  for (const { node } of [bob, cyd]) {
    node.on("job", () => {
      begun.push(node.id);
      return begun.length === 1 ? work.promise : undefined;
    }, { group: "workers" });
  }
  await pass(world.clock, 2_000);
  return { shop: ada.node, begun, end: work.resolve };
}

Deno.test("deliver() gives the work of a member that is killed to another one at once", async () => {
  await using world = virtualWorld();
  const { shop, begun } = await workers(world);
  const start = world.clock.now();
  const outcome = shop.deliver("job", 1, { ackTimeout: 29_000 });
  await pass(world.clock, 100);
  const [first = ""] = begun;
  world.kill(first);
  const { acknowledged } = await passFor(world.clock, outcome);
  assertEquals(acknowledged[0]?.node, first === "bob" ? "cyd" : "bob");
  assertEquals(begun.length, 2);
  const took = world.clock.now() - start;
  assert(took < 2_000, `it took ${took} ms`);
});

Deno.test("deliver() leaves the work with a member that only falls silent, and counts its acknowledgement", async () => {
  await using world = virtualWorld();
  const { shop, begun, end } = await workers(world);
  const options = { ackTimeout: 60_000, timeout: 60_000 };
  const outcome = shop.deliver("job", 1, options);
  await pass(world.clock, 100);
  const [first = ""] = begun;
  world.cut(first);
  await pass(world.clock, 20_000);
  assert(!shop.members.has(first), "it counts as failed meanwhile");
  end();
  await pass(world.clock, 100);
  world.mend(first);
  const { acknowledged } = await passFor(world.clock, outcome);
  assertEquals(acknowledged, [{ node: first, group: "workers" }]);
  assertEquals(begun, [first]);
});

Deno.test("deliver() gives the work of a member that stays silent to another one after `ackTimeout`", async () => {
  await using world = virtualWorld();
  const { shop, begun } = await workers(world);
  const start = world.clock.now();
  const outcome = shop.deliver("job", 1);
  await pass(world.clock, 100);
  const [first = ""] = begun;
  world.cut(first);
  const { acknowledged } = await passFor(world.clock, outcome);
  assertEquals(acknowledged[0]?.node, first === "bob" ? "cyd" : "bob");
  const took = world.clock.now() - start;
  assert(took >= 10_000 && took < 11_000, `it took ${took} ms`);
});

Deno.test("deliver() gives the work of a member that does not finish to another one after `ackTimeout`", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd] = await cluster(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  const begun: string[] = [];
  const ids = new Set<string | undefined>();
  for (const { node } of [bob, cyd]) {
    node.on("job", (_, { delivery }) => {
      begun.push(node.id);
      ids.add(delivery);
      return begun.length === 1 ? new Promise(() => {}) : undefined;
    }, { group: "workers" });
  }
  await pass(world.clock, 2_000);
  const start = world.clock.now();
  await passFor(world.clock, ada.node.deliver("job", 1, { ackTimeout: 2_000 }));
  assertEquals(new Set(begun).size, 2);
  assertEquals(ids.size, 1);
  assert(world.clock.now() - start <= 2_200);
  const warnings = ada.log.of("warn");
  assertEquals(warnings.length, 1);
  assertMatch(warnings.join(), /"job" within 2000 ms.* raise `ackTimeout`/);
});

Deno.test("deliver() reaches this node as a member of a group, or if `to` lists it", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  let handled = 0;
  one.node.on("job", () => handled++, { group: "workers" });
  one.node.on("plain", () => handled++);
  await pass(world.clock, 1_000);
  const { acknowledged } = await passFor(world.clock, one.node.deliver("job"));
  assertEquals(acknowledged, [{ node: "ada", group: "workers" }]);
  await passFor(world.clock, one.node.deliver("plain", 1, { to: "ada" }));
  assertEquals(handled, 2);
});

Deno.test("deliver() works over relays", async () => {
  await using world = virtualWorld();
  const overrides = { router: hopRouter() };
  const [ada, bob, cyd] = ["ada", "bob", "cyd"].map((id) =>
    world.add(id, overrides)
  );
  assert(ada && bob && cyd);
  for (const { node } of [ada, bob, cyd]) {
    await passFor(world.clock, node.listen(`memory://${node.id}`));
  }
  await passFor(world.clock, ada.node.join("memory://bob"));
  await passFor(world.clock, cyd.node.join("memory://bob"));
  let handled = 0;
  cyd.node.on("set", () => handled++);
  await pass(world.clock, 5_000);
  const { acknowledged } = await passFor(
    world.clock,
    ada.node.deliver("set", 1),
  );
  assertEquals(acknowledged, [{ node: "cyd", group: null }]);
  assertEquals(handled, 1);
});

for (
  const [name, router] of [["peer", peerRouter], ["hop", hopRouter]] as const
) {
  Deno.test(`deliver() skips a node that has left, even if there is still a route: ${name}Router()`, async () => {
    await using world = virtualWorld();
    const parts = { router: router() };
    const { one, two } = await pair(world, parts);
    const cyd = world.add("cyd", parts);
    for (const { node } of [two, cyd]) node.on("set", () => {});
    await passFor(world.clock, cyd.node.join("memory://ada"));
    await pass(world.clock, 2_000);
    const outcomes: Promise<DeliveryOutcome>[] = [];
    const named: Promise<DeliveryOutcome>[] = [];
    one.node.onSystem("leave", () => {
      // The handlers of bob are forgotten, but the link to it is still open.
      outcomes.push(one.node.deliver("set", 1));
      named.push(one.node.deliver("set", 1, { to: "bob" }));
      queueMicrotask(() => outcomes.push(one.node.deliver("set", 2)));
    });
    const { clock } = world;
    const start = clock.now();
    await passFor(clock, two.node.close());
    outcomes.push(one.node.deliver("set", 3));
    for (const outcome of await passFor(clock, Promise.all(outcomes))) {
      const acknowledged = [{ node: "cyd", group: null }];
      assertEquals(outcome, { acknowledged, missing: [] });
    }
    const [only] = named;
    assert(only);
    const error = await assertRejects(() => passFor(clock, only));
    assert(error instanceof DeliveryError);
    assertEquals(error.outcome.missing[0]?.reason, "left");
    assert(clock.now() - start < 1_000, `${clock.now() - start}`);
    // After its return, the node is a recipient again.
    const back = world.add("bob", {
      ...parts,
      incarnations: {
        ...world.parts("bob").incarnations,
        first: two.node.incarnation + 1_000,
      },
    });
    back.node.on("set", () => {});
    await passFor(clock, back.node.join("memory://ada"));
    await pass(clock, 2_000);
    const last = await passFor(clock, one.node.deliver("set", 4));
    assertEquals(last.acknowledged.map(({ node }) => node).sort(), [
      "bob",
      "cyd",
    ]);
  });
}

Deno.test("deliver() keeps at most a window of deliveries to a node in flight", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  let handled = 0;
  two.node.on("set", () => handled++);
  await pass(world.clock, 2_000);
  const outcomes = Array.from(
    { length: 10_000 },
    (_, i) => one.node.deliver("set", i),
  );
  await passFor(world.clock, Promise.all(outcomes));
  assertEquals(handled, 10_000);
  assertEquals(one.node.counters.redelivered, 0);
});

/** A number of deliveries above the window. */
const MANY = 5_000;
const STUCK = (): Promise<void> => new Promise(() => {});

/** Creates two nodes. The handlers of the second one never finish. */
async function stuckPair(world: ReturnType<typeof virtualWorld>) {
  const nodes = await pair(world, { limits: { running: 2 * MANY } });
  nodes.two.node.on("set", STUCK);
  await pass(world.clock, 2_000);
  return nodes;
}

Deno.test("deliver() says which events were never sent, because an earlier one is not acknowledged", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("set", (i) => i === 0 ? STUCK() : undefined);
  await pass(world.clock, 2_000);
  const outcomes = Array.from(
    { length: MANY },
    (_, i) => one.node.deliver("set", i),
  );
  const all = await passFor(world.clock, Promise.allSettled(outcomes));
  const messages = all.flatMap((settled) =>
    settled.status === "rejected" ? [settled.reason.message] : []
  );
  const [stuck, ...unsent] = messages;
  assertMatch(stuck, /node "bob" did not acknowledge it before the timeout$/);
  assertEquals(unsent.length, MANY - 4_096);
  assertMatch(unsent[0], /it was not sent to node "bob"/);
});

Deno.test("deliver() also rejects events that wait for the window of a node that leaves", async () => {
  await using world = virtualWorld();
  const { one, two } = await stuckPair(world);
  const outcomes = Promise.allSettled(
    Array.from({ length: MANY }, (_, i) => one.node.deliver("set", i)),
  );
  await pass(world.clock, 100);
  const start = world.clock.now();
  await passFor(world.clock, two.node.close());
  const reasons = new Set<unknown>();
  for (const settled of await passFor(world.clock, outcomes)) {
    assert(settled.status === "rejected");
    const { outcome: { missing } } = settled.reason;
    reasons.add(missing[0]?.reason);
  }
  assertEquals([...reasons], ["left"]);
  assert(world.clock.now() - start < 5_000);
});

Deno.test("deliver() moves events that wait for a leaving member to another one at once", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd] = await cluster(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  bob.node.on("job", () => {}, { group: "workers" });
  await pass(world.clock, 2_000);
  world.cut("bob");
  const outcomes = Promise.all(
    Array.from({ length: MANY }, (_, i) => ada.node.deliver("job", i)),
  );
  let handled = 0;
  cyd.node.on("job", () => handled++, { group: "workers" });
  const all = await passFor(world.clock, outcomes);
  assertEquals(
    new Set(all.map(({ acknowledged }) => acknowledged[0]?.node)),
    new Set(["cyd"]),
  );
  assertEquals(handled, MANY);
});

Deno.test("deliver() sends waiting events to a node that comes back", async () => {
  await using world = virtualWorld();
  const { one, two } = await stuckPair(world);
  const outcomes = Promise.all(
    Array.from({ length: MANY }, (_, i) => one.node.deliver("set", i)),
  );
  await pass(world.clock, 100);
  world.cut("bob");
  await pass(world.clock, 1_000);
  const again = world.add("bob", {
    incarnations: {
      ...world.parts("bob").incarnations,
      first: two.node.incarnation + 1_000,
    },
  });
  const handled = new Set<unknown>();
  again.node.on("set", (data) => handled.add(data));
  await passFor(world.clock, again.node.listen("memory://bob-2"));
  await passFor(world.clock, again.node.join("memory://ada"));
  await passFor(world.clock, outcomes);
  assertEquals(handled.size, MANY);
});

Deno.test("deliver() rejects above limits.deliveries", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world, { limits: { deliveries: 2 } });
  two.node.on("set", () => new Promise(() => {}));
  await pass(world.clock, 2_000);
  one.node.deliver("set");
  one.node.deliver("set");
  await assertRejects(
    () => one.node.deliver("set"),
    DeliveryError,
    'Cannot deliver "set": 2 deliveries with 0 bytes are open already',
  );
  assertEquals(one.node.counters.limits.deliveries, 1);
});

Deno.test("deliver() stores at most limits.outboxTotal bytes of unsettled data", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world, { limits: { outboxTotal: 1_000 } });
  let end = (): void => {};
  two.node.on("set", () => new Promise<void>((resolve) => end = resolve));
  await pass(world.clock, 2_000);
  const first = one.node.deliver("set", new Uint8Array(900));
  await assertRejects(
    () => one.node.deliver("set", new Uint8Array(900)),
    DeliveryError,
    "deliveries with 90",
  );
  await pass(world.clock, 100);
  end();
  await passFor(world.clock, first);
  one.node.deliver("set", new Uint8Array(900));
  assertEquals(one.node.counters.limits.deliveries, 1);
});

Deno.test("deliver() retries at a node that has restarted, which handles the event again", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const handled: string[] = [];
  two.node.on("set", () => {
    handled.push("before");
    return new Promise(() => {});
  });
  await pass(world.clock, 2_000);
  const outcome = one.node.deliver("set", 1, { acks: "all" });
  await pass(world.clock, 100);
  world.cut("bob");
  await pass(world.clock, 1_000);
  const again = world.add("bob", {
    incarnations: {
      ...world.parts("bob").incarnations,
      first: two.node.incarnation + 1_000,
    },
  });
  again.node.on("set", () => handled.push("after"));
  await passFor(world.clock, again.node.listen("memory://bob-2"));
  await passFor(world.clock, again.node.join("memory://ada"));
  assertEquals((await passFor(world.clock, outcome)).acknowledged, [
    { node: "bob", group: null },
  ]);
  assertEquals(handled, ["before", "after"]);
});
