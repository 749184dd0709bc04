/** Commits rows to a SQLite file on command. It also runs with the code of released versions. */
import { readFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { sqlite } from "@devts/devts/storage/sqlite";

const [path = ""] = process.argv.slice(2);
const say = (line: unknown): unknown => process.stdout.write(`${line}\n`);
const table = await sqlite(path).open({ cluster: "test", name: "seats" })
  .catch((error) => {
    say(`refused: ${error.message}`);
    process.exit();
  });
say("open");

const set = (key: string): Promise<void> =>
  table.commit([{ key, value: new Uint8Array(2_000) }]);
let isLoading = false;
let loaded = Promise.resolve(0);

const commands: Record<string, (argument: string) => unknown> = {
  set: (key) => set(key).then(() => "done"),
  change: (key) =>
    table.commit([{
      key,
      value: crypto.getRandomValues(new Uint8Array(9_000)),
    }]).then(() => "done"),
  keys: async () =>
    (await Array.fromAsync(table.read())).flat().map(({ key }) => key).join(),
  // As a copy does, it drops the locks of this process on these files.
  read: (ends) => ends.split(",").map((end) => readFileSync(path + end)).length,
  /** Commits without a pause, until `stop` replies with the number of acknowledged commits. */
  load() {
    isLoading = true;
    loaded = (async () => {
      let count = 0;
      while (isLoading) await set(`load ${count++}`);
      return count;
    })();
    return "done";
  },
  stop() {
    isLoading = false;
    return loaded;
  },
  close: () => table.close().then(() => "done"),
};
for await (const line of createInterface({ input: process.stdin })) {
  const [name = "", argument = ""] = line.split(" ");
  try {
    say(await commands[name]?.(argument));
  } catch (error) {
    say(`refused: ${error instanceof Error ? error.message : error}`);
  }
}
process.exit();
