import {
  assert,
  assertEquals,
  assertRejects,
  assertStrictEquals,
  assertThrows,
} from "@std/assert";
import {
  filled,
  framed,
  join,
  KIB,
  noise,
  REMOTE,
  TestStream,
  ticks,
} from "./_test_stream.ts";
import { frame } from "./framing.ts";
import { ConnectionError } from "./types.ts";

// -- Closing --

Deno.test("frame().close() flushes the queue, then closes the stream once", async () => {
  const stream = new TestStream();
  const connection = frame(stream, { remote: REMOTE });
  const gate = Promise.withResolvers<void>();
  stream.holdWrites(gate.promise);
  connection.send(filled(1, 1));
  connection.send(filled(1, 2));
  const closing = connection.close();
  assertStrictEquals(connection.close(), closing);
  assertEquals(stream.closedWith, []);
  gate.resolve();
  await closing;
  assertEquals(stream.written.length, 2);
  assertEquals(stream.closedWith, [undefined]);
});

Deno.test("frame().close() with a reason drops the queue, even during a flush", async () => {
  const stream = new TestStream();
  const connection = frame(stream, { remote: REMOTE, highWaterMark: 1 });
  const gate = Promise.withResolvers<void>();
  stream.holdWrites(gate.promise);
  const waiting = connection.send(filled(1, 1));
  connection.send(filled(1, 2));
  const closing = connection.close();
  const reason = new Error("no time");
  await connection.close(reason);
  await closing;
  const error = await assertRejects(() => waiting, ConnectionError);
  assertStrictEquals(error.cause, reason);
  gate.resolve();
  await gate.promise;
  assertEquals(stream.closedWith, [error]);
  // Only the pending write; nothing followed.
  assert(stream.written.length <= 1);
});

Deno.test("frame().close() never rejects, even if closing the stream throws", async () => {
  for (const reason of [undefined, new Error("enough")]) {
    const stream = new TestStream();
    stream.close = () => {
      throw new Error("closed already");
    };
    await frame(stream, { remote: REMOTE }).close(reason);
  }
});

Deno.test("frame() causes no unhandled rejection", async () => {
  const stream = new TestStream(Uint8Array.of(255, 255, 255, 255));
  const connection = frame(stream, { remote: REMOTE, maxMessage: 1 });
  connection.send(filled(2, 1));
  connection.receive();
  connection.receive();
  await connection.close(new Error("enough"));
  connection.send(filled(1, 1));
  connection.receive();
  // Unhandled rejections are reported between turns of the event loop.
  await new Promise((resolve) => setTimeout(resolve, 0));
});

Deno.test("frame() throws a RangeError for invalid limits", () => {
  for (const value of [0, -1, 1.5, NaN, 2 ** 32]) {
    const options = { remote: REMOTE, maxMessage: value };
    assertThrows(() => frame(new TestStream(), options), RangeError);
  }
  assertThrows(
    () => frame(new TestStream(), { remote: REMOTE, highWaterMark: 0 }),
    RangeError,
    "highWaterMark 0",
  );
});

Deno.test("frame() reports the progress of the next message while receiving", async () => {
  for (const size of [10, 300 * KIB]) {
    const bytes = framed(noise(1, size));
    const half = bytes.length >> 1;
    const rest = Promise.withResolvers<void>();
    const stream = new TestStream(bytes.subarray(0, half));
    const read = stream.read.bind(stream);
    stream.read = async (buffer) => {
      const count = await read(buffer);
      if (count !== null) return count;
      await rest.promise;
      const late = new TestStream(bytes.subarray(half));
      stream.read = late.read.bind(late);
      return await stream.read(buffer);
    };
    await using connection = frame(stream, { remote: REMOTE });
    assertEquals(connection.arriving, null);
    const received = connection.receive();
    await ticks(50);
    assertEquals(connection.arriving, { message: 0, bytes: half });
    rest.resolve();
    assertEquals((await received)?.length, size);
    assertEquals(connection.arriving, null);
  }
});

// -- Goodbye --

const GOODBYE = Uint8Array.of(255, 255, 255, 255);
const POLITE = { remote: REMOTE, goodbye: true };

Deno.test("frame() sends the agreed goodbye after all messages", async () => {
  const stream = new TestStream();
  const connection = frame(stream, POLITE);
  connection.send(filled(3, 7));
  await connection.close();
  assertEquals(join(...stream.written), join(framed(filled(3, 7)), GOODBYE));
  assertEquals(stream.closedWith, [undefined]);
});

Deno.test("frame() sends no goodbye on close with a reason", async () => {
  const stream = new TestStream();
  await frame(stream, POLITE).close(new Error("enough"));
  assertEquals(stream.written, []);
});

Deno.test("frame() treats a goodbye as the end, however it is split", async () => {
  const bytes = join(framed(filled(3, 7)), GOODBYE);
  for (let cut = 0; cut <= bytes.length; cut++) {
    const stream = new TestStream(bytes.subarray(0, cut), bytes.subarray(cut));
    const connection = frame(stream, POLITE);
    assertEquals(await connection.receive(), filled(3, 7));
    assertStrictEquals(await connection.receive(), null);
    assertStrictEquals(await connection.receive(), null);
    await connection.close();
  }
});

Deno.test("frame() treats an end without the agreed goodbye as a broken connection", async () => {
  const connection = frame(new TestStream(framed(filled(3, 7))), POLITE);
  assertEquals(await connection.receive(), filled(3, 7));
  await assertRejects(
    () => connection.receive(),
    ConnectionError,
    "ended without a goodbye",
  );
  await connection.close();
});

Deno.test("frame() without goodbyes refuses one as a message that is too long", async () => {
  const connection = frame(new TestStream(GOODBYE), { remote: REMOTE });
  await assertRejects(() => connection.receive(), ConnectionError, "at most");
  await connection.close();
});
