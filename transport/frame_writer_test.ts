import {
  assert,
  assertEquals,
  assertRejects,
  assertStrictEquals,
} from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../tests/harness/seeds.ts";
import {
  assertSame,
  filled,
  framed,
  join,
  joined,
  KIB,
  noise,
  REMOTE,
  TestStream,
  ticks,
} from "./_test_stream.ts";
import { frame } from "./framing.ts";
import { ConnectionError } from "./types.ts";

// -- Writing --

Deno.test("frame() writes the first message at once and joins the next ones", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE });
  const gate = Promise.withResolvers<void>();
  stream.holdWrites(gate.promise);
  const messages = [1, 2, 3, 4].map((byte) => filled(byte, byte));
  for (const message of messages) connection.send(message);
  gate.resolve();
  await connection.close();
  assertEquals(stream.written, [
    framed(filled(1, 1)),
    join(...messages.slice(1).map(framed)),
  ]);
});

Deno.test("frame() has one pending write, and repeats short ones", async () => {
  const stream = new TestStream();
  stream.maxWrite = 7;
  let underWay = 0;
  const write = stream.write.bind(stream);
  stream.write = async (bytes) => {
    assertEquals(++underWay, 1);
    const written = await write(bytes);
    underWay--;
    return written;
  };
  await using connection = frame(stream, { remote: REMOTE });
  const messages = [filled(30, 1), filled(0, 0), filled(100, 2)];
  for (const message of messages) connection.send(message);
  await connection.close();
  assertEquals(join(...stream.written), join(...messages.map(framed)));
});

Deno.test("frame() returns one shared promise below the high-water mark", async () => {
  const stream = new TestStream();
  const gate = Promise.withResolvers<void>();
  stream.holdWrites(gate.promise);
  await using connection = frame(stream, {
    remote: REMOTE,
    highWaterMark: 100,
  });
  const first = connection.send(filled(10, 1));
  assertStrictEquals(connection.send(filled(10, 2)), first);
  const waiting = connection.send(filled(100, 3));
  assert(waiting !== first);
  gate.resolve();
  await waiting;
  assertStrictEquals(connection.send(filled(10, 4)), first);
});

Deno.test("frame() resolves send as soon as a short write has made room", async () => {
  const stream = new TestStream();
  stream.maxWrite = 10;
  await using connection = frame(stream, { remote: REMOTE, highWaterMark: 95 });
  await connection.send(filled(96, 1));
  // 100 bytes were queued, and one short write of 10 made room.
  assertEquals(stream.written.length, 1);
});

Deno.test("frame() copies sent bytes at once", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE });
  const message = filled(10, 1);
  connection.send(message);
  message.fill(2);
  await connection.close();
  assertEquals(stream.written, [framed(filled(10, 1))]);
});

Deno.test("frame() reuses one small copy buffer while it is quiet", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE });
  for (let i = 0; i < 100; i++) {
    connection.send(filled(100, i));
    await ticks(10);
    assertEquals(stream.written.length, i + 1);
  }
  assertEquals(new Set(stream.memory).size, 1);
  assertEquals(stream.memory[0]?.byteLength, 2 * KIB);
});

Deno.test("frame() refuses a message over the limit and stays usable", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE, maxMessage: 10 });
  await assertRejects(
    () => connection.send(filled(11, 1)),
    RangeError,
    "at most 10",
  );
  await connection.send(filled(10, 2));
  await connection.close();
  assertEquals(stream.written, [framed(filled(10, 2))]);
});

Deno.test("frame() can still receive after a write has failed", async () => {
  const stream = new TestStream(framed(filled(3, 1)));
  const cause = new Error("broken pipe");
  stream.write = () => Promise.reject(cause);
  await using connection = frame(stream, {
    remote: REMOTE,
    highWaterMark: 1,
  });
  const error = await assertRejects(
    () => connection.send(filled(1, 1)),
    ConnectionError,
    "broken pipe",
  );
  assertStrictEquals(error.cause, cause);
  await assertRejects(() => connection.send(filled(1, 1)), ConnectionError);
  assertEquals(await connection.receive(), filled(3, 1));
  assertStrictEquals(await connection.receive(), null);
});

