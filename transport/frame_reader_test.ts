import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertRejects,
  assertStrictEquals,
  assertStringIncludes,
} from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../tests/harness/seeds.ts";
import {
  assertSame,
  cutUp,
  filled,
  framed,
  join,
  joined,
  KIB,
  noise,
  REMOTE,
  TestStream,
} from "./_test_stream.ts";
import { frame } from "./framing.ts";
import { ConnectionError } from "./types.ts";

// -- Reading --

Deno.test("frame() returns the same messages however the bytes are split", async () => {
  const messages = [filled(3, 1), filled(0, 0), filled(5, 2), filled(1, 3)];
  const bytes = join(...messages.map(framed));
  for (let first = 0; first <= bytes.length; first++) {
    for (let second = first; second <= bytes.length; second++) {
      const stream = new TestStream(
        bytes.slice(0, first),
        bytes.slice(first, second),
        bytes.slice(second),
      );
      await using connection = frame(stream, { remote: REMOTE });
      assertEquals(await Array.fromAsync(connection), messages);
    }
  }
});

testSeeds(
  "frame() returns arbitrary messages, split anywhere, with writes of any length",
  1,
  async (seed) => {
    const message = fc.uint8Array({ maxLength: 20 * KIB });
    await fc.assert(
      fc.property(
        fc.array(message, { maxLength: 8 }),
        fc.integer({ min: 1, max: 9 * KIB }),
        fc.integer({ min: 1, max: 9 * KIB }),
        async (messages, maxWrite, cut) => {
          const out = new TestStream();
          out.maxWrite = maxWrite;
          await using sender = frame(out, { remote: REMOTE });
          for (const message of messages) await sender.send(message);
          await sender.close();
          const bytes = join(...out.written);
          const chunks: Uint8Array[] = [];
          for (let start = 0; start < bytes.length; start += cut) {
            chunks.push(bytes.slice(start, start + cut));
          }
          await using receiver = frame(new TestStream(...chunks), {
            remote: REMOTE,
          });
          assertEquals(await Array.fromAsync(receiver), messages);
        },
      ),
      { seed, numRuns: 50 },
    );
  },
);

testSeeds(
  "frame() returns a message, null or a ConnectionError for arbitrary bytes",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(
        fc.array(fc.uint8Array({ minLength: 1, maxLength: 40 })),
        async (chunks) => {
          await using connection = frame(new TestStream(...chunks), {
            remote: REMOTE,
            maxMessage: 64,
          });
          try {
            for await (const message of connection) {
              assert(
                message.length <= 64,
              );
            }
          } catch (error) {
            assertInstanceOf(error, ConnectionError);
          }
        },
      ),
      { seed, numRuns: 100 },
    );
  },
);

Deno.test("frame() refuses a length over the limit when the header arrives", async () => {
  for (const size of [1025, 0x7fffffff, 0x80000000, 0xffffffff]) {
    const header = new Uint8Array(4);
    new DataView(header.buffer).setUint32(0, size);
    const stream = new TestStream(header);
    await using connection = frame(stream, {
      remote: REMOTE,
      maxMessage: 1024,
    });
    const error = await assertRejects(
      () => connection.receive(),
      ConnectionError,
    );
    assertStringIncludes(error.message, `${size} bytes from "${REMOTE}"`);
    assert(stream.readSizes.every((size) => size <= 2 * KIB));
    assertStrictEquals(stream.closedWith[0], error);
    assertStrictEquals(
      await assertRejects(() => connection.receive()),
      error,
    );
  }
});

Deno.test("frame() applies the limit of receive to messages that were read ahead", async () => {
  const stream = new TestStream(
    join(framed(filled(10, 1)), framed(filled(11, 2))),
  );
  await using connection = frame(stream, { remote: REMOTE });
  assertEquals((await connection.receive({ limit: 10 }))?.length, 10);
  await assertRejects(
    () => connection.receive({ limit: 10 }),
    ConnectionError,
    "11 bytes",
  );
  assertEquals(stream.readSizes.length, 1);
});

