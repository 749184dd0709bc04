import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import type { Codec } from "@devts/protocol";
import type { Behaviour, Scope } from "../behaviours/scope.ts";
import { contract } from "../contracts/contract.ts";
import { NodeUnreachableError } from "@devts/routing";
import { RequestError, StreamError } from "../errors.ts";
import type { AnyEvents, DeadLetter } from "../types.ts";
import { isSettled, pass, passFor } from "./_support.ts";
import { delayed, pair, type Tested, virtualWorld } from "./_world.ts";

Deno.test("drain() finishes handlers, sends their replies and closes, in this order", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const order: string[] = [];
  two.node.on("work", async () => {
    order.push("begun");
    await new Promise<void>((resolve) => world.clock.after(3_000, resolve));
    await two.node.request("ada", "ask");
    order.push("ended");
    return "done";
  });
  one.node.on("ask", () => order.push("asked"));
  two.node.onSystem("close", () => order.push("closed"));
  one.node.onSystem("leave", ({ reason }) => order.push(reason));
  await pass(world.clock, 2_000);
  const reply = one.node.request("bob", "work");
  const receipt = one.node.deliver("work");
  await pass(world.clock, 100);
  const drained = two.node.drain();
  await pass(world.clock, 100);
  // The node is no longer announced.
  const outcome = await one.node.emit("work");
  assertEquals(outcome.nodes, 0);
  assertEquals(await passFor(world.clock, reply), "done");
  assertEquals((await passFor(world.clock, receipt)).acknowledged.length, 1);
  assertEquals(await passFor(world.clock, drained), true);
  await pass(world.clock, 1_000);
  assertEquals(order, [
    "begun",
    "begun",
    "asked",
    "ended",
    "asked",
    "ended",
    "left",
    "closed",
  ]);
});

Deno.test("drain() handles the events that the node has sent to itself", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const seen: unknown[] = [];
  node.on("news", (text) => {
    seen.push(text);
    if (text === "second") node.send("ada", "news", "third");
  });
  await node.emit("news", "first", { self: true });
  node.send("ada", "news", "second");
  assertEquals(await passFor(world.clock, node.drain()), true);
  assertEquals(seen, ["first", "second", "third"]);
});

Deno.test("drain() waits until loops over events have handled them", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const handled: unknown[] = [];
  const feed = two.node.events("tick");
  const loop = (async () => {
    for await (const { data } of feed) {
      await new Promise<void>((resolve) => world.clock.after(50, resolve));
      handled.push(data);
    }
  })();
  // Nobody reads this feed any more, so nothing waits for it.
  const first = two.node.events("tick").next();
  await pass(world.clock, 2_000);
  for (let number = 0; number < 20; number++) one.node.emit("tick", number);
  await passFor(world.clock, first);
  assertEquals(await passFor(world.clock, two.node.drain()), true);
  await passFor(world.clock, loop);
  assertEquals(handled.length, 20);
});

Deno.test("drain() of a member loses no event of its group", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const cyd = world.add("cyd");
  await passFor(world.clock, cyd.node.listen("memory://cyd"));
  await passFor(world.clock, cyd.node.join("memory://ada"));
  const handled = new Map<unknown, number>();
  for (const { node } of [two, cyd]) {
    node.on("job", async (number) => {
      await new Promise<void>((resolve) => world.clock.after(50, resolve));
      handled.set(number, (handled.get(number) ?? 0) + 1);
    }, { group: "workers" });
  }
  await pass(world.clock, 2_000);
  let drained: Promise<boolean> | null = null;
  for (let number = 0; number < 100; number++) {
    one.node.emit("job", number);
    if (number === 50) drained = two.node.drain();
    if (number % 10 === 0) await pass(world.clock, 1);
  }
  assert(drained);
  assertEquals(await passFor(world.clock, drained), true);
  await pass(world.clock, 1_000);
  assertEquals(handled.size, 100);
  assert([...handled.values()].every((times) => times === 1));
});

Deno.test("drain() loses no event that takes more than a second to arrive", async () => {
  await using world = virtualWorld();
  let delay = 0;
  const transport = delayed(world.network, world.clock, () => delay);
  const { one, two } = await pair(world, { transport });
  let handled = 0;
  two.node.on("job", () => handled++);
  await pass(world.clock, 1_000);
  delay = 1_500;
  const drained = two.node.drain();
  one.node.emit("job");
  assertEquals(await passFor(world.clock, drained), true);
  assertEquals(handled, 1);
});

