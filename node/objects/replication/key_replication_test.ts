/** Replicas that catch up while their key is written, in virtual time. */
import { assert, assertEquals } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { VirtualClock } from "@devts/routing/testing";
import { CALL_LIMITS } from "../admission/limits.ts";
import { newCounts } from "../api/counters.ts";
import { Log, pass, passFor } from "../../tests/_support.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { Encoder } from "../wire/encoded_values.ts";
import { ChangeQueue } from "./change_queue.ts";
import { DiskReplica } from "../replica/disk_replica.ts";
import { type ComparableReplica, isOk } from "../wire/replica.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { OwnedPartition } from "../owner/partition.ts";

/** Time after which a host gets a message, in ms. */
const LATENCY = 10;
const PIECE = 10_000;

class Queue extends KeyedObject {
  push(count: number): void {
    for (let i = 0; i < count; i++) {
      this.store.append("job/", "x".repeat(100));
    }
  }
}

/** Three hosts with replicas on real disks of memory, of which the first one owns the key. */
class Hosts {
  readonly clock = new VirtualClock();
  readonly alive = new Set(["a#1", "b#1", "c#1"]);
  /** Number of pieces that the other hosts got. */
  pieces = 0;
  /** Number of pieces after which an answer is lost. */
  lostAfter = Infinity;
  /** `true` while the disks of the other hosts are full, and the number of changes that these got then. */
  isFull = false;
  refused = 0;
  readonly #replicas = new Map<string, ComparableReplica>();
  #calls = 0;

  async open(next: readonly string[] | null = null): Promise<OwnedPartition> {
    const { clock, alive } = this;
    const { signal } = new AbortController();
    for (const host of alive) {
      const opened = await memoryStorage().open({ cluster: "c", name: host });
      const replica = await DiskReplica.open({
        clock,
        signal,
        random: () => 0.5,
        lease: 1_000,
        piece: PIECE,
        table: await withRandomReads(opened),
        onPromise: () => {},
      });
      this.#replicas.set(
        host,
        host === "a#1" ? replica : this.#remote(replica),
      );
    }
    const codec = msgpackr();
    const replicaOf = (host: string): ComparableReplica => {
      const replica = this.#replicas.get(host);
      assert(replica);
      return replica;
    };
    const own = new OwnedPartition(
      {
        clock,
        signal,
        codec,
        encoder: new Encoder(codec),
        Class: Queue,
        isOwnClass: false,
        nameOf: (key: string) => key,
        methods: new Set(["push"]),
        piece: PIECE,
        callLimits: CALL_LIMITS,
        maxRow: PIECE,
        ticks: { now: 0 },
        counters: newCounts(),
        readOwn: () => Promise.resolve({ keys: [], end: null }),
        numberEvent: () => null,
        sendEvents: () => {},
        isDraining: () => false,
        senderOf: () => undefined,
        outboxFailed: () => {},
        dropped: () => {},
        misused: () => {},
        published: () => {},
        onAlarmSet: () => {},
        limits: { whyNotPartial: () => null },
        warn: () => {},
        timeout: 30_000,
        scope: {
          codec,
          logger: new Log(),
          maxMessage: 1_000,
          incarnation: 1,
          members: new Map(),
        },
        wallClock: () => 0,
        random: () => 0,
        failed: () => {},
        hosts: {
          clock,
          lease: 1_000,
          self: "a#1",
          tableNumber: () => 1,
          isAlive: (host) => alive.has(host),
          renewAll: () => {},
          replicaOf,
          changes: new ChangeQueue(clock, replicaOf),
        },
      },
      ...[0, 1] as const,
      { copies: next ? ["a#1", "b#1"] : [...alive], next },
      true,
    );
    await passFor(clock, own.quorum.opened());
    return own;
  }

  /** Adds jobs to the queue, some in each call. There is a call each 2 ms. */
  async push(own: OwnedPartition, calls: number, jobs = 1): Promise<void> {
    for (let i = 0; i < calls; i++) {
      const number = ++this.#calls;
      const id = { caller: "ada", number, lowest: number, received: [] };
      own.call("jobs", { ...id, timeout: 9_000 }, "push", [jobs]);
      await pass(this.clock, 2);
    }
  }

  /** Repairs replicas for a time, as often as the node of the owner does. */
  async repair(own: OwnedPartition, time: number): Promise<void> {
    for (const end = this.clock.now() + time; this.clock.now() < end;) {
      if (own.needsRepair) await passFor(this.clock, own.repair([]));
      await pass(this.clock, 100);
    }
  }

  /** Returns the number of the last write that a host has. */
  async lastOf(host: string): Promise<number> {
    const term = { partition: 0, epoch: 1, table: 1 };
    const head = this.#replicas.get(host)?.head(term, "jobs");
    const answer = head ? await passFor(this.clock, head) : null;
    return isOk(answer) ? answer.ok.version[1] : 0;
  }

  #remote(replica: DiskReplica): ComparableReplica {
    const { clock } = this;
    const later = (): Promise<void> =>
      new Promise((resolve) => void clock.after(LATENCY, resolve));
    const sent = async <T>(work: () => Promise<T>): Promise<T> => {
      await later();
      const answer = await work();
      await later();
      return answer;
    };
    return {
      seal: (...asked) => sent(() => replica.seal(...asked)),
      confirm: (...asked) => sent(() => replica.confirm(...asked)),
      head: (...asked) => sent(() => replica.head(...asked)),
      rows: (...asked) => sent(() => replica.rows(...asked)),
      list: (...asked) => sent(() => replica.list(...asked)),
      alarms: (...asked) => sent(() => replica.alarms(...asked)),
      compared: (...asked) => sent(() => replica.compared(...asked)),
      setCompared: (...asked) => sent(() => replica.setCompared(...asked)),
      forget: (...asked) => sent(() => replica.forget(...asked)),
      write: async (changes) => {
        if (this.isFull) {
          this.refused += changes.length;
          return await sent(() => Promise.resolve(null));
        }
        const answers = await sent(() => replica.write(changes));
        if (changes.every(({ isLast }) => isLast)) return answers;
        return ++this.pieces % this.lostAfter === 0 ? null : answers;
      },
    };
  }
}

