import { assert, assertEquals, assertLess, assertRejects } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { pass } from "../tests/_support.ts";
import { JournaledTable } from "./journal.ts";
import { type RandomAccessTable, withRandomReads } from "./random_reads.ts";
import { compareText } from "./sorted_rows.ts";
import { memoryStorage } from "./memory.ts";
import { StorageError, type StoredRow } from "./types.ts";

const IDENTITY = { cluster: "test", name: "rows" };

/** Returns numbers below a limit that look random. */
function numbers(seed: number): (limit: number) => number {
  let state = seed;
  return (limit) => {
    state = (1_103_515_245 * state + 12_345) % 2_147_483_648;
    return Math.floor(state / 65_536) % limit;
  };
}

async function allOf(
  table: RandomAccessTable,
  prefix = "r",
): Promise<StoredRow[]> {
  const rows: StoredRow[] = [];
  let after: string | undefined;
  for (;;) {
    const page = await table.list(prefix, after);
    if (page.length === 0) return rows;
    rows.push(...page);
    after = page.at(-1)?.key;
  }
}

Deno.test("JournaledTable has the rows of all commits, also after crashes", async () => {
  const storage = memoryStorage();
  const next = numbers(7);
  const expected = new Map<string, Uint8Array>();
  for (let run = 0; run < 6; run++) {
    const inner = await withRandomReads(await storage.open(IDENTITY));
    const table = await JournaledTable.open(inner, new VirtualClock());
    for (let i = 0; i < 150; i++) {
      // Some are long, so that there are checkpoints of all kinds.
      const length = next(40) === 0 ? 300_000 : 1 + next(50);
      const rows = Array.from({ length: 1 + next(30) }, () => ({
        key: `r${next(4_000)}`,
        value: next(3) === 0 ? null : new Uint8Array(length).fill(next(256)),
      }));
      const done = table.commit(rows);
      if (next(2) === 0) await done;
      for (const { key, value } of rows) {
        if (value) expected.set(key, value);
        else expected.delete(key);
      }
      if (next(30) > 0) continue;
      await done;
      const sorted = [...expected].sort(([a], [b]) => compareText(a, b));
      const all = sorted.map(([key, value]) => ({ key, value }));
      assertEquals(await allOf(table), all);
      const keys = Array.from({ length: 3 }, () => `r${next(4_000)}`);
      const values = keys.map((key) => expected.get(key) ?? null);
      assertEquals(await table.get(keys), values);
    }
    await table.commit([]);
    // The journal is not closed.
    await inner.close();
  }
});

Deno.test("JournaledTable has no row of a commit that has failed", async () => {
  const inner = await withRandomReads(await memoryStorage().open(IDENTITY));
  let isBroken = false;
  const table = await JournaledTable.open({
    get: (keys) => inner.get(keys),
    list: (prefix, after) => inner.list(prefix, after),
    commit(rows) {
      if (!isBroken) return inner.commit(rows);
      isBroken = false;
      return Promise.reject(new Error("full"));
    },
    close: () => inner.close(),
  }, new VirtualClock());
  const one = { key: "r1", value: new Uint8Array([1]) };
  const two = { key: "r2", value: new Uint8Array([2]) };
  await table.commit([one]);
  isBroken = true;
  // The second one waits for the first one, and may rely on it.
  const failed = [table.commit([two]), table.commit([two])];
  for (const commit of failed) await assertRejects(() => commit, Error, "full");
  assertEquals(await allOf(table), [one]);
  await table.commit([two]);
  const again = await JournaledTable.open(inner, new VirtualClock());
  assertEquals(await allOf(again), [one, two]);
  await again.close();
});

