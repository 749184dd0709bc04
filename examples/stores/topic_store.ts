/**
 * A linearizable key-value store on a topic. Each of three servers has all data in memory, and counts visits in it.
 * No visit is lost or counted twice, also if a server is killed and started again.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/topic_store.ts --id a --port 7946
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/topic_store.ts 7946 --id b
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/stores/topic_store.ts 7946 --id c
 * ```
 *
 * With `DATABASE_URL`, the topic is in PostgreSQL, and the servers find each other there.
 *
 * @module
 */
import { createNode } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { type Topic, TopicError, type TopicView } from "@devts/devts/topics";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
  UsageError,
} from "../lib/arguments.ts";
import { nodeStorage } from "../lib/data.ts";
import { interrupted, run } from "../lib/program.ts";

/** A store whose reads see every write that has finished, on any server. */
export interface KeyValues {
  get(key: string): Promise<string | undefined>;
  /** Replaces a value atomically, and resolves to the new one. `change` may be called several times. */
  update(key: string, change: (old?: string) => string): Promise<string>;
}

// It keeps the latest value of each key, so a new server loads little else.
export const values = define.topic<string>("values", { compact: true });

/** Returns the store on the handle of a compacted topic. */
export function keyValues(log: Topic<string | undefined>): KeyValues {
  let opened: Promise<TopicView<string>> | null = null;

  /** Resolves to all entries, with every write that has finished. */
  async function current(): Promise<TopicView<string>> {
    const view = await (opened ??= log.view().catch((error) => {
      opened = null; // after an outage, the next call tries again
      throw error;
    }));
    await view.sync();
    return view;
  }

  const get: KeyValues["get"] = async (key) => (await current()).get(key);

  const update: KeyValues["update"] = async (key, change) => {
    const view = await current();
    const value = change(view.get(key));
    try {
      await log.publish(value, { key, expect: view.cursor });
      return value;
    } catch (error) {
      if (!(error instanceof TopicError && error.reason === "conflict")) {
        throw error;
      }
      return await update(key, change);
    }
  };

  return { get, update };
}

const VOTERS = ["a", "b", "c"];
/** Interval between two visits of a server, in ms. */
const INTERVAL = 200;

const USAGE: Usage = {
  synopsis: "stores/topic_store.ts [cluster port]",
  permissions:
    "--allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys",
  about: "One of three servers with the ids a, b and c that count visits.",
  positional: 1,
  options: {
    ...NODE_OPTIONS,
    files: { value: "FOLDER", help: "folder for the data; . if left out" },
  },
};

async function main(args: Arguments): Promise<void> {
  const { options, listen, entries } = await nodeArguments(args);
  const { id = "" } = options;
  if (!VOTERS.includes(id)) throw new UsageError("--id is a, b or c");
  const stop = interrupted();
  const file = `${args.values.get("files") ?? "."}/store-${id}.db`;
  const node = createNode({ ...options, ...nodeStorage(file, VOTERS) });
  const app = mount(node, { values });
  const store = keyValues(app.values);

  async function count(): Promise<void> {
    await node.start({ listen, join: entries });
    for (;;) {
      const visit = await store.update("visits", (old = "0") => `${+old + 1}`);
      console.log(`visit ${visit}`);
      await new Promise((resolve) => setTimeout(resolve, INTERVAL));
    }
  }
  await Promise.race([count(), stop]);
  await node.close();
}

if (import.meta.main) await run(USAGE, main);