// -- Sending in place --

/** Returns frames that are adjacent in memory. */
function inOneMemory(...messages: Uint8Array[]): Uint8Array[] {
  const memory = joined(messages.map(framed));
  let at = 0;
  return messages.map(({ length }) => memory.subarray(at, at += 4 + length));
}

Deno.test("frame().framing writes the header, and is the same for all connections", async () => {
  await using one = frame(new TestStream(), { remote: REMOTE });
  await using other = frame(new TestStream(), { remote: REMOTE });
  const { framing } = one;
  assertStrictEquals(framing, other.framing);
  assertEquals(framing.size, 4);
  for (const size of [0, 1, 255, 256, 65_536, 70_000]) {
    const bytes = filled(4 + size, 9);
    framing.write(bytes);
    assertSame(bytes, framed(filled(size, 9)));
  }
});

Deno.test("frame().sendFrame() joins adjacent frames without a copy", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE });
  const gate = Promise.withResolvers<void>();
  stream.holdWrites(gate.promise);
  const frames = inOneMemory(filled(1, 1), filled(0, 2), filled(3, 3));
  const apart = inOneMemory(filled(5_000, 4), filled(2, 5), filled(6_000, 6));
  for (const one of [...frames, ...apart]) connection.sendFrame(one);
  gate.resolve();
  await connection.close();
  assertEquals(stream.written.map(({ length }) => length), [
    5, // at once
    4 + 7, // the bytes behind it
    5_004 + 6 + 6_004,
  ]);
  assertEquals(
    stream.memory,
    [frames[0], frames[1], apart[0]].map((one) => one?.buffer),
  );
  assertSame(joined(stream.written), joined([...frames, ...apart]));
});

Deno.test("frame().sendFrame() sends frames of one memory in the order of the calls", async () => {
  const messages = [0, 1, 2, 3, 4].map((byte) => filled(5_000 + byte, byte));
  for (const order of [[1, 0, 2, 3, 4], [4, 3, 2, 1, 0], [0, 2, 4, 1, 3]]) {
    const stream = new TestStream();
    await using connection = frame(stream, { remote: REMOTE });
    const frames = inOneMemory(...messages);
    for (const index of order) {
      connection.sendFrame(frames[index] ?? filled(0, 0));
    }
    await connection.close();
    assertSame(
      joined(stream.written),
      joined(order.map((index) => framed(filled(5_000 + index, index)))),
    );
  }
});

Deno.test("frame().sendFrame() copies a small separate frame and calls done at once", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE });
  const gate = Promise.withResolvers<void>();
  stream.holdWrites(gate.promise);
  const done: number[] = [];
  connection.send(filled(1, 0));
  for (const byte of [1, 2, 3]) {
    const one = framed(filled(400, byte));
    connection.sendFrame(one, () => done.push(byte));
    assertEquals(done.at(-1), byte);
    one.fill(0xee);
  }
  connection.send(filled(1, 4));
  assertEquals(stream.written, []);
  gate.resolve();
  await connection.close();
  assertEquals(done, [1, 2, 3]);
  assertEquals(stream.written.length, 2);
  assertSame(
    joined(stream.written),
    joined([
      framed(filled(1, 0)),
      ...[1, 2, 3].map((byte) => framed(filled(400, byte))),
      framed(filled(1, 4)),
    ]),
  );
});

Deno.test("frame().sendFrame() sends a long frame without a copy, and calls done once all of it is written", async () => {
  const stream = new TestStream();
  stream.maxWrite = 5_000;
  await using connection = frame(stream, { remote: REMOTE });
  const long = framed(noise(1, 12_000));
  let leftWhenDone = 0;
  connection.send(filled(1, 0));
  connection.sendFrame(long, () => leftWhenDone = stream.written.length);
  connection.send(filled(1, 2));
  assertEquals(leftWhenDone, 0);
  await connection.close();
  // 5 bytes; then 5,000, 5,000 and 2,004; then 5.
  assertEquals(stream.written.length, 5);
  assertEquals(leftWhenDone, 4);
  assertEquals(
    stream.memory.map((memory) => memory === long.buffer),
    [false, true, true, true, false],
  );
});

