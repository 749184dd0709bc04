import { assert, assertEquals, assertThrows } from "@std/assert";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { MalformedError, Reader, Writer } from "../common/bytes.ts";
import { Resequencer, ROUTER_SERIES } from "./resequencer.ts";
import { WINDOW } from "./number_series.ts";
import { readStamp, type Stamp, writeStamp } from "./stamp.ts";
import { seededRandom, VirtualClock } from "../testing.ts";
import type { NodeId, Peer } from "../types.ts";

const START = 4096 * 1_000_000;

/** A resequencer, and the packets that it delivered. */
class Bench {
  readonly clock: VirtualClock;
  readonly order: Resequencer;
  /** The delivered payloads as text, and `-3` for three missed packets. */
  readonly got: string[] = [];
  self: Peer;

  constructor(id: NodeId, clock = new VirtualClock(), incarnation = START) {
    this.clock = clock;
    this.self = { id, incarnation, addresses: [] };
    const self = (): Peer => this.self;
    this.order = new Resequencer({
      get self() {
        return self();
      },
      clock,
      random: () => 0.5,
      links: { send: () => true, connect: () => {}, disconnect: () => {} },
      up: {
        deliver: (_from, payload) =>
          this.got.push(new TextDecoder().decode(payload)),
        undelivered: () => {},
        missed: (_from, count) => this.got.push(`-${count}`),
      },
    });
  }

  /** Returns the next packet to a node, or to all. */
  packet(text: string, to: NodeId | null = null): [Stamp, string] {
    return [this.order.nextStamp(to, "data"), text];
  }

  take([stamp, text]: readonly [Stamp, string]): void {
    this.order.deliver(stamp, new TextEncoder().encode(text));
  }

  /** Returns the packets since the last call. */
  news(): string[] {
    return this.got.splice(0);
  }
}

function pair(): { one: Bench; two: Bench } {
  const clock = new VirtualClock();
  return { one: new Bench("one", clock), two: new Bench("two", clock) };
}

function copied(stamp: Stamp): Stamp {
  const writer = new Writer();
  writeStamp(writer, stamp);
  const reader = new Reader(writer.take());
  const copy = readStamp(reader);
  reader.end();
  return copy;
}

// -- Stamps --

Deno.test("readStamp() reads what writeStamp() wrote", () => {
  const { order } = new Bench("one");
  order.nextStamp("two", "data");
  order.nextStamp("three", "data");
  for (const lane of ["data", "control"] as const) {
    for (const to of [null, "two", "x".repeat(64)]) {
      const stamp = order.nextStamp(to, lane);
      const copy = copied(stamp);
      assertEquals(
        [copy.origin, copy.epoch, copy.to, copy.lane, copy.number],
        [stamp.origin, stamp.epoch, stamp.to, stamp.lane, stamp.number],
      );
      assertEquals(copy.broadcasts, stamp.broadcasts);
      assertEquals(copy.precedingUnicasts, stamp.precedingUnicasts);
    }
  }
});

Deno.test("readStamp() rejects unknown flags, invalid ids, and truncated lists", () => {
  const { order } = new Bench("one");
  const writer = new Writer();
  writeStamp(writer, order.nextStamp(null, "data"));
  const bytes = writer.take();
  const change = (at: number, value: number): Reader => {
    const copy = bytes.slice();
    copy[at] = value;
    return new Reader(copy);
  };
  for (
    const reader of [
      change(0, 4),
      change(3, 0x20),
      change(bytes.length - 1, 1),
    ]
  ) {
    assertThrows(() => readStamp(reader), MalformedError);
  }
});

Deno.test("a stamp has at most 3,200 bytes", () => {
  const one = new Bench("o".repeat(64));
  for (let i = 0; i < 300; i++) {
    one.order.nextStamp(`${i}`.padEnd(64, "x"), "data");
  }
  const writer = new Writer();
  writeStamp(writer, one.order.nextStamp(null, "data"));
  assert(writer.length <= 3200, `${writer.length}`);
});

// -- Order --

Deno.test("Resequencer delivers packets at once that arrive in order", () => {
  const { one, two } = pair();
  for (const text of ["a", "b", "c"]) {
    two.take(one.packet(text));
    assertEquals(two.news(), [text]);
  }
  assertEquals(two.clock.pending, 0);
});

Deno.test("Resequencer holds a broadcast for earlier ones", () => {
  const { one, two } = pair();
  const [a, b, c, d] = ["a", "b", "c", "d"].map((text) => one.packet(text));
  assert(a && b && c && d);
  two.take(a);
  two.take(d);
  two.take(c);
  assertEquals(two.news(), ["a"]);
  two.take(b);
  assertEquals(two.news(), ["b", "c", "d"]);
});