Deno.test("frame() does not let receive raise the limit", async () => {
  const stream = new TestStream(framed(filled(11, 1)));
  await using connection = frame(stream, { remote: REMOTE, maxMessage: 10 });
  await assertRejects(
    () => connection.receive({ limit: 100 }),
    ConnectionError,
  );
});

Deno.test("frame() rejects if the stream ends within a message", async () => {
  const bytes = framed(filled(5, 1));
  for (let length = 1; length < bytes.length; length++) {
    const stream = new TestStream(bytes.slice(0, length));
    await using connection = frame(stream, { remote: REMOTE });
    await assertRejects(
      () => connection.receive(),
      ConnectionError,
      "within a message",
    );
  }
});

Deno.test("frame() rejects if the stream ends within a long message", async () => {
  const bytes = framed(filled(400 * KIB, 1)).subarray(0, 300 * KIB);
  await using connection = frame(new TestStream(bytes), { remote: REMOTE });
  await assertRejects(
    () => connection.receive(),
    ConnectionError,
    "within a message",
  );
});

Deno.test("frame() uses a small read buffer until reads fill it, and again when it is quiet", async () => {
  const stream = new TestStream(
    ...Array.from({ length: 3 }, () => framed(filled(100 * KIB, 1))),
    framed(filled(10, 2)),
  );
  await using connection = frame(stream, { remote: REMOTE });
  const messages = await Array.fromAsync(connection);
  assertEquals(messages.map((message) => message.length), [
    100 * KIB,
    100 * KIB,
    100 * KIB,
    10,
  ]);
  assertEquals(stream.readSizes[0], 2 * KIB);
  assert(Math.max(...stream.readSizes) > 2 * KIB);
  assertEquals(stream.readSizes.at(-1), 2 * KIB);
});

Deno.test("frame() rejects with the cause if a read fails", async () => {
  const stream = new TestStream();
  const cause = new Error("cable cut");
  stream.read = () => Promise.reject(cause);
  await using connection = frame(stream, { remote: REMOTE });
  const error = await assertRejects(
    () => connection.receive(),
    ConnectionError,
    "cable cut",
  );
  assertStrictEquals(error.cause, cause);
  await assertRejects(() => connection.send(filled(1, 1)), ConnectionError);
});

// -- Borrowing --

Deno.test("frame().borrow() lends bytes that change with the next message", async () => {
  const stream = new TestStream(framed(filled(5, 1)), framed(filled(5, 2)));
  await using connection = frame(stream, { remote: REMOTE });
  const first = await connection.borrow();
  assertEquals(first, filled(5, 1));
  const second = await connection.borrow();
  assertEquals(second, filled(5, 2));
  assertEquals(first, filled(5, 2), "it was not lent, but copied");
});

Deno.test("frame().keep() keeps the lent message and all views of it unchanged", async () => {
  const stream = new TestStream(framed(filled(5, 1)), framed(filled(5, 2)));
  await using connection = frame(stream, { remote: REMOTE });
  const first = await connection.borrow();
  const part = first?.subarray(1, 3);
  connection.keep();
  assertEquals(await connection.borrow(), filled(5, 2));
  assertEquals(await connection.borrow(), null);
  assertEquals(first, filled(5, 1));
  assertEquals(part, filled(2, 1));
});

Deno.test("frame().keep() does nothing if no message was lent", async () => {
  const stream = new TestStream(framed(filled(5, 1)), framed(filled(5, 2)));
  await using connection = frame(stream, { remote: REMOTE });
  connection.keep();
  assertEquals(await connection.receive(), filled(5, 1));
  connection.keep();
  const second = await connection.borrow();
  assertEquals(second, filled(5, 2));
  assertEquals(stream.readSizes, [2 * KIB, 2 * KIB]);
});

