import { assertEquals, assertRejects } from "@std/assert";
import { JournaledTable } from "./journal.ts";
import { type RandomAccessTable, withRandomReads } from "./random_reads.ts";
import { compareText } from "./sorted_rows.ts";
import { memoryStorage } from "./memory.ts";
import type { StoredRow } from "./types.ts";

const IDENTITY = { cluster: "test", name: "rows" };

/** Returns numbers below a limit that look random. */
function numbers(seed: number): (limit: number) => number {
  let state = seed;
  return (limit) => {
    state = (1_103_515_245 * state + 12_345) % 2_147_483_648;
    return Math.floor(state / 65_536) % limit;
  };
}

async function allOf(table: RandomAccessTable): Promise<StoredRow[]> {
  const rows: StoredRow[] = [];
  let after: string | undefined;
  for (;;) {
    const page = await table.list("r", after);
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
    const table = await JournaledTable.open(inner);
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
  });
  const one = { key: "r1", value: new Uint8Array([1]) };
  const two = { key: "r2", value: new Uint8Array([2]) };
  await table.commit([one]);
  isBroken = true;
  // The second one waits for the first one, and may rely on it.
  const failed = [table.commit([two]), table.commit([two])];
  for (const commit of failed) await assertRejects(() => commit, Error, "full");
  assertEquals(await allOf(table), [one]);
  await table.commit([two]);
  assertEquals(await allOf(await JournaledTable.open(inner)), [one, two]);
  await table.close();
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
  });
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
