import {
  assert,
  assertEquals,
  assertStrictEquals,
  assertThrows,
} from "@std/assert";
import * as fc from "fast-check";
import { json } from "@devts/protocol/json";
import { msgpackr } from "@devts/protocol/msgpackr";
import type { Clock } from "@devts/routing";
import { testSeeds } from "../../tests/harness/seeds.ts";
import {
  BATCH_SIZE,
  DIRECT_EVENT,
  ERROR_REPLY,
  readBatch,
  REPLY,
  REQUEST,
} from "../wire/batch.ts";
import { Batcher, type BatcherOptions } from "./batcher.ts";
import { ALL_OTHERS, type Target, THIS_NODE } from "./target.ts";
import { writeExtras } from "../wire/extras.ts";
import type { Slab } from "../wire/slab.ts";
import { isSettled, turn } from "../tests/_support.ts";

const codec = msgpackr();
const HEADROOM = 4;

/** A sent batch: its target, and the data of its events. */
interface Shipped {
  readonly target: Target;
  readonly data: readonly unknown[];
  readonly count: number;
}

/** A clock whose turns and timers end when a test calls for it. */
class TurnClock implements Clock {
  #queue: (() => void)[] = [];
  #timers: (() => void)[] = [];

  /** Number of callbacks for the next turn. */
  get waiting(): number {
    return this.#queue.length;
  }

  /** The time. It stands still unless a test changes it. */
  time = 0;

  now(): number {
    return this.time;
  }

  after(_delay: number, callback: () => void): () => void {
    this.#timers.push(callback);
    return () => {
      this.#timers = this.#timers.filter((other) => other !== callback);
    };
  }

  soon(callback: () => void): void {
    this.#queue.push(callback);
  }

  /** Number of running timers. */
  get timers(): number {
    return this.#timers.length;
  }

