import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Clock } from "@devts/routing";
import { VirtualClock } from "@devts/routing/testing";
import { RESTORE_WAIT } from "../../coordination/paxos/restore.ts";
import { pass, passFor } from "../../tests/_support.ts";
import { ChangeQueue } from "./change_queue.ts";
import type { Answer, Replica, Term } from "../wire/replica.ts";
import { LeaseClock } from "../../common/lease_clock.ts";
import { renewLeases } from "./lease_renewal.ts";
import { OutageError, Quorum, type RestoreWait } from "./quorum.ts";

const START = Date.UTC(2026, 0, 1);
const HOSTS = { copies: ["a#1", "b#1", "c#1"], next: null };

/** A host that agrees to everything, and notes when it was asked to confirm the owner. */
class AgreeingHost implements Replica {
  readonly #clock: VirtualClock;
  /** The times of the questions about each partition. */
  readonly #asked: number[][];

  constructor(clock: VirtualClock, asked: number[][]) {
    this.#clock = clock;
    this.#asked = asked;
  }

  seal(): Promise<Answer<true>> {
    return Promise.resolve({ ok: true });
  }
  confirm({ partition }: Term): Promise<Answer<true>> {
    this.#asked[partition]?.push(this.#clock.now());
    return Promise.resolve({ ok: true });
  }
  confirmAll(terms: readonly Term[]): Promise<Answer<true>[]> {
    return Promise.all(terms.map((term) => this.confirm(term)));
  }
  head(): Promise<null> {
    return Promise.resolve(null);
  }
  rows = this.head;
  list = this.head;
  alarms = this.head;
  write = this.head;
  forget = this.head;
  compared = this.head;
  setCompared = this.head;
}

/** Returns two partitions of an owner, and when their hosts were asked to confirm it. */
async function start(
  clock: VirtualClock,
  ownerClock: Clock = clock,
  restore?: RestoreWait,
): Promise<{ readonly quorums: Quorum[]; readonly asked: number[][] }> {
  const quorums: Quorum[] = [];
  const asked: number[][] = [[], []];
  const host = new AgreeingHost(clock, asked);
  for (const partition of asked.keys()) {
    const quorum = new Quorum(
      {
        clock: ownerClock,
        lease: 1_000,
        self: "a#1",
        tableNumber: () => 1,
        isAlive: () => true,
        replicaOf: () => host,
        changes: new ChangeQueue(ownerClock, () => host),
        renewAll: (now) => renewLeases({ replicaOf: () => host }, quorums, now),
        restore,
      },
      partition,
      1,
      HOSTS,
      false,
    );
    quorum.seal();
    await quorum.opened();
    quorums.push(quorum);
  }
  return { quorums, asked };
}

Deno.test("an owner that answers reads renews the leases of all its partitions together", async () => {
  const clock = new VirtualClock();
  const { quorums, asked } = await start(clock);
  for (const quorum of quorums) {
    await quorum.confirm();
    await pass(clock, 150);
  }
  for (const times of asked) times.length = 0;
  for (let i = 0; i < 100; i++) {
    for (const quorum of quorums) {
      quorum.keepLease();
      assert(quorum.hasLease());
    }
    await pass(clock, 50);
  }
  const [first = [], second = []] = asked;
  // Two other hosts, each about every 0.4 s.
  assert(first.length >= 20 && first.length <= 30, `${first.length} questions`);
  assertEquals(second.slice(-10), first.slice(-10));
});

Deno.test("an owner without reads lets its leases end", async () => {
  const clock = new VirtualClock();
  const { quorums: [quorum], asked: [times] } = await start(clock);
  await quorum?.confirm();
  const before = times?.length;
  await pass(clock, 5_000);
  assertEquals(times?.length, before);
  assertEquals(quorum?.hasLease(), false);
});

Deno.test("the leases of an owner end while its machine sleeps, and if its time of day is set back", async () => {
  const clock = new VirtualClock();
  /** Time by which the time of day is ahead of the monotonic clock, in ms. */
  let ahead = 0;
  const wallClock = (): number => START + clock.now() + ahead;
  const ownerClock = new LeaseClock({ clock, wallClock });
  const { quorums: [quorum] } = await start(clock, ownerClock);
  await quorum?.confirm();
  await pass(clock, 100);
  assertEquals(quorum?.hasLease(), true);
  ahead += 10_000;
  assertEquals(quorum?.hasLease(), false);
  await quorum?.confirm();
  ahead -= 60_000;
  await pass(clock, 900);
  assertEquals(quorum?.hasLease(), false);
});

