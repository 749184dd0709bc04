import { assertEquals, assertThrows } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { LossDetector } from "./loss_detector.ts";
import {
  readLossMessage,
  writeMissing,
  writeSent,
} from "../wire/loss_messages.ts";

/** Two nodes with a link, or a route through relays. */
class Pair {
  readonly clock = new VirtualClock();
  readonly counts = { dropped: 0 };
  readonly missed: number[] = [];
  readonly packets: number[] = [];
  /** `true` while messages between the nodes are lost. */
  isCut = false;
  /** `true` while only the answers are lost. */
  losesAnswers = false;
  readonly ada: LossDetector;
  bob: LossDetector;
  readonly #isDirect: boolean;
  #incarnation = 1;

  constructor(isDirect: boolean) {
    this.#isDirect = isDirect;
    this.ada = this.#make("ada", () => this.bob);
    this.bob = this.#make("bob", () => this.ada);
    this.meet();
  }

  meet(): void {
    const incarnation = this.#incarnation;
    this.ada.linked({ id: "bob", incarnation, addresses: [] });
    this.bob.linked({ id: "ada", incarnation: 1, addresses: [] });
    this.ada.reachable("bob");
    this.bob.reachable("ada");
  }

  /** Sends events from "ada", of which some do not arrive. */
  send(count: number, lost = 0, to: readonly string[] | "all" = "all"): void {
    this.ada.sending(to, count);
    if (count > lost) this.bob.arrived("ada", count - lost);
  }

