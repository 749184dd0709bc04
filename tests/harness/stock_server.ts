/** Owns the objects "stock" until its input ends, and prints its address. It runs with a released version. */
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";

class Stock extends KeyedObject {
  free(): number {
    return this.store.get("free") ?? 7;
  }
  sellOut(): number {
    this.store.set("free", 0);
    return 0;
  }
}

await using node = createNode({
  cluster: "stock",
  id: "old",
  logLevel: "error",
});
node.use(
  "stock",
  objects(Stock, { voters: ["old"], storage: memoryStorage() }),
);
await node.start({ listen: "tcp://127.0.0.1:0" });
await Deno.stdout.write(new TextEncoder().encode(node.addresses[0]));
await new Response(Deno.stdin.readable).text();
