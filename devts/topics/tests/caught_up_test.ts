/** `caughtUp()` of a consumer. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { TopicError } from "../mod.ts";
import { define } from "../../define/mod.ts";
import { assertRefuses, never, range, started } from "./_support.ts";
import { World } from "./_world.ts";

Deno.test("caughtUp waits for each earlier message through a failover, and for no later one", async () => {
  const world = await World.start(define);
  const [w, x] = [world.at("w"), world.at("x")];
  world.consume(
    w,
    ({ key }) => key === "later" ? never() : key === "slow" && w.sleep(8_000),
  );
  await world.settle(world.publish(x, ["slow", "ada", "bob"]));
  await world.clock.passUntil(() => world.attempts.length === 3);
  const waiting = x.events.consumer("index").caughtUp();
  await world.clock.pass(100);
  await world.settle(world.publish(x, ["later"]));
  world.crash(world.owner);
  await world.settle(waiting);
  const done = world.attempts.filter(({ isDone }) => isDone);
  assertEquals(done.map(({ position }) => position), [0, 1, 2]);
});

Deno.test("caughtUp reports a dead letter after all other messages, and waits for its retry", async () => {
  await using one = await started<number>();
  const { events } = one;
  const handled: number[] = [];
  const repaired = Promise.withResolvers<void>();
  let isBroken = true;
  await events.publishMany(range(0, 20).map((data) => ({ data, key: "ada" })));
  one.consume("totals", async (n) => {
    if (n === 3 && isBroken) throw new Error("poison");
    if (n === 3) await repaired.promise;
    handled.push(n);
  }, { attempts: 1 });
  const totals = events.consumer("totals");
  const error = await assertRejects(() => totals.caughtUp(), TopicError);
  assertEquals([error.reason, handled.length], ["failed", 19]);
  assertStringIncludes(error.message, "Message 3 has failed");
  assertStringIncludes(error.message, "poison");
  await assertRefuses("failed", totals.caughtUp());

  isBroken = false;
  await totals.retry();
  const waiting = totals.caughtUp().then(() => handled.length);
  await events.stats();
  repaired.resolve();
  assertEquals(await waiting, 20);
});

Deno.test("caughtUp ends with its signal, its consumer and its node", async () => {
  await using one = await started<number>();
  const { events, node } = one;
  const totals = events.consumer("totals");
  await assertRefuses("consumer", totals.caughtUp());
  await totals.seek("start");
  await totals.caughtUp();
  await events.publish(1);

  const abort = new AbortController();
  const aborted = totals.caughtUp({ signal: abort.signal }).catch((why) => why);
  await events.stats();
  abort.abort(new Error("enough"));
  assert(await aborted === abort.signal.reason);

  const removed = assertRefuses("consumer", totals.caughtUp());
  await totals.remove();
  await removed;

  await totals.seek("start");
  const closed = assertRejects(() => totals.caughtUp());
  await node.close();
  await closed;
});
