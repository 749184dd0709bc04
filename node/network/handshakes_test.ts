import {
  assertEquals,
  assertFalse,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { v1 } from "@devts/protocol/v1";
import { incarnationAt } from "@devts/routing";
import { VirtualClock } from "@devts/routing/testing";
import { Handshakes } from "./handshakes.ts";
import { noLimitHits, withDefaults } from "../limits.ts";
import { LoopMonitor } from "../common/loop_monitor.ts";
import {
  FakeConnection,
  pass,
  SleepingClock,
  turn,
} from "../tests/_support.ts";

function setUp() {
  const lines: string[] = [];
  const virtual = new VirtualClock();
  const clock = new SleepingClock(virtual);
  const loop = new LoopMonitor(clock, (line) => lines.push(line));
  loop.start();
  const limitHits = noLimitHits();
  const connection = new FakeConnection();
  const faults: unknown[] = [];
  const handshakes = new Handshakes({
    policy: { security: null, insecure: false },
    protocol: v1(),
    clock,
    wallClock: () => 0,
    limitHits,
    limits: withDefaults({ handshakeTime: 5_000 }),
    loop,
    fault: (connection) => faults.push(connection),
  });
  const start = (role: "dialer" | "acceptor" = "acceptor") =>
    handshakes.introduce(connection, {
      role,
      self: () => ({
        cluster: "test",
        id: "ada",
        incarnation: incarnationAt(0),
        format: "msgpack",
        addresses: [],
        meta: new Uint8Array(),
        maxMessage: 1_048_576,
      }),
      admit: () => null,
    });
  const blockLoop = (time: number): void => clock.sleep(time);
  return {
    clock: virtual,
    blockLoop,
    lines,
    limitHits,
    connection,
    faults,
    handshakes,
    start,
  };
}

Deno.test("Handshakes.introduce() ends in time, and reports the stalled peer", async () => {
  const { clock, limitHits, connection, faults, start } = setUp();
  const rejected = assertRejects(start, Error, "took longer than 5 s");
  await pass(clock, 4_999);
  assertEquals(connection.closes.length, 0);
  await pass(clock, 1);
  await rejected;
  assertEquals(connection.closes.length, 1);
  assertEquals(limitHits.handshakeTime, 1);
  assertEquals(faults, [connection]);
});

Deno.test("Handshakes.introduce() ends in time if the connection ignores close()", async () => {
  const { clock, connection, start } = setUp();
  connection.receive = () => new Promise(() => {});
  connection.close = () => new Promise(() => {});
  const rejected = assertRejects(start, Error, "took longer than 5 s");
  await pass(clock, 5_000);
  await rejected;
});

Deno.test("Handshakes.introduce() reports malformed messages, but no peer that sends nothing", async () => {
  const silent = setUp();
  silent.connection.arrive(null);
  await assertRejects(() => silent.start());
  assertEquals(silent.faults, []);

  const loud = setUp();
  loud.connection.arrive(Uint8Array.of(1, 2, 3));
  await assertRejects(() => loud.start());
  assertEquals(loud.faults, [loud.connection]);

  const garbled = setUp();
  const cause = new Error("received corrupt message");
  cause.name = "InvalidData";
  garbled.connection.receive = () =>
    Promise.reject(new Error("the connection broke", { cause }));
  await assertRejects(() => garbled.start());
  assertEquals(garbled.faults, [garbled.connection]);

  const dialled = setUp();
  dialled.connection.arrive(Uint8Array.of(1, 2, 3));
  await assertRejects(() => dialled.start("dialer"));
  assertEquals(dialled.faults, [], "this node went there of its own");
});

Deno.test("Handshakes.introduce() names a blocked event loop, and does not blame the peer", async () => {
  const late = setUp();
  const rejected = assertRejects(late.start, Error, "was blocked for");
  late.blockLoop(6_000);
  // The peer gets as much time again, as its message may wait to be read.
  await pass(late.clock, 10_000);
  await rejected;
  assertEquals(late.faults, []);
  assertEquals(late.lines.length, 1);
  assertStringIncludes(late.lines[0] ?? "", "counted it as failed");

  // The peer had given up when this node read from the connection.
  const closed = setUp();
  closed.blockLoop(6_000);
  closed.connection.arrive(null);
  await assertRejects(closed.start, Error, "was blocked for");
  closed.connection.arrive(null);
  const dialled = await assertRejects(() => closed.start("dialer"), Error);
  assertStringIncludes(dialled.message, "without an answer");
  assertFalse(dialled.message.includes("blocked"));
  await pass(closed.clock, 11_000);
  closed.connection.arrive(null);
  const later = await assertRejects(closed.start, Error);
  assertFalse(later.message.includes("blocked"));
});

Deno.test("Handshakes.introduce() explains that the peer has another secret", async () => {
  const { connection, start } = setUp();
  connection.receive = () =>
    Promise.reject(new Error("it broke: received fatal alert: UnknownCA"));
  await assertRejects(start, Error, "the other node has another secret");
});

Deno.test("Handshakes.close() ends all handshakes", async () => {
  const { connection, handshakes, start, faults } = setUp();
  const rejected = assertRejects(start, Error, "closing");
  await turn();
  handshakes.close("closing");
  await rejected;
  assertEquals(connection.closes.map((reason) => reason?.message), ["closing"]);
  assertEquals(faults, []);
});