testSeeds(
  "frame() never changes messages that were kept or received",
  1,
  async (seed) => {
    const step = fc.record({
      size: fc.oneof(
        { weight: 6, arbitrary: fc.nat(300) },
        { weight: 3, arbitrary: fc.nat(20 * KIB) },
        { weight: 1, arbitrary: fc.integer({ min: 200, max: 300 }) },
      ),
      how: fc.constantFrom("receive", "borrow", "keep", "spoil"),
    });
    const cut = fc.oneof(
      fc.integer({ min: 1, max: 500 }),
      fc.constant(100_000),
    );
    let lentMemory = 0;
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 1, maxLength: 60 }),
        fc.array(cut, { minLength: 1, maxLength: 10 }),
        async (steps, cuts) => {
          // Some messages of 200 to 300 KiB, near the size of a read buffer.
          const messages = steps.map(({ size, how }, index) =>
            noise(
              index,
              how === "keep" && index % 16 === 15 ? size * KIB : size,
            )
          );
          const bytes = joined(messages.map(framed));
          const stream = new TestStream(...cutUp(bytes, cuts));
          await using connection = frame(stream, { remote: REMOTE });
          const kept: { index: number; bytes: Uint8Array }[] = [];
          const buffers = new Set<ArrayBufferLike>();
          for (const [index, { how }] of steps.entries()) {
            const expected = messages[index] ?? filled(0, 0);
            const got =
              await (how === "receive"
                ? connection.receive()
                : connection.borrow());
            assertSame(got, expected, `message ${index}, ${how}`);
            if (got === null) {
              return;
            }
            if (how === "keep") {
              connection.keep();
            }
            if (how === "receive" || how === "keep") {
              kept.push({ index, bytes: got });
            } else {
              buffers.add(got.buffer);
              // The borrower may overwrite the message, but nothing else.
              if (how === "spoil") {
                got.fill(0xee);
              }
            }
          }
          assertEquals(await connection.borrow(), null);
          for (const { index, bytes } of kept) {
            assertSame(bytes, messages[index] ?? filled(0, 0), `kept ${index}`);
          }
          lentMemory += steps.length - buffers.size;
        },
      ),
      { seed, numRuns: 100 },
    );
    assert(lentMemory > 0, "no buffer was reused");
  },
);

Deno.test("frame() isolates messages from changes to kept bytes", async () => {
  const messages = Array.from({ length: 50 }, (_, i) => noise(i, 100 * i));
  const bytes = joined(messages.map(framed));
  const stream = new TestStream(...cutUp(bytes, [3_000, 70, 9_000]));
  await using connection = frame(stream, { remote: REMOTE });
  for (const message of messages) {
    const got = await connection.borrow();
    assertSame(got, message);
    connection.keep();
    got?.fill(0xee);
  }
});

Deno.test("frame().borrow() lends a message longer than a read buffer", async () => {
  const long = noise(1, 300 * KIB);
  const stream = new TestStream(
    joined([filled(3, 1), long, filled(3, 2), long, filled(3, 3)].map(framed)),
  );
  await using connection = frame(stream, { remote: REMOTE });
  const kept: (Uint8Array | null)[] = [];
  for (let i = 0; i < 5; i++) {
    kept.push(await connection.borrow());
    connection.keep();
  }
  assertEquals(await connection.borrow(), null);
  assertSame(kept[1], long);
  assertSame(kept[3], long);
  assertEquals([kept[0], kept[2], kept[4]], [1, 2, 3].map((i) => filled(3, i)));
});

Deno.test("frame().borrow() and receive() have the same limits and can alternate", async () => {
  for (const how of ["borrow", "receive"] as const) {
    const stream = new TestStream(
      joined([filled(10, 1), filled(10, 2), filled(11, 3)].map(framed)),
    );
    await using connection = frame(stream, { remote: REMOTE });
    assertEquals(await connection.borrow({ limit: 10 }), filled(10, 1));
    assertEquals(await connection.receive({ limit: 10 }), filled(10, 2));
    const error = await assertRejects(
      () => connection[how]({ limit: 10 }),
      ConnectionError,
      "11 bytes",
    );
    assertStrictEquals(await assertRejects(() => connection.borrow()), error);
    assertEquals(stream.readSizes.length, 1);
  }
});

