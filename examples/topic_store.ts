/**
 * A linearizable key-value store on a topic. Each of three servers has all data in memory, and counts visits in it.
 * No visit is lost or counted twice, also if a server is killed and started again.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/topic_store.ts --id a --port 7946
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/topic_store.ts 7946 --id b
 * deno run --allow-net=127.0.0.1 --allow-read=. --allow-write=. --allow-env --allow-sys examples/topic_store.ts 7946 --id c
 * ```
 *
 * With `DATABASE_URL`, the topic is in PostgreSQL, and the servers find each other there.
 *
 * @module
 */
import { createNode, type Scope } from "@devts/devts";
import {
  KeyedObject,
  objects,
  type ObjectsOptions,
} from "@devts/devts/objects";
import { topic, TopicError } from "@devts/devts/topics";
import {
  type Arguments,
  NODE_OPTIONS,
  nodeArguments,
  type Usage,
  UsageError,
} from "./lib/arguments.ts";
import { nodeStorage } from "./lib/data.ts";
import { interrupted, run } from "./lib/program.ts";

/** A store whose reads see every write that has finished, on any server. */
export interface KeyValues {
  get(key: string): Promise<string | undefined>;
  /** Replaces a value atomically, and resolves to the new one. `change` may be called several times. */
  update(key: string, change: (old?: string) => string): Promise<string>;
}

/** The entries after all messages before a position. */
type State = [next: number, entries: Map<string, string>];

/** Keeps the latest state, of up to 1 MiB. A larger one belongs into a file. */
class Snapshot extends KeyedObject {
  after(position: number): State | null {
    const state = this.store.get<State>("state");
    return state && state[0] > position ? state : null;
  }
  save(state: State): void {
    if (!this.after(state[0])) this.store.set("state", state);
  }
}

/** Adds the store to a node. Every `interval` writes, it saves a snapshot, at which new and slow servers continue. */
export function keyValues(
  scope: Scope,
  options: ObjectsOptions = {},
  interval = 100,
): KeyValues {
  const log = scope.use("log", topic<string>({ ...options, maxAge: Infinity }));
  const snapshot = scope.use("states", objects(Snapshot, options)).get("last");
  let [next, entries]: State = [0, new Map()];

  const get: KeyValues["get"] = async (key) => {
    const saved = await snapshot.after(next + interval);
    if (saved && saved[0] > next) [next, entries] = structuredClone(saved);
    for await (const one of log.read({ from: next, follow: false })) {
      // Another call may have applied it.
      if (one.position !== next) continue;
      entries.set(one.key, one.data);
      next++;
    }
    return entries.get(key);
  };

  const update: KeyValues["update"] = async (key, change) => {
    await get(key);
    const value = change(entries.get(key));
    try {
      const at = await log.publish(value, { key, expect: next });
      if (at % interval === 0) snapshot.save([next, entries]).catch(() => {});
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
  synopsis: "topic_store.ts [cluster port]",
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
  const store = node.use("store", keyValues);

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
