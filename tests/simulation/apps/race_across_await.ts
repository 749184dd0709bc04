// A method checks a seat, awaits a price, and then sells the seat. The twin awaits first.
import { define, DefinedObject, mount } from "@devts/devts/define";
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  const env = () => ({ price: () => Promise.resolve(100) });
  class Seat extends DefinedObject<ReturnType<typeof env>> {
    async buy(order: string): Promise<boolean> {
      const early = isCorrect ? await this.env.price() : null;
      const [owner] = this.store.list("sold/");
      if (owner) return owner === order;
      this.store.set("price", early ?? await this.env.price());
      this.store.append("sold/", order);
      return true;
    }
  }
  const seats = define.objects("seats", Seat);
  return await simulate({
    env,
    setup: (node, { env }) => mount(node, { seats }, { env }),
    run: (sim) =>
      clients(
        sim,
        4,
        async (id) =>
          await sim.request(`buy ${id}`, (app) => app.seats.get("7").buy(id))
            ? [id]
            : [],
      ),
    check: (_, { result }) =>
      expect(
        result.flat().length === 1,
        `the seat is sold to ${result.flat()}`,
      ),
  });
};