Deno.test("frame() allows one pending receive or borrow", async () => {
  const stream = new TestStream();
  const arrival = Promise.withResolvers<number | null>();
  stream.read = (buffer) => {
    buffer.set(framed(filled(2, 1)));
    return arrival.promise;
  };
  await using connection = frame(stream, { remote: REMOTE });
  const pending = connection.borrow();
  await assertRejects(() => connection.receive(), TypeError, "pending");
  await assertRejects(() => connection.borrow(), TypeError, "pending");
  arrival.resolve(6);
  assertEquals(await pending, filled(2, 1));
});

Deno.test("frame().borrow() ends as receive() does", async () => {
  const gone = frame(new TestStream(), { remote: REMOTE });
  assertStrictEquals(await gone.borrow(), null);
  assertStrictEquals(await gone.borrow(), null);
  await gone.close();
  assertStrictEquals(await gone.borrow(), null);
  const short = frame(new TestStream(Uint8Array.of(0, 0, 0, 5, 1)), {
    remote: REMOTE,
  });
  const error = await assertRejects(() => short.borrow(), ConnectionError);
  assertStrictEquals(await assertRejects(() => short.borrow()), error);
});

Deno.test("frame() releases its large buffer when it is quiet, although messages are borrowed", async () => {
  const quiet = Array.from({ length: 5 }, () => framed(filled(10, 2)));
  const stream = new TestStream(
    ...Array.from({ length: 3 }, () => framed(filled(100 * KIB, 1))),
    ...quiet,
  );
  await using connection = frame(stream, { remote: REMOTE });
  while (await connection.borrow() !== null);
  assert(Math.max(...stream.readSizes) > 2 * KIB);
  assertEquals(stream.readSizes.slice(-4), [
    2 * KIB,
    2 * KIB,
    2 * KIB,
    2 * KIB,
  ]);
});

Deno.test("frame() releases its large buffer when it is quiet, although a message was kept", async () => {
  const quiet = Array.from({ length: 5 }, () => framed(filled(10, 2)));
  const stream = new TestStream(framed(filled(100 * KIB, 1)), ...quiet);
  await using connection = frame(stream, { remote: REMOTE });
  await connection.borrow();
  connection.keep();
  while (await connection.borrow() !== null);
  assertEquals(stream.readSizes.at(-1), 2 * KIB);
});

Deno.test("frame().keep() uses only small buffers on a quiet connection", async () => {
  const messages = Array.from({ length: 300 }, (_, i) => noise(i, 100));
  const stream = new TestStream(...messages.map(framed));
  await using connection = frame(stream, { remote: REMOTE });
  const kept: Uint8Array[] = [];
  for (;;) {
    const message = await connection.borrow();
    if (message === null) break;
    connection.keep();
    kept.push(message);
  }
  assertEquals(kept, messages);
  const buffers = new Set(kept.map(({ buffer }) => buffer));
  for (const { byteLength } of buffers) assertEquals(byteLength, 2 * KIB);
  // Each message takes 104 bytes, and a buffer is replaced before it is full.
  assert(buffers.size < 2 * 300 * 104 / (2 * KIB), `${buffers.size} buffers`);
});

Deno.test("frame() reuses buffers again after one was given away", async () => {
  const messages = Array.from({ length: 200 }, (_, i) => noise(i, 2_000));
  const stream = new TestStream(...messages.map(framed));
  await using connection = frame(stream, { remote: REMOTE });
  const buffers = new Set<ArrayBufferLike>();
  for (const [index, message] of messages.entries()) {
    const got = await connection.borrow();
    assert(got !== null);
    assertSame(got, message);
    if (index % 50 === 0) connection.keep();
    buffers.add(got.buffer);
  }
  assert(buffers.size <= 5, `${buffers.size} buffers for four that were kept`);
});
