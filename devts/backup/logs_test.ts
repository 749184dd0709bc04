/** Backups and restores of objects with logs. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import {
  LogError,
  LogObject,
  type LogObjects,
  type Objects,
  objects,
} from "@devts/node/objects";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { ColdRows, KeyStore } from "../../node/objects/tests/_internals.ts";
import { Disk, smallObjects } from "../../node/objects/tests/_small.ts";
import { eventually } from "../../node/tests/_support.ts";
import { Postgres, POSTGRES_BIN } from "../postgres/_server.ts";
import { postgres } from "../postgres/mod.ts";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";
import { backup, restore } from "./mod.ts";
import type { BackupProgress } from "./types.ts";

/** The number of entries of some keys, at 10 kB each: short, partly loaded, and in several pieces. */
const COUNTS = { a: 1, b: 20, c: 2, d: 350, e: 3 };

class Tally extends LogObject<string> {
  /** Its rows have the names that queues reserve. */
  add(count: number): void {
    for (let i = 0; i < count; i++) {
      this.log.append(`${this.log.end}`.padEnd(10_000));
    }
    this.store.set("cold", this.log.end);
    this.store.set("restored", this.log.start);
  }
  trim(before: number): void {
    this.log.trim(before);
    this.add(0);
  }
  range(): unknown[] {
    return [this.store.get("restored"), this.store.get("cold")];
  }
  erase(): void {
    this.store.clear();
  }
}

type Tallies = LogObjects<Tally>;

async function fill(tallies: Tallies): Promise<void> {
  for (const [key, count] of Object.entries(COUNTS)) {
    await tallies.get(key).add(count);
  }
}

/** Resolves to the end of each log, after checking that its entries are those that its store counts. */
async function endsOf(tallies: Tallies): Promise<Record<string, number>> {
  const ends: Record<string, number> = {};
  for await (const key of tallies.keys()) {
    const [start, end] = (await tallies.get(key).range()).map(Number);
    let next = Number(start);
    for await (
      const { position, data } of tallies.read(key, { follow: false })
    ) {
      assertEquals([position, Number(data)], [next, next++]);
    }
    assertEquals(next, end);
    ends[key] = next;
  }
  return ends;
}

async function cursorOf(
  tallies: Tallies,
  key: string,
  from: number,
): Promise<string> {
  return (await tallies.read(key, { from, follow: false }).next()).value.cursor;
}

/** Servers in virtual time. They have no snapshots, so a backup asks the owners. */
async function start(...voters: readonly string[]) {
  const cluster = new Cluster(voters, { partitions: 1 });
  let tallies: Objects<Tally> | undefined;
  cluster.more = (node) =>
    tallies = node.use("tallies", smallObjects(Tally, 1));
  for (const id of voters) cluster.disks.set(id, new Disk({ selects: true }));
  await cluster.start(...voters);
  // `objects()` gives it this type.
  const use = <T>(work: (tallies: Tallies) => Promise<T>): Promise<T> =>
    cluster.settle(work(tallies as Tallies));
  return { cluster, use };
}

Deno.test("logs that change during a backup are restored whole, on one server that restarts and on three", async () => {
  const file = new MemoryFile();
  const source = await start("solo");
  const tallies = await source.use(async (
    tallies,
  ) => (await fill(tallies), tallies));
  const changes: Promise<void>[] = [];
  await source.cluster.backup(file, {
    onProgress() {
      changes.push(
        tallies.get("d").add(1),
        tallies.get("d").trim(changes.length),
      );
    },
  });
  await source.cluster.settle(Promise.all(changes));
  for (const voters of [["solo"], ["a", "b", "c"]]) {
    const { cluster, use } = await start(...voters);
    await use((tallies) =>
      Promise.all([tallies.get("d").add(30), tallies.get("old").add(30)])
    );
    let steps = 0;
    const onProgress = ({ phase }: BackupProgress): void => {
      if (phase !== "copying" || ++steps % 2 > 0 || steps > 8) return;
      const machine = cluster.network.machines.find(({ id }) => id === "solo");
      machine?.crash();
      machine?.restart();
    };
    await cluster.restore(file, { overwrite: true, onProgress });
    const { d = 0, ...others } = await use(endsOf);
    assert(d > COUNTS.d && steps > 1, `${d} entries in ${steps} steps`);
    assertEquals<object>({ ...others, d: COUNTS.d }, COUNTS);
    await use((tallies) => tallies.get("d").erase());
    await cluster.pass(1_000);
    assertEquals(Object.keys(await use(endsOf)).sort(), ["a", "b", "c", "e"]);
  }
});

