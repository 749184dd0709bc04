import { assertEquals, assertLess } from "@std/assert";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { Log } from "../../node/tests/_support.ts";
import { call, Database } from "./database.ts";
import { anything, array } from "./results.ts";

Deno.test("50 failing calls retry about ten times a second together, and all resume at once", async () => {
  const clock = new VirtualClock();
  let isDown = true;
  let attempts = 0;
  const database = new Database(
    {
      title: "PostgreSQL",
      query() {
        attempts++;
        return isDown
          ? Promise.reject(new Error("Connection terminated unexpectedly"))
          : Promise.resolve([{ result: "[]" }]);
      },
      close: () => Promise.resolve(),
    },
    "devts",
    { clock, logger: new Log(), random: seededRandom(1), wallClock: Date.now },
  );
  const calls = Array.from({ length: 50 }, () =>
    database.retry(
      { ...call("list", {}, array(anything)), isUnstamped: true },
      new AbortController().signal,
      () => {},
    ));
  await clock.pass(5_000);
  attempts = 0;
  await clock.pass(60_000);
  assertLess(attempts, 800);

  isDown = false;
  await clock.settle(Promise.all(calls), 1_500);
  assertEquals(database.outage, null);
});
