import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import type {
  Framing,
  InPlaceConnection,
  ReceiveOptions,
} from "@devts/transport";
import { v1 } from "@devts/protocol/v1";
import { ProtocolError } from "@devts/protocol";
import type { Clock } from "@devts/routing";
import { VirtualClock } from "@devts/routing/testing";
import { Frame, FRAMING_ROOM } from "../wire/framer.ts";
import { noLimitHits, withDefaults } from "../limits.ts";
import { Link, type LinkLimits } from "./link.ts";
import { type Slab, SlabPool } from "../wire/slab.ts";
import {
  FakeConnection,
  isSettled,
  pass,
  peer,
  turn,
} from "../tests/_support.ts";
import type { SlowLinkPolicy } from "../types.ts";

const protocol = v1();
const LIMITS: LinkLimits = {
  ...withDefaults({}),
  highWaterMark: 100,
  outbox: 1_000,
};

/** A call of the link to its owner. */
type Call = readonly unknown[];

interface Setup {
  readonly limits?: Partial<LinkLimits>;
  readonly slowLink?: SlowLinkPolicy;
  /** Bytes queued for all links. */
  readonly queued?: { bytes: number };
  readonly received?: (message: Uint8Array) => Promise<void> | undefined;
  /** Replaces the virtual clock. */
  readonly clock?: Clock;
}

function setUp(options: Setup = {}) {
  return setUpOver(new FakeConnection(), options);
}

function setUpOver<C extends FakeConnection>(
  connection: C,
  {
    limits,
    slowLink = "drop-newest",
    queued = { bytes: 0 },
    received = () => undefined,
    clock: given,
  }: Setup = {},
) {
  const clock = new VirtualClock();
  const calls: Call[] = [];
  const errors: unknown[] = [];
  const limitHits = noLimitHits();
  const link: Link = new Link({
    received: (_link, message) => {
      calls.push(["received", ...message]);
      return received(message);
    },
    congestion: () => {},
    slow: (_link, slow) => calls.push(["slow", slow]),
    oversized: (_link, error) => calls.push(["oversized", error.message]),
    ended: (_link, reason, error) => {
      calls.push(["ended", reason]);
      errors.push(error);
    },
  }, {
    peer: peer("ada"),
    connection,
    maxMessage: 1_048_576,
    protocol,
    clock: given ?? clock,
    limits: { ...LIMITS, ...limits },
    limitHits,
    slowLink,
    queued,
  });
  return { clock, connection, calls, errors, link, limitHits };
}

/** Creates a data frame of a length that contains a number. */
function data(number: number, length = 50): Frame {
  const message = new Uint8Array(length);
  protocol.writeHeader("data", message);
  message[4] = number;
  return Frame.of(message);
}

function control(number: number, length = 5): Frame {
  const message = new Uint8Array(length);
  protocol.writeHeader("control", message);
  message[4] = number;
  return Frame.of(message);
}

/** Describes each sent message by its kind and number. */
function describe(sent: readonly Uint8Array[]): string[] {
  return sent.map((frame) => {
    const kind = protocol.readHeader(frame);
    if (kind === "gap") return `gap ${protocol.readGap(frame)}`;
    if (kind === "goodbye") return `goodbye ${protocol.readGoodbye(frame)}`;
    return `${kind} ${frame[4]}`;
  });
}

Deno.test("Link sends the first frame at once, and keeps the order", async () => {
  const { link, connection } = setUp();
  for (let i = 0; i < 5; i++) assert(link.send(data(i, 10), "data", 1));
  assertEquals(connection.sent.length, 1);
  await turn();
  assertEquals(
    describe(connection.sent),
    [0, 1, 2, 3, 4].map((i) => `data ${i}`),
  );
  assertEquals(link.queued, 0);
  link.end("done");
});

Deno.test("Link sends the control lane before the data lane", async () => {
  const { link, connection } = setUp();
  connection.held = true;
  for (let i = 0; i < 3; i++) link.send(data(i), "data", 1);
  for (let i = 0; i < 3; i++) link.send(control(i), "control", 0);
  connection.take();
  await turn();
  link.send(control(3), "control", 0);
  connection.release();
  await turn();
  assertEquals(describe(connection.sent), [
    "data 0",
    "control 0",
    "control 1",
    "control 2",
    "control 3",
    "data 1",
    "data 2",
  ]);
  link.end("done");
});

