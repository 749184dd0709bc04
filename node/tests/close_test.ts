import { assert, assertEquals, assertRejects } from "@std/assert";
import { memory } from "@devts/transport/memory";
import {
  type Transport,
  wrapConnection,
  wrapTransport,
} from "@devts/transport";
import type { Scope } from "../behaviours/scope.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import { JoinError, RequestError } from "../errors.ts";
import { isSettled, pass, passFor, turn } from "./_support.ts";
import { delayed, pair, tally, virtualWorld, type World } from "./_world.ts";

/** A transport whose dials never end unless they are aborted, or not even then. */
function deadEnd(world: World, heedsSignal: boolean): Transport {
  const inner = memory(world.network);
  return wrapTransport(inner, {
    connect: (_address, options) =>
      new Promise((_resolve, reject) => {
        if (!heedsSignal) return;
        options?.signal?.addEventListener(
          "abort",
          () => reject(options.signal?.reason),
        );
      }),
  });
}

/** Closes a node. Returns the elapsed time in ms. */
async function closeTime(
  world: World,
  close: () => Promise<void>,
): Promise<number> {
  const start = world.clock.now();
  await passFor(world.clock, close());
  return world.clock.now() - start;
}

Deno.test("Node.close() leaves no timer behind if the node did nothing", async () => {
  const world = virtualWorld();
  const { node, fired } = world.add("ada");
  assertEquals(await closeTime(world, () => node.close()), 0);
  await node.closed;
  assertEquals(tally(fired), { close: 1 });
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() is idempotent", async () => {
  const world = virtualWorld();
  const { one, two } = await pair(world);
  const first = one.node.close();
  assert(first === one.node.close());
  assert(first === one.node[Symbol.asyncDispose]());
  await passFor(world.clock, first);
  await one.node.close();
  await passFor(world.clock, two.node.close());
  assertEquals(tally(one.fired), { ready: 1, join: 1, close: 1 });
  assertEquals(one.node.members.size, 0);
  assertEquals(world.clock.pending, 0);
  assertEquals(world.network.addresses, []);
});

Deno.test("Node closes at the end of an `await using` block", async () => {
  const world = virtualWorld();
  let closed = false;
  const using = (async () => {
    await using node = world.add("ada").node;
    await node.listen("memory://ada");
    node.closed.then(() => closed = true);
  })();
  await passFor(world.clock, using);
  await turn();
  assert(closed);
  assertEquals(world.clock.pending, 0);
  assertEquals(world.network.addresses, []);
});

Deno.test("Node.close() in an abort listener of a handler returns the same promise", async () => {
  const world = virtualWorld();
  const { one, two } = await pair<{ wait(): void }>(world);
  const closes: Promise<void>[] = [];
  const outcomes: Promise<unknown>[] = [];
  two.node.on("wait", (_data, { signal }) =>
    new Promise(() => {
      signal.addEventListener("abort", () => {
        closes.push(two.node.close());
        outcomes.push(two.node.emit("wait"));
      });
    }));
  await one.node.send("bob", "wait");
  await pass(world.clock, 10);
  const first = two.node.close();
  assert(closes[0] === first);
  await assertRejects(async () => await outcomes[0]);
  await passFor(world.clock, first);
  assertEquals(tally(two.fired)["close"], 1);
  await passFor(world.clock, one.node.close());
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() closes a refused connection whose other end stays open", async () => {
  await using world = virtualWorld();
  const closes: (string | null)[] = [];
  const transport = wrapTransport(memory(world.network), {
    connection: (connection) =>
      wrapConnection(connection, {
        close(reason) {
          closes.push(reason?.message ?? null);
          return reason ? connection.close(reason) : new Promise(() => {});
        },
      }),
  });
  const { node } = world.add("ada", { transport });
  await passFor(world.clock, node.listen("memory://ada"));
  const stranger = world.add("bob", { cluster: "blue" }).node;
  const joining = assertRejects(() => stranger.join("memory://ada"), JoinError);
  await passFor(world.clock, joining);
  assertEquals(closes, [null]);
  await passFor(world.clock, node.close());
  assertEquals(closes, [null, "the node leaves the cluster"]);
});