Deno.test("a replica that was away gets a long key once while that is written, and follows then", async () => {
  const hosts = new Hosts();
  const own = await hosts.open();
  await hosts.push(own, 100, 30);
  hosts.alive.delete("c#1");
  await hosts.push(own, 300);
  hosts.alive.add("c#1");
  own.catchUp();
  // To send all rows takes longer than 256 writes.
  await hosts.push(own, 1_500);
  const last = await hosts.lastOf("a#1");
  const held = await hosts.lastOf("c#1");
  assert(held > last - 20, `it has ${held} of ${last}`);
  assert(hosts.pieces < 100, `it got ${hosts.pieces} pieces`);
  own.lose();
});

Deno.test("a replica gets a long key once if some answers are lost", async () => {
  const hosts = new Hosts();
  const own = await hosts.open();
  hosts.alive.delete("c#1");
  await hosts.push(own, 300, 10);
  hosts.pieces = 0;
  hosts.lostAfter = 10;
  hosts.alive.add("c#1");
  own.catchUp();
  await pass(hosts.clock, 5_000);
  assertEquals(await hosts.lastOf("c#1"), await hosts.lastOf("a#1"));
  assert(hosts.pieces < 100, `it got ${hosts.pieces} pieces`);
  own.lose();
});

Deno.test("new replicas of a key are complete while that is written", async () => {
  const hosts = new Hosts();
  const next = [...hosts.alive];
  const own = await hosts.open(next);
  await hosts.push(own, 100);
  let isDone: boolean | null = null;
  own.repair(next).then((result) => isDone = result);
  await hosts.push(own, 500);
  assertEquals(isDone, true);
  own.lose();
});

Deno.test("a replica whose disk is full is tried once a second, and catches up later", async () => {
  const hosts = new Hosts();
  const own = await hosts.open(["a#1", "b#1", "c#1"]);
  await hosts.push(own, 1);
  hosts.isFull = true;
  await hosts.push(own, 1_000);
  await hosts.repair(own, 2_000);
  hosts.refused = 0;
  await hosts.repair(own, 10_000);
  assert(hosts.refused <= 30, `${hosts.refused} changes`);
  hosts.isFull = false;
  await hosts.repair(own, 2_000);
  assertEquals(await hosts.lastOf("c#1"), await hosts.lastOf("a#1"));
  own.lose();
});
