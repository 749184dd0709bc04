/** The order of exclusive work, in virtual time. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { isSettled, pass } from "../../../tests/_support.ts";
import { TimeoutError } from "../../api/errors.ts";
import { ExclusiveQueue } from "./exclusive.ts";

function start() {
  const clock = new VirtualClock();
  const warnings: string[] = [];
  const warn = (message: string): void => void warnings.push(message);
  const context = { clock, timeout: 30_000, scope: {}, warn };
  const queue = new ExclusiveQueue(context, "Room");
  const sleep = (ms: number): Promise<void> =>
    new Promise((done) => void clock.after(ms, done));
  return { clock, warnings, queue, sleep };
}

Deno.test("exclusive work waits for its turn, however long the work before it takes", async () => {
  const { clock, warnings, queue, sleep } = start();
  const order: string[] = [];
  const first = queue.add(async () => {
    await sleep(1);
    queue.add(() => order.push("without an await"));
    await sleep(40_000);
    order.push("first");
  });
  const second = queue.add(() => order.push("second"));
  second.catch(() => {});
  await pass(clock, 41_000);
  assertEquals(order, ["first", "second", "without an await"]);
  await Promise.all([first, second]);
  assertEquals(warnings.length, 1);
  assertMatch(warnings.join(), /work that has run for over 30 s/);
});

Deno.test("exclusive work that a callback awaits inside other work is a warning after the time limit", async () => {
  const { clock, warnings, queue } = start();
  // The lines of later calls are unknown.
  await Promise.all(Array.from({ length: 9 }, () => queue.add(() => {})));
  queue.add(() =>
    new Promise<void>((done) => {
      // As those of a connection pool, it does not run in the context of the work.
      clock.after(1, () => void queue.add(() => {}).then(done));
    })
  );
  await pass(clock, 29_000);
  assertEquals(warnings, []);
  await pass(clock, 60_000);
  assertEquals(warnings.length, 1);
});

Deno.test("exclusive work that is awaited inside other work is given up", async () => {
  const { clock, warnings, queue, sleep } = start();
  const outer = queue.add(async () => {
    await sleep(1);
    await queue.add(() => {});
  });
  const next = queue.add(() => "next");
  const failed = assertRejects(() => outer, TimeoutError, "inside the work");
  await pass(clock, 29_000);
  assertEquals(warnings.length, 1);
  assert(!await isSettled(next));
  await pass(clock, 3_000);
  await failed;
  assertEquals(await next, "next");
});
