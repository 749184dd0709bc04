/**
 * A compacted head without a cluster, which crashes at random, also during passes. Whatever happens:
 *
 * - A reader that reaches the end has the latest value of each key, however slow it is.
 * - In the end, the storage has these values, and no others.
 */
import { assert, assertEquals } from "@std/assert";
import {
  type Encoded,
  encodeRecords,
  endOf,
  readBatches,
  recordsOf,
} from "../batch.ts";
import type { Appended, Expected, Part, RetentionRules } from "../messages.ts";
import { type HeadParts, HeadWorld } from "./_log_simulation.ts";

/** A key, and its value; an empty one deletes it. */
export type Write = readonly [key: string, value: string];

/** The `maxAge` of a {@linkcode CompactWorld}, in ms. The clocks of its heads differ by less. */
export const AGE = 30_000;

function partFor(writes: readonly Write[], expect: Expected | null): Part {
  const records = writes.map(([key, value]): Encoded => {
    const text = value && value.padEnd(400);
    return { key, id: "", trace: "", data: new TextEncoder().encode(text) };
  });
  return [encodeRecords(records), expect];
}

function writeOf({ key, data }: Encoded): Write {
  return [key, new TextDecoder().decode(data).trim()];
}

/** Returns the state after some writes. */
export function stateOf(writes: Iterable<Write>): Map<string, string> {
  const state = new Map<string, string>();
  for (const [key, value] of writes) {
    if (value === "") state.delete(key);
    else state.set(key, value);
  }
  return state;
}

/** Returns a value for each of some keys. Twenty fill a segment. */
export function valuesFor(prefix: string, count: number, value = "1"): Write[] {
  return Array.from({ length: count }, (_, i) => [prefix + i, value]);
}

/** Follows a head as a view does. */
export class Follower {
  writes: Write[] = [];
  cursor: Expected = [0, null];
  restarts = 0;

  /** Reads a page. Resolves to true if that was the last one. */
  async read(world: HeadWorld): Promise<boolean> {
    const page = await world.call((head) => head.read(...this.cursor, "a"));
    if (!page) return false;
    assertEquals(page.gapEnd, null, "messages are lost");
    if (page.before === null) {
      [this.writes, this.cursor] = [[], [0, null]];
      this.restarts++;
      return false;
    }
    assertEquals(page.before, this.cursor[1] ?? 0);
    for (const batch of readBatches(page.bytes)) {
      const records = recordsOf(batch).slice(this.cursor[0] - batch.first);
      this.writes.push(...records.map(writeOf));
      this.cursor = [endOf(batch), batch.generation];
    }
    return this.cursor[0] === page.end;
  }

  /** Resolves to the state at the end. */
  async finish(world: HeadWorld): Promise<Map<string, string>> {
    while (!await world.clock.settle(this.read(world)));
    return stateOf(this.writes);
  }
}

/** A compacted head, and all that it has accepted. */
export class CompactWorld extends HeadWorld {
  readonly writes: Write[] = [];
  #calls = 0;

  static async start(
    parts: HeadParts,
    { seed = 1, ...compact }: RetentionRules & { seed?: number } = {},
  ): Promise<CompactWorld> {
    const world = new CompactWorld(parts, seed);
    await world.configure(compact);
    return world;
  }

  /** Does what a node with `compact` does at its start. */
  configure(limits: RetentionRules = {}): Promise<void> {
    const rules = { maxAge: AGE, ...limits, compact: true };
    return this.clock.settle(this.call((head) => head.configure(rules, "a")));
  }

  /** Appends writes as one batch, and repeats the call after each crash. */
  async send(
    writes: readonly Write[],
    expect: Expected | null = null,
  ): Promise<Appended | undefined> {
    const call = ["test", ++this.#calls] as const;
    const part = partFor(writes, expect);
    for (;; await this.sleep(20)) {
      const results = await this.call((head) => head.append(call, [part]));
      if (results) return results[0];
    }
  }

  /** Appends writes, five at a time. */
  async write(writes: readonly Write[]): Promise<void> {
    for (let at = 0; at < writes.length; at += 5) {
      const some = writes.slice(at, at + 5);
      const position = await this.clock.settle(this.send(some));
      assertEquals(position, this.writes.length);
      this.writes.push(...some);
    }
  }

  /** Lets a time in ms pass, most of it by a step of the clock. */
  async skip(time: number): Promise<void> {
    this.step += time;
    await this.clock.pass(3_000);
  }

  /** Lets the head seal all, and run a pass. What that has replaced is still kept. */
  async compact(): Promise<void> {
    await this.skip(AGE / 2);
    await this.skip(3 * AGE);
  }

  async compacted(): Promise<number | undefined> {
    return (await this.clock.settle(this.head.stats())).compacted;
  }

  /** Returns all messages in the segments and chunks of the storage. */
  stored(): Write[] {
    return [...this.segments.values()].flatMap((store) =>
      readBatches(store.get<Uint8Array>("segment") ?? new Uint8Array())
        .flatMap(recordsOf).map(writeOf)
    );
  }

  /** Checks that a new reader gets the latest values. */
  async checkState(): Promise<void> {
    assertEquals(await new Follower().finish(this), stateOf(this.writes));
  }

  /** Checks that the storage has each latest value once, and nothing else. */
  checkErased(): void {
    assertEquals(this.stored().sort(), [...stateOf(this.writes)].sort());
  }
}

/** Runs a seed. */
export async function runCompaction(
  parts: HeadParts,
  seed: number,
): Promise<void> {
  const world = await CompactWorld.start(parts, { seed });
  const { clock, random, writes } = world;
  let isOver = false;

  async function publish(): Promise<void> {
    while (!isOver) {
      const first = writes.length;
      const some = Array.from({ length: 1 + 6 * random() }, (_, i): Write => [
        `k${Math.floor(150 * random() ** 2)}`,
        random() < 0.25 ? "" : `v${first + i}`,
      ]);
      writes.push(...some);
      assertEquals(await world.send(some), first);
      await world.sleep(60 * random());
    }
  }

  async function follow(pause: number): Promise<void> {
    for (let follower = new Follower(); !isOver;) {
      if (await follower.read(world)) {
        const expected = stateOf(writes.slice(0, follower.cursor[0]));
        assertEquals(stateOf(follower.writes), expected);
        if (random() < 0.3) follower = new Follower();
      }
      await world.sleep(pause * random());
    }
  }

  const running = Promise.all([publish(), follow(50), follow(1_000)]);
  running.catch(() => isOver = true);
  for (let round = 0; round < 40 && !isOver; round++) {
    world.step += AGE * random();
    await clock.pass(700 * random());
    if (random() < 0.5) world.crash();
  }
  isOver = true;
  await clock.settle(running);
  await world.checkState();
  // These heads store no alarm, so a call has to plan it.
  await world.configure();
  // A pass that is under way ends, then the last one runs, and then the head deletes what that has replaced.
  for (let step = 0; step < 4; step++) await world.skip(3 * AGE);
  world.crash();
  await world.checkState();
  world.checkErased();
  assert(!world.log.of("warn").some((one) => /lost|compact/.test(one)));
}
