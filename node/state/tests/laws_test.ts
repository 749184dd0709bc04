/** Random writes on three nodes whose messages are lost, duplicated and reordered. */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import type { Behaviour } from "../../behaviours/scope.ts";
import { Entries, type Write } from "../store/entries.ts";
import { Mesh } from "./_mesh.ts";
import { Replicated } from "../replicated.ts";
import { type BoundedCounters, boundedCounters } from "../bounded_counter.ts";
import { counter, upDownCounter } from "../counter.ts";
import { log, type ReplicatedLog } from "../log.ts";
import { map, type ReplicatedMap } from "../map.ts";
import { multiRegister, register } from "../register.ts";
import { set } from "../set.ts";
import type { ReplicatedState } from "../types.ts";

const CASES = 100;
const IDS = ["a", "b", "c"];

/** A write with the timestamp that decides which one wins. */
interface RandomWrite {
  readonly key: string;
  /** The written value; `undefined` if it deletes the key. */
  readonly value: unknown;
  readonly time: number;
  readonly counter: number;
  readonly id: string;
}

/** How to test a kind of replicated state. */
interface Kind<S extends ReplicatedState> {
  readonly make: () => Behaviour<S>;
  /** Makes a random write. `n` is a different number each time. */
  write(state: S, choice: number, n: number): Omit<RandomWrite, keyof Stamped>;
  /** Returns the contents, for comparison. */
  read(state: S): unknown;
  /** Checks the contents after all writes. */
  check(read: unknown, writes: readonly RandomWrite[]): void;
}

type Stamped = Pick<RandomWrite, "time" | "counter" | "id">;

const step = fc.record({
  do: fc.integer({ min: 0, max: 11 }),
  node: fc.integer({ min: 0, max: 2 }),
  choice: fc.integer({ min: 0, max: 15 }),
});

function law<S extends ReplicatedState>(name: string, kind: Kind<S>): void {
  testSeeds(
    `${name} converges although messages are lost, duplicated and reordered`,
    1,
    async (seed) => {
      const steps = fc.array(step, { maxLength: 40 });
      await fc.assert(
        fc.property(steps, (plan) => run(kind, plan)),
        { seed, numRuns: CASES },
      );
    },
  );
}

async function run<S extends ReplicatedState>(
  kind: Kind<S>,
  plan: readonly { do: number; node: number; choice: number }[],
): Promise<void> {
  const mesh = new Mesh();
  const states = mesh.scopes(IDS).map(kind.make());
  const writes: RandomWrite[] = [];
  for (const [n, one] of plan.entries()) {
    const state = states[one.node];
    if (!state) continue;
    if (one.do < 5) {
      const made = kind.write(state, one.choice, n);
      writes.push({ ...made, ...stampOf(state) });
    } else if (one.do < 8) {
      mesh.clock.tick(1);
      mesh.deliver(one.choice);
    } else if (one.do === 8) mesh.double(one.choice);
    else if (one.do === 9) mesh.lose(one.choice);
    else if (one.do === 10) mesh.clock.tick(one.choice);
    else await state.sync();
  }
  mesh.queue.length = 0;
  for (const state of [...states, ...states]) await state.sync();
  const [first, ...rest] = states.map((state) => kind.read(state));
  for (const other of rest) assertEquals(other, first);
  assertEquals(new Set(states.map((state) => state.hash())).size, 1);
  kind.check(first, writes);
  mesh.close();
}

function stampOf(state: ReplicatedState): Stamped {
  assert(state instanceof Replicated);
  const { clock, self } = state.replication.store;
  return { time: clock.time, counter: clock.counter, id: self.id };
}

/** Returns the winning write of each key. */
function winners(writes: readonly RandomWrite[]): Map<string, RandomWrite> {
  const last = new Map<string, RandomWrite>();
  for (const made of writes) {
    const other = last.get(made.key);
    const order = other
      ? made.time - other.time || made.counter - other.counter ||
        (made.id < other.id ? -1 : 1)
      : 1;
    if (order > 0) last.set(made.key, made);
  }
  return last;
}

function sum(writes: readonly RandomWrite[]): number {
  return writes.reduce((total, { value }) => total + Number(value), 0);
}

law<ReplicatedMap<number>>("map()", {
  make: () => map<number>(),
  write(state, choice, n) {
    const key = `key ${choice % 4}`;
    if (choice < 4) {
      state.delete(key);
      return { key, value: undefined };
    }
    state.set(key, n);
    return { key, value: n };
  },
  read: (state) => Object.fromEntries([...state.entries()].sort()),
  check(read, writes) {
    const expected = [...winners(writes).values()]
      .filter(({ value }) => value !== undefined)
      .map(({ key, value }) => [key, value]);
    assertEquals(read, Object.fromEntries(expected));
  },
});

