/** The conformance suite on a disk, and on the database of the simulations. PostgreSQL runs it, too. */
import { systemClock } from "@devts/routing/clock";
import { MemoryDatabase } from "../../database/_memory.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import { sqlite } from "../../storage/sqlite.ts";
import type { Storage } from "../../storage/types.ts";
import { Disk } from "../../sim/disk.ts";
import { Log } from "../../tests/_support.ts";
import { DiskReplica } from "../replica/disk_replica.ts";
import { testReplica } from "./_replica_suite.ts";

const clock = systemClock();
const { signal } = new AbortController();

const STORAGES: Readonly<Record<string, () => Storage>> = {
  memory: memoryStorage,
  SQLite: () => sqlite(":memory:"),
  "a simulated disk": () =>
    new Disk({ selects: true }).attach({ clock, random: () => 0 }),
};

for (const [name, create] of Object.entries(STORAGES)) {
  Deno.test(`a replica in ${name}`, (test) =>
    testReplica(test, async () => {
      const stored = await create().open({ cluster: "test", name: "a" });
      const ended = new AbortController();
      const disk = await DiskReplica.open({
        clock,
        random: Math.random,
        signal: ended.signal,
        lease: 1_000,
        piece: 65_536,
        onPromise: () => {},
        table: await withRandomReads(stored),
      });
      return {
        owners: [disk, disk],
        [Symbol.asyncDispose]: () => {
          ended.abort();
          return disk.close();
        },
      };
    }));
}

Deno.test("the replica of a database in memory", (test) =>
  testReplica(test, () => {
    const backend = new MemoryDatabase(clock, 0).connect({
      id: "a",
      cluster: "test",
      clock,
      signal,
      logger: new Log(),
      random: Math.random,
      wallClock: Date.now,
    });
    return Promise.resolve({
      owners: [
        backend.replica("n", "a", signal),
        backend.replica("n", "b", signal),
      ],
      [Symbol.asyncDispose]: () => Promise.resolve(),
    });
  }));
