/** Samples of all rows of a host, as the first version with objects stored them. */
import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { withRandomReads } from "../../storage/random_reads.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { encodedIn } from "../wire/encoded_values.ts";
import { DiskReplica } from "./disk_replica.ts";
import type { Row } from "../wire/replica.ts";
import { listAll } from "./rows.ts";
import { Results } from "../owner/results/results.ts";

const ROWS = {
  "a0102/018bcfe5687b/ü": "",
  "c0102": "000000000003000000000001",
  i: "8000000000000005322f746f6d",
  "k0102/ü": "00000000000300000000000200000000000b018bcfe5687b",
  "n0102/ü": "",
  p0102: "000000000003",
  "r0102/1:üda": "0001feff",
  "r0102/1:ür0": "0000000003e80000000000070003616461000137",
};
/** The list of keys with results, which earlier versions ignore. */
const ADDED = { "s0102/ü": "", t: "" };

Deno.test("a host writes and reads the rows of the first version", async () => {
  const storage = memoryStorage();
  const open = async () => {
    const stored = await storage.open({ cluster: "test", name: "copies" });
    const table = await withRandomReads(stored);
    const replica = await DiskReplica.open({
      clock: new VirtualClock(),
      random: () => 0.5,
      lease: 1_000,
      table,
      signal: new AbortController().signal,
      piece: 1_024,
      onPromise: () => {},
    });
    return { replica, table };
  };
  const term = { partition: 0x102, epoch: 3, table: 1 };
  const results = new Results(Date.now);
  const call = { caller: "ada", number: 7, lowest: 7, received: [] };
  const result = encodedIn(Uint8Array.of(0, 1, 0x37));
  results.add({ ...call, timeout: 1_000 }, result, 0);
  const rows: Row[] = [["da", Uint8Array.of(0, 1, 254, 255)]];
  results.takeChanges(rows);
  const head = { version: [3, 2], size: 11, alarm: 1_700_000_000_123 } as const;

  const { replica, table } = await open();
  await replica.join("2/tom");
  await replica.seal(term, true);
  await replica.setCompared(term, [3, 1]);
  await replica.write([{
    key: "ü",
    term,
    size: 0,
    from: null,
    head,
    rows,
    piece: 0,
    isLast: true,
  }]);
  const stored = (await listAll(table, "")).map(({ key, value }) =>
    [key, value?.toHex()] as const
  );
  assertEquals(Object.fromEntries(stored), { ...ROWS, ...ADDED });
  await replica.close();

  const again = (await open()).replica;
  assertEquals([again.uid, again.tableId], [replica.uid, "2/tom"]);
  assertEquals(again.promisedEpoch(term.partition), 3);
  assertEquals(await again.compared(term), { ok: [3, 1] });
  assertEquals(await again.head(term, "ü"), { ok: head });
  assertEquals(await again.rows(term, "ü", head.version, ""), { ok: rows });
  assertEquals(await again.alarms(term, null, head.alarm), {
    ok: [["ü", head.alarm]],
  });
  await again.close();
});