Deno.test("Link is congested from the high-water mark until half of it is left", async () => {
  const { link, connection } = setUp();
  connection.held = true;
  link.send(data(0), "data", 1);
  assert(!link.congested);
  link.send(data(1), "data", 1);
  assert(link.congested);
  const room = link.room();
  assert(!await isSettled(room));
  connection.take();
  assert(await isSettled(room));
  assert(!link.congested && !link.dropping);
  link.end("done");
});

Deno.test("Link sends the number of dropped events in their place", async () => {
  const { link, connection } = setUp();
  connection.held = true;
  // 20 frames of 50 bytes fill the outbox.
  for (let i = 0; i < 20; i++) assert(link.send(data(i), "data", 1));
  assert(!link.dropping);
  assert(!link.send(data(100), "data", 3));
  assert(link.dropping && !link.congested);
  assert(!link.send(data(101, 5), "data", 4), "it drops on, also small ones");
  assert(link.send(control(7), "control", 0), "but no control frames");
  assert(link.queued <= 1_005);
  // One frame is left, which is below the high-water mark.
  for (let i = 0; i < 20; i++) {
    assert(link.dropping);
    connection.take();
    await turn();
  }
  assert(!link.dropping);
  assert(link.send(data(21), "data", 1));
  connection.release();
  await turn();
  assertEquals(describe(connection.sent), [
    "data 0",
    "control 7",
    ...Array.from({ length: 19 }, (_, i) => `data ${i + 1}`),
    "gap 7",
    "data 21",
  ]);
  link.end("done");
});

Deno.test("Link counts each series of dropped events separately", async () => {
  const { link, connection } = setUp();
  let missing = 0;
  let sent = 0;
  for (let round = 1; round <= 3; round++) {
    connection.held = true;
    while (link.send(data(round), "data", 2)) sent++;
    for (let i = 0; i < round; i++) link.send(data(round), "data", 2);
    missing += 2 * (1 + round);
    connection.release();
    await turn();
    assert(!link.dropping);
  }
  const gaps = connection.sent.filter((frame) =>
    protocol.readHeader(frame) === "gap"
  ).map((frame) => protocol.readGap(frame));
  assertEquals(gaps, [4, 6, 8]);
  assertEquals(gaps.reduce((sum, gap) => sum + gap), missing);
  assertEquals(connection.sent.length - gaps.length, sent);
  link.end("done");
});

Deno.test("Link is slow after a second without progress, and releases waiting senders", async () => {
  const { link, connection, clock, calls } = setUp();
  connection.held = true;
  for (let i = 0; i < 4; i++) link.send(data(i), "data", 1);
  const room = link.room();
  await pass(clock, 999);
  assert(link.congested && !link.dropping);
  assert(!await isSettled(room));
  await pass(clock, 1);
  assert(link.dropping && !link.congested);
  assert(await isSettled(room));
  assertEquals(calls, [["slow", true]]);
  assert(!link.send(data(9), "data", 5));
  await pass(clock, 2_000);
  connection.release();
  await turn();
  assertEquals(calls, [["slow", true], ["slow", false]]);
  assertEquals(describe(connection.sent).at(-1), "gap 5");
  assert(!link.dropping);
  await pass(clock, 60_000);
  assertEquals(calls.length, 2);
  assertEquals(clock.pending, 0);
  link.end("done");
});

Deno.test("Link is not slow while its peer reports progress", async () => {
  const { link, connection, clock, calls } = setUp();
  connection.held = true;
  for (let i = 0; i < 4; i++) link.send(data(i), "data", 1);
  for (let i = 0; i < 20; i++) {
    await pass(clock, 900);
    link.progressed();
  }
  assertEquals(calls, []);
  await pass(clock, 1_250);
  assertEquals(calls, [["slow", true]]);
  connection.release();
  link.end("done");
  assertEquals(clock.pending, 0);
});

Deno.test("Link gives a peer that sends data more time", async () => {
  const { link, connection, clock, calls } = setUp({
    received: () => undefined,
  });
  connection.held = true;
  link.start();
  for (let i = 0; i < 4; i++) link.send(data(i), "data", 1);
  const slow = () => calls.filter(([what]) => what === "slow").length;
  for (let ms = 0; ms < 3_900; ms += 100) {
    connection.arrive(new Uint8Array(1_000));
    await pass(clock, 100);
  }
  assertEquals(slow(), 0);
  for (let ms = 0; ms < 200; ms += 100) {
    connection.arrive(new Uint8Array(1_000));
    await pass(clock, 100);
  }
  assertEquals(slow(), 1);
  connection.release();
  link.end("done");
  assertEquals(clock.pending, 0);
});

