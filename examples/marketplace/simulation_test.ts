import { simulateMarketplace } from "./simulation.ts";

Deno.test("no fault and no cancel loses an item or a cent", async () => {
  await simulateMarketplace({ seeds: 3 });
});
