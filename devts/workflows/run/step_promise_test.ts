import { assertEquals } from "@std/assert";
import { StepPromise } from "./step_promise.ts";

/** Returns the order in which several uses of a promise, and a count of microtasks, go on. */
async function orderOf(
  { promise, resolve }: PromiseWithResolvers<never>,
): Promise<unknown[]> {
  const order: unknown[] = [];
  const uses = [
    promise,
    promise.then(() => {}),
    promise.catch(() => {}).finally(() => {}),
    Promise.race([promise]),
    Promise.all([promise.then(() => {})]),
    Promise.resolve().then(() => promise),
  ].map(async (use, at) => {
    await use;
    order.push(`use ${at}`);
  });
  resolve(undefined as never);
  for (let task = 0; task < 10; task++) order.push(await task);
  await Promise.all(uses);
  return order;
}

Deno.test("the promise of a step takes the same microtasks as a plain one", async () => {
  assertEquals(
    await orderOf(StepPromise.create()),
    await orderOf(Promise.withResolvers()),
  );
});

Deno.test("a callback that two steps share is no race", async () => {
  const [first, second] = [StepPromise.create(), StepPromise.create()];
  const shared = Array.prototype.push.bind([]);
  second.promise.then(shared);
  first.resolve(undefined as never);
  await first.promise.then(shared);
  assertEquals(second.promise.audience, "awaited");
});

Deno.test("an await still counts if a hand-made race follows after another step", async () => {
  const loser = StepPromise.create().promise;
  (async () => await loser)();
  const { promise: winner, resolve } = StepPromise.create();
  resolve(undefined as never);
  await new Promise((resolve, reject) => {
    for (const one of [loser, winner]) one.then(resolve, reject);
  });
  assertEquals(loser.audience, "awaited");
});
