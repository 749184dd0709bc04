/** The replicas of many keys on one host. */
import { assert, assertEquals } from "@std/assert";
import { systemClock } from "@devts/routing/clock";
import { VirtualClock } from "@devts/routing/testing";
import { withRandomReads } from "../../storage/random_reads.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { sqlite } from "../../storage/sqlite.ts";
import { DAMAGED_KEYS } from "../../storage/damage.ts";
import { StorageError } from "../../storage/types.ts";
import { eventually } from "../../tests/_support.ts";
import { DamagedRows } from "../cold/damaged_rows.ts";
import { DiskReplica } from "./disk_replica.ts";
import { encodeHead, headKey, idOf, promiseKey, rowPrefix } from "./rows.ts";

Deno.test("a host with many keys reads one of each partition when it starts", async () => {
  const folder = await Deno.makeTempDir();
  const storage = sqlite(`${folder}/copies.db`);
  const opened = await storage.open({ cluster: "test", name: "copies" });
  const table = await withRandomReads(opened);
  const value = encodeHead({ version: [1, 1], size: 9, alarm: 0 });
  await table.commit(Array.from({ length: 1_000 }, (_, i) => ({
    key: headKey(idOf(i % 4, `note/${i}`)),
    value,
  })));
  const epoch = new Uint8Array([0, 0, 0, 0, 0, 1]);
  await table.commit(
    [0, 1, 2, 3, 4].map((n) => ({ key: promiseKey(n), value: epoch })),
  );
  let rows = 0;
  const replica = await DiskReplica.open({
    clock: new VirtualClock(),
    random: () => 0.5,
    lease: 1_000,
    signal: new AbortController().signal,
    piece: 1_024,
    onPromise: () => {},
    table: {
      ...table,
      async list(...range) {
        const page = await table.list(...range);
        rows += page.length;
        return page;
      },
    },
  });
  assertEquals(replica.partitions, [0, 1, 2, 3]);
  assert(rows <= 13, `it has read ${rows} rows`);
  await replica.close();
  await Deno.remove(folder, { recursive: true });
});

Deno.test("a host reads all data of many keys in pages", async () => {
  const table = await withRandomReads(
    await memoryStorage().open({ cluster: "test", name: "copies" }),
  );
  const replica = await DiskReplica.open({
    clock: systemClock(),
    random: () => 0.5,
    lease: 1_000,
    table,
    signal: new AbortController().signal,
    piece: 1_024,
    onPromise: () => {},
  });
  const term = { partition: 3, epoch: 1, table: 1 };
  await replica.seal(term, true);
  const keys = Array.from({ length: 2_000 }, (_, i) => `note:/${i}`);
  const change = (key: string, n: number) => ({
    key,
    term,
    size: 0,
    from: null,
    piece: 0,
    isLast: true,
    head: { version: [1, n + 1] as const, size: 400, alarm: 0 },
    rows: ["dtext", "r0"].map((name) =>
      [name, new Uint8Array(200).fill(n)] as const
    ),
  });
  await replica.write(keys.map(change));
  const read: string[] = [];
  let pages = 0;
  for (let after: string | null = ""; after !== null; pages++) {
    const page = await replica.read(3, after);
    for (const { key, head, rows } of page.keys) {
      const { head: expected, rows: all } = change(key, keys.indexOf(key));
      assertEquals([head, rows], [expected, all]);
      read.push(key);
    }
    after = page.end;
  }
  // The last one could go on in a further page.
  const whole = keys.filter((key) => key !== "note:/999");
  assertEquals(read.toSorted(), whole.toSorted());
  assert(pages > 2 && pages < 20, `${pages} pages`);
  await replica.close();
});