Deno.test("Node.close() sends the queued events first, in order", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<{ blob(bytes: Uint8Array): void }>(world);
  const heard: number[] = [];
  two.node.on("blob", (bytes) => {
    heard.push(bytes[0] ?? -1);
  });
  await pass(world.clock, 0);
  const count = 100;
  for (let i = 0; i < count; i++) {
    one.node.emit("blob", new Uint8Array(40_000).fill(i));
  }
  await passFor(world.clock, one.node.close());
  await pass(world.clock, 3_000);
  assertEquals(heard, Array.from({ length: count }, (_, i) => i));
  const leave = two.fired.find((fired) => fired.name === "leave");
  assertEquals(leave?.event.reason, "left");
});

Deno.test("Node.close() sends a single queued event first", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<{ bye(text: string): void }>(world);
  const heard: string[] = [];
  two.node.on("bye", (text) => {
    heard.push(text);
  });
  await pass(world.clock, 0);
  one.node.emit("bye", "and thanks");
  await passFor(world.clock, one.node.close());
  await pass(world.clock, 1_000);
  assertEquals(heard, ["and thanks"]);
});

Deno.test("Node.close() aborts a dial at once", async () => {
  const world = virtualWorld();
  const { node } = world.add("ada", { transport: deadEnd(world, true) });
  const join = node.join("memory://bob");
  await pass(world.clock, 100);
  assertEquals(await closeTime(world, () => node.close()), 0);
  await assertRejects(() => join);
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() does not wait for a dial that ignores its signal", async () => {
  const world = virtualWorld();
  const { node } = world.add("ada", { transport: deadEnd(world, false) });
  const join = node.join("memory://bob");
  join.catch(() => {});
  await pass(world.clock, 100);
  assert(await closeTime(world, () => node.close()) <= 5_000);
});

