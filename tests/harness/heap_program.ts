/**
 * Prints whether a node keeps its idle objects while the application fills about half of a heap of 256 MiB. The argument
 * has further options of the node, as JSON.
 */
import process from "node:process";
import { createNode } from "@devts/devts";
import { propertiesOf } from "@devts/node/internal";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { memory } from "@devts/devts/transport/memory";

const PAGES = 50;
const caches = Array.from(
  { length: 100 },
  () => new Array<number>(131_072).fill(0.5),
);

class Page extends KeyedObject {
  fill(): void {
    this.store.set("picture", new Uint8Array(100_000));
  }
}

await using node = createNode({
  cluster: "site",
  storage: memoryStorage(),
  transport: memory(),
  logLevel: "none",
  ...propertiesOf(JSON.parse(process.argv[2] ?? "{}")),
});
const pages = node.use("pages", objects(Page, { idle: 3_600_000 }));
await node.start();
for (let n = 0; n < PAGES; n++) await pages.get(`page ${n}`).fill();
const verb = pages.counters.objects === PAGES ? "keeps" : "evicts";
process.stdout.write(`${verb} objects beside ${caches.length} MiB\n`);