Deno.test("Link reports progress to its peer five times a second while it receives data", async () => {
  const { link, connection, clock } = setUp();
  link.start();
  const told = () =>
    connection.sent.filter((frame) => protocol.readHeader(frame) === "progress")
      .length;
  for (let i = 0; i < 10; i++) connection.arrive(new Uint8Array(100));
  await turn();
  assertEquals(told(), 0, "small messages need no telling");
  for (let ms = 0; ms < 1_000; ms += 10) {
    connection.arrive(new Uint8Array(1_000));
    await turn();
    clock.tick(10);
  }
  assertEquals(told(), 5);
  clock.tick(60_000);
  assertEquals(told(), 5, "nothing came");
  link.end("done");
  assertEquals(clock.pending, 0);
});

Deno.test("Link is not slow while it makes progress", async () => {
  const { link, connection, clock, calls } = setUp();
  connection.held = true;
  for (let i = 0; i < 20; i++) link.send(data(i), "data", 1);
  for (let i = 0; i < 18; i++) {
    await pass(clock, 990);
    connection.take();
    await turn();
    assert(link.congested, `after ${i}`);
  }
  assertEquals(calls, []);
  connection.release();
  link.end("done");
  assertEquals(clock.pending, 0);
});

Deno.test("Link ends after ten seconds without progress", async () => {
  const { link, connection, clock, calls } = setUp();
  await pass(clock, 5_000);
  connection.held = true;
  for (let i = 0; i < 4; i++) link.send(data(i), "data", 1);
  await pass(clock, 9_999);
  assertEquals(calls, [["slow", true]]);
  await pass(clock, 1);
  assertEquals(calls, [
    ["slow", true],
    ["ended", "it has been stalled for 10 s"],
  ]);
  assertEquals(connection.closes.length, 1);
  assert(connection.closes[0] instanceof Error);
  assert(await isSettled(link.done));
  assertEquals(link.queued, 0);
  assertEquals(clock.pending, 0);
});

Deno.test("Link does not count a pause of this node as a standstill", async () => {
  const clock = new VirtualClock();
  let paused = 0;
  const { link, connection, calls } = setUpOver(new FakeConnection(), {
    // After a pause, timers fire late.
    clock: {
      now: () => clock.now() + paused,
      after: (delay, callback) => clock.after(delay, callback),
      soon: (callback) => clock.soon(callback),
    },
  });
  connection.held = true;
  for (let i = 0; i < 4; i++) link.send(data(i), "data", 1);
  await pass(clock, 500);
  paused = 60_000;
  await pass(clock, 499);
  assertEquals(calls, []);
  await pass(clock, 1);
  assertEquals(calls, [["slow", true]], "a second of its own has passed");
  paused += 60_000;
  await pass(clock, 8_999);
  assertEquals(calls, [["slow", true]]);
  await pass(clock, 1);
  assertEquals(calls, [
    ["slow", true],
    ["ended", "it has been stalled for 10 s"],
  ]);
  assertEquals(clock.pending, 0);
});

Deno.test("Link is not slow when it is used again after a long time", async () => {
  const { link, connection, clock, calls } = setUp();
  link.send(data(0), "data", 1);
  await pass(clock, 100_000);
  connection.held = true;
  for (let i = 0; i < 4; i++) link.send(data(i), "data", 1);
  await pass(clock, 900);
  assertEquals(calls, []);
  connection.release();
  await turn();
  link.end("done");
});

Deno.test("Link.close() sends queued frames and a goodbye, then closes the connection", async () => {
  const { link, connection, clock, calls } = setUp();
  link.start();
  connection.held = true;
  for (let i = 0; i < 3; i++) link.send(data(i), "data", 1);
  const closing = link.close("enough");
  assert(!link.send(data(9), "data", 1), "it accepts no more frames");
  assert(!link.send(control(9), "control", 0));
  assert(!await isSettled(closing));
  connection.release();
  await closing;
  assertEquals(describe(connection.sent), [
    "data 0",
    "data 1",
    "data 2",
    "goodbye enough",
  ]);
  assertEquals(connection.closes[0], null);
  assertEquals(calls, [["ended", "this node closed the link: enough"]]);
  await link.close("again");
  assertEquals(clock.pending, 0);
});

