/** Rate limits of users who come back after their count was evicted, in virtual time. */
import { assert, assertEquals } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { simulatedParts } from "@devts/node/testing";
import { VirtualNetwork } from "@devts/routing/testing";
import { type RateLimit, rateLimit } from "../mod.ts";

const MINUTE = 60_000;
/** Time between two visits: the count is evicted. */
const REST = 70_000;

/** Calls `visit` for each visit. */
async function comeBack(
  limit: number,
  visits: number,
  visit: (limits: RateLimit) => Promise<number>,
): Promise<number[]> {
  const network = new VirtualNetwork({ seed: 1 });
  const { clock } = network;
  const node = new Node(simulatedParts(network.machine("a")));
  const rule = { limit, window: 15 * MINUTE };
  const registers = memoryRegisters();
  const limits = node.use("limits", rateLimit({ ...rule, registers }));
  await clock.settle(limits.ready);
  const results: number[] = [];
  for (let i = 0; i < visits; i++) {
    results.push(await clock.settle(visit(limits)));
    await clock.pass(REST);
  }
  await clock.settle(node.close());
  return results;
}

Deno.test("rateLimit() counts only real calls of users who come back after a rest", async () => {
  const used = await comeBack(100, 16, async (limits) => {
    const { isAllowed, remaining } = await limits.take("ada");
    return isAllowed ? 100 - remaining : Infinity;
  });
  // Each counts for a window, and up to a twentieth longer.
  const least = Math.ceil(15 * MINUTE / REST);
  const most = Math.ceil(15 * MINUTE * 1.05 / REST);
  const isWrong = (count: number, i: number): boolean =>
    count < Math.min(i + 1, least) || count > Math.min(i + 1, most);
  assertEquals(used.filter(isWrong), []);
});

Deno.test("rateLimit() does not count again after a rest what was given back", async () => {
  const remaining = await comeBack(5, 3, async (limits) => {
    const result = await limits.take("ada");
    await limits.giveBack("ada");
    return result.remaining;
  });
  assertEquals(remaining, [4, 4, 4]);
});

Deno.test("a scan of addresses keeps few counts in memory, and forgets none", async () => {
  const network = new VirtualNetwork({ seed: 1 });
  const { clock } = network;
  const node = new Node(simulatedParts(network.machine("a")));
  const options = { limit: 1, window: MINUTE, registers: memoryRegisters() };
  const limits = node.use("limits", rateLimit(options));
  const scan = async (): Promise<void> => {
    for (let i = 0; i < 2_000; i++) await limits.take(`address ${i}`, 1);
  };
  await clock.settle(scan());
  const { objects } = limits.counters;
  assert(objects < 600, `${objects} counts are in memory`);
  assertEquals((await clock.settle(limits.take("address 0"))).isAllowed, false);
  await clock.settle(node.close());
});
