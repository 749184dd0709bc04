/** Streams between two nodes in virtual time. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { NodeUnreachableError } from "@devts/routing";
import { StreamError, type StreamFailure } from "../errors.ts";
import type { Stream } from "./stream.ts";
import type { StreamTypes } from "../types.ts";
import { isSettled, pass, passFor } from "../tests/_support.ts";
import { pair, slowLine, virtualWorld, type World } from "../tests/_world.ts";

interface Talk {
  say(text: string): void;
  talk: StreamTypes<unknown, unknown>;
}

/** Returns two nodes, and both ends of a stream that the first one opened. */
async function opened(world: World) {
  const { one, two } = await pair<Talk>(world);
  const taken: Stream[] = [];
  two.node.onStream("talk", (stream) => {
    taken.push(stream);
  });
  const here = await passFor(world.clock, one.node.openStream("bob", "talk"));
  const [there] = taken;
  assert(there);
  return { one: one.node, two: two.node, here, there, world };
}

/** Returns all messages until the end. */
async function all(stream: Stream): Promise<unknown[]> {
  const messages: unknown[] = [];
  for await (const message of stream) messages.push(message);
  return messages;
}

/** Returns bytes whose values depend on their offset. */
function pattern(length: number, seed = 1): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let i = 0; i < length; i++) bytes[i] = (i * 31 + (i >>> 8) + seed) & 255;
  return bytes;
}

async function fails(
  promise: Promise<unknown>,
  reason: StreamFailure,
): Promise<StreamError> {
  const error = await assertRejects(() => promise, StreamError);
  assertEquals(error.reason, reason);
  return error;
}

// -- Messages --

Deno.test("Node.openStream() opens a stream that carries values in both directions", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  assertEquals([here.name, here.peer], ["talk", "bob"]);
  assertEquals([there.name, there.peer], ["talk", "ada"]);
  const values = [1, "two", { three: [3] }, null, false, "", []];
  const said = (async () => {
    for (const value of values) await here.send(value);
    await here.close();
  })();
  const answered = (async () => {
    for await (const value of there) await there.send({ value });
    await there.close();
  })();
  const answers = await passFor(world.clock, all(here));
  assertEquals(answers, values.map((value) => ({ value })));
  await passFor(world.clock, Promise.all([said, answered]));
  await passFor(world.clock, Promise.all([here.closed, there.closed]));
});

Deno.test("Stream carries bytes of any length unchanged", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const lengths = [0, 1, 5, 2_048, 65_530, 65_536, 200_000, 1_048_576, 5e6, 0];
  const sent = lengths.map((length, i) => pattern(length, i));
  const sending = (async () => {
    for (const bytes of sent) await here.send(bytes);
    await here.close();
  })();
  const received = await passFor(world.clock, all(there));
  await passFor(world.clock, sending);
  assertEquals(received, sent);
});

Deno.test("Stream carries values longer than a frame between short ones", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const values = ["a", "x".repeat(3e6), pattern(10), { bytes: pattern(2e6) }];
  for (const value of values) here.send(value);
  here.close();
  assertEquals(await passFor(world.clock, all(there)), values);
});

Deno.test("Stream carries messages longer than its window without waiting for timers", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const start = world.clock.now();
  const messages = Array.from({ length: 10 }, (_, i) => pattern(4e6, i));
  const taken = all(there);
  for (const message of messages) {
    await passFor(world.clock, here.send(message));
  }
  here.close();
  const got = await passFor(world.clock, taken);
  assertEquals(got.length, messages.length);
  assert(
    got.every((one, i) => one instanceof Uint8Array && one[0] === i),
  );
  assert(world.clock.now() - start < 20, `${world.clock.now() - start} ms`);
});

Deno.test("Stream.send() resolves once its bytes may be reused", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const sending = (async () => {
    const bytes = new Uint8Array(50_000);
    for (let i = 0; i < 100; i++) {
      bytes.fill(i);
      await here.send(bytes);
    }
    await here.close();
  })();
  await pass(world.clock, 1_000);
  const received = await passFor(world.clock, all(there));
  await passFor(world.clock, sending);
  assertEquals(received.length, 100);
  for (const [i, bytes] of received.entries()) {
    assert(bytes instanceof Uint8Array && bytes.every((byte) => byte === i));
  }
});

Deno.test("Stream.readable and Stream.writable are web streams", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const sent = [pattern(300_000), pattern(7), pattern(100_000, 3)];
  const piping = ReadableStream.from(sent).pipeTo(here.writable);
  const received = passFor(world.clock, Array.fromAsync(there.readable));
  assertEquals(await received, sent);
  await passFor(world.clock, piping);
});

