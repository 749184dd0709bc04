/** Tests with whole nodes: patterns, groups, and `ready`. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { v1 } from "@devts/protocol/v1";
import { peerRouter } from "@devts/routing/peer";
import { wrapConnection } from "@devts/transport";
import { ReadyError } from "../errors.ts";
import { isSettled, pass, passFor } from "../tests/_support.ts";
import {
  pair,
  type Tested,
  virtualWorld,
  type World,
} from "../tests/_world.ts";
import type { AnyEvents, NodeParts } from "../types.ts";
import { PAYLOAD_EVENTS, PAYLOAD_INTEREST } from "../wire/payload_kinds.ts";

/** Starts nodes that all know each other. */
async function mesh(
  world: World,
  ids: readonly string[],
  overrides: (id: string) => Partial<NodeParts> = () => ({}),
): Promise<readonly Tested<AnyEvents>[]> {
  const nodes = ids.map((id) => world.add(id, overrides(id)));
  for (const { node } of nodes) {
    await passFor(world.clock, node.listen(`memory://${node.id}`));
    if (node.id !== ids[0]) {
      await passFor(world.clock, node.join(`memory://${ids[0]}`));
    }
  }
  await pass(world.clock, 3_000);
  for (const { node } of nodes) assertEquals(node.members.size, ids.length - 1);
  return nodes;
}

Deno.test("Node.emit() sends only to nodes that handle the name, and returns their number", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd, dan] = await mesh(world, ["ada", "bob", "cyd", "dan"]);
  assert(ada && bob && cyd && dan);
  const received: string[] = [];
  for (const { node } of [bob, cyd]) {
    node.on("order", (data) => received.push(`${node.id} ${data}`));
  }
  dan.node.on("other", (data) => received.push(`dan ${data}`));
  await pass(world.clock, 0);
  const two = { nodes: 2, dropped: 0 };
  assertEquals(await ada.node.emit("order", 1), two);
  assertEquals(await ada.node.emit("other", 2), { nodes: 1, dropped: 0 });
  assertEquals(await ada.node.emit("nobody", 3), { nodes: 0, dropped: 0 });
  assertEquals(await ada.node.emit("order", 4), two);
  await pass(world.clock, 0);
  assertEquals(received.sort(), ["bob 1", "bob 4", "cyd 1", "cyd 4", "dan 2"]);
  for (const { node } of [bob, cyd, dan]) {
    assertEquals(node.counters.unhandled, 0);
  }
});

Deno.test("Node.emit() to 3 of 20 nodes takes 3 payload messages", async () => {
  await using world = virtualWorld();
  let events = 0;
  const ids = Array.from({ length: 20 }, (_, i) => `n${i}`);
  const [first, ...others] = await mesh(world, ids, () => ({
    link: (connection) =>
      wrapConnection(connection, {
        send(message) {
          if (message[v1().headerSize] === PAYLOAD_EVENTS) events++;
          return connection.send(message);
        },
      }),
  }));
  assert(first);
  let received = 0;
  for (const { node } of others.slice(4, 7)) node.on("rare", () => received++);
  await pass(world.clock, 10);
  events = 0;
  const outcome = await first.node.emit("rare", { n: 1 });
  await pass(world.clock, 10);
  assertEquals([outcome.nodes, events, received], [3, 3, 3]);
});

Deno.test("Node.on() with a pattern handles all matching names, in the order of registration", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const received: string[] = [];
  two.node.on(
    "order.*",
    (data, { name }) => received.push(`* ${name} ${data}`),
  );
  two.node.on(
    "order.new",
    (data, { name }) => received.push(`${name} ${data}`),
  );
  two.node.on(
    "order.>",
    (data, { name }) => received.push(`> ${name} ${data}`),
  );
  await pass(world.clock, 0);
  assertEquals((await one.node.emit("order.new", 1)).nodes, 1);
  assertEquals((await one.node.emit("order.eu.new", 2)).nodes, 1);
  assertEquals((await one.node.emit("order", 3)).nodes, 0);
  assertEquals((await one.node.emit("orders.new", 4)).nodes, 0);
  await pass(world.clock, 0);
  assertEquals(received, [
    "* order.new 1",
    "order.new 1",
    "> order.new 1",
    "> order.eu.new 2",
  ]);
  assertThrows(
    () => one.node.emit("order.*"),
    TypeError,
    'Cannot emit "order.*": "order.*" is a pattern',
  );
  assertThrows(
    () => one.node.on("a.>.b", () => {}),
    TypeError,
    "nothing can follow it",
  );
});

