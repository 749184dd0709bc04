import { assert, assertEquals, assertThrows } from "@std/assert";
import type { Codec } from "@devts/protocol";
import { json } from "@devts/protocol/json";
import { msgpackr } from "@devts/protocol/msgpackr";
import { VirtualClock } from "@devts/routing/testing";
import {
  BatchWriter,
  DIRECT_EVENT,
  ERROR_REPLY,
  EVENT,
  REPLY,
  REQUEST,
} from "../wire/batch.ts";
import { readAck } from "../wire/delivery_messages.ts";
import { ContractValidator } from "../contracts/validator.ts";
import { EXTRA_CODEC, writeExtras } from "../wire/extras.ts";
import { Handlers } from "./handlers.ts";
import { Dispatcher } from "./dispatcher.ts";
import { noLimitHits } from "../limits.ts";
import { Deduplicator } from "../deliveries/deduplicator.ts";
import type { Handler } from "../types.ts";
import { isSettled, pass, turn } from "../tests/_support.ts";

/** A call of the dispatcher's owner. */
type Call = readonly unknown[];

interface Setup {
  readonly codec?: Codec;
  readonly running?: number;
  /** Returns the number of replies that the node awaits from a peer. */
  readonly waiting?: () => number;
}

function setUp(
  { codec = msgpackr(), running = 3, waiting = () => 0 }: Setup = {},
) {
  const clock = new VirtualClock();
  const handlers = new Handlers();
  const calls: Call[] = [];
  const abort = new AbortController();
  const dispatcher = new Dispatcher({
    reports: {
      unhandled: (name, from) => calls.push(["unhandled", name, from]),
      handlerFailed: (name, from, error) =>
        calls.push(["failed", name, from, String(error)]),
      handlerStuck: (...args) => calls.push(["stuck", ...args]),
      invalid: (...args) => calls.push(["invalid", ...args]),
    },
    replies: {
      reply: (...args) => calls.push(["reply", ...args]),
      refuse: (to, request, reason, text) =>
        calls.push(["refuse", to, request, reason, text]),
      replied: (...args) => calls.push(["replied", ...args]),
      failed: (from, request, bytes) =>
        calls.push(["failure", from, request, [...bytes]]),
      invalid: (...args) => calls.push(["invalidReply", ...args]),
    },
    deliveries: { take: (...args) => calls.push(["ack", ...args]) },
    id: "self",
    codec,
    handlers,
    observers: new Handlers(),
    deduplicator: new Deduplicator({
      limit: 2,
      limitHits: noLimitHits(),
      counts: { duplicates: 0 },
      send: (to, run, ack) => calls.push(["owed", to, run, readAck(ack)]),
    }),
    validator: new ContractValidator(null, codec),
    clock,
    signal: abort.signal,
    running,
    waiting,
    limitHits: noLimitHits(),
  });
  const names = new Map<string, Uint8Array>();
  const nameOf = (name: string): Uint8Array => {
    const known = names.get(name) ?? new TextEncoder().encode(name);
    names.set(name, known);
    return known;
  };
  return {
    clock,
    calls,
    dispatcher,
    signal: abort.signal,
    on: (name: string, handler: Handler) => handlers.add(name, handler),
    /** Handles a batch of events from a node. */
    take(from: string, ...events: readonly (readonly [string, unknown])[]) {
      const writer = new BatchWriter(codec, 0);
      for (const [name, data] of events) {
        writer.add(DIRECT_EVENT, nameOf(name), 0, data);
      }
      dispatcher.take(from, writer.take().payload);
    },
    /** Handles a request from a node. */
    ask(from: string, name: string, id: number, data: unknown) {
      const writer = new BatchWriter(codec, 0);
      writer.add(REQUEST, nameOf(name), id, data);
      dispatcher.take(from, writer.take().payload);
    },
  };
}