Deno.test("Link.close() ends within two seconds if the other end is stalled", async () => {
  for (const how of ["is stalled", "closing hangs"]) {
    const { link, connection, clock, calls } = setUp();
    link.start();
    connection.held = how === "is stalled";
    connection.hangs = how === "closing hangs";
    for (let i = 0; i < 3; i++) link.send(data(i), "data", 1);
    const closing = link.close("enough");
    await pass(clock, 1_999);
    assert(!await isSettled(closing));
    await pass(clock, 1);
    assert(await isSettled(closing), how);
    assertEquals(calls.filter(([what]) => what === "ended").length, 1);
    assert(connection.closes.at(-1) instanceof Error);
    assertEquals(clock.pending, 0);
  }
});

Deno.test("Link.close() sends the number of dropped events before the goodbye", async () => {
  const { link, connection } = setUp();
  connection.held = true;
  while (link.send(data(0), "data", 1));
  link.send(data(1), "data", 2);
  const closing = link.close("enough");
  connection.release();
  await closing;
  assertEquals(describe(connection.sent).slice(-2), [
    "gap 3",
    "goodbye enough",
  ]);
});

Deno.test("Link loses only the message that is too long for the transport", async () => {
  const { link, connection, calls } = setUp();
  connection.failure = new RangeError("too long");
  for (let i = 0; i < 3; i++) link.send(data(i), "data", 1);
  await turn();
  assertEquals(describe(connection.sent), ["data 1", "data 2"]);
  assertEquals(calls, [["oversized", "too long"]]);
  assertEquals(link.queued, 0);
  link.end("done");
});

Deno.test("Link ends when sending fails", async () => {
  const { link, connection, clock, calls, errors } = setUp();
  connection.failure = new Error("it broke");
  link.send(data(0), "data", 1);
  link.send(data(1), "data", 1);
  await turn();
  assert(!link.open);
  assert(!link.send(data(2), "data", 1));
  await pass(clock, 250);
  assertEquals(calls, [["ended", "it broke"]]);
  assert(errors[0] instanceof Error);
  assertEquals(clock.pending, 0);
});

Deno.test("Link reads messages that a peer sent before it closed, although sending fails", async () => {
  const { link, connection, clock, calls, errors } = setUp({
    received: (message) => {
      if (message[0] === 2) link.farewell("the node leaves");
      return undefined;
    },
  });
  link.start();
  connection.failure = new Error("the other end has closed");
  link.send(data(0), "data", 1);
  await turn();
  connection.arrive(Uint8Array.of(1));
  connection.arrive(Uint8Array.of(2));
  connection.arrive(null);
  await turn();
  assertEquals(calls, [
    ["received", 1],
    ["received", 2],
    ["ended", "the node leaves"],
  ]);
  assertEquals(errors, [null]);
  assertEquals(clock.pending, 0);
});

Deno.test("Link.close() does not wait for a connection on which sending has failed", async () => {
  const { link, connection, clock, calls } = setUp();
  link.start();
  connection.failure = new Error("the other end has closed");
  link.send(data(0), "data", 1);
  await turn();
  await link.close("enough");
  assertEquals(calls, [["ended", "enough"]]);
  assertEquals(clock.pending, 0);
});

Deno.test("Link.send() accepts a message longer than the outbox if the queue is empty", async () => {
  const { link, connection, clock, calls } = setUp({
    limits: { highWaterMark: 100, outbox: 1_000 },
  });
  await pass(clock, 60_000);
  assert(link.send(data(1, 2_000), "data", 1));
  assert(link.send(data(2), "data", 1) || link.dropping);
  await pass(clock, 60_000);
  assert(!link.dropping);
  assertEquals(calls, []);
  assertEquals(describe(connection.sent)[0], "data 1");
  link.end("done");
});

Deno.test("Link limits its control lane, and counts rejected frames", () => {
  const { link, connection, limitHits } = setUp({
    limits: { controlOutbox: 100_000 },
  });
  connection.held = true;
  let taken = 0;
  while (link.send(control(1, 1_000), "control", 0)) taken++;
  assert(taken >= 100 && taken < 110, `${taken} were taken`);
  assertEquals(limitHits.controlOutbox, 1);
  assert(link.send(data(0), "data", 1), "the data lane has its own bound");
  link.end("done");
});

Deno.test("Link ends with the reason of the goodbye, and fails without one", async () => {
  for (const farewell of [null, "the node leaves"]) {
    const { link, connection, calls, errors } = setUp();
    link.start();
    if (farewell) link.farewell(farewell);
    connection.arrive(null);
    await turn();
    const reason = farewell ?? "the connection ended without a goodbye";
    assertEquals(calls, [["ended", reason]]);
    assertEquals(errors[0] instanceof Error, farewell === null);
  }
});