Deno.test("a snapshot takes logs from storage to storage, and cursors from after it diverge", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const open = async (storage: Storage): Promise<[Node, Tallies]> => {
    const node = stack.use(
      createNode({ cluster: "test", storage, logLevel: "none" }),
    );
    const tallies = node.use("tallies", objects(Tally));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    return [node, tallies];
  };
  const server = POSTGRES_BIN ? stack.use(await Postgres.start()) : null;
  let [node, tallies] = await open(sqlite(`${folder}/app.db`));
  await fill(tallies);
  const kept = await cursorOf(tallies, "d", COUNTS.d - 1);
  const targets = [...server ? [postgres(server.url)] : [], memoryStorage()];
  for (const [n, storage] of targets.entries()) {
    const file = `${folder}/${n}.devts`;
    await backup(node, file);
    await tallies.get("d").add(1);
    const lost = await cursorOf(tallies, "d", COUNTS.d);
    [node, tallies] = await open(storage);
    await restore(node, file);
    assertEquals(await endsOf(tallies), COUNTS);
    const read = (after: string): Promise<unknown> =>
      tallies.read("d", { after, follow: false }).next();
    assertEquals(await read(kept), { done: true, value: undefined });
    await assertRejects(() => read(lost), LogError, "a restore");
  }
  await tallies.get("d").erase();
  await eventually(async () =>
    !(await Array.fromAsync(tallies.keys())).includes("d")
  );
});

Deno.test("a backup lacks the erased entries that are still stored, with and without a snapshot", async () => {
  class Diary extends LogObject<string> {
    write(text: string, count: number): void {
      for (let n = 0; n < count; n++) this.log.append(text.padEnd(1_000));
    }
    erase(): void {
      this.store.clear();
    }
    stored(): number {
      return this.store instanceof KeyStore ? this.store.size : NaN;
    }
  }
  const open = async (storage: Storage) => {
    const cluster = new Cluster(["solo"], { partitions: 1 });
    let diaries: Objects<Diary> | undefined;
    cluster.parts = (id) => id === "solo" ? { storage } : {};
    cluster.more = (node) =>
      diaries = node.use("diaries", smallObjects(Diary, 1));
    await cluster.start("solo");
    // `objects()` gives it this type.
    return { cluster, diaries: diaries as LogObjects<Diary> };
  };
  const counts = {
    short: [200, 1],
    long: [1_500, 2],
    empty: [1_500, 0],
  } as const;
  for (const freeze of [false, true]) {
    const file = new MemoryFile();
    const source = await open(memoryStorage());
    for (const [key, [erased]] of Object.entries(counts)) {
      await source.cluster.settle(
        source.diaries.get(key).write("erased", erased),
      );
    }
    // The deletion in the background has not got far when the backup begins.
    const { select } = ColdRows.prototype;
    ColdRows.prototype.select = () => new Promise(() => {});
    try {
      for (const [key, [, kept]] of Object.entries(counts)) {
        const diary = source.diaries.get(key);
        await source.cluster.settle(
          diary.erase().then(() => diary.write("kept", kept)),
        );
        assert(await source.cluster.settle(diary.stored()) > 200_000);
      }
    } finally {
      ColdRows.prototype.select = select;
    }
    const { bytes } = await source.cluster.backup(file, { freeze });
    assert(bytes < 4_500, `${bytes} bytes`);
    const { cluster, diaries } = await open(memoryStorage());
    await cluster.restore(file);
    await cluster.pass(10_000);
    assertEquals(await cluster.settle(Array.fromAsync(diaries.keys())), [
      "long",
      "short",
    ]);
    for (const [key, [, kept]] of Object.entries(counts)) {
      await cluster.settle(diaries.get(key).write("kept", 1));
      const entries = await cluster.settle(
        Array.fromAsync(diaries.read(key, { follow: false })),
      );
      assertEquals(
        entries.map(({ position, data }) => position + data.trim()),
        Array.from({ length: kept + 1 }, (_, n) => `${n}kept`),
      );
    }
  }
});
