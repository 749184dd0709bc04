/**
 * A node with objects that count: `objects_node.ts ID`.
 *
 * @module
 */

import { createNode } from "@devts/devts";
import { KeyedObject, type Objects, objects } from "@devts/node/objects";
import { sqlite } from "@devts/node/storage/sqlite";
import { msgpackr } from "@devts/protocol/msgpackr";
import { now, quiet, serve } from "../serve.ts";

const [id = ""] = Deno.args;
const node = createNode({ cluster: "bench", id, logger: quiet });
node.on("value", () => 0);

/** Number of keys that are called in turn. */
const KEYS = 64;

class Count extends KeyedObject {
  add(by: number): number {
    const sum = this.value() + by;
    this.store.set("sum", sum);
    return sum;
  }
  value(): number {
    return this.store.get("sum") ?? 0;
  }
  /** Returns the node that owns the key. */
  owner(): string {
    return id;
  }
}

let counts: Objects<Count> | undefined;

function opened(): Objects<Count> {
  if (counts) return counts;
  throw new Error("There are no objects");
}

/** Keys by their owners. */
const owners = new Map<string, string>();

/** Returns keys that this node owns, or does not own; with `null`, any. */
async function keysOf(isOwn: boolean | null): Promise<readonly string[]> {
  const keys: string[] = [];
  for (let i = 0; keys.length < KEYS; i++) {
    const key = `k${i}`;
    const owner = owners.get(key) ?? await opened().get(key).owner();
    owners.set(key, owner);
    if (isOwn === null || (owner === id) === isOwn) keys.push(key);
  }
  return keys;
}

const codec = msgpackr();
const plain = { value: (): number => 0 };

/** Calls a method as an object on the same node is called, without an owner. */
function callPlain(...args: unknown[]): Promise<unknown> {
  codec.decode(codec.encode(args));
  return Promise.resolve(codec.decode(codec.encode(plain.value())));
}

/** The measured calls. `isOwn` chooses their keys, as in `keysOf`. */
const CALLS: Readonly<
  Record<string, {
    readonly isOwn: boolean | null;
    readonly call: (key: string) => Promise<unknown>;
  }>
> = {
  "requests to other nodes": {
    isOwn: false,
    call: (key) => node.request(owners.get(key) ?? "", "value"),
  },
  "reads of remote keys": {
    isOwn: false,
    call: (key) => opened().get(key).value(),
  },
  "writes of remote keys": {
    isOwn: false,
    call: (key) => opened().get(key).add(1),
  },
  "plain calls with encoded data": { isOwn: true, call: () => callPlain() },
  "reads of own keys": {
    isOwn: true,
    call: (key) => opened().get(key).value(),
  },
  "writes of own keys": {
    isOwn: true,
    call: (key) => opened().get(key).add(1),
  },
  "writes of any keys": {
    isOwn: null,
    call: (key) => opened().get(key).add(1),
  },
};

/** Runs callers for a time. Returns the number of their calls, and how long these took, in ms. */
async function measure(
  callers: number,
  ms: number,
  call: (n: number) => Promise<unknown>,
): Promise<{ readonly count: number; readonly time: number }> {
  const start = now();
  let count = 0;
  const run = async (): Promise<void> => {
    while (now() < start + ms) {
      // An own key answers without a turn of the event loop.
      for (let i = 0; i < 16; i++) await call(count++);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await Promise.all(Array.from({ length: callers }, run));
  return { count, time: now() - start };
}

await serve({
  listen: async () => ({ address: await node.listen("tcp://127.0.0.1:0") }),
  join: async (args) => ({ answered: await node.join(args.text("address")) }),
  open: (args) => {
    const voters = args.text("voters").split(" ");
    const storage = sqlite(args.text("file"));
    counts = node.use("counts", objects(Count, { voters, storage }));
    return {};
  },
  ready: async () => {
    await opened().ready;
    return {};
  },
  /** Measures one kind of calls. */
  call: async (args) => {
    const measured = CALLS[args.text("what")];
    if (!measured) throw new TypeError("There are no such calls");
    const keys = await keysOf(measured.isOwn);
    return await measure(
      args.number("callers"),
      args.number("ms"),
      (n) => measured.call(keys[n % keys.length] ?? ""),
    );
  },
  /** Returns the owner of a key, and how long it took to answer, in ms. */
  owner: async (args) => {
    const start = now();
    const owner = await opened().get(args.text("key")).owner();
    return { owner, time: now() - start };
  },
});
await node.close();