Deno.test("drain() ends and loses no request while a client keeps sending requests", async () => {
  for (const work of [5, 400]) {
    await using world = virtualWorld();
    const transport = delayed(world.network, world.clock, () => 20);
    const { one, two } = await pair(world, { transport });
    const begun = new Set<unknown>();
    two.node.on("work", async (number) => {
      begun.add(number);
      await new Promise<void>((resolve) => world.clock.after(work, resolve));
    });
    const refused = new Map<number, unknown>();
    let number = 0;
    /** Sends requests without a pause until the node has left. */
    const ask = async (): Promise<void> => {
      for (;;) {
        const mine = number++;
        try {
          await one.node.request("bob", "work", mine);
        } catch (error) {
          if (error instanceof NodeUnreachableError) return;
          refused.set(mine, error);
          await new Promise<void>((resolve) => world.clock.after(1, resolve));
        }
      }
    };
    const asking = Promise.all(Array.from({ length: 10 }, ask));
    await pass(world.clock, 1_000);
    const start = world.clock.now();
    assertEquals(await passFor(world.clock, two.node.drain()), true);
    const took = world.clock.now() - start;
    assert(took < 4_000, `it took ${took} ms`);
    await passFor(world.clock, asking);
    assert(refused.size > 0);
    for (const [mine, error] of refused) {
      assert(error instanceof RequestError && error.reason === "unhandled");
      assertStringIncludes(error.message, "is leaving the cluster");
      assert(!begun.has(mine), "what is refused was not handled");
    }
  }
});

Deno.test("drain() removes a node from the members of the others at once", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("work", async () => {
    await new Promise<void>((resolve) => world.clock.after(5_000, resolve));
    return "done";
  });
  const reply = one.node.request("bob", "work");
  await pass(world.clock, 100);
  const drained = two.node.drain();
  await pass(world.clock, 10);
  assertEquals([...one.node.members.keys()], []);
  // A node that joins in the meantime learns it, too.
  const cyd = world.add("cyd");
  await passFor(world.clock, cyd.node.join("memory://ada"));
  await pass(world.clock, 1_000);
  assertEquals([...cyd.node.members.keys()], ["ada"]);
  assertEquals(one.fired.filter(({ name }) => name === "leave"), []);
  assertEquals(await passFor(world.clock, reply), "done");
  assertEquals(await passFor(world.clock, drained), true);
  await pass(world.clock, 100);
  assertEquals(one.fired.filter(({ name }) => name === "leave").length, 1);
  // After a restart, it is a member again.
  const next = world.add("bob");
  await passFor(world.clock, next.node.join("memory://ada"));
  await pass(world.clock, 1_000);
  assertEquals([...one.node.members.keys()].sort(), ["bob", "cyd"]);
});

Deno.test("drain() reports at its timeout for each request whether it may have been handled", async () => {
  await using world = virtualWorld();
  const transport = delayed(world.network, world.clock, () => 20);
  const { one, two } = await pair(world, { transport });
  two.node.on("work", () => new Promise(() => {}));
  const begun = one.node.request("bob", "work");
  await pass(world.clock, 100);
  const drained = two.node.drain({ timeout: 2_000 });
  await pass(world.clock, 1_995);
  const late = one.node.request("bob", "work");
  assertEquals(await passFor(world.clock, drained), false);
  const reasons = await passFor(
    world.clock,
    Promise.all(
      [begun, late].map((reply) =>
        assertRejects(() => reply, RequestError).then(({ reason }) => reason)
      ),
    ),
  );
  assertEquals(reasons, ["lost", "unhandled"]);
});

Deno.test("drain() closes after its timeout even if handlers run, and is idempotent", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("work", () => new Promise(() => {}));
  one.node.send("bob", "work");
  await pass(world.clock, 100);
  const start = world.clock.now();
  const drained = two.node.drain({ timeout: 2_000 });
  assertEquals(two.node.drain(), drained);
  assertEquals(await isSettled(drained), false);
  assertEquals(await passFor(world.clock, drained), false);
  assert(world.clock.now() - start < 7_000);
  assertEquals(two.log.of("warn"), [
    'node "bob": drain() ends after 2000 ms, with unfinished handlers of "work"',
  ]);
  assertThrows(() => one.node.drain({ timeout: 0 }), RangeError);
  await assertRejects(() => two.node.send("ada", "x"), Error, "is closed");
});