Deno.test("Resequencer holds a unicast for the broadcast before it", () => {
  const { one, two } = pair();
  two.take(one.packet("first"));
  const broadcast = one.packet("all");
  const unicast = one.packet("one", "two");
  two.take(unicast);
  assertEquals(two.news(), ["first"]);
  two.take(broadcast);
  assertEquals(two.news(), ["all", "one"]);
});

Deno.test("Resequencer holds a broadcast for the unicast before it", () => {
  const { one, two } = pair();
  two.take(one.packet("first", "two"));
  const unicast = one.packet("one", "two");
  const broadcast = one.packet("all");
  two.take(broadcast);
  assertEquals(two.news(), ["first"]);
  two.take(unicast);
  assertEquals(two.news(), ["one", "all"]);
});

Deno.test("Resequencer sees no gap in unicasts to other nodes", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  for (let i = 0; i < 100; i++) one.packet("x", "three");
  two.take(one.packet("b"));
  two.take(one.packet("c", "two"));
  assertEquals(two.news(), ["a", "b", "c"]);
});

Deno.test("Resequencer skips a gap after 2 s, and reports the number of missing packets", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  for (let i = 0; i < 3; i++) one.packet("lost");
  const late = one.packet("late");
  two.take(one.packet("e"));
  two.clock.tick(1999);
  assertEquals(two.news(), ["a"]);
  two.clock.tick(1);
  assertEquals(two.news(), ["-4", "e"]);
  two.take(late);
  assertEquals(two.news(), []);
  assertEquals([two.order.counters.missed, two.order.counters.late], [4, 1]);
});

Deno.test("Resequencer reports packets once as missed that arrive after the first delivered one", () => {
  for (const to of [null, "two"]) {
    const one = new Bench("one");
    const two = new Bench("two", one.clock, START + 4096);
    const [a, b, c, d] = ["a", "b", "c", "d"].map((text) =>
      one.packet(text, to)
    );
    assert(a && b && c && d);
    two.take(d);
    assertEquals(two.news(), ["d"]);
    two.take(b);
    assertEquals(two.news(), ["-2"]);
    two.take(c);
    assertEquals(two.news(), []);
    two.take(a);
    assertEquals(two.news(), ["-1"]);
  }
});

Deno.test("Resequencer holds the unicasts of a node that started later for the first one", () => {
  for (const isBroadcast of [false, true]) {
    const two = new Bench("two");
    const one = new Bench("one", two.clock, START + 4096);
    const first = one.packet("a", "two");
    const second = one.packet("b", "two");
    const third = one.packet("c", isBroadcast ? null : "two");
    for (const packet of [third, second]) two.take(packet);
    assertEquals(two.news(), []);
    two.take(first);
    assertEquals(two.news(), ["a", "b", "c"]);
  }
});

Deno.test("Resequencer reports an announced packet as missed that arrives after a later one", () => {
  const { one, two } = pair();
  const broadcasts = ["a", "b", "c"].map((text) => one.packet(text));
  one.clock.tick(1000);
  two.take(one.packet("unicast", "two"));
  for (const broadcast of broadcasts) two.take(broadcast);
  assertEquals(two.news(), ["unicast", "-3"]);
});

Deno.test("Resequencer holds packets for longer while others arrive late", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  for (const patience of [2000, 8000, 8000]) {
    const late = one.packet("late");
    two.take(one.packet("b"));
    two.news();
    two.clock.tick(patience - 1);
    assertEquals(two.news(), []);
    two.clock.tick(1);
    assertEquals(two.news(), ["-1", "b"]);
    two.take(late);
  }
  for (const patience of [8000, 4000, 2000, 2000]) {
    one.packet("lost");
    two.take(one.packet("b"));
    two.clock.tick(patience - 1);
    assertEquals(two.news(), []);
    two.clock.tick(1);
    assertEquals(two.news(), ["-1", "b"]);
  }
});

Deno.test("Resequencer does not hold control packets", () => {
  const { one, two } = pair();
  const stamps = [1, 2, 3].map(() => one.order.nextStamp("two", "control"));
  for (const stamp of stamps.toReversed()) {
    two.take([stamp, `${stamp.number}`]);
  }
  assertEquals(two.news(), ["3", "2", "1"]);
});

Deno.test("Resequencer starts a series after the count in a control packet", () => {
  const { one, two } = pair();
  for (let i = 0; i < 50; i++) one.packet("before");
  two.take([one.order.nextStamp("two", "control"), "hello"]);
  const first = one.packet("a");
  two.take(one.packet("b"));
  assertEquals(two.news(), ["hello"]);
  two.take(first);
  assertEquals(two.news(), ["a", "b"]);
});

Deno.test("Resequencer ignores the counts of packets to other nodes", () => {
  const { one, two } = pair();
  for (let i = 0; i < 50; i++) one.packet("x", "three");
  two.order.compareCounts(one.order.nextStamp("three", "control"));
  const unicast = one.packet("one", "two");
  two.take(one.packet("all"));
  two.take(unicast);
  assertEquals(two.news(), ["one", "all"]);
});

