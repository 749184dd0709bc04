/** Makes both kinds of backup in the folder that is its argument. */
import process from "node:process";
import { createNode } from "@devts/devts";
import { backup } from "@devts/devts/backup";
import { jobs } from "@devts/devts/jobs";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/devts/transport/memory";

const folder = process.argv[2];
const storage = sqlite(`${folder}/shop.db`);
const node = createNode({ cluster: "shop", storage, transport: memory() });
const mails = node.use("mails", jobs<string>());
await node.start();
await mails.add("ada");
await storage.backup(`${folder}/copy.db`);
await backup(node, `${folder}/shop.backup`);
await node.close();
