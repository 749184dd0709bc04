/** Runs the protocol of the outbox with random delays and crashes, and with a planted fault for each rule. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { OutboxRow, OutboxStep } from "@devts/node/internal";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { Log } from "../../../node/tests/_support.ts";
import { countOnce } from "./count.ts";
import { Mover } from "./mover.ts";
import { type Batch, movedSince, receive } from "./receipt.ts";

const FAULTS = [
  "the object takes any batch",
  "a step deletes nothing",
  "a step reads beyond the last committed row",
  "a count ignores the rows that have moved",
] as const;
type Fault = typeof FAULTS[number];

class Crash extends Error {}

/** Three applications commit rows, three pumps move them to one object, and a client counts them. */
async function simulate(seed: number, fault?: Fault): Promise<void> {
  const random = (): number =>
    (seed = seed * 48_271 % 2_147_483_647) / 2_147_483_647;
  const delay = async (most = 30): Promise<void> => {
    for (let turns = most * random(); turns > 0; turns--) {
      await Promise.resolve();
    }
  };
  const remotely = async <T>(work: () => T): Promise<T> => {
    await delay();
    const result = work();
    await delay();
    if (random() < 0.03) throw new Crash();
    return result;
  };
  const table = new Map<number, OutboxRow>();
  /** For each row, those that were committed before it was inserted. */
  const earlier = new Map<number, readonly number[]>();
  const committed: number[] = [];
  const added: number[] = [];
  let stored: unknown;
  const store = {
    get: <T>() => stored as T, // it has one row
    set: (_name: string, value: unknown) => void (stored = value),
  };

  const take = (_name: string, step: OutboxStep): Promise<OutboxRow[]> =>
    remotely(() => {
      const { taken, after, through, limit } = step;
      if (fault !== FAULTS[1]) { for (const n of taken) table.delete(n); }
      return [...table.values()]
        .filter(({ n }) => n > after && (n <= through || fault === FAULTS[2]))
        .sort((a, b) => a.n - b.n).slice(0, limit);
    });
  const accept = (before: number | null, batch: Batch<number>) =>
    remotely(() => {
      const [last = null] = store.get<number[] | undefined>() ?? [];
      let room = random() < 0.1 ? 1 : Infinity;
      return receive(store, fault === FAULTS[0] ? last : before, batch, (n) => {
        if (room-- <= 0) return false;
        assert(!added.includes(n), `row ${n} is added twice`);
        assert(
          earlier.get(n)?.every((one) => added.includes(one)),
          `row ${n} overtakes`,
        );
        return added.push(n) > 0;
      });
    });

  const write = async (): Promise<void> => {
    for (let count = 0; count < 15; count++) {
      const n = earlier.size + 1;
      earlier.set(n, [...committed]);
      await delay(random() < 0.2 ? 400 : 40);
      table.set(n, {
        n,
        id: "",
        data: { json: "" },
        options: {},
        age: 0,
      });
      committed.push(n);
    }
  };
  const pump = async (): Promise<void> => {
    const scope = {
      name: "",
      random,
      logger: new Log(),
      signal: new AbortController().signal,
      clock: {
        now: () => 0,
        after: (
          _time: number,
          run: () => void,
        ) => (delay().then(run), () => {}),
      },
    };
    const mover = new Mover<number>(scope, {
      take,
      look: () => Promise.resolve({ last: null, open: [] }),
      read: () => Promise.resolve([]),
      find: () => Promise.resolve([]),
    }, {
      read: ({ n }) => n,
      countFitting: ({ length }) => Math.min(length, 3),
      receive: accept,
    });
    for (let passes = 0; committed.length < 45 || table.size > 0; passes++) {
      assert(passes < 2_000, "rows stay in the outbox");
      await delay();
      const before = [...committed];
      const blockedAt = await mover.move(
        Math.max(0, ...table.keys()),
        () => true,
      )
        .catch((error) => error instanceof Crash ? 0 : Promise.reject(error));
      const missing = before.filter((n) => !added.includes(n));
      if (blockedAt === null) assertEquals(missing, [], "a pass has left rows");
    }
  };
  const count = async (): Promise<void> => {
    while (added.length < 45) {
      const before = committed.length;
      const [{ size }, waiting] = await countOnce({
        receipt: async () => (await accept(null, [])).taken,
        rows: (from) =>
          remotely(() => {
            const next = Math.min(...table.keys().filter((n) => n >= from));
            return { waiting: table.size, next: next < Infinity ? next : null };
          }),
        figures: (front) =>
          remotely(() => ({
            size: added.length,
            moved: fault === FAULTS[3] ? 0 : movedSince(store, front),
          })),
      }).catch((error) =>
        error instanceof Crash
          ? [{ size: before }, 0] as const
          : Promise.reject(error)
      );
      assert(size + waiting >= before, "a row is not counted");
      assert(size + waiting <= committed.length, "a row is counted twice");
    }
  };
  const others = fault === undefined || fault === FAULTS[3] ? [count] : [];
  await Promise.all(
    [write, write, write, pump, pump, pump, ...others].map((run) => run()),
  );
  assertEquals(added.length, 45);
}

async function search(fault: Fault): Promise<void> {
  for (let seed = 1; seed <= 200; seed++) await simulate(seed * 7_919, fault);
}

testSeeds(
  "each committed row is added and counted once, and after those that were committed before it began",
  200,
  (seed) => simulate(seed * 7_919),
);

for (const [at, fault] of FAULTS.entries()) {
  Deno.test(`the search finds that ${fault}`, async () => {
    await assertRejects(
      () => search(fault),
      Error,
      at === 2 ? "overtakes" : "twice",
    );
  });
}

Deno.test("a count that cannot tell which rows have moved fails, instead of being high", async () => {
  const count = countOnce({
    receipt: () => Promise.resolve([]),
    rows: () => Promise.resolve({ waiting: 5, next: 1 }),
    figures: () => Promise.resolve({ moved: null }),
  });
  await assertRejects(() => count, Error, "try again");
});
