/**
 * Tests a cluster on a simulated network, which loses 20 % of its packets and is then partitioned.
 * No real time passes, and the same seed gives the same run.
 *
 * @module
 */
import { Node } from "@devts/devts";
import { VirtualNetwork } from "@devts/devts/routing/testing";
import { simulatedParts } from "@devts/devts/testing";
import { assert } from "@std/assert";

Deno.test("two nodes notice a partition, and meet again after it", async () => {
  const network = new VirtualNetwork({ seed: 1, latency: 10, loss: 0.2 });
  const nodes: Node[] = [];
  for (const id of ["ada", "bob"]) {
    network.machine(id, {
      start: async (machine) => {
        const node = new Node(simulatedParts(machine));
        nodes.push(node);
        await node.listen(`virtual://${id}`);
        await node.join("virtual://ada", "virtual://bob");
      },
    });
  }
  const allKnow = (count: number): boolean =>
    nodes.length === 2 && nodes.every(({ members }) => members.size === count);

  await network.clock.passUntil(() => allKnow(1));
  network.cut("ada", "bob");
  await network.clock.pass(30_000);
  assert(allKnow(0));

  network.heal("ada", "bob");
  await network.clock.passUntil(() => allKnow(1));
});