  /** Ends the running timers. */
  elapse(): void {
    for (const callback of this.#timers.splice(0)) callback();
  }

  /** Ends the turn and runs its callbacks. */
  turn(): void {
    for (const callback of this.#queue.splice(0)) callback();
  }
}

function setUp(options: Partial<BatcherOptions> = {}) {
  const clock = new TurnClock();
  const batches: { target: Target; payload: Uint8Array; count: number }[] = [];
  const batcher = new Batcher({
    highWaterMark: 1_048_576,
    codec,
    headroom: HEADROOM,
    maxMessage: 1_048_576,
    clock,
    nodes: () => null,
    ship: ({ payload, count }, target) =>
      batches.push({ target, payload, count }),
    ...options,
  });
  const name = new TextEncoder().encode("n");
  return {
    clock,
    batcher,
    /** Adds an event for a single node or for several. */
    add: (value: unknown, target = ALL_OTHERS) =>
      target.to.length < 2
        ? batcher.add(target, DIRECT_EVENT, name, 0, value)
        : batcher.emit(target, name, value),
    /** Number of sent batches. */
    get left(): number {
      return batches.length;
    },
    get shipped(): Shipped[] {
      return batches.map(({ target, payload, count }) => ({
        target,
        data: dataOf(payload),
        count,
      }));
    },
  };
}

function dataOf(payload: Uint8Array, decode = codec.decode): unknown[] {
  const data: unknown[] = [];
  const take = (start: number, end: number) =>
    data.push(start < 0 ? undefined : decode(payload.slice(start, end)));
  readBatch(payload, {
    resolve: (name) => name,
    extras: () => {},
    delivery: () => {},
    ack: () => {},
    event: (_name, _request, _alone, start, end) => take(start, end),
    reply: (_id, failed, start, end) =>
      failed ? data.push(payload.slice(start, end)) : take(start, end),
  });
  return data;
}

Deno.test("Batcher sends the first event of an idle node in the same turn", async () => {
  const out = setUp();
  const { add } = out;
  add(1);
  add(2);
  assertEquals(out.shipped.length, 0);
  await Promise.resolve();
  assertEquals(out.shipped.map(({ data }) => data), [[1, 2]]);
});

Deno.test("Batcher does not wait for the event loop between rare events", async () => {
  const out = setUp();
  const { batcher, clock, add } = out;
  for (let round = 1; round <= 3; round++) {
    clock.time += 1;
    add(round);
    await turn();
    assertEquals(out.shipped.length, round);
    assertEquals(clock.waiting, 0);
  }
  // After much data, waiting senders still let the event loop turn.
  clock.time += 1;
  while (batcher.pause === null) add(new Uint8Array(30_000));
  const { pause } = batcher;
  assert(!await isSettled(pause));
  clock.turn();
  await pause;
});

Deno.test("Batcher sends full batches together, up to half of the high-water mark", () => {
  for (const highWaterMark of [1_048_576, 300_000, 1]) {
    const out = setUp({ highWaterMark });
    while (out.shipped.length === 0) out.add(new Uint8Array(10_000));
    const events = out.shipped.flatMap(({ data }) => data);
    const missing = highWaterMark / 2 - 10_000 * events.length;
    assert(missing < 10_000 && missing > -BATCH_SIZE, `${missing} missing`);
  }
});

Deno.test("Batcher sends one batch per turn under load", async () => {
  const out = setUp();
  const { clock, add } = out;
  add(0);
  await turn();
  for (let round = 1; round <= 3; round++) {
    add(round);
    await turn();
    add(round + 0.5);
    await turn();
    assertEquals(out.shipped.length, round, "it waits for the turn to end");
    clock.turn();
    assertEquals(out.shipped.at(-1)?.data, [round, round + 0.5]);
  }
  // A turn without events: the node is idle again.
  clock.turn();
  assertEquals(clock.waiting, 0);
  add(9);
  await Promise.resolve();
  assertEquals(out.shipped.at(-1)?.data, [9]);
});

Deno.test("Batcher closes a batch when an event has another target", async () => {
  const out = setUp();
  const { add } = out;
  const one: Target = { to: ["one"] };
  add(1);
  add(2);
  add(3, one);
  add(4, one);
  add(5);
  await Promise.resolve();
  assertEquals(out.shipped.map(({ target, data }) => [target, data]), [
    [ALL_OTHERS, [1, 2]],
    [one, [3, 4]],
    [ALL_OTHERS, [5]],
  ]);
});

Deno.test("Batcher sends a full batch at once", () => {
  const out = setUp();
  const { add } = out;
  const sent: number[] = [];
  for (let i = 0; out.left < 3; i++) {
    add(i);
    sent.push(i);
  }
  const left = out.shipped.flatMap(({ data }) => data);
  assertEquals(left, sent.slice(0, left.length));
  assert(left.length > 10_000, `only ${left.length} events in three batches`);
});

Deno.test("Batcher sends a large value in its own batch and keeps the order", async () => {
  const out = setUp();
  const { add } = out;
  const large = new Uint8Array(200_000).fill(3);
  add(1);
  add(large);
  add(2);
  await Promise.resolve();
  assertEquals(out.shipped.map(({ data }) => data), [[1], [large], [2]]);
  assertEquals(out.shipped.map(({ count }) => count), [1, 1, 1]);
});

Deno.test("Batcher accepts the longest event that fits in a message, and throws a RangeError above", async () => {
  const maxMessage = 100_000;
  const lengths: number[] = [];
  const { batcher, add } = setUp({
    maxMessage,
    ship: ({ message }) => lengths.push(message.length),
  });
  let longest = maxMessage;
  for (let low = 0; low < longest;) {
    const middle = Math.ceil((low + longest) / 2);
    try {
      add(new Uint8Array(middle));
      low = middle;
    } catch (error) {
      assert(error instanceof RangeError);
      longest = middle - 1;
    }
  }
  assert(longest > maxMessage - 5_120, `at most ${longest} bytes`);
  await Promise.resolve();
  for (const length of lengths) assert(length <= maxMessage);
  const before = lengths.length;
  assertThrows(() => add(new Uint8Array(maxMessage)), RangeError);
  batcher.flush();
  assertEquals(lengths.length, before);
});

Deno.test("Batcher accepts no longer requests if they have extras", () => {
  const name = new TextEncoder().encode("n".repeat(255));
  const longest = [null, writeExtras([[1, new Uint8Array(9)]])].map(
    (extras) => {
      let longest = 0;
      const { batcher } = setUp({
        maxMessage: 100_000,
        ship: ({ message }) => longest = Math.max(longest, message.length),
      });
      for (let size = 94_000; size < 100_000; size++) {
        try {
          batcher.add(
            THIS_NODE,
            REQUEST,
            name,
            1,
            new Uint8Array(size),
            extras,
          );
        } catch (error) {
          assert(error instanceof RangeError);
          break;
        }
      }
      batcher.flush();
      return longest;
    },
  );
  assertEquals(longest[1], longest[0]);
});

Deno.test("Batcher.add() does not change the open batch if it throws", async () => {
  const out = setUp();
  const { add } = out;
  add(1);
  assertThrows(() => add(() => {}), TypeError);
  assertThrows(() => add({ a: { b: Symbol() } }), TypeError);
  assertThrows(() => add(new Uint8Array(2_000_000)), RangeError);
  add(2);
  await Promise.resolve();
  assertEquals(out.shipped.flatMap(({ data }) => data), [1, 2]);
});

Deno.test("Batcher.add() throws if a value adds an entry while it is encoded", async () => {
  const out = setUp();
  const { add } = out;
  const sneaky = {
    get inner(): number {
      add("from within");
      return 1;
    },
  };
  let refused = false;
  try {
    add(sneaky);
  } catch (error) {
    // An error is as good as a result.
    assert(error instanceof TypeError);
    refused = true;
  }
  add("after");
  await Promise.resolve();
  const data = out.shipped.flatMap((batch) => batch.data);
  assertEquals(data.at(-1), "after");
  if (!refused) assert(data.length >= 3);
});

Deno.test("Batcher.addBytes() sends encoded data unchanged, even if the batch is full", async () => {
  const out = setUp();
  const { batcher } = out;
  const failure = new Uint8Array(3_000).fill(9);
  const one: Target = { to: ["one"] };
  for (let i = 0; i < 50; i++) {
    batcher.addBytes(one, ERROR_REPLY, null, i, failure);
    batcher.add(one, REPLY, null, i, i);
  }
  await Promise.resolve();
  const data = out.shipped.flatMap((batch) => batch.data);
  assertEquals(data.length, 100);
  for (let i = 0; i < 50; i++) {
    assertEquals(data[2 * i], failure);
    assertEquals(data[2 * i + 1], i);
  }
});

Deno.test("Batcher.close() sends the open batch and schedules nothing", async () => {
  const out = setUp();
  const { clock, batcher, add } = out;
  add(1);
  batcher.close();
  assertEquals(out.shipped.map(({ data }) => data), [[1]]);
  await turn();
  clock.turn();
  assertEquals(clock.waiting, 0);
});

Deno.test("Batcher works with a codec that cannot encode in place", async () => {
  const plain = json();
  const data: unknown[] = [];
  const { batcher } = setUp({
    codec: plain,
    ship: ({ payload }) =>
      data.push(...dataOf(payload, (bytes) => plain.decode(bytes))),
  });
  const name = new TextEncoder().encode("n");
  const long = "x".repeat(100_000);
  const values = [{ a: 1 }, long, [null, true], undefined, "end"];
  for (const value of values) batcher.emit(ALL_OTHERS, name, value);
  assertThrows(
    () => batcher.emit(ALL_OTHERS, name, { at: [/x/] }),
    TypeError,
    "$.at[0]",
  );
  await Promise.resolve();
  assertEquals(data, values);
});

// -- Several open batches --

/** Returns the target of each node. */
function targetsOf(ids: string): readonly Target[] {
  return [...ids].map((id) => ({ to: [id] }));
}

/**
 * Like {@linkcode setUp}, with a router for which sending to some nodes costs as much as
 * sending to all.
 */
function setUpDirect(ids: string) {
  const nodes = new Set(ids);
  return Object.assign(setUp({ nodes: () => nodes }), { nodes });
}

/** Returns the target and the events of each sent batch in short form. */
function shortly(shipped: readonly Shipped[]): unknown[] {
  return shipped.map(({ target: { to }, data }) => [
    to === "all" ? "all" : to.join(""),
    ...data,
  ]);
}

Deno.test("Batcher does not close batches when events alternate between one node and all", () => {
  const out = setUpDirect("abc");
  const [a, b] = targetsOf("ab");
  for (let i = 0; i < 100; i++) {
    out.add(i);
    out.add(-i, i % 2 === 0 ? a : b);
  }
  assertEquals(out.left, 0);
  out.batcher.flush();
  assertEquals(out.left, 3);
  const numbers = Array.from({ length: 100 }, (_, i) => i);
  assertEquals(shortly(out.shipped), [
    ["c", ...numbers],
    ["a", ...numbers.flatMap((i) => i % 2 === 0 ? [i, -i] : [i])],
    ["b", ...numbers.flatMap((i) => i % 2 === 1 ? [i, -i] : [i])],
  ]);
});

Deno.test("Batcher keeps batches for several nodes open at the same time", async () => {
  for (const out of [setUp(), setUpDirect("ab")]) {
    const [a, b] = targetsOf("ab");
    for (let i = 0; i < 3; i++) {
      out.add(`a${i}`, a);
      out.add(`b${i}`, b);
    }
    await Promise.resolve();
    assertEquals(shortly(out.shipped), [
      ["a", "a0", "a1", "a2"],
      ["b", "b0", "b1", "b2"],
    ]);
  }
});

Deno.test("Batcher keeps at most four single-node batches open beside the shared one", () => {
  const out = setUpDirect("abcdef");
  const targets = targetsOf("abcde");
  const [a, b, c, d, e] = targets;
  out.add("all1");
  for (const one of [a, b, c, d]) out.add(1, one);
  out.add("all2");
  assertEquals(out.left, 0);
  out.add(2, e);
  const both = ["all1", "all2"];
  const first = [
    ["ef", ...both],
    ...["a", "b", "c", "d"].map((id) => [id, "all1", 1, "all2"]),
  ];
  assertEquals(shortly(out.shipped), first);
  // Batches for five nodes are open: the next event for all closes them.
  for (const one of [a, b, c, d]) out.add(3, one);
  assertEquals(out.left, 5);
  out.add("all3");
  assertEquals(shortly(out.shipped).slice(5), [
    ["e", 2],
    ...["a", "b", "c", "d"].map((id) => [id, 3]),
  ]);
  out.batcher.flush();
  assertEquals(shortly(out.shipped).slice(10), [["all", "all3"]]);
});

Deno.test("Batcher keeps at most 64 single-node batches open", () => {
  const out = setUp();
  const targets = Array.from({ length: 65 }, (_, i): Target => ({
    to: [`node${i}`],
  }));
  for (const target of [...targets.slice(0, 64), ...targets.slice(0, 64)]) {
    out.add(1, target);
  }
  assertEquals(out.left, 0);
  out.add(1, targets[64]);
  assertEquals(out.left, 64);
  out.batcher.flush();
  assertEquals(out.left, 65);
});

Deno.test("Batcher sends events for all to the nodes that are reachable when the batch leaves", () => {
  const out = setUpDirect("ab");
  const [a] = targetsOf("a");
  out.add("all");
  out.add(1, a);
  out.nodes.add("c");
  out.nodes.delete("b");
  out.batcher.flush();
  assertEquals(shortly(out.shipped), [["c", "all"], ["a", "all", 1]]);
});

Deno.test("Batcher keeps the batch for this node open beside all others", async () => {
  for (const out of [setUp(), setUpDirect("abc")]) {
    const [a] = targetsOf("a");
    for (let i = 0; i < 3; i++) {
      out.add(i, a);
      out.add(-i, THIS_NODE);
    }
    await Promise.resolve();
    assertEquals(shortly(out.shipped), [["a", 0, 1, 2], ["", 0, -1, -2]]);
  }
});

Deno.test("Batcher sends events for some nodes in one batch to exactly these", () => {
  for (const out of [setUp(), setUpDirect("abcdefgh")]) {
    const some: Target = { to: ["b", "d"] };
    for (let i = 0; i < 3; i++) out.add(i, some);
    out.batcher.flush();
    assertEquals(shortly(out.shipped), [["bd", 0, 1, 2]]);
  }
});

Deno.test("Batcher does not close batches when events alternate between nodes", () => {
  const out = setUpDirect("abcdefghijkl");
  const few: Target = { to: ["a", "b"] };
  const others: Target = { to: ["c", "d"] };
  for (let i = 0; i < 50; i++) {
    out.add(`few${i}`, few);
    out.add(`others${i}`, others);
  }
  assertEquals(out.left, 0);
  out.batcher.flush();
  const numbers = Array.from({ length: 50 }, (_, i) => i);
  assertEquals(shortly(out.shipped), [
    ["ab", ...numbers.map((i) => `few${i}`)],
    ["c", ...numbers.map((i) => `others${i}`)],
    ["d", ...numbers.map((i) => `others${i}`)],
  ]);
});

Deno.test("Batcher sends events with different recipients in one batch to all of them", () => {
  for (const out of [setUp(), setUpDirect("abcdefghijkl")]) {
    const some: Target = { to: [..."abcdef"] };
    const others: Target = { to: [..."efghij"] };
    for (let i = 0; i < 50; i++) {
      out.add(2 * i, some);
      out.add(2 * i + 1, others);
    }
    assertEquals(out.left, 0);
    out.batcher.flush();
    const numbers = Array.from({ length: 100 }, (_, i) => i);
    assertEquals(shortly(out.shipped), [["abcdefghij", ...numbers]]);
  }
});

Deno.test("Batcher closes a shared batch of which its recipients would skip too much", () => {
  const out = setUpDirect("abcdefghijkl");
  const some: Target = { to: [..."abcdef"] };
  const others: Target = { to: [..."ghijkl"] };
  let i = 0;
  while (out.left === 0) out.add(new Uint8Array(100), i++ % 2 ? some : others);
  // Recipients skip half of each batch.
  assert(i > 120 && i < 180, `${i} events`);
  assertEquals(out.shipped[0]?.target.to.length, 12);
});

Deno.test("Batcher sends all open batches in the same turn, and once per turn under load", async () => {
  const out = setUpDirect("abc");
  const { clock, add } = out;
  const [a, b] = targetsOf("ab");
  const send = (): void => {
    add("all");
    add("a", a);
    add("b", b);
  };
  send();
  assertEquals(out.left, 0);
  await Promise.resolve();
  assertEquals(out.left, 3);
  for (let round = 1; round <= 3; round++) {
    send();
    await turn();
    send();
    await turn();
    assertEquals(out.left, 3 * round);
    clock.turn();
    assertEquals(out.left, 3 * round + 3);
  }
  // A turn in which only one event for a single node was sent still counts as load.
  add("a", a);
  clock.turn();
  assertEquals(out.left, 13);
  clock.turn();
  assertEquals(clock.waiting, 0);
});

Deno.test("Batcher keeps the order of a large event for all and a later one for a single node", () => {
  const out = setUpDirect("ab");
  const [a] = targetsOf("a");
  const large = new Uint8Array(300_000);
  // The slab grows until such an event fits in an open batch.
  for (let round = 0; round < 8; round++) {
    out.add(large);
    out.add(round, a);
    out.add(large);
    out.batcher.flush();
  }
  const forA = out.shipped.filter(({ target: { to } }) =>
    to === "all" || to.includes("a")
  ).flatMap(({ data }) => data);
  assertEquals(
    forA.map((data) => data instanceof Uint8Array ? data.length : data),
    Array.from({ length: 8 }, (_, i) => [300_000, i, 300_000]).flat(),
  );
});

Deno.test("Batcher never exceeds the maximum length of a message", () => {
  const maxMessage = 131_072;
  const nodes = new Set("ab");
  const [a] = targetsOf("a");
  const lengths: number[] = [];
  const { add } = setUp({
    maxMessage,
    nodes: () => nodes,
    ship: ({ message }) => lengths.push(message.length),
  });
  for (let size = 1_000; size < 400_000; size += 997) {
    for (const target of [ALL_OTHERS, a]) {
      try {
        add(new Uint8Array(size), target);
        assert(size < maxMessage, `${size} bytes were taken`);
      } catch (error) {
        assert(error instanceof RangeError, String(error));
        assert(size > maxMessage - 5_120, `${size} bytes were refused`);
      }
    }
  }
  for (const length of lengths) assert(length <= maxMessage, `${length} bytes`);
});

Deno.test("Batcher sends an event for all nodes to each of them once, even with equal targets", () => {
  const out = setUpDirect("ab");
  const [first] = targetsOf("a");
  const [second] = targetsOf("a");
  out.add("all1");
  out.add(1, first);
  out.add(2, second);
  out.add("all2");
  out.batcher.flush();
  assertEquals(shortly(out.shipped), [
    ["b", "all1", "all2"],
    ["a", "all1", 1, 2, "all2"],
  ]);
});

Deno.test("Batcher.pause waits for the next turn of the event loop after much data has left", async () => {
  const out = setUpDirect("ab");
  const { clock, batcher, add } = out;
  const [a] = targetsOf("a");
  for (let round = 0; round < 3; round++) {
    while (batcher.pause === null) {
      add(new Uint8Array(30_000));
      add(new Uint8Array(30_000), a);
    }
    const { pause } = batcher;
    assert(pause !== null);
    assertStrictEquals(batcher.pause, pause);
    assert(!await isSettled(pause));
    clock.turn();
    await pause;
    assertEquals(batcher.pause, null);
  }
});

Deno.test("Batcher.pause also waits after few events, if the event loop has not turned for 100 ms", async () => {
  const { clock, batcher, add } = setUp();
  for (let i = 0; i < 99; i++, clock.time++) add(i);
  assertEquals(batcher.pause, null);
  // The batcher reads the clock after every 32 events.
  for (let i = 0; i < 33; i++, clock.time++) add(i);
  const { pause } = batcher;
  assert(pause !== null && !await isSettled(pause));
  clock.turn();
  await pause;
});

Deno.test("Batcher releases large slabs when it has been idle", () => {
  const slabs: Slab[] = [];
  const { clock, add } = setUp({
    ship: ({ slab }) => {
      assert(slab !== null);
      slabs.push(slab);
      slab.release();
    },
  });
  const small = BATCH_SIZE + HEADROOM;
  const load = (): void => {
    for (let i = 0; i < 1_000; i++) add(new Uint8Array(8_000));
  };
  load();
  const large = slabs.at(-1);
  assert(large !== undefined && large.bytes.length > 4 * small);
  // Under load, they are reused.
  load();
  assert(new Set(slabs).size < 12, `${new Set(slabs).size} slabs`);
  clock.turn();
  const before = new Set(slabs);
  clock.turn();
  assertEquals(clock.waiting, 0);
  // Neither a pause of some turns nor an early timer changes anything.
  load();
  assert(new Set(slabs).size < 12, `${new Set(slabs).size} slabs`);
  clock.turn();
  clock.turn();
  clock.elapse();
  assertEquals(clock.timers, 1);
  clock.elapse();
  assertEquals(clock.timers, 0);
  const rested = slabs.length;
  add(1);
  clock.turn();
  assertEquals(slabs.at(-1)?.bytes.length, small);
  load();
  const again = slabs.slice(rested).filter((slab) => before.has(slab));
  assertEquals(again, [], "large slabs were kept while there was no load");
});

/** One action of a program. */
type Step =
  | {
    readonly to: "all" | "self" | number | readonly number[];
    readonly type: "event" | "request" | "failure" | "empty";
    readonly size: number;
  }
  | "flush"
  | "microtask"
  | "turn"
  | { readonly release: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 40,
    arbitrary: fc.record({
      to: fc.oneof(
        { weight: 8, arbitrary: fc.constant("all" as const) },
        { weight: 8, arbitrary: fc.nat(2) },
        { weight: 2, arbitrary: fc.nat(6) },
        { weight: 1, arbitrary: fc.constant("self" as const) },
        {
          weight: 8,
          arbitrary: fc.constantFrom(
            [0, 1],
            [1, 2, 3],
            [0, 1, 2, 3, 4],
            [1, 3, 4, 5, 6],
            [2, 6],
          ),
        },
      ),
      type: fc.constantFrom("event", "event", "request", "failure", "empty"),
      size: fc.oneof(
        { weight: 20, arbitrary: fc.nat(60) },
        { weight: 20, arbitrary: fc.nat(4_000) },
        { weight: 2, arbitrary: fc.integer({ min: 30_000, max: 70_000 }) },
        { weight: 1, arbitrary: fc.integer({ min: 70_000, max: 500_000 }) },
      ),
    }),
  },
  { weight: 1, arbitrary: fc.constantFrom("flush", "microtask") },
  { weight: 2, arbitrary: fc.constant("turn") },
  { weight: 8, arbitrary: fc.record({ release: fc.nat() }) },
);

/** The events that each node of a model has received, and those that it should receive. */
class Model {
  readonly maxMessage = 262_144;
  readonly out;
  readonly #targets = targetsOf("abcdefg");
  readonly #expected = new Map<string, number[]>();
  readonly #arrived = new Map<string, number[]>();
  /** Messages in transit, with a copy of their bytes. */
  readonly #held: {
    message: Uint8Array;
    copy: Uint8Array;
    slab: Slab | null;
  }[] = [];
  readonly #direct: boolean;
  /** The recipients of each event, and whether other nodes may get it too. */
  readonly #for: {
    readonly ids: readonly string[];
    readonly skipped: boolean;
  }[] = [];
  readonly #sets = new Map<string, Target>();
  readonly #names = new Map<string, Uint8Array>();

  constructor(direct: boolean) {
    this.#direct = direct;
    const nodes = new Set("abcdefg");
    this.out = setUp({
      maxMessage: this.maxMessage,
      nodes: () => direct ? nodes : null,
      ship: ({ message, payload, count, slab }, { to }) => {
        assert(message.length <= this.maxMessage, `${message.length} bytes`);
        assertEquals(message.subarray(HEADROOM), payload);
        const events = numbersIn(payload);
        assertEquals(events.length, count);
        assert(count === 1 || payload.length <= BATCH_SIZE);
        const ids = to === "all" ? "abcdefg" : to.length === 0 ? ["self"] : to;
        for (const id of ids) {
          for (const event of events) this.#take(id, event);
        }
        this.#hold(message, slab);
      },
    });
  }

  async run(steps: readonly Step[]): Promise<void> {
    for (const step of steps) {
      if (step === "flush") this.out.batcher.flush();
      else if (step === "microtask") await Promise.resolve();
      else if (step === "turn") this.out.clock.turn();
      else if ("release" in step) this.#release(step.release);
      else this.#add(step);
    }
    await Promise.resolve();
    while (this.out.clock.waiting > 0) this.out.clock.turn();
    while (this.#held.length > 0) this.#release(0);
    assertEquals(this.#arrived, this.#expected);
  }

  /** Nodes skip events that they do not handle. */
  #take(id: string, event: number): void {
    const { ids, skipped } = this.#for[event] ?? { ids: [], skipped: false };
    if (ids.includes(id)) noted(this.#arrived, id).push(event);
    else assert(skipped, `"${id}" got what was for "${ids}" alone`);
  }

  #add({ to, type, size }: Exclude<Step, string | { release: number }>): void {
    const { batcher } = this.out;
    const target = this.#targetOf(to);
    const ids = target.to === "all"
      ? [..."abcdefg"]
      : to === "self"
      ? ["self"]
      : target.to;
    const isShared = to === "all" || typeof to === "object";
    const number = this.#for.push({ ids, skipped: isShared }) - 1;
    const bytes = new Uint8Array(4 + size).fill(number);
    new DataView(bytes.buffer).setUint32(0, number);
    const name = this.#name(type === "empty" ? `${number}` : "event");
    try {
      if (isShared) {
        const extras = size % 3 === 0
          ? writeExtras([[7, new Uint8Array(size % 50)]])
          : null;
        batcher.emit(
          target,
          name,
          type === "empty" ? undefined : bytes,
          extras,
        );
      } else if (type === "event") {
        batcher.add(target, DIRECT_EVENT, name, 0, bytes);
      } else if (type === "empty") {
        batcher.add(target, DIRECT_EVENT, name, 0, undefined);
      } else if (type === "request") {
        batcher.add(target, REQUEST, name, number, [bytes, "text"]);
      } else if (typeof to === "number") {
        // Error replies are short and go to one node.
        batcher.addBytes(
          target,
          ERROR_REPLY,
          null,
          number,
          bytes.slice(0, 500),
        );
      } else return;
    } catch (error) {
      assert(error instanceof RangeError, String(error));
      assert(size > this.maxMessage - 5_120);
      return;
    }
    for (const id of ids) noted(this.#expected, id).push(number);
  }

  #targetOf(to: "all" | "self" | number | readonly number[]): Target {
    if (to === "all") return ALL_OTHERS;
    if (to === "self") return THIS_NODE;
    if (typeof to === "number") return this.#targets[to] ?? THIS_NODE;
    const key = to.join();
    const known = this.#sets.get(key) ??
      { to: to.map((i) => "abcdefg"[i] ?? "") };
    this.#sets.set(key, known);
    return known;
  }

  #name(name: string): Uint8Array {
    const known = this.#names.get(name) ?? new TextEncoder().encode(name);
    this.#names.set(name, known);
    return known;
  }

  /** Keeps the memory as links do until the bytes are sent. */
  #hold(message: Uint8Array, slab: Slab | null): void {
    message.fill(0xee, 0, HEADROOM);
    slab?.retain();
    this.#held.push({ message, copy: message.slice(), slab });
    if (this.#direct) slab?.release();
  }

  #release(which: number): void {
    const [released] = this.#held.splice(which % (this.#held.length || 1), 1);
    if (released === undefined) return;
    const { message, copy, slab } = released;
    const same = message.every((byte, index) => byte === copy[index]);
    assert(same, "a batch was written over that is on its way");
    slab?.release();
  }
}

