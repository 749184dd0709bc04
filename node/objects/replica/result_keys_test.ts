import { assert, assertEquals, assertLess } from "@std/assert";
import { systemClock } from "@devts/routing/clock";
import { memoryStorage } from "../../storage/memory.ts";
import { packRows } from "../../storage/packed.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import { eventually } from "../../tests/_support.ts";
import {
  type Answer,
  isOk,
  type KeysWithResults,
  type Row,
} from "../wire/replica.ts";
import { DiskReplica } from "./disk_replica.ts";
import { idOf, resultsKey, rowPrefix } from "./rows.ts";

const term = { partition: 3, epoch: 1, table: 1 };
const BYTE = Uint8Array.of(1);

Deno.test("a disk scans its keys for results only once, and only after an earlier release has written", async () => {
  const table = await withRandomReads(
    await memoryStorage().open({ cluster: "test", name: "rooms" }),
  );
  let reads = 0;
  let afterRead = (): unknown => null;
  const open = (): Promise<DiskReplica> =>
    DiskReplica.open({
      clock: systemClock(),
      random: () => 0.5,
      signal: new AbortController().signal,
      lease: 0,
      piece: 1_000,
      onPromise() {},
      table: {
        get: (keys) => table.get(keys),
        list: (...range) => (reads++, table.list(...range).finally(afterRead)),
        commit: (rows) => table.commit(rows),
        close: () => Promise.resolve(),
      },
    });
  let disk = await open();
  let n = 0;
  const write = (key: string, ...rows: Row[]): Promise<unknown> =>
    disk.write([{
      term,
      key,
      rows,
      from: [0, 0],
      head: { version: [1, ++n], size: 1, alarm: 0 },
      piece: 0,
      isLast: true,
      size: 1,
    }]);
  const findAfterRestart = async (): Promise<string[]> => {
    await disk.close();
    disk = await open();
    reads = 0;
    const found: string[] = [];
    for (let after: string | null = ""; after !== null;) {
      const page: Answer<KeysWithResults> = await disk.keysWithResults(
        term,
        after,
      );
      assert(isOk(page));
      found.push(...page.ok.keys);
      after = page.ok.end;
    }
    return found;
  };
  await Promise.all(
    Array.from({ length: 300 }, (_, key) => write(`${key}`, ["da", BYTE])),
  );
  for (const key of ["1", "2", "3"]) {
    await write(key, ["r0", BYTE], ["r1", BYTE]);
  }
  await write("1", ["r0", null]);
  await write("2", ["r0", null], ["r1", null]);
  await eventually(async () =>
    !(await disk.labels.get([resultsKey(idOf(3, "2"))]))[0]
  );
  // A result arrives while the disk finds that the key has none.
  const raced = Promise.withResolvers<unknown>();
  afterRead = () => {
    afterRead = () => null;
    raced.resolve(write("3", ["r2", BYTE]));
  };
  await write("3", ["r0", null], ["r1", null]);
  await raced.promise;
  assertEquals(await findAfterRestart(), ["1", "3"]);
  assertLess(reads, 10);

  // This is a record of the journal as 0.6.0 writes it.
  const value = packRows([
    { key: "999", value: null },
    { key: `${rowPrefix(3, "7")}r0`, value: BYTE },
  ]);
  await table.commit([{ key: "j999", value }]);
  assertEquals(await findAfterRestart(), ["1", "3", "7"]);
  assertEquals(await findAfterRestart(), ["1", "3", "7"]);
  assertLess(reads, 10);
  await disk.close();
});
