import { assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { testClock } from "@devts/devts/testing";
import { memory } from "@devts/devts/transport/memory";
import { Log } from "../../node/tests/_support.ts";
import { jobs } from "./mod.ts";

const HOUR = 3_600_000;

Deno.test("the log warns once of a schedule that a deploy has renamed, and not of one that a user has set", async () => {
  using clock = testClock(Date.UTC(2030, 0, 1));
  const [storage, logger] = [memoryStorage(), new Log()];
  for (const name of ["report", "summary"]) {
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