Deno.test("an owner that waits for slow hosts wakes only to give up", async () => {
  const clock = new VirtualClock();
  let fired = 0;
  const { quorums: [quorum] } = await start(clock, {
    now: () => clock.now(),
    soon: (callback) => clock.soon(callback),
    after: (delay, callback) =>
      clock.after(delay, () => {
        fired++;
        callback();
      }),
  });
  assert(quorum);
  const begun = clock.now();
  const answers = quorum.gather(() => new Promise(() => {}));
  const failedAt = assertRejects(() => answers, OutageError)
    .then(() => clock.now());
  assertEquals([await passFor(clock, failedAt) - begun, fired], [5_000, 1]);
});

Deno.test("an owner asks hosts again that have given no answer", async () => {
  const clock = new VirtualClock();
  const { quorums: [quorum] } = await start(clock);
  assert(quorum);
  const back = clock.now() + 1_000;
  const answers = quorum.gather(() =>
    Promise.resolve(clock.now() < back ? null : { ok: clock.now() })
  );
  assertEquals(
    [...(await passFor(clock, answers)).values()],
    [back, back, back],
  );
});

Deno.test("questions do not pile up at hosts that answer only after an outage", async () => {
  const clock = new VirtualClock();
  const { quorums: [quorum] } = await start(clock);
  assert(quorum);
  const outage = Promise.withResolvers<Answer<true>>();
  let questions = 0;
  const ask = (): Promise<ReadonlyMap<string, true>> =>
    quorum.gather(() => (questions++, outage.promise));
  for (let i = 0; i < 100; i++) {
    await clock.settle(assertRejects(ask, OutageError));
  }
  assertEquals(questions, 4 * HOSTS.copies.length);

  const answers = ask();
  outage.resolve({ ok: true });
  assertEquals((await clock.settle(answers, 100)).size, HOSTS.copies.length);
});

for (const prompt of [1, 2, 3]) {
  Deno.test(`if ${prompt} of 3 hosts answer in time, the work of waiting reads grows linearly`, async () => {
    /** Returns how often the owner looks at its clock, which it does in each check of a read. */
    async function checksOf(reads: number): Promise<number> {
      const clock = new VirtualClock();
      let checks = 0;
      const { quorums: [quorum] } = await start(clock, {
        now: () => (checks++, clock.now()),
        after: (ms, callback) => clock.after(ms, callback),
        soon: (callback) => clock.soon(callback),
      });
      assert(quorum);
      checks = 0;
      const ends = Promise.allSettled(Array.from({ length: reads }, () => {
        let asked = 0;
        return quorum.gather(() =>
          new Promise<Answer<true>>((resolve) =>
            clock.after(
              asked++ < prompt ? 1 : 6_000,
              () => resolve({ ok: true }),
            )
          )
        );
      }));
      await pass(clock, 7_000);
      for (const { status } of await ends) {
        assertEquals(status, prompt > 1 ? "fulfilled" : "rejected");
      }
      return checks;
    }
    const [few, many] = [await checksOf(20), await checksOf(200)];
    assert(many <= 11 * few, `${few} checks for 20 reads, and ${many} for 200`);
  });
}

Deno.test("during a restore, a read goes on without a host that hangs once the restore stops waiting for it", async () => {
  const clock = new VirtualClock();
  const { quorums: [quorum] } = await start(clock, clock, {
    isOver: false,
    awaits: (_host, time) => time < RESTORE_WAIT,
  });
  assert(quorum);
  const begun = clock.now();
  let asked = 0;
  const answers = quorum.gather<true>(() =>
    asked++ === 0 ? new Promise(() => {}) : Promise.resolve({ ok: true })
  );
  assertEquals((await clock.settle(answers, 2 * RESTORE_WAIT)).size, 2);
  const waited = clock.now() - begun;
  assert(waited >= RESTORE_WAIT && waited < RESTORE_WAIT + 500, `${waited} ms`);
});