Deno.test("Dispatcher calls handlers in the order of registration", () => {
  const { on, take, calls, signal } = setUp();
  const seen: unknown[] = [];
  on("x", (data, context) => {
    seen.push(["first", data, context.from]);
    assert(context.signal === signal);
  });
  on("x", (data) => seen.push(["second", data]));
  take("ada", ["x", 1], ["x", undefined], ["x", { a: [1] }]);
  assertEquals(seen, [
    ["first", 1, "ada"],
    ["second", 1],
    ["first", undefined, "ada"],
    ["second", undefined],
    ["first", { a: [1] }, "ada"],
    ["second", { a: [1] }],
  ]);
  assertEquals(calls, []);
});

Deno.test("Dispatcher continues after handlers that throw, reject or never end", async () => {
  const { on, take, calls, dispatcher } = setUp();
  const seen: unknown[] = [];
  on("x", () => {
    throw new Error("thrown");
  });
  on("x", () => Promise.reject(new Error("rejected")));
  on("x", () => new Promise(() => {}));
  on("x", (data) => seen.push(data));
  on("y", () => {
    throw "no error at all";
  });
  take("ada", ["x", 1], ["y", 2], ["x", 3]);
  assertEquals(seen, [1, 3]);
  await turn();
  assertEquals(calls, [
    ["failed", "x", "ada", "Error: thrown"],
    ["failed", "x", "ada", "Error: rejected"],
    ["failed", "y", "ada", "no error at all"],
    ["failed", "x", "ada", "Error: thrown"],
    ["failed", "x", "ada", "Error: rejected"],
  ]);
  dispatcher.close();
});

Deno.test("Dispatcher replies with the result of the first handler", async () => {
  const { on, ask, calls, dispatcher } = setUp();
  on("sync", (data) => [data, "first"]);
  on("sync", () => "second");
  on("async", (data) => Promise.resolve(data));
  on("async", () => {
    throw new Error("only reported");
  });
  ask("ada", "sync", 7, "a");
  ask("bob", "async", 8, "b");
  ask("bob", "nothing", 9, "c");
  on("void", () => {});
  ask("bob", "void", 10, undefined);
  await turn();
  assertEquals(calls, [
    ["reply", "ada", 7, ["a", "first"], "sync"],
    ["unhandled", "nothing", "bob"],
    ["refuse", "bob", 9, "unhandled", ""],
    ["reply", "bob", 10, undefined, "void"],
    ["reply", "bob", 8, "b", "async"],
    ["failed", "async", "bob", "Error: only reported"],
  ]);
  dispatcher.close();
});

Deno.test("Dispatcher replies with the error of a failed handler", async () => {
  const { on, ask, calls, dispatcher } = setUp();
  on("throws", () => {
    throw new RangeError("out of range");
  });
  on("rejects", () => Promise.reject("a text"));
  ask("ada", "throws", 1, null);
  ask("ada", "rejects", 2, null);
  await turn();
  assertEquals(calls, [
    ["failed", "throws", "ada", "RangeError: out of range"],
    ["refuse", "ada", 1, "handler", "out of range"],
    ["failed", "rejects", "ada", "a text"],
    ["refuse", "ada", 2, "handler", "a text"],
  ]);
  dispatcher.close();
});

Deno.test("Dispatcher counts unhandled events and continues", () => {
  const { on, take, calls, dispatcher } = setUp();
  const seen: unknown[] = [];
  on("known", (data) => seen.push(data));
  take("ada", ["unknown", 1], ["known", 2], ["unknown", 3]);
  assertEquals(seen, [2]);
  assertEquals(calls, [
    ["unhandled", "unknown", "ada"],
    ["unhandled", "unknown", "ada"],
  ]);
  assertEquals(dispatcher.received, 3);
});

