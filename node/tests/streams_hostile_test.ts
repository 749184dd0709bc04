/** Members that violate the stream protocol. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { StreamError } from "../errors.ts";
import type { Stream } from "../streams/stream.ts";
import { Streams } from "../streams/streams.ts";
import {
  ACCEPT,
  acceptFrame,
  CREDIT,
  DATA,
  DATA_HEADER,
  END,
  numbersFrame,
  OPEN,
  openFrame,
  PROBE,
  readCredit,
  readFrameHeader,
  readLimits,
  readReset,
  RESET,
  writeDataHeader,
  writeMessageHeader,
  YOURS,
} from "../wire/stream_frames.ts";
import { noLimitHits } from "../limits.ts";
import { msgpackr } from "@devts/protocol/msgpackr";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { CallSites } from "../common/call_sites.ts";
import { turn } from "./_support.ts";

const NAME = new TextEncoder().encode("talk");
const MIB = 1_048_576;

/** The streams of one node. The test sends the frames of its peers. */
class Scene {
  readonly clock = new VirtualClock();
  /** Total time for which the process was blocked, so that timers fired late. */
  blocked = 0;
  /** Frames that the node sent. */
  readonly sent: Uint8Array[] = [];
  readonly taken: Stream[] = [];
  readonly limitHits = noLimitHits();
  readonly counts = {
    streamsOpened: 0,
    streamsAccepted: 0,
    streamsRefused: 0,
    streamsFailed: 0,
  };
  readonly streams: Streams;

  constructor(handler: (stream: Stream) => unknown = () => {}) {
    this.streams = new Streams({
      clock: {
        now: () => this.clock.now() + this.blocked,
        after: (delay, callback) => this.clock.after(delay, callback),
        soon: (callback) => this.clock.soon(callback),
      },
      random: seededRandom(1),
      codec: msgpackr(),
      headroom: 0,
      streams: 1_024,
      longest: 16 * MIB,
      counts: this.counts,
      limitHits: this.limitHits,
      signal: new AbortController().signal,
      ship: (_to, message) => {
        this.sent.push(message.slice());
        return true;
      },
      hasRoom: () => true,
      isDirect: () => true,
      failed: () => {},
      markHandled: (promise) => {
        promise.catch(() => {});
        return promise;
      },
      callSites: new CallSites(),
      reportText: () => {},
      fail: ({ promise, reject }, error) => {
        promise.catch(() => {});
        reject(error);
      },
    });
    this.streams.handle("talk", (stream) => {
      this.taken.push(stream);
      return handler(stream);
    });
  }

  take(frame: Uint8Array, from = "eve"): void {
    this.streams.take(from, frame, false);
  }

  /** Opens a stream from the node, and accepts it as its peer. */
  async opened(): Promise<Stream> {
    const opening = this.streams.open("eve", "talk", NAME, 1_000, undefined);
    const { stream: id } = readFrameHeader(this.sent.at(-1) ?? NAME);
    this.take(acceptFrame(id, MIB, MIB));
    return await opening;
  }

  /** Returns the sent frames of a type. */
  of(type: number): Uint8Array[] {
    return this.sent.filter((frame) => ((frame[1] ?? 0) & ~YOURS) === type);
  }
}

/** Returns a data frame of a stream that the peer opened. */
function piece(id: number, offset: number, bytes: Uint8Array): Uint8Array {
  const frame = new Uint8Array(DATA_HEADER + bytes.length);
  writeDataHeader(frame, 0, DATA, id, offset);
  frame.set(bytes, DATA_HEADER);
  return frame;
}

/** Returns a message with its length, or with `announced` as a wrong length. */
function message(length: number, announced = length): Uint8Array {
  const bytes = new Uint8Array(5 + length);
  writeMessageHeader(bytes, 0, true, announced);
  return bytes;
}

function throws(work: () => void): string {
  try {
    work();
  } catch (error) {
    assert(error instanceof SyntaxError, String(error));
    return error.message;
  }
  throw new Error("It does not throw");
}

Deno.test("Streams close the link to a peer that sends more than it may", async () => {
  const scene = new Scene();
  scene.take(openFrame(7, MIB, MIB, NAME));
  const [stream] = scene.taken;
  const { limit } = readLimits(scene.of(ACCEPT)[0] ?? NAME);
  const most = message(limit - 5);
  scene.take(piece(7, 0, most));
  const text = throws(() => scene.take(piece(7, limit, message(1))));
  assert(text.includes("more than its credit"), text);
  const error = await assertRejects(
    async () => await stream?.closed,
    StreamError,
  );
  assertEquals(error.reason, "violation");
  assertEquals(readReset(scene.of(RESET)[0] ?? NAME).code, "violation");
});