Deno.test("Node.emit() sends to nodes only while they have a handler", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const handler = two.node.on("x", () => {});
  const again = two.node.on("x", () => {});
  await pass(world.clock, 0);
  assertEquals((await one.node.emit("x")).nodes, 1);
  handler[Symbol.dispose]();
  await pass(world.clock, 0);
  assertEquals((await one.node.emit("x")).nodes, 1);
  again[Symbol.dispose]();
  await pass(world.clock, 0);
  assertEquals((await one.node.emit("x")).nodes, 0);
});

Deno.test("Node.emit() sends to nodes that have not announced their names yet", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world, {
    // The announcements of handled names never arrive.
    router: (context) => withoutInterest(world.parts("x").router(context)),
  });
  const received: unknown[] = [];
  two.node.on("x", (data) => received.push(data));
  two.node.on("job", (data) => received.push(data), { group: "workers" });
  await pass(world.clock, 0);
  assertEquals((await one.node.emit("x", 1)).nodes, 1);
  assertEquals((await one.node.emit("y", 2)).nodes, 1);
  assertEquals((await one.node.emit("job", 3)).nodes, 1);
  await pass(world.clock, 0);
  assertEquals(received, [1, 3]);
  assertEquals(two.node.counters.unhandled, 0);
});

function withoutInterest(
  router: ReturnType<NodeParts["router"]>,
  isLost = (): boolean => true,
): typeof router {
  const send = router.send.bind(router);
  router.send = (to, payload, lane) =>
    payload[0] === PAYLOAD_INTEREST && isLost() ? 0 : send(to, payload, lane);
  return router;
}

Deno.test("Node.send() of an unhandled name is counted by the receiver", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  assertEquals((await one.node.send("bob", "x")).nodes, 1);
  await pass(world.clock, 0);
  assertEquals(two.node.counters.unhandled, 1);
});

Deno.test("Node.emit() and send() warn once about a name that no node handles", async () => {
  await using world = virtualWorld();
  const { node, log } = world.add("ada");
  await node.emit("alone"); // nobody else is there
  const other = world.add("bob");
  await passFor(world.clock, node.listen("memory://ada"));
  await passFor(world.clock, other.node.join("memory://ada"));
  const feed = other.node.on("temperature", () => {});
  node.on("own", () => {});
  const home = node.use("home", (scope) => scope);
  await pass(world.clock, 2_000);

  await node.emit("temperature", 21);
  feed[Symbol.dispose]();
  await pass(world.clock, 0);
  // The name has been handled before, so there is no warning.
  assertEquals((await node.emit("temperature", 22)).nodes, 0);
  await node.emit("own");
  await home.emit("opened");
  assertEquals(log.of("warn"), []);

  for (let i = 0; i < 3; i++) {
    await node.send("bob", "onw");
    await node.emit("onw");
    await node.emit("humidity");
  }
  const warnings = log.of("warn")
    .map((line) => line.replace(/ \(see .*interest_test\..*\)$/, " (line)"));
  assertEquals(warnings, [
    'node "ada": no node handles "onw", which this node sends: is it a misspelling of "own"? (line)',
    'node "ada": no node handles "humidity", which this node sends: check the name, or first await node.ready({ handles: "humidity" }) (line)',
  ]);
});

Deno.test("Node.emit() rejects invalid data even if no node handles the event", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("handled", () => {});
  await pass(world.clock, 0);
  for (const name of ["handled", "nobody"]) {
    for (const options of [undefined, { key: 1 }]) {
      assertThrows(
        () => one.node.emit(name, () => 1, options),
        TypeError,
        `Cannot emit "${name}": Cannot encode`,
      );
      assertThrows(
        () => one.node.emit(name, new Uint8Array(2 ** 20), options),
        RangeError,
        "use a stream for more",
      );
    }
  }
});

// -- Groups --