Deno.test("Stream stays open after a loop over it was left", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  for (const value of [1, 2, 3]) here.send(value);
  here.close();
  await pass(world.clock, 100);
  for await (const value of there) if (value === 1) break;
  assertEquals(await all(there), [2, 3]);
  assertEquals(await there.receive(), undefined);
});

Deno.test("Node.openStream() can open a stream to the same node", async () => {
  await using world = virtualWorld();
  const { node } = world.add<Talk>("ada");
  node.onStream("talk", async (stream) => {
    for await (const message of stream) await stream.send(message);
    await stream.close();
  });
  const stream = await passFor(world.clock, node.openStream("ada", "talk"));
  const sent = [pattern(100_000), "text", { a: 1 }];
  for (const message of sent) stream.send(message);
  stream.close();
  assertEquals(await passFor(world.clock, all(stream)), sent);
});

Deno.test("Node.openStream() keeps its order with earlier events", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world);
  const seen: string[] = [];
  two.node.on("say", (text) => {
    seen.push(text);
  });
  two.node.onStream("talk", () => {
    seen.push("stream");
  });
  await pass(world.clock, 0);
  one.node.emit("say", "first");
  one.node.send("bob", "say", "second");
  await passFor(world.clock, one.node.openStream("bob", "talk"));
  assertEquals(seen, ["first", "second", "stream"]);
});

Deno.test("Stream.release() lets later messages reuse the memory", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  for (const length of [50_000, 300_000, 3e6, 60_000]) {
    const buffers = new Set<ArrayBufferLike>();
    for (let i = 0; i < 20; i++) {
      here.send(pattern(length, i));
      const bytes = await passFor(world.clock, there.receive());
      assert(bytes instanceof Uint8Array);
      assertEquals(bytes, pattern(length, i));
      buffers.add(bytes.buffer);
      there.release(bytes);
      there.release(bytes); // no effect
      there.release(bytes.subarray(1)); // nor of a part
    }
    assertEquals(buffers.size, 1, `${length}`);
  }
});

// -- Back-pressure --

Deno.test("Stream.send() waits while about 2 MiB are not received", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const bytes = new Uint8Array(65_536);
  let sent = 0;
  const sending = (async () => {
    for (; sent < 100; sent++) await here.send(bytes);
  })();
  await pass(world.clock, 60_000);
  assert(sent >= 30 && sent <= 36, `${sent}`);
  for (let i = 0; i < 50; i++) await passFor(world.clock, there.receive());
  await pass(world.clock, 1_000);
  assert(sent >= 80 && sent <= 86, `${sent}`);
  for (let i = 0; i < 50; i++) await passFor(world.clock, there.receive());
  await passFor(world.clock, sending);
});

Deno.test("Stream receives the next message while the program has not taken a long one", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const messages = [pattern(5e6, 1), pattern(1e6, 2), pattern(5e6, 3)];
  let sent = 0;
  const sending = (async () => {
    for (; sent < messages.length; sent++) await here.send(messages[sent]);
  })();
  await pass(world.clock, 60_000);
  assertEquals(sent, 2);
  for (const message of messages) {
    assertEquals(await passFor(world.clock, there.receive()), message);
  }
  await passFor(world.clock, sending);
});

Deno.test("Streams take turns with messages longer than their windows", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world);
  const taken: string[] = [];
  two.node.onStream("talk", async (stream) => {
    for await (const bytes of stream) {
      assert(bytes instanceof Uint8Array);
      taken.push(`${bytes.length}`);
      stream.release(bytes);
    }
    await stream.close();
  });
  const lengths = [16_777_216, 3e6, 9e6, 2_097_152, 4e6, 12e6];
  const all = lengths.map(async (length) => {
    const stream = await one.node.openStream("bob", "talk");
    for (let i = 0; i < 3; i++) await stream.send(new Uint8Array(length));
    await stream.close();
    await stream.closed;
  });
  await passFor(world.clock, Promise.all(all));
  assertEquals(taken.length, 3 * lengths.length);
});

Deno.test("Stream.receive() gets a long message while others are not received", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world);
  const taken: Stream[] = [];
  two.node.onStream("talk", (stream) => {
    taken.push(stream);
  });
  const sent = [pattern(9e6, 1), pattern(9e6, 2), pattern(9e6, 3)];
  for (const bytes of sent) {
    const stream = await passFor(
      world.clock,
      one.node.openStream("bob", "talk"),
    );
    stream.send(bytes);
    await pass(world.clock, 1_000);
  }
  // The first message has arrived, and the others wait for credit.
  for (const i of [2, 1, 0]) {
    const stream = taken[i];
    assert(stream);
    const receiving = stream.receive();
    await pass(world.clock, 1_000);
    assert(await isSettled(receiving), `${i}`);
    assertEquals(await receiving, sent[i]);
  }
});