Deno.test("Streams close the link to a peer that acknowledges data that was never sent", async () => {
  const scene = new Scene();
  const stream = await scene.opened();
  const { stream: id } = readFrameHeader(scene.of(OPEN)[0] ?? NAME);
  throws(() => scene.take(numbersFrame(CREDIT | YOURS, id, 1, MIB)));
  await assertRejects(() => stream.closed, StreamError, "never sent");
});

Deno.test("Streams reject a message above the limit as soon as its length arrives", async () => {
  const scene = new Scene();
  scene.take(openFrame(7, MIB, MIB, NAME));
  const text = throws(() => scene.take(piece(7, 0, message(0, 16 * MIB + 1))));
  assert(text.includes("the maximum is 16777216"), text);
  assertEquals(scene.limitHits.streamMessage, 1);
  const [stream] = scene.taken;
  await assertRejects(async () => await stream?.receive(), StreamError);
});

Deno.test("Streams reject malformed frames", () => {
  const scene = new Scene();
  scene.take(openFrame(7, MIB, MIB, NAME));
  const frames: readonly Uint8Array[] = [
    Uint8Array.of(3, DATA),
    Uint8Array.of(3, DATA, 0, 0, 0, 7),
    Uint8Array.of(3, CREDIT, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 1),
    Uint8Array.of(3, END, 0, 0, 0, 7, 255, 255, 255, 255, 255, 255, 255, 255),
    Uint8Array.of(3, RESET, 0, 0, 0, 7),
    Uint8Array.of(3, OPEN, 0, 0, 0, 8, 0, 0),
    openFrame(8, MIB, MIB, new Uint8Array(0)),
    openFrame(8, MIB, MIB, new Uint8Array(300)),
    openFrame(8, MIB, MIB, Uint8Array.of(0xff)),
    openFrame(7, MIB, MIB, NAME), // this stream is open already
  ];
  for (const frame of frames) throws(() => scene.take(frame));
  // A frame type of a later version.
  scene.take(Uint8Array.of(3, 100, 0, 0, 0, 7));
  assertEquals(scene.taken.length, 1);
});

Deno.test("Streams fail on both ends if a frame is missing or arrives twice", async () => {
  const second = [100, 3, 0];
  for (const offset of second) {
    const scene = new Scene();
    scene.take(openFrame(7, MIB, MIB, NAME));
    const bytes = message(45);
    scene.take(piece(7, 0, bytes));
    const [stream] = scene.taken;
    assert(stream);
    scene.take(piece(7, offset, bytes));
    const error = await assertRejects(() => stream.closed, StreamError);
    assertEquals(error.reason, "lost");
    assertEquals(readReset(scene.of(RESET)[0] ?? NAME).code, "lost");
    // Frames that were in flight get no answer.
    scene.sent.length = 0;
    scene.take(piece(7, 150, bytes));
    assertEquals(scene.sent, []);
  }
});

Deno.test("Streams answer frames of unknown streams, and store nothing", () => {
  const scene = new Scene();
  for (let id = 0; id < 10_000; id++) scene.take(piece(id, 0, message(1)));
  assertEquals(scene.of(RESET).length, 10_000);
  scene.sent.length = 0;
  scene.take(numbersFrame(CREDIT, 1, 0, 0));
  scene.take(Uint8Array.of(3, RESET, 0, 0, 0, 1, 0));
  assertEquals(scene.sent, []); // an answer gets no answer
});

Deno.test("Streams limit a flood of opened streams, even if each is reset at once", () => {
  const scene = new Scene(() => new Promise(() => {})); // the handler never finishes
  for (let id = 0; id < 5_000; id++) {
    scene.take(openFrame(id, MIB, MIB, NAME));
    scene.take(Uint8Array.of(3, RESET, 0, 0, id >>> 8, id & 255, 0));
  }
  assertEquals(scene.taken.length, 1_024);
  assertEquals(scene.counts.streamsRefused, 5_000 - 1_024);
  assertEquals(scene.limitHits.streams, 5_000 - 1_024);
});

Deno.test("Streams limit the data that one peer may send before the program receives it", () => {
  const scene = new Scene();
  for (let id = 0; id < 1_024; id++) scene.take(openFrame(id, MIB, MIB, NAME));
  const credit = scene.of(ACCEPT)
    .map((frame) => readLimits(frame).limit)
    .reduce((a, b) => a + b, 0);
  assert(credit <= 32 * MIB + 1_024 * 16_384, `${credit}`);
  // Announced lengths reserve no memory, except for one stream, which may exceed its credit.
  let longer = 0;
  for (let id = 0; id < 1_024; id++) {
    const before = scene.of(CREDIT).length;
    scene.take(piece(id, 0, message(10, 16 * MIB)));
    if (scene.of(CREDIT).length > before) longer++;
  }
  assert(longer <= 1, `${longer}`);
});

