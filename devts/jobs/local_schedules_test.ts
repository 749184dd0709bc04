import { assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import { Log } from "../../node/tests/_support.ts";
import { LocalSchedules } from "./local_schedules.ts";
import { jobs } from "./mod.ts";

const HOUR = 3_600_000;

Deno.test("the log warns once of a schedule that a deploy has renamed, and not of one that a user has set", async () => {
  using clock = testClock(Date.UTC(2030, 0, 1));
  const [storage, logger] = [memoryStorage(), new Log()];
  for (const name of ["report", "report", "summary"]) {
    const options = { cluster: "test", id: "a", storage, logger };
    await using node = createNode({ ...options, transport: memory() });
    const reports = node.use("reports", jobs<void>());
    await reports.schedule(name, "30 * * * *");
    await reports.schedule("kept", "30 * * * *");
    await clock.advance(HOUR);
    await reports.schedule(`user of ${name}`, "30 * * * *");
    await clock.advance(2 * HOUR);
  }
  assertEquals(logger.of("warn").length, 1);
  assertMatch(logger.of("warn").join(), /call unschedule\("report"\)/);
});

/** Starts one server after the other, each of which sets some schedules at once. Returns the warnings. */
async function warningsAfter(...starts: string[][]): Promise<string[]> {
  using clock = testClock(Date.UTC(2030, 0, 1));
  const [storage, logger] = [memoryStorage(), new Log()];
  for (const names of starts) {
    const options = { cluster: "test", id: "a", storage, logger };
    await using node = createNode({ ...options, transport: memory() });
    const reports = node.use("reports", jobs<void>());
    for (const name of names) await reports.schedule(name, "30 * * * *");
    await clock.advance(HOUR);
  }
  return logger.of("warn");
}

Deno.test("nor of one that a user has set in the first minute of a server", async () => {
  assertEquals(await warningsAfter(["kept", "user", "user"], ["kept"]), []);
});

Deno.test("nor does a server warn that leaves the schedules to a script", async () => {
  assertEquals(await warningsAfter(["report"], ["report"], []), []);
});

Deno.test("nor does an old server warn of a schedule that a deploy adds", () => {
  const logger = new Log();
  let now = HOUR;
  const old = new LocalSchedules({
    logger,
    name: "q",
    wallClock: () => now,
  });
  old.add("kept");
  now = 3 * HOUR;
  old.check("added", 2 * HOUR);
  assertEquals(logger.of("warn"), []);
  old.check("deleted", 0);
  assertEquals(logger.of("warn").length, 1);
});