Deno.test("drain() does not wait for a handler that awaits it, but for the others", async () => {
  const handlers: Record<string, (node: Tested<AnyEvents>["node"]) => unknown> =
    {
      returned: (node) => node.drain(),
      awaited: async (node) => void await node.drain(),
      "awaited later": async (node) => {
        const drained = node.drain();
        await Promise.resolve();
        await drained;
      },
    };
  for (const [name, stop] of Object.entries(handlers)) {
    for (const call of ["send", "request", "deliver"] as const) {
      await using world = virtualWorld();
      const { one, two } = await pair(world);
      const done: unknown[] = [];
      two.node.on("work", async () => {
        await new Promise<void>((resolve) => world.clock.after(500, resolve));
        done.push("worked");
      });
      two.node.on("stop", () => stop(two.node));
      two.node.onSystem("close", () => done.push("closed"));
      await pass(world.clock, 1_000);
      one.node.send("bob", "work");
      if (call === "deliver") one.node.deliver("stop");
      else one.node[call]("bob", "stop");
      await pass(world.clock, 3_000);
      assertEquals(done, ["worked", "closed"], `${name}, by ${call}`);
      assertEquals(await two.node.drain(), true);
      assertEquals(two.log.of("warn"), []);
    }
  }
});

Deno.test("drain() waits for a handler that calls it without `await`", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const results: unknown[] = [];
  two.node.on("stop", async () => {
    two.node.drain().then((isClean) => results.push(isClean));
    await new Promise<void>((resolve) => world.clock.after(5_000, resolve));
    return "done";
  });
  const reply = one.node.request("bob", "stop");
  assertEquals(await passFor(world.clock, reply), "done");
  await pass(world.clock, 1_000);
  assertEquals(results, [true]);
});

Deno.test("Scope.drain() does not wait for a handler that awaits it", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const worker: Behaviour<Scope> = (scope) => {
    scope.on("stop", () => scope.drain());
    return scope;
  };
  const scope = two.node.use("work", worker);
  const mine = one.node.use("work", (own: Scope) => own);
  mine.send("bob", "stop");
  await pass(world.clock, 3_000);
  assertEquals(scope.signal.aborted, true);
});

Deno.test("drain() stops waiting when the node is closed", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  world.cut("bob");
  const drained = one.node.drain();
  await pass(world.clock, 1);
  await passFor(world.clock, one.node.close());
  assertEquals(await isSettled(drained), true);
});

Deno.test("Node reports dead letters with their reasons", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const letters: DeadLetter[] = [];
  for (const { node } of [one, two]) {
    node.onSystem("deadLetter", (letter) => letters.push(letter));
  }
  one.node.send("bob", "nobody", { a: 1 });
  await pass(world.clock, 100);
  assertEquals(letters.splice(0), [{
    reason: "unhandled",
    name: "nobody",
    from: "ada",
    to: "bob",
    data: { a: 1 },
    message: 'nobody handles "nobody", sent by node "ada"',
    skipped: 0,
  }]);
  await assertRejects(() => one.node.deliver("nowhere", [2]));
  assertEquals(letters.splice(0), [{
    reason: "undelivered",
    name: "nowhere",
    from: "ada",
    to: null,
    data: [2],
    message: 'Cannot deliver "nowhere": no node is known to handle it',
    skipped: 0,
  }]);
  for (let i = 0; i < 1_000; i++) one.node.send("bob", "nobody", i);
  await pass(world.clock, 100);
  assertEquals(letters.length, 100);
  await pass(world.clock, 1_000);
  one.node.send("bob", "nobody");
  await pass(world.clock, 100);
  assertEquals(letters.at(-1)?.skipped, 900);
});

Deno.test("Node reports dead letters whose data it cannot decode", async () => {
  await using world = virtualWorld();
  const codec: Codec = {
    name: "written",
    encode: () => Uint8Array.of(1),
    decode: () => {
      throw new Error("it only writes");
    },
  };
  const { one, two } = await pair(world, {
    contract: contract({ put: { codec }, nobody: { codec } }),
  });
  const letters: unknown[] = [];
  one.node.onSystem("deadLetter", ({ data }) => letters.push(data));
  two.node.on("put", () => {});
  await pass(world.clock, 2_000);
  world.cut("bob");
  const outcomes = Promise.allSettled([
    one.node.deliver("put", 1, { timeout: 1_000 }),
    one.node.deliver("nobody", 1),
  ]);
  const settled = await passFor(world.clock, outcomes);
  assertEquals(settled.map(({ status }) => status), ["rejected", "rejected"]);
  assertEquals(letters, [undefined, undefined]);
});

