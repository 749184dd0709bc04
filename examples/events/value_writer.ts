/**
 * A behaviour that uses another one: it writes the value of `value_node.ts` to a file after
 * each change.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. examples/events/value_writer.ts 7946  # the cluster port of a value node
 * ```
 *
 * @module
 */
import { appendFile, rename, rm, writeFile } from "node:fs/promises";
import { type Behaviour, createNode } from "@devts/devts";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
} from "../lib/arguments.ts";
import { interrupted, run } from "../lib/program.ts";
import { textOf, type Value, value } from "./value_node.ts";

/** Maximum number of values that wait to be written. The oldest ones are dropped. */
const MAX_WAITING = 1_024;

/** Calls `write` with the text of each new value, one at a time. */
export function valueWriter(
  value: Value,
  write: (text: string) => Promise<void>,
): Behaviour<void> {
  return (scope) => {
    const waiting: string[] = [];
    let writing: Promise<void> | null = null;
    async function writeAll(): Promise<void> {
      for (let text; (text = waiting.shift()) !== undefined;) {
        try {
          await write(text);
        } catch (error) {
          scope.fault(error, `cannot write ${text}: ${error}`);
        }
      }
      writing = null;
    }
    const watch = value.watch((changed) => {
      if (waiting.length === MAX_WAITING) waiting.shift();
      waiting.push(textOf(changed));
      writing ??= writeAll();
    });
    scope.defer(() => {
      watch[Symbol.dispose]();
      return writing;
    });
  };
}

/**
 * Replaces the content of a file. Concurrent readers see either all of the old text or all
 * of the new one, because a rename is atomic and a write is not.
 */
export async function replaceFile(file: string, text: string): Promise<void> {
  const draft = `${file}.${crypto.randomUUID()}.tmp`;
  try {
    await writeFile(draft, text, { flag: "wx" });
    await rename(draft, file);
  } catch (error) {
    await rm(draft).catch(() => {});
    throw error;
  }
}

const USAGE: Usage = {
  synopsis: "events/value_writer.ts [cluster port]",
  permissions: "--allow-net=127.0.0.1 --allow-read=. --allow-write=.",
  about:
    "A node that writes the value of the value nodes to a file whenever it is set.",
  positional: 1,
  options: {
    ...NODE_OPTIONS,
    output: {
      value: "FILE",
      help: 'where to write it; "valueoutput.txt" if left out',
    },
    append: {
      help: "add a line for each value instead of replacing the last one",
    },
  },
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const file = args.values.get("output") ?? "valueoutput.txt";
  const append = args.flags.has("append");
  const stop = interrupted();

  const node = createNode(options);
  const shared = node.use("value", value());
  const write = async (text: string): Promise<void> => {
    if (append) await appendFile(file, `${text}\n`);
    else await replaceFile(file, text);
    console.log(`wrote ${text} to ${file}`);
  };
  node.use("writer", valueWriter(shared, write));
  await node.listen(listen);
  await node.join(...entries);
  await stop;
  await node.close(); // leaves the cluster
}

if (import.meta.main) await run(USAGE, main);
