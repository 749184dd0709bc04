/** Programs that use the former names of methods, options, events and types still work. */
import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { NodeNotFoundError, NodeUnreachableError } from "@devts/routing";
import { VirtualClock } from "@devts/routing/testing";
import { Diagnostics } from "../diagnostics.ts";
import { withDefaults } from "../limits.ts";
import {
  type Behavior,
  type Behaviour,
  type Checked,
  type CheckedEvent,
  type ContractRules,
  type Conversation,
  type ConversationRules,
  type ExactRules,
  type Gathered,
  type GatheredReply,
  type Gathering,
  type GatherMiss,
  type GatherOptions,
  type MissingReply,
  Node,
  type OnlyKnown,
  type OpenOptions,
  type OpenStreamOptions,
  type Overflow,
  type OverflowPolicy,
  type Received,
  type ReceivedEvent,
  type ReceivedOf,
  type RequestManyOptions,
  type Rules,
  type Scope,
  type StreamRules,
  type StreamTypes,
  type TakenOf,
} from "../mod.ts";
import { Log, pass, passFor } from "./_support.ts";
import { pair, virtualWorld } from "./_world.ts";

/** Does not compile unless both types accept the same values. */
type Same<A extends B, B extends C, C = A> = [A, B, C];

interface Events {
  price(of: string): number;
  talk: Conversation<string, number>;
}

type _Types = [
  Same<Behaviour<1>, Behavior<1>>,
  Same<Checked<1, 2, 3, 4>, CheckedEvent<1, 2, 3, 4>>,
  Same<Conversation<1, 2>, StreamTypes<1, 2>>,
  Same<ConversationRules, StreamRules>,
  Same<Gathered<1>, GatheredReply<1>>,
  Same<GatherMiss, MissingReply>,
  Same<GatherOptions, RequestManyOptions>,
  Same<OnlyKnown<Rules>, ExactRules<ContractRules>>,
  Same<OpenOptions, OpenStreamOptions>,
  Same<Overflow, OverflowPolicy>,
  Same<Received<1>, ReceivedEvent<1>>,
  Same<Rules, ContractRules>,
  Same<TakenOf<Events, "price">, ReceivedOf<Events, "price">>,
];

Deno.test("gather(), open() and onOpen() still work, on nodes and in behaviours", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Events>(world);
  const use = (node: Node<Events>) =>
    node.use<Scope<Events>, Events>("shop", (scope) => scope);
  const pairs = [[one.node, two.node], [use(one.node), use(two.node)]] as const;
  for (const [from, to] of pairs) {
    to.on("price", () => 7);
    to.onOpen("talk", (stream) => stream.send(8));
    await pass(world.clock, 1_000);
    const replies = Array.fromAsync(from.gather("price", "tea", { quiet: 90 }));
    assertEquals(await passFor(world.clock, replies), [{
      from: "bob",
      data: 7,
    }]);
    const stream = await passFor(world.clock, from.open("bob", "talk"));
    assertEquals(await passFor(world.clock, stream.receive()), 8);
    stream.abort();
  }
});

Deno.test("A subclass of Node may define new methods in terms of the former ones", async () => {
  await using world = virtualWorld();
  class Shop extends Node<Events> {
    override requestMany(): Gathering<never> {
      this.gather("price", "tea");
      throw new Error("called once");
    }
  }
  const shop = new Shop(world.parts("shop"));
  assertThrows(() => shop.requestMany(), Error, "called once");
  await passFor(world.clock, shop.close());
});

Deno.test("deliver({ patience }) and gather({ quiet }) refuse another value under the new name", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  assertThrows(
    () => node.deliver("job", 1, { patience: 5, ackTimeout: 6 }),
    TypeError,
    'Cannot deliver "job": `ackTimeout` is 6, but `patience`, its former name, is 5',
  );
  assertThrows(
    () => node.gather("price", 1, { quiet: 5, idleTimeout: 6 }),
    TypeError,
    'Cannot request "price": `idleTimeout` is 6, but `quiet`',
  );
  assertThrows(() => node.deliver("job", 1, { patience: 0 }), RangeError);
  assertThrows(() => node.gather("price", 1, { quiet: 0 }), RangeError);
  const { missing } = node.gather("price", 1, { quiet: 5, idleTimeout: 5 });
  assertEquals(missing, []);
});

Deno.test("limits.frameRate still sets and counts the minimum rate of messages", async () => {
  await using world = virtualWorld();
  assertEquals(withDefaults({ frameRate: 7 }).minReceiveRate, 7);
  assertThrows(
    () => world.add("ada", { limits: { frameRate: 7, minReceiveRate: 8 } }),
    TypeError,
    "Cannot create a node: `minReceiveRate` is 8, but `frameRate`",
  );
  const { node } = world.add("ada");
  assertEquals(node.counters.limits.frameRate, 0);
});

Deno.test("System events also fire under their former names", () => {
  const diagnostics = new Diagnostics("ada", new Log(), new VirtualClock());
  const heard: unknown[] = [];
  for (const name of ["gap", "conflict", "incompatible"] as const) {
    diagnostics.on(name, (event) => heard.push(name, event));
  }
  const missed = { from: "bob", missed: 3 };
  const duplicate = { id: "bob", address: "memory://bob" };
  const mismatch = { id: "bob", events: [] };
  diagnostics.fire("missed", missed);
  diagnostics.fire("duplicateId", duplicate);
  diagnostics.fire("contractMismatch", mismatch);
  assertEquals(heard, [
    ...["gap", missed],
    ...["conflict", duplicate],
    ...["incompatible", mismatch],
  ]);
});

Deno.test("NodeNotFoundError is NodeUnreachableError, whose name stays", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const error = await assertRejects(
    () => node.send("eve", "say", "hi"),
    NodeNotFoundError,
  );
  assertEquals(error instanceof NodeUnreachableError, true);
  assertEquals(error.name, "NodeNotFoundError");
});
