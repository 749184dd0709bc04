/**
 * Workers of one consumer, at a head with a small window. Some keys are blocked for long, replies are lost, the
 * head crashes, and with an even seed, the consumer is moved back.
 * Each key must stay in order, each message must be acknowledged once, and the lag must be exact.
 */
import { assert, assertEquals } from "@std/assert";
import { type Failure, readTasks, type Task } from "../messages.ts";
import type { Head } from "../owner/head.ts";
import { type HeadParts, HeadWorld, partOf } from "./_log_simulation.ts";
import { QUIET } from "./_reports.ts";

const MESSAGES = 3_000;
const KEYS = 12;

/** Runs a seed. */
export async function runWindow(parts: HeadParts, seed: number): Promise<void> {
  const world = new HeadWorld(parts, seed);
  const { clock, random } = world;
  const pick = (count: number): number => Math.floor(count * random());
  /** The unhandled positions of each key, and the time until which it fails. */
  const open = new Map<string, number[]>();
  const blocked = new Map<string, number>();
  const dead = new Set<number>();
  const published: string[] = [];
  let handled = 0;
  let hasMoved = false;

  async function publish(): Promise<void> {
    let end = 0;
    for (let call = 1; end < MESSAGES; call++) {
      const keys = Array.from(
        { length: 50 },
        () => `k${Math.floor(KEYS * random() ** 3)}`,
      );
      published.push(...keys);
      for (const key of keys) open.set(key, [...open.get(key) ?? [], end++]);
      while (
        !await world.call((head) => head.append(["a", call], [partOf(keys)]))
      );
      await world.sleep(pick(100));
    }
  }

  /** Runs a handler. Returns its failure, if any. */
  function handle(
    { position, attempts, record: { key } }: Task,
  ): Failure | null {
    const next = open.get(key)?.[0];
    if (dead.delete(position) && position < (next ?? Infinity)) return null;
    assertEquals(position, next, `the next message of ${key}`);
    if (random() < 0.003) blocked.set(key, clock.now() + pick(10_000));
    const failure = { position, attempts: attempts + 1, error: "" };
    if (clock.now() < (blocked.get(key) ?? 0)) {
      return { ...failure, delay: pick(2_000) };
    }
    open.get(key)?.shift();
    handled++;
    if (random() > 0.01) return null;
    dead.add(position);
    return { ...failure, delay: null };
  }

  async function work(worker: string): Promise<void> {
    let [done, failed]: [number[], Failure[]] = [[], []];
    let session = 0;
    for (
      let turn = 0;
      handled < MESSAGES || dead.size + done.length > 0;
      turn++
    ) {
      const hadMoved = hasMoved;
      const grant = await world.call((head) =>
        head.exchange({
          ...{ consumer: "index", from: "start", worker, turn, isNew: false },
          ...{ done, failed, held: [], want: 1 + pick(60), slots: 1 + pick(4) },
          ...{ lease: 600_000, fence: 2_000, isBlocking: false, session },
          ...QUIET,
        })
      );
      if (hadMoved !== hasMoved) continue;
      if (typeof grant !== "object" || random() < 0.05) continue;
      [done, failed, session] = [[], [], grant.session];
      const stopped = new Set<string>();
      for (const task of readTasks(grant.tasks)) {
        if (stopped.has(task.record.key)) continue;
        const failure = handle(task);
        if (failure) failed.push(failure);
        else done.push(task.position);
        if (failure || random() < 0.02) stopped.add(task.record.key);
      }
      await world.sleep(grant.isMore ? 1 : pick(200));
    }
  }

  function moveBack(head: Head): void {
    head.seek("index", "start");
    [hasMoved, handled] = [true, 0];
    open.clear();
    published.forEach((key, at) => open.set(key, [...open.get(key) ?? [], at]));
  }

  let isOver = false;
  const all = Promise.all([publish(), work("a/1"), work("b/1")])
    .finally(() => isOver = true);
  all.catch(() => {});
  while (!isOver) {
    assert(clock.now() < 600_000, `${handled} messages were handled`);
    await clock.pass(pick(2_000));
    const isMidway = handled > MESSAGES / 2 && handled < MESSAGES;
    if (seed % 2 === 0 && isMidway && !hasMoved) {
      await clock.settle(world.call(moveBack));
    }
    if (random() < 0.5) world.crash();
    else await clock.settle(world.call((head) => head.retry("index", null)));
  }
  await all;
  const { consumers: [index] } = await clock.settle(world.head.stats());
  assertEquals([index?.lag, index?.retrying, index?.failed], [0, 0, 0]);
  assertEquals(index?.position, MESSAGES);
}
