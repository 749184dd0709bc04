import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import type { Behaviour, Scope } from "./scope.ts";
import { ClosedError } from "../errors.ts";
import { Node } from "../node.ts";
import { pass, passFor } from "../tests/_support.ts";
import { pair, virtualWorld } from "../tests/_world.ts";

interface Tally {
  add(count: number): void;
  total(): Promise<number[]>;
  close(): Promise<void>;
}

interface Events {
  added(count: number): void;
  total(): number;
}

/** Adds up the counts of all behaviours with the same name in the cluster. */
const tally: Behaviour<Tally, Events> = (scope) => {
  let total = 0;
  scope.on("added", (count) => {
    total += count;
  });
  scope.on("total", () => total);
  return {
    add(count): void {
      total += count;
      scope.emit("added", count);
    },
    async total(): Promise<number[]> {
      const ids = [scope.id, ...scope.members.keys()];
      return await Promise.all(ids.map((id) => scope.request(id, "total")));
    },
    close: () => scope.close(),
  };
};

Deno.test("Node.use() separates behaviours with different names", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const red = one.node.use("red", tally);
  const blue = one.node.use("blue", tally);
  two.node.use("red", tally);
  two.node.use("blue", tally);
  await pass(world.clock, 0);
  red.add(1);
  blue.add(10);
  await pass(world.clock, 100);
  assertEquals(await passFor(world.clock, red.total()), [1, 1]);
  assertEquals(await passFor(world.clock, blue.total()), [10, 10]);
});

Deno.test("Node.use() separates the events of a behaviour from those of the node", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const received: unknown[] = [];
  two.node.on("added", (data) => received.push(data));
  one.node.use("red", tally).add(1);
  await pass(world.clock, 100);
  assertEquals(received, []);
});

Deno.test("Scope.use() creates a behaviour that ends with the outer one", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const ended: string[] = [];
  const inner: Behaviour<Scope> = (scope) => {
    scope.defer(() => ended.push(scope.name));
    return scope;
  };
  const outer: Behaviour<Scope> = (scope) => {
    scope.defer(() => ended.push(scope.name));
    return scope.use("inner", inner);
  };
  const scope = one.node.use("outer", outer);
  const received: unknown[] = [];
  two.node.on("outer/inner/hello", (data) => received.push(data));
  await pass(world.clock, 0);
  scope.emit("hello", 1);
  await pass(world.clock, 100);
  assertEquals(received, [1]);
  await passFor(world.clock, one.node.close());
  assertEquals(ended, ["outer/inner", "outer"]);
});

Deno.test("Scope.close() removes the handlers and frees the name", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const first = one.node.use("red", tally);
  await first.close();
  await first.close();
  const failed = passFor(world.clock, two.node.request("ada", "red/total"));
  await assertRejects(() => failed, Error, "red/total");
  one.node.use("red", tally).add(5);
  const total = two.node.request("ada", "red/total");
  assertEquals(await passFor(world.clock, total), 5);
});

Deno.test("Node.use() rejects a name that is in use or malformed", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  node.use("red", tally);
  assertThrows(
    () => node.use("red", tally),
    TypeError,
    'Cannot use "red": a behaviour with this name exists',
  );
  for (const name of ["", "a/b", "x".repeat(65)]) {
    assertThrows(() => node.use(name, tally), TypeError, "1 to 64 characters");
  }
});

Deno.test("Node.use() ends a behaviour that throws", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  let ended = 0;
  function broken(scope: Scope): never {
    scope.on("event", () => {});
    scope.defer(() => ended++);
    throw new Error("no luck");
  }
  assertThrows(() => node.use("red", broken), Error, "no luck");
  await pass(world.clock, 0);
  assertEquals(ended, 1);
  node.use("red", tally);
});

Deno.test("Node.close() lets cleanups send events, and waits for them", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const received: unknown[] = [];
  two.node.on("late/bye", (data) => received.push(data));
  await pass(world.clock, 0);
  let cleaned = false;
  one.node.use("late", (scope) => {
    scope.defer(async () => {
      scope.emit("bye", "ada");
      assert(scope.signal.aborted);
      await new Promise<void>((resolve) => world.clock.after(2_000, resolve));
      cleaned = true;
    });
  });
  await passFor(world.clock, one.node.close());
  assert(cleaned);
  assertEquals(received, ["ada"]);
  assertThrows(() => one.node.use("red", tally), ClosedError, "closed");
});

Deno.test("Node.close() lets cleanups that need other nodes send requests, for 2 s", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("late/bye", (count) => Number(count) + 1);
  await pass(world.clock, 0);
  let count = 0;
  one.node.use("late", (scope) =>
    scope.defer(async () => {
      while (two.node.members.has("ada")) {
        count = Number(await scope.request("bob", "bye", count));
        await new Promise<void>((resolve) => world.clock.after(10, resolve));
      }
    }, { needsNodes: true }));
  const start = world.clock.now();
  const closing = one.node.close();
  assert(closing === one.node.close());
  await pass(world.clock, 1_990);
  assert(count > 10 && two.node.members.has("ada"));
  await passFor(world.clock, closing);
  assert(world.clock.now() - start < 2_100);
  assert(!two.node.members.has("ada"));
});

