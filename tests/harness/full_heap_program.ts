/** Gives objects fields of 200 MB in all, and then lets one object grow. Prints the warnings, and the refusal. */
import process from "node:process";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { memory } from "@devts/devts/transport/memory";

class Page extends KeyedObject {
  #cache: number[] | undefined;
  search(): number {
    this.store.set("isSearched", true);
    return (this.#cache ??= new Array<number>(50_000).fill(0.5)).length;
  }
  add(): void {
    this.store.append("picture/", new Uint8Array(900_000));
  }
}

function warn(line: string): void {
  process.stdout.write(`${line}\n`);
}
await using node = createNode({
  cluster: "site",
  storage: memoryStorage(),
  transport: memory(),
  logger: { debug() {}, info() {}, warn, error: warn },
});
const pages = node.use("pages", objects(Page, { maxMemory: 2 ** 30 }));
await node.start();
for (let n = 0; n < 500; n++) await pages.get(`page ${n}`).search();
try {
  for (let n = 0; n < 100; n++) await pages.get("album").add();
} catch (error) {
  warn(String(error));
}