Deno.test("Streams accept the longest messages of a peer once the program has received others", async () => {
  const scene = new Scene(() => new Promise(() => {}));
  const limits = new Map<number, number>();
  const sent = new Map<number, number>();
  const long = message(16 * MIB);
  for (let id = 0; id < 8; id++) {
    scene.take(openFrame(id, MIB, MIB, NAME));
    sent.set(id, 0);
  }
  /** Sends as much of one message as the credit allows, on each stream. */
  function sendAll(): void {
    for (let before = -1; before !== total();) {
      before = total();
      for (const frame of [...scene.of(ACCEPT), ...scene.of(CREDIT)]) {
        const { type, stream } = readFrameHeader(frame);
        const read = type === CREDIT ? readCredit : readLimits;
        const { limit } = read(frame);
        limits.set(stream, Math.max(limits.get(stream) ?? 0, limit));
      }
      scene.sent.length = 0;
      for (const [id, offset] of sent) {
        const end = Math.min(limits.get(id) ?? 0, long.length);
        for (let at = offset; at < end; at += 65_536) {
          const part = long.subarray(at, Math.min(end, at + 65_536));
          scene.take(piece(id, at, part));
        }
        sent.set(id, end);
      }
    }
  }
  const total = (): number => [...sent.values()].reduce((a, b) => a + b, 0);
  sendAll();
  const whole = [...sent].filter(([, bytes]) => bytes === long.length);
  assertEquals(whole.length, 1);
  assert(total() <= 32 * MIB + 8 * 16_384, `${total()}`);
  // Each received message makes room for the next one.
  for (let received = 1; received <= 8; received++) {
    const next = scene.taken.find((_, id) => sent.get(id) === long.length);
    assert(next);
    const bytes = await next.receive();
    assert(bytes instanceof Uint8Array && bytes.length === 16 * MIB);
    sent.delete(scene.taken.indexOf(next));
    sendAll();
  }
  assertEquals(sent.size, 0);
});

Deno.test("Streams fail if a peer neither acknowledges nor answers", async () => {
  const scene = new Scene();
  const stream = await scene.opened();
  stream.send(new Uint8Array(1_000));
  await turn();
  scene.clock.tick(25_000);
  assert(scene.of(PROBE).length > 0);
  const error = await assertRejects(() => stream.closed, StreamError);
  assertEquals(error.reason, "timeout");
});

Deno.test("Streams read the answers to probes after their process was blocked", async () => {
  const scene = new Scene();
  const stream = await scene.opened();
  const { stream: id } = readFrameHeader(scene.of(OPEN)[0] ?? NAME);
  scene.clock.tick(15_000);
  assertEquals(scene.of(PROBE).length, 1);
  scene.blocked += 20_000;
  scene.clock.tick(1_000); // timers run before the answer is read
  scene.take(numbersFrame(CREDIT | YOURS, id, 0, MIB));
  scene.clock.tick(10_000);
  assertEquals(scene.counts.streamsFailed, 0);
  stream.abort();
});

Deno.test("Streams queue little for a peer that answers but never reads", async () => {
  const scene = new Scene();
  const stream = await scene.opened();
  const { stream: id } = readFrameHeader(scene.of(OPEN)[0] ?? NAME);
  let room = 0;
  const sending = (async () => {
    for (; room < 1_000; room++) await stream.send(new Uint8Array(100_000));
  })();
  sending.catch(() => {});
  for (let i = 0; i < 100; i++) {
    await turn();
    scene.clock.tick(1_000);
    scene.take(numbersFrame(CREDIT | YOURS, id, 0, MIB));
  }
  assert(room <= 13, `${room}`); // 1 MiB of credit, and one frame
  assertEquals(scene.counts.streamsFailed, 0);
  scene.streams.close();
  await assertRejects(() => sending, StreamError);
});

Deno.test("Streams remember the received length of a closed stream", async () => {
  const scene = new Scene((stream) => stream.close());
  scene.take(openFrame(7, MIB, MIB, NAME));
  scene.take(numbersFrame(END, 7, 0));
  scene.take(numbersFrame(CREDIT, 7, 1, MIB));
  await scene.taken[0]?.closed;
  scene.sent.length = 0;
  // The acknowledgement of the end was lost.
  scene.take(numbersFrame(PROBE, 7, 1));
  assertEquals(readCredit(scene.of(CREDIT)[0] ?? NAME).received, 1);
  // For a failed stream, nothing is acknowledged.
  scene.take(numbersFrame(PROBE, 7, 2));
  assertEquals(readReset(scene.of(RESET)[0] ?? NAME).code, "unknown");
});