Deno.test("a host reads no key in part while others grow", async () => {
  const table = await withRandomReads(
    await memoryStorage().open({ cluster: "test", name: "copies" }),
  );
  let lists = 0;
  const replica = await DiskReplica.open({
    clock: systemClock(),
    random: () => 0.5,
    lease: 1_000,
    signal: new AbortController().signal,
    piece: 1_024,
    onPromise: () => {},
    table: {
      get: (keys) => table.get(keys),
      commit: (rows) => table.commit(rows),
      close: () => table.close(),
      async list(...range) {
        // The first key grows between the two readings of each page.
        const key = `${rowPrefix(3, "a")}d${lists++}`;
        await table.commit([{ key, value: new Uint8Array(5_000) }]);
        return await table.list(...range);
      },
    },
  });
  const term = { partition: 3, epoch: 1, table: 1 };
  await replica.seal(term, true);
  const names = Array.from({ length: 10 }, (_, i) => `d${i}`);
  await replica.write(Array.from({ length: 500 }, (_, i) => ({
    key: `b${i}`,
    term,
    size: 0,
    from: null,
    piece: 0,
    isLast: true,
    head: { version: [1, i + 1] as const, size: 400, alarm: 0 },
    rows: names.map((name) => [name, new Uint8Array(100)] as const),
  })));
  let read = 0;
  for (let after: string | null = ""; after !== null;) {
    const page = await replica.read(3, after);
    for (const { key, rows } of page.keys) {
      if (key === "a") continue;
      assertEquals(rows.map(([name]) => name), names, key);
      read++;
    }
    after = page.end;
  }
  assert(read > 400, `${read} keys`);
  await replica.close();
});

Deno.test("many writes in memory after each other let other work run", async () => {
  const clock = systemClock();
  const table = await withRandomReads(
    await memoryStorage().open({ cluster: "test", name: "copies" }),
  );
  const replica = await DiskReplica.open({
    clock,
    random: () => 0.5,
    lease: 1_000,
    table,
    signal: new AbortController().signal,
    piece: 1_024,
    onPromise: () => {},
  });
  let hasRun = false;
  clock.soon(() => hasRun = true);
  for (let i = 0; i < 1_000 && !hasRun; i++) await replica.join(`${i}`);
  assert(hasRun);
});

Deno.test("a host that gets a partition again while it deletes the old replica shows no old rows", async () => {
  const table = await withRandomReads(
    await memoryStorage().open({ cluster: "test", name: "copies" }),
  );
  const term = { partition: 3, epoch: 1, table: 1 };
  const later = { ...term, table: 3 };
  const change = (n: number, rows: readonly string[]) => ({
    key: "lobby",
    size: 0,
    from: null,
    piece: 0,
    isLast: true,
    term: n === 1 ? term : later,
    head: { version: [1, n] as const, size: 9, alarm: 2 - n },
    rows: rows.map((name) => [name, new Uint8Array(1)] as const),
  });
  // The partition comes back at another step of the deletion in each round.
  let isOver = false;
  for (let step = 1; !isOver; step++) {
    let left = Infinity;
    const replica: DiskReplica = await DiskReplica.open({
      clock: systemClock(),
      random: () => 0.5,
      lease: 1_000,
      signal: new AbortController().signal,
      piece: 1_024,
      onPromise: () => {},
      table: {
        get: (keys) => table.get(keys),
        commit: (rows) => table.commit(rows),
        close: () => Promise.resolve(),
        async list(...range) {
          if (--left === 0) await replica.confirm(later);
          return await table.list(...range);
        },
      },
    });
    await replica.seal(term, true);
    await replica.write([change(1, ["da", "db"])]);
    left = step;
    await replica.drop(3, 2);
    isOver = left > 0;
    await replica.write([change(2, ["da"])]);
    const rows = await replica.rows(later, "lobby", [1, 2], "");
    assertEquals(rows, { ok: [["da", new Uint8Array(1)]] }, `step ${step}`);
    const alarms = await replica.alarms(later, null, Infinity);
    assertEquals(alarms, { ok: [] }, `step ${step}`);
    await replica.drop(3, 9);
    await replica.close();
  }
});

