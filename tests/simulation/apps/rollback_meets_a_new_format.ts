// A new version stores a row in a format that the old one misreads after a rollback. The twin adds a row instead.
import { define, DefinedObject, mount } from "@devts/devts/define";
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  class Order extends DefinedObject {
    place(): void {
      this.store.set("price", 250);
    }
    price(): unknown {
      return this.store.get("price");
    }
  }
  class Priced extends Order {
    override place(): void {
      this.store.set("price", isCorrect ? 250 : { cents: 250, in: "EUR" });
      if (isCorrect) this.store.set("currency", "EUR");
    }
    override price(): unknown {
      const price = this.store.get<number | { cents: number }>("price");
      return typeof price === "object" ? price.cents : price;
    }
  }
  const old = define.objects("orders", Order);
  const changed = define.objects("orders", Priced);
  return await simulate({
    faults: ["rollback"],
    setup: (node) => mount(node, { orders: old }),
    next: (node) => mount(node, { orders: changed }),
    run: (sim) =>
      clients(sim, 6, async (id) => {
        await sim.request(`order ${id}`, (app) => app.orders.get(id).place());
        return id;
      }),
    async check(app, { result }) {
      for (const id of result) {
        const price = await app.orders.get(id).price();
        expect(price === 250, `${id} costs ${JSON.stringify(price)}`);
      }
    },
  });
};