Deno.test("Dispatcher reports a handler that has not ended after 30 s once, and stops waiting for it", async () => {
  const { on, take, calls, dispatcher, clock } = setUp({ running: 1 });
  on("forever", () => new Promise(() => {}));
  take("ada", ["forever", 1]);
  const room = dispatcher.room("ada");
  assert(room);
  await pass(clock, 29_999);
  assertEquals(calls, []);
  assert(!await isSettled(room));
  await pass(clock, 1);
  assertEquals(calls, [["stuck", "forever", "ada"]]);
  assert(await isSettled(room));
  assertEquals(dispatcher.room("ada"), undefined);
  await pass(clock, 60_000);
  assertEquals(calls.length, 1);
  assertEquals(clock.pending, 0);
});

Deno.test("Dispatcher measures the time of each handler from its own start", async () => {
  const { on, take, calls, dispatcher, clock } = setUp();
  on("forever", () => new Promise(() => {}));
  take("ada", ["forever", 1]);
  await pass(clock, 20_000);
  take("bob", ["forever", 1]);
  await pass(clock, 10_000);
  assertEquals(calls, [["stuck", "forever", "ada"]]);
  await pass(clock, 30_000);
  assertEquals(calls, [
    ["stuck", "forever", "ada"],
    ["stuck", "forever", "bob"],
  ]);
  dispatcher.close();
  assertEquals(clock.pending, 0);
});

Deno.test("Dispatcher still replies if a stuck handler ends", async () => {
  const { on, ask, calls, clock } = setUp({ running: 1 });
  const { promise, resolve } = Promise.withResolvers<string>();
  on("slow", () => promise);
  ask("ada", "slow", 1, null);
  await pass(clock, 30_000);
  resolve("at last");
  await turn();
  assertEquals(calls, [
    ["stuck", "slow", "ada"],
    ["reply", "ada", 1, "at last", "slow"],
  ]);
});

Deno.test("Dispatcher.room() pauses a peer while the maximum number of its handlers run", async () => {
  const { on, take, dispatcher } = setUp({ running: 2 });
  const ends: (() => void)[] = [];
  on("x", () => new Promise<void>((resolve) => ends.push(resolve)));
  take("ada", ["x", 1]);
  assertEquals(dispatcher.room("ada"), undefined);
  take("ada", ["x", 2], ["x", 3]);
  take("bob", ["x", 1]);
  assertEquals(dispatcher.room("bob"), undefined);
  const room = dispatcher.room("ada");
  assert(room);
  ends[0]?.();
  assert(!await isSettled(room), "two of three still run");
  ends[1]?.();
  assert(await isSettled(room));
  assertEquals(dispatcher.room("ada"), undefined);
  dispatcher.close();
});

Deno.test("Dispatcher.close() resumes paused peers and leaves no timer", async () => {
  const { on, take, dispatcher, clock, calls } = setUp({ running: 1 });
  const { promise, reject } = Promise.withResolvers<void>();
  on("x", () => promise);
  take("ada", ["x", 1]);
  const room = dispatcher.room("ada");
  assert(room);
  dispatcher.close();
  assert(await isSettled(room));
  assertEquals(clock.pending, 0);
  reject(new Error("afterwards"));
  await turn();
  assertEquals(calls, [["failed", "x", "ada", "Error: afterwards"]]);
});

Deno.test("Dispatcher treats a result whose `then` throws as a failed handler", async () => {
  const { on, take, ask, calls, dispatcher } = setUp();
  const seen: unknown[] = [];
  on("getter", () => ({
    get then(): never {
      throw new Error("in the getter");
    },
  }));
  on("method", () => ({
    then(): never {
      throw new Error("in the method");
    },
  }));
  on("after", (data) => seen.push(data));
  take("ada", ["getter", 1], ["method", 1], ["after", 2]);
  assertEquals(seen, [2]);
  ask("ada", "getter", 5, null);
  ask("ada", "method", 6, null);
  await turn();
  const log = calls.map((call) => call.join(" ")).sort();
  assertEquals(log, [
    "failed getter ada Error: in the getter",
    "failed getter ada Error: in the getter",
    "failed method ada Error: in the method",
    "failed method ada Error: in the method",
    "refuse ada 5 handler in the getter",
    "refuse ada 6 handler in the method",
  ]);
  dispatcher.close();
});

