import { assertEquals } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { VirtualClock } from "@devts/routing/testing";
import { CALL_LIMITS } from "../admission/limits.ts";
import { newCounts } from "../api/counters.ts";
import { Log, passFor } from "../../tests/_support.ts";
import { ChangeQueue } from "../replication/change_queue.ts";
import type { ComparableReplica } from "../wire/replica.ts";
import { Encoder } from "../wire/encoded_values.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { OwnedPartition } from "./partition.ts";

Deno.test("new replicas get all keys, and do not count before their host has said which it has", async () => {
  const clock = new VirtualClock();
  let delay = 10_000;
  const sent: string[] = [];
  const head = { version: [1, 7] as const, size: 9, alarm: 0 };
  const nothing = (): Promise<null> => Promise.resolve(null);
  /** Returns a host without keys, which is late if it gets new replicas. */
  const hostOf = (host: string): ComparableReplica => ({
    seal: () => Promise.resolve({ ok: true }),
    confirm: () => Promise.resolve({ ok: true }),
    list: () =>
      new Promise((resolve) =>
        void clock.after(
          host === "new#1" ? delay : 1,
          () => resolve({ ok: [] }),
        )
      ),
    head: nothing,
    rows: nothing,
    alarms: nothing,
    forget: nothing,
    setCompared: nothing,
    compared: () => Promise.resolve({ ok: host === "new#1" ? [0, 0] : [1, 9] }),
    write: (changes) => {
      for (const { key } of changes) sent.push(`${host} ${key}`);
      return Promise.resolve(changes.map(() => ({ ok: true })));
    },
  });
  const { signal } = new AbortController();
  const codec = msgpackr();
  const partition = new OwnedPartition(
    {
      clock,
      signal,
      codec,
      encoder: new Encoder(codec),
      Class: class extends KeyedObject {},
      isOwnClass: false,
      methods: new Set<string>(),
      nameOf: (key: string) => key,
      ticks: { now: 0 },
      counters: newCounts(),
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
      piece: 1_000,
      callLimits: CALL_LIMITS,
      maxRow: 1_000,
      numberEvent: () => null,
      readOwn: () =>
        Promise.resolve({
          keys: [{ key: "lobby", head, rows: [] }],
          end: null,
        }),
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
      hosts: {
        clock,
        lease: 1_000,
        self: "old#1",
        tableNumber: () => 1,
        isAlive: () => true,
        replicaOf: hostOf,
        renewAll: () => {},
        changes: new ChangeQueue(clock, hostOf),
      },
    },
    ...[0, 1] as const,
    { copies: ["old#1"], next: ["old#1", "new#1"] },
    true,
  );
  const repair = (): Promise<boolean> =>
    passFor(clock, partition.repair(["old#1", "new#1"]));
  assertEquals(await repair(), false);
  delay = 500;
  assertEquals(await repair(), true);
  assertEquals(new Set(sent), new Set(["new#1 lobby"]));
});
