/** Makes both kinds of backup in the folder that is its argument. It tries the second one also if the first fails. */
import process from "node:process";
import { createNode } from "@devts/devts";
import { backup } from "@devts/devts/backup";
import { jobs } from "@devts/devts/jobs";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/devts/transport/memory";

function report(error: unknown): void {
  process.stderr.write(`${error}\n`);
  process.exitCode = 1;
}

const folder = process.argv[2];
const storage = sqlite(`${folder}/shop.db`);
const node = createNode({ cluster: "shop", storage, transport: memory() });
const mails = node.use("mails", jobs<string>());
await node.start();
await mails.add("ada");
await storage.backup(`${folder}/copy.db`).catch(report);
await backup(node, `${folder}/shop.backup`).catch(report);
await node.close();
