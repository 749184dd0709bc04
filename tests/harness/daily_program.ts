/** A script that publishes the same id on each day, and prints all messages. Its arguments are a file, the day, and its end. */
import process from "node:process";
import { createNode } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import { topic } from "@devts/devts/topics";

const [file = "", day, end] = process.argv.slice(2);
const { now } = Date;
Date.now = (): number => now() + Number(day) * 86_400_000;
const node = createNode({
  cluster: "shop",
  storage: sqlite(file),
  logLevel: "none",
});
const reports = node.use("reports", topic());
await node.start({ listen: "tcp://127.0.0.1:0" });
await reports.publish(day, { id: "daily report" });
const days = await Array.fromAsync(
  reports.read({ follow: false }),
  ({ data }) => data,
);
await new Promise((done) => process.stdout.write(days.join(), done));
if (end === "throw") throw new Error("a bug");
if (end === "kill") process.kill(process.pid, "SIGKILL");
if (end === "Deno.exit") Deno.exit();
process.exit(Number(end));
