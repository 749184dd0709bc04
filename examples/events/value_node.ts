/**
 * A value that is the same on every node: replicated state, as a behaviour.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 examples/events/value_node.ts         # prints its cluster port, and the value each second
 * deno run --allow-net=127.0.0.1 examples/events/value_node.ts 7946 w  # joins there, and adds 1 to the value each second
 * ```
 *
 * @module
 */
import { inspect } from "node:util";
import { type Behaviour, createNode } from "@devts/devts";
import { register, type ReplicatedRegister } from "@devts/devts/state";
import type { Storage } from "@devts/devts/storage";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
  UsageError,
} from "../lib/arguments.ts";
import { dataOption, storageIn, storedIn } from "../lib/data.ts";
import { interrupted, run } from "../lib/program.ts";

/** A replicated value that MessagePack can encode. The last write in the cluster wins. */
export type Value = ReplicatedRegister<unknown>;

/**
 * Creates the behaviour. Nodes that use it under the same name share the value.
 *
 * @param storage Stores the value across restarts. Without it, the value is only in memory.
 */
export function value(storage: Storage | null = null): Behaviour<Value> {
  return register<unknown>(storedIn(storage));
}

/** Returns a value as text. */
export function textOf(value: unknown): string {
  return inspect(value, { depth: 64 });
}

const USAGE: Usage = {
  synopsis: "events/value_node.ts [cluster port] [w]",
  permissions: "--allow-net=127.0.0.1",
  about:
    "A node that keeps a value. It joins the cluster at the cluster port, or starts one.\n" +
    'With the letter "w" it adds 1 to the value each second; otherwise it prints it.',
  positional: 2,
  options: { ...NODE_OPTIONS, ...dataOption },
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const mode = args.positional[1];
  if (mode !== undefined && mode !== "w") {
    throw new UsageError(
      `The second argument can only be the letter "w", not "${mode}"`,
    );
  }
  const stop = interrupted();

  const node = createNode(options);
  const shared = node.use("value", value(await storageIn(args, "value.db")));
  await shared.ready;
  await node.listen(listen);
  await node.join(...entries);
  await shared.sync();

  const timer = setInterval(() => {
    if (mode === "w") shared.set(successor(shared.get()));
    console.log(`value: ${textOf(shared.get())}`);
  }, 1_000);
  await stop;
  clearInterval(timer);
  await node.close(); // leaves the cluster
}

function successor(value: unknown): number {
  return typeof value === "number" ? value + 1 : 1;
}

if (import.meta.main) await run(USAGE, main);