Deno.test("Dispatcher uses only the first result of a thenable, and resolves nested ones", async () => {
  const { on, ask, calls, dispatcher } = setUp();
  on("twice", () => ({
    then(resolve: (value: unknown) => void, reject: (e: unknown) => void) {
      resolve("first");
      reject(new Error("second"));
      resolve("third");
    },
  }));
  on("nested", () => ({
    then: (resolve: (value: unknown) => void) =>
      resolve({
        then: (inner: (value: unknown) => void) => inner("deep"),
      }),
  }));
  ask("ada", "twice", 1, null);
  ask("ada", "nested", 2, null);
  await turn();
  assertEquals(calls, [
    ["reply", "ada", 1, "first", "twice"],
    ["reply", "ada", 2, "deep", "nested"],
  ]);
  dispatcher.close();
});

Deno.test("Dispatcher stops calling a disposed handler, even within a batch", () => {
  const { on, take, calls } = setUp();
  const seen: unknown[] = [];
  const registered = on("x", (data) => {
    seen.push(data);
    registered[Symbol.dispose]();
    registered[Symbol.dispose]();
  });
  take("ada", ["x", 1], ["x", 2]);
  assertEquals(seen, [1]);
  assertEquals(calls, [["unhandled", "x", "ada"]]);
});

Deno.test("Dispatcher removes only one of two equal handlers", () => {
  const { on, take } = setUp();
  let calls = 0;
  const handler = () => {
    calls++;
  };
  const first = on("x", handler);
  on("x", handler);
  first[Symbol.dispose]();
  first[Symbol.dispose]();
  take("ada", ["x", 1]);
  assertEquals(calls, 1);
});

Deno.test("Dispatcher calls a handler that an earlier event of the batch registered", () => {
  const { on, take } = setUp();
  const seen: unknown[] = [];
  on("start", () => {
    on("go", (data) => seen.push(data));
  });
  take("ada", ["go", 1], ["start", null], ["go", 2]);
  assertEquals(seen, [2]);
});

Deno.test("Dispatcher calls a handler that replaced another one within the batch", () => {
  const { on, take } = setUp();
  const seen: unknown[] = [];
  const first = on("step", (data) => {
    seen.push(["first", data]);
    first[Symbol.dispose]();
    on("step", (later) => seen.push(["second", later]));
  });
  take("ada", ["step", 1], ["step", 2]);
  assertEquals(seen, [["first", 1], ["second", 2]]);
});

Deno.test("Dispatcher passes on replies and error replies", () => {
  const { dispatcher, calls } = setUp();
  const writer = new BatchWriter(msgpackr(), 0);
  writer.add(REPLY, null, 1, { ok: true });
  writer.add(REPLY, null, 2, undefined);
  writer.addBytes(ERROR_REPLY, null, 3, Uint8Array.of(2, 0x61));
  writer.add(ERROR_REPLY, null, 4, undefined);
  dispatcher.take("ada", writer.take().payload);
  assertEquals(calls, [
    ["replied", "ada", 1, { ok: true }],
    ["replied", "ada", 2, undefined],
    ["failure", "ada", 3, [2, 0x61]],
    ["failure", "ada", 4, []],
  ]);
});

Deno.test("Dispatcher throws a SyntaxError for malformed data after handling the events before it", () => {
  const { on, take, dispatcher } = setUp();
  const seen: unknown[] = [];
  on("x", (data) => seen.push(data));
  const writer = new BatchWriter(msgpackr(), 0);
  const name = new TextEncoder().encode("x");
  writer.add(EVENT, name, 0, 1);
  writer.addBytes(EVENT, name, 0, Uint8Array.of(0xc1));
  writer.add(EVENT, name, 0, 2);
  assertThrows(
    () => dispatcher.take("eve", writer.take().payload),
    SyntaxError,
  );
  assertEquals(seen, [1]);
  take("ada", ["x", 3]);
  assertEquals(seen, [1, 3]);
});

