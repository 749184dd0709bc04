/** Lets an object with an alarm grow to 250,000 rows, or prints the rows of it and of another. Its arguments are a file, and `grow` or `count`. */
import process from "node:process";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/devts/transport/memory";

class Site extends KeyedObject {
  record(first: number): void {
    for (let n = first; n < first + 10_000; n++) this.store.set(`${n}`, 1);
    this.setAlarm(Date.now() + 500);
  }
  count(): number {
    return this.store.list().length;
  }
  override onAlarm(): void {
    this.setAlarm(Date.now() + 500);
  }
}

const [file = "", step] = process.argv.slice(2);
await using node = createNode({
  cluster: "site",
  storage: sqlite(file),
  transport: memory(),
  logLevel: "none",
});
const sites = node.use("sites", objects(Site, { timeout: 120_000 }));
await node.start();
if (step === "grow") {
  for (let n = 0; n < 250_000; n += 10_000) await sites.get("large").record(n);
} else {
  for (const key of ["large", "small"]) {
    const count = await sites.get(key).count().catch(String);
    process.stdout.write(`${key}: ${count}\n`);
  }
}