  restartBob(): void {
    this.ada.left("bob", this.#incarnation, "restarted");
    this.#incarnation++;
    this.bob = this.#make("bob", () => this.ada);
    this.meet();
  }

  #make(id: string, other: () => LossDetector): LossDetector {
    const pass = (message: Uint8Array): boolean => {
      if (!this.isCut) other().receive(id, message);
      return true;
    };
    return new LossDetector({
      id,
      clock: this.clock,
      random: () => (id === "ada" ? 0.25 : this.#incarnation / 8),
      isDirect: this.#isDirect,
      counts: id === "ada" ? this.counts : { dropped: 0 },
      incarnationOf: (of) => of === "bob" ? this.#incarnation : 1,
      isSameRun: (one, another) => one === another,
      isGuest: () => false,
      report: (_to, message) => pass(message),
      answer: (_to, message) => this.losesAnswers || pass(message),
      missed: (_from, count, what) =>
        (what === "events" ? this.missed : this.packets).push(count),
    });
  }
}

for (const isDirect of [true, false]) {
  const how = isDirect ? "over a link" : "over relays";

  Deno.test(`LossDetector counts lost events at both nodes, ${how}`, () => {
    const pair = new Pair(isDirect);
    pair.send(10);
    pair.clock.tick(20_000);
    assertEquals([pair.counts.dropped, pair.missed], [0, []]);
    pair.send(5, 2);
    pair.send(7, 3, ["bob"]);
    pair.clock.tick(20_000);
    pair.send(1);
    pair.clock.tick(20_000);
    assertEquals([pair.counts.dropped, pair.missed], [5, [5]]);
  });

  Deno.test(`LossDetector finds losses after a partition without further events, ${how}`, () => {
    const pair = new Pair(isDirect);
    pair.send(3);
    pair.clock.tick(20_000);
    pair.isCut = true;
    pair.send(4, 4);
    pair.clock.tick(20_000);
    assertEquals(pair.counts.dropped, 0);
    pair.isCut = false;
    pair.ada.unreachable("bob");
    pair.meet();
    pair.clock.tick(20_000);
    assertEquals([pair.counts.dropped, pair.missed], [4, [4]]);
  });

  Deno.test(`LossDetector finds losses on a route that ended before the first report, ${how}`, () => {
    const pair = new Pair(isDirect);
    pair.isCut = true;
    pair.send(4, 4);
    pair.clock.tick(500);
    pair.ada.unreachable("bob");
    pair.clock.tick(1_000);
    pair.isCut = false;
    pair.meet();
    pair.clock.tick(20_000);
    assertEquals([pair.counts.dropped, pair.missed], [4, [4]]);
  });

  Deno.test(`LossDetector does not expect earlier events from a restarted node, ${how}`, () => {
    const pair = new Pair(isDirect);
    pair.send(10, 1);
    pair.clock.tick(20_000);
    pair.restartBob();
    pair.clock.tick(20_000);
    pair.send(2, 1);
    pair.clock.tick(20_000);
    assertEquals([pair.counts.dropped, pair.missed], [2, [1, 1]]);
  });
}

Deno.test("LossDetector counts an event once that the sender reported at once", () => {
  const pair = new Pair(true);
  pair.ada.sending(["bob"], 6);
  pair.bob.arrived("ada", 2);
  pair.ada.lost("bob", 3);
  pair.bob.announced("ada", 3);
  pair.clock.tick(5_000);
  assertEquals([pair.counts.dropped, pair.missed], [4, [1]]);
});

Deno.test("LossDetector counts lost packets of nodes that never report", () => {
  const pair = new Pair(false);
  pair.isCut = true;
  pair.bob.lostPackets("ada", 2);
  pair.bob.lostPackets("ada", 1);
  pair.clock.tick(60_000);
  assertEquals(pair.packets, [3]);
});

Deno.test("LossDetector asks the sender at once if a relay lost packets", () => {
  const pair = new Pair(false);
  pair.send(3, 1);
  pair.bob.lostPackets("ada", 1);
  assertEquals([pair.counts.dropped, pair.missed], [1, [1]]);
  pair.clock.tick(60_000);
  assertEquals(pair.packets, []);
});

Deno.test("LossDetector has no timer after close(), or for packets of a node that has left", () => {
  for (const end of ["close", "left"]) {
    const { clock, ada, bob } = new Pair(false);
    clock.tick(20_000);
    const { pending } = clock;
    bob.lostPackets("ada", 1);
    if (end === "left") bob.left("ada", 1, "left");
    else {
      ada.close();
      bob.close();
      bob.lostPackets("ada", 1);
    }
    assertEquals(clock.pending, pending, end);
  }
});

Deno.test("LossDetector repeats an answer that relays lost, for a while and on a new route", () => {
  for (const isLong of [false, true]) {
    const pair = new Pair(false);
    pair.losesAnswers = true;
    pair.send(5, 2);
    pair.clock.tick(isLong ? 100_000 : 10_000);
    assertEquals([pair.counts.dropped, pair.missed], [0, [2]]);
    pair.losesAnswers = false;
    if (isLong) pair.bob.reachable("ada");
    pair.clock.tick(60_000);
    assertEquals([pair.counts.dropped, pair.missed], [2, [2]]);
    assertEquals(pair.clock.pending, 0);
  }
});

Deno.test("LossDetector repeats no answer after close(), or to a node that has left", () => {
  for (const end of ["close", "left"]) {
    const pair = new Pair(false);
    pair.send(5, 2);
    pair.clock.tick(10_000);
    if (end === "left") pair.bob.left("ada", 1, "left");
    else pair.bob.close();
    pair.bob.reachable("ada");
    assertEquals(pair.clock.pending, 0, end);
  }
});

Deno.test("LossDetector ignores impossible numbers of missing events", () => {
  const pair = new Pair(true);
  pair.send(3);
  const run = 2 ** 30;
  pair.ada.receive("bob", writeMissing({ run, by: 1, missing: 4 }));
  assertEquals(pair.counts.dropped, 0);
  pair.ada.receive("bob", writeMissing({ run, by: 1, missing: 3 }));
  assertEquals(pair.counts.dropped, 3);
});

Deno.test("readLossMessage() rejects malformed messages", () => {
  const numbers = { run: 1, toAll: 2, toYou: -3, incarnation: 4 };
  const message = writeSent(numbers);
  assertEquals(readLossMessage(message), { type: "sent", ...numbers });
  for (let end = 2; end < message.length; end++) {
    assertThrows(() => readLossMessage(message.subarray(0, end)), SyntaxError);
  }
  for (const toAll of [NaN, -1, 0.5, Infinity]) {
    const wrong = writeSent({ ...numbers, toAll });
    assertThrows(() => readLossMessage(wrong), SyntaxError);
  }
});
