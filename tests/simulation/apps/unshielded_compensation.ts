// A run returns its stock with a plain step, which a cancel rejects. The twin shields it.
import { define, DefinedObject, mount } from "@devts/devts/define";
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  class Stock extends DefinedObject {
    taken(): number {
      return this.store.get<number>("taken") ?? 0;
    }
    take(count: number): void {
      this.store.set("taken", this.taken() + count);
    }
  }
  const stock = define.objects("stock", Stock);
  const sales = define.workflow("sales", async (step, id: string) => {
    await step.call("take", stock.at(id)).take(1);
    try {
      await step.sleep("grace", 2_000);
    } catch (error) {
      await (isCorrect ? step.shielded : step).call("return", stock.at(id))
        .take(-1);
      throw error;
    }
  });
  return await simulate({
    setup: (node) => mount(node, { stock, sales }),
    run: (sim) =>
      clients(
        sim,
        4,
        (id) =>
          sim.request(`order ${id}`, (app) => app.sales.start(id, { id })),
      ),
    actions: {
      "cancel an order"(sim) {
        const id = `o${Math.ceil(4 * Math.random())}`;
        return sim.request(`cancel ${id}`, (app) => app.sales.cancel(id));
      },
    },
    async check(app, { result }) {
      for (const id of result) {
        const state = (await app.sales.get(id))?.state;
        const taken = await app.stock.get(id).taken();
        expect(
          taken === (state === "done" ? 1 : 0),
          `${id} is ${state}, and has taken ${taken}`,
        );
      }
    },
  });
};
