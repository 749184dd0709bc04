// A job charges a card without an idempotency key. The twin passes its identity.
import { define, mount } from "@devts/devts/define";
import { Bank, clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  const charge = define.withEnv<Bank>().jobs(
    "charge",
    (order: string, { env, identity }) =>
      isCorrect ? env.pay(order, 100, identity) : env.pay(order, 100),
    { attempts: 10 },
  );
  return await simulate({
    env: () => new Bank(),
    setup: (node, { env }) => mount(node, { charge }, { env }),
    run: (sim) =>
      clients(
        sim,
        6,
        (id) => sim.request(`order ${id}`, (app) => app.charge.add(id, { id })),
      ),
    check(_, { env, result }) {
      for (const id of result) {
        expect(env.paid[id] === 100, `${id} has paid ${env.paid[id]} cents`);
      }
    },
  });
};
