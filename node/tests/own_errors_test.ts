/** Errors of the program's own code: their log lines and stacks lead to its lines. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertNotEquals,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { CallSites, placeOf } from "../common/call_sites.ts";
import { coordination, memoryRegisters } from "../coordination/mod.ts";
import { KeyedObject, objects } from "../objects/mod.ts";
import { log, map } from "../state/mod.ts";
import type { Stream } from "../streams/stream.ts";
import { memoryStorage } from "../storage/memory.ts";
import { pass, passFor } from "./_support.ts";
import { pair, virtualWorld } from "./_world.ts";

const FILE = "own_errors_test.ts";

Deno.test("Node logs the class and the line of an error that a handler throws", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  one.node.on("sync", () => {
    throw new TypeError("no name");
  });
  one.node.on("async", async () => {
    await null;
    throw new RangeError("no number");
  });
  await pass(world.clock, 1_000);
  two.node.emit("sync");
  two.node.emit("async");
  await pass(world.clock, 100);
  const lines = one.log.of("error");
  assertEquals(lines.length, 2);
  assertMatch(
    lines[0] ?? "",
    /failed on .*: TypeError: no name\n +at .*own_errors_test/,
  );
  assertMatch(
    lines[1] ?? "",
    /failed on .*: RangeError: no number\n +at .*own_errors_test/,
  );
  for (const line of lines) assert(!line.includes("dispatcher"), line);
  const errors = one.fired.filter(({ name }) => name === "error");
  assertEquals(errors.length, 2);
});

Deno.test("The stack of a failed call begins where the program awaits it", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  const calls = {
    send: () => one.node.send("eve", "nobody"),
    openStream: () => one.node.openStream("eve", "nobody"),
    request: () => one.node.request("bob", "nobody"),
    unknown: () => one.node.request("eve", "nobody"),
    deliver: () => one.node.deliver("nobody", 1, { to: "bob", timeout: 500 }),
    ready: () => one.node.ready({ members: 9, timeout: 500 }),
  };
  for (const [name, call] of Object.entries(calls)) {
    const program = async (): Promise<unknown> => await call();
    const error = await assertRejects(() => passFor(world.clock, program()));
    assert(error instanceof Error);
    const [first = ""] = (error.stack ?? "").split("\n")
      .filter((line) => line.trim().startsWith("at "));
    assert(first.includes(FILE), `${name}: ${error.stack}`);
  }
});

Deno.test("a program that sends to a missing node in a loop gets 100 such stacks a second", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const stacks: string[] = [];
  for (let i = 0; i < 300; i++) {
    try {
      await node.send("eve", "news");
    } catch (error) {
      assert(error instanceof Error);
      stacks.push(error.stack ?? "");
    }
  }
  const own = stacks.filter((stack) =>
    /^.*\n +at .*own_errors_test/.test(stack)
  );
  assertEquals([stacks.length, own.length], [300, 100]);
});

Deno.test("the stack of an event of a closed node begins where the program awaits it", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  await passFor(world.clock, node.close());
  const program = async (): Promise<unknown> => await node.emit("news");
  const error = await assertRejects(() => passFor(world.clock, program()));
  assert(error instanceof Error);
  assertMatch(error.stack ?? "", /^ClosedError: .*\n +at .*own_errors_test/);
});

Deno.test("the stack of a failed call has its line if the runtime does not follow promises", async () => {
  await using world = virtualWorld();
  const { node } = (await pair(world)).one;
  // Nothing awaits the promise, so the runtime knows no line.
  const { promise, resolve } = Promise.withResolvers<unknown>();
  node.request("bob", "nobody").catch(resolve);
  const error = await passFor(world.clock, promise);
  assert(error instanceof Error);
  assertMatch(error.stack ?? "", /^RequestError: .*\n +at .*own_errors_test/);
});

Deno.test("the stack of a call that throws begins at the line of the program", async () => {
  await using world = virtualWorld();
  const { node } = (await pair(world)).one;
  const data = { done: () => {} };
  const calls = {
    emit: () => node.emit("job", data),
    send: () => node.send("bob", "job", data),
    request: () => node.request("bob", "job", data),
    deliver: () => node.deliver("job", data, { to: "bob" }),
  };
  for (const [name, call] of Object.entries(calls)) {
    const { message, stack = "" } = assertThrows(call, TypeError);
    assertMatch(message, /a function/);
    const [first = ""] = stack.split("\n")
      .filter((line) => line.trim().startsWith("at "));
    assert(first.includes(FILE), `${name}: ${stack}`);
  }
});

Deno.test("an error in the class of an object leads to its line, and to that of the call", async () => {
  class Room extends KeyedObject {
    size(name: string | null): number {
      return (name as string).length;
    }
  }
  await using world = virtualWorld();
  const { node, log } = world.add("ada");
  const registers = memoryRegisters();
  const storage = memoryStorage();
  const rooms = node.use("rooms", objects(Room, { registers, storage }));
  const program = async () => await rooms.get("lobby").size(null);
  const error = await assertRejects(() => passFor(world.clock, program()));
  assert(error instanceof Error);
  assertMatch(error.stack ?? "", /^.*\n +at .*own_errors_test/);
  const [line = ""] = log.of("warn");
  assertMatch(
    line,
    /size\(\) of Room "lobby" failed: TypeError.*\n +at .*own_errors_test/,
  );
  assert(!line.includes("objects/owner/"), line);
});

Deno.test("the line of an error that a program may expect is among the details of the log", async () => {
  class Sale extends KeyedObject {
    buy(): void {
      throw new RangeError("no ticket is left");
    }
  }
  await using world = virtualWorld();
  const { node, log } = world.add("ada");
  const registers = memoryRegisters();
  const storage = memoryStorage();
  const sales = node.use("sales", objects(Sale, { registers, storage }));
  await assertRejects(() => passFor(world.clock, sales.get("a").buy()));
  assertEquals(log.of("warn"), []);
  assertMatch(
    log.of("debug").find((line) => line.includes("buy() of Sale")) ?? "",
    /failed: RangeError: no ticket is left\n +at .*own_errors_test/,
  );
});

Deno.test("the error of a method that changes a value of its store in place says what to do", async () => {
  class Cart extends KeyedObject {
    add(article: string): void {
      this.store.set("list", []);
      this.store.get<string[]>("list")?.push(article);
    }
  }
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const registers = memoryRegisters();
  const carts = node.use(
    "carts",
    objects(Cart, { registers, storage: memoryStorage() }),
  );
  await assertRejects(
    () => passFor(world.clock, carts.get("ada").add("tea")),
    Error,
    "from this.store, it is frozen: change a copy of it, and set that",
  );
});

Deno.test("a promise in a text is a warning, once for each line", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("price", () => 3);
  for (let i = 0; i < 3; i++) {
    const price = one.node.request("bob", "price");
    assertEquals(JSON.stringify({ price }), '{"price":{}}');
  }
  assertEquals(`${one.node.request("bob", "price")}`, "[object Promise]");
  const [first = "", second = "", ...others] = one.log.of("warn");
  assertMatch(first, /is in JSON, which gives {} \(see .*own_errors_test/);
  assertMatch(second, /is in a text, .*Promise\] \(see .*own_errors_test/);
  assertEquals(others, []);
});

Deno.test("an awaited promise in JSON is no warning", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("price", () => 3);
  const price = one.node.request("bob", "price");
  assertEquals(await passFor(world.clock, price), 3);
  assertEquals(JSON.stringify({ price }), '{"price":{}}');
  assertEquals(one.log.of("warn"), []);
});

Deno.test("data of a stream that nobody awaits, and that does not arrive, is one warning", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const warnings = async (work: () => unknown): Promise<readonly string[]> => {
    const before = one.log.of("warn").length;
    await work();
    await pass(world.clock, 100);
    return one.log.of("warn").slice(before);
  };
  const taken: Stream[] = [];
  two.node.onStream("file", (stream) => {
    taken.push(stream);
    return stream.closed;
  });
  const open = (): Promise<Stream> =>
    passFor(world.clock, one.node.openStream("bob", "file"));
  const stream = await open();
  const wrong = await warnings(() => void stream.send(() => {}));
  assertEquals(wrong.length, 1);
  assertMatch(wrong.join(), /a function is not data.*see .*own_errors_test/);
  const part = new Uint8Array(500_000);
  const full = await warnings(() => {
    for (let i = 0; i < 40; i++) stream.send(part);
    stream.close();
  });
  assertEquals(full.length, 1);
  assertMatch(full.join(), /: await send\(\) .*see .*own_errors_test/);
  // The other end has what it needs, or the program waits for an answer.
  const [enough, asking, lost] = [await open(), await open(), await open()];
  const noise = await warnings(async () => {
    for (let i = 0; i < 10; i++) enough.send(part);
    await pass(world.clock, 100);
    taken.at(-3)?.abort("it has enough");
    const answer = asking.receive().catch(() => "none");
    asking.close();
    taken.at(-2)?.abort();
    assertEquals(await passFor(world.clock, answer), "none");
  });
  assertEquals(noise, []);
  const gone = await warnings(async () => {
    for (let i = 0; i < 10; i++) lost.send(part);
    await passFor(world.clock, two.node.close());
  });
  assertMatch(gone.join(), /"file" with node "bob" failed: .* was not awaited/);
});

Deno.test("a sync() that fails and is not awaited is a warning", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const stock = one.node.use("stock", map());
  two.node.use("stock", map());
  await pass(world.clock, 1_000);
  world.cut("bob");
  stock.sync({ timeout: 100 });
  await pass(world.clock, 20_000);
  assertMatch(
    one.log.of("warn").join("\n"),
    /Cannot sync "stock".* was not awaited: see .*own_err/,
  );
});

Deno.test("a map warns of a short ttl only if it is the first", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  const codes = one.node.use("codes", map());
  codes.set("ada", 1, { ttl: 60_000 });
  codes.set("ada", 2, { ttl: 60 }); // what is left of the minute
  codes.touch("ada", { ttl: 60 });
  const stock = one.node.use("stock", map());
  stock.set("tea", 1, { ttl: 60 });
  const warnings = one.log.of("warn").filter((line) => line.includes("60_000"));
  assertEquals(warnings.length, 1, warnings.join("\n"));
  assertMatch(warnings[0] ?? "", /"tea" is deleted after 60 ms/);
});

Deno.test("a lock that is awaited late leads to a warning that says so", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  const registers = memoryRegisters();
  const agreed = one.node.use("agreed", coordination({ registers }));
  const lock = agreed.tryLock("report");
  await pass(world.clock, 3_000);
  await lock;
  const warnings = one.log.of("warn").join("\n");
  assertMatch(warnings, /was not awaited within 1 s: .*own_errors_test/);
});

Deno.test("a lock that is awaited after other work leads to no warning", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  const registers = memoryRegisters();
  const agreed = one.node.use("agreed", coordination({ registers }));
  const held = await passFor(world.clock, agreed.lock("report"));
  const lock = agreed.lock("report");
  await pass(world.clock, 5_000);
  await held.release();
  await pass(world.clock, 500);
  await passFor(world.clock, lock);
  const brief = agreed.lock("other");
  await pass(world.clock, 1_500);
  await brief;
  await pass(world.clock, 3_000);
  assertEquals(one.log.of("warn"), []);
});

Deno.test("a call without await leads to a warning also after many with it", async () => {
  await using world = virtualWorld();
  const { one } = await pair(world);
  const registers = memoryRegisters();
  const agreed = one.node.use("agreed", coordination({ registers }));
  for (let i = 0; i < 20; i++) {
    await passFor(world.clock, agreed.tryLock(`report ${i}`));
  }
  const warnings = (): string => one.log.of("warn").join("\n");
  assertEquals(warnings().includes("was not awaited"), false, warnings());
  for (let i = 0; i < 20; i++) {
    agreed.tryLock("login");
    await pass(world.clock, 1_000);
  }
  assertMatch(warnings(), /was not awaited within 1 s: .*own_errors_test/);
});

Deno.test("Node logs and counts calls that fail and are not awaited", async () => {
  class Room extends KeyedObject {
    say(_line: string): void {
      throw new Error("say nothing");
    }
  }
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const options = { replicas: 5 };
  two.node.use("stock", map<number>(options));
  two.node.use("audit", log<string>(options));
  const stock = one.node.use("stock", map<number>(options));
  const audit = one.node.use("audit", log<string>(options));
  const registers = memoryRegisters();
  const rooms = one.node.use(
    "rooms",
    objects(Room, { registers, storage: memoryStorage() }),
  );
  await pass(world.clock, 1_000);
  const before = one.node.counters.rejections;
  const durably = { durability: "quorum", timeout: 500 } as const;
  one.node.request("bob", "price");
  one.node.deliver("job", 1, { timeout: 500 });
  stock.set("tea", 4, durably);
  audit.append("opened", durably);
  rooms.get("lobby").say("");
  one.node.send("eve", "hello");
  // These are handled, so there is no warning.
  one.node.request("bob", "handled").catch(() => {});
  await assertRejects(() =>
    passFor(world.clock, one.node.request("bob", "awaited"))
  );
  await pass(world.clock, 2_000);
  const warnings = one.log.of("warn").filter((line) =>
    line.includes("not awaited")
  );
  const names = ["price", "job", "tea", "the log", "say nothing", "eve"];
  assertEquals(warnings.length, names.length, warnings.join("\n"));
  // Each leads to its line.
  const lines = names.map((name) => {
    const warning = warnings.find((line) => line.includes(name)) ?? "";
    return Number(/own_errors_test\..*?:(\d+):\d+\)$/.exec(warning)?.[1]);
  });
  const first = Math.min(...lines);
  assertEquals(lines.map((line) => line - first), [0, 1, 2, 3, 4, 5]);
  assertEquals(one.node.counters.rejections - before, 8);
});

Deno.test("Node looks up the lines of the first calls with a name", () => {
  const sites = new CallSites();
  const call = (name: string): string | null => sites.lineOf(name, call);
  const lines = Array.from({ length: 20 }, () => call("price"));
  assertMatch(lines[0] ?? "", /own_errors_test.ts:\d+:\d+$/);
  assertEquals(lines.at(-1), null);
  assertNotEquals(call("stock"), null);
  // A call has failed without a known line.
  sites.renew(0);
  assertNotEquals(call("price"), null);
});

Deno.test("Node warns once of events that it emits while it joins", async () => {
  await using world = virtualWorld();
  const { node, log } = world.add("ada");
  const { node: bob } = world.add("bob");
  await bob.listen("memory://bob");
  await node.emit("alone");
  assertEquals(log.of("warn"), []);
  await pass(world.clock, 5_000);
  const joined = node.join("memory://bob");
  await node.emit("early");
  await node.emit("earlier");
  await passFor(world.clock, joined);
  const [warning = "", ...more] = log.of("warn");
  assertMatch(
    warning,
    /"early" was sent to no node, as join\(\) has not finished: .* \(see .*own_errors_test/,
  );
  assertEquals(more, []);
});

Deno.test("Node warns of an event that it emits just before it joins", async () => {
  await using world = virtualWorld();
  const { node, log } = world.add("ada");
  const { node: bob } = world.add("bob");
  await bob.listen("memory://bob");
  await node.emit("news");
  await passFor(world.clock, node.join("memory://bob"));
  const [warning = "", ...more] = log.of("warn");
  assertMatch(warning, /"news" was sent to no node, as join\(\) has not/);
  assertEquals(more, []);
});

Deno.test("placeOf returns the whole path of a file in a package with a scope", () => {
  const place = "file:///app/node_modules/@devts/devts/mod.js:27:41";
  for (const frame of [`at line (${place})`, `at ${place}`, `line@${place}`]) {
    assertEquals(placeOf(frame), place);
  }
});

Deno.test("errors inside the work of a call keep the line where the program has made them", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const registers = memoryRegisters();
  const agreed = node.use("agreed", coordination({ registers }));
  class RequestError extends Error { // as of a database
    override name = "RequestError";
  }
  const works = {
    async query(): Promise<void> {
      await null;
      throw new RequestError("no such table");
    },
    async inner(): Promise<void> {
      await node.request("eve", "price");
    },
  };
  for (const [name, work] of Object.entries(works)) {
    const program = async () => await agreed.once(name, work);
    const error = await assertRejects(() => passFor(world.clock, program()));
    assert(error instanceof Error);
    assertMatch(error.stack ?? "", new RegExp(`^.*\n +at .*${name}.*own_err`));
  }
});

Deno.test("errors whose stacks cannot be changed or read arrive unchanged", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  const registers = memoryRegisters();
  const agreed = node.use("agreed", coordination({ registers }));
  class RequestError extends Error {
    override name = "RequestError";
  }
  const withoutStack = new Error("Cannot pay");
  Reflect.set(withoutStack, "stack", null);
  for (const thrown of [Object.freeze(new RequestError()), withoutStack]) {
    const job = agreed.once(thrown.message, () => {
      throw thrown;
    });
    assertEquals(await assertRejects(() => passFor(world.clock, job)), thrown);
  }
});

Deno.test("calls work in a program that replaces the stacks of errors", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("sum", () => 3);
  const { prepareStackTrace } = Error;
  Error.prepareStackTrace = (_, frames) => frames;
  try {
    const reply = one.node.request("bob", "sum");
    assertEquals(await passFor(world.clock, reply), 3);
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
  }
});

Deno.test("calls work in a program that freezes the classes of the language", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  two.node.on("sum", () => 3);
  const limit = { value: Error.stackTraceLimit, configurable: true };
  Object.defineProperty(Error, "stackTraceLimit", {
    ...limit,
    writable: false,
  });
  try {
    const reply = one.node.request("bob", "sum");
    assertEquals(await passFor(world.clock, reply), 3);
  } finally {
    Object.defineProperty(Error, "stackTraceLimit", {
      ...limit,
      writable: true,
    });
  }
});