Deno.test("Node.close() takes at most 5 s even if cleanups hang or fail", async () => {
  await using world = virtualWorld();
  const { node, fired } = world.add("ada");
  for (const needsNodes of [false, true]) {
    node.use(
      `stuck ${needsNodes}`,
      (scope) => scope.defer(() => new Promise(() => {}), { needsNodes }),
    );
  }
  node.use("broken", (scope) => {
    scope.defer(() => {
      throw new Error("no luck");
    });
  });
  node.use("closing", (scope) => scope.defer(() => void node.close()));
  const start = world.clock.now();
  await passFor(world.clock, node.close());
  assert(world.clock.now() - start <= 5_000);
  const [fault] = fired.flatMap((one) =>
    one.name === "error" ? [one.event] : []
  );
  assertEquals(fault?.where, "behaviour");
  assertStringIncludes(fault?.message ?? "", "no luck");
});

Deno.test("Scope.fault() adds the reason to a message without it", async () => {
  await using world = virtualWorld();
  const { node, fired } = world.add("ada");
  node.use("cart", (scope) => {
    scope.fault(new Error("no luck"), "cannot pay");
    scope.fault(new Error("no luck"), "cannot pay: no luck");
  });
  const faults = fired.flatMap((one) =>
    one.name === "error" ? [one.event] : []
  );
  const message = '"cart": cannot pay: no luck';
  assertEquals(faults.map((fault) => fault.message), [message, message]);
});

Deno.test("Node.use() works in a class that extends Node", async () => {
  await using world = virtualWorld();
  class Counting extends Node {
    readonly tally: Tally = this.use("tally", tally);
  }
  const node = new Counting(world.parts("ada"));
  node.tally.add(3);
  assertEquals(await passFor(world.clock, node.tally.total()), [3]);
  await passFor(world.clock, node.close());
});

Deno.test("Node.use() checks the events of a behaviour at compile time", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  node.use("typed", (scope: Scope<Events>) => {
    // @ts-expect-error: the data is a number
    assertThrows(() => scope.emit("added", Symbol("none")), TypeError);
    // @ts-expect-error: there is no such event
    scope.on("removed", () => {});
  });
});

Deno.test("Scope.defer() runs cleanups that are first while all behaviours still work", async () => {
  await using world = virtualWorld();
  const { one: { node } } = await pair(world);
  const order: string[] = [];
  const inner: Scope[] = [];
  node.use("older", (scope: Scope) => {
    scope.defer(() => order.push("older ends"));
  });
  node.use("outer", (scope: Scope) => {
    inner.push(scope.use("inner", (inner: Scope) => {
      inner.defer(() => order.push("inner ends"));
      return inner;
    }));
    scope.defer(() => order.push("outer ends"));
    scope.defer(async () => {
      await Promise.resolve();
      order.push(inner[0]?.signal.aborted ? "late" : "first");
    }, { isFirst: true });
  });
  await passFor(world.clock, node.close());
  assertEquals(order[0], "first");
  assertEquals(order.length, 4);
});

Deno.test("Scope.draining aborts when the behaviour or its node begins to drain, or ends", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  /** A behaviour with another one inside, and work that a drain need not wait for. */
  const transfer: Behaviour<{ outer: Scope; inner: Scope }> = (outer) => {
    outer.on("endless", () =>
      new Promise<void>((resolve) => {
        outer.draining.addEventListener("abort", () => resolve());
      }));
    return { outer, inner: outer.use("part", (scope) => scope) };
  };
  const drained = two.node.use("drained", transfer);
  const closed = two.node.use("closed", transfer);
  const open = two.node.use("open", transfer);
  await pass(world.clock, 1_000);
  const isDraining = ({ outer, inner }: typeof open) => [
    outer.draining.aborted,
    inner.draining.aborted,
  ];
  const endings: [typeof open, () => Promise<unknown>][] = [
    [drained, () => drained.outer.drain()],
    [closed, () => closed.outer.close()],
    [open, () => two.node.drain()],
  ];
  for (const [state, end] of endings) {
    assertEquals(isDraining(state), [false, false]);
    const done = one.node.emit(`${state.outer.name}/endless`);
    await passFor(world.clock, done);
    await pass(world.clock, 10);
    const start = world.clock.now();
    const ended = end();
    assertEquals(isDraining(state), [true, true]);
    await passFor(world.clock, ended);
    assert(world.clock.now() - start < 1_000);
  }
});