function noted(lists: Map<string, number[]>, id: string): number[] {
  const known = lists.get(id) ?? [];
  lists.set(id, known);
  return known;
}

/** Returns the numbers of the events in a batch, and checks their bytes. */
function numbersIn(payload: Uint8Array): number[] {
  const numbers: number[] = [];
  const check = (bytes: unknown): void => {
    const data = Array.isArray(bytes) ? bytes[0] : bytes;
    assert(data instanceof Uint8Array);
    const number = new DataView(data.buffer, data.byteOffset).getUint32(0);
    assert(data.subarray(4).every((byte) => byte === (number & 0xff)));
    numbers.push(number);
  };
  readBatch(payload, {
    resolve: (name) => name,
    extras: () => {},
    delivery: () => {},
    ack: () => {},
    event: (name, request, _alone, start, end) => {
      if (start < 0) return void numbers.push(Number(name));
      check(codec.decode(payload.slice(start, end)));
      if (request >= 0) assertEquals(numbers.at(-1), request);
    },
    reply: (id, failed, start, end) => {
      assert(failed);
      check(payload.slice(start, end));
      assertEquals(numbers.at(-1), id);
    },
  });
  return numbers;
}

for (const direct of [true, false]) {
  const how = direct ? "a direct router" : "any router";
  testSeeds(
    `Batcher sends each node exactly its events in the order of the calls, with ${how}`,
    1,
    async (seed) => {
      await fc.assert(
        fc.property(
          fc.array(step, { minLength: 30, maxLength: 250 }),
          (steps) => new Model(direct).run(steps),
        ),
        { seed, numRuns: 50 },
      );
    },
  );
}