Deno.test("Node.emit() sends each event to one member of each group, and to all handlers outside groups", async () => {
  await using world = virtualWorld();
  const [ada, ...others] = await mesh(world, ["ada", "bob", "cyd", "dan"]);
  assert(ada);
  const counts = new Map<string, number>();
  const count = (who: string): void =>
    void counts.set(who, (counts.get(who) ?? 0) + 1);
  for (const { node } of others) {
    node.on("job", () => count(`${node.id} red`), { group: "red" });
    node.on("job", () => count("plain"));
  }
  for (const { node } of others.slice(1)) {
    node.on("job", () => count(`${node.id} blue`), { group: "blue" });
  }
  await pass(world.clock, 0);
  for (let i = 0; i < 12; i++) {
    assertEquals((await ada.node.emit("job", i)).nodes, 3);
  }
  await pass(world.clock, 0);
  assertEquals(
    [...counts].sort(),
    [
      ["bob red", 4],
      ["cyd blue", 6],
      ["cyd red", 4],
      ["dan blue", 6],
      ["dan red", 4],
      ["plain", 36],
    ],
  );
});

Deno.test("Node.emit() may choose this node as a member of a group, without calling its other handlers", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const received: string[] = [];
  for (const { node } of [one, two]) {
    node.on("job", (data) => received.push(`${node.id} ${data}`), {
      group: "workers",
    });
    node.on("job", (data) => received.push(`${node.id} plain ${data}`));
  }
  await pass(world.clock, 0);
  for (let i = 0; i < 4; i++) await one.node.emit("job", i);
  await pass(world.clock, 0);
  const plain = received.filter((line) => line.includes("plain"));
  assertEquals(plain, [0, 1, 2, 3].map((i) => `bob plain ${i}`));
  const workers = received.filter((line) => !line.includes("plain"));
  assertEquals(workers.filter((line) => line.startsWith("ada")).length, 2);
  assertEquals(workers.filter((line) => line.startsWith("bob")).length, 2);
  received.length = 0;
  await one.node.emit("job", 9, { self: true });
  await pass(world.clock, 0);
  assertEquals(received.filter((line) => line.includes("plain")).length, 2);
  assertEquals(received.length, 3);
});

Deno.test("Node.emit() without other nodes reaches the node's own group", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const received: unknown[] = [];
  node.on("job", (data) => received.push(data), { group: "workers" });
  assertEquals(await node.emit("job", 1), { nodes: 1, dropped: 0 });
  await pass(world.clock, 0);
  assertEquals(received, [1]);
});

Deno.test("Node.emit() with `self` counts this node only if one of its handlers gets the event", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const received: string[] = [];
  for (const { node } of [one, two]) {
    node.on("job", () => received.push(node.id), { group: "workers" });
  }
  await pass(world.clock, 0);
  for (let i = 0; i < 4; i++) {
    assertEquals((await one.node.emit("job", i, { self: true })).nodes, 1);
  }
  await pass(world.clock, 0);
  assertEquals(received.sort(), ["ada", "ada", "bob", "bob"]);
});

Deno.test("Two handlers in one group of a node get events in turn", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const received: string[] = [];
  two.node.on("job", (data) => received.push(`first ${data}`), { group: "g" });
  two.node.on("job", (data) => received.push(`second ${data}`), { group: "g" });
  await pass(world.clock, 0);
  for (let i = 0; i < 4; i++) await one.node.emit("job", i);
  await pass(world.clock, 0);
  assertEquals(received, ["first 0", "second 1", "first 2", "second 3"]);
});

Deno.test("Handlers are called in the order of registration, whatever their groups", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const called: string[] = [];
  const on = (what: string, name: string, group?: string): void => {
    const options = group === undefined ? {} : { group };
    two.node.on(name, () => {
      called.push(what);
      return what;
    }, options);
  };
  on("first of g", "job", "g");
  on("plain", "job");
  on("second of g", "job", "g");
  on("pattern", "*");
  on("h", "job", "h");
  await pass(world.clock, 0);
  const calledBy = async (call: () => Promise<unknown>): Promise<string[]> => {
    called.length = 0;
    await passFor(world.clock, call());
    await pass(world.clock, 0);
    return [...called];
  };
  const first = ["first of g", "plain", "pattern", "h"];
  const second = ["plain", "second of g", "pattern", "h"];
  assertEquals(await calledBy(() => one.node.emit("job")), first);
  assertEquals(await calledBy(() => one.node.emit("job")), second);
  assertEquals(await calledBy(() => one.node.request("bob", "job")), first);
  assertEquals(
    await calledBy(() => one.node.send("bob", "job")),
    ["first of g", "plain", "second of g", "pattern", "h"],
  );
});

Deno.test("Node.send() and request() reach the handlers of a group by the node's id", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("job", (data) => `done ${data}`, { group: "workers" });
  const asked = passFor(world.clock, one.node.request("bob", "job", 1));
  assertEquals(await asked, "done 1");
});

