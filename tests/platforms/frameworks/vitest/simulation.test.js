import { define, mount } from "@devts/devts/define";
import { simulateApp } from "@devts/devts/testing";
// @ts-ignore installed by the stage
import { expect, test, vi } from "vitest";

function simulate(hasKey, seeds) {
  const charge = define.withEnv().jobs(
    "charge",
    (cents, { env, identity }) => env.pay(cents, hasKey && identity),
  );
  return simulateApp({
    env() {
      const keys = new Set();
      const pay = (_, key) => Promise.resolve(void keys.add(key || {}));
      return { keys, pay: vi.fn(pay) };
    },
    setup: (node, { env }) => mount(node, { charge }, { env }),
    run: (sim) =>
      sim.request("order o1", (app) => app.charge.add(100, { id: "o1" })),
    check: (_, { env }) => expect(env.keys.size).toBe(1),
    seeds,
  });
}

test("the fake timers of Vitest do not hide a mistake", async () => {
  vi.useFakeTimers();
  const end = await simulate(false, 100).catch((error) => error.message);
  vi.useRealTimers();
  expect(end).toMatch(/env.pay[^]*env.pay/);
});

test("a simulation finds a double charge, and accepts one with a key", async () => {
  await expect(simulate(false, 100)).rejects.toThrow(/env.pay[^]*env.pay/);
  expect(await simulate(true, 3)).toMatchObject({ seeds: 3 });
});