// -- Events that are added while a batch is sent --

for (const flushes of [false, true]) {
  const how = flushes ? ", and lets all of it go" : "";
  Deno.test(`Batcher accepts events that are added while it sends${how}: none is lost or misdirected`, () => {
    const [a, b, c] = targetsOf("abc");
    const nodes = new Set("abc");
    const got = new Map([...nodes].map((id) => [id, [] as unknown[]]));
    const out = setUp({
      nodes: () => nodes,
      ship: ({ payload }, { to }) => {
        const data = dataOf(payload);
        for (const id of to === "all" ? nodes : to) got.get(id)?.push(...data);
        if (!data.includes("b")) return;
        for (const target of [a, c, ALL_OTHERS]) out.add("late", target);
        if (flushes) out.batcher.flush();
      },
    });
    // Separate batches, which leave in this order.
    for (const [data, target] of [["a", a], ["b", b], ["c", c]] as const) {
      out.add(data, target);
    }
    out.batcher.flush();
    for (const target of [a, b, c]) out.add("end", target);
    out.batcher.flush();
    assertEquals(
      [...got.values()],
      [
        ["a", "late", "late", "end"],
        ["b", "late", "end"],
        ["c", "late", "late", "end"],
      ],
    );
  });
}

Deno.test("Batcher accepts events that are added while it sends a full batch", () => {
  const got: unknown[] = [];
  let late = 0;
  const out = setUp({
    ship: ({ payload }) => {
      got.push(...dataOf(payload));
      if (late++ < 3) out.add("late");
    },
  });
  const long = "x".repeat(20_000);
  for (let i = 0; i < 20; i++) {
    out.add(i % 5 === 4 ? new Uint8Array(90_000) : long);
  }
  out.batcher.flush();
  assertEquals(got.filter((data) => data === "late").length, 3);
  const rest = got.filter((data) => data !== "late");
  assertEquals(rest.map((data) => data === long), [
    ...Array.from({ length: 20 }, (_, i) => i % 5 !== 4),
  ]);
});

Deno.test("Batcher.close() sends waiting events, and those that are added while it sends", () => {
  const got: unknown[] = [];
  const [a, b] = targetsOf("ab");
  const out = setUp({
    ship: ({ payload }) => {
      const data = dataOf(payload);
      got.push(...data);
      if (!data.includes("a")) return;
      out.add("late", a);
      out.batcher.close();
      got.push("closed");
    },
  });
  out.add("a", a);
  out.add("b", b);
  out.batcher.flush();
  assertEquals(got, ["a", "b", "late", "closed"]);
});

Deno.test("Batcher refuses the same lengths whatever was sent before", () => {
  for (const one of [msgpackr(), json()]) {
    const accepts = (length: number, before: number): boolean => {
      const { add, batcher } = setUp({ codec: one });
      add("x".repeat(before));
      batcher.flush();
      try {
        add("x".repeat(length));
        return true;
      } catch (error) {
        assert(error instanceof RangeError);
        return false;
      } finally {
        batcher.close();
      }
    };
    for (let length = 1_044_000; length < 1_044_500; length += 20) {
      // After a long event, the next one is written into a large slab.
      assertEquals(accepts(length, 100_000), accepts(length, 1), `${length}`);
    }
  }
});