Deno.test("Node.emit() sends the events of a member that left to another member", async () => {
  await using world = virtualWorld();
  const [ada, bob, cyd] = await mesh(world, ["ada", "bob", "cyd"]);
  assert(ada && bob && cyd);
  const received: string[] = [];
  for (const { node } of [bob, cyd]) {
    node.on("job", () => received.push(node.id), { group: "workers" });
  }
  await pass(world.clock, 0);
  await passFor(world.clock, bob.node.close());
  await pass(world.clock, 10);
  for (let i = 0; i < 3; i++) await ada.node.emit("job", i);
  await pass(world.clock, 0);
  assertEquals(received, ["cyd", "cyd", "cyd"]);
});

Deno.test("Node.emit() to a sticky group chooses by the named field, or by the sender's key", async () => {
  await using world = virtualWorld();
  const ids = ["ada", "bob", "cyd", "dan", "eve"];
  const [ada, ...others] = await mesh(world, ids);
  assert(ada);
  const owners = new Map<unknown, Set<string>>();
  for (const { node } of others) {
    node.on("order", (data) => {
      assert(typeof data === "object" && data !== null && "user" in data);
      const known = owners.get(data.user) ?? new Set();
      owners.set(data.user, known.add(node.id));
    }, { group: "g", strategy: "sticky", key: "user" });
  }
  await pass(world.clock, 0);
  for (let i = 0; i < 300; i++) await ada.node.emit("order", { user: i % 60 });
  await pass(world.clock, 0);
  assertEquals(owners.size, 60);
  for (const nodes of owners.values()) assertEquals(nodes.size, 1);
  const used = new Set([...owners.values()].map((nodes) => [...nodes].join()));
  assertEquals(used.size, 4);
  owners.clear();
  for (let i = 0; i < 60; i++) {
    await ada.node.emit("order", { user: 1 }, { key: `key ${i}` });
  }
  await pass(world.clock, 0);
  assertEquals(owners.get(1)?.size, 4);
});

Deno.test("Node.on() refuses a malformed group", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  for (const group of ["", "x".repeat(65)]) {
    assertThrows(() => node.on("x", () => {}, { group }), TypeError, "group");
  }
});

// -- Ready --

Deno.test("Node.ready() resolves once there are enough members and the names are handled", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  await one.node.ready({ members: 1 });
  const ready = one.node.ready({ members: 1, handles: ["order.new", "y"] });
  two.node.on("order.*", () => {});
  await pass(world.clock, 0);
  assert(!await isSettled(ready));
  two.node.on("y", () => {}, { group: "g" });
  await pass(world.clock, 0);
  await ready;
});

Deno.test("Node.ready() counts a member once it knows what that one handles", async () => {
  await using world = virtualWorld();
  let isLost = true;
  const router: NodeParts["router"] = (context) =>
    withoutInterest(peerRouter()(context), () => isLost);
  const [ada, bob, cyd] = await mesh(
    world,
    ["ada", "bob", "cyd"],
    (id) => id === "cyd" ? { router } : {},
  );
  assert(ada && bob && cyd);
  bob.node.on("job", () => {}, { group: "workers" });
  cyd.node.on("job", () => {}, { group: "workers" });
  await pass(world.clock, 10);
  await ada.node.ready({ members: 1, handles: "job" });
  const both = { members: 2, handles: "job" };
  await assertRejects(
    () => passFor(world.clock, ada.node.ready({ ...both, timeout: 500 })),
    ReadyError,
    "1 of 2 other nodes have announced what they handle",
  );
  isLost = false;
  await passFor(world.clock, ada.node.ready(both));
});

Deno.test("Node.ready() rejects with what is missing", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  const late = one.node.ready({
    members: 3,
    handles: "order.new",
    timeout: 500,
  });
  const error = await assertRejects(
    () => passFor(world.clock, late),
    ReadyError,
  );
  assertEquals(
    error.message,
    'Node "ada" is not ready after 500 ms: 1 of 3 other nodes are there, and no other node handles "order.new"',
  );
  const controller = new AbortController();
  const { signal } = controller;
  const stopped = one.node.ready({ members: 2, signal });
  controller.abort(new Error("no time"));
  await assertRejects(() => stopped, ReadyError, "(no time): 1 of 2 other");
  assertThrows(() => one.node.ready({ members: -1 }), RangeError);
  const closed = one.node.ready({ handles: "x" });
  await passFor(world.clock, one.node.close());
  await assertRejects(() => closed, ReadyError, "is closed");
});
