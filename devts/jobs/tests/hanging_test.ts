/** Handlers that never return. */
import { assertEquals, assertMatch } from "@std/assert";
import { Cluster } from "./_cluster.ts";

const MINUTE = 60_000;

Deno.test("the log names a job that has neither a time limit nor progress", async () => {
  const cluster = await Cluster.start("A", { runTimeout: Infinity });
  const [queue, { clock }] = [cluster.queue("A"), cluster];
  let report = (): void => {};
  queue.work((_, { id, progress }) => {
    if (id === "reports") report = () => progress(0);
    return new Promise(() => {});
  });
  await clock.settle(queue.addMany([
    { data: "", id: "reports" },
    { data: "", id: "limited", runTimeout: 60 * MINUTE },
    { data: "", id: "hangs" },
  ]));
  await clock.pass(9 * MINUTE);
  assertEquals(cluster.warnings("A"), []);
  report();
  await clock.pass(9 * MINUTE);
  assertEquals(cluster.warnings("A").length, 1);
  assertMatch(cluster.warnings("A").join(), /"hangs" has run for 10 minutes/);
});