Deno.test("JournaledTable carries at most 64 MiB that a damaged table refuses", async () => {
  const inner = await withRandomReads(await memoryStorage().open(IDENTITY));
  const table = await JournaledTable.open({
    get: (keys) => inner.get(keys),
    list: (prefix, after) => inner.list(prefix, after),
    commit: (rows) =>
      rows.some(({ key }) => key.startsWith("r"))
        ? Promise.reject(new StorageError("malformed", "damaged"))
        : inner.commit(rows),
    close: () => inner.close(),
  }, new VirtualClock());
  const value = new Uint8Array(33 * 2 ** 20);
  await table.commit([{ key: "r1", value }]);
  await table.commit([{ key: "r2", value }]);
  await assertRejects(() => table.commit([{ key: "r3", value }]), StorageError);
  const found = await table.get(["r1", "r2", "r3"]);
  assertEquals(found.map((one) => one?.length), [
    value.length,
    value.length,
    undefined,
  ]);
});

Deno.test("JournaledTable reads again after a checkpoint", async () => {
  const inner = await withRandomReads(await memoryStorage().open(IDENTITY));
  let isRead = Promise.resolve();
  const table = await JournaledTable.open({
    get: (keys) => inner.get(keys),
    async list(prefix, after) {
      const page = await inner.list(prefix, after);
      await isRead;
      return page;
    },
    commit: (rows) => inner.commit(rows),
    close: () => inner.close(),
  }, new VirtualClock());
  const row = { key: "r", value: new Uint8Array([1]) };
  await table.commit([row]);
  const { promise, resolve } = Promise.withResolvers<void>();
  isRead = promise;
  const page = table.list("r");
  const long = { key: "s", value: new Uint8Array(2_000_000) };
  await table.commit([long]);
  resolve();
  assertEquals(await page, [row]);
  await table.close();
});

Deno.test("JournaledTable has all rows if it crashes or fails at any slice of a checkpoint", async () => {
  const next = numbers(11);
  for (let crashAt = 0; crashAt < 7; crashAt++) {
    const inner = await withRandomReads(await memoryStorage().open(IDENTITY));
    const clock = new VirtualClock();
    let left = Infinity;
    let largest = 0;
    const table = await JournaledTable.open({
      close: () => inner.close(),
      get: (keys) => inner.get(keys),
      list: (prefix, after) => inner.list(prefix, after),
      commit(rows) {
        largest = Math.max(largest, rows.length);
        return left-- > 0 ? inner.commit(rows) : Promise.reject(new Error());
      },
    }, clock);
    const expected = new Map<string, Uint8Array | null>();
    const write = async (count: number): Promise<void> => {
      const rows = Array.from({ length: count }, () => ({
        key: `r${next(5_000)}`,
        value: next(4) === 0 ? null : Uint8Array.of(next(256)),
      }));
      await table.commit(rows);
      for (const { key, value } of rows) expected.set(key, value);
    };
    const check = async (one: JournaledTable): Promise<void> => {
      const rows = [...expected].filter(([, value]) => value !== null);
      const found = (await allOf(one)).map(({ key, value }) =>
        `${key} ${value}`
      );
      rows.sort(([a], [b]) => compareText(a, b));
      assertEquals(found.join(), rows.map((row) => row.join(" ")).join());
    };
    await write(9_000);
    left = crashAt;
    clock.tick(60_000);
    await assertRejects(async () => {
      for (;;) await write(50);
    });
    await check(table);
    assertLess(largest, 1_200);
    if (crashAt % 2 === 1) {
      left = Infinity;
      await write(50);
      await pass(clock, 1);
    }
    await check(await JournaledTable.open(inner, clock));
  }
});

Deno.test("JournaledTable keeps no deleted data after a minute, or after a restart", async () => {
  for (const isRestarted of [false, true]) {
    const inner = await withRandomReads(await memoryStorage().open(IDENTITY));
    const clock = new VirtualClock();
    const table = await JournaledTable.open(inner, clock);
    await table.commit([{ key: "r", value: new Uint8Array(100) }]);
    await table.commit([{ key: "r", value: null }]);
    assert((await allOf(inner, "j")).length >= 2);
    if (isRestarted) await JournaledTable.open(inner, clock);
    else await pass(clock, 60_000);
    assertEquals((await allOf(inner, "")).map(({ key }) => key), ["j"]);
  }
});
