/** Each rule of `README.md` has a scenario in virtual time, and a planted fault that the scenario must find. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { type Fate, MemoryRelay } from "./_memory_store.ts";
import { Inbox } from "./inbox.ts";
import { bodyOf, writePacket } from "./segments.ts";
import { type RelayStream, WINDOW } from "./stream.ts";
import { MAX_STREAMS } from "./streams.ts";

/** Two inboxes with a stream between them. The second one sleeps without streams. */
async function pairOf(Class: typeof Inbox, seed = 1) {
  const clock = new VirtualClock();
  const random = seededRandom(seed);
  const table = new MemoryRelay(clock, random);
  const stores = [table.store(), table.store()] as const;
  const one = new Class(stores[0], clock, false);
  const two = new Class(stores[1], clock, true);
  const streams: RelayStream[] = [];
  two.streams.ports.set(1, { hasRoom: true, accept: (it) => streams.push(it) });
  await Promise.all([one.use(), two.use()]);
  await clock.pass(100);
  const dialled = one.dial(stores[1].name, 1);
  await clock.pass(100);
  two.wake();
  await clock.settle(dialled.opened());
  const [accepted] = streams;
  assert(accepted);
  const names = { one: stores[0].name, two: stores[1].name };
  return { clock, random, table, one, two, names, dialled, accepted, streams };
}

type Pair = Awaited<ReturnType<typeof pairOf>>;

async function writeAll(stream: RelayStream, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    at += await stream.write(bytes.subarray(at));
  }
}

async function readAll(
  stream: RelayStream,
  length: number,
): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length;) {
    const more = await stream.read(bytes.subarray(at));
    assert(more !== null, "the stream has ended");
    at += more;
  }
  return bytes;
}

/** Sends a byte there and back. Resolves to the time that it takes, in ms. */
async function roundTrip({ clock, dialled, accepted }: Pair): Promise<number> {
  const begun = clock.now();
  for (
    const [from, to] of [[dialled, accepted], [accepted, dialled]] as const
  ) {
    await from.write(Uint8Array.of(7));
    assertEquals(await clock.settle(readAll(to, 1)), Uint8Array.of(7));
  }
  return clock.now() - begun;
}

async function failingStatements(pair: Pair): Promise<void> {
  const { clock, random, table, dialled, accepted } = pair;
  const fates: Fate[] = ["refused", "unanswered", "late"];
  table.fate = () => fates[Math.floor(random() * 15)] ?? "answered";
  const bytes = Uint8Array.from({ length: 10_000 }, () => 256 * random());
  const received = Promise.all(
    [accepted, dialled].map((end) => readAll(end, bytes.length)),
  );
  received.catch(() => {});
  for (let at = 0; at < bytes.length; at += 100) {
    for (const end of [dialled, accepted]) {
      await writeAll(end, bytes.subarray(at, at + 100));
    }
    await clock.pass(20 * random());
  }
  assertEquals(await clock.settle(received), [bytes, bytes]);
}

/** Stops the statements of the second inbox. Resolves to the code of the error that the first one gets. */
async function codeAfterSilence(
  { clock, table, names, dialled }: Pair,
): Promise<unknown> {
  table.fate = (inbox) => inbox === names.two ? "refused" : "answered";
  const error = await assertRejects(
    () => clock.settle(readAll(dialled, 1)),
    Error,
    "has stopped",
  );
  return "code" in error ? error.code : undefined;
}

/** For each rule: its scenario, a file, the code that keeps the rule, and a fault in its place. */
const RULES: Readonly<
  Record<string, [(pair: Pair) => Promise<void>, string, string, string]>