Deno.test("Node.close() aborts a handshake at once, dialled or accepted", async () => {
  const world = virtualWorld();
  const { node } = world.add("ada");
  await node.listen("memory://ada");
  const mute = await memory(world.network).listen("memory://mute");
  const join = node.join("memory://mute");
  join.catch(() => {});
  const stranger = await memory(world.network).connect("memory://ada");
  await pass(world.clock, 100);
  assertEquals(await closeTime(world, () => node.close()), 0);
  await assertRejects(() => join);
  await assertRejects(() => stranger.receive());
  await mute.close();
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() leaves no timer behind if `join` has just been called", async () => {
  const world = virtualWorld();
  const { node } = world.add("ada");
  const joined = assertRejects(() => node.join("memory://bob"));
  await passFor(world.clock, node.close());
  await joined;
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() rejects a join that waits for members", async () => {
  const world = virtualWorld();
  const { one, two } = await pair(world);
  // The membership of this node never answers, so the join waits.
  const held = world.add("cyd", {
    membership: () => ({
      members: new Map(),
      receive() {},
      heard() {},
      link() {},
      update() {},
      leave() {},
    }),
    link: (connection) =>
      wrapConnection(connection, { receive: () => new Promise(() => {}) }),
  });
  const join = held.node.join("memory://ada");
  join.catch(() => {});
  await pass(world.clock, 100);
  assert(!await isSettled(join));
  await closeTime(world, () => held.node.close());
  assert(await isSettled(join));
  await passFor(
    world.clock,
    Promise.all([one.node.close(), two.node.close()]),
  );
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() ends within 5 s if a link is stalled", async () => {
  const world = virtualWorld();
  let holds = false;
  const { one, two } = await pair<{ blob(bytes: Uint8Array): void }>(world, {
    link: (connection) =>
      wrapConnection(connection, {
        send: (message) =>
          holds ? new Promise(() => {}) : connection.send(message),
        close: (reason) =>
          holds && !reason ? new Promise(() => {}) : connection.close(reason),
      }),
  });
  holds = true;
  for (let i = 0; i < 300; i++) one.node.emit("blob", new Uint8Array(50_000));
  await pass(world.clock, 10);
  const took = await closeTime(world, () => one.node.close());
  assert(took <= 5_000, `it took ${took} ms`);
  assert(await closeTime(world, () => two.node.close()) <= 5_000);
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() ends within 5 s if listeners and connections never close", async () => {
  const world = virtualWorld();
  const inner = memory(world.network);
  const { node } = world.add("ada", {
    transport: {
      schemes: inner.schemes,
      connect: (address, options) => inner.connect(address, options),
      listen: async (address) => {
        const listener = await inner.listen(address);
        return {
          address: listener.address,
          close: () => new Promise(() => {}),
          [Symbol.asyncDispose]: () => new Promise(() => {}),
          [Symbol.asyncIterator]: () => listener[Symbol.asyncIterator](),
        };
      },
    },
  });
  await node.listen("memory://ada");
  const took = await closeTime(world, () => node.close());
  assert(took <= 5_000, `it took ${took} ms`);
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() does not wait for handlers that never end, and aborts their signal", async () => {
  const world = virtualWorld();
  const { one, two } = await pair<{ wait(): void }>(world);
  let aborted = false;
  two.node.on("wait", (_data, { signal }) =>
    new Promise(() => {
      signal.addEventListener("abort", () => aborted = true);
    }));
  const asked = one.node.request("bob", "wait");
  await pass(world.clock, 100);
  const took = await closeTime(world, () => two.node.close());
  assert(took < 1_000, `it took ${took} ms`);
  assert(aborted);
  await assertRejects(() => passFor(world.clock, asked), RequestError);
  await passFor(world.clock, one.node.close());
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() rejects the open requests of the node", async () => {
  const world = virtualWorld();
  const { one, two } = await pair<{ wait(): void }>(world);
  two.node.on("wait", () => new Promise(() => {}));
  const asked = one.node.request("bob", "wait");
  const asked2 = one.node.request("ada", "wait");
  const closing = one.node.close();
  for (const request of [asked, asked2]) {
    const error = await assertRejects(() => request, RequestError);
    assertEquals(error.reason, "closed");
  }
  await passFor(world.clock, closing);
  await passFor(world.clock, two.node.close());
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() right after an event to itself leaves no timer, and calls no handler later", async () => {
  const world = virtualWorld();
  const { node } = world.add<{ own(): Promise<void> }>("ada");
  let closed = false;
  let late = 0;
  node.on("own", () => {
    if (closed) late++;
    return new Promise(() => {});
  });
  node.send("ada", "own");
  await passFor(world.clock, node.close());
  closed = true;
  await pass(world.clock, 0);
  assertEquals(late, 0);
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() closes a listener that is just being opened", async () => {
  const world = virtualWorld();
  const inner = memory(world.network);
  const { promise, resolve } = Promise.withResolvers<void>();
  const { node } = world.add("ada", {
    transport: wrapTransport(inner, {
      listen: async (address) => {
        await promise;
        return await inner.listen(address);
      },
    }),
  });
  const listening = node.listen("memory://ada");
  await passFor(world.clock, node.close());
  resolve();
  await assertRejects(() => listening, Error, "closed");
  await turn();
  assertEquals(world.network.addresses, []);
  assertEquals(world.clock.pending, 0);
});

Deno.test("Node.close() resolves if both ends close at the same time", async () => {
  const world = virtualWorld();
  const { one, two } = await pair(world);
  const took = await closeTime(world, async () => {
    await Promise.all([one.node.close(), two.node.close()]);
  });
  assert(took < 100, `it took ${took} ms`);
  assertEquals(world.clock.pending, 0);
});

Deno.test("a node that closes while it dials through a relay causes no warning", async () => {
  const warnings: string[] = [];
  for (let after = 0; after < 100; after += 5) {
    await using world = virtualWorld();
    const { clock, network } = world;
    const transport = delayed(network, clock, () => 10);
    const leaving = world.add("ada", { transport });
    const { node, log } = world.add("bob", { wrapTransport: (one) => one });
    const scope = node.use("database", (scope: Scope) => scope);
    const relay = { transport, address: "memory://bob" };
    await internalsOf(scope).node.addRelay(relay);
    const joined = leaving.node.join(relay.address).catch(() => {});
    await pass(clock, after);
    await passFor(clock, Promise.all([leaving.node.close(), joined]));
    await pass(clock, 1_000);
    warnings.push(...log.of("warn").map((line) => `${after} ms: ${line}`));
  }
  assertEquals(warnings, []);
});