Deno.test("Stream fails if more than 8 MiB are sent without awaiting", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const bytes = new Uint8Array(1_000_000);
  for (let i = 0; i < 20; i++) here.send(bytes);
  await fails(here.send(bytes), "overflow");
  await fails(here.closed, "overflow");
  await pass(world.clock, 100);
  await fails(there.closed, "aborted");
});

Deno.test("Streams with one node take turns", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world);
  const counts = new Map<string, number>();
  let least = 0;
  two.node.onStream("talk", async (stream) => {
    const name = String(await stream.receive());
    for await (const _ of stream) {
      counts.set(name, (counts.get(name) ?? 0) + 1);
      if (counts.get(name) === 100) {
        least = Math.min(...counts.values());
        break;
      }
    }
  });
  const bytes = new Uint8Array(65_536);
  const streams = await passFor(
    world.clock,
    Promise.all([1, 2, 3, 4, 5].map(() => one.node.openStream("bob", "talk"))),
  );
  for (const [i, stream] of streams.entries()) {
    stream.send(`stream ${i}`);
    (async () => {
      for (;;) await stream.send(bytes);
    })().catch(() => {});
  }
  await pass(world.clock, 5_000);
  assert(least >= 80, `${least}`);
});

// -- Refusals --

Deno.test("Node.openStream() rejects at once if the other node does not handle the name", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair(world);
  const before = world.clock.now();
  const opening = one.node.openStream("bob", "nothing");
  const error = await fails(passFor(world.clock, opening), "unhandled");
  assertEquals(
    error.message,
    'The stream "nothing" with node "bob" failed: the node does not handle streams of this name',
  );
  assert(world.clock.now() - before < 10);
  assertEquals(two.node.counters.streamsRefused, 1);
});

Deno.test("Node.openStream() rejects for a node without a route", async () => {
  await using world = virtualWorld();
  const { node } = world.add("ada");
  await assertRejects(
    () => node.openStream("eve", "talk"),
    NodeUnreachableError,
  );
});

Deno.test("Node.openStream() rejects after its timeout, and if its signal aborts", async () => {
  await using world = virtualWorld();
  const { one } = await pair<Talk>(world);
  world.cut("bob");
  const late = one.node.openStream("bob", "talk", { timeout: 700 });
  const before = world.clock.now();
  await fails(passFor(world.clock, late), "timeout");
  assertEquals(world.clock.now() - before, 700);
  const controller = new AbortController();
  const { signal } = controller;
  const aborted = one.node.openStream("bob", "talk", { signal });
  controller.abort(new Error("enough"));
  await assertRejects(() => aborted, Error, "enough");
  await assertRejects(
    () => one.node.openStream("bob", "talk", { signal }),
    Error,
    "enough",
  );
  assertThrows(
    () => one.node.openStream("bob", "talk", { timeout: 0 }),
    RangeError,
  );
});

Deno.test("Node.openStream() rejects above the limit of either node", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world, { limits: { streams: 3 } });
  two.node.onStream("talk", () => {});
  const open = () => passFor(world.clock, one.node.openStream("bob", "talk"));
  const streams = [await open(), await open(), await open()];
  await assertRejects(open, StreamError, "3 streams already");
  streams[0]?.abort();
  await pass(world.clock, 100);
  await open();
  assertEquals(two.node.counters.streamsAccepted, 4);
  assertEquals(one.node.counters.limits.streams, 1);
});

Deno.test("Node.onStream() accepts one handler per name until it is disposed", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world);
  const handler = two.node.onStream("talk", () => {});
  assertThrows(() => two.node.onStream("talk", () => {}), TypeError, "already");
  handler[Symbol.dispose]();
  await fails(
    passFor(world.clock, one.node.openStream("bob", "talk")),
    "unhandled",
  );
  two.node.onStream("talk", () => {});
  await passFor(world.clock, one.node.openStream("bob", "talk"));
});

Deno.test("Stream.send() rejects invalid messages, and the stream stays usable", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world, {
    limits: { streamMessage: 1_000 },
  });
  let there: Stream | undefined;
  two.node.onStream("talk", (stream) => {
    there = stream;
  });
  const here = await passFor(world.clock, one.node.openStream("bob", "talk"));
  await assertRejects(() => here.send(undefined), TypeError, "undefined");
  await assertRejects(() => here.send(() => {}), TypeError, "Cannot send over");
  await assertRejects(
    () => here.send(pattern(1_001)),
    RangeError,
    "the maximum is 1000",
  );
  await assertRejects(() => here.send("x".repeat(1_000)), RangeError, "1000");
  here.send("fits");
  here.close();
  assert(there);
  assertEquals(await passFor(world.clock, all(there)), ["fits"]);
});

