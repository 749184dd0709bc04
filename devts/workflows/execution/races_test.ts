import { assertEquals } from "@std/assert";
import { restoreMethods } from "@devts/node/internal";
import { Failures } from "./failures.ts";
import type { Interest } from "./interest.ts";
import { Races } from "./races.ts";
import { Swallowed } from "./swallowed.ts";

type Step = PromiseWithResolvers<never> & { readonly interest: Interest };

/** Runs a function as a turn with two steps. */
async function inTurn<T>(run: (a: Step, b: Step) => Promise<T>): Promise<T> {
  const races = new Races(new Failures(), new Swallowed(), () => false);
  const step = (): Step => {
    const one = Promise.withResolvers<never>();
    return { ...one, interest: races.watchStep(one.promise) };
  };
  races.beginTurn();
  try {
    return await run(step(), step());
  } finally {
    restoreMethods();
  }
}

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
    Promise.any([promise, 1]),
    Promise.all([promise.then(() => {})]),
    Promise.all([]),
    Promise.allSettled([promise, 1]),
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
    await inTurn(orderOf),
    await orderOf(Promise.withResolvers()),
  );
});

const USES: Readonly<Record<string, (one: Promise<unknown>) => unknown>> = {
  await: async (one) => await one,
  then: (one) => one.then(() => {}),
  finally: (one) => one.finally(() => {}),
  "a return": (one) => new Promise((resolve) => resolve(one)),
  "a hand-made race": (one) => new Promise((yes, no) => one.then(yes, no)),
  "Promise.allSettled": (one) => Promise.allSettled([one]),
  "another race": (one) => Promise.race([one]),
};
for (const [name, use] of Object.entries(USES)) {
  Deno.test(`a step has lost a race until it is used by ${name}`, async () => {
    // The optimizing compilers must not skip the getter.
    for (let round = 0; round < 2_000; round++) {
      await inTurn(async (loser, winner) => {
        winner.resolve(undefined as never);
        await Promise.race([loser.promise, winner.promise]);
        assertEquals(loser.interest.hasLost, true);
        use(loser.promise);
        await null;
        assertEquals(loser.interest.hasLost, false);
      });
    }
  });
}

Deno.test("a step that is also awaited has not lost", () =>
  inTurn(async (loser, winner) => {
    (async () => await loser.promise)();
    winner.resolve(undefined as never);
    await Promise.race([loser.promise, winner.promise]);
    assertEquals(loser.interest.mayHaveLost, false);
  }));

Deno.test("outside of turns, Promise has its own methods", async () => {
  const before = Object.getOwnPropertyDescriptors(Promise);
  await inTurn(() => Promise.all([]));
  assertEquals(Object.getOwnPropertyDescriptors(Promise), before);
});