> = {
  "1: bytes arrive once and in order, although statements fail or repeat": [
    failingStatements,
    "stream.ts",
    "if (ahead < 0) return;",
    "",
  ],
  "2: the next statement deletes the packets that have arrived": [
    async (pair) => {
      await roundTrip(pair);
      await pair.clock.pass(1_100);
      assertEquals(pair.table.size, 0);
    },
    "inbox.ts",
    "const taken = this.#taken.splice(0);",
    "const taken = [];",
  ],
  "3: a lost packet breaks its stream": [
    async ({ clock, table, two, names, dialled, accepted }) => {
      table.fate = (inbox) => inbox === names.two ? "refused" : "answered";
      await clock.pass(10);
      await dialled.write(new Uint8Array(1_000));
      await clock.pass(50);
      table.crash();
      await dialled.write(Uint8Array.of(2));
      table.fate = () => "answered";
      await assertRejects(
        () => clock.settle(readAll(accepted, 1)),
        Error,
        "has lost a part",
      );
      assertEquals(two.streams.counters.relayFaults, 1);
    },
    "stream.ts",
    "if (ahead > 0)",
    "if (false)",
  ],
  "4: a sender is at most one window ahead of its reader": [
    async ({ clock, table, names, dialled, accepted }) => {
      table.fate = (inbox) => inbox === names.two ? "refused" : "answered";
      const written = writeAll(dialled, new Uint8Array(3 * WINDOW));
      written.catch(() => {});
      await clock.pass(1_000);
      assert(table.size > WINDOW && table.size < WINDOW + 100, `${table.size}`);
      table.fate = () => "answered";
      await clock.settle(Promise.all([readAll(accepted, 3 * WINDOW), written]));
    },
    "stream.ts",
    "this.#credit -= length;",
    "",
  ],
  "5: streams to an expired inbox break, and its packets are deleted": [
    async ({ clock, table, names, dialled }) => {
      table.fate = (inbox) => inbox === names.two ? "refused" : "answered";
      await dialled.write(new Uint8Array(1_000));
      await assertRejects(
        () => clock.settle(readAll(dialled, 1), 5_100),
        Error,
        "its process has stopped",
      );
      await clock.pass(11_000);
      assertEquals(table.size, 0);
    },
    "inbox.ts",
    "for (const peer of gone)",
    "for (const peer of [])",
  ],
  "5: the stream of a silent process times out": [
    async (pair) => assertEquals(await codeAfterSilence(pair), "ETIMEDOUT"),
    "inbox.ts",
    "!exited.includes(peer)",
    "false",
  ],
  "5: that of a process whose listener has gone is closed": [
    async (pair) => {
      await pair.clock.pass(1_000);
      pair.table.disconnect(pair.names.two);
      assertEquals(await codeAfterSilence(pair), undefined);
    },
    "inbox.ts",
    "!exited.includes(peer)",
    "true",
  ],
  "6: after an outage or a step of the clock, nobody counts as expired at once":
    [
      async (pair) => {
        const { clock, table } = pair;
        table.fate = () => "refused";
        await clock.pass(6_000);
        table.fate = () => "answered";
        await clock.pass(3_000);
        table.skew = 3_600_000;
        await clock.pass(3_000);
        await roundTrip(pair);
      },
      "inbox.ts",
      "this.#graceEnd = now + GRACE;",
      "",
    ],
  "7: an inbox polls unless its probes arrive": [
    async (pair) => {
      const { clock, table, one } = pair;
      await clock.pass(1_000);
      const before = table.statements;
      await clock.pass(10_000);
      assert(table.statements - before <= 24, "it polls beside a listener");
      assert(await roundTrip(pair) < 20);
      table.notifies = false;
      await clock.pass(9_000);
      assert(!one.isNotified);
      assert(await roundTrip(pair) < 220);
      table.notifies = true;
      await clock.passUntil(() => one.isNotified, 12_000);
    },
    "notifications.ts",
    "subscription.probes === before",
    "false",
  ],
  "8: an inbox that sleeps sends no statements": [
    async ({ clock, table, two, names, dialled, accepted }) => {
      dialled.close();
      assertEquals(await clock.settle(accepted.read(new Uint8Array(1))), null);
      accepted.close();
      await clock.passUntil(() => two.isAsleep, 2_000);
      const senders = new Set<string>();
      table.fate = (inbox) => senders.add(inbox) && "answered";
      await clock.pass(20_000);
      assertEquals([...senders], [names.one]);
    },
    "inbox.ts",
    "this.#sleeps = sleeps;",
    "this.#sleeps = false;",
  ],
  "9: a packet in a notification needs no statement, but overtakes no other": [
    async (pair) => {
      const { clock, table, dialled, accepted } = pair;
      await clock.pass(1_000);
      const before = table.statements;
      for (let i = 0; i < 20; i++) await roundTrip(pair);
      assert(table.statements - before <= 42, `${table.statements - before}`);
      table.notifies = false;
      await dialled.write(Uint8Array.of(1));
      await clock.pass(10);
      table.notifies = true;
      await dialled.write(Uint8Array.of(2));
      assertEquals(
        await clock.settle(readAll(accepted, 2)),
        Uint8Array.of(1, 2),
      );
    },
    "stream.ts",
    " && n === this.#nextIn",
    "",
  ],
};

for (const [rule, [check, file, code, fault]] of Object.entries(RULES)) {
  Deno.test(`rule ${rule}`, async () => {
    await check(await pairOf(Inbox));
  });
  const folder = "devts/postgres/relay/";
  Deno.test(mutantTest(
    `the test finds a broken rule ${rule}`,
    { file, code, fault, folder },
    ["inbox.ts"],
    async (mutant) => {
      // It is a copy of that class.
      const pair = await pairOf(mutant.Inbox as typeof Inbox);
      await assertRejects(() => check(pair), "the planted fault is not found");
    },
  ));
}

testSeeds(
  "bytes arrive once and in order, whichever statements fail",
  10,
  async (seed) => {
    await failingStatements(await pairOf(Inbox, seed));
  },
);

Deno.test("polling speeds up with the traffic, and slows down without", async () => {
  const pair = await pairOf(Inbox);
  const { clock, table } = pair;
  table.notifies = false;
  await clock.pass(9_000);
  const before = table.statements;
  await clock.pass(10_000);
  assert(table.statements - before < 220, `${table.statements - before}`);
  for (let i = 0; i < 50; i++) await roundTrip(pair);
  assert(await roundTrip(pair) < 30);
});

Deno.test("a sender that ignores the window, or a malformed packet, breaks only the streams of that sender", async () => {
  const pair = await pairOf(Inbox);
  const { clock, table, two, names, streams } = pair;
  const id = { stream: 1, isFromDialer: true };
  const open = { ...id, kind: "open", n: 0, body: bodyOf(1) } as const;
  const body = new Uint8Array(WINDOW + 1);
  const packets = {
    greedy: writePacket([open, { ...id, kind: "data", n: 1, body }]),
    garbled: Uint8Array.of(1, 2, 3),
  };
  for (const [peer, bytes] of Object.entries(packets)) {
    table.plant(names.two, { peer, n: 1, bytes });
  }
  await clock.pass(1_100);
  assertEquals(two.streams.counters.relayFaults, 2);
  assertEquals(streams.map(({ isOver }) => isOver), [false, true]);
  await roundTrip(pair);
});

Deno.test("an inbox refuses dials beyond its limit, and counts them", async () => {
  const { clock, one, two, names } = await pairOf(Inbox);
  const dials = Array.from(
    { length: MAX_STREAMS + 9 },
    () => one.dial(names.two, 1).opened(),
  );
  const results = await clock.settle(Promise.allSettled(dials));
  assertEquals(
    results.filter(({ status }) => status === "rejected").length,
    10,
  );
  assertEquals(two.streams.counters.relayRefusals, 10);
});
