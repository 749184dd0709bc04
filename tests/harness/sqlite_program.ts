/** Opens the SQLite file of its argument with the npm package, for Node.js and Bun. */
import process from "node:process";
import { sqlite } from "@devts/devts/storage/sqlite";

const [path = ""] = process.argv.slice(2);
const table = await sqlite(path).open({ cluster: "test", name: "cart" });
await table.close();
process.stdout.write("opened\n");