Deno.test("Link ends with the error that its owner throws for a message", async () => {
  const { link, connection, calls } = setUp({
    received: () => {
      throw new ProtocolError("nonsense");
    },
  });
  link.start();
  connection.arrive(Uint8Array.of(1));
  connection.arrive(Uint8Array.of(2));
  await turn();
  assertEquals(calls, [["received", 1], ["ended", "nonsense"]]);
  assert(connection.closes[0] instanceof ProtocolError);
});

Deno.test("Link pauses reading until the promise of its owner settles", async () => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const { link, connection, calls } = setUp({
    received: (message) => message[0] === 1 ? promise : undefined,
  });
  link.start();
  for (const number of [1, 2, 3]) connection.arrive(Uint8Array.of(number));
  await turn();
  assertEquals(calls, [["received", 1]]);
  resolve();
  await turn();
  assertEquals(calls, [["received", 1], ["received", 2], ["received", 3]]);
  link.end("done");
});

Deno.test("Link reads 1 MiB, then lets the event loop turn", async () => {
  for (
    const connection of [
      new FakeConnection(),
      new FakeInPlace(new FakeFraming(9)),
    ]
  ) {
    let received = 0;
    const { link, clock } = setUpOver(connection, {
      received: () => {
        received++;
        return undefined;
      },
    });
    link.start();
    for (let i = 0; i < 80; i++) connection.arrive(new Uint8Array(60_000));
    const perTurn = Math.ceil(1_048_576 / 60_512);
    for (let turns = 1; received < 80; turns++) {
      await turn();
      assertEquals(received, Math.min(80, turns * perTurn));
      clock.tick(0);
    }
    link.end("done");
    assertEquals(clock.pending, 0);
  }
});

Deno.test("Link passes on no messages after its end", async () => {
  const { link, connection, calls } = setUp();
  link.start();
  await turn();
  link.end("first");
  link.end("second");
  connection.arrive(Uint8Array.of(1));
  await turn();
  assertEquals(calls, [["ended", "first"]]);
});

Deno.test("Link.room() resolves when the link ends", async () => {
  const { link, connection } = setUp();
  connection.held = true;
  for (let i = 0; i < 4; i++) link.send(data(i), "data", 1);
  const room = link.room();
  link.end("done");
  assert(await isSettled(room));
});

// -- Frames without copies --

/** A framing with a header of two bytes: a number, and the length of the message. */
class FakeFraming implements Framing {
  readonly size = 2;
  /** Number of written headers. */
  writes = 0;
  readonly #number: number;

  constructor(number: number) {
    this.#number = number;
  }

