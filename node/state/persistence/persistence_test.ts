/** Stored rows, of earlier versions and with errors. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { VirtualClock } from "@devts/routing/testing";
import { pass } from "../../tests/_support.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { StorageError, type StoredRow } from "../../storage/types.ts";
import { Persistence, type PersistenceOptions } from "./persistence.ts";
import { Store } from "../store/store.ts";

const IDENTITY = { cluster: "test", name: "cart" };
/** Position of the flags in the row of an entry. */
const FLAGS = 18;
const IS_HASHED = 2;

let runs = 0;

function newStore(): Store {
  return new Store({
    replica: `a@${++runs}`,
    codec: msgpackr(),
    wallClock: () => 1_000,
    clusterTime: () => 1_000,
    now: () => 0,
    maxValue: 10_000,
    secret: 0.5,
  });
}

function persist(
  store: Store,
  clock: VirtualClock,
  open: PersistenceOptions["open"],
): Persistence {
  store.entries.tracksDirty = true;
  return new Persistence({
    store,
    codec: msgpackr(),
    clock,
    open,
    alone: (work) => work(),
    restored: () => {},
    durable: () => {},
    fault: () => {},
    failing: () => {},
  });
}

/** Reads rows into a new store, as a program does at its start. */
async function opened(
  rows: readonly StoredRow[],
): Promise<{ store: Store; close(): Promise<StoredRow[]> }> {
  const storage = memoryStorage();
  await withTable(storage, (table) => table.commit(rows));
  const clock = new VirtualClock();
  const store = newStore();
  const persistence = persist(store, clock, () => storage.open(IDENTITY));
  await persistence.loaded;
  return {
    store,
    async close() {
      persistence.touch();
      const closed = persistence.close();
      await pass(clock, 1);
      await closed;
      return await withTable(
        storage,
        async (table) => (await Array.fromAsync(table.read())).flat(),
      );
    },
  };
}

async function withTable<T>(
  storage: ReturnType<typeof memoryStorage>,
  work: (
    table: Awaited<ReturnType<typeof storage.open>>,
  ) => Promise<T>,
): Promise<T> {
  const table = await storage.open(IDENTITY);
  try {
    return await work(table);
  } finally {
    await table.close();
  }
}

async function sample(): Promise<StoredRow[]> {
  const { store, close } = await opened([]);
  store.log.write("text", "some text", false);
  store.log.write("", new Uint8Array([1, 2, 3, 4, 5, 6, 7]), false);
  store.log.write("gone", 1, false);
  store.log.write("gone", undefined, true);
  return await close();
}

/** Converts rows to an earlier format, which has no hashes. */
function asFormat(format: number, rows: readonly StoredRow[]): StoredRow[] {
  return rows.map(({ key, value }) => {
    assert(value);
    const older = value.slice(0, -4);
    if (key === "") older[0] = format;
    else older[FLAGS] = (older[FLAGS] ?? 0) & ~IS_HASHED;
    return { key, value: older };
  });
}

Deno.test("Persistence rejects rows in which any single bit has changed", async () => {
  const rows = await sample();
  assertEquals(rows.length, 4);
  for (const [index, { key, value }] of rows.entries()) {
    assert(value);
    for (let bit = 0; bit < 8 * value.length; bit++) {
      const flipped = value.slice();
      const at = bit >>> 3;
      flipped[at] = (flipped[at] ?? 0) ^ 1 << (bit & 7);
      const damaged = rows.with(index, { key, value: flipped });
      await assertRejects(() => opened(damaged), SyntaxError, "Cannot read");
    }
  }
});

Deno.test("Persistence rejects a row with a wrong key or a wrong length", async () => {
  const rows = await sample();
  const [about, ...entries] = rows;
  const [entry] = entries;
  assert(about?.value && entry?.value);
  const { value } = entry;
  const why = "is damaged";
  for (
    const wrong of [
      { key: "eother", value },
      { key: entry.key, value: value.slice(0, -1) },
      { key: entry.key, value: new Uint8Array([...value, 0]) },
    ]
  ) {
    const damaged = [about, wrong, ...entries.slice(1)];
    await assertRejects(() => opened(damaged), SyntaxError, why);
  }
  const short = { key: "", value: about.value.slice(0, -1) };
  await assertRejects(() => opened([short, ...entries]), SyntaxError, why);
  await assertRejects(
    () => opened(entries),
    SyntaxError,
    "the row about all others is missing",
  );
});

Deno.test("Persistence reads rows of earlier formats, and only replaces changed ones", async () => {
  const rows = await sample();
  for (const format of [1, 2]) {
    const older = asFormat(format, rows);
    const { store, close } = await opened(older);
    assertEquals(store.entries.live.get("text"), "some text");
    assertEquals([store.entries.live.size, store.entries.tombstones], [2, 1]);
    store.log.write("text", "another one", false);
    const mixed = await close();
    // The row of an unchanged entry stays in the earlier format.
    assertEquals(mixed[1], older[1]);
    const again = await opened(mixed);
    assertEquals(again.store.entries.live.get("text"), "another one");
    assertEquals(again.store.entries.tombstones, 1);
    await again.close();
  }
});

Deno.test("Persistence remembers no dropped keys for a storage that it cannot read", async () => {
  for (const reason of ["busy", "version"] as const) {
    const store = newStore();
    const { entries, log } = store;
    const clock = new VirtualClock();
    const error = new StorageError(reason, "Cannot read it");
    const persistence = persist(store, clock, () => Promise.reject(error));
    for (let i = 0; i < 100; i++) {
      log.write(`${i}`, 1, false);
      entries.drop(entries.find(`${i}`));
      await pass(clock, 30_000);
    }
    assert(entries.removed.length <= 1, `${entries.removed.length} keys`);
    await persistence.close();
  }
});
