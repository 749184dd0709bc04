import { assertEquals } from "@std/assert";
import { Node } from "@devts/node";
import { simulatedParts } from "@devts/node/testing";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { VirtualNetwork } from "@devts/routing/testing";
import { KeptResults } from "./kept_results.ts";

Deno.test("the results of a worker that is lost are deleted from memory and disk after an hour", async () => {
  const network = new VirtualNetwork();
  const { clock } = network;
  const names = new Set<string>();
  const storage: Storage = {
    async open(identity) {
      const table = await memoryStorage().open(identity);
      const commit: typeof table.commit = (rows) => {
        for (const { key, value } of rows) {
          if (value) names.add(key);
          else names.delete(key);
        }
        return table.commit(rows);
      };
      return { ...table, read: () => table.read(), commit };
    },
  };
  const node = new Node(simulatedParts(network.machine("a")));
  const kept = node.use("kept", (scope) => new KeptResults(scope, storage));
  await clock.settle(kept.opened);
  kept.set("lost", [{ id: "1", added: 0, result: new Uint8Array(1) }]);
  await clock.pass(1_000);
  assertEquals([names.size, kept.all().length], [1, 1]);
  await clock.pass(3_601_000);
  assertEquals([names.size, kept.all().length], [0, 0]);
  await clock.settle(node.close());
});

Deno.test("a result keeps its notes through a restart", async () => {
  const network = new VirtualNetwork();
  const { clock } = network;
  const storage = memoryStorage();
  const [result, notes] = [Uint8Array.of(1), Uint8Array.of(2)];
  const results = [{ id: "1", added: 0, result, notes }];
  for (const id of ["before", "after"]) {
    const node = new Node(simulatedParts(network.machine(id)));
    const kept = node.use("kept", (scope) => new KeptResults(scope, storage));
    await clock.settle(kept.opened);
    if (id === "before") kept.set("worker", results);
    assertEquals(kept.all(), [["worker", results]]);
    await clock.settle(node.close());
  }
});
