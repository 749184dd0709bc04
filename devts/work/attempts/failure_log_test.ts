import { assertMatch } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { Log } from "../../../node/tests/_support.ts";
import { FailureLog } from "./failure_log.ts";

Deno.test("a summary names only the kinds of failures that it has omitted", async () => {
  const [clock, logger] = [new VirtualClock(), new Log()];
  const { signal } = new AbortController();
  const words = {
    items: "messages",
    command: "devts topics failed",
    whileRetried: "devts topics list",
  };
  const log = new FailureLog({ clock, logger, signal }, words);
  for (let n = 0; n < 9; n++) log.warn("retried", "a bug");
  await clock.pass(60_000);
  assertMatch(
    logger.of("warn").join(),
    /last minute, 4 more attempts threw and are retried; "devts topics list"/,
  );
});