Deno.test("Callbacks of `deadLetter` can forward the events", async () => {
  await using world = virtualWorld();
  const limits = { outbox: 100_000, highWaterMark: 50_000 };
  const { one, two } = await pair(world, { limits });
  const cyd = world.add("cyd");
  await passFor(world.clock, cyd.node.listen("memory://cyd"));
  await passFor(world.clock, cyd.node.join("memory://ada"));
  const [letters, sentOn]: [unknown[], unknown[]] = [[], []];
  two.node.on("work", () => {});
  cyd.node.on("lost", (data) => sentOn.push(data));
  await pass(world.clock, 2_000);
  one.node.onSystem("deadLetter", ({ name, reason }) => {
    letters.push([name, reason]);
    one.node.send("cyd", "lost", [name, reason]);
  });
  // More events than the queue holds.
  for (let i = 0; i < 20; i++) {
    one.node.send("bob", "work", new Uint8Array(90_000));
  }
  for (let i = 0; i < 5; i++) {
    one.node.send("cyd", "other", i);
    one.node.send("bob", "work", i);
    await pass(world.clock, 1);
  }
  await pass(world.clock, 1_000);
  assert(letters.length > 3);
  assertEquals(sentOn, letters);
  assertEquals(one.fired.filter(({ name }) => name === "error"), []);
});

Deno.test("Scope.drain() ends a behaviour without losing work, and the node stays open", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const done: unknown[] = [];
  /** A member of a group that works on jobs, and records its end. */
  const worker: Behaviour<Scope> = (scope) => {
    scope.on("job", async (number) => {
      await new Promise<void>((resolve) => scope.clock.after(50, resolve));
      done.push(number);
    }, { group: "workers" });
    scope.onStream("talk", () => {});
    scope.defer(() => done.push("ended"));
    return scope;
  };
  two.node.on("other", () => 7);
  const scope = two.node.use("work", worker);
  const mine = one.node.use("work", (own: Scope) => own);
  await pass(world.clock, 2_000);
  for (let number = 0; number < 10; number++) mine.emit("job", number);
  await pass(world.clock, 1);
  const drained = scope.drain();
  assertEquals(scope.drain(), drained);
  mine.emit("job", "on its way"); // before the others know that it has no handler any more
  await pass(world.clock, 10);
  assertEquals((await mine.emit("job", "late")).nodes, 0);
  await assertRejects(
    () => passFor(world.clock, mine.openStream("bob", "talk")),
    StreamError,
    "does not handle",
  );
  assertEquals(await passFor(world.clock, drained), true);
  assertEquals(done, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, "on its way", "ended"]);
  // The node works on, and so does the next behaviour with that name.
  const reply = one.node.request("bob", "other");
  assertEquals(await passFor(world.clock, reply), 7);
  two.node.use("work", worker);
  await pass(world.clock, 100);
  assertEquals((await mine.emit("job", "again")).nodes, 1);
  await passFor(world.clock, mine.openStream("bob", "talk"));
  await pass(world.clock, 100);
  assertEquals(done.at(-1), "again");
});

Deno.test("a behaviour that drains gets its events until its work has ended", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const stored = Promise.withResolvers<void>();
  const rooms = two.node.use("rooms", (scope: Scope) => {
    scope.on("stored", () => stored.resolve());
    scope.draining.addEventListener("abort", () => {
      scope.hold(stored.promise);
    });
    return scope;
  });
  await pass(world.clock, 1_000);
  const drained = rooms.drain({ timeout: 10_000 });
  await pass(world.clock, 5_000);
  await passFor(world.clock, one.node.send("bob", "rooms/stored"));
  await pass(world.clock, 1_000);
  assert(await isSettled(drained));
  assert(await drained);
});

Deno.test("drain() ends within 5 s of its timeout, although cleanups hang", async () => {
  await using world = virtualWorld();
  const { two } = await pair(world);
  const { promise, resolve } = Promise.withResolvers<void>();
  two.node.use("rooms", (scope: Scope) => {
    scope.defer(() => promise, { isFirst: true });
    scope.defer(() => promise);
    scope.signal.addEventListener("abort", () => resolve());
  });
  two.node.use("hangs", (scope: Scope) => {
    scope.defer(() => new Promise(() => {}));
  });
  const drained = two.node.drain({ timeout: 2_000 });
  await pass(world.clock, 7_000);
  assert(await isSettled(drained));
  assertEquals(await drained, false);
  await promise; // so its timers end
});

Deno.test("drain() leaves cleanups 4 s after its timeout, although a handler hangs", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  let isStored = false;
  two.node.use("stock", (scope: Scope) => {
    scope.defer(async () => {
      await new Promise<void>((resolve) => world.clock.after(4_000, resolve));
      isStored = true;
    });
  });
  two.node.on("work", () => new Promise(() => {}));
  one.node.send("bob", "work");
  await pass(world.clock, 100);
  const drained = two.node.drain({ timeout: 2_000 });
  assertEquals(await passFor(world.clock, drained), false);
  assert(isStored);
});