Deno.test("a key whose head is read while a host deletes its partition does not come back without rows", async () => {
  const term = { partition: 3, epoch: 1, table: 1 };
  // The head comes at another step of the deletion in each round.
  for (let steps = 0; steps < 20; steps++) {
    const table = await withRandomReads(
      await memoryStorage().open({ cluster: "test", name: "copies" }),
    );
    const isDeleting = Promise.withResolvers<void>();
    const open = (): Promise<DiskReplica> =>
      DiskReplica.open({
        clock: systemClock(),
        random: () => 0.5,
        lease: 1_000,
        signal: new AbortController().signal,
        piece: 1_024,
        onPromise: () => {},
        table: {
          async get(keys) {
            const values = await table.get(keys);
            if (keys[0]?.startsWith("k")) await isDeleting.promise;
            return values;
          },
          async list(prefix, after) {
            const page = await table.list(prefix, after);
            if (prefix !== rowPrefix(3, "lobby") || after) return page;
            wait(steps).then(isDeleting.resolve);
            return page;
          },
          commit: (rows) => table.commit(rows),
          close: () => Promise.resolve(),
        },
      });
    const first = await open();
    await first.seal(term, true);
    await first.write([{
      key: "lobby",
      term,
      size: 0,
      from: null,
      piece: 0,
      isLast: true,
      head: { version: [1, 1], size: 9, alarm: 0 },
      rows: [["da", new Uint8Array(1)]],
    }]);
    await first.close();

    const replica = await open();
    const read = replica.head(term, "lobby");
    await replica.drop(3, 1);
    await read;
    const head = { version: [0, 0] as const, size: 0, alarm: 0 };
    const later = { ...term, table: 3 };
    const answer = await replica.head(later, "lobby");
    assertEquals(answer, { ok: head }, `${steps} steps`);
    await replica.close();
  }
});

/** Resolves after a number of steps of promises. */
async function wait(steps: number): Promise<void> {
  for (let i = 0; i < steps; i++) await null;
}

Deno.test("a damaged row is not replaced while the journal has its value", async () => {
  const table = await withRandomReads(
    await memoryStorage().open({ cluster: "test", name: "copies" }),
  );
  const term = { partition: 0, epoch: 1, table: 1 };
  const stored = `${rowPrefix(0, "queue")}djob`;
  let isDamaged = true;
  const replica = await DiskReplica.open({
    clock: systemClock(),
    random: () => 0.5,
    lease: 1_000,
    signal: new AbortController().signal,
    piece: 1_024,
    onPromise: () => {},
    damagedRows: new DamagedRows({
      traits: { replaceDamaged: () => Uint8Array.of(0) },
      isSole: () => true,
      endEpoch: () => {},
    }),
    table: {
      get: (keys) => table.get(keys),
      close: () => table.close(),
      async commit(rows) {
        await table.commit(rows);
        isDamaged &&= !rows.some(({ key }) => key === stored);
      },
      list(prefix, after, limit) {
        if (!isDamaged || !stored.startsWith(prefix)) {
          return table.list(prefix, after, limit);
        }
        const error = new StorageError("malformed", "wrong checksum");
        DAMAGED_KEYS.set(error, stored);
        return Promise.reject(error);
      },
    },
  });
  await replica.seal(term, true);
  const head = { version: [1, 1] as const, size: 5, alarm: 0 };
  const rows = [["djob", Uint8Array.of(7)] as const];
  await replica.write([
    {
      key: "queue",
      term,
      size: 0,
      from: null,
      piece: 0,
      isLast: true,
      head,
      rows,
    },
  ]);
  assertEquals(await replica.rows(term, "queue", head.version, ""), null);
  await eventually(() => !isDamaged);
  assertEquals(await replica.rows(term, "queue", head.version, ""), {
    ok: rows,
  });
  await replica.close();
});