Deno.test("Resequencer accepts packets that a control packet has overtaken", () => {
  const { one, two } = pair();
  const first = one.packet("a");
  const second = one.packet("b");
  two.take([one.order.nextStamp("two", "control"), "hello"]);
  two.take(first);
  two.take(second);
  assertEquals(two.news(), ["hello", "a", "b"]);
});

Deno.test("Resequencer reports missing packets at the end of a series after 30 s", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  one.packet("lost");
  one.packet("lost");
  for (let i = 0; i <= 30; i++) {
    two.order.compareCounts(one.order.nextStamp(null, "control"));
    assertEquals(two.news(), i === 0 ? ["a"] : i < 30 ? [] : ["-2"]);
    two.clock.tick(1000);
  }
});

testSeeds(
  "Resequencer delivers in order and once, and counts missing packets, for random losses and delays",
  300,
  (seed) => {
    const random = seededRandom(seed);
    const { one, two } = pair();
    two.order.compareCounts(one.order.nextStamp("two", "control"));
    const sent: string[] = [];
    let lost = 0;
    for (let i = 0; i < 400; i++) {
      const isUnicast = random() < 0.3;
      const packet = one.packet(`${i}`, isUnicast ? "two" : null);
      if (random() < 0.2) one.packet("other", "three");
      const isLost = i < 399 && random() < 0.03;
      if (isLost) lost++;
      else {
        sent.push(`${i}`);
        for (let copies = random() < 0.1 ? 2 : 1; copies > 0; copies--) {
          const delay = i * 2 + random() * 300;
          two.clock.after(delay, () => {
            if (two.order.markSeen(packet[0])) two.take(packet);
          });
        }
      }
    }
    two.clock.run();
    const got = two.news();
    const missed = got.filter((text) => text.startsWith("-"))
      .reduce((sum, text) => sum - Number(text), 0);
    assertEquals(got.filter((text) => !text.startsWith("-")), sent, `${seed}`);
    assert(
      missed <= lost && missed >= lost - 3,
      `${seed}: ${missed} of ${lost}`,
    );
  },
);

// -- Restarts --

Deno.test("Resequencer starts again with a later run, and drops the earlier one once that is known", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  two.take(one.packet("b"));
  const old = one.packet("old");
  const next = new Bench("one", one.clock, START + 4096);
  two.take(next.packet("c"));
  assertEquals(two.news(), ["a", "b", "c"]);
  two.order.link({ type: "up", peer: next.self });
  two.take(old);
  assertEquals([two.news(), two.order.counters.stale], [[], 1]);
  two.take(next.packet("d"));
  assertEquals(two.news(), ["d"]);
});

Deno.test("Resequencer numbers from 1 again after its own epoch has changed", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  one.self = { ...one.self, incarnation: START + 5 };
  assertEquals(one.order.nextStamp(null, "data").number, 2);
  one.self = { ...one.self, incarnation: START + 4096 };
  const packet = one.packet("b");
  assertEquals(packet[0].number, 1);
  two.take(packet);
  assertEquals(two.news(), ["a", "b"]);
});

Deno.test("Resequencer delivers packets of a member although a later run of it is made up", () => {
  const { one, two } = pair();
  two.order.member({ type: "join", member: one.self });
  two.take(one.packet("a"));
  for (let i = 1; i < 100; i++) {
    const liar = new Bench("one", one.clock, START + i * 4096);
    two.take(liar.packet("made up"));
    two.take(one.packet(`${i}`));
    two.clock.tick(100);
  }
  assertEquals(two.news().filter((text) => text !== "made up").length, 100);
});

Deno.test("Resequencer rejects runs that are an hour ahead", () => {
  const { two } = pair();
  const liar = new Bench("one", two.clock, START + 4096 * 3_600_001);
  two.take(liar.packet("made up"));
  assertEquals([two.news(), two.order.counters.implausible], [[], 1]);
});

// -- Forged packets --

Deno.test("Resequencer delivers real packets among forged numbers", () => {
  const { one, two } = pair();
  const [first] = one.packet("");
  assert(two.order.markSeen(first));
  two.take([first, "0"]);
  for (let i = 1; i < 200; i++) {
    const [stamp] = one.packet("");
    for (const number of [2 ** 53 - 1, i * 1e6, i * 2e6, i * 1e6 + 1]) {
      const forged = { ...stamp, number };
      if (two.order.markSeen(forged)) two.take([forged, "made up"]);
    }
    if (two.order.markSeen(stamp)) two.take([stamp, `${i}`]);
    two.clock.tick(50);
  }
  const got = two.news().filter((text) => /^\d+$/.test(text));
  assertEquals(got, Array.from({ length: 200 }, (_, i) => `${i}`));
});

