import { assertEquals, assertMatch } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { Log } from "../tests/_support.ts";
import type { HeldSnapshot } from "./backend.ts";
import { SnapshotMonitor } from "./snapshot_monitor.ts";

Deno.test("a snapshot is reported once it has lasted, and many transactions have followed it", async () => {
  const [clock, logger] = [new VirtualClock(), new Log()];
  let held: HeldSnapshot | null = null;
  const monitor = new SnapshotMonitor(
    { clock, logger },
    { title: "the database", oldestSnapshot: () => Promise.resolve(held) },
  );
  const check = async (id: string, transactions: number): Promise<number> => {
    held = id ? { holder: "process 7", id, transactions } : null;
    await clock.pass(30_000);
    monitor.heard();
    await Promise.resolve();
    return monitor.old?.transactions ?? 0;
  };
  monitor.heard();
  assertEquals([await check("1", 9_000), await check("2", 9_000)], [0, 0]);
  assertEquals([await check("3", 10), await check("3", 20)], [0, 0]);
  assertEquals(logger.of("warn"), []);
  assertEquals(
    [await check("3", 6_000), await check("3", 7_000)],
    [6_000, 7_000],
  );
  assertEquals(logger.of("warn").length, 1);
  assertMatch(logger.of("warn").join(), /^process 7 .* 6000 transactions/);
  assertEquals(await check("", 0), 0);
});