// -- Ends --

Deno.test("Stream.close() closes one direction and leaves the other open", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  await passFor(world.clock, here.close());
  assertEquals(await passFor(world.clock, there.receive()), undefined);
  await fails(here.send("more"), "closed");
  there.send("still here");
  assertEquals(await passFor(world.clock, here.receive()), "still here");
  assert(!await isSettled(here.closed));
  there.close();
  await passFor(world.clock, Promise.all([here.closed, there.closed]));
});

Deno.test("Stream.close() resolves after the other node has received everything", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  for (let i = 0; i < 4; i++) here.send(pattern(1e6));
  const closing = here.close();
  await pass(world.clock, 5_000);
  assert(!await isSettled(closing)); // about 2 MiB may wait to be received
  for (let i = 0; i < 4; i++) await passFor(world.clock, there.receive());
  await passFor(world.clock, closing);
});

Deno.test("Stream.abort() fails both ends with its reason", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const reading = there.receive();
  here.send("lost");
  here.abort(new Error("changed my mind"));
  await fails(here.receive(), "aborted");
  await fails(here.send("more"), "aborted");
  await fails(here.close(), "aborted");
  const error = await fails(passFor(world.clock, there.closed), "aborted");
  assert(error.message.endsWith("the other end aborted it: changed my mind"));
  await reading.catch(() => {});
  here.abort(); // no effect
});

Deno.test("`await using` closes a stream, or aborts it", async () => {
  await using world = virtualWorld();
  const { here, there } = await opened(world);
  const leaving = (async () => {
    await using stream = here;
    await stream.send("last words");
  })();
  await passFor(world.clock, leaving);
  assertEquals(await passFor(world.clock, there.receive()), "last words");
  await fails(there.closed, "aborted"); // it had not ended its half
});

Deno.test("Stream fails if its handler does", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world);
  two.node.onStream("talk", () => Promise.reject(new Error("no disk")));
  const stream = await passFor(world.clock, one.node.openStream("bob", "talk"));
  const error = await fails(passFor(world.clock, stream.closed), "aborted");
  assert(error.message.endsWith("no disk"));
  assertEquals(two.node.counters.handlerErrors, 1);
});

Deno.test("Stream fails at both ends if a node closes", async () => {
  await using world = virtualWorld();
  const { one, here, there } = await opened(world);
  const closing = one.close();
  await fails(passFor(world.clock, here.closed), "closed");
  await fails(passFor(world.clock, there.closed), "closed");
  await passFor(world.clock, closing);
});

Deno.test("Stream fails within 25 s if the other node becomes silent", async () => {
  for (const busy of [true, false]) {
    await using world = virtualWorld();
    const { here } = await opened(world);
    if (busy) here.send("something");
    const before = world.clock.now();
    world.cut("bob");
    await assertRejects(() => passFor(world.clock, here.closed), StreamError);
    assert(world.clock.now() - before <= 25_000);
  }
});

Deno.test("Stream stays open while another one fills a slow line", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world, {
    link: (connection) => slowLine(connection, world.clock, 125), // 1 Mbit/s
  });
  const taken: Stream[] = [];
  two.node.onStream("talk", (stream) => {
    taken.push(stream);
  });
  const open = () => passFor(world.clock, one.node.openStream("bob", "talk"));
  const quiet = await open();
  const busy = await open();
  const [quietThere, busyThere] = taken;
  assert(quietThere && busyThere);
  for (const [from, to] of [[busy, busyThere], [busyThere, busy]] as const) {
    const received = all(to);
    for (let i = 0; i < 100; i++) {
      await passFor(world.clock, from.send(pattern(100_000, i)));
    }
    await passFor(world.clock, from.close());
    assertEquals((await passFor(world.clock, received)).length, 100);
  }
  quiet.send("still here");
  assertEquals(await passFor(world.clock, quietThere.receive()), "still here");
});

Deno.test("Streams leave no state after they have ended", async () => {
  await using world = virtualWorld();
  const { one, two } = await pair<Talk>(world);
  two.node.onStream("talk", async (stream) => {
    for await (const message of stream) await stream.send(message);
    await stream.close();
  });
  for (let i = 0; i < 3_000; i++) {
    const stream = await passFor(
      world.clock,
      one.node.openStream("bob", "talk"),
    );
    stream.send(i);
    if (i % 3 === 0) stream.abort();
    else {
      stream.close();
      assertEquals(await passFor(world.clock, all(stream)), [i]);
    }
  }
  assertEquals(one.node.counters.streamsOpened, 3_000);
  assertEquals(two.node.counters.streamsAccepted, 3_000);
});