Deno.test("Resequencer does not wait for packets that a forged count announces", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  two.take(one.packet("b", "two"));
  const [unicast] = one.packet("", "two");
  two.take([{ ...unicast, broadcasts: 2 ** 53 - 1 }, "c"]);
  two.take(one.packet("d"));
  assertEquals(two.news(), ["a", "b", "c", "d"]);
});

Deno.test("Resequencer continues at once after a large gap", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  for (let i = 0; i < 5000; i++) one.packet("lost");
  two.take(one.packet("b"));
  assertEquals(two.news(), ["a", "b"]);
  two.take(one.packet("c"));
  assertEquals(two.news(), ["-5000", "c"]);
});

// -- Duplicates --

Deno.test("Resequencer.markSeen() is true once within a window of 1,024", () => {
  const { one, two } = pair();
  const stamps = Array.from(
    { length: 3 * WINDOW },
    () => one.order.nextStamp(null, "data"),
  );
  const random = seededRandom(3);
  const seen = new Set<number>();
  for (const [i, stamp] of stamps.entries()) {
    const back = stamps[Math.max(0, i - Math.floor(random() * WINDOW))];
    for (const one of [back, stamp]) {
      if (one === undefined) continue;
      assertEquals(two.order.markSeen(one), !seen.has(one.number));
      seen.add(one.number);
    }
  }
  assertEquals(stamps.filter((stamp) => two.order.markSeen(stamp)), []);
});

Deno.test("Resequencer.markSeenIn() separates the series", () => {
  const { two } = pair();
  for (let series = ROUTER_SERIES; series < ROUTER_SERIES + 4; series++) {
    assert(two.order.markSeenIn("one", START / 4096, series, 7));
    assert(!two.order.markSeenIn("one", START / 4096, series, 7));
  }
});

Deno.test("Resequencer delivers at most one forged packet per second", () => {
  const { two } = pair();
  let first = 0;
  for (let i = 0; i < 10_000; i++) {
    const number = (1 + i % 10) * 1e9;
    if (two.order.markSeenIn("one", START / 4096, ROUTER_SERIES, number)) {
      first++;
    }
    two.clock.tick(1);
  }
  assert(first <= 12, `${first}`);
});

Deno.test("Resequencer does not report impossible gaps", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  const stamp = one.order.nextStamp(null, "data");
  for (const number of [2 ** 40, 2 ** 40 + 1]) {
    two.take([{ ...stamp, number, broadcasts: number - 1 }, "made up"]);
  }
  two.clock.tick(10_000);
  const { missed, absurd } = two.order.counters;
  assertEquals([missed, absurd], [0, 1]);
});

// -- Limits --

Deno.test("Resequencer knows at most 1,024 other nodes, until some have been silent for 60 s", () => {
  const { one, two } = pair();
  for (let i = 0; i < 100_000; i++) {
    two.order.markSeenIn(`stranger ${i}`, START / 4096, ROUTER_SERIES, 1);
  }
  assertEquals(two.order.counters.crowded, 100_000 - 1024);
  assert(!two.order.markSeen(one.order.nextStamp(null, "data")));
  two.order.member({ type: "join", member: one.self });
  assert(two.order.markSeen(one.order.nextStamp(null, "data")));
  two.clock.tick(60_000);
  assert(two.order.markSeenIn("new", START / 4096, ROUTER_SERIES, 1));
});

Deno.test("Resequencer holds 8 MiB in all, and then skips gaps", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  one.packet("lost");
  const payload = new Uint8Array(1024 * 1024);
  for (let i = 0; i < 8; i++) {
    two.order.deliver(one.order.nextStamp(null, "data"), payload);
  }
  assertEquals(two.got.length, 1);
  two.order.deliver(one.order.nextStamp(null, "data"), payload);
  assertEquals([two.got.length, two.got[1]], [1 + 1 + 9, "-1"]);
  assertEquals(two.order.counters.overflowed, 1);
});

Deno.test("Resequencer holds nothing and has no timers after close()", () => {
  const { one, two } = pair();
  two.take(one.packet("a"));
  one.packet("lost");
  two.take(one.packet("b"));
  assertEquals(two.clock.pending, 1);
  two.order.close();
  assertEquals(two.clock.pending, 0);
  two.take(one.packet("c"));
  assertEquals(two.news(), ["a"]);
});

Deno.test("Resequencer lists unicasts to at most 255 nodes", () => {
  const { one } = pair();
  for (let i = 0; i < 1000; i++) one.order.nextStamp(`node ${i}`, "data");
  assertEquals(one.order.nextStamp(null, "data").precedingUnicasts.length, 255);
  assertEquals(one.order.nextStamp(null, "data").precedingUnicasts.length, 0);
});