Deno.test("frame().sendFrame() keeps the order if done sends a message", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE });
  connection.send(filled(1, 1));
  for (const byte of [2, 5]) {
    connection.sendFrame(framed(filled(1, byte)), () => {
      connection.send(filled(1, byte + 1));
      connection.sendFrame(framed(filled(1, byte + 2)));
    });
  }
  await connection.close();
  assertEquals(
    join(...stream.written),
    join(...[1, 2, 3, 4, 5, 6, 7].map((byte) => framed(filled(1, byte)))),
  );
});

Deno.test("frame().sendFrame() never calls done for a frame that was not written", async () => {
  for (const how of ["the write fails", "it is closed"]) {
    const stream = new TestStream();
    const gate = Promise.withResolvers<void>();
    stream.holdWrites(gate.promise);
    stream.maxWrite = 9_000;
    const connection = frame(stream, { remote: REMOTE });
    const done: number[] = [];
    for (let number = 0; number < 4; number++) {
      connection.sendFrame(
        framed(filled(5_000, number)),
        () => done.push(number),
      );
    }
    if (how === "it is closed") {
      const closing = connection.close(new Error("enough"));
      gate.resolve();
      await closing;
    } else {
      // The first frame is written completely, the others are not.
      const write = stream.write.bind(stream);
      stream.write = (bytes) =>
        stream.written.length < 1
          ? write(bytes)
          : Promise.reject(new Error("broken pipe"));
      gate.resolve();
      await connection.close();
    }
    await ticks(20);
    assertEquals(done, how === "it is closed" ? [] : [0]);
    await assertRejects(
      () => connection.sendFrame(framed(filled(1, 1)), () => done.push(9)),
      ConnectionError,
    );
    assert(!done.includes(9));
  }
});

Deno.test("frame().sendFrame() refuses a message over the limit and stays usable", async () => {
  const stream = new TestStream();
  await using connection = frame(stream, { remote: REMOTE, maxMessage: 10 });
  let done = false;
  await assertRejects(
    () => connection.sendFrame(framed(filled(11, 1)), () => done = true),
    RangeError,
    "Cannot send 11 bytes",
  );
  assert(!done);
  await connection.sendFrame(framed(filled(10, 2)));
  await connection.close();
  assertEquals(stream.written, [framed(filled(10, 2))]);
});

Deno.test("frame().sendFrame() waits above the high-water mark as send does", async () => {
  const stream = new TestStream();
  const gate = Promise.withResolvers<void>();
  stream.holdWrites(gate.promise);
  await using connection = frame(stream, {
    remote: REMOTE,
    highWaterMark: 100,
  });
  const [one, two, three] = inOneMemory(
    filled(10, 1),
    filled(40, 2),
    filled(60, 3),
  );
  assert(one && two && three);
  const first = connection.sendFrame(one);
  assertStrictEquals(connection.sendFrame(two), first);
  const waiting = connection.sendFrame(three);
  assert(waiting !== first);
  gate.resolve();
  await waiting;
  assertStrictEquals(connection.send(filled(10, 4)), first);
});

/** A stream whose writes accept scripted numbers of bytes and take scripted times. */
class SlowStream extends TestStream {
  /** Number of bytes written. */
  left = 0;
  /** Number of bytes written before the last write. */
  leftBefore = 0;
  /** `true` if bytes changed during the write that used them. */
  changed = false;
  readonly #pace: readonly Pace[];
  #writes = 0;

  constructor(pace: readonly Pace[]) {
    super();
    this.#pace = pace;
  }

  override async write(bytes: Uint8Array): Promise<number> {
    const { most, ticks: count } =
      this.#pace[this.#writes++ % this.#pace.length] ?? { most: 1, ticks: 0 };
    const taken = bytes.slice(0, most);
    await ticks(count);
    this.changed ||= taken.some((byte, index) => byte !== bytes[index]);
    this.written.push(taken);
    this.leftBefore = this.left;
    this.left += taken.length;
    return taken.length;
  }
}

/** Behaviour of one write. */
interface Pace {
  /** Maximum number of bytes that it accepts. */
  readonly most: number;
  /** Number of microtasks that it takes. */
  readonly ticks: number;
}