Deno.test("Dispatcher does not apply the extras of a truncated batch to the next one", () => {
  const { on, take, dispatcher } = setUp();
  const seen: unknown[] = [];
  on("x", (data) => seen.push(data));
  const writer = new BatchWriter(msgpackr(), 0);
  const format = new TextEncoder().encode("of nobody");
  const extras = writeExtras([[EXTRA_CODEC, format]]);
  const name = new TextEncoder().encode("x");
  writer.addBytes(DIRECT_EVENT, name, 0, new Uint8Array(100), extras);
  const cut = writer.take().payload.slice(0, -1);
  assertThrows(() => dispatcher.take("eve", cut), SyntaxError);
  // The extras were at this offset, and these bytes look like them.
  const data = new Uint8Array(20);
  data[0] = EXTRA_CODEC;
  data[2] = format.length;
  take("ada", ["x", data]);
  assertEquals(seen, [data]);
});

Deno.test("Dispatcher does not decode unhandled events", () => {
  const { dispatcher, calls } = setUp();
  const writer = new BatchWriter(msgpackr(), 0);
  const name = new TextEncoder().encode("x");
  for (const type of [EVENT, DIRECT_EVENT]) {
    writer.addBytes(type, name, 0, Uint8Array.of(0xc1));
  }
  dispatcher.take("ada", writer.take().payload);
  assertEquals(calls, [["unhandled", "x", "ada"]]);
});

Deno.test("Dispatcher works with a codec that cannot decode in place", () => {
  const { on, take } = setUp({ codec: json() });
  const seen: unknown[] = [];
  on("x", (data) => seen.push(data));
  take("ada", ["x", { a: [1, "two"] }], ["x", undefined]);
  assertEquals(seen, [{ a: [1, "two"] }, undefined]);
});

Deno.test("Dispatcher does not count handlers that wait for a reply of the same peer", async () => {
  let waiting = 2;
  const { on, take, dispatcher } = setUp({ waiting: () => waiting });
  const ends: (() => void)[] = [];
  on("x", () => new Promise<void>((resolve) => ends.push(resolve)));
  for (let i = 1; i <= 4; i++) {
    take("ada", ["x", i]);
    assertEquals(dispatcher.room("ada"), undefined, `${i}`);
  }
  take("ada", ["x", 5]);
  const room = dispatcher.room("ada");
  assert(room !== undefined);
  dispatcher.asked("ada");
  dispatcher.asked("eve");
  assertEquals(await isSettled(room), false);
  waiting++;
  dispatcher.asked("ada");
  assertEquals(await isSettled(room), true);
  assertEquals(dispatcher.room("ada"), undefined);
  // The reply arrives, and the handler that awaited it ends.
  waiting--;
  const again = dispatcher.room("ada");
  assert(again !== undefined);
  ends.shift()?.();
  assertEquals(await isSettled(again), true);
  assertEquals(dispatcher.room("ada"), undefined);
  dispatcher.close();
});

Deno.test("Dispatcher removes peers without running handlers", async () => {
  const { on, take, dispatcher } = setUp({ running: 1 });
  const ended = Promise.withResolvers<void>();
  on("slow", () => ended.promise);
  on("x", () => {});
  take("busy", ["slow", 1]);
  let max = 0;
  for (let i = 0; i < 20_000; i++) {
    take(`passing-${i}`, ["x", i]);
    max = Math.max(max, dispatcher.size);
  }
  assert(max <= 4_097, `${max} peers`);
  const room = dispatcher.room("busy");
  assert(room !== undefined);
  ended.resolve();
  await room;
  assertEquals(dispatcher.room("busy"), undefined);
  dispatcher.close();
});