  write(frame: Uint8Array): void {
    this.writes++;
    frame.set([this.#number, frame.length - this.size]);
  }
}

/** An in-place connection. The test is its other end. */
class FakeInPlace extends FakeConnection implements InPlaceConnection {
  /** Frames that were sent without a copy. */
  readonly frames: Uint8Array[] = [];
  /** Calls of `receive`, `borrow` and `keep`. */
  readonly asked: ("receive" | "borrow" | "keep")[] = [];
  readonly framing: Framing;
  readonly #onTheirWay: ((() => void) | undefined)[] = [];

  constructor(framing: Framing) {
    super();
    this.framing = framing;
  }

  async sendFrame(frame: Uint8Array, done?: () => void): Promise<void> {
    const sending = this.send(frame.subarray(this.framing.size));
    const taken = this.sent.at(-1)?.byteOffset;
    if (taken === frame.byteOffset + this.framing.size) {
      this.frames.push(frame);
      this.#onTheirWay.push(done);
    }
    await sending;
  }

  /** Completes sending all frames. */
  left(): void {
    for (const done of this.#onTheirWay.splice(0)) done?.();
  }

  override receive(): Promise<Uint8Array | null> {
    this.asked.push("receive");
    return super.receive();
  }

  borrow(_options?: ReceiveOptions): Promise<Uint8Array | null> {
    this.asked.push("borrow");
    return super.receive();
  }

  keep(): void {
    this.asked.push("keep");
  }
}

/** Creates a data frame in a slab that only this test retains. */
function inSlab(pool: SlabPool, number: number): { frame: Frame; slab: Slab } {
  const slab = pool.take(64);
  const bytes = slab.bytes.subarray(7, 7 + FRAMING_ROOM + 10);
  const frame = new Frame(bytes, slab);
  protocol.writeHeader("data", frame.message);
  frame.message[4] = number;
  return { frame, slab };
}

Deno.test("Link sends a frame without a copy, and links with one framing share the header", async () => {
  const framing = new FakeFraming(9);
  const pool = new SlabPool();
  const links = [0, 1, 2].map(() => setUpOver(new FakeInPlace(framing)));
  const { frame, slab } = inSlab(pool, 7);
  for (const { link } of links) link.send(frame, "data", 1);
  await turn();
  for (const { link, connection } of links) {
    assertEquals(connection.frames.length, 1);
    const [sent] = connection.frames;
    assertEquals(sent, Uint8Array.of(9, 10, ...frame.message));
    assertStrictEquals(sent?.buffer, slab.bytes.buffer);
    assertEquals(sent?.byteOffset, 7 + FRAMING_ROOM - 2);
    link.end("done");
  }
  assertEquals(framing.writes, 1);
});

Deno.test("Link sends its own frames without a copy, too", async () => {
  const { link, connection } = setUpOver(new FakeInPlace(new FakeFraming(9)));
  link.send(control(3), "control", 0);
  link.send(data(4, 10), "data", 1);
  await link.close("enough");
  assertEquals(connection.frames.length, 3);
  assertEquals(connection.frames.map(([number]) => number), [9, 9, 9]);
  assertEquals(describe(connection.sent), [
    "control 3",
    "data 4",
    "goodbye enough",
  ]);
});

Deno.test("Link retains the memory of a frame until all links have sent it", async () => {
  const framing = new FakeFraming(9);
  const pool = new SlabPool();
  const links = [0, 1].map(() => setUpOver(new FakeInPlace(framing)));
  const { frame, slab } = inSlab(pool, 7);
  for (const { link, connection } of links) {
    // The frame waits in the queue of the second link.
    if (link === links[1]?.link) {
      connection.held = true;
      link.send(data(1, 10), "data", 1);
    }
    assert(link.send(frame, "data", 1));
  }
  slab.release();
  const isFree = (): boolean => pool.take(64) === slab;
  assert(!isFree());
  await turn();
  links[0]?.connection.left();
  assert(!isFree());
  links[1]?.connection.left();
  assert(!isFree(), "it is still in the queue");
  links[1]?.connection.release();
  await turn();
  assert(!isFree(), "it was handed over, but has not left");
  links[1]?.connection.left();
  assert(isFree());
  for (const { link } of links) link.end("done");
});

Deno.test("Link does not reuse the memory of a frame that was not sent", async () => {
  for (const how of ["it ends", "it is too long", "it is dropped"]) {
    const { link, connection } = setUpOver(new FakeInPlace(new FakeFraming(9)));
    const pool = new SlabPool();
    const { frame, slab } = inSlab(pool, 7);
    // Another owner retains the slab, too.
    slab.retain();
    if (how === "it is dropped") {
      connection.held = true;
      while (link.send(data(1), "data", 1));
      assert(!link.send(frame, "data", 1));
    } else {
      if (how === "it is too long") {
        connection.failure = new RangeError("too long");
      } else connection.held = true;
      link.send(frame, "data", 1);
      await turn();
    }
    link.end("done");
    slab.release();
    assert(pool.take(64) !== slab, how);
    slab.release();
    // A dropped frame was never retained.
    assertEquals(pool.take(64) === slab, how === "it is dropped", how);
  }
});

Deno.test("Link copies a frame that has another header, or no room for one", async () => {
  const pool = new SlabPool();
  const { frame, slab } = inSlab(pool, 7);
  const wide: Framing = { size: FRAMING_ROOM + 1, write: () => {} };
  const links = [new FakeFraming(9), new FakeFraming(8), wide]
    .map((framing) => setUpOver(new FakeInPlace(framing)));
  const plain = setUp();
  for (const { link } of [...links, plain]) {
    assert(link.send(frame, "data", 1));
  }
  slab.release();
  await turn();
  assertEquals(links.map(({ connection }) => connection.frames.length), [
    1,
    0,
    0,
  ]);
  for (const { connection } of [...links, plain]) {
    assertEquals(describe(connection.sent), ["data 7"]);
  }
  // A copy does not show when the other links have sent the frame.
  for (const { connection } of links) connection.left();
  assert(pool.take(64) !== slab);
  for (const { link } of [...links, plain]) link.end("done");
});

Deno.test("Link loses only a frame that is too long for an in-place connection", async () => {
  const { link, connection, calls } = setUpOver(
    new FakeInPlace(new FakeFraming(9)),
  );
  connection.failure = new RangeError("too long");
  for (let i = 0; i < 3; i++) link.send(data(i), "data", 1);
  await turn();
  assertEquals(describe(connection.sent), ["data 1", "data 2"]);
  assertEquals(calls, [["oversized", "too long"]]);
  assertEquals(link.queued, 0);
  link.end("done");
});

/** Returns how a link reads messages. `keeps` says which ones its owner keeps views of. */
async function readBy(
  connection: FakeConnection,
  keeps: readonly (boolean | null)[],
): Promise<boolean[]> {
  const lents: boolean[] = [];
  const link = new Link({
    received(link, _message, lent) {
      const keep = keeps[lents.length] ?? null;
      lents.push(lent);
      if (keep !== null) link.keep(keep);
      return undefined;
    },
    congestion: () => {},
    slow: () => {},
    oversized: () => {},
    ended: () => {},
  }, {
    peer: peer("ada"),
    connection,
    maxMessage: 1_048_576,
    protocol,
    clock: new VirtualClock(),
    limits: LIMITS,
    limitHits: noLimitHits(),
    slowLink: "drop-newest",
    queued: { bytes: 0 },
  });
  link.start();
  for (let number = 0; number < keeps.length; number++) {
    connection.arrive(Uint8Array.of(number));
    await turn();
  }
  link.end("done");
  await turn();
  return lents;
}

Deno.test("Link borrows messages while nobody keeps views of them", async () => {
  const connection = new FakeInPlace(new FakeFraming(9));
  const lents = await readBy(connection, [
    null,
    false,
    true, // kept; the next is copied out
    null,
    true,
    false, // borrowed again from here on
    null,
  ]);
  assertEquals(lents, [true, true, true, false, false, false, true]);
  assertEquals(connection.asked, [
    ...["borrow", "borrow", "borrow", "keep"],
    ...["receive", "receive", "keep", "receive", "borrow", "borrow"],
  ]);
});

Deno.test("Link lends no messages if its connection cannot", async () => {
  const lents = await readBy(new FakeConnection(), [null, true, false, null]);
  assertEquals(lents, [false, false, false, false]);
});

/** A connection with a partly received message. */
class FakeArriving extends FakeConnection {
  arriving: { message: number; bytes: number } | null = null;
}

Deno.test("Link ends if a message takes longer than 10 s to arrive", () => {
  const connection = new FakeArriving();
  const { link, calls, limitHits } = setUpOver(connection);
  for (let second = 0; second < 10; second++) {
    connection.arriving = { message: 1, bytes: 1 + 4_096 * second };
    link.checkArrival(1_000);
  }
  assertEquals(calls, []);
  link.checkArrival(1_000);
  assertEquals(calls, [["ended", "a message took longer than 10 s to arrive"]]);
  assertEquals([limitHits.frameTime, limitHits.minReceiveRate], [1, 0]);
});

Deno.test("Link ends if a message arrives too slowly", () => {
  const connection = new FakeArriving();
  const { link, calls, limitHits } = setUpOver(connection);
  connection.arriving = { message: 1, bytes: 5_000 };
  for (let second = 0; second < 5; second++) link.checkArrival(1_000);
  assertEquals(calls, []);
  link.checkArrival(1_000);
  assertEquals(calls, [
    ["ended", "a message arrived at less than 1024 bytes per second"],
  ]);
  assertEquals([limitHits.frameTime, limitHits.minReceiveRate], [0, 1]);
});

Deno.test("Link accepts messages that arrive in time, with pauses between them", () => {
  const connection = new FakeArriving();
  const { link, calls } = setUpOver(connection);
  for (let second = 0; second < 60; second++) {
    connection.arriving = second % 7 === 6
      ? null
      : { message: Math.floor(second / 4), bytes: 1 };
    link.checkArrival(1_000);
  }
  assertEquals(calls, []);
  link.end("done");
});

Deno.test('Link with the policy "wait" lets senders wait, and ends after 10 s', async () => {
  const { link, connection, clock, calls } = setUp({ slowLink: "wait" });
  connection.held = true;
  for (let i = 0; i < 3; i++) link.send(data(i), "data", 1);
  await pass(clock, 9_000);
  assertEquals(calls, [["slow", true]]);
  assert(link.congested);
  assert(!link.dropping);
  assert(link.send(data(3), "data", 1), "there is room in the outbox");
  assert(!await isSettled(link.room()));
  await pass(clock, 2_000);
  assertEquals(calls.at(-1), ["ended", "it has been stalled for 10 s"]);
});

Deno.test('Link with the policy "wait" drops events above its outbox if the sender does not wait', async () => {
  const { link, connection, clock } = setUp({ slowLink: "wait" });
  connection.held = true;
  for (let i = 0; i < 20; i++) link.send(data(i), "data", 1);
  assert(!link.send(data(20), "data", 1));
  connection.release();
  await pass(clock, 100);
  assert(describe(connection.sent).some((sent) => sent.startsWith("gap")));
  link.end("done");
});

Deno.test('Link with the policy "close" ends after a second without progress', async () => {
  const { link, connection, clock, calls } = setUp({ slowLink: "close" });
  connection.held = true;
  for (let i = 0; i < 3; i++) link.send(data(i), "data", 1);
  await pass(clock, 1_250);
  assertEquals(calls, [
    ["slow", true],
    ["ended", "it has been stalled for 1 s"],
  ]);
});

Deno.test('Link with the policy "close" ends above its outbox', () => {
  const { link, connection, calls, limitHits } = setUp({ slowLink: "close" });
  connection.held = true;
  for (let i = 0; i < 22; i++) link.send(data(i), "data", 1);
  assertEquals(calls, [["ended", "its queue is full"]]);
  assertEquals(limitHits.outbox, 1);
});

Deno.test("Link drops frames above a number of them", () => {
  const { link, connection, limitHits } = setUp({
    limits: { outboxFrames: 3 },
  });
  connection.held = true;
  const taken = [1, 2, 3, 4, 5, 6].map((i) => link.send(data(i, 5), "data", 1));
  // The first frame is being sent, so it is not in the queue.
  assertEquals(taken, [true, true, true, true, false, false]);
  assertEquals(limitHits.outboxFrames, 1);
  link.end("done");
});

Deno.test("Link drops frames if all links together have queued too much, but not below its high-water mark", () => {
  const queued = { bytes: 0 };
  const limits = { outboxTotal: 300 };
  const one = setUp({ limits, queued });
  const two = setUp({ limits, queued });
  one.connection.held = two.connection.held = true;
  for (let i = 0; i < 5; i++) assert(one.link.send(data(i), "data", 1));
  assertEquals(queued.bytes, 250);
  // This link is below its mark: senders that wait for congested links must lose no events.
  assert(two.link.send(data(0), "data", 1));
  assert(two.link.send(data(1), "data", 1));
  assert(!two.link.send(data(2), "data", 1));
  assertEquals(two.limitHits.outboxTotal, 1);
  one.link.end("done");
  assertEquals(queued.bytes, 100);
  two.link.end("done");
  assertEquals(queued.bytes, 0);
});

Deno.test("Link.probe() sends one probe, and waits for the answer", async () => {
  const { link, connection } = setUp();
  const first = link.probe(500);
  const second = link.probe(500);
  await turn();
  assertEquals(connection.sent.map((frame) => protocol.readHeader(frame)), [
    "echo",
  ]);
  link.probeAnswered();
  assertEquals([await first, await second], [true, true]);
  const third = link.probe(500);
  link.end("over");
  assertEquals([await third, await link.probe(500)], [false, false]);
});

Deno.test("Link.probe() ends in time, and ignores a late answer", async () => {
  const { link, clock } = setUp();
  const first = link.probe(500);
  clock.tick(499);
  assertEquals(await isSettled(first), false);
  clock.tick(1);
  assertEquals(await first, false);
  link.probeAnswered();
  const second = link.probe(500);
  assertEquals(await isSettled(second), false);
  link.probeAnswered();
  assertEquals(await second, true);
});

Deno.test("Link.probe() gives the peer more time after a pause of this node", async () => {
  const virtual = new VirtualClock();
  let behind = 0;
  const { link } = setUp({
    clock: {
      now: () => virtual.now() + behind,
      after: (delay, callback) => virtual.after(delay, callback),
      soon: (callback) => virtual.soon(callback),
    },
  });
  const answer = link.probe(500);
  behind = 2_000;
  virtual.tick(500);
  assertEquals(await isSettled(answer), false);
  link.probeAnswered();
  assertEquals(await answer, true);
});

Deno.test("Link.answerProbe() sends the answer before events", async () => {
  const { link, connection } = setUp();
  connection.held = true;
  link.send(data(1), "data", 1);
  link.send(data(2), "data", 1);
  link.answerProbe();
  connection.release();
  await turn();
  assertEquals(describe(connection.sent), [
    "data 1",
    "echoed undefined",
    "data 2",
  ]);
});
