// A route moves money with two plain calls. The twin publishes the second.
import { define, DefinedObject, mount } from "@devts/devts/define";
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  class Account extends DefinedObject {
    balance(): number {
      return this.store.get<number>("cents") ?? 100;
    }
    book(cents: number): void {
      this.store.set("cents", this.balance() + cents);
    }
    transfer(to: string, cents: number): void {
      this.book(-cents);
      this.publish(accounts.at(to)).book(cents);
    }
  }
  const accounts = define.objects("accounts", Account);
  return await simulate({
    setup: (node) => mount(node, { accounts }),
    run: (sim) =>
      clients(sim, 6, (id) =>
        sim.request(`transfer ${id}`, async (app) => {
          if (isCorrect) return await app.accounts.get("a").transfer("b", 5);
          await app.accounts.get("a").book(-5);
          await app.accounts.get("b").book(5);
        })),
    async check(app) {
      const sum = await app.accounts.get("a").balance() +
        await app.accounts.get("b").balance();
      expect(sum === 200, `the accounts have ${sum} cents of 200`);
    },
  });
};
