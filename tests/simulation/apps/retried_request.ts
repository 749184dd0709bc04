// A route ignores that clients send a request again. The twin passes the id of the request.
import { define, DefinedObject, mount } from "@devts/devts/define";
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  class Wallet extends DefinedObject {
    balance(): number {
      return this.store.get<number>("cents") ?? 0;
    }
    topUp(cents: number): void {
      this.store.set("cents", this.balance() + cents);
    }
  }
  const wallets = define.objects("wallets", Wallet);
  return await simulate({
    setup: (node) => mount(node, { wallets }),
    run: (sim) =>
      clients(
        sim,
        6,
        (id) =>
          sim.request(
            `top-up ${id}`,
            (app) =>
              app.wallets.get("a", isCorrect ? { idempotencyKey: id } : {})
                .topUp(
                  10,
                ),
          ),
      ),
    async check(app) {
      const cents = await app.wallets.get("a").balance();
      expect(cents === 60, `the wallet has ${cents} cents of 60`);
    },
  });
};
