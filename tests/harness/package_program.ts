/**
 * A node of the npm package, for Node.js, Bun and Deno: `program.ts ID STORAGE ADDRESS`, with
 * the secret in the variable SECRET. It prints its address.
 */
import process from "node:process";
import { createNode } from "@devts/devts";
import { map } from "@devts/devts/state";
import { sqlite } from "@devts/devts/storage/sqlite";

const [id = "", path = "", address = ""] = process.argv.slice(2);
const node = createNode({
  cluster: "mixed",
  id,
  secret: process.env["SECRET"] ?? "",
  logLevel: "none",
});
const entries = node.use("entries", map<string>({ storage: sqlite(path) }));
let news = 0;
node.on("news", () => void news++);
node.on("news count", () => news);
node.on("hello", (name) => `${id} greets ${name}`);
node.on("meet", (members) => node.ready({ members: Number(members) }));
node.on("ask", (other) => node.request(String(other), "hello", id));
node.on("set", (value) => entries.set(id, String(value)));
node.on("sync", () => entries.sync());
node.on("entries", () => Object.fromEntries(entries.entries()));
const own = await node.listen("tcp://127.0.0.1:0");
await node.join(address);
await entries.ready;
// deno-lint-ignore no-console -- the test reads it
console.log(own);