law<ReplicatedMap<number>>("map() with entries that expire", {
  make: () => map<number>(),
  write(state, choice, n) {
    const key = `key ${choice % 4}`;
    // Some expire during the test, and others only after it.
    const value = choice < 8 ? n : -n;
    state.set(key, value, { ttl: choice < 8 ? 3_600_000 : 1 + choice });
    return { key, value };
  },
  read: (state) => Object.fromEntries([...state.entries()].sort()),
  check(read, writes) {
    assert(typeof read === "object" && read !== null);
    for (const [key, { value }] of winners(writes)) {
      const found: unknown = Reflect.get(read, key);
      const mayBeMissing = Number(value) <= 0;
      assert(found === value || mayBeMissing && found === undefined);
    }
  },
});

law<ReplicatedLog<number>>("log()", {
  make: () => log<number>(),
  write(state, _choice, n) {
    state.append(n);
    return { key: `${n}`, value: n };
  },
  read: (state) => Array.from(state.entries(), ({ value }) => value),
  check(read, writes) {
    assert(Array.isArray(read));
    // Of entries with equal timestamps, any may be the first.
    const last = [...winners(writes).values()].sort((a, b) =>
      a.time - b.time || a.counter - b.counter ||
      read.indexOf(a.value) - read.indexOf(b.value)
    );
    assertEquals(read, last.map(({ value }) => value));
  },
});

law<BoundedCounters>("boundedCounters()", {
  make: () => boundedCounters({ limit: 6, replicas: IDS }),
  write(state, choice) {
    state.add("x", 1 + choice);
    return { key: "", value: 1 + choice };
  },
  read: (state) => state.get("x"),
  check: (read, writes) => assertEquals(read, 6 + sum(writes)),
});

law("register()", {
  make: () => register<number>(),
  write(state, _choice, n) {
    state.set(n);
    return { key: "", value: n };
  },
  read: (state) => state.get(),
  check: (read, writes) => assertEquals(read, winners(writes).get("")?.value),
});

law("multiRegister()", {
  make: () => multiRegister<number>(),
  write(state, _choice, n) {
    state.set(n);
    return { key: "", value: n };
  },
  read: (state) => state.get().sort((a, b) => a - b),
  check(read, writes) {
    assert(Array.isArray(read));
    // No other write can have replaced the last one.
    const last = winners(writes).get("");
    assertEquals(read.includes(last?.value), last !== undefined);
    for (const value of read) {
      assert(writes.some((made) => made.value === value));
    }
  },
});

law("counter()", {
  make: () => counter(),
  write(state, choice) {
    state.add(choice);
    return { key: "", value: choice };
  },
  read: (state) => state.value,
  check: (read, writes) => assertEquals(read, sum(writes)),
});

law("upDownCounter()", {
  make: () => upDownCounter(),
  write(state, choice) {
    state.add(choice - 8);
    return { key: "", value: choice - 8 };
  },
  read: (state) => state.value,
  check: (read, writes) => assertEquals(read, sum(writes)),
});

law("set()", {
  make: () => set(),
  write(state, choice) {
    const key = `element ${choice % 4}`;
    if (choice < 6) {
      state.delete(key);
      return { key, value: undefined };
    }
    state.add(key);
    return { key, value: true };
  },
  read: (state) => [...state.values()].sort(),
  check(read, writes) {
    assert(Array.isArray(read));
    // No removal can have known an addition that is the last write to its element.
    for (const [key, { value }] of winners(writes)) {
      if (value === true) assert(read.includes(key));
    }
    for (const key of read) {
      assert(writes.some((made) => made.key === key && made.value === true));
    }
  },
});

testSeeds(
  "Entries.merge() is associative, commutative and idempotent",
  1,
  async (seed) => {
    const write = fc.record({
      key: fc.integer({ min: 0, max: 3 }),
      replica: fc.integer({ min: 0, max: 2 }),
      seq: fc.integer({ min: 1, max: 6 }),
      isDelete: fc.boolean(),
    });
    const orders = fc.array(write, { maxLength: 12 }).chain((writes) =>
      fc.tuple(
        fc.constant(writes),
        fc.shuffledSubarray([...writes, ...writes], {
          minLength: 2 * writes.length,
        }),
      )
    );
    await fc.assert(
      fc.property(orders, ([one, other]) => {
        const [a, b] = [merged(one), merged(other)];
        assertEquals(a.digest(), b.digest());
        assertEquals(
          new Map([...a.live].sort()),
          new Map([...b.live].sort()),
        );
        assertEquals(a.merkle().digest(0, 0), b.merkle().digest(0, 0));
        assertEquals(a.tombstones, b.tombstones);
      }),
      { seed, numRuns: CASES },
    );
  },
);

/** Merges writes. Those with equal replicas and sequence numbers are equal. */
function merged(
  writes: readonly {
    key: number;
    replica: number;
    seq: number;
    isDelete: boolean;
  }[],
): Entries {
  const entries = new Entries(0.5, "a@1");
  for (const { key, replica, seq, isDelete } of writes) {
    const write: Write = {
      valueSize: 0,
      expires: 0,
      key: `key ${key}`,
      replica: entries.replicas.intern(`${IDS[replica]}@1`),
      seq: 8 * seq + 4 * Number(isDelete) + key,
      time: seq >> 1,
      counter: 8 * (seq & 1) + 4 * Number(isDelete) + key,
      isDelete,
      value: isDelete ? undefined : `${replica} ${seq}`,
    };
    entries.merge(write);
  }
  return entries;
}
