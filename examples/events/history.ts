/**
 * A chat with a history: who joins late reads everything that was said.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/events/history.ts --name ada       # prints its cluster port
 * deno run --allow-net=127.0.0.1 examples/events/history.ts 7946 --name bob  # joins there
 * ```
 *
 * @module
 */
import process from "node:process";
import { createNode } from "@devts/devts";
import { log, type ReplicatedLog } from "@devts/devts/state";
import { type Arguments, nodeArguments, type Usage } from "../lib/arguments.ts";
import { CHAT_USAGE } from "./chat.ts";
import { linesOf } from "../lib/lines.ts";
import { interrupted, run } from "../lib/program.ts";

/** A line of the chat. */
export interface Line {
  readonly name: string;
  readonly text: string;
}

/** Prints all lines that were said, and then each new one. Ends with the log. */
export async function printAll(
  lines: ReplicatedLog<Line>,
  print: (line: string) => void,
): Promise<void> {
  for await (const { value: { name, text } } of lines.read()) {
    // Other users must not be able to move the cursor or change colours.
    print(`${name}: ${text}`.replace(/\p{Cc}/gu, "\uFFFD"));
  }
}

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const stop = interrupted();
  const node = createNode(options);
  const name = args.values.get("name") ?? node.id;
  const lines = node.use("lines", log<Line>({ maxEntries: 10_000 }));
  await node.listen(listen);
  await node.join(...entries);
  printAll(lines, console.log);
  const sayAll = async (): Promise<void> => {
    for await (const text of linesOf(process.stdin)) {
      await lines.append({ name, text }, { durability: "members" });
    }
  };
  await Promise.race([sayAll(), stop]);
  await node.close(); // leaves the cluster
}

const USAGE: Usage = {
  ...CHAT_USAGE,
  synopsis: "events/history.ts [cluster port]",
  about: "A chat: who joins late reads everything that was said.",
};

if (import.meta.main) await run(USAGE, main);
