// A deploy changes the result of a step from a number to an object. The twin uses a patch.
import { define, mount } from "@devts/devts/define";
import { Bank, clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  const { workflow } = define.withEnv<Bank>();
  const old = workflow("orders", async (step, order: string) => {
    const cents = await step.do("price", () => 250);
    await step.sleep("grace", 5_000);
    await step.do("charge", ({ env, id }) => env.pay(order, cents, id));
  }, { attempts: 10 });
  const changed = workflow("orders", async (step, order: string) => {
    const { cents } = !isCorrect
      ? await step.do("price", () => ({ cents: 250 }))
      : step.patched("cents")
      ? await step.do("quote", () => ({ cents: 250 }))
      : { cents: await step.do("price", () => 250) };
    await step.sleep("grace", 5_000);
    await step.do("charge", ({ env, id }) => env.pay(order, cents, id));
  }, { attempts: 10 });
  return await simulate({
    env: () => new Bank(),
    setup: (node, { env }) => mount(node, { orders: old }, { env }),
    next: (node, { env }) => mount(node, { orders: changed }, { env }),
    run: (sim) =>
      clients(
        sim,
        6,
        (id) =>
          sim.request(`order ${id}`, (app) => app.orders.start(id, { id })),
      ),
    check(_, { env, result }) {
      for (const id of result) {
        expect(env.paid[id] === 250, `${id} has paid ${env.paid[id]} cents`);
      }
    },
  });
};