testSeeds(
  "frame() sends arbitrary messages in order, and does not use their memory after done",
  1,
  async (seed) => {
    const size = fc.oneof(
      { weight: 5, arbitrary: fc.nat(100) },
      { weight: 3, arbitrary: fc.nat(5_000) },
      { weight: 2, arbitrary: fc.nat(70_000) },
      { weight: 1, arbitrary: fc.nat(600_000) },
    );
    const step = fc.record({
      size,
      how: fc.constantFrom("send", "behind", "behind", "apart"),
      // Mostly without a pause; sometimes long enough for the queue to empty.
      pause: fc.oneof(
        { weight: 4, arbitrary: fc.constant(0) },
        { weight: 1, arbitrary: fc.nat(40) },
      ),
    });
    const pace = fc.record({
      most: fc.oneof(
        fc.constant(Infinity),
        fc.integer({ min: 1_000, max: 300_000 }),
      ),
      ticks: fc.nat(5),
    });
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 1, maxLength: 60 }),
        fc.array(pace, { minLength: 1, maxLength: 8 }),
        async (steps, paces) => {
          const stream = new SlowStream(paces);
          const connection = frame(stream, { remote: REMOTE });
          const messages = steps.map(({ size }, index) => noise(index, size));
          const memory = joined(messages.map(framed));
          const late: number[] = [];
          let start = 0;
          for (const [index, { how, pause }] of steps.entries()) {
            const message = messages[index] ?? filled(0, 0);
            const end = start + 4 + message.length;
            const inPlace = how === "behind"
              ? memory.subarray(start, end)
              : framed(message);
            let atOnce = true;
            let calls = 0;
            const done = (): void => {
              assertEquals(++calls, 1);
              if (!atOnce) {
                assert(
                  end <= stream.left,
                  "done was called before the frame was written",
                );
                assert(end > stream.leftBefore, "done was called too late");
                late.push(index);
              }
              inPlace.fill(0xee);
            };
            if (how === "send") {
              connection.send(message);
              message.fill(0xee);
            } else connection.sendFrame(inPlace, done);
            atOnce = false;
            start = end;
            await ticks(pause);
          }
          await connection.close();
          assert(!stream.changed, "bytes changed while they were written");
          const expected = steps.map(({ size }, index) =>
            framed(noise(index, size))
          );
          assertSame(joined(stream.written), joined(expected));
          assertEquals(late, late.toSorted((a, b) => a - b));
          const [first] = steps;
          if (first?.how !== "send") assertEquals(late[0], 0);
          for (const [index, { how, size }] of steps.entries()) {
            if (how === "apart" && size >= 4_096) assert(late.includes(index));
          }
        },
      ),
      { seed, numRuns: 25 },
    );
  },
);

testSeeds(
  "frame() reuses a copy buffer only after it was written",
  1,
  async (seed) => {
    // Long frames, which are not copied, separate the copied ones.
    const step = fc.oneof(
      { weight: 5, arbitrary: fc.nat(3_000) },
      { weight: 1, arbitrary: fc.nat(9_000) },
      { weight: 4, arbitrary: fc.constant("apart" as const) },
    );
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 100, maxLength: 300 }),
        fc.array(
          fc.record({
            most: fc.integer({ min: 3_000, max: 90_000 }),
            ticks: fc.integer({ min: 1, max: 30 }),
          }),
          { minLength: 1, maxLength: 5 },
        ),
        async (steps, paces) => {
          const stream = new SlowStream(paces);
          const connection = frame(stream, {
            remote: REMOTE,
            highWaterMark: 30_000,
          });
          const messages = steps.map((step, index) =>
            noise(index, step === "apart" ? 4_096 : step)
          );
          for (const [index, message] of messages.entries()) {
            await (steps[index] === "apart"
              ? connection.sendFrame(framed(message))
              : connection.send(message));
          }
          await connection.close();
          assert(!stream.changed, "bytes changed while they were written");
          assertSame(joined(stream.written), joined(messages.map(framed)));
        },
      ),
      { seed, numRuns: 20 },
    );
  },
);
